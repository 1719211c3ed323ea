//! What a node does with a broker that lacks `ClusterAction`. The test plays the broker.

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::Connection;
use dmq_harness::local::{Quorum, QuorumOptions, wait_until};
use dmq_metadata::kafka::{AclOperation, CLUSTER_RESOURCE, PatternType, Permission, ResourceType};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use kafka_protocol::messages::{
    BrokerHeartbeatRequest, BrokerId, CreateAclsRequest, DescribeQuorumRequest, FetchRequest,
    FetchSnapshotRequest, TopicName, describe_quorum_request,
};
use uuid::Uuid;

/// Allows the connection's principal one more operation on the cluster.
async fn allow(connection: &mut Connection, operation: AclOperation) -> anyhow::Result<()> {
    let creation = AclCreation::default()
        .with_resource_type(ResourceType::Cluster.code())
        .with_resource_name(CLUSTER_RESOURCE.into())
        .with_resource_pattern_type(PatternType::Literal.code())
        .with_principal("User:ANONYMOUS".into())
        .with_host("127.0.0.1".into())
        .with_operation(operation.code())
        .with_permission_type(Permission::Allow.code());
    let request = CreateAclsRequest::default().with_creations(vec![creation]);
    let response = connection.send(&request, 3).await?;
    ensure!(response.results[0].error_code == 0, "{response:?}");
    Ok(())
}

/// Returns the leader's epoch, and the number of brokers whose position it has recorded.
async fn describe(connection: &mut Connection) -> anyhow::Result<(i32, usize)> {
    let topic = describe_quorum_request::TopicData::default()
        .with_topic_name(TopicName("__cluster_metadata".into()))
        .with_partitions(vec![describe_quorum_request::PartitionData::default()]);
    let request = DescribeQuorumRequest::default().with_topics(vec![topic]);
    let response = connection.send(&request, 2).await?;
    let topic = response.topics.first();
    let state = &topic.with_context(|| format!("{response:?}"))?.partitions[0];
    Ok((state.leader_epoch, state.observers.len()))
}

/// Returns a fetch from another history, for which a broker is held.
fn foreign_fetch(leader_epoch: i32) -> FetchRequest {
    let partition = FetchPartition::default()
        .with_current_leader_epoch(leader_epoch)
        .with_fetch_offset(1)
        .with_last_fetched_epoch(i32::MAX);
    let topic = FetchTopic::default()
        .with_topic_id(Uuid::from_u128(1))
        .with_partitions(vec![partition]);
    FetchRequest::default()
        .with_replica_state(ReplicaState::default().with_replica_id(BrokerId(7)))
        .with_topics(vec![topic])
}

#[tokio::test]
#[ignore = "starts a real node: cargo xtask test kafka"]
async fn denied_broker_gets_no_metadata_and_is_not_held() -> anyhow::Result<()> {
    let options = QuorumOptions::of(1).with("kafka.allow-everyone-if-no-acl-found", "true");
    let mut quorum = Quorum::start(&options.with_kafka()).await?;
    quorum.serves_kafka(&[1]).await?;
    let connection = &mut quorum.kafka_connection().await?;
    // The first ACL on the cluster denies every operation that it does not allow.
    allow(connection, AclOperation::Alter).await?;
    let (leader_epoch, _) = describe(connection).await?;
    let (fetch, snapshot) = (foreign_fetch(leader_epoch), FetchSnapshotRequest::default());
    let heartbeat = BrokerHeartbeatRequest::default();

    let codes = [
        connection.send(&fetch, 17).await?.error_code,
        connection.send(&snapshot, 1).await?.error_code,
        connection.send(&heartbeat, 1).await?.error_code,
    ];
    // A broker would exit if a fetch failed with the heartbeat's error.
    let expected = [
        ResponseError::TopicAuthorizationFailed.code(),
        ResponseError::TopicAuthorizationFailed.code(),
        ResponseError::ClusterAuthorizationFailed.code(),
    ];
    assert_eq!(codes, expected);
    assert_eq!(describe(connection).await?, (leader_epoch, 0));
    wait_until("the node logs the denial and the alarm", async || {
        let log = quorum.node(1)?.log();
        let parts = ["User:ANONYMOUS", "CLUSTER_ACTION", "has no super users"];
        Ok(parts.iter().all(|part| log.contains(*part)).then_some(()))
    })
    .await?;

    allow(connection, AclOperation::ClusterAction).await?;
    let held = ResponseError::BrokerNotAvailable.code();
    assert_eq!(connection.send(&fetch, 17).await?.error_code, held);
    assert_eq!(describe(connection).await?, (leader_epoch, 1));
    Ok(())
}
