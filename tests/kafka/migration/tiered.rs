//! A cluster with tiered storage moves while its brokers run. They use Kafka's own test plugin,
//! which stores segments in a shared directory.

use anyhow::ensure;
use dmq_harness::kafka::{Broker, Controllers, Distribution, ID_BASE};

use super::{
    BOOTSTRAP_SERVERS, MIN_ISR, SESSION_TIMEOUT, confirm, create_with, describe, finish_load,
    import_controllers, prepare, start_nodes, voters,
};
use crate::cluster::{Cluster, Partition};

const ENABLED: (&str, &str) = ("remote.log.storage.system.enable", "true");
const BROKER: [(&str, &str); 8] = [
    ENABLED,
    (
        "remote.log.storage.manager.class.name",
        "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
    ),
    ("remote.log.metadata.manager.listener.name", "PLAINTEXT"),
    ("rlmm.config.remote.log.metadata.topic.num.partitions", "1"),
    ("remote.log.manager.task.interval.ms", "500"),
    ("log.retention.check.interval.ms", "500"),
    ("log.initial.task.delay.ms", "500"),
    ("log.segment.delete.delay.ms", "500"),
];
/// Segments roll, and leave the brokers, within seconds.
const TIERED: &str =
    "--config remote.storage.enable=true --config segment.ms=3000 --config local.retention.ms=1000";

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn migration_with_tiered_storage_keeps_the_offloaded_records() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        let mut kraft = start(cluster).await?;
        create_tiered(cluster, "load", "0:1,1:2").await?;
        cluster.run(&["load-start", "load"]).await?;
        offloaded(cluster, "load", &[0, 1]).await?;
        let before = describe(cluster, "load").await?;

        import_controllers(cluster, &mut kraft).await?;
        start_nodes(cluster).await?;
        confirm(cluster, ID_BASE + 1).await?;
        let after = describe(cluster, "load").await?;
        ensure!(before == after, "`{before}` became `{after}`");
        cluster.run(&["load-verify"]).await?;

        cluster.step("moving a partition to a leader that never had its first segments");
        cluster.run(&["reassign", "load", "2,1"]).await?;
        let has_moved = |all: &[Partition]| all[0].leader == Some(2) && all[0].isr == [1, 2];
        cluster.agree("load", "has moved", has_moved).await?;
        offloaded(cluster, "load", &[1, 2]).await?;

        cluster.step("creating a tiered topic");
        create_tiered(cluster, "later", "2:0").await?;
        cluster.run(&["produce", "later", "a b c"]).await?;
        offloaded(cluster, "later", &[0, 2]).await?;
        cluster.expect_values("later", "a b c").await?;
        finish_load(cluster).await
    };
    Box::pin(prepare(1).await?.test(steps)).await
}

async fn start(cluster: &mut Cluster) -> anyhow::Result<Controllers> {
    cluster.step("starting on KRaft");
    let (dir, newest) = (cluster.quorum.dir(), Distribution::newest()?);
    let servers = cluster.quorum.kafka_bootstrap_servers();
    let servers = (BOOTSTRAP_SERVERS, servers.as_str());
    let (voters, settings) = (
        voters(cluster, ID_BASE + 1)?,
        [servers, ENABLED, SESSION_TIMEOUT, MIN_ISR],
    );
    let mut kraft = Controllers::new(&newest, &dir.join("kraft"), &voters, &settings)?;
    kraft.format(&["--standalone"]).await?;
    kraft.start().await?;

    let plugin = Distribution::tiered_storage_plugin()?.display().to_string();
    let remote = dir.join("remote").display().to_string();
    let paths = [
        ("remote.log.storage.manager.class.path", plugin.as_str()),
        ("rsm.config.dir", &remote),
    ];
    for id in 0..3 {
        let mut broker = Broker::new(&newest, id, &dir)?;
        for (key, value) in BROKER.into_iter().chain(paths).chain([servers]) {
            broker.set(key, value);
        }
        cluster.brokers.push(broker);
    }
    cluster.start_brokers().await?;
    Ok(kraft)
}

async fn create_tiered(cluster: &mut Cluster, topic: &str, replicas: &str) -> anyhow::Result<()> {
    let arguments = format!("--replica-assignment {replicas} {TIERED}");
    create_with(cluster, topic, &arguments).await
}

/// Waits until these replicas of partition 0 lack its first segment, so that reading from offset 0
/// needs the remote one.
async fn offloaded(cluster: &mut Cluster, topic: &str, brokers: &[usize]) -> anyhow::Result<()> {
    let is_offloaded = async |cluster: &mut Cluster| {
        Ok(brokers.iter().all(|id| {
            let dir = cluster.brokers[*id].log_dirs()[0].join(format!("{topic}-0"));
            dir.exists() && !dir.join("00000000000000000000.log").exists()
        }))
    };
    let what = format!("brokers {brokers:?} have deleted the first segment of {topic}");
    cluster.until(&what, is_offloaded).await
}
