//! `brokers fake`: runs brokers that store nothing, which is enough to create topics.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use dmq_api::client::ClientError;
use dmq_api::rest::brokers::{BrokerResponse, HeartbeatRequest, RegisterBrokerRequest};
use dmq_api::rest::kafka::KafkaResponse;
use dmq_api::rest::summary::PartitionList;
use dmq_api::rest::topics::UpdatePartitionRequest;

use crate::connect::{Connection, Freshness};
use crate::output::{joined, print_stderr, suppress_notice};

/// Enough for the default replication factor.
const IDS: [u32; 3] = [101, 102, 103];
/// Never resolves, and identifies the brokers of an earlier run.
const HOST: &str = "fake.invalid";
const PORT: u16 = 9092;
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the process is interrupted, or the controller rejects a heartbeat.
pub(super) async fn run(connection: &Connection) -> anyhow::Result<()> {
    check_unused(connection).await?;
    let mut epochs = BTreeMap::new();
    for id in IDS {
        // Without an incarnation ID, this run takes over the sessions of an earlier one.
        let request = RegisterBrokerRequest {
            id: Some(id),
            host: Some(HOST.to_owned()),
            port: Some(PORT),
            ..RegisterBrokerRequest::default()
        };
        let registered = connection.client.register_broker(&request).await;
        let broker = registered.with_context(|| format!("failed to register broker {id}"))?;
        epochs.insert(id, broker.body.broker_epoch);
    }
    suppress_notice();
    print_stderr(&format!(
        "Running fake brokers {} until interrupted. They store no records.\nBefore you start \
         real brokers, delete the topics and run `brokers unregister` for each.",
        joined(IDS)
    ));
    let mut was_available = true;
    loop {
        let is_available = match report(connection, &epochs).await {
            Ok(()) => true,
            Err(error) if matches!(error.downcast_ref(), Some(ClientError::Deadline { .. })) => {
                false
            }
            Err(error) => return Err(error),
        };
        match (was_available, is_available) {
            (true, false) => print_stderr("The quorum is unavailable; retrying until it is back."),
            (false, true) => print_stderr("The quorum is available again."),
            _ => {}
        }
        was_available = is_available;
        tokio::time::sleep(HEARTBEAT_INTERVAL).await;
    }
}

/// Sends each broker's heartbeat and ISR changes.
async fn report(connection: &Connection, epochs: &BTreeMap<u32, u64>) -> anyhow::Result<()> {
    for (&id, &epoch) in epochs {
        let heartbeat = HeartbeatRequest {
            broker_epoch: Some(epoch),
            ..HeartbeatRequest::default()
        };
        let sent = connection.client.heartbeat(id, &heartbeat).await;
        sent.with_context(|| format!("the heartbeat of fake broker {id} failed"))?;
    }
    expand_isrs(connection, epochs).await
}

/// Reports every replica as in sync, as its leader would. Brokers leave the ISRs when they are
/// fenced between two runs. A small page keeps the heartbeats on time.
async fn expand_isrs(connection: &Connection, epochs: &BTreeMap<u32, u64>) -> anyhow::Result<()> {
    let path = "/partitions?underReplicated=true&limit=50";
    let page: PartitionList = connection.read_at(path, Freshness::Latest).await?;
    for status in page.partitions {
        let partition = status.partition;
        let Some((&leader, &epoch)) = partition.leader_id.and_then(|id| epochs.get_key_value(&id))
        else {
            continue;
        };
        let request = UpdatePartitionRequest {
            broker_id: Some(leader),
            broker_epoch: Some(epoch),
            leader_epoch: Some(partition.leader_epoch),
            partition_epoch: Some(partition.partition_epoch),
            isr: Some(partition.replicas),
            ..UpdatePartitionRequest::default()
        };
        let topic = &status.topic_name;
        let update = connection
            .client
            .update_partition(topic, partition.partition_id, &request);
        // If the partition has changed meanwhile, the next round retries.
        drop(update.await);
    }
    Ok(())
}

/// Keeps fake brokers out of a real cluster, whose new partitions would be placed on them.
async fn check_unused(connection: &Connection) -> anyhow::Result<()> {
    let brokers: Vec<BrokerResponse> = connection.read_at("/brokers", Freshness::Latest).await?;
    if let Some(real) = brokers.iter().find(|broker| broker.host != HOST) {
        bail!(
            "fake brokers are only for a quorum without other brokers, but broker {} is \
             registered; see `brokers list`",
            real.id
        );
    }
    let status: KafkaResponse = connection.read_at("/kafka", Freshness::Latest).await?;
    ensure!(
        !status.enabled,
        "fake brokers cannot join a Kafka cluster; start a Kafka broker instead"
    );
    Ok(())
}
