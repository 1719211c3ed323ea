//! Checks every documented route against every account role.

use std::collections::BTreeMap;

use axum::body::Body;
use dmq_runtime::accounts::Accounts;
use http::{Method, Request};
use serde_json::json;
use tower::ServiceExt;

use super::fake::{TestResponse, TestServer};
use super::openapi::{described, filled};
use crate::Surface;
use crate::auth::{Role, hash};
use crate::router::required_role;
use crate::router::router;

const ROLES: [&str; 4] = ["reader", "broker", "writer", "admin"];

/// Routes that need more than the reader role, and the role each requires. Routes in `OPEN` need no
/// account at all.
const CHANGES: [(&str, &str); 43] = [
    ("DELETE /reassignments", "writer"),
    ("PUT /reassignments", "writer"),
    ("DELETE /reassignments/throttles", "writer"),
    ("POST /move-jobs", "writer"),
    ("PATCH /move-jobs/{id}", "writer"),
    ("PATCH /configs/{type}/{name}", "writer"),
    ("PATCH /configs/users/{name}", "admin"),
    ("PATCH /kafka/acls", "admin"),
    ("GET /kafka/authorizers", "admin"),
    ("PATCH /kafka/quotas", "admin"),
    ("GET /kafka/scram-credentials", "admin"),
    ("PATCH /kafka/scram-credentials", "admin"),
    ("PATCH /topic-policies", "admin"),
    ("DELETE /deleted-topics/{topic}", "admin"),
    ("POST /deleted-topics/{topic}/undelete", "writer"),
    ("POST /elections", "writer"),
    ("POST /partitions:alter", "broker"),
    ("POST /producer-ids", "broker"),
    ("POST /topics/{topic}/partitions", "writer"),
    ("POST /topics:batch", "writer"),
    ("POST /txn", "writer"),
    ("DELETE /brokers/{id}", "writer"),
    ("DELETE /brokers/{id}/cordon", "writer"),
    ("PUT /brokers/{id}/cordon", "writer"),
    ("DELETE /brokers/{id}/quarantine", "admin"),
    ("PUT /brokers/{id}/quarantine", "admin"),
    ("DELETE /quorum/observers/{id}", "admin"),
    ("DELETE /topics/{topic}", "writer"),
    ("GET /quorum/snapshots/latest", "admin"),
    ("PATCH /topics/{topic}/partitions/{partition}", "broker"),
    ("POST /brokers", "broker"),
    ("POST /brokers/{id}/heartbeat", "broker"),
    ("POST /heartbeat/{id}", "broker"),
    ("POST /kafka:adopt-replicas", "admin"),
    ("POST /kafka:confirm-recovery", "admin"),
    ("POST /quorum/leader:transfer", "admin"),
    ("POST /quorum/observers", "admin"),
    ("POST /quorum/snapshots", "admin"),
    ("POST /quorum:initialize", "admin"),
    ("POST /topics", "writer"),
    (
        "POST /topics/{topic}/partitions/{partition}/leader",
        "writer",
    ),
    ("PUT /features", "admin"),
    ("PUT /quorum/voters", "admin"),
];
const OPEN: [&str; 4] = ["/livez", "/readyz", "/metrics", "/openapi.json"];

/// Creates a server with one account per role, whose token is the role's name, plus an account for
/// broker 7.
fn server() -> (TestServer, tempfile::TempDir) {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("accounts.yaml");
    let account =
        |role: &str| json!({ "name": format!("a-{role}"), "role": role, "tokens": [hash(role)] });
    let mut accounts = ROLES.map(account).to_vec();
    accounts
        .push(json!({ "name": "seven", "role": "broker", "broker": 7, "tokens": [hash("seven")] }));
    std::fs::write(&file, json!({ "accounts": accounts }).to_string()).unwrap();
    let accounts = Accounts::load(Some(&file)).unwrap();
    (TestServer::with_all(None, accounts, &[]), directory)
}

async fn send(
    server: &TestServer,
    method: &str,
    path: &str,
    token: Option<&str>,
    body: &str,
) -> TestResponse {
    let mut request = Request::builder()
        .method(method)
        .uri(path)
        .header("content-type", "application/json")
        .header("idempotency-key", "k1");
    if let Some(token) = token {
        request = request.header("authorization", format!("Bearer {token}"));
    }
    server
        .send(request.body(Body::from(body.to_owned())).unwrap())
        .await
}

#[tokio::test]
async fn only_an_admin_reads_the_events_of_credentials() {
    let (server, _directory) = server();
    server.member.commit(super::history::credential_event());
    for role in ROLES {
        let page = send(&server, "GET", "/api/v1/metadata/events", Some(role), "").await;
        let is_shown = page.json().to_string().contains("CREDENTIAL_SET");
        assert_eq!(is_shown, role == "admin", "{role}");
    }
}

#[tokio::test]
async fn only_an_admin_can_name_what_it_acts_for() {
    let (server, _directory) = server();
    server
        .member
        .reset_to_level(dmq_metadata::FeatureLevel::MAX);
    let long = "x".repeat(255);
    for (role, origin, status) in [
        ("writer", "DmqTopic/a", 403),
        ("admin", &long, 422),
        ("admin", "DmqTopic/a", 200),
    ] {
        let request = Request::patch("/api/v1/metadata/configs/brokers/default")
            .header("content-type", "application/json")
            .header("authorization", format!("Bearer {role}"))
            .header("x-metadata-on-behalf-of", origin);
        let body = Body::from(r#"{"set":{"num.io.threads":2}}"#);
        assert_eq!(
            server.send(request.body(body).unwrap()).await.status,
            status,
            "{role}"
        );
    }
}

#[tokio::test]
async fn routes_require_the_expected_role() {
    let changes = BTreeMap::from(CHANGES);
    let mut seen = 0;
    let (server, _directory) = server();
    for (template, methods) in described() {
        let short = template.trim_start_matches("/api/v1/metadata");
        for method in methods {
            let weakest = changes.get(&*format!("{method} {short}"));
            seen += usize::from(weakest.is_some());
            let weakest = weakest.copied().unwrap_or("reader");
            let path = filled(&template);
            if OPEN.contains(&&*template) {
                assert_eq!(required_role(&method.parse().unwrap(), &template), None);
                continue;
            }
            for role in ROLES {
                let got = send(&server, &method, &path, Some(role), "").await;
                let is_allowed = role == weakest || role == "admin" || weakest == "reader";
                assert_eq!(
                    got.status != 403,
                    is_allowed,
                    "{role}: {method} {path}: {got:?}"
                );
                if !is_allowed {
                    assert!(
                        got.text.contains(&format!("requires the {weakest} role")),
                        "{got:?}"
                    );
                }
            }
            for token in [None, Some("nobody")] {
                let got = send(&server, &method, &path, token, "").await;
                got.assert_problem(401, "UNAUTHENTICATED");
                assert!(got.text.contains(&format!("the {weakest} role")), "{got:?}");
            }
        }
    }
    assert_eq!(
        seen,
        CHANGES.len(),
        "the table lists routes that do not exist"
    );
}

#[tokio::test]
async fn broker_account_cannot_act_for_another_broker() {
    let (server, _directory) = server();
    let epoch = server.member.broker(7);
    server.member.broker(8);
    let change = |id: u32| json!({ "brokerId": id, "brokerEpoch": epoch, "leaderEpoch": 0, "partitionEpoch": 0, "isr": [id] });
    let register =
        |id: u32| json!({ "id": id, "host": "localhost", "port": 8_000 + id }).to_string();
    let beat = json!({ "brokerEpoch": epoch }).to_string();
    for (id, is_allowed) in [(7, true), (8, false)] {
        for (path, body) in [
            ("/brokers".to_owned(), register(id)),
            (format!("/brokers/{id}/heartbeat"), beat.clone()),
            (format!("/heartbeat/{id}"), String::new()),
        ] {
            let path = format!("/api/v1/metadata{path}");
            let got = send(&server, "POST", &path, Some("seven"), &body).await;
            assert_eq!(got.status != 403, is_allowed, "{path}: {got:?}");
        }
        for (path, mut body) in [
            ("/partitions:alter", json!({ "partitions": [] })),
            ("/producer-ids", json!({})),
        ] {
            (body["brokerId"], body["brokerEpoch"]) = (json!(id), json!(epoch));
            let path = format!("/api/v1/metadata{path}");
            let got = send(&server, "POST", &path, Some("seven"), &body.to_string()).await;
            assert_eq!(got.status != 403, is_allowed, "{path}: {got:?}");
        }
        let path = "/api/v1/metadata/topics/t/partitions/0";
        let got = send(
            &server,
            "PATCH",
            path,
            Some("seven"),
            &change(id).to_string(),
        )
        .await;
        assert_eq!(got.status != 403, is_allowed, "{got:?}");
    }
}

#[tokio::test]
async fn proposals_carry_the_account_name_as_principal() {
    let (server, _directory) = server();
    server.member.broker(7);
    let topic = json!({ "topicName": "t", "numPartitions": 1, "replicationFactor": 1 }).to_string();
    for token in ["writer", "admin"] {
        send(
            &server,
            "POST",
            "/api/v1/metadata/topics",
            Some(token),
            &topic,
        )
        .await;
    }
    let proposed = server.member.proposed.lock().unwrap();
    let names = proposed.iter().map(|request| request.principal.to_string());
    assert_eq!(names.collect::<Vec<_>>(), ["a-writer", "a-admin"]);
}

#[tokio::test]
async fn accounts_file_is_reloaded_and_admin_token_still_works() {
    let (_, directory) = server();
    let (file, admins) = (
        directory.path().join("accounts.yaml"),
        directory.path().join("token"),
    );
    std::fs::write(&admins, "s3cret").unwrap();
    let accounts = Accounts::load(Some(&file)).unwrap();
    let server = TestServer::with_all(Some(admins), accounts, &[]);
    let topics = "/api/v1/metadata/topics";
    for token in ["s3cret", "reader"] {
        assert_eq!(
            send(&server, "GET", topics, Some(token), "").await.status,
            200
        );
    }
    let wrong = send(&server, "GET", topics, Some("s3cre"), "").await;
    assert!(wrong.text.contains("the reader role"), "{wrong:?}");
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, text.replace(&hash("reader"), &hash("another"))).unwrap();
    let begin = std::time::Instant::now();
    while send(&server, "GET", topics, Some("another"), "")
        .await
        .status
        != 200
    {
        assert!(
            begin.elapsed().as_secs() < 60,
            "the accounts file was not reloaded"
        );
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
    assert_eq!(
        send(&server, "GET", topics, Some("reader"), "")
            .await
            .status,
        401
    );
}

/// Unauthenticated requests must be rejected up front, without waiting for a controller.
#[tokio::test]
async fn controller_port_authenticates_before_forwarding() {
    let (server, _directory) = server();
    let port = router(server.rest.app.clone(), Surface::Controller);
    for (method, path) in [
        ("GET", "/topics"),
        ("POST", "/topics"),
        ("PUT", "/quorum/voters"),
    ] {
        let request = Request::builder()
            .method(method)
            .uri(format!("/api/v1/metadata{path}"));
        let request = request.body(Body::empty()).unwrap();
        assert_eq!(port.clone().oneshot(request).await.unwrap().status(), 401);
    }
}

#[tokio::test]
async fn rejected_requests_are_counted_in_metrics() {
    let (server, _directory) = server();
    send(&server, "GET", "/api/v1/metadata/topics", None, "").await;
    let metrics = send(&server, "GET", "/metrics", None, "").await.text;
    let mut lines = metrics.lines();
    let counted = |line: &str| line.starts_with("dmq_rest_requests_total") && line.contains("401");
    assert!(lines.any(counted), "{metrics}");
}

#[test]
fn writer_and_broker_roles_do_not_include_each_other() {
    assert!(!Role::Writer.covers(Role::Broker) && !Role::Broker.covers(Role::Writer));
    assert_eq!(required_role(&Method::GET, "/metrics"), None);
}
