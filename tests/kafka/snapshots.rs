//! Running brokers that have missed the removal of a replica, which a snapshot would not show them.

use anyhow::ensure;
use dmq_harness::kafka::FakeBroker;
use dmq_harness::local::{Quorum, QuorumOptions, wait_until};
use serde_json::json;

use crate::cluster::{Cluster, Partition};
use crate::faults::KEPT_RECORDS;
use crate::moves::{dmqctl, shell};

/// The brokers of the oldest and the newest version that lose a replica, and the ones that get it.
const MOVES: [(usize, u32); 2] = [(0, 2), (2, 0)];
const TOPIC: &str = "orders";

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn broker_replays_a_missed_move_after_a_rolling_restart_of_the_nodes() -> anyhow::Result<()> {
    let cluster = Cluster::new(Quorum::start(&QuorumOptions::default().with_kafka()).await?)?;
    let steps = async |cluster: &mut Cluster| {
        cluster.add_mixed_brokers()?;
        cluster.start_brokers().await?;
        for (id, successor) in MOVES {
            let snapshots = cluster.snapshots_loaded(id);
            pause_and_move_away(cluster, id, successor).await?;
            snapshot_and_restart_nodes(cluster).await?;
            cluster.brokers[id].resume()?;
            expect_recovery(cluster, id).await?;
            let has_replayed = cluster.snapshots_loaded(id) == snapshots;
            ensure!(has_replayed, "broker {id} has loaded a snapshot");
        }
        Ok(())
    };
    cluster.test(steps).await
}

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn broker_that_cannot_replay_a_move_stays_fenced_until_it_restarts() -> anyhow::Result<()> {
    let options = QuorumOptions::default().with("kafka.kept-records", KEPT_RECORDS.to_string());
    let cluster = Cluster::new(Quorum::start(&options.with_kafka()).await?)?;
    let steps = async |cluster: &mut Cluster| {
        cluster.add_mixed_brokers()?;
        cluster.start_brokers().await?;
        for (id, successor) in MOVES {
            let snapshots = cluster.snapshots_loaded(id);
            pause_and_move_away(cluster, id, successor).await?;
            overflow_the_buffer(cluster).await?;
            cluster.brokers[id].resume()?;
            expect_stale(cluster, id, snapshots).await?;

            cluster.step("killing the controller");
            let old = cluster.quorum.controller().await?;
            cluster.quorum.node(old)?.kill()?;
            cluster.quorum.node(old)?.start()?;
            cluster.quorum.node(old)?.wait_until_ready().await?;
            expect_stale(cluster, id, snapshots).await?;

            cluster.step("restarting the broker");
            cluster.brokers[id].stop().await?;
            cluster.brokers[id].start()?;
            cluster.brokers[id].wait_until_ready().await?;
            expect_recovery(cluster, id).await?;
        }
        Ok(())
    };
    cluster.test(steps).await
}

/// A real broker cannot be made to send heartbeats while it falls behind, so these are fakes.
#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test kafka"]
async fn broker_that_cannot_replay_a_move_is_fenced_despite_its_session() -> anyhow::Result<()> {
    let options = QuorumOptions::of(1).with("kafka.kept-records", "10");
    let mut quorum = Quorum::start(&options.with_kafka().with_long_sessions()).await?;
    quorum.serves_kafka(&[1]).await?;
    let (port, rest) = (quorum.kafka_port(1)?, quorum.rest(1)?);
    let mut leader = FakeBroker::start(port, 0).await?;
    let mut lagging = FakeBroker::start(port, 1).await?;
    let configs = json!({ "min.insync.replicas": "1" });
    let topic = json!({ "topicName": TOPIC, "assignments": [[0, 1]], "configs": configs });
    rest.post("/topics", &topic).await?.success()?;
    lagging.catch_up().await?;

    let partition = json!({ "topicName": TOPIC, "partitionId": 0, "replicas": [0] });
    let plan = json!({ "partitions": [partition] });
    rest.put("/reassignments", &plan).await?.success()?;
    let is_fenced = async || {
        leader.catch_up().await?;
        ensure!(!leader.heartbeat().await?, "the leader was fenced");
        lagging.fetch(lagging.end_offset).await?;
        Ok(lagging.heartbeat().await?.then_some(()))
    };
    wait_until("the lagging broker is fenced", is_fenced).await?;
    ensure!(lagging.heartbeat().await?, "it was unfenced again");
    Ok(())
}

/// Cuts the leader of a new topic off from the controllers, and replaces its replica.
async fn pause_and_move_away(
    cluster: &mut Cluster,
    id: usize,
    successor: u32,
) -> anyhow::Result<()> {
    cluster.step(&format!("pausing broker {id}, and moving its partition"));
    cluster.create(TOPIC, &format!("{id}:1")).await?;
    cluster.run(&["produce", TOPIC, "a b"]).await?;
    cluster.brokers[id].pause()?;
    let has_expired = async |cluster: &mut Cluster| is_fenced(cluster, id).await;
    cluster
        .until("its session has expired", has_expired)
        .await?;

    let partition = json!({ "topic": TOPIC, "partition": 0, "replicas": [1, successor] });
    let plan = cluster.quorum.dir().join("plan.json");
    std::fs::write(
        &plan,
        json!({ "version": 1, "partitions": [partition] }).to_string(),
    )?;
    dmqctl(
        cluster,
        &format!("reassignments execute {}", plan.display()),
    )
    .await?;
    let has_moved = async |cluster: &mut Cluster| {
        let partitions = cluster.partitions(TOPIC).await?;
        let is_moved = |partition: &Partition| partition.replicas == [1, successor];
        Ok(partitions.iter().any(is_moved))
    };
    cluster.until("the partition has moved", has_moved).await
}

async fn snapshot_and_restart_nodes(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("taking snapshots, and restarting the nodes in turn");
    cluster.quorum.same_state_everywhere().await?;
    for id in 1..=3 {
        let rest = cluster.quorum.rest(id)?;
        rest.post("/quorum/snapshots", &json!({}))
            .await?
            .success()?;
        let node = cluster.quorum.node(id)?;
        node.stop().await?;
        node.start()?;
        node.wait_until_ready().await?;
    }
    Ok(())
}

async fn overflow_the_buffer(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("writing more records than the nodes keep");
    let (rest, path) = (cluster.rest().await?, format!("/configs/topics/{TOPIC}"));
    for change in 0..KEPT_RECORDS {
        let body = json!({ "set": { "retention.ms": (3_600_000 + change).to_string() } });
        rest.patch(&path, &body).await?.success()?;
    }
    Ok(())
}

/// Waits until `check` fails and names the cure. The broker must have loaded no more snapshots.
async fn expect_stale(cluster: &mut Cluster, id: usize, snapshots: usize) -> anyhow::Result<()> {
    let is_reported = async |cluster: &mut Cluster| {
        let has_loaded = cluster.snapshots_loaded(id) > snapshots;
        ensure!(!has_loaded, "broker {id} has loaded a snapshot");
        let (is_healthy, report) = check(cluster)?;
        Ok(!is_healthy && report.contains(&format!("restart broker {id}")))
    };
    cluster
        .until("`check` names the broker", is_reported)
        .await?;
    // The broker sends a heartbeat as often as an idle controller appends a record.
    crate::restore::wait_for_records(cluster, 6).await?;
    ensure!(is_fenced(cluster, id).await?, "broker {id} was unfenced");
    Ok(())
}

/// Checks that the broker has dropped its replica, and can lead a new topic of the same name.
async fn expect_recovery(cluster: &mut Cluster, id: usize) -> anyhow::Result<()> {
    cluster.step("waiting for the broker to drop its replica");
    let is_back = async |cluster: &mut Cluster| Ok(!is_fenced(cluster, id).await?);
    cluster.until("the broker is unfenced", is_back).await?;
    cluster.in_sync(TOPIC).await?;
    let has_dropped = async |cluster: &mut Cluster| {
        let mut dirs = cluster.brokers[id].log_dirs().iter();
        Ok(dirs.all(|dir| !dir.join(format!("{TOPIC}-0")).exists()))
    };
    cluster.until("the replica is gone", has_dropped).await?;
    cluster.expect_values(TOPIC, "a b").await?;

    delete_topic(cluster).await?;
    cluster.create(TOPIC, &format!("{id}:1")).await?;
    cluster.run(&["produce", TOPIC, "c"]).await?;
    cluster.expect_values(TOPIC, "c").await?;
    delete_topic(cluster).await?;
    let is_healthy = async |cluster: &mut Cluster| Ok(check(cluster)?.0);
    cluster.until("`check` passes", is_healthy).await
}

async fn delete_topic(cluster: &mut Cluster) -> anyhow::Result<()> {
    let rest = cluster.rest().await?;
    rest.delete(&format!("/topics/{TOPIC}")).await?.success()?;
    cluster.is_gone(TOPIC).await
}

async fn is_fenced(cluster: &mut Cluster, id: usize) -> anyhow::Result<bool> {
    let broker = cluster.rest().await?.get(&format!("/brokers/{id}")).await?;
    Ok(broker.success()?.json["fenced"] == true)
}

/// Returns whether `dmqctl check` passes, and its output.
fn check(cluster: &mut Cluster) -> anyhow::Result<(bool, String)> {
    let output = shell(cluster)?.command("dmqctl check").output()?;
    Ok((output.status.success(), String::from_utf8(output.stdout)?))
}
