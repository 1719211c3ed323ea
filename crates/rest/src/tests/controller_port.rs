//! Tests the controller port, on which every node forwards requests to the controller.

use std::path::PathBuf;

use dmq_api::client::Client as MetadataClient;
use dmq_api::problem::Problem;
use dmq_metadata::NodeId;
use dmq_raft::Role;
use dmq_runtime::handle::HandleError;
use http::Method;
use reqwest::Response;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::sync::watch;

use super::events::served_as;
use super::fake::{TestServer, http, member};
use crate::Surface;

const TOPIC: &str = r#"{"topicName":"orders","numPartitions":1,"replicationFactor":1}"#;
const TRANSFER: &str = "/quorum/leader:transfer";

/// A follower's controller port.
struct Port {
    node: TestServer,
    url: String,
    _stop: watch::Sender<bool>,
}

impl Port {
    /// Starts a node that follows node 2. `peers` holds the REST addresses of nodes 2 and up.
    async fn with_peers(peers: &[&str]) -> Self {
        Self::with_token_file(None, peers).await
    }

    async fn with_token_file(token_file: Option<PathBuf>, peers: &[&str]) -> Self {
        let node = TestServer::with_peers(token_file, peers);
        let (url, stop) = served_as(&node, Surface::Controller).await;
        let port = Self {
            node,
            url,
            _stop: stop,
        };
        port.follows(Some(2));
        port
    }

    fn follows(&self, leader: Option<u32>) {
        follows(&self.node, leader);
    }

    async fn send(&self, method: Method, path: &str, body: &str) -> Response {
        send(&self.url, method, path, body, &[]).await
    }
}

pub(super) fn follows(node: &TestServer, leader: Option<u32>) {
    node.publish(|status| {
        status.role = Role::Follower;
        status.leader = leader.map(member);
        status.leader_url = None;
    });
}

async fn send(
    url: &str,
    method: Method,
    path: &str,
    body: &str,
    headers: &[(&str, &str)],
) -> Response {
    let url = format!("{url}/api/v1/metadata{path}");
    let mut request = http().request(method, url).body(body.to_owned());
    if !body.is_empty() {
        request = request.header("content-type", "application/json");
    }
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    request.send().await.unwrap()
}

async fn assert_problem(response: Response, status: u16, code: &str) -> Problem {
    let got = response.status();
    let problem: Problem = response.json().await.unwrap();
    assert_eq!(
        (got.as_u16(), problem.code.as_str()),
        (status, code),
        "{problem:?}"
    );
    problem
}

/// Starts a controller with one broker and serves its REST port.
async fn controller() -> (TestServer, String, watch::Sender<bool>) {
    let server = TestServer::new();
    server.member.broker(101);
    let (url, stop) = served_as(&server, Surface::Full).await;
    (server, url, stop)
}

/// Starts a server that reads each request and disconnects without responding. Returns its URL and
/// a request counter.
async fn unresponsive() -> (String, watch::Receiver<usize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let (count, seen) = watch::channel(0);
    tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            let read = stream.read(&mut [0; 4096]).await.unwrap();
            assert!(read > 0);
            count.send_modify(|count| *count += 1);
        }
    });
    (url, seen)
}

#[tokio::test]
async fn follower_forwards_reads_and_writes_to_the_controller() {
    let (controller, url, _stop) = controller().await;
    let port = Port::with_peers(&[&url]).await;

    let created = port.send(Method::POST, "/topics", TOPIC).await;
    assert_eq!(created.status(), 200);
    assert!(created.headers().contains_key("x-metadata-index"));
    let topic: Value = created.json().await.unwrap();
    assert_eq!(topic["topicName"], "orders");
    assert_eq!(
        (
            controller.member.image_topics(),
            port.node.member.image_topics()
        ),
        (1, 0)
    );

    let read = port
        .send(Method::GET, "/topics/orders?consistency=local", "")
        .await;
    assert_eq!(read.json::<Value>().await.unwrap(), topic);
    let again = port.send(Method::POST, "/topics", TOPIC).await;
    assert_problem(again, 409, "TOPIC_ALREADY_EXISTS").await;
    let beat = port.send(Method::POST, "/heartbeat/101", "").await;
    assert_eq!(beat.status(), 200);
    assert_eq!(controller.member.heartbeats.lock().unwrap().len(), 1);
    assert_eq!(
        *port.node.member.calls.lock().unwrap(),
        Vec::<String>::new()
    );
}

#[tokio::test]
async fn leader_handles_requests_locally() {
    let port = Port::with_peers(&["http://127.0.0.1:1"]).await;
    port.node.publish(|status| {
        status.role = Role::Leader;
        status.leader = Some(status.identity.member);
    });
    port.node.member.broker(101);
    let created = port.send(Method::POST, "/topics", TOPIC).await;
    assert_eq!(
        (created.status().as_u16(), port.node.member.image_topics()),
        (200, 1)
    );
}

#[tokio::test]
async fn client_connection_survives_an_election() {
    let (old, old_url, _stop) = controller().await;
    let (new, new_url, _stop) = controller().await;
    follows(&new, Some(2));
    let port = Port::with_peers(&[&old_url, &new_url]).await;
    let client = dmq_api::client::http_builder()
        .pool_max_idle_per_host(1)
        .build()
        .unwrap();
    let beat = async || {
        let url = format!("{}/api/v1/metadata/heartbeat/101", port.url);
        let response = client.post(url).send().await.unwrap();
        let status = response.status().as_u16();
        // The client only reuses a connection once the response body has been read.
        response.bytes().await.unwrap();
        status
    };
    assert_eq!(beat().await, 200);
    assert_eq!(port.node.rest.connections(), 1);

    follows(&old, None);
    let response = beat();
    let election = async {
        port.follows(None);
        follows(&old, Some(3));
        new.publish(|status| status.role = Role::Leader);
        port.follows(Some(3));
    };
    let (response, ()) = tokio::join!(response, election);
    assert_eq!(response, 200);
    assert_eq!(new.member.heartbeats.lock().unwrap().len(), 1);
    assert_eq!(
        port.node.rest.connections(),
        1,
        "the client should have reused its connection"
    );
}

#[tokio::test]
async fn unsent_request_is_retried_on_the_next_controller() {
    let gone = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let gone_url = format!("http://{}", gone.local_addr().unwrap());
    drop(gone);
    let (controller, url, _stop) = controller().await;
    let port = Port::with_peers(&[&gone_url, &url]).await;
    let election = async { port.follows(Some(3)) };
    let (created, ()) = tokio::join!(port.send(Method::POST, "/topics", TOPIC), election);
    assert_eq!(
        (created.status().as_u16(), controller.member.image_topics()),
        (200, 1)
    );
}

#[tokio::test]
async fn unknown_outcome_is_retried_for_reads_but_not_for_writes() {
    let (unresponsive, mut seen) = unresponsive().await;
    let (_controller, url, _stop) = controller().await;
    let port = Port::with_peers(&[&unresponsive, &url]).await;
    let created = port.send(Method::POST, "/topics", TOPIC).await;
    let problem = assert_problem(created, 504, "OUTCOME_UNKNOWN").await;
    assert!(problem.outcome_unknown && !problem.retriable, "{problem:?}");
    assert_eq!(*seen.borrow_and_update(), 1);

    let election = async {
        seen.changed().await.unwrap();
        port.follows(Some(3));
    };
    let (read, ()) = tokio::join!(port.send(Method::GET, "/brokers", ""), election);
    assert_eq!(read.status(), 200);
}

#[tokio::test]
async fn unanswered_plan_is_retried_like_a_read() {
    let (unresponsive, mut seen) = unresponsive().await;
    let (_controller, url, _stop) = controller().await;
    let port = Port::with_peers(&[&unresponsive, &url]).await;
    let election = async {
        seen.changed().await.unwrap();
        port.follows(Some(3));
    };
    let body = r#"{"goal":"DRAIN","brokers":[99]}"#;
    let sent = port.send(Method::POST, "/reassignments:plan", body);
    let (planned, ()) = tokio::join!(sent, election);
    assert_problem(planned, 404, "BROKER_ID_NOT_REGISTERED").await;
}

#[tokio::test]
async fn request_fails_with_no_leader_when_there_is_no_controller() {
    let port = Port::with_peers(&[]).await;
    port.follows(None);
    for (method, body) in [(Method::POST, TOPIC), (Method::GET, "")] {
        let response = port.send(method, "/topics?timeoutMs=1", body).await;
        assert!(response.headers().contains_key("retry-after"));
        assert_problem(response, 503, "NO_LEADER").await;
    }
}

#[tokio::test]
async fn forwarded_request_is_not_forwarded_again() {
    let other = TestServer::with_peers(None, &["http://127.0.0.1:1"]);
    follows(&other, Some(2));
    // This must hold even if the request is forwarded to another controller port.
    for surface in [Surface::Full, Surface::Controller] {
        let (url, _stop) = served_as(&other, surface).await;
        let port = Port::with_peers(&[&url]).await;
        let response = port.send(Method::POST, "/topics?timeoutMs=1", TOPIC).await;
        assert_eq!(response.headers()["x-controller-leader"], "2");
        assert_problem(response, 503, "NOT_CONTROLLER").await;
    }
}

#[tokio::test]
async fn event_stream_is_forwarded_and_ends_on_leadership_loss() {
    let (controller, url, _stop) = controller().await;
    let port = Port::with_peers(&[&url]).await;
    let client = MetadataClient::new([port.url.clone()]).unwrap();
    let mut stream = client.events_of(&port.url).await.unwrap();
    let first = stream.next().await.unwrap().unwrap();
    assert_eq!(first.event.leader_id, Some(1));
    follows(&controller, Some(2));
    let last = stream.next().await.unwrap().unwrap();
    assert_eq!(last.event.leader_id, Some(2));
    assert_eq!(stream.next().await.unwrap(), None);
}

#[tokio::test]
async fn loopback_does_not_grant_admin_on_the_controller_port() {
    let (controller, url, _stop) = controller().await;
    let port = Port::with_peers(&[&url]).await;
    assert_eq!(
        send(&url, Method::POST, TRANSFER, "", &[]).await.status(),
        200
    );
    controller.member.calls.lock().unwrap().clear();
    for leads in [false, true] {
        if leads {
            port.node.publish(|status| status.role = Role::Leader);
            port.node
                .publish(|status| status.leader = Some(status.identity.member));
        }
        let rejected = port.send(Method::POST, TRANSFER, "").await;
        assert_problem(rejected, 403, "FORBIDDEN").await;
    }
    for server in [&controller, &port.node] {
        assert_eq!(*server.member.calls.lock().unwrap(), Vec::<String>::new());
    }
}

#[tokio::test]
async fn admin_token_is_forwarded_to_the_controller() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("token");
    std::fs::write(&file, "s3cret\n").unwrap();
    let controller = TestServer::with_token_file(Some(file.clone()));
    let (url, _stop) = served_as(&controller, Surface::Full).await;
    let port = Port::with_token_file(Some(file), &[&url]).await;
    let send = async |token| {
        let headers = [("authorization", token)];
        send(&port.url, Method::POST, TRANSFER, "", &headers).await
    };
    assert_problem(send("Bearer other").await, 401, "UNAUTHENTICATED").await;
    assert_eq!(send("Bearer s3cret").await.status(), 200);
    assert_eq!(controller.member.calls.lock().unwrap().len(), 1);
}

#[tokio::test]
async fn controller_port_enforces_body_limit_and_serves_only_the_api() {
    let (_controller, url, _stop) = controller().await;
    let port = Port::with_peers(&[&url]).await;
    let huge = " ".repeat(1024 * 1024 + 1);
    let rejected = port.send(Method::POST, "/topics", &huge).await;
    assert_problem(rejected, 413, "BODY_TOO_LARGE").await;
    for path in ["livez", "readyz", "metrics", "api/v1/metadata/nope"] {
        let response = http()
            .get(format!("{}/{path}", port.url))
            .send()
            .await
            .unwrap();
        assert_problem(response, 404, "NOT_FOUND").await;
    }
    let api = http()
        .get(format!("{}/openapi.json", port.url))
        .send()
        .await
        .unwrap();
    assert_eq!(api.status(), 200);
}

#[tokio::test]
async fn quorum_response_includes_the_controller_port() {
    let server = TestServer::new();
    assert_eq!(server.get("/quorum").await.json()["controllerPort"], 8091);
}

#[tokio::test]
async fn forwarded_response_applies_backpressure() {
    const CHUNK: usize = 64 * 1024;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let port = Port::with_peers(&[&url]).await;
    let controller = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        let read = stream.read(&mut [0; 4096]).await.unwrap();
        assert!(read > 0);
        let head = b"HTTP/1.1 200 OK\r\ncontent-length: 1000000000\r\n\r\n";
        stream.write_all(head).await.unwrap();
        stream
    };
    let (response, mut stream) = tokio::join!(port.send(Method::GET, "/cluster", ""), controller);
    // Socket and HTTP library buffers absorb a few megabytes before the writes block.
    let mut taken = 0;
    let write_timeout = std::time::Duration::from_millis(500);
    let chunk = vec![b' '; CHUNK];
    while let Ok(written) = tokio::time::timeout(write_timeout, stream.write(&chunk)).await {
        taken += written.unwrap();
        assert!(
            taken < 100_000_000,
            "the node is buffering an unread response"
        );
    }
    drop(response);
}

/// Serves the REST port of a follower of `controller`.
async fn follower(
    token_file: Option<PathBuf>,
    controller: &str,
) -> (TestServer, String, watch::Sender<bool>) {
    let node = TestServer::with_peers(token_file, &[controller]);
    follows(&node, Some(2));
    node.member.fail_with(|| HandleError::NotController {
        leader: Some(NodeId(2)),
        url: Some("http://unreachable.example".to_owned()),
    });
    let (url, stop) = served_as(&node, Surface::Full).await;
    (node, url, stop)
}

#[tokio::test]
async fn follower_forwards_leadership_transfer_from_its_rest_port() {
    let (controller, url, _stop) = controller().await;
    let (_node, rest, _stop) = follower(None, &url).await;
    let body = r#"{"target":3}"#;
    let moved: Value = send(&rest, Method::POST, TRANSFER, body, &[])
        .await
        .json()
        .await
        .unwrap();
    assert_eq!(moved["leaderId"], 3);
    assert_eq!(controller.member.calls.lock().unwrap().len(), 1);

    // Other routes are not forwarded; clients have to contact the controller themselves.
    let rejected = send(&rest, Method::POST, "/heartbeat/101", "", &[]).await;
    assert_problem(rejected, 503, "NOT_CONTROLLER").await;
}

#[tokio::test]
async fn transfer_fails_with_not_controller_if_it_cannot_be_forwarded() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("token");
    std::fs::write(&file, "s3cret\n").unwrap();
    let strict = TestServer::with_token_file(Some(file));
    let (strict_url, _stop) = served_as(&strict, Surface::Full).await;
    for controller in [strict_url.as_str(), "http://127.0.0.1:1"] {
        let (_node, rest, _stop) = follower(None, controller).await;
        let rejected = send(&rest, Method::POST, TRANSFER, "", &[]).await;
        let problem = assert_problem(rejected, 503, "NOT_CONTROLLER").await;
        assert_eq!(problem.leader_id, Some(2));
    }
    assert_eq!(*strict.member.calls.lock().unwrap(), Vec::<String>::new());
}
