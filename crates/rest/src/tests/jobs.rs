//! Tests the routes of move jobs with their runner.

use std::time::{Duration, Instant};

use dmq_api::client::Client;
use dmq_api::rest::jobs::{JobState, JobUpdate};
use dmq_api::rest::progress::WaitReason;
use dmq_metadata::{BrokerId, FeatureLevel, PartitionId};
use dmq_replica::RequestError;
use dmq_runtime::brokers::{BrokerClient, Report, Space};
use dmq_runtime::handle::{HandleError, Member};
use serde_json::{Value, json};

use super::controller_port::follows;
use super::events::served_as;
use super::fake::{TestServer, request_with};
use super::plans::{PLAN, expect};
use super::sizes::{create, id, reassign};
use crate::Surface;
use crate::routes::jobs::rows;

const JOBS: &str = "/move-jobs";
const GB: u64 = 1_000_000_000;

/// Creates brokers 1 to 3, and the topic `t` with two partitions on broker 1.
fn cluster(sizes: BrokerClient) -> TestServer {
    let server = TestServer::with_settings(&[], |settings| settings.brokers = sizes);
    server.member.reset_to_level(FeatureLevel::MAX);
    for id in 1..=3 {
        server.member.broker(id);
    }
    create(&server, 0, "t", &[&[1], &[1]]);
    tokio::spawn(server.rest.app.jobs.clone().run());
    server
}

/// Both partitions have 10 GB, and the disk of broker 3 is full.
fn sizes() -> BrokerClient {
    let reports = [(1, 2, 80 * GB), (2, 0, 100 * GB), (3, 0, 1_000)];
    let reports = reports.map(|(broker, count, free_bytes)| {
        let logs = (0..count).map(|it| ((id(0), PartitionId(it)), 10 * GB));
        let space = Space {
            capacity_bytes: 100 * GB,
            free_bytes,
        };
        (BrokerId(broker), Report::new(logs.collect(), Some(space)))
    });
    BrokerClient::fixed(reports.into_iter().collect())
}

fn drain() -> Value {
    json!({"plan": {"goal": "DRAIN", "brokers": [1]}, "waveSize": 1})
}

/// Returns the job's path.
async fn submit(server: &TestServer, request: &Value) -> String {
    format!(
        "{JOBS}/{}",
        expect(server, "POST", JOBS, request).await.json()["id"]
    )
}

async fn until(server: &TestServer, path: &str, part: &str) -> Value {
    let started = Instant::now();
    loop {
        let got = server.get(path).await;
        if got.text.contains(part) {
            return got.json();
        }
        assert!(
            started.elapsed() < Duration::from_mins(1),
            "{part}: {got:?}"
        );
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn job_is_paused_resumed_throttled_and_cancelled() {
    let (server, mut request) = (cluster(BrokerClient::default()), drain());
    request["submissionId"] = json!(id(9).0);
    let path = submit(&server, &request).await;
    let job = until(&server, &path, "CATCHING_UP").await;
    assert_eq!(job["durable"], true);
    assert_eq!(job["description"], "drain broker 1");
    let progress = server.get("/reassignments/progress?all=true").await.json();
    assert_eq!(progress["moves"][0]["jobId"], job["id"]);
    assert_eq!(progress["waitingFor"], job["waitingFor"]);

    expect(&server, "PATCH", &path, &json!({"state": "PAUSED"})).await;
    expect(&server, "PATCH", &path, &json!({"throttle": 5000})).await;
    until(&server, "/reassignments/throttles", "5000").await;
    let metrics = server.get("//metrics").await.text;
    assert!(metrics.contains("dmq_controller_move_jobs{state=\"paused\"} 1\n"));
    for (request, state) in [(request, "PAUSED"), (drain(), "RUNNING")] {
        assert_eq!(submit(&server, &request).await, path);
        let job = server.get(&path).await.json();
        assert_eq!(json!([job["state"], job["throttle"]]), json!([state, 5000]));
    }

    for _ in 0..2 {
        expect(&server, "PATCH", &path, &json!({"state": "CANCELLED"})).await;
        until(&server, &path, "CANCELLED").await;
    }
    let left = server.get("/reassignments/progress").await.json();
    assert_eq!(json!([left["moves"], left["throttles"]]), json!([[], []]));
    let resumed = server.json("PATCH", &path, r#"{"state":"RUNNING"}"#).await;
    resumed.assert_problem(409, "CONFLICT");
}

#[tokio::test]
async fn job_runs_the_previewed_moves_and_fails_if_one_is_cancelled() {
    let (server, mut request) = (cluster(BrokerClient::default()), drain());
    request["moves"] = expect(&server, "POST", PLAN, &request["plan"]).await.json()["moves"].take();
    // The planner would give each broker one replica.
    (request["moves"][0]["to"], request["moves"][1]["to"]) = (json!([3]), json!([3]));
    request["waveSize"] = json!(2);
    let path = submit(&server, &request).await;
    until(
        &server,
        &path,
        "t:0 and 1 more wait for broker 3 (catching up)",
    )
    .await;
    let both = [0, 1].map(|it| json!({"topicName": "t", "partitionId": it}));
    expect(
        &server,
        "DELETE",
        "/reassignments",
        &json!({"partitions": both}),
    )
    .await;
    expect(&server, "DELETE", "/reassignments/throttles", &json!({})).await;
    let job = server.get(&path).await.json();
    assert_eq!(job["state"], "FAILED");
    let events = until(&server, "/events?kind=JOB_FAILED", "another client").await;
    assert_eq!(events["events"][0]["jobId"], job["id"]);
}

#[tokio::test]
async fn job_counts_its_pending_bytes_and_names_the_disk_that_it_waits_for() {
    let server = cluster(sizes());
    let entries = [0, 1].map(|it| json!({"topic": "t", "partition": it, "replicas": [it + 2]}));
    let mut request =
        json!({"plan": {"goal": "ASSIGNMENTS", "assignments": entries}, "acceptedChecks": []});
    let unconfirmed = server.json("POST", JOBS, &request.to_string()).await;
    assert_eq!(unconfirmed.json()["field"], "acceptedChecks");
    request["acceptedChecks"] = json!(["DISK_LIMIT"]);
    let job = until(
        &server,
        &submit(&server, &request).await,
        r#""reason":"DISK","brokerId":3"#,
    )
    .await;
    assert_eq!(
        json!([job["runningMoves"], job["bytes"]]),
        json!([1, 20 * GB])
    );
}

#[tokio::test]
async fn guard_reverts_a_copy_without_a_job_and_reports_it() {
    let server = cluster(sizes());
    reassign(&server, "t", 0, &[2]).await;
    reassign(&server, "t", 1, &[3]).await;
    until(&server, "/events?topic=t", "was about to fill").await;
    let left = server.get("/reassignments/progress").await.json();
    assert_eq!(
        json!([left["movingPartitions"], left["moves"][0]["partitionId"]]),
        json!([1, 0])
    );
}

#[tokio::test]
async fn invalid_request_leaves_no_job() {
    let server = cluster(BrokerClient::default());
    for (key, value, field) in [
        ("waveSize", json!(0), "waveSize"),
        ("perBroker", json!(501), "perBroker"),
        ("acceptedChecks", json!(["ANY"]), "acceptedChecks"),
        ("dryRun", json!(true), "dryRun"),
        ("plan", json!({"goal": "DRAIN", "brokers": [9]}), "brokers"),
        (
            "plan",
            json!({"goal": "REBALANCE", "throttle": u64::MAX}),
            "throttle",
        ),
    ] {
        let mut request = drain();
        request[key] = value;
        let got = server.json("POST", JOBS, &request.to_string()).await;
        assert_eq!(got.json()["field"], field, "{got:?}");
    }
    let request = drain().to_string();
    assert_eq!(
        server
            .json("POST", "/move-jobs?validateOnly=true", &request)
            .await
            .status,
        400
    );
    for (body, status) in [
        ("{}", 422),
        (r#"{"state":"PAUSED","throttle":1}"#, 422),
        (r#"{"state":"COMPLETED"}"#, 422),
        (r#"{"throttle":1,"noThrottle":true}"#, 422),
        (r#"{"state":"PAUSED"}"#, 404),
    ] {
        assert_eq!(
            server.json("PATCH", "/move-jobs/1", body).await.status,
            status,
            "{body}"
        );
    }
    assert_eq!(server.get(JOBS).await.json(), json!({"jobs": []}));
}

#[tokio::test]
async fn follower_forwards_a_plan_that_is_larger_than_other_bodies() {
    let controller = cluster(BrokerClient::default());
    let (url, _stop) = served_as(&controller, Surface::Full).await;
    let follower = TestServer::with_peers(None, &[&url]);
    follower.member.broker(1);
    follows(&follower, Some(2));
    let name = "n".repeat(249);
    let entries: Vec<Value> = (0..4_000)
        .map(|it| json!({"topic": name, "partition": it, "replicas": [2]}))
        .collect();
    let request = json!({"plan": {"goal": "ASSIGNMENTS", "assignments": entries}});
    let early = follower.json("POST", JOBS, &request.to_string()).await;
    early.assert_problem(413, "BODY_TOO_LARGE");

    for server in [&controller, &follower] {
        create(server, 1, &name, &vec![&[1][..]; 4_000]);
    }
    expect(&controller, "POST", PLAN, &request["plan"]).await;
    let path = submit(&follower, &request).await;
    until(&follower, &path, r#""pendingMoves":3990"#).await;
    follows(&follower, Some(3));
    follower
        .get(&path)
        .await
        .assert_problem(503, "NOT_CONTROLLER");
}

#[tokio::test]
async fn resume_takes_no_idempotency_key_and_is_not_retried() {
    let server = TestServer::new();
    let (body, key) = (r#"{"state":"RUNNING"}"#, [("idempotency-key", "k")]);
    let keyed = server
        .send(request_with("PATCH", "/move-jobs/1", body, &key))
        .await;
    keyed.assert_problem(400, "INVALID_HEADER");

    let (url, _stop) = served_as(&server, Surface::Full).await;
    server.member.fail_with(|| RequestError::OutcomeUnknown);
    let mut update = JobUpdate::default();
    update.state = Some(JobState::Running);
    Client::new([url])
        .unwrap()
        .update_job(1, &update)
        .await
        .unwrap_err();
    assert_eq!(*server.member.calls.lock().unwrap(), ["read"]);
}

#[tokio::test]
async fn job_shows_the_error_of_a_step_that_keeps_failing() {
    let server = cluster(BrokerClient::default());
    submit(&server, &drain()).await;
    expect(&server, "DELETE", "/topics/t", &json!({})).await;
    server
        .member
        .fail_with(|| HandleError::Internal("broken".to_owned()));
    server.rest.app.jobs.settle(None).await;
    let jobs = rows(&server.rest.app, &server.member.view().image);
    let wait = &jobs[0].waiting_for[0];
    assert!(
        wait.reason == WaitReason::Other && wait.message.ends_with("broken"),
        "{wait:?}"
    );
}

#[tokio::test]
async fn large_job_has_the_bytes_of_all_its_moves() {
    let logs = (0..2_000).map(|it| ((id(1), PartitionId(it)), GB));
    let reports = [(BrokerId(1), Report::new(logs.collect(), None))];
    let server = cluster(BrokerClient::fixed(reports.into_iter().collect()));
    create(&server, 1, "large", &vec![&[1][..]; 2_000]);
    let mut request = drain();
    request["plan"]["topics"] = json!(["large"]);
    for wave in [1, 5] {
        request["waveSize"] = json!(wave);
        let job = server.get(&submit(&server, &request).await).await.json();
        assert_eq!(job["bytes"], 2_000 * GB);
    }
}
