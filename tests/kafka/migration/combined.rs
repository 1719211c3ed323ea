//! Three processes that are both brokers and controllers become brokers only. The cluster is down
//! during the move, and the load waits for it.

use std::fs;
use std::path::PathBuf;

use anyhow::ensure;
use dmq_harness::kafka::{Broker, Distribution, ID_BASE};

use super::{
    BOOTSTRAP_SERVERS, MIN_ISR, VOTERS, confirm, create, describe, expect_alarms, expect_defaults,
    finish_load, import_with_properties, in_sync, list, prepare, start_nodes, voters,
};
use crate::cluster::Cluster;

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn migration_of_combined_nodes_loses_no_record() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        start_combined(cluster).await?;
        create(cluster, "load", "0:1:2,1:2:0,2:0:1").await?;
        cluster.run(&["load-start", "load"]).await?;
        cluster.run(&["load-progress"]).await?;
        let before = describe(cluster, "load").await?;

        cluster.step("stopping all processes, and importing");
        for broker in &mut cluster.brokers {
            broker.stop().await?;
        }
        let dirs = cluster.brokers.iter().map(|it| it.log_dirs()[0].clone());
        let dirs: Vec<PathBuf> = dirs.collect();
        let properties = cluster.brokers[0].write_properties()?;
        import_with_properties(cluster, &properties, &dirs)?;
        start_nodes(cluster).await?;
        start_as_brokers(cluster).await?;

        in_sync(cluster, "load").await?;
        confirm(cluster, ID_BASE + 1).await?;
        let after = describe(cluster, "load").await?;
        ensure!(before == after, "`{before}` became `{after}`");
        expect_defaults(cluster, "defaults", (2, 3)).await?;
        expect_alarms(cluster, &[]).await?;
        finish_load(cluster).await
    };
    Box::pin(prepare(3).await?.test(steps)).await
}

async fn start_combined(cluster: &mut Cluster) -> anyhow::Result<()> {
    let (dir, voters) = (cluster.quorum.dir(), voters(cluster, 0)?);
    for (id, port) in &voters {
        let mut broker = Broker::new(&Distribution::newest()?, *id, &dir)?;
        let listeners = format!(
            "PLAINTEXT://{},CONTROLLER://127.0.0.1:{port}",
            broker.address()
        );
        for (key, value) in [
            ("process.roles", "broker,controller"),
            ("listeners", &listeners),
            (VOTERS, &list(&voters)),
            MIN_ISR,
            ("num.partitions", "2"),
            ("default.replication.factor", "3"),
            // The last process has no controller, and would wait for one for five minutes.
            ("controlled.shutdown.enable", "false"),
        ] {
            broker.set(key, value);
        }
        broker.format().await?;
        cluster.brokers.push(broker);
    }
    cluster.start_brokers().await
}

async fn start_as_brokers(cluster: &mut Cluster) -> anyhow::Result<()> {
    let (dir, servers) = (
        cluster.quorum.dir(),
        cluster.quorum.kafka_bootstrap_servers(),
    );
    for broker in &mut cluster.brokers {
        let metadata = broker.log_dirs()[0].join("__cluster_metadata-0");
        fs::rename(metadata, dir.join(format!("old-metadata-{}", broker.id)))?;
        let listener = format!("PLAINTEXT://{}", broker.address());
        broker.set("process.roles", "broker");
        broker.set("listeners", &listener);
        broker.set(BOOTSTRAP_SERVERS, &servers);
        broker.unset(VOTERS);
    }
    cluster.start_brokers().await
}
