//! Checks every documented route against local and remote clients, with and without an admin token.

use std::net::SocketAddr;

use axum::body::Body;
use http::Request;
use serde_json::Value;

use super::fake::{TestResponse, TestServer};
use super::openapi::filled;
use crate::auth::PeerAddr;
use crate::openapi_json;

/// Returns each operation's method and path, and whether it is documented as admin-only.
fn operations() -> Vec<(String, String, bool)> {
    let document: Value = serde_json::from_str(&openapi_json()).unwrap();
    let mut operations = Vec::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        for (method, operation) in item.as_object().unwrap() {
            let is_admin = operation.pointer("/security/0/adminToken").is_some();
            operations.push((method.to_uppercase(), filled(path), is_admin));
        }
    }
    operations
}

async fn send(
    server: &TestServer,
    method: &str,
    path: &str,
    peer: &str,
    token: Option<&str>,
) -> TestResponse {
    let peer: SocketAddr = peer.parse().unwrap();
    let mut builder = Request::builder()
        .method(method)
        .uri(path)
        .extension(PeerAddr(peer));
    if let Some(token) = token {
        builder = builder.header("authorization", format!("Bearer {token}"));
    }
    server.send(builder.body(Body::empty()).unwrap()).await
}

const LOCAL: &str = "127.0.0.1:50000";
const REMOTE: &str = "10.1.2.3:50000";

#[test]
fn admin_routes_match_the_expected_list() {
    let admin: Vec<String> = operations()
        .into_iter()
        .filter(|(_, _, is_admin)| *is_admin)
        .map(|(method, path, _)| {
            format!("{method} {}", path.trim_start_matches("/api/v1/metadata"))
        })
        .collect();
    assert_eq!(
        admin,
        [
            "DELETE /brokers/1/quarantine",
            "PUT /brokers/1/quarantine",
            "PATCH /configs/users/1",
            "DELETE /deleted-topics/1",
            "PUT /features",
            "PATCH /kafka/acls",
            "GET /kafka/authorizers",
            "PATCH /kafka/quotas",
            "GET /kafka/scram-credentials",
            "PATCH /kafka/scram-credentials",
            "POST /kafka:adopt-replicas",
            "POST /kafka:confirm-recovery",
            "POST /quorum/leader:transfer",
            "POST /quorum/observers",
            "DELETE /quorum/observers/1",
            "POST /quorum/snapshots",
            "GET /quorum/snapshots/latest",
            "PUT /quorum/voters",
            "POST /quorum:initialize",
            "PATCH /topic-policies",
        ]
    );
}

#[tokio::test]
async fn admin_routes_are_loopback_only_without_a_token_file() {
    let server = TestServer::new();
    for (method, path, is_admin) in operations() {
        for token in [None, Some("anything")] {
            let local = send(&server, &method, &path, LOCAL, token).await;
            assert!(
                !matches!(local.status.as_u16(), 401 | 403),
                "{method} {path}: {local:?}"
            );
            let remote = send(&server, &method, &path, REMOTE, token).await;
            assert_eq!(
                remote.status == 403,
                is_admin,
                "{method} {path}: {remote:?}"
            );
            if is_admin {
                remote.assert_problem(403, "FORBIDDEN");
            }
        }
    }
}

#[tokio::test]
async fn admin_routes_always_require_a_token_if_a_token_file_is_set() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("token");
    std::fs::write(&file, "s3cret\n").unwrap();
    let server = TestServer::with_token_file(Some(file));
    for (method, path, is_admin) in operations() {
        for peer in [LOCAL, REMOTE] {
            for token in [None, Some("s3cre"), Some("s3cret2"), Some("S3CRET")] {
                let rejected = send(&server, &method, &path, peer, token).await;
                assert_eq!(
                    rejected.status == 401,
                    is_admin,
                    "{method} {path}: {rejected:?}"
                );
                if is_admin {
                    rejected.assert_problem(401, "UNAUTHENTICATED");
                    let challenge = rejected.header("www-authenticate").unwrap();
                    assert!(challenge.starts_with("Bearer"), "{challenge}");
                }
            }
            let admitted = send(&server, &method, &path, peer, Some("s3cret")).await;
            assert!(
                !matches!(admitted.status.as_u16(), 401 | 403),
                "{method} {path}: {admitted:?}"
            );
        }
    }
}

#[tokio::test]
async fn denied_request_never_reaches_the_raft_member() {
    let server = TestServer::new();
    for (method, path, is_admin) in operations() {
        if is_admin {
            send(&server, &method, &path, REMOTE, None)
                .await
                .assert_problem(403, "FORBIDDEN");
        }
    }
    assert_eq!(*server.member.calls.lock().unwrap(), Vec::<String>::new());
}

#[tokio::test]
async fn admin_write_uses_the_admin_principal() {
    let server = TestServer::new();
    let set = server
        .json("PUT", "/features", r#"{"featureLevel":3}"#)
        .await;
    assert!(set.header("x-metadata-index").is_some(), "{set:?}");
    let proposed = server.member.proposed.lock().unwrap();
    assert_eq!(
        proposed.last().map(|request| request.principal.to_string()),
        Some("admin".to_owned())
    );
}
