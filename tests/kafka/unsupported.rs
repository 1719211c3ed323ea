//! A broker whose Kafka is older than the cluster's features allow.

use dmq_harness::kafka::{Broker, Distribution};
use dmq_harness::local::{Quorum, QuorumOptions};

use crate::broker_min_isr::until_finding;
use crate::cluster::Cluster;
use crate::longest_log::get;
use crate::sized_moves::expect;

const TOO_OLD: &str = "the Kafka of broker 0 is too old to register";

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn broker_that_is_too_old_is_reported_until_it_is_upgraded() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        cluster.add_single_broker()?;
        cluster.start_brokers().await?;
        let upgrade = "upgrade --feature metadata.version=29";
        cluster.tool("FeatureCommand", upgrade).await?;
        cluster.brokers.remove(0).stop().await?;
        let old = start(cluster, &Distribution::oldest()?)?;
        until_finding(cluster, TOO_OLD, true).await?;
        let health = get(cluster, "/broker-health").await?.to_string();
        expect(&health, &["metadata.version", "level 29"])?;
        drop(old);
        let mut new = start(cluster, &Distribution::newest()?)?;
        new.wait_until_ready().await?;
        until_finding(cluster, TOO_OLD, false).await
    };
    let quorum = Quorum::start(&QuorumOptions::of(1).with_kafka()).await?;
    Cluster::new(quorum)?.test(steps).await
}

/// Starts broker 0 on the directory that it had, whose metadata has the raised level.
fn start(cluster: &mut Cluster, distribution: &Distribution) -> anyhow::Result<Broker> {
    let mut broker = Broker::new(distribution, 0, &cluster.quorum.dir())?;
    let controllers = cluster.quorum.kafka_bootstrap_servers();
    broker.set("controller.quorum.bootstrap.servers", &controllers);
    broker.start()?;
    Ok(broker)
}
