//! Tests change streams whose position is ahead of the node or comes from a different history.

use std::sync::Arc;

use axum::body::Body;
use dmq_api::client::{ChangePosition, Client};
use dmq_api::rest::changes::{ChangeEvent, EventKind};
use dmq_metadata::{Incarnation, LogIndex};
use dmq_replica::RequestError;
use futures::FutureExt;
use http_body_util::BodyExt;
use serde_json::json;

use super::controller::{ok, orders};
use super::events::served;
use super::fake::{TestServer, request_with};

/// The last log index after [`orders`] has run.
const LAST: u64 = 8;

/// Returns the error of a linearizable read on a follower that has not yet applied `committed`.
fn lagging(committed: u64) -> RequestError {
    RequestError::NotApplied {
        wanted: LogIndex(committed),
        applied: LogIndex(LAST),
    }
}

/// Creates a node on which the first read succeeds and later reads fail with `error`.
async fn follower(error: RequestError) -> TestServer {
    let server = orders().await;
    let member = Arc::clone(&server.member);
    let fail = move || member.fail_with(move || error.clone());
    *server.member.during_read.lock().unwrap() = Some(Box::new(fail));
    server
}

fn events(text: &str) -> Vec<ChangeEvent> {
    let parse = |line| serde_json::from_str(line).unwrap();
    text.lines().map(parse).collect()
}

async fn next_events(body: &mut Body) -> Vec<ChangeEvent> {
    let data = body.frame().await.unwrap().unwrap().into_data().unwrap();
    events(std::str::from_utf8(&data).unwrap())
}

#[tokio::test]
async fn position_beyond_the_log_is_rejected() {
    let server = orders().await;
    for query in ["from=10", "from=500000", "from=500000&follow=true"] {
        let got = server.get(&format!("/changes?{query}")).await;
        let problem = got.assert_problem(410, "COMPACTED");
        assert_eq!(problem.field.as_deref(), Some("from"));
        assert!(problem.detail.contains("ends at index 8"), "{problem:?}");
    }
    let resumed = request_with("GET", "/changes?from=2", "", &[("last-event-id", "9")]);
    let problem = server.send(resumed).await.assert_problem(410, "COMPACTED");
    assert_eq!(problem.field.as_deref(), Some("Last-Event-ID"));
}

#[tokio::test]
async fn reading_from_the_end_of_the_log_works_without_a_controller() {
    let server = follower(RequestError::NoQuorum).await;
    let read = events(&server.get("/changes?from=9").await.text);
    let read: Vec<_> = read.iter().map(|event| (event.kind, event.index)).collect();
    assert_eq!(read, [(EventKind::Progress, LAST)]);
}

#[tokio::test]
async fn lagging_follower_rejects_only_positions_beyond_the_commit_index() {
    for (error, status, code) in [
        (lagging(9), 410, "COMPACTED"),
        (lagging(10), 504, "READ_TIMEOUT"),
        (RequestError::NoQuorum, 503, "NO_QUORUM"),
    ] {
        let got = follower(error).await.get("/changes?from=11").await;
        got.assert_problem(status, code);
    }
}

#[tokio::test]
async fn lagging_follower_reports_no_progress_until_it_has_caught_up() {
    for error in [lagging(10), RequestError::NoQuorum] {
        let server = follower(error).await;
        let response = server.response("/changes?from=11&follow=true").await;
        assert_eq!(response.status(), 200);
        let mut body = response.into_body();
        tokio::task::yield_now().await;
        assert!(body.frame().now_or_never().is_none());

        // Each broker adds two entries.
        server.member.broker(4);
        server.member.broker(5);
        server.publish(|status| status.applied.index = status.applied.index.next());
        let read = next_events(&mut body).await;
        let read: Vec<_> = read.iter().map(|event| (event.kind, event.index)).collect();
        let expected = [
            (EventKind::Changes, 11),
            (EventKind::Changes, 12),
            (EventKind::Progress, 12),
        ];
        assert_eq!(read, expected);
    }
}

#[tokio::test]
async fn waiting_stream_ends_if_its_position_is_beyond_the_log() {
    let server = follower(RequestError::NoQuorum).await;
    let response = server.response("/changes?from=500000&follow=true").await;
    server.member.fail_with(|| lagging(20));
    let mut body = response.into_body();
    let end = next_events(&mut body).await.remove(0);
    assert_eq!(end.kind, EventKind::End);
    assert_eq!(end.error.unwrap().code, "COMPACTED");
    assert!(body.frame().await.is_none());
}

#[tokio::test]
async fn reads_at_an_index_beyond_the_log_fail() {
    let server = orders().await;
    for (path, status, code) in [
        ("/snapshot?minIndex=500000", 504, "READ_TIMEOUT"),
        ("/topics?minIndex=500000", 504, "READ_TIMEOUT"),
        ("/topics?atIndex=500000", 410, "COMPACTED"),
    ] {
        server.get(path).await.assert_problem(status, code);
    }
}

#[tokio::test]
async fn snapshots_and_streams_carry_cluster_id_and_incarnation() {
    let server = orders().await;
    for path in ["/snapshot", "/changes?from=2"] {
        let got = server.get(path).await;
        assert_eq!(got.header("x-metadata-cluster-id"), Some("dmq"));
        assert_eq!(got.header("x-metadata-incarnation"), Some("1"));
        let read = events(&got.text);
        assert_eq!(read.last().unwrap().index, LAST);
        for event in read {
            assert_eq!(event.cluster_id, "dmq", "{event:?}");
            assert_eq!(event.incarnation, "1", "{event:?}");
        }
    }
}

#[tokio::test]
async fn client_does_not_resume_on_a_different_cluster_or_incarnation() {
    let server = orders().await;
    let (url, _stop) = served(&server).await;
    let client = Client::new([url.clone()]).unwrap();
    let start = ChangePosition::of(&client.state().await.unwrap().body);
    // The event spans several chunks.
    let topic = json!({ "topicName": "large", "numPartitions": 900, "replicationFactor": 1 });
    ok(&server, "POST", "/topics", topic).await;
    let mut stream = client.changes_of(&url, start.clone()).await.unwrap();
    assert_eq!(stream.next().await.unwrap().unwrap().changes.len(), 901);
    assert_eq!(
        stream.next().await.unwrap().unwrap().kind,
        EventKind::Progress
    );
    assert_eq!(stream.position().index, LAST + 1);

    let restored = Incarnation {
        number: 2,
        nonce: 7,
    };
    for (cluster, incarnation, code) in [
        ("dmq", restored, "COMPACTED"),
        ("other", Incarnation::FIRST, "INCONSISTENT_CLUSTER_ID"),
    ] {
        server.publish(|status| {
            cluster.clone_into(&mut status.identity.cluster_id);
            status.identity.incarnation = incarnation;
        });
        let mut stream = client.changes_of(&url, start.clone()).await.unwrap();
        let error = stream.next().await.unwrap_err();
        assert_eq!(error.problem().unwrap().code, code);
        assert_eq!(stream.position(), &start);
    }
}
