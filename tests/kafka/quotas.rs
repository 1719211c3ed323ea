//! Kafka's mutation quota, for clients of a real broker and for direct ones.

use std::time::{Duration, Instant};

use anyhow::ensure;
use dmq_harness::kafka::Connection;
use dmq_harness::local::{Quorum, QuorumOptions};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{ApiVersionsRequest, CreateTopicsRequest, TopicName};

use crate::cluster::Cluster;

const THROTTLED: i16 = 89;

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn mutation_quota_throttles_a_client_but_not_its_broker() -> anyhow::Result<()> {
    let options = QuorumOptions::of(1).with_kafka().with_long_sessions();
    let cluster = Cluster::new(Quorum::start(&options).await?)?;
    let steps = async |cluster: &mut Cluster| {
        cluster.add_single_broker()?;
        cluster.start_brokers().await?;
        cluster.step("exceeding the quota through the broker for an hour");
        set_rate(cluster, "0.001").await?;
        let mut client = Connection::open(cluster.brokers[0].port).await?;
        let response = client.send(&creation(&["a", "b"]), 7).await?;
        let codes = response.topics.iter().map(|topic| topic.error_code);
        ensure!(codes.eq([0, THROTTLED]), "{response:?}");
        ensure!(response.throttle_time_ms > 3_600_000, "{response:?}");

        // This is forwarded too, so it would time out if the broker's connection were paused.
        set_rate(cluster, "1").await?;

        cluster.step("exceeding the quota directly, in a version that cannot be rejected");
        let mut direct = cluster.quorum.kafka_connection().await?;
        let (started, request) = (Instant::now(), creation(&["c", "d", "e"]));
        let response = direct.send(&request, 5).await?;
        let is_created = response.topics.iter().all(|topic| topic.error_code == 0);
        ensure!(is_created && response.throttle_time_ms > 0, "{response:?}");
        direct.send(&ApiVersionsRequest::default(), 0).await?;
        let throttle = Duration::from_millis(response.throttle_time_ms.try_into()?);
        ensure!(started.elapsed() >= throttle, "the client was not paused");
        Ok(())
    };
    cluster.test(steps).await
}

async fn set_rate(cluster: &mut Cluster, rate: &str) -> anyhow::Result<()> {
    let user = "--entity-type users --entity-name ANONYMOUS";
    let alter = format!("--alter {user} --add-config controller_mutation_rate={rate}");
    cluster.tool("ConfigCommand", &alter).await.map(drop)
}

/// Each topic has 4 partitions.
fn creation(names: &[&'static str]) -> CreateTopicsRequest {
    let topics = names.iter().map(|name| {
        CreatableTopic::default()
            .with_name(TopicName((*name).into()))
            .with_num_partitions(4)
            .with_replication_factor(1)
    });
    CreateTopicsRequest::default().with_topics(topics.collect())
}
