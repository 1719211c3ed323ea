//! Sends every request that a broker forwards, first as a user without ACLs and then as one with
//! the required ones. Kafka's admin client cannot send them all, so the requests are built here.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::Connection;
use dmq_harness::local::{free_port, wait_until};
use kafka_protocol::ResponseError;
use kafka_protocol::ResponseError::{ClusterAuthorizationFailed, TopicAuthorizationFailed};
use kafka_protocol::messages::{
    self, BrokerId, TopicName, alter_client_quotas_request as quotas,
    alter_configs_request as configs, alter_partition_reassignments_request as reassignments,
    alter_user_scram_credentials_request as scram, create_acls_request, create_partitions_request,
    create_topics_request, delete_acls_request, describe_quorum_request, elect_leaders_request,
    incremental_alter_configs_request as edits, update_features_request,
};
use kafka_protocol::protocol::{Request, StrBytes};
use serde_json::{Value, json};

use crate::cluster::Cluster;

/// The API keys that Kafka 4.0 can forward. A broker offers those that its controller supports.
const FORWARDABLE: [i16; 20] = [
    19, 20, 30, 31, 33, 37, 38, 39, 40, 43, 44, 45, 46, 49, 51, 55, 57, 64, 80, 81,
];
const TIMEOUT_MS: i32 = 60_000;
/// The code of a topic, both in configs and in ACLs.
const TOPIC: i8 = 2;
const ABSENT_BROKER: i32 = 100;

/// The error for the denied user, and the effect for the allowed one.
const WRITES_TOPIC: (ResponseError, Effect) = (TopicAuthorizationFailed, Effect::Writes);
const WRITES_CLUSTER: (ResponseError, Effect) = (ClusterAuthorizationFailed, Effect::Writes);
const READS_CLUSTER: (ResponseError, Effect) = (ClusterAuthorizationFailed, Effect::Reads);

/// What an allowed request does to the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effect {
    Reads,
    Writes,
}

struct Table<'a> {
    cluster: &'a mut Cluster,
    allowed: Connection,
    denied: Connection,
    /// The name of the topic, and of everything else that the requests create.
    name: String,
    sent: BTreeSet<i16>,
}

/// Logs in with PLAIN. Each user's password is its name.
async fn log_in(port: u16, user: &str) -> anyhow::Result<Connection> {
    let mut connection = Connection::open(port).await?;
    let handshake = messages::SaslHandshakeRequest::default().with_mechanism("PLAIN".into());
    connection.send(&handshake, 1).await?;
    let token = format!("\0{user}\0{user}").into();
    let request = messages::SaslAuthenticateRequest::default().with_auth_bytes(token);
    let response = connection.send(&request, 2).await?;
    ensure!(response.error_code == 0, "{response:?}");
    Ok(connection)
}

/// Runs the table through the SASL port of broker 0 or 1, in that order. `alice` must have rights
/// on the cluster and on the topics that start with `table-`, and `mallory` must have none.
pub(crate) async fn run(cluster: &mut Cluster, broker: i16, port: u16) -> anyhow::Result<()> {
    cluster.step(&format!("every forwarded request through broker {broker}"));
    let mut table = Table {
        cluster,
        allowed: log_in(port, "alice").await?,
        denied: log_in(port, "mallory").await?,
        name: format!("table-{broker}"),
        sent: BTreeSet::new(),
    };
    table.create_topic().await?;
    table.replicas().await?;
    table.configs().await?;
    table.grow_and_delete_topic().await?;
    table.acls().await?;
    table.users().await?;
    table.tokens().await?;
    table.cluster_wide(broker).await?;

    let versions = messages::ApiVersionsRequest::default();
    let offered = table.allowed.send(&versions, 0).await?.api_keys;
    let offered = offered.iter().map(|api| api.api_key);
    let forwarded: BTreeSet<i16> = offered.filter(|key| FORWARDABLE.contains(key)).collect();
    let sent = table.sent;
    ensure!(
        sent == forwarded,
        "sent {sent:?}, but the broker forwards {forwarded:?}"
    );
    Ok(())
}

async fn state_hash(cluster: &mut Cluster) -> anyhow::Result<Value> {
    let response = cluster.rest().await?.get("/state-hash").await?;
    Ok(response.success()?.json["stateHash"].clone())
}

/// Repeats a request until the state is the same before and after it, and returns its error code.
/// One attempt is not enough, because brokers also write on their own, for example to assign a new
/// replica to a log directory.
async fn without_effect(
    cluster: &mut Cluster,
    mut send: impl AsyncFnMut() -> anyhow::Result<Option<i16>>,
) -> anyhow::Result<Option<i16>> {
    wait_until("the request leaves the state unchanged", async || {
        let before = state_hash(cluster).await?;
        let code = send().await?;
        Ok((state_hash(cluster).await? == before).then_some(code))
    })
    .await
}

/// Returns the only item of a response.
fn only<T>(items: &[T]) -> Option<&T> {
    items.first().filter(|_| items.len() == 1)
}

/// Returns the top-level error, or else that of the item.
fn either(top_level: i16, item: Option<i16>) -> Option<i16> {
    if top_level == 0 {
        item
    } else {
        Some(top_level)
    }
}

impl Table<'_> {
    fn text(&self) -> StrBytes {
        self.name.clone().into()
    }

    fn topic(&self) -> TopicName {
        TopicName(self.text())
    }

    /// Sends one request as both users. `code` finds the error code in a response.
    async fn row<Q: Request>(
        &mut self,
        (request, version): (Q, i16),
        (denial, effect): (ResponseError, Effect),
        code: fn(&Q::Response) -> Option<i16>,
    ) -> anyhow::Result<()> {
        let name = std::any::type_name::<Q>();
        let found = without_effect(self.cluster, async || {
            Ok(code(&self.denied.send(&request, version).await?))
        });
        let found = found
            .await
            .with_context(|| format!("{name} without rights"))?;
        ensure!(
            found == Some(denial.code()),
            "{name} without rights: error {found:?}"
        );

        let mut send = async || Ok(code(&self.allowed.send(&request, version).await?));
        let found = match effect {
            Effect::Reads => without_effect(self.cluster, send).await.context(name)?,
            Effect::Writes => {
                // This also fails if the first of several denied attempts made the change.
                let before = state_hash(self.cluster).await?;
                let found = send().await?;
                let has_changed = state_hash(self.cluster).await? != before;
                ensure!(has_changed, "{name} had no effect: error {found:?}");
                found
            }
        };
        ensure!(found == Some(0), "{name} with rights: error {found:?}");
        self.sent.insert(Q::KEY);
        Ok(())
    }

    async fn create_topic(&mut self) -> anyhow::Result<()> {
        let replicas = create_topics_request::CreatableReplicaAssignment::default()
            .with_broker_ids(vec![BrokerId(0), BrokerId(1)]);
        let topic = create_topics_request::CreatableTopic::default()
            .with_name(self.topic())
            .with_num_partitions(-1)
            .with_replication_factor(-1)
            .with_assignments(vec![replicas]);
        let request = messages::CreateTopicsRequest::default()
            .with_topics(vec![topic])
            .with_timeout_ms(TIMEOUT_MS);
        self.row((request, 7), WRITES_TOPIC, |it| {
            Some(only(&it.topics)?.error_code)
        })
        .await?;
        self.cluster.in_sync(&self.name).await
    }

    async fn tokens(&mut self) -> anyhow::Result<()> {
        let create = messages::CreateDelegationTokenRequest::default()
            .with_owner_principal_type(Some("User".into()))
            .with_owner_principal_name(Some("alice".into()));
        let hmac = self.allowed.send(&create, 3).await?.hmac;
        let denial = ResponseError::DelegationTokenAuthorizationFailed;
        self.row((create, 3), (denial, Effect::Writes), |it| {
            Some(it.error_code)
        })
        .await?;
        let by_owner = (ResponseError::DelegationTokenOwnerMismatch, Effect::Writes);
        let renew = messages::RenewDelegationTokenRequest::default()
            .with_hmac(hmac.clone())
            .with_renew_period_ms(3_600_000);
        self.row((renew, 2), by_owner, |it| Some(it.error_code))
            .await?;
        let expire = messages::ExpireDelegationTokenRequest::default()
            .with_hmac(hmac)
            .with_expiry_time_period_ms(-1);
        self.row((expire, 2), by_owner, |it| Some(it.error_code))
            .await
    }

    /// Reverses the replicas, so that the preferred election has something to do.
    async fn replicas(&mut self) -> anyhow::Result<()> {
        let partition = reassignments::ReassignablePartition::default()
            .with_replicas(Some(vec![BrokerId(1), BrokerId(0)]));
        let topic = reassignments::ReassignableTopic::default()
            .with_name(self.topic())
            .with_partitions(vec![partition]);
        let request = messages::AlterPartitionReassignmentsRequest::default();
        self.row(
            (request.with_topics(vec![topic]), 0),
            WRITES_CLUSTER,
            |it| {
                let item = only(&it.responses).and_then(|topic| only(&topic.partitions));
                either(it.error_code, item.map(|item| item.error_code))
            },
        )
        .await?;

        let request = messages::ListPartitionReassignmentsRequest::default().with_topics(None);
        self.row((request, 0), READS_CLUSTER, |it| Some(it.error_code))
            .await?;

        let topic = elect_leaders_request::TopicPartitions::default()
            .with_topic(self.topic())
            .with_partitions(vec![0]);
        let request = messages::ElectLeadersRequest::default();
        let request = request.with_topic_partitions(Some(vec![topic]));
        self.row((request, 2), WRITES_CLUSTER, |it| {
            let item = only(&it.replica_election_results).and_then(|it| only(&it.partition_result));
            either(it.error_code, item.map(|item| item.error_code))
        })
        .await?;
        self.cluster.in_sync(&self.name).await
    }

    async fn configs(&mut self) -> anyhow::Result<()> {
        let config = configs::AlterableConfig::default()
            .with_name("retention.ms".into())
            .with_value(Some("3600000".into()));
        let resource = configs::AlterConfigsResource::default()
            .with_resource_type(TOPIC)
            .with_resource_name(self.text())
            .with_configs(vec![config]);
        let request = messages::AlterConfigsRequest::default().with_resources(vec![resource]);
        self.row((request, 2), WRITES_TOPIC, |it| {
            Some(only(&it.responses)?.error_code)
        })
        .await?;

        let config = edits::AlterableConfig::default()
            .with_name("retention.ms".into())
            .with_value(Some("7200000".into()));
        let resource = edits::AlterConfigsResource::default()
            .with_resource_type(TOPIC)
            .with_resource_name(self.text())
            .with_configs(vec![config]);
        let request = messages::IncrementalAlterConfigsRequest::default();
        let request = request.with_resources(vec![resource]);
        self.row((request, 1), WRITES_TOPIC, |it| {
            Some(only(&it.responses)?.error_code)
        })
        .await
    }

    async fn grow_and_delete_topic(&mut self) -> anyhow::Result<()> {
        let topic = create_partitions_request::CreatePartitionsTopic::default()
            .with_name(self.topic())
            .with_count(2)
            .with_assignments(None);
        let request = messages::CreatePartitionsRequest::default()
            .with_topics(vec![topic])
            .with_timeout_ms(TIMEOUT_MS);
        self.row((request, 3), WRITES_TOPIC, |it| {
            Some(only(&it.results)?.error_code)
        })
        .await?;
        self.cluster.in_sync(&self.name).await?;

        let request = messages::DeleteTopicsRequest::default()
            .with_topic_names(vec![self.topic()])
            .with_timeout_ms(TIMEOUT_MS);
        self.row((request, 5), WRITES_TOPIC, |it| {
            Some(only(&it.responses)?.error_code)
        })
        .await
    }

    async fn acls(&mut self) -> anyhow::Result<()> {
        let (literal, read, allow) = (3, 3, 3);
        let acl = create_acls_request::AclCreation::default()
            .with_resource_type(TOPIC)
            .with_resource_name(self.text())
            .with_resource_pattern_type(literal)
            .with_principal("User:reader".into())
            .with_host("*".into())
            .with_operation(read)
            .with_permission_type(allow);
        let request = messages::CreateAclsRequest::default().with_creations(vec![acl]);
        self.row((request, 3), WRITES_CLUSTER, |it| {
            Some(only(&it.results)?.error_code)
        })
        .await?;

        let filter = delete_acls_request::DeleteAclsFilter::default()
            .with_resource_type_filter(TOPIC)
            .with_resource_name_filter(Some(self.text()))
            .with_pattern_type_filter(literal)
            .with_principal_filter(None)
            .with_host_filter(None)
            .with_operation(read)
            .with_permission_type(allow);
        let request = messages::DeleteAclsRequest::default().with_filters(vec![filter]);
        self.row((request, 3), WRITES_CLUSTER, |it| {
            Some(only(&it.filter_results)?.error_code)
        })
        .await
    }

    async fn users(&mut self) -> anyhow::Result<()> {
        let entity = quotas::EntityData::default()
            .with_entity_type("user".into())
            .with_entity_name(Some(self.text()));
        let operation = quotas::OpData::default()
            .with_key("consumer_byte_rate".into())
            .with_value(1_000_000.0);
        let entry = quotas::EntryData::default()
            .with_entity(vec![entity])
            .with_ops(vec![operation]);
        let request = messages::AlterClientQuotasRequest::default().with_entries(vec![entry]);
        self.row((request, 1), WRITES_CLUSTER, |it| {
            Some(only(&it.entries)?.error_code)
        })
        .await?;

        let credential = scram::ScramCredentialUpsertion::default()
            .with_name(self.text())
            .with_mechanism(1)
            .with_iterations(4_096)
            .with_salt(vec![1; 16].into())
            .with_salted_password(vec![2; 32].into());
        let request = messages::AlterUserScramCredentialsRequest::default();
        let request = request.with_upsertions(vec![credential]);
        self.row((request, 0), WRITES_CLUSTER, |it| {
            Some(only(&it.results)?.error_code)
        })
        .await
    }

    /// Sets `group.version` to `level`, which must differ from its current level.
    async fn cluster_wide(&mut self, level: i16) -> anyhow::Result<()> {
        let topic = describe_quorum_request::TopicData::default()
            .with_topic_name(TopicName("__cluster_metadata".into()))
            .with_partitions(vec![describe_quorum_request::PartitionData::default()]);
        let request = messages::DescribeQuorumRequest::default().with_topics(vec![topic]);
        self.row((request, 2), READS_CLUSTER, |it| {
            let item = only(&it.topics).and_then(|topic| only(&topic.partitions));
            either(it.error_code, item.map(|item| item.error_code))
        })
        .await?;

        let (upgrade, safe_downgrade) = (1, 2);
        let update = update_features_request::FeatureUpdateKey::default()
            .with_feature("group.version".into())
            .with_max_version_level(level)
            .with_upgrade_type(if level == 0 { safe_downgrade } else { upgrade });
        let request = messages::UpdateFeaturesRequest::default().with_feature_updates(vec![update]);
        self.row((request, 1), WRITES_CLUSTER, |it| Some(it.error_code))
            .await?;

        let broker = json!({ "id": ABSENT_BROKER, "host": "127.0.0.1", "port": free_port()? });
        let rest = self.cluster.rest().await?;
        rest.post("/brokers", &broker).await?.success()?;
        let request = messages::UnregisterBrokerRequest::default();
        let request = request.with_broker_id(BrokerId(ABSENT_BROKER));
        self.row((request, 0), WRITES_CLUSTER, |it| Some(it.error_code))
            .await
    }
}
