//! `brokers fake`: runs brokers that only send heartbeats, which is enough to create topics.

use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use dmq_api::rest::brokers::{BrokerResponse, HeartbeatRequest, RegisterBrokerRequest};
use dmq_api::rest::kafka::KafkaStatusResponse;

use crate::connect::{Connection, Freshness};
use crate::output::{joined, print_stderr, suppress_notice};

/// Enough for the default replication factor.
const IDS: [u32; 3] = [101, 102, 103];
/// Never resolves, and identifies the brokers of an earlier run.
const HOST: &str = "fake.invalid";
const PORT: u16 = 9092;
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the process is interrupted, or a heartbeat fails despite the client's retries.
pub(super) async fn run(connection: &Connection) -> anyhow::Result<()> {
    check_unused(connection).await?;
    let mut heartbeats = Vec::new();
    for id in IDS {
        // Without an incarnation ID, another run is not a restart, so the replicas stay in sync.
        let request = RegisterBrokerRequest {
            id: Some(id),
            host: Some(HOST.to_owned()),
            port: Some(PORT),
            ..RegisterBrokerRequest::default()
        };
        let registered = connection.client.register_broker(&request).await;
        let broker = registered.with_context(|| format!("failed to register broker {id}"))?;
        let heartbeat = HeartbeatRequest {
            broker_epoch: Some(broker.body.broker_epoch),
            ..HeartbeatRequest::default()
        };
        heartbeats.push((id, heartbeat));
    }
    suppress_notice();
    print_stderr(&format!(
        "Running fake brokers {} until interrupted. They store no records.\nBefore you start \
         real brokers, delete the topics and run `brokers unregister` for each.",
        joined(IDS)
    ));
    loop {
        for (id, heartbeat) in &heartbeats {
            let sent = connection.client.heartbeat(*id, heartbeat).await;
            sent.with_context(|| format!("the heartbeat of fake broker {id} failed"))?;
        }
        tokio::time::sleep(HEARTBEAT_INTERVAL).await;
    }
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
    let status: KafkaStatusResponse = connection.read_at("/kafka", Freshness::Latest).await?;
    ensure!(
        !status.kafka.enabled,
        "fake brokers cannot join a Kafka cluster; start a Kafka broker instead"
    );
    Ok(())
}
