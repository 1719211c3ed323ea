//! A move job with a completed, a running and a pending move. Its plan is in the snapshots, and its
//! progress only in the logs.

use anyhow::Context as _;
use dmq_harness::local::{Quorum, Rest, report_in_sync, wait_until};
use serde_json::{Value, json};

use super::moves::{RATE, clients};
use super::read;

const TOPIC: &str = "growing";
const MOVES: u64 = 3;
/// The fields of a job that have text for people, which can change.
const DERIVED: [&str; 4] = ["description", "unknownReason", "waitingFor", "moves"];

/// Submits the job with the `dmqctl` next to the server binary.
pub(super) async fn start(quorum: &mut Quorum) -> anyhow::Result<()> {
    let (rest, shell) = clients(quorum).await?;
    let topic = json!({ "topicName": TOPIC, "assignments": [[101], [101], [101]] });
    rest.post("/topics", &topic).await?.success()?;
    let target = |id| json!({ "topic": TOPIC, "partition": id, "replicas": [101, 102] });
    let plan = json!({ "version": 1, "partitions": (0..MOVES).map(target).collect::<Value>() });
    std::fs::write(shell.dir().join("plan.json"), plan.to_string())?;
    shell.out(&format!(
        "dmqctl reassignments execute plan.json --throttle {RATE} --wave-size 1 --detach"
    ))?;
    next_move(&rest, 0).await.map(drop)
}

/// Completes the first move, and waits for the second to start.
pub(super) async fn advance(rest: &Rest) -> anyhow::Result<()> {
    complete_move(rest, 0).await?;
    next_move(rest, 1).await.map(drop)
}

/// Completes the running move, and checks that the controller runs the pending one.
pub(super) async fn finish(rest: &Rest) -> anyhow::Result<()> {
    for completed in 1..MOVES {
        complete_move(rest, completed).await?;
    }
    wait_until("all moves of the job are complete", async || {
        let job = job(rest).await?;
        Ok((job["state"] == "COMPLETED" && job["completedMoves"] == MOVES).then_some(()))
    })
    .await
}

/// Checks that a restore has kept the job's moves, but does not continue them by itself.
pub(super) async fn check_stale(rest: &Rest) -> anyhow::Result<()> {
    let job = job(rest).await?;
    assert_eq!(job["stale"], true, "{job}");
    for field in ["completedMoves", "runningMoves", "pendingMoves"] {
        assert_eq!(job[field], 1, "{job}");
    }
    Ok(())
}

/// Returns the stored fields of every job, including those of [`super::moves`].
pub(super) async fn list(rest: &Rest) -> anyhow::Result<Vec<Value>> {
    let mut response = rest.get("/move-jobs").await?.success()?.json;
    let mut jobs: Vec<Value> = serde_json::from_value(response["jobs"].take())?;
    for fields in jobs.iter_mut().filter_map(Value::as_object_mut) {
        fields.retain(|field, _| !DERIVED.contains(&field.as_str()));
    }
    Ok(jobs)
}

/// The jobs of [`super::moves`] have the default wave size.
async fn job(rest: &Rest) -> anyhow::Result<Value> {
    let job = list(rest).await?.into_iter().find(|it| it["waveSize"] == 1);
    job.context("the job is missing")
}

async fn complete_move(rest: &Rest, completed: u64) -> anyhow::Result<()> {
    let partition = next_move(rest, completed).await?;
    report_in_sync(rest, TOPIC, partition)
        .await?
        .success()
        .map(drop)
}

/// Returns the partition that moves after `completed` others.
async fn next_move(rest: &Rest, completed: u64) -> anyhow::Result<u64> {
    wait_until("the job starts its next move", async || {
        let is_counted = job(rest).await?["completedMoves"] == completed;
        let moving = read(rest, "/reassignments").await?;
        let mut rows = moving["partitions"].as_array().into_iter().flatten();
        let row = rows.find(|it| is_counted && it["topicName"] == TOPIC);
        Ok(row.and_then(|it| it["partitionId"].as_u64()))
    })
    .await
}
