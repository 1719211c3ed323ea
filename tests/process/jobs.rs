//! Move jobs on real nodes. The brokers are fakes, so a move runs until the test completes it.

use anyhow::ensure;
use dmq_harness::kafka::FakeReplicas;
use dmq_harness::local::{Quorum, QuorumOptions, Rest, start_fake_brokers, wait_until};
use serde_json::{Value, json};

use crate::backup::{backup, restore, wipe_all};

const JOBS: &str = "/move-jobs";

fn options(nodes: u32) -> QuorumOptions {
    QuorumOptions::of(nodes).with_long_sessions()
}

async fn controller(quorum: &mut Quorum) -> anyhow::Result<Rest> {
    let id = quorum.controller().await?;
    quorum.rest(id)
}

async fn restart(quorum: &mut Quorum) -> anyhow::Result<Rest> {
    for node in quorum.nodes().iter_mut().filter(|node| node.is_running()) {
        node.kill()?;
    }
    quorum.start_all()?;
    controller(quorum).await
}

async fn read(rest: &Rest, path: &str) -> anyhow::Result<Value> {
    let path = format!("{path}?consistency=linearizable");
    Ok(rest.get(&path).await?.success()?.json)
}

/// Its partitions have one replica, so each copy lowers the minimum ISR.
async fn create_topic(rest: &Rest, partitions: usize) -> anyhow::Result<()> {
    let minimum = json!({"set": {"min.insync.replicas": "2"}});
    rest.patch("/configs/brokers/default", &minimum)
        .await?
        .success()?;
    let topic = json!({"topicName": "t", "assignments": vec![[101]; partitions]});
    rest.post("/topics", &topic).await?.success().map(drop)
}

fn drain() -> Value {
    json!({"goal": "DRAIN", "brokers": [101], "throttle": 5000})
}

fn file() -> Value {
    let entries = [0, 1, 2].map(|id| json!({"topic": "t", "partition": id, "replicas": [102]}));
    json!({"goal": "ASSIGNMENTS", "assignments": entries, "throttle": 5000})
}

/// Returns the job's path.
async fn submit(rest: &Rest, plan: &Value) -> anyhow::Result<String> {
    let response = rest
        .post(JOBS, &json!({"plan": plan, "waveSize": 1}))
        .await?;
    Ok(format!("{JOBS}/{}", response.success()?.number("id")?))
}

async fn expect(rest: &Rest, path: &str, fields: Value) -> anyhow::Result<Value> {
    let mut last = Value::Null;
    let waited = wait_until(&format!("{path} has {fields}"), async || {
        last = rest.get(path).await?.json;
        let mut fields = fields.as_object().into_iter().flatten();
        Ok(fields
            .all(|(name, value)| last[name] == *value)
            .then_some(()))
    })
    .await;
    ensure!(waited.is_ok(), "{waited:?}: {last}");
    Ok(last)
}

/// Checks the move that follows `done` others, and reports its new replica as in sync.
async fn complete_move(rest: &Rest, job: &str, done: u64) -> anyhow::Result<()> {
    let job = expect(
        rest,
        job,
        json!({"completedMoves": done, "runningMoves": 1}),
    )
    .await?;
    assert_eq!(
        read(rest, "/topics/t").await?["configs"]["min.insync.replicas"],
        "1"
    );
    assert_eq!(
        read(rest, "/reassignments/throttles").await?["brokers"][0]["leaderRate"],
        5000
    );
    let path = format!("/topics/t/partitions/{}", job["moves"][0]["partitionId"]);
    let (partition, leader) = (read(rest, &path).await?, read(rest, "/brokers/101").await?);
    let report = json!({
        "brokerId": 101, "brokerEpoch": leader["brokerEpoch"], "isr": partition["replicas"],
        "leaderEpoch": partition["leaderEpoch"], "partitionEpoch": partition["partitionEpoch"],
    });
    rest.patch(&path, &report).await?.success().map(drop)
}

async fn check_cleaned_up(rest: &Rest, job: &str) -> anyhow::Result<()> {
    expect(
        rest,
        job,
        json!({"state": "COMPLETED", "completedMoves": 3}),
    )
    .await?;
    assert_eq!(
        read(rest, "/topics/t").await?["configs"]["min.insync.replicas"],
        Value::Null
    );
    assert_eq!(
        read(rest, "/reassignments/throttles").await?,
        json!({"topics": [], "brokers": []})
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn job_survives_a_failover_and_a_full_restart() -> anyhow::Result<()> {
    let mut quorum = Quorum::start(&options(3)).await?;
    let old = quorum.controller().await?;
    let (rest, others) = (quorum.rest(old)?, quorum.others(old));
    start_fake_brokers(&rest).await?;
    create_topic(&rest, 3).await?;
    let follower = quorum.rest(others[0])?;
    let invalid = follower
        .post(JOBS, &json!({"plan": drain(), "waveSize": 0}))
        .await?;
    assert_eq!(invalid.json["field"], "waveSize");
    assert_eq!(follower.get("/move-jobs/1").await?.status, 404);
    let job = submit(&follower, &drain()).await?;
    complete_move(&rest, &job, 0).await?;

    quorum.node(old)?.kill()?;
    let new = quorum.controller_among(&others).await?;
    complete_move(&quorum.rest(new)?, &job, 1).await?;

    let rest = restart(&mut quorum).await?;
    complete_move(&rest, &job, 2).await?;
    check_cleaned_up(&rest, &job).await?;
    let drained = read(&rest, "/load").await?["brokers"][0].take();
    ensure!(
        drained["replicas"] == 0 && drained["cordoned"] == true,
        "{drained}"
    );
    quorum.same_state_everywhere().await.map(drop)
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn restored_job_takes_no_step_until_it_is_resumed() -> anyhow::Result<()> {
    let mut quorum = Quorum::start(&options(1)).await?;
    let rest = controller(&mut quorum).await?;
    start_fake_brokers(&rest).await?;
    create_topic(&rest, 3).await?;
    let job = submit(&rest, &drain()).await?;
    expect(&rest, &job, json!({"runningMoves": 1})).await?;
    let url = format!("http://127.0.0.1:{}", quorum.node(1)?.rest_port);
    assert_eq!(backup(&quorum, &url)?.0, 0);
    wipe_all(&mut quorum)?;
    assert_eq!(restore(&quorum, 1, &[])?.0, 0);

    let rest = restart(&mut quorum).await?;
    complete_move(&rest, &job, 0).await?;
    // Once a later job has finished, the restored one has had its turn.
    let later = submit(&rest, &json!({"goal": "ASSIGNMENTS", "assignments": []})).await?;
    expect(&rest, &later, json!({"state": "COMPLETED"})).await?;
    let stale = expect(
        &rest,
        &job,
        json!({"state": "PAUSED", "stale": true, "pendingMoves": 2}),
    )
    .await?;
    assert_eq!(stale["waitingFor"][0]["reason"], "STALE");
    assert_eq!(
        read(&rest, "/reassignments").await?["partitions"],
        json!([])
    );

    rest.patch(&job, &json!({"state": "RUNNING"}))
        .await?
        .success()?;
    complete_move(&rest, &job, 1).await?;
    complete_move(&rest, &job, 2).await?;
    check_cleaned_up(&rest, &job).await
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn job_beyond_the_state_budget_is_rejected_and_changes_nothing() -> anyhow::Result<()> {
    let mut quorum =
        Quorum::start(&options(1).with("dmq.kraft.state-budget-bytes", "1048576")).await?;
    let rest = controller(&mut quorum).await?;
    start_fake_brokers(&rest).await?;
    create_topic(&rest, 3_000).await?;
    let job = submit(&rest, &file()).await?;
    expect(&rest, &job, json!({"runningMoves": 1})).await?;
    let before = read(&rest, "/load").await?;

    let response = rest.post(JOBS, &json!({"plan": drain()})).await?;
    assert_eq!(response.json["field"], "stateBytes", "{}", response.text);
    assert_eq!(read(&rest, "/load").await?, before);
    assert_eq!(
        rest.get(JOBS).await?.json["jobs"].as_array().map(Vec::len),
        Some(1)
    );
    for done in 0..3 {
        complete_move(&rest, &job, done).await?;
    }
    check_cleaned_up(&rest, &job).await
}

/// The job accepts unknown sizes, so only the report of the full disk holds it back.
#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn new_controller_awaits_the_reports_before_it_starts_a_copy() -> anyhow::Result<()> {
    let options = options(1)
        .with_kafka()
        .with("kafka.brokers.listener", "PLAINTEXT");
    let mut quorum = Quorum::start(&options).await?;
    let (rest, port) = (controller(&mut quorum).await?, quorum.kafka_port(1)?);
    let mut brokers = [
        FakeReplicas::listen(101, 0).await?,
        FakeReplicas::listen_with_full_disk(102).await?,
    ];
    for broker in &mut brokers {
        broker.register(port).await?;
        broker.unfence(port).await?;
    }
    create_topic(&rest, 3).await?;
    let job = submit(&rest, &file()).await?;

    let rest = restart(&mut quorum).await?;
    let decided = wait_until("the job waits", async || {
        let job = rest.get(&job).await?.json;
        Ok(job["waitingFor"][0].is_object().then_some(job))
    });
    let job = decided.await?;
    assert_eq!(job["waitingFor"][0]["reason"], "DISK", "{job}");
    assert_eq!(
        read(&rest, "/topics/t/partitions/0").await?["partitionEpoch"],
        0
    );
    Ok(())
}
