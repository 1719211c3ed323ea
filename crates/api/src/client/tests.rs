//! Tests of the client against fake nodes with scripted responses.

use std::sync::{Arc, Mutex};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;
use crate::problem::Problem;
use crate::rest::quorum::TransferRequest;
use crate::rest::topics::{CreateTopicRequest, PartitionResponse, UpdatePartitionRequest};
use crate::status::Code;

/// A fake node that serves one scripted response per connection. An empty response closes the
/// connection without replying.
struct ScriptedNode {
    url: String,
    seen: Arc<Mutex<Vec<String>>>,
}

impl ScriptedNode {
    async fn start(responses: Vec<String>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let seen = Arc::new(Mutex::new(Vec::new()));
        let heard = Arc::clone(&seen);
        tokio::spawn(async move {
            for response in responses {
                let (mut stream, _) = listener.accept().await.unwrap();
                let request = read_request(&mut stream).await;
                heard.lock().unwrap().push(request);
                stream.write_all(response.as_bytes()).await.unwrap();
            }
        });
        Self { url, seen }
    }

    fn seen(&self) -> Vec<String> {
        self.seen.lock().unwrap().clone()
    }
}

async fn read_request(stream: &mut tokio::net::TcpStream) -> String {
    let mut bytes = Vec::new();
    let mut buffer = [0; 4096];
    loop {
        let count = stream.read(&mut buffer).await.unwrap();
        bytes.extend_from_slice(&buffer[..count]);
        let text = String::from_utf8_lossy(&bytes).to_lowercase();
        let Some((head, body)) = text.split_once("\r\n\r\n") else {
            continue;
        };
        let length = head.split("content-length: ").nth(1).map_or(0, |rest| {
            rest.split("\r\n").next().unwrap().parse().unwrap()
        });
        if body.len() >= length {
            return text;
        }
    }
}

fn response(status: u16, body: &impl Serialize) -> String {
    let body = serde_json::to_string(body).unwrap();
    format!(
        "HTTP/1.1 {status} X\r\ncontent-length: {}\r\nconnection: close\r\nx-metadata-index: 7\r\n\
         x-metadata-term: 2\r\n\r\n{body}",
        body.len(),
    )
}

fn problem(code: Code, leader: Option<&str>) -> String {
    let mut problem = Problem::new(code, "because");
    problem.leader_url = leader.map(str::to_owned);
    response(problem.status, &problem)
}

fn partition() -> PartitionResponse {
    PartitionResponse {
        partition_id: 0,
        leader_id: Some(101),
        leader_epoch: 1,
        partition_epoch: 2,
        replicas: vec![101],
        isr: vec![101],
        adding_replicas: Vec::new(),
        removing_replicas: Vec::new(),
        eligible_leader_replicas: Vec::new(),
        last_known_leader_id: None,
        leader_recovery_state: crate::rest::topics::RecoveryState::Recovered,
    }
}

fn key_of(request: &str) -> &str {
    request
        .split("idempotency-key: ")
        .nth(1)
        .unwrap()
        .split("\r\n")
        .next()
        .unwrap()
}

#[tokio::test]
async fn write_follows_the_leader_hint_and_caches_the_controller() {
    let leader = ScriptedNode::start(vec![
        response(200, &partition()),
        response(200, &partition()),
    ])
    .await;
    let follower = ScriptedNode::start(vec![problem(Code::NotController, Some(&leader.url))]).await;
    let client = Client::new([follower.url.clone()]).unwrap();
    let request = UpdatePartitionRequest::default();
    for _ in 0..2 {
        let done = client
            .update_partition("orders", 0, &request)
            .await
            .unwrap();
        assert_eq!(
            (done.body, done.index, done.term),
            (partition(), Some(7), Some(2))
        );
    }
    assert_eq!((follower.seen().len(), leader.seen().len()), (1, 2));
    assert!(leader.seen()[0].starts_with("patch /api/v1/metadata/topics/orders/partitions/0 "));
}

#[tokio::test]
async fn preferred_url_of_the_controller_is_used_unless_it_leads_to_another_node() {
    let advertised = ScriptedNode::start(vec![response(200, &partition())]).await;
    let mut redirect = Problem::new(Code::NotController, "because");
    redirect.leader_id = Some(2);
    redirect.leader_url = Some(advertised.url.clone());
    let redirect = response(redirect.status, &redirect);
    let preferred = ScriptedNode::start(vec![response(200, &partition()), redirect.clone()]).await;
    let follower = ScriptedNode::start(vec![redirect]).await;
    let client = Client::new([follower.url.clone()]).unwrap();
    let client = client.with_preferred_urls([(2, preferred.url.clone())].into());
    let request = UpdatePartitionRequest::default();
    for expected in [(1, 0), (2, 1)] {
        client.update_partition("a", 0, &request).await.unwrap();
        assert_eq!((preferred.seen().len(), advertised.seen().len()), expected);
    }
}

#[tokio::test]
async fn leader_hints_are_ignored_when_following_is_disabled() {
    let hinted = ScriptedNode::start(vec![response(200, &partition())]).await;
    let rejection = problem(Code::NotController, Some(&hinted.url));
    let node = ScriptedNode::start(vec![rejection, response(200, &partition())]).await;
    let client = Client::new([node.url.clone()]).unwrap().without_following();
    let request = UpdatePartitionRequest::default();
    client
        .update_partition("orders", 0, &request)
        .await
        .unwrap();
    assert_eq!((node.seen().len(), hinted.seen().len()), (2, 0));
}

#[tokio::test]
async fn frozen_node_is_abandoned_before_the_attempt_times_out() {
    let frozen = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let other = ScriptedNode::start(vec![response(200, &partition())]).await;
    let nodes = [
        format!("http://{}", frozen.local_addr().unwrap()),
        other.url.clone(),
    ];
    let client = Client::new(nodes).unwrap().with_deadline(ATTEMPT_TIMEOUT);
    let request = UpdatePartitionRequest::default();
    client
        .update_partition("orders", 0, &request)
        .await
        .unwrap();
}

#[tokio::test]
async fn lost_plan_is_retried_without_an_idempotency_key() {
    use crate::rest::plans::{Plan, PlanSpec};
    let (request, empty) = (PlanSpec::default(), Plan::default());
    let node = ScriptedNode::start(vec![String::new(), response(200, &empty)]).await;
    let client = Client::new([node.url.clone()]).unwrap();
    assert_eq!(client.plan(&request).await.unwrap().body, empty);
    let seen = node.seen();
    assert_eq!(seen.len(), 2);
    assert!(!seen.concat().contains("idempotency-key"));
}

#[tokio::test]
async fn lost_response_is_retried_with_the_same_idempotency_key() {
    let node = ScriptedNode::start(vec![
        String::new(),
        problem(Code::OutcomeUnknown, None),
        problem(Code::NoLeader, None),
        response(200, &partition()),
    ])
    .await;
    let client = Client::new([node.url.clone()]).unwrap();
    client
        .update_partition("orders", 0, &UpdatePartitionRequest::default())
        .await
        .unwrap();
    let seen = node.seen();
    assert_eq!(seen.len(), 4);
    assert!(
        seen.iter()
            .all(|request| key_of(request) == key_of(&seen[0]))
    );
}

#[tokio::test]
async fn rejection_returns_the_problem_without_retrying() {
    let node = ScriptedNode::start(vec![problem(Code::TopicAlreadyExists, None)]).await;
    let client = Client::new([node.url.clone()]).unwrap();
    let error = client
        .create_topic(&CreateTopicRequest::default())
        .await
        .unwrap_err();
    assert_eq!(
        error.problem().map(|problem| problem.code.as_str()),
        Some("TOPIC_ALREADY_EXISTS")
    );
    assert_eq!(node.seen().len(), 1);
}

#[tokio::test]
async fn unreachable_node_is_skipped() {
    let dead = {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        format!("http://{}", listener.local_addr().unwrap())
    };
    let node = ScriptedNode::start(vec![response(200, &Vec::<u8>::new())]).await;
    let client = Client::new([dead, node.url.clone()])
        .unwrap()
        .with_token("secret\n")
        .unwrap();
    client.read::<Vec<u8>>("/brokers").await.unwrap();
    assert!(node.seen()[0].contains("authorization: bearer secret\r\n"));
}

#[tokio::test]
async fn token_may_have_characters_outside_ascii() {
    let node = ScriptedNode::start(vec![response(200, &Vec::<u8>::new())]).await;
    let client = Client::new([node.url.clone()]).unwrap();
    let client = client.with_token("größe").unwrap();
    client.read::<Vec<u8>>("/brokers").await.unwrap();
    assert!(node.seen()[0].contains("authorization: bearer größe\r\n"));
}

/// On a busy machine the deadline may interrupt the last attempt, making the last error a timeout.
/// The test then retries with a longer deadline.
#[tokio::test]
async fn deadline_error_reports_the_last_failure() {
    let mut named = None;
    for tenths in 3..40 {
        let node = ScriptedNode::start(vec![problem(Code::NoQuorum, None); 500]).await;
        let client = Client::new([node.url.clone()])
            .unwrap()
            .with_deadline(Duration::from_millis(100 * tenths));
        let error = client.delete_topic("orders").await.unwrap_err();
        assert!(matches!(error, ClientError::Deadline { .. }), "{error}");
        named = error.problem().map(|problem| problem.code.clone());
        if named.is_some() {
            break;
        }
    }
    assert_eq!(named.as_deref(), Some("NO_QUORUM"));
}

fn too_many_requests(retry_after: u32) -> String {
    let header = format!("\r\nretry-after: {retry_after}\r\n");
    problem(Code::TooManyRequests, None).replacen("\r\n", &header, 1)
}

#[tokio::test]
async fn throttled_request_waits_for_the_retry_after_delay() {
    let node = ScriptedNode::start(vec![too_many_requests(1), response(200, &partition())]).await;
    let client = Client::new([node.url.clone()]).unwrap();
    let (started, request) = (Instant::now(), UpdatePartitionRequest::default());
    client
        .update_partition("orders", 0, &request)
        .await
        .unwrap();
    assert!(started.elapsed() >= Duration::from_secs(1));
    let seen = node.seen();
    assert_eq!(key_of(&seen[0]), key_of(&seen[1]));
}

#[tokio::test]
async fn throttled_request_fails_fast_if_retry_after_exceeds_the_deadline() {
    let node = ScriptedNode::start(vec![too_many_requests(u32::MAX); 2]).await;
    let client = Client::new([node.url.clone()]).unwrap();
    let error = client.delete_topic("orders").await.unwrap_err();
    assert!(matches!(error, ClientError::Deadline { .. }), "{error}");
    assert_eq!(error.problem().unwrap().code, "TOO_MANY_REQUESTS");
    assert_eq!(node.seen().len(), 1);
}

#[test]
fn invalid_addresses_are_rejected() {
    for wrong in [
        "",
        "localhost:8080",
        "ftp://a:1",
        "http://",
        "http://a/b",
        "ftp://a",
    ] {
        assert!(Client::new([wrong]).is_err(), "{wrong}");
    }
    assert!(Client::new(Vec::<String>::new()).is_err());
    assert!(Client::new(["http://localhost:8080/"]).is_ok());
}

#[tokio::test]
async fn transfer_follows_leader_hint_but_does_not_retry_unknown_outcome() {
    let lost = vec![String::new(), problem(Code::OutcomeUnknown, None)];
    let leader = ScriptedNode::start(lost).await;
    let follower = ScriptedNode::start(vec![problem(Code::NotController, Some(&leader.url))]).await;
    let client = Client::new([follower.url.clone()]).unwrap();
    for attempts in 1..=2 {
        client
            .transfer(&TransferRequest::default())
            .await
            .unwrap_err();
        assert_eq!((follower.seen().len(), leader.seen().len()), (1, attempts));
        // Make sure that the next transfer goes straight to the leader.
        client.set_controller(Some(leader.url.clone()));
    }
    assert!(!leader.seen()[0].contains("idempotency-key"));
}

#[test]
fn leader_hint_does_not_downgrade_tls() {
    let follow = |asked| as_secure_as(asked, "http://b:1".to_owned());
    assert_eq!(follow("https://a:1"), "https://b:1");
    assert_eq!(follow("http://a:1"), "http://b:1");
}
