//! Topic policies and the protection of internal topics, against Kafka's own tools.

use anyhow::{Context as _, ensure};
use dmq_harness::local::{Quorum, QuorumOptions};

use crate::cluster::Cluster;
use crate::sized_moves::{dmqctl, expect};

const VALUES: &str = "a b c d";
const OFFSETS: &str = "__consumer_offsets";

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn kafka_tools_cannot_destroy_protected_records_or_offsets() -> anyhow::Result<()> {
    let options = QuorumOptions::of(1).with_kafka().with_long_sessions();
    let cluster = Cluster::new(Quorum::start(&options).await?)?;
    let steps = async |cluster: &mut Cluster| {
        cluster.add_single_broker()?;
        cluster.start_brokers().await?;
        let everything = "policies set '*' --max-partitions 2 --min-retention 1d";
        dmqctl(cluster, 0, everything).await?;
        dmqctl(cluster, 0, "policies set 'ord*' --protected").await?;
        cluster.create("orders", "0,0").await?;
        cluster.run(&["produce", "orders", VALUES]).await?;
        let consume = ["consume-in-group", "orders", "classic"];
        cluster.run(&consume).await?;
        mistakes_are_rejected(cluster).await?;

        cluster.step("restarting the broker");
        cluster.brokers[0].stop().await?;
        cluster.start_brokers().await?;
        cluster.expect_values("orders", VALUES).await?;
        let (tool, describe) = (
            "consumer.group.ConsumerGroupCommand",
            "--describe --all-groups",
        );
        let groups = cluster.tool(tool, describe).await?;
        let rows = groups
            .lines()
            .filter(|row| row.starts_with("orders-classic"));
        let offsets = rows.filter_map(|row| row.split_whitespace().nth(3)?.parse::<u64>().ok());
        ensure!(offsets.sum::<u64>() == 4, "{groups}");

        cluster.step("lifting the protection");
        dmqctl(cluster, 0, "policies set orders --protected=false").await?;
        let delete = "--delete --topic orders";
        cluster.tool("TopicCommand", delete).await?;
        cluster.is_gone("orders").await
    };
    cluster.test(steps).await
}

async fn mistakes_are_rejected(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("making mistakes");
    let internal = "internal topics are protected";
    let protected = "topic policy 'ord*' protects it";
    let set = |topic, config| format!("--alter --topic {topic} --add-config {config}");
    let topic_changes = [
        (format!("--delete --topic {OFFSETS}"), internal),
        (
            format!("--alter --topic {OFFSETS} --partitions 99"),
            internal,
        ),
        ("--delete --topic orders".into(), protected),
        (
            "--create --topic wide --partitions 3 --replication-factor 1".into(),
            "topic policy '*' requires at most 2 partitions",
        ),
    ];
    let default = "--alter --entity-type brokers --entity-default --add-config log.retention.ms=7";
    let config_changes = [
        (set(OFFSETS, "cleanup.policy=delete"), internal),
        (set("orders", "retention.ms=7"), protected),
        (default.into(), protected),
    ];
    let topic_changes = topic_changes.map(|change| ("TopicCommand", change));
    let config_changes = config_changes.map(|change| ("ConfigCommand", change));
    for (tool, (arguments, rule)) in topic_changes.into_iter().chain(config_changes) {
        let error = cluster.tool(tool, &arguments).await.err();
        let error = error.with_context(|| format!("accepted: {arguments}"))?;
        expect(&error.to_string(), &[rule])?;
    }
    Ok(())
}
