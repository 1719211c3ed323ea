//! Tests the limit on idempotency keys, and that a client exceeding it does not affect others.

use dmq_metadata::{
    Batch, Command, DeleteTopic, Fingerprint, Idempotency, LogTime, Operation, TopicRef,
};
use dmq_runtime::accounts::Accounts;
use dmq_runtime::handle::{CommandRequest, Member as _};
use serde_json::json;

use super::fake::{TestResponse, TestServer, request_with};
use crate::auth::hash;

/// Sends a batch containing one no-op, with an idempotency key.
async fn send(server: &TestServer, token: Option<&str>, key: &str) -> TestResponse {
    let body = json!({"operations": [{"deleteTopic": {"topicName": "missing"}}]}).to_string();
    let authorization = token.map(|token| format!("Bearer {token}"));
    let mut headers = vec![("idempotency-key", key)];
    if let Some(value) = &authorization {
        headers.push(("authorization", value.as_str()));
    }
    server
        .send(request_with("POST", "/topics:batch", &body, &headers))
        .await
}

/// Commits 250 batches of 1,000 no-ops, each with its own idempotency key, then checks that the
/// account's next key is rejected.
async fn flood(server: &TestServer, account: &str, token: Option<&str>) {
    let topic = TopicRef::Name("missing".parse().unwrap());
    let operations = vec![Operation::DeleteTopic(DeleteTopic::new(topic)); 1_000];
    let batch = Command::Batch(Batch { operations });
    for number in 0..250 {
        let request = CommandRequest {
            principal: account.parse().unwrap(),
            idempotency: Some(Idempotency {
                key: format!("key-{number}").parse().unwrap(),
                fingerprint: Fingerprint(1),
            }),
            ..CommandRequest::own(batch.clone())
        };
        server
            .member
            .propose(request)
            .await
            .unwrap()
            .outcome
            .unwrap();
    }
    server.publish(|status| status.log_time = LogTime(100_500));
    let rejected = send(server, token, "one-more").await;
    let problem = rejected.assert_problem(429, "TOO_MANY_REQUESTS");
    assert_eq!(rejected.header("retry-after"), Some("200"));
    assert!(problem.retriable);
    let detail = problem.detail;
    assert!(
        detail.contains("retry in 200 s") && !detail.contains("new key"),
        "{detail}"
    );
}

#[tokio::test]
async fn account_that_exhausts_idempotency_keys_does_not_block_others() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("accounts.yaml");
    let accounts = [("shop", "writer"), ("billing", "writer"), ("root", "admin")]
        .map(|(name, role)| json!({"name": name, "role": role, "tokens": [hash(name)]}));
    std::fs::write(&file, json!({ "accounts": accounts }).to_string()).unwrap();
    let server = TestServer::with_all(None, Accounts::load(Some(&file)).unwrap(), &[]);
    flood(&server, "shop", Some("shop")).await;
    for (token, is_admin) in [("billing", false), ("root", true)] {
        assert_eq!(send(&server, Some(token), "key").await.status, 200);
        let proposed = server.member.proposed.lock().unwrap().pop().unwrap();
        assert_eq!(proposed.is_admin, is_admin);
    }
}

#[tokio::test]
async fn anonymous_client_that_exhausts_idempotency_keys_does_not_block_admin() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("token");
    std::fs::write(&file, "secret").unwrap();
    let server = TestServer::with_token_file(Some(file));
    flood(&server, "anonymous", None).await;
    assert_eq!(send(&server, Some("wrong"), "key").await.status, 429);
    assert_eq!(send(&server, Some("secret"), "key").await.status, 200);
}
