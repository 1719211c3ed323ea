//! Steps that restore and recover one node under running brokers.

use std::fs;

use anyhow::{Context as _, ensure};
use serde_json::json;

use crate::cluster::{Cluster, seen_by};
use crate::moves::dmqctl;

const ALARM: &str = "KAFKA_BROKERS_HELD";
const BACKUP: &[&str] = &["--last-incarnation=1", "backup"];

/// Runs an offline command of the server in the quorum's directory.
fn run_server(cluster: &mut Cluster, arguments: &[&str]) -> anyhow::Result<()> {
    let dir = cluster.quorum.dir();
    let mut server = cluster.quorum.node(1)?.program()?;
    server.args(arguments).current_dir(&dir);
    server.env("DMQ_KRAFT_RAFT_LOG_DIR", dir.join("data"));
    let output = server.output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(())
}

/// Returns the number of held brokers, and whether the node raises the alarm.
async fn held(cluster: &mut Cluster) -> anyhow::Result<(usize, bool)> {
    let status = cluster.quorum.kafka_status().await?;
    let count = status["heldBrokers"].as_array().map_or(0, Vec::len);
    let seen = cluster.quorum.seen_by(1).await.unwrap_or_default();
    Ok((count, seen["alarms"].to_string().contains(ALARM)))
}

/// Waits for the log to grow. An idle controller appends at most two records per second.
pub(crate) async fn wait_for_records(cluster: &mut Cluster, count: u64) -> anyhow::Result<()> {
    let goal = cluster.end_offset().await? + count;
    let has_grown = async |cluster: &mut Cluster| Ok(cluster.end_offset().await? >= goal);
    cluster.until("the log has grown", has_grown).await
}

/// The backup has the topic `kept`, but not the topic `newer`.
pub(crate) async fn restore_older_backup(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("restoring a backup that lacks a topic");
    cluster.create("kept", "0").await?;
    cluster.run(&["produce", "kept", "a b"]).await?;
    let url = format!("http://127.0.0.1:{}", cluster.quorum.node(1)?.rest_port);
    run_server(cluster, &["backup", "--url", &url, "backup"])?;
    cluster.create("newer", "0").await?;
    cluster.run(&["produce", "newer", "x y"]).await?;
    restore(cluster, BACKUP)
}

/// The backup has broker 0 as the leader of both topics, and as the only replica of one.
pub(crate) async fn drained_replica_never_leads(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("backing up, draining broker 0 and restoring");
    let topics = [("pair", "0:1"), ("alone", "0")];
    for (topic, replicas) in topics {
        cluster.create(topic, replicas).await?;
        cluster.run(&["produce", topic, "a b"]).await?;
    }
    let url = format!("http://127.0.0.1:{}", cluster.quorum.node(1)?.rest_port);
    run_server(cluster, &["backup", "--url", &url, "backup"])?;
    dmqctl(cluster, "brokers drain 0").await?;
    for (topic, _) in topics {
        cluster.in_sync(topic).await?;
        cluster.run(&["produce", topic, "c"]).await?;
    }
    restore(cluster, BACKUP)?;
    let are_held = async |cluster: &mut Cluster| Ok(held(cluster).await? == (3, true));
    cluster.until("the brokers are held", are_held).await?;

    cluster.step("confirming with the newest copy");
    let status = cluster.quorum.kafka_status().await?;
    let newest = (0..3_usize).max_by_key(|id| status["heldBrokers"][*id]["offset"].as_u64());
    let copy = &cluster.brokers[newest.context("no broker")?].log_dirs()[0];
    let confirm = format!("kafka confirm-recovery --broker-copy {}", copy.display());
    // The status shows a hold just before it is stored, and only a stored hold counts as a fetch.
    let mut preview = String::new();
    let are_stored = async |cluster: &mut Cluster| {
        let error = dmqctl(cluster, &confirm).await.err();
        preview = error.context("the preview has confirmed")?.to_string();
        Ok(!preview.contains("has not fetched"))
    };
    cluster.until("the holds are stored", are_stored).await?;
    for part in [
        "pair-0: broker 0 can lead",
        "alone-0: broker 0 can lead",
        "Keep --broker-copy",
    ] {
        ensure!(preview.contains(part), "no `{part}` in: {preview}");
    }
    dmqctl(cluster, &format!("{confirm} --force-cluster-id=dmq")).await?;
    // Every broker that sees this topic has loaded the restored state.
    cluster.create("released", "0:1:2").await?;
    for (topic, _) in topics {
        cluster.in_sync(topic).await?;
        cluster.run(&["produce", topic, "d"]).await?;
        cluster.expect_values(topic, "a b c d").await?;
    }
    Ok(())
}

/// Only its directory ID shows that the broker has followed another quorum, because the new log has
/// the same epoch and has grown past the broker's offset.
pub(crate) async fn wipe_and_rebuild(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("wiping the quorum while the broker is down");
    cluster.create("kept", "0").await?;
    cluster.run(&["produce", "kept", "a b"]).await?;
    cluster.brokers[0].stop().await?;
    let old_end = cluster.end_offset().await?;
    wipe(cluster)?;
    cluster.quorum.node(1)?.start()?;
    cluster.quorum.serves_kafka(&[1]).await?;
    let rest = cluster.rest().await?;
    while cluster.end_offset().await? <= old_end {
        let end = cluster.end_offset().await?;
        let config = json!({"set": {"log.retention.bytes": end.to_string()}});
        rest.patch("/configs/brokers/default", &config)
            .await?
            .success()?;
    }
    cluster.brokers[0].start()?;
    let is_held = async |cluster: &mut Cluster| Ok(held(cluster).await?.0 == 1);
    cluster.until("the broker is held", is_held).await?;

    cluster.step("rebuilding the quorum from it");
    cluster.brokers[0].kill()?;
    let copy = cluster.brokers[0].log_dirs()[0].display().to_string();
    run_server(cluster, &["kafka", "rebuild", "--output=rebuilt", &copy])?;
    restore(cluster, &["rebuilt"])?;
    cluster.start_brokers().await?;
    cluster.in_sync("kept").await?;
    cluster.run(&["produce", "kept", "c"]).await?;
    cluster.expect_values("kept", "a b c").await
}

fn wipe(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.quorum.node(1)?.kill()?;
    let data = cluster.quorum.data_directory(1);
    fs::remove_dir_all(&data)?;
    Ok(fs::create_dir(&data)?)
}

fn restore(cluster: &mut Cluster, source: &[&str]) -> anyhow::Result<()> {
    wipe(cluster)?;
    let file = cluster.quorum.configuration_file(1);
    let config = format!("--config={}", file.display());
    let command = ["restore", &config, "--node-id=1"];
    run_server(cluster, &[&command, source].concat())?;
    cluster.quorum.node(1)?.start()
}

pub(crate) async fn broker_is_held(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("the broker is held and keeps its data");
    let is_held = async |cluster: &mut Cluster| Ok(held(cluster).await? == (1, true));
    cluster.until("the broker is held", is_held).await?;
    ensure!(cluster.partitions("newer").await?.is_empty());
    let topic = json!({ "topicName": "later", "assignments": [[0]] });
    let rest = cluster.rest().await?;
    rest.post("/topics", &topic).await?.success()?;

    let election = json!({ "type": "UNCLEAN" });
    let rejected = rest
        .post("/topics/kept/partitions/0/leader", &election)
        .await?;
    let is_frozen = rejected.json["detail"].to_string().contains("frozen");
    ensure!(is_frozen && rejected.may_retry(), "{}", rejected.json);

    // The broker fetches as often as an idle controller appends a record.
    wait_for_records(cluster, 10).await?;
    ensure!(held(cluster).await? == (1, true), "the hold has ended");
    let later = seen_by(&cluster.brokers[0], "later").await?;
    ensure!(later.is_empty(), "the held broker received metadata");
    cluster.expect_values("kept", "a b").await?;
    cluster.expect_values("newer", "x y").await
}

pub(crate) async fn held_broker_is_not_fenced(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("the held broker keeps its session without heartbeats");
    cluster.brokers[0].pause()?;
    // These take longer than a session, which lasts 10.1 s.
    wait_for_records(cluster, 24).await?;
    let broker = cluster.rest().await?.get("/brokers/0").await?.success()?;
    ensure!(broker.json["fenced"] == false, "{}", broker.json);
    ensure!(held(cluster).await? == (1, true), "the hold has ended");
    cluster.brokers[0].resume()
}

pub(crate) async fn confirm(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("confirming the recovery");
    let (rest, path) = (cluster.rest().await?, "/kafka:confirm-recovery");
    rest.post(path, &json!({})).await?.success()?;
    cluster.is_gone("newer").await?;
    let is_released = async |cluster: &mut Cluster| Ok(held(cluster).await? == (0, false));
    cluster.until("no broker is held", is_released).await?;
    for topic in ["kept", "later"] {
        cluster.in_sync(topic).await?;
        cluster.run(&["produce", topic, "c"]).await?;
    }
    cluster.expect_values("kept", "a b c").await?;
    cluster.expect_values("later", "c").await
}

/// The survivor has every change, so the broker continues without a confirmation.
pub(crate) async fn recover_without_loss(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("forcing a recovery that loses nothing");
    let snapshots = cluster.snapshots_loaded(0);
    cluster.quorum.node(1)?.kill()?;
    let file = cluster.quorum.configuration_file(1);
    let config = format!("--config={}", file.display());
    let force = "--force-cluster-id=dmq";
    run_server(cluster, &["recover", &config, "--node-id=1", force])?;
    cluster.quorum.node(1)?.start()?;
    let has_loaded = async |cluster: &mut Cluster| Ok(cluster.snapshots_loaded(0) > snapshots);
    let what = "the broker has loaded the new incarnation";
    cluster.until(what, has_loaded).await?;
    ensure!(held(cluster).await? == (0, false), "the broker is held");
    cluster.create("recovered", "0").await?;
    cluster.run(&["produce", "kept", "d"]).await?;
    cluster.expect_values("kept", "a b c d").await
}
