//! Tests the server's limits and connection handling over real sockets.

use std::time::Duration;

use axum::response::IntoResponse;
use dmq_api::problem::Problem;
use dmq_api::status::Code;
use dmq_metadata::NodeId;
use dmq_raft::Role;
use dmq_runtime::handle::HandleError;
use http::HeaderValue;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::events::served;
use super::fake::{TestServer, http};
use crate::error::ApiError;

/// Sends raw bytes and returns the response.
async fn exchange(url: &str, bytes: &[u8]) -> String {
    let address = url.trim_start_matches("http://");
    let mut stream = TcpStream::connect(address).await.unwrap();
    // A server that has not read the whole request resets the connection after its response, which
    // macOS reports as an error.
    drop(stream.write_all(bytes).await);
    let mut text = Vec::new();
    drop(stream.read_to_end(&mut text).await);
    String::from_utf8(text).unwrap()
}

/// Sends raw bytes and returns the status and problem document of the response.
async fn raw(url: &str, bytes: &[u8]) -> (u16, Problem) {
    let text = exchange(url, bytes).await;
    let (head, body) = text
        .split_once("\r\n\r\n")
        .unwrap_or_else(|| panic!("{text}"));
    assert!(head.contains("application/problem+json"), "{text}");
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    (
        status,
        serde_json::from_str(body).unwrap_or_else(|_| panic!("{text}")),
    )
}

#[tokio::test]
async fn request_that_cannot_be_parsed_gets_a_status() {
    let server = TestServer::new();
    let (url, _stop) = served(&server).await;
    let one_huge_header = format!(
        "GET /livez HTTP/1.1\r\nhost: a\r\nx: {}\r\n\r\n",
        "x".repeat(100_000)
    );
    let many_headers = format!(
        "GET /livez HTTP/1.1\r\nhost: a\r\n{}\r\n",
        "x: y\r\n".repeat(150)
    );
    for (request, status) in [
        ("NOT HTTP\r\n\r\n", 400),
        ("GET /livez HTTP/1.1\r\nno colon\r\n\r\n", 400),
        (one_huge_header.as_str(), 431),
        (many_headers.as_str(), 431),
    ] {
        let response = exchange(&url, request.as_bytes()).await;
        assert!(
            response.starts_with(&format!("HTTP/1.1 {status}")),
            "{response}"
        );
    }
}

#[tokio::test]
async fn idle_connection_is_closed_after_the_idle_timeout() {
    let mut server = TestServer::new();
    server.rest.idle_timeout = Duration::from_millis(50);
    let (url, _stop) = served(&server).await;
    let address = url.trim_start_matches("http://");
    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = b"GET /livez HTTP/1.1\r\nhost: a\r\n\r\n";
    stream.write_all(request).await.unwrap();
    let mut response = Vec::new();
    // The read finishes when the server closes the connection. The timeout only guards against a
    // hang.
    let ended = tokio::time::timeout(Duration::from_secs(20), stream.read_to_end(&mut response));
    ended.await.unwrap().unwrap();
    assert!(response.starts_with(b"HTTP/1.1 200"), "{response:?}");
}

#[tokio::test]
async fn uri_and_header_limits_apply_before_those_of_the_http_library() {
    let server = TestServer::new();
    let (url, _stop) = served(&server).await;
    let close = "host: a\r\nconnection: close\r\n";
    let headers = |count: usize| {
        let rest = "x: y\r\n".repeat(count);
        format!("GET /nope HTTP/1.1\r\n{close}{rest}\r\n")
    };
    let header = |bytes: usize| {
        format!(
            "GET /nope HTTP/1.1\r\n{close}x: {}\r\n\r\n",
            "y".repeat(bytes)
        )
    };
    let target = |bytes: usize| format!("GET /{} HTTP/1.1\r\n{close}\r\n", "x".repeat(bytes - 1));
    for (bytes, status, code) in [
        (target(8 * 1024), 404, "NOT_FOUND"),
        (target(8 * 1024 + 1), 414, "URI_TOO_LONG"),
        (headers(62), 404, "NOT_FOUND"),
        (headers(63), 431, "HEADERS_TOO_LARGE"),
        (header(16_000), 404, "NOT_FOUND"),
        (header(16 * 1024), 431, "HEADERS_TOO_LARGE"),
    ] {
        let (got, problem) = raw(&url, bytes.as_bytes()).await;
        assert_eq!(
            (got, problem.code.as_str()),
            (status, code),
            "{}",
            &bytes[..20]
        );
    }
}

#[tokio::test]
async fn oversized_body_returns_413_with_or_without_chunking() {
    let server = TestServer::new();
    let (url, _stop) = served(&server).await;
    let client = http();
    let to = format!("{url}/api/v1/metadata/topics");
    let body = vec![b' '; 3 * 1024 * 1024];
    let announced = client
        .post(&to)
        .header("content-type", "application/json")
        .body(body.clone());
    let pieces = futures::stream::iter(
        body.chunks(64 * 1024)
            .map(|chunk| Ok::<_, std::io::Error>(chunk.to_vec()))
            .collect::<Vec<_>>(),
    );
    let chunked = client
        .post(&to)
        .header("content-type", "application/json")
        .body(reqwest::Body::wrap_stream(pieces));
    for request in [announced, chunked] {
        let response = request.send().await.unwrap();
        assert_eq!(response.status(), 413);
        let problem: Problem = response.json().await.unwrap();
        assert_eq!(problem.code, "BODY_TOO_LARGE");
    }
}

#[tokio::test]
async fn handler_panic_returns_500_and_keeps_the_connection() {
    let server = TestServer::new();
    let (url, _stop) = served(&server).await;
    server
        .member
        .fail_with(|| -> HandleError { panic!("injected panic") });
    let client = http();
    let response = client
        .get(format!("{url}/api/v1/metadata/brokers"))
        .send()
        .await
        .unwrap();
    assert_eq!(response.status(), 500);
    let problem: Problem = response.json().await.unwrap();
    assert_eq!(
        (problem.code.as_str(), problem.retriable),
        ("INTERNAL", false)
    );
    let next = client.get(format!("{url}/readyz")).send().await.unwrap();
    assert_eq!(
        (next.status().as_u16(), server.rest.connections()),
        (200, 1)
    );
}

#[tokio::test]
async fn h2c_upgrade_from_java_client_is_ignored() {
    let server = TestServer::new();
    let (url, _stop) = served(&server).await;
    let offer = "GET /api/v1/metadata/nope HTTP/1.1\r\nhost: a\r\nconnection: Upgrade, HTTP2-Settings, close\r\n\
        upgrade: h2c\r\nhttp2-settings: AAEAAEAAAAIAAAABAAMAAABkAAQBAAAAAAUAAEAA\r\n\r\n";
    let (status, problem) = raw(&url, offer.as_bytes()).await;
    assert_eq!((status, problem.code.as_str()), (404, "NOT_FOUND"));
}

#[tokio::test]
async fn head_request_returns_no_body() {
    let server = TestServer::new();
    let (url, _stop) = served(&server).await;
    let response = http().head(format!("{url}/readyz")).send().await.unwrap();
    assert_eq!(response.status(), 200);
    assert!(response.bytes().await.unwrap().is_empty());
}

#[tokio::test]
async fn shutdown_closes_the_listener_and_open_connections() {
    let server = TestServer::new();
    let (url, stop) = served(&server).await;
    let client = http();
    assert_eq!(
        client
            .get(format!("{url}/livez"))
            .send()
            .await
            .unwrap()
            .status(),
        200
    );
    stop.send_replace(true);
    while server.rest.connections() > 0 {
        tokio::task::yield_now().await;
    }
    while TcpStream::connect(url.trim_start_matches("http://"))
        .await
        .is_ok()
    {
        tokio::task::yield_now().await;
    }
}

/// Proxies each new connection to the currently selected backend, like a Kubernetes Service.
async fn service(backend: &watch::Sender<String>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let backend = backend.subscribe();
    tokio::spawn(async move {
        loop {
            let (mut client, _) = listener.accept().await.unwrap();
            let address = backend.borrow().trim_start_matches("http://").to_owned();
            let mut node = TcpStream::connect(address).await.unwrap();
            tokio::spawn(async move {
                drop(tokio::io::copy_bidirectional(&mut client, &mut node).await);
            });
        }
    });
    url
}

#[tokio::test]
async fn client_behind_a_service_reconnects_to_the_new_controller() {
    let (old, new) = (TestServer::new(), TestServer::new());
    new.member.broker(101);
    let ((old_url, _stop), (new_url, _stop_new)) = (served(&old).await, served(&new).await);
    for (path, rejected) in [("brokers", None), ("heartbeat/101", Some(503))] {
        old.publish(|status| status.role = Role::Leader);
        old.member.broker(101);
        let backend = watch::Sender::new(old_url.clone());
        let url = format!("{}/api/v1/metadata/{path}", service(&backend).await);
        let client = http();
        let ask = async || {
            let request = match rejected {
                None => client.get(&url),
                Some(_) => client.post(&url),
            };
            let response = request.send().await.unwrap();
            let seen = (
                response.status().as_u16(),
                response.headers().get("connection").cloned(),
            );
            // The client only reuses a connection once the response body has been read.
            response.bytes().await.unwrap();
            seen
        };
        assert_eq!(ask().await, (200, None));
        assert_eq!(ask().await, (200, None));

        backend.send_replace(new_url.clone());
        old.publish(|status| status.role = Role::Follower);
        if rejected.is_some() {
            old.member.fail_with(|| HandleError::NotController {
                leader: Some(NodeId(2)),
                url: None,
            });
        }
        let close = Some(HeaderValue::from_static("close"));
        assert_eq!(ask().await, (rejected.unwrap_or(200), close), "{path}");
        let calls = new.member.calls.lock().unwrap().len();
        assert_eq!(ask().await, (200, None));
        assert_eq!(new.member.calls.lock().unwrap().len(), calls + 1);
    }
}

#[test]
fn connection_is_closed_only_if_client_should_try_another_node() {
    for &code in Code::ALL {
        let response = ApiError::new(code, "because").into_response();
        let closes = response.headers().contains_key("connection");
        assert_eq!(closes, code.asks_elsewhere(), "{code}");
    }
    assert!(Code::NotController.asks_elsewhere() && !Code::Overloaded.asks_elsewhere());
}
