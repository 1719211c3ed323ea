//! Tests the quorum event stream over a real connection.

use std::time::Duration;

use dmq_api::client::Client;
use dmq_api::rest::controller::NodeState as WireState;
use dmq_metadata::{LogIndex, Term};
use dmq_raft::Role;
use tokio::net::TcpListener;
use tokio::sync::watch;

use super::fake::{TestServer, http, member};
use crate::Surface;

/// Generous timeout that only guards against a hang.
const TIMEOUT: Duration = Duration::from_mins(1);

/// Serves all routes on a local port. Returns the URL and a sender that stops the server.
pub(super) async fn served(server: &TestServer) -> (String, watch::Sender<bool>) {
    served_as(server, Surface::Full).await
}

/// Like [`served`], but for the given surface.
pub(super) async fn served_as(
    server: &TestServer,
    surface: Surface,
) -> (String, watch::Sender<bool>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let stop = watch::Sender::new(false);
    let (rest, stopped) = (server.rest.clone(), stop.subscribe());
    tokio::spawn(async move { rest.serve(listener, surface, stopped).await });
    (url, stop)
}

#[tokio::test]
async fn event_stream_sends_current_state_then_changes_until_shutdown() {
    let server = TestServer::new();
    let (url, stop) = served(&server).await;
    let client = Client::new([url.clone()]).unwrap();
    let mut stream = client.events_of(&url).await.unwrap();
    let first = stream.next().await.unwrap().unwrap();
    assert_eq!(
        (first.event.state, first.event.leader_id, first.event.term),
        (WireState::Leader, Some(1), 7)
    );

    server.publish(|status| {
        status.role = Role::Follower;
        status.leader = Some(member(2));
        status.term = Term(8);
    });
    let second = stream.next().await.unwrap().unwrap();
    assert_eq!(
        (
            second.event.state,
            second.event.leader_id,
            second.event.term
        ),
        (WireState::Follower, Some(2), 8)
    );
    assert_eq!(second.sequence, first.sequence + 1);

    // A new applied index is not a quorum event, so the next event is the shutdown.
    server.publish(|status| status.applied.index = LogIndex(99));
    server.publish(|status| status.stopping = true);
    assert!(stream.next().await.unwrap().unwrap().event.stopping);

    stop.send_replace(true);
    let end = tokio::time::timeout(TIMEOUT, stream.next())
        .await
        .unwrap()
        .unwrap();
    assert_eq!(end, None);
}

#[tokio::test]
async fn idle_event_stream_sends_keep_alives() {
    let server = TestServer::new();
    let (url, _stop) = served(&server).await;
    let address = format!("{url}/api/v1/metadata/quorum/events?follow=true");
    let mut response = http().get(address).send().await.unwrap();
    let content_type = response.headers()["content-type"]
        .to_str()
        .unwrap()
        .to_owned();
    assert!(
        content_type.starts_with("text/event-stream"),
        "{content_type}"
    );
    let mut text = String::new();
    while !text.contains(": keep-alive\n\n") {
        let chunk = tokio::time::timeout(TIMEOUT, response.chunk())
            .await
            .unwrap()
            .unwrap();
        text.push_str(std::str::from_utf8(&chunk.unwrap()).unwrap());
    }
    assert!(
        text.contains("id: 1\nevent: quorum\n") || text.contains("event: quorum\n"),
        "{text}"
    );
}

#[tokio::test]
async fn event_history_is_ordered_and_deduplicated() {
    let server = TestServer::new();
    let mut seen = server.rest.app.events.subscribe();
    for term in 8..12 {
        server.publish(|status| status.term = Term(term));
        server.publish(|_| ());
        seen.wait_for(|last| last.as_ref().is_some_and(|last| last.event.term == term))
            .await
            .unwrap();
    }
    let history = server.get("/quorum/events").await.json();
    let events = history["events"].as_array().unwrap();
    let terms: Vec<u64> = events
        .iter()
        .map(|event| event["term"].as_u64().unwrap())
        .collect();
    let sequence: Vec<u64> = events
        .iter()
        .map(|event| event["sequence"].as_u64().unwrap())
        .collect();
    assert_eq!(
        (terms, sequence),
        (vec![7, 8, 9, 10, 11], vec![1, 2, 3, 4, 5])
    );
}
