//! One log directory of a real broker fails. Every view names it, and a rebalance replaces its
//! replicas.

use std::fs;

use anyhow::{Context as _, ensure};
use dmq_api::rest::history::HistoryPage;
use dmq_harness::local::{Quorum, QuorumOptions};
use reqwest::Method;

use crate::cluster::{Cluster, Partition};
use crate::sized_moves::{dmqctl, expect};

const TOPIC: &str = "disks";
/// The soak test rebalances when `check` prints this.
pub(crate) const REBALANCE_ADVICE: &str = "and a rebalance";

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn failed_directory_is_named_and_a_rebalance_replaces_its_replicas() -> anyhow::Result<()> {
    let options = QuorumOptions::of(3).with_kafka().with_long_sessions();
    let options = options.with("kafka.brokers.listener", "PLAINTEXT");
    let options = options.with("kafka.brokers.interval-ms", "1000");
    let cluster = Cluster::new(Quorum::start(&options).await?)?;
    Box::pin(cluster.test(fail_and_rebalance)).await
}

async fn fail_and_rebalance(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.add_mixed_brokers()?;
    cluster.start_brokers().await?;
    cluster.create(TOPIC, "2:0,2:0,2:0,2:0").await?;
    cluster.run(&["produce", TOPIC, "a b c d e f g h"]).await?;

    cluster.step("failing a log directory of broker 2");
    let dirs = cluster.brokers[2].log_dirs().to_vec();
    let is_in = |dir: usize, id: u32| dirs[dir].join(format!("{TOPIC}-{id}")).exists();
    let has_logs = async |_: &mut Cluster| Ok((0..4).all(|id| is_in(0, id) || is_in(1, id)));
    cluster.until("broker 2 has the logs", has_logs).await?;
    let (dir, fails) = (&dirs[1], [0, 1, 2, 3].map(|id| is_in(1, id)));
    ensure!(fails.contains(&true) && fails.contains(&false), "{fails:?}");
    let identity = fs::read_to_string(dir.join("meta.properties"))?;
    let id = (identity.lines()).find_map(|line| line.strip_prefix("directory.id="));
    let id = id.context("the directory has no ID")?;
    // Permissions do not stop root, but a file in place of the directory does.
    fs::rename(dir, dir.with_extension("failed"))?;
    fs::write(dir, "")?;
    let has_shrunk = |all: &[Partition]| all.iter().map(|it| it.isr == [0]).eq(fails);
    cluster
        .agree(TOPIC, "has lost replicas", has_shrunk)
        .await?;
    let path = dir.display().to_string();
    expect_named(cluster, &path, id).await?;

    cluster.step("rebalancing");
    let printed = dmqctl(cluster, 0, "rebalance --max-disk-percent 100").await?;
    expect(&printed, &["in an offline log directory"])?;
    cluster.in_sync(TOPIC).await?;
    let all = cluster.partitions(TOPIC).await?;
    let is_repaired = (all.iter().zip(fails)).all(|(it, fails)| !fails || it.isr == [0, 1]);
    ensure!(is_repaired, "{fails:?}: {all:?}");
    cluster.run(&["produce", TOPIC, "i j k l"]).await?;
    cluster
        .expect_values(TOPIC, "a b c d e f g h i j k l")
        .await?;
    let health = cluster.rest().await?.get("/broker-health").await?.json;
    ensure!(health["problems"][0].is_null(), "{health}");
    expect(&health["warnings"].to_string(), &[&path])
}

async fn expect_named(cluster: &mut Cluster, path: &str, id: &str) -> anyhow::Result<()> {
    let cause = format!("log directory {path} of broker 2 is offline");
    for node in 1..=3 {
        let rest = cluster.quorum.rest(node)?;
        let is_named = async |_: &mut Cluster| {
            let problem = rest.get("/broker-health").await?.json["problems"][0].to_string();
            let page: HistoryPage = rest.get("/events?kind=DIRECTORY_FAILED").await?.body()?;
            let events = page.events.iter();
            let events = events.map(|it| (it.subject.as_str(), it.evidence.as_deref()));
            Ok(problem.contains(&cause) && events.eq([("brokers/2", Some(id))]))
        };
        cluster.until("the directory is named", is_named).await?;
    }
    expect(
        &dmqctl(cluster, 1, "check").await?,
        &[&cause, REBALANCE_ADVICE],
    )?;
    expect(
        &dmqctl(cluster, 0, "brokers list").await?,
        &["Degraded", path],
    )?;
    expect(&dmqctl(cluster, 0, "brokers get 2").await?, &[path, id])?;
    let rest = cluster.rest().await?;
    let metrics = rest.send(Method::GET, "/metrics", None, &[]).await?.text;
    let offline = format!(r#"dmq_kafka_log_directory_offline{{broker="2",directory="{path}"}} 1"#);
    let used = r#"dmq_kafka_log_directory_used_ratio{broker="0",directory="/"#;
    expect(&metrics, &[&offline, used])
}
