//! Tests that a port still serves probes when it is at its connection limit.

use std::sync::Arc;
use std::time::Duration;

use dmq_api::rest::PREFIX;
use dmq_runtime::net::rejection_log::RejectionLog;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, watch};
use tokio::time::timeout;

use super::controller::{ok, orders};
use super::events::served_as;
use super::fake::TestServer;
use crate::Surface;
use crate::http::server::{Shared, connections_max, serve};
use crate::router::router;

/// The connection limit of [`small_port`].
const LIMIT: usize = 16;
/// Shorter than the server's own timeouts, so that they cannot free a slot and mask a failure.
const DEADLINE: Duration = Duration::from_secs(30);
const LIVEZ: &str = "GET /livez HTTP/1.1\r\nhost: a\r\n\r\n";

/// Held by each test that fills a port. Together, they would exceed a limit of 256 open files.
pub(super) static MANY_SOCKETS: Mutex<()> = Mutex::const_new(());

/// Serves all routes with a limit of [`LIMIT`] connections.
async fn small_port(server: &TestServer) -> (String, watch::Sender<bool>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let app = &server.rest.app;
    let shared = Shared {
        router: router(app.clone(), Surface::Full),
        surface: Surface::Full,
        app: app.clone(),
        idle_timeout: server.rest.idle_timeout,
        tls: app.tls.server.clone(),
        rejections: Arc::new(RejectionLog::new("the REST port")),
        open: Arc::clone(&server.rest.connections),
    };
    let stop = watch::Sender::new(false);
    tokio::spawn(serve(listener.into(), shared, LIMIT, stop.subscribe()));
    (address, stop)
}

/// Opens connections that send `text` and never read.
async fn occupy(address: &str, count: usize, text: &str) -> Vec<TcpStream> {
    let mut streams = Vec::new();
    for _ in 0..count {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(text.as_bytes()).await.unwrap();
        streams.push(stream);
    }
    streams
}

async fn probe(stream: &mut TcpStream) {
    stream.write_all(LIVEZ.as_bytes()).await.unwrap();
    let mut response = Vec::new();
    while !response.ends_with(b"{\"status\":\"UP\"}\n") {
        let read = timeout(DEADLINE, stream.read_buf(&mut response)).await;
        assert_ne!(read.expect("the probe timed out").unwrap(), 0);
    }
}

#[tokio::test]
async fn management_port_serves_probes_despite_idle_and_slow_clients() {
    let _sockets = MANY_SOCKETS.lock().await;
    let limit = connections_max(Surface::Management, u64::MAX, false);
    for text in ["", "GET /livez HT", LIVEZ] {
        let server = TestServer::new();
        let (url, _stop) = served_as(&server, Surface::Management).await;
        let address = url.trim_start_matches("http://");
        let _clients = occupy(address, limit + 8, text).await;
        probe(&mut TcpStream::connect(address).await.unwrap()).await;
        assert!(server.rest.connections() <= limit);
    }
}

#[tokio::test]
async fn rest_port_serves_probes_despite_idle_slow_and_stalled_clients() {
    let _sockets = MANY_SOCKETS.lock().await;
    let server = orders().await;
    let topic = json!({ "topicName": "large", "numPartitions": 900, "replicationFactor": 1 });
    ok(&server, "POST", "/topics", topic).await;
    let get = |path: &str| format!("GET {PREFIX}{path} HTTP/1.1\r\nhost: a\r\n\r\n");
    for text in [
        String::new(),
        format!("POST {PREFIX}/topics HTTP/1.1\r\nhost: a\r\ncontent-length: 9\r\n\r\n{{"),
        get("/changes?follow=true"),
        // Enough responses to fill the socket buffers.
        get("/changes?from=9").repeat(50),
    ] {
        let (address, _stop) = small_port(&server).await;
        let _clients = occupy(&address, 4 * LIMIT, &text).await;
        probe(&mut TcpStream::connect(&address).await.unwrap()).await;
    }
}

#[tokio::test]
async fn active_connection_outlives_newer_idle_ones() {
    let _sockets = MANY_SOCKETS.lock().await;
    let server = TestServer::new();
    let (address, _stop) = small_port(&server).await;
    let mut busy = TcpStream::connect(&address).await.unwrap();
    let mut idle = Vec::new();
    for _ in 0..3 * LIMIT {
        probe(&mut busy).await;
        let mut stream = TcpStream::connect(&address).await.unwrap();
        probe(&mut stream).await;
        idle.push(stream);
    }
    let closed = timeout(DEADLINE, idle[0].read_u8()).await.unwrap();
    assert!(closed.is_err());
}

#[tokio::test]
async fn idle_change_stream_outlives_newer_unauthenticated_connections() {
    let _sockets = MANY_SOCKETS.lock().await;
    let server = orders().await;
    let (address, _stop) = small_port(&server).await;
    let follow = format!("GET {PREFIX}/changes?follow=true HTTP/1.1\r\nhost: a\r\n\r\n");
    let mut stream = occupy(&address, 1, &follow).await.remove(0);
    stream.read_u8().await.unwrap();
    for text in ["", "GET /livez HT", LIVEZ] {
        let _clients = occupy(&address, 3 * LIMIT, text).await;
        probe(&mut TcpStream::connect(&address).await.unwrap()).await;
        assert_eq!(server.rest.app.streams.readers(), 1, "{text}");
    }
}
