//! Tests event streams against a fake node.

use std::convert::Infallible;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::response::sse::{Event, Sse};
use axum::routing::get;
use serde_json::json;
use tokio::sync::broadcast;
use tokio::time::timeout;

use super::*;

/// Generous enough for a loaded machine. Only a failing test reaches it.
const TIMEOUT: Duration = Duration::from_mins(2);

struct Node {
    url: String,
    terms: broadcast::Sender<Option<u64>>,
}

/// Starts a fake node that streams the terms the test sends. `None` closes its streams.
async fn node() -> Node {
    let (terms, _) = broadcast::channel(16);
    let events = async |State(terms): State<broadcast::Sender<Option<u64>>>| {
        let stream = unfold(terms.subscribe(), async |mut subscription| {
            let term = subscription.recv().await.ok()??;
            let body = json!({
                "sequence": 1, "timestamp": 0, "state": "FOLLOWER", "term": term, "leaderId": null,
                "membershipIndex": 1, "incarnation": "1", "stopping": false,
            });
            Some((
                Ok::<_, Infallible>(Event::default().data(body.to_string())),
                subscription,
            ))
        });
        Sse::new(stream)
    };
    let path = format!("{}/quorum/events", dmq_api::rest::PREFIX);
    let routes = Router::new()
        .route(&path, get(events))
        .with_state(terms.clone());
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, routes).await.unwrap() });
    Node { url, terms }
}

impl Node {
    /// Waits for a stream to open, then sends the term.
    async fn send_term(&self, term: Option<u64>) {
        let listened = async {
            while self.terms.receiver_count() == 0 {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        timeout(TIMEOUT, listened).await.unwrap();
        self.terms.send(term).unwrap();
    }
}

fn key() -> Key {
    Key {
        namespace: "default".to_owned(),
        name: "meta".to_owned(),
    }
}

fn pod(uid: &str, url: &str) -> FollowedPod {
    FollowedPod {
        access: Access::default(),
        pod_uid: uid.to_owned(),
        url: url.to_owned(),
    }
}

fn streams() -> (Streams, mpsc::Receiver<Key>) {
    Streams::new(Arc::new(MemberClient::new().unwrap()), Gauge::default())
}

async fn triggered(receiver: &mut mpsc::Receiver<Key>) {
    assert_eq!(
        timeout(TIMEOUT, receiver.recv()).await.unwrap(),
        Some(key())
    );
}

#[tokio::test]
async fn new_event_triggers_a_reconcile_but_a_duplicate_does_not() {
    let node = node().await;
    let (streams, mut receiver) = streams();
    streams.follow(&key(), &[pod("a", &node.url)]);
    node.send_term(Some(1)).await;
    triggered(&mut receiver).await;
    node.send_term(Some(1)).await;
    node.send_term(Some(2)).await;
    triggered(&mut receiver).await;
    assert!(receiver.try_recv().is_err());
}

#[tokio::test]
async fn closed_stream_triggers_a_reconcile_and_is_reopened() {
    let node = node().await;
    let (streams, mut receiver) = streams();
    streams.follow(&key(), &[pod("a", &node.url)]);
    node.send_term(Some(1)).await;
    triggered(&mut receiver).await;
    node.send_term(None).await;
    triggered(&mut receiver).await;
    node.send_term(Some(1)).await;
    triggered(&mut receiver).await;
}

/// A failed host never closes its streams. The fake node simulates that by sending no keepalives.
#[tokio::test]
async fn stalled_stream_triggers_a_reconcile() {
    let node = node().await;
    let (streams, mut receiver) = streams();
    streams.follow(&key(), &[pod("a", &node.url)]);
    node.send_term(Some(1)).await;
    triggered(&mut receiver).await;
    triggered(&mut receiver).await;
}

#[tokio::test]
async fn streams_track_the_current_pods() {
    let (streams, _receiver) = streams();
    let (first, second) = (
        pod("a", "http://127.0.0.1:9"),
        pod("b", "http://127.0.0.1:9"),
    );
    streams.follow(&key(), &[first.clone(), second.clone()]);
    assert_eq!(streams.running.get(), 2);
    streams.follow(&key(), &[second]);
    assert_eq!(streams.running.get(), 1);
    streams.follow(&key(), &[first]);
    assert_eq!(streams.running.get(), 1);
    streams.forget(&key());
    assert_eq!(streams.running.get(), 0);
}

#[tokio::test]
async fn reconcile_trigger_references_the_custom_resource() {
    use futures::StreamExt as _;
    let (sender, receiver) = mpsc::channel(1);
    sender.send(key()).await.unwrap();
    let mut triggers = std::pin::pin!(triggers(receiver));
    let reference = triggers.next().await.unwrap();
    assert_eq!(reference.name, "meta");
    assert_eq!(reference.namespace.as_deref(), Some("default"));
}
