//! Steps that move replicas with `dmqctl` while a producer writes with `acks=all`. Every replica is
//! needed for `min.insync.replicas`, so a move that drops one too early blocks writes.

use std::process::Stdio;

use anyhow::{Context as _, ensure};
use dmq_api::client::{ChangePosition, Client};
use dmq_api::rest::changes::ChangedRow;
use dmq_harness::local::Process;
use dmq_harness::terminal::Shell;
use serde_json::json;

use crate::cluster::{Cluster, Partition};
use crate::faults::LOAD;

const MIN_INSYNC_REPLICAS: usize = 2;
const SINGLE: &str = "single";
/// Leaves broker 2 empty, and lets broker 0 lead everything.
const SKEWED: &str = "0:1,0:1,0:1,0:1,0:1,0:1";

/// Starts the load, and returns the position from which to check the ISRs.
pub(crate) async fn start_load(cluster: &mut Cluster) -> anyhow::Result<ChangePosition> {
    cluster.step("starting the load on two of three brokers");
    cluster.create(LOAD, SKEWED).await?;
    let set = format!("configs set topic {LOAD} min.insync.replicas={MIN_INSYNC_REPLICAS}");
    dmqctl(cluster, &set).await?;
    cluster.run(&["load-start", LOAD]).await?;
    cluster.run(&["load-progress"]).await?;
    let (client, _) = controller(cluster).await?;
    Ok(ChangePosition::of(&client.state().await?.body))
}

pub(crate) async fn rebalance(cluster: &mut Cluster, start: ChangePosition) -> anyhow::Result<()> {
    cluster.step("rebalancing");
    dmqctl(cluster, "rebalance --wave-size 2 --throttle 10MB").await?;
    expect_load(cluster, [(4, 2), (4, 2), (4, 2)]).await?;
    let rows = changes_since(cluster, start).await?;
    let sets_rate = |row: &ChangedRow| {
        matches!(row, ChangedRow::Config { resource, value, .. }
            if resource == "brokers/2" && value.as_deref() == Some("10000000"))
    };
    let sets_list = |row: &ChangedRow| {
        matches!(row, ChangedRow::Topic { configs, .. }
            if configs.contains_key("follower.replication.throttled.replicas"))
    };
    let was_throttled = rows.iter().any(sets_rate) && rows.iter().any(sets_list);
    ensure!(was_throttled, "the moves were not throttled");
    let describe = "--describe --entity-type brokers --entity-name 2";
    let broker = cluster.tool("ConfigCommand", describe).await?;
    let describe = format!("--describe --entity-type topics --entity-name {LOAD}");
    let configs = broker + &cluster.tool("ConfigCommand", &describe).await?;
    ensure!(!configs.contains("throttled"), "{configs}");
    Ok(())
}

/// Kills the controller as soon as the drain has changed a partition.
pub(crate) async fn drain(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("draining broker 0 across a controller failover");
    let before = cluster.partitions(LOAD).await?;
    let shell = shell(cluster)?;
    let drain = run(&shell, "brokers drain 0 --wave-size 1 --throttle 10MB");
    let failover = async {
        let has_begun = async |it: &mut Cluster| Ok(it.partitions(LOAD).await? != before);
        cluster.until("the drain begins", has_begun).await?;
        let old = cluster.quorum.controller().await?;
        let node = cluster.quorum.node(old)?;
        node.kill()?;
        node.start()?;
        node.wait_until_ready().await
    };
    tokio::try_join!(drain, failover)?;
    expect_load(cluster, [(0, 0), (6, 3), (6, 3)]).await?;

    let create = "--create --topic wide --partitions 1 --replication-factor 3";
    let created = cluster.tool("TopicCommand", create).await;
    let error = created.err().context("a cordoned broker got a replica")?;
    ensure!(error.to_string().contains("cordoned"), "{error}");
    dmqctl(cluster, "brokers uncordon 0").await
}

/// Executes our plan with Kafka's tool, and then that tool's rollback plan with `dmqctl`.
pub(crate) async fn exchange_plans(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("exchanging plans with kafka-reassign-partitions");
    let file = cluster.quorum.dir().join("plan.json");
    let path = file.display();
    dmqctl(cluster, &format!("rebalance --dry-run --save-plan {path}")).await?;
    let execute = format!("--execute --reassignment-json-file {path}");
    let output = cluster
        .tool("reassign.ReassignPartitionsCommand", &execute)
        .await?;
    let is_spread =
        |all: &[Partition]| load_of(all, 0).0 == 4 && all.iter().all(|it| it.replicas.len() == 2);
    cluster.agree(LOAD, "is spread", is_spread).await?;

    let rollback = output.lines().find(|line| line.starts_with('{'));
    std::fs::write(&file, rollback.with_context(|| output.clone())?)?;
    let execute = format!("reassignments execute {path} --ignore-log-dirs");
    dmqctl(cluster, &execute).await?;
    expect_load(cluster, [(0, 0), (6, 3), (6, 3)]).await
}

pub(crate) async fn change_replication_factor(cluster: &mut Cluster) -> anyhow::Result<()> {
    for (factor, replicas) in [(3, 6), (2, 4)] {
        cluster.step(&format!("changing the replication factor to {factor}"));
        let alter = format!("topics alter {LOAD} --replication-factor {factor}");
        dmqctl(cluster, &alter).await?;
        let is_even = |all: &[Partition]| (0..3).all(|id| load_of(all, id).0 == replicas);
        cluster.agree(LOAD, "is even", is_even).await?;
        cluster.run(&["load-progress"]).await?;
    }
    Ok(())
}

pub(crate) async fn isr_never_fell_below_minimum(
    cluster: &mut Cluster,
    start: ChangePosition,
) -> anyhow::Result<()> {
    let mut checked = 0;
    for row in changes_since(cluster, start).await? {
        if let ChangedRow::Partition { partition, .. } = row {
            let is_writable =
                partition.leader_id.is_some() && partition.isr.len() >= MIN_INSYNC_REPLICAS;
            ensure!(is_writable, "{partition:?}");
            checked += 1;
        }
    }
    ensure!(checked > 0, "the change stream has no partition changes");
    cluster.step(&format!(
        "all {checked} partition changes kept the minimum ISR"
    ));
    Ok(())
}

/// The cluster's minimum ISR is 2, and a leader counts a new replica before it is in sync.
pub(crate) async fn single_replica_stays_writable(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("moving a partition that has one replica");
    cluster.create(SINGLE, "0").await?;
    // Each of these fills a fetch, and a throttled follower fetches once in 11 seconds.
    let large = (10..40).map(|number| number.to_string().repeat(150_000));
    let mut values = large.collect::<Vec<_>>().join(" ");
    cluster.run(&["produce", SINGLE, &values]).await?;
    let file = cluster.quorum.dir().join("single.json");
    let plan = r#"{"version":1,"partitions":[{"topic":"single","partition":0,"replicas":[1]}]}"#;
    std::fs::write(&file, plan)?;
    let execute = format!("reassignments execute {}", file.display());
    let raise = format!("topics alter {SINGLE} --replication-factor 3");
    let resume = |command: &str| format!("{command} --throttle 1GB");
    for (value, command, end, replicas) in [
        ("a", &execute, resume(&execute), 1),
        ("b", &raise, "reassignments cancel --all".to_owned(), 1),
        ("c", &raise, resume(&raise), 3),
    ] {
        write_during_interrupted_copy(cluster, command, value).await?;
        values = format!("{values} {value}");
        dmqctl(cluster, &end).await?;
        let has_ended =
            |all: &[Partition]| all[0].replicas.len() == replicas && all[0].isr.len() == replicas;
        cluster.agree(SINGLE, "has moved", has_ended).await?;
        let is_restored = async |it: &mut Cluster| {
            let (client, _) = controller(it).await?;
            Ok(client.topic(SINGLE).await?.body.min_insync_replicas == 2)
        };
        cluster.until("the minimum is 2", is_restored).await?;
        let found = cluster.run(&["consume", SINGLE, "read_committed"]).await?;
        ensure!(found == values, "records were lost after `{end}`");
    }
    Ok(())
}

/// Broker 1 is eligible for partition 0, and is the only one to keep its records.
pub(crate) async fn move_keeps_eligible_replicas(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("moving one replica beside a partition that has an eligible one");
    cluster.create("mixed", "0,2").await?;
    let file = cluster.quorum.dir().join("mixed.json");
    let plan = |partition: u32, replicas: &[u32]| {
        let row = json!({"topic": "mixed", "partition": partition, "replicas": replicas});
        std::fs::write(
            &file,
            json!({"version": 1, "partitions": [row]}).to_string(),
        )
    };
    let execute = format!("reassignments execute {}", file.display());
    plan(0, &[0, 1])?;
    dmqctl(cluster, &execute).await?;
    let is_restored = async |it: &mut Cluster| {
        let (client, _) = controller(it).await?;
        Ok(client.topic("mixed").await?.body.min_insync_replicas == 2)
    };
    cluster.until("the minimum is 2", is_restored).await?;
    cluster.in_sync("mixed").await?;
    let values = "a b c d e f g h i j k l";
    cluster.run(&["produce", "mixed", values]).await?;
    cluster.brokers[1].stop().await?;
    plan(1, &[0])?;
    let moved = dmqctl(cluster, &format!("{execute} --strict")).await;

    cluster.brokers[0].kill()?;
    let segment = cluster.brokers[0].log_dirs()[0].join("mixed-0/00000000000000000000.log");
    ensure!(segment.metadata()?.len() > 0, "partition 0 has no records");
    std::fs::write(segment, "")?;
    for broker in &mut cluster.brokers[..2] {
        broker.start()?;
        broker.wait_until_ready().await?;
    }
    cluster.in_sync("mixed").await?;
    // This write also brings the new leader's high watermark up to date.
    cluster.run(&["produce", "mixed", values]).await?;
    let twice: Vec<&str> = values.split(' ').flat_map(|it| [it, it]).collect();
    cluster.expect_values("mixed", &twice.join(" ")).await?;
    let error = moved.err().context("the move was not skipped")?.to_string();
    ensure!(error.contains("--accept-lower-min-isr"), "{error}");
    Ok(())
}

/// Starts a slow copy, kills `dmqctl`, and writes with `acks=all` while the leader is alone in sync.
async fn write_during_interrupted_copy(
    cluster: &mut Cluster,
    arguments: &str,
    value: &str,
) -> anyhow::Result<()> {
    let shell = shell(cluster)?;
    let mut command = shell.command(&format!("exec dmqctl {arguments} --throttle 1KB"));
    let mut process = Process::start(&mut command, shell.dir().join("log"))?;
    let is_copying = |all: &[Partition]| all[0].replicas.len() > 1 && all[0].isr.len() == 1;
    let started = cluster.agree(SINGLE, "is copied", is_copying).await;
    started.with_context(|| process.output())?;
    process.kill()?;
    let output = process.output();
    ensure!(output.contains("lowers it for the whole topic"), "{output}");
    cluster.run(&["produce", SINGLE, value]).await?;
    let after = cluster.partitions(SINGLE).await?;
    ensure!(
        is_copying(&after),
        "the write waited for the copy: {after:?}"
    );
    Ok(())
}

/// Replays every change since `start`, because polling could miss a short-lived state.
async fn changes_since(
    cluster: &mut Cluster,
    start: ChangePosition,
) -> anyhow::Result<Vec<ChangedRow>> {
    let (client, url) = controller(cluster).await?;
    let end = client.state().await?.body.index;
    let mut stream = client.changes_of(&url, start).await?;
    let mut rows = Vec::new();
    while stream.position().index < end {
        let event = stream.next().await?.context("the change stream ended")?;
        rows.extend(event.changes);
    }
    Ok(rows)
}

/// Waits until brokers 0 to 2 have these numbers of replicas and leaders, and verifies the records.
async fn expect_load(cluster: &mut Cluster, loads: [(usize, usize); 3]) -> anyhow::Result<()> {
    let holds = |all: &[Partition]| [0, 1, 2].map(|id| load_of(all, id)) == loads;
    cluster
        .agree(LOAD, &format!("has {loads:?}"), holds)
        .await?;
    cluster.run(&["load-progress"]).await?;
    cluster.run(&["load-verify"]).await.map(drop)
}

/// Returns the numbers of replicas and leaders on a broker.
pub(crate) fn load_of(partitions: &[Partition], broker: u32) -> (usize, usize) {
    let held = partitions.iter().filter(|it| it.replicas.contains(&broker));
    let led = partitions.iter().filter(|it| it.leader == Some(broker));
    (held.count(), led.count())
}

pub(crate) async fn controller(cluster: &mut Cluster) -> anyhow::Result<(Client, String)> {
    let id = cluster.quorum.controller().await?;
    let url = format!("http://127.0.0.1:{}", cluster.quorum.node(id)?.rest_port);
    Ok((Client::new([&url])?, url))
}

pub(crate) fn shell(cluster: &mut Cluster) -> anyhow::Result<Shell> {
    Shell::new(&format!("127.0.0.1:{}", cluster.quorum.node(1)?.rest_port))
}

pub(crate) async fn dmqctl(cluster: &mut Cluster, arguments: &str) -> anyhow::Result<()> {
    run(&shell(cluster)?, arguments).await
}

/// A move waits forever for a stuck broker, so `timeout` turns that into a failure with output.
async fn run(shell: &Shell, arguments: &str) -> anyhow::Result<()> {
    let command = shell.command(&format!("exec timeout 300 dmqctl {arguments}"));
    let mut command = tokio::process::Command::from(command);
    let output = command.stdin(Stdio::null()).output().await?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "dmqctl {arguments}: {errors}");
    Ok(())
}
