//! Tests the response for every class of error.

use std::sync::{Arc, Mutex};

use dmq_api::problem::Problem;
use dmq_api::status::Code;
use dmq_metadata::{DirectoryId, LogIndex, MemberId, NodeId, Rejection, RejectionCode, Term};
use dmq_raft::Configuration;
use dmq_replica::{Membership, RequestError};
use dmq_runtime::handle::HandleError;

use super::fake::{TestResponse, TestServer, request, request_with};

/// Invalid requests and their expected errors. The file's header explains the format.
const BAD_REQUESTS: &str = include_str!("errors.txt");

/// Sends every request in `table` and checks the error it returns.
async fn check(server: &TestServer, table: &str) -> Vec<TestResponse> {
    let mut errors = Vec::new();
    let mut wrong = Vec::new();
    let paragraphs = table.trim().split("\n\n");
    for case in paragraphs.filter(|text| !text.starts_with('#')) {
        let lines: Vec<&str> = case.lines().collect();
        let [request, headers @ .., error] = lines.as_slice() else {
            panic!("{case}")
        };
        let headers: Vec<(&str, &str)> = headers
            .iter()
            .filter_map(|line| line.split_once(':'))
            .map(|(name, value)| (name, value.trim()))
            .collect();
        let (method, path, body) = split_request(request);
        let got = server
            .send(request_with(method, path, body, &headers))
            .await;
        if !matches_expectation(&got, error) {
            wrong.push(format!("{case}\n{}", got.text));
        }
        errors.push(got);
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    errors
}

/// Whether the response matches an expectation of the form `status code field: words ... words`.
fn matches_expectation(got: &TestResponse, error: &str) -> bool {
    let (prefix, words) = error.split_once(": ").unwrap();
    let problem: Problem = serde_json::from_str(&got.text).unwrap();
    got.assert_problem(problem.status, &problem.code);
    let field = problem.field.as_deref().unwrap_or("-");
    prefix == format!("{} {} {field}", problem.status, problem.code)
        && words
            .split(" ... ")
            .all(|words| problem.detail.contains(words))
}

/// Splits a line such as `POST /topics {}` into method, path and body.
fn split_request(request: &str) -> (&str, &str, &str) {
    let (method, rest) = request.split_once(' ').unwrap();
    let (path, body) = rest.split_once(' ').unwrap_or((rest, ""));
    (method, path, body)
}

#[tokio::test]
async fn bad_requests_are_rejected_before_reaching_the_log() {
    let server = TestServer::new();
    server.member.broker(101);
    assert!(
        check(&server, BAD_REQUESTS).await.len() >= 94,
        "some test cases were not parsed"
    );
    assert!(
        server.member.proposed.lock().unwrap().is_empty(),
        "a bad request reached the log"
    );
}

#[tokio::test]
async fn topic_name_of_250_characters_is_rejected() {
    let body = format!(
        r#"{{"topicName":"{}","numPartitions":1,"replicationFactor":1}}"#,
        "a".repeat(250)
    );
    let got = TestServer::new().json("POST", "/topics", &body).await;
    got.assert_problem(422, "INVALID_TOPIC");
}

/// Expected errors when the topic `a.b` and one broker exist.
const REJECTIONS: &str = r#"
POST /topics {"topicName":"a.b","numPartitions":1,"replicationFactor":1}
409 TOPIC_ALREADY_EXISTS topicName: is 'a.b'

POST /topics {"topicName":"a_b","numPartitions":1,"replicationFactor":1}
422 INVALID_TOPIC topicName: is 'a_b' ... a.b

POST /topics {"topicName":"c","numPartitions":1,"replicationFactor":2}
422 INVALID_REPLICATION_FACTOR replicationFactor: is '2' ... 1

DELETE /topics/c
404 UNKNOWN_TOPIC_OR_PARTITION topicName: is 'c' ... no such topic

DELETE /brokers/7
404 BROKER_ID_NOT_REGISTERED brokerId: is '7' ... the broker is not registered
"#;

#[tokio::test]
async fn state_machine_rejections_carry_index_and_term() {
    let server = TestServer::new();
    server.member.broker(101);
    let topic = r#"{"topicName":"a.b","numPartitions":1,"replicationFactor":1}"#;
    assert_eq!(server.json("POST", "/topics", topic).await.status, 200);
    for got in check(&server, REJECTIONS).await {
        assert_eq!(got.header("x-metadata-term"), Some("7"), "{got:?}");
        assert!(got.header("x-metadata-index").is_some(), "{got:?}");
    }
}

#[tokio::test]
async fn transient_rejection_is_marked_retriable() {
    let server = TestServer::new();
    server.member.broker(101);
    let topic = |name: &str, replicas: &str| format!(r#"{{"topicName":"{name}",{replicas}}}"#);
    let two = topic("a", r#""numPartitions":1,"replicationFactor":2"#);
    let one = topic("a", r#""numPartitions":1,"replicationFactor":1"#);
    let assigned = topic("b", r#""assignments":[[101]]"#);
    let new_incarnation = r#"{"id":101,"host":"elsewhere","port":1}"#;

    let send = async |path: &str, body: &str, code: &str, is_transient: bool| {
        let got = server.json("POST", path, body).await;
        let problem = got.json();
        let seen = (&problem["code"], &problem["retriable"]);
        assert_eq!(seen, (&code.into(), &is_transient.into()), "{got:?}");
        assert_eq!(
            got.header("retry-after"),
            is_transient.then_some("1"),
            "{got:?}"
        );
    };
    send(
        "/brokers",
        new_incarnation,
        "DUPLICATE_BROKER_REGISTRATION",
        true,
    )
    .await;
    send("/topics", &two, "INVALID_REPLICATION_FACTOR", false).await;
    server.member.fence(101);
    send("/topics", &one, "INVALID_REPLICATION_FACTOR", true).await;
    send("/topics", &assigned, "INVALID_REPLICA_ASSIGNMENT", true).await;
    let key = [("idempotency-key", "k1")];
    let got = server
        .send(request_with("POST", "/topics", &one, &key))
        .await;
    assert_eq!(
        got.json()["retriable"],
        false,
        "a recorded error is final: {got:?}"
    );
    assert_eq!(got.header("retry-after"), None, "{got:?}");
    assert_eq!(
        server
            .json("POST", "/brokers", new_incarnation)
            .await
            .status,
        200
    );
}

#[tokio::test]
async fn request_body_is_limited_to_one_mebibyte() {
    let server = TestServer::new();
    let padded = |bytes: usize| format!("{{{}}}", " ".repeat(bytes - 2));
    let at_limit = server.json("POST", "/topics", &padded(1024 * 1024)).await;
    at_limit.assert_problem(422, "INVALID_REQUEST");
    let above = server
        .json("POST", "/topics", &padded(1024 * 1024 + 1))
        .await;
    above.assert_problem(413, "BODY_TOO_LARGE");
}

#[tokio::test]
async fn unsupported_content_encoding_is_rejected() {
    let server = TestServer::new();
    server.member.broker(101);
    let topic = r#"{"topicName":"a","numPartitions":1,"replicationFactor":1}"#;
    let send = |encoding| {
        let headers = [
            ("content-encoding", encoding),
            ("content-type", "application/json"),
        ];
        server.send(request_with("POST", "/topics", topic, &headers))
    };
    for encoding in ["gzip", "br, gzip"] {
        let rejected = send(encoding).await;
        rejected.assert_problem(415, "UNSUPPORTED_MEDIA_TYPE");
        let problem = rejected.json();
        assert_eq!(problem["field"], "Content-Encoding");
        assert!(problem["detail"].as_str().unwrap().contains(encoding));
    }
    assert_eq!(send("identity").await.status, 200);
}

#[tokio::test]
async fn response_bodies_end_with_one_newline() {
    let server = TestServer::new();
    for path in [
        "/controller",
        "/cluster",
        "/nope",
        "//",
        "//openapi.json",
        "//metrics",
    ] {
        let text = server.get(path).await.text;
        assert!(
            text.ends_with('\n') && !text.ends_with("\n\n"),
            "{path}: {text:?}"
        );
    }
}

#[tokio::test]
async fn wrong_method_returns_405_with_allow_header() {
    let server = TestServer::new();
    for (method, path, allowed) in [
        ("PUT", "/topics", "GET,HEAD,POST"),
        ("POST", "/controller", "GET,HEAD"),
        ("GET", "/quorum:initialize", "POST"),
        ("OPTIONS", "/brokers", "GET,HEAD,POST"),
        ("TRACE", "//livez", "GET,HEAD"),
    ] {
        let got = server.send(request(method, path, "")).await;
        got.assert_problem(405, "METHOD_NOT_ALLOWED");
        let mut methods: Vec<&str> = got.header("allow").unwrap().split(',').collect();
        methods.sort_unstable();
        assert_eq!(methods.join(","), allowed, "{method} {path}");
    }
}

/// An error constructor and the code that it should map to.
type ErrorCase<E> = (fn() -> E, Code);

/// Errors that originate in the node rather than the replica.
fn node_errors() -> Vec<ErrorCase<HandleError>> {
    vec![
        (
            || HandleError::NotController {
                leader: None,
                url: None,
            },
            Code::NoLeader,
        ),
        (not_controller, Code::NotController),
        (|| HandleError::NotReady, Code::NotReady),
        (
            || HandleError::Compacted {
                wanted: LogIndex(1),
                detail: "no".to_owned(),
            },
            Code::Compacted,
        ),
        (
            || HandleError::Internal("broken".to_owned()),
            Code::Internal,
        ),
    ]
}

fn errors() -> Vec<ErrorCase<RequestError>> {
    vec![
        (|| RequestError::LeaderChanged, Code::LeaderChanged),
        (|| RequestError::NoQuorum, Code::NoQuorum),
        (|| RequestError::Uninitialized, Code::Uninitialized),
        (|| RequestError::Stopping, Code::Stopping),
        (|| RequestError::Overloaded, Code::Overloaded),
        (|| RequestError::NoSpace, Code::NoSpace),
        (|| RequestError::OutcomeUnknown, Code::OutcomeUnknown),
        (|| RequestError::Transferring, Code::Unavailable),
        (
            || RequestError::NotApplied {
                wanted: LogIndex(2),
                applied: LogIndex(1),
            },
            Code::ReadTimeout,
        ),
        (
            || RequestError::Conflict("not empty".to_owned()),
            Code::Conflict,
        ),
        (
            || RequestError::Invalid("not a voter".to_owned()),
            Code::InvalidRequest,
        ),
        (
            || RequestError::Unavailable("voter 2 is silent".to_owned()),
            Code::Unavailable,
        ),
        (
            || RequestError::TooLarge {
                size_bytes: 2,
                limit_bytes: 1,
            },
            Code::BodyTooLarge,
        ),
        (
            || {
                let code = RejectionCode::StaleBrokerEpoch;
                RequestError::Rejected(Rejection::new(code, "brokerEpoch", 1, "it is 2"))
            },
            Code::StaleBrokerEpoch,
        ),
    ]
}

/// Errors that are specific to admin requests.
fn admin_errors() -> Vec<ErrorCase<RequestError>> {
    vec![
        (
            || RequestError::StaleTerm { actual: Term(9) },
            Code::StaleTerm,
        ),
        (
            || RequestError::StaleMembership {
                actual: LogIndex(9),
            },
            Code::StaleMembership,
        ),
        (membership_changing, Code::MembershipChanging),
        (
            || RequestError::NotCaughtUp("member 4 lacks 5000 entries".to_owned()),
            Code::NotCaughtUp,
        ),
        (
            || RequestError::UnknownMember("no observer runs on this node".to_owned()),
            Code::UnknownMember,
        ),
        (
            || RequestError::Undecided("the change was not committed in time".to_owned()),
            Code::OutcomeUnknown,
        ),
    ]
}

fn membership_changing() -> RequestError {
    let voter = |id: u32| MemberId {
        node: NodeId(id),
        directory: DirectoryId::from_u128(u128::from(id)),
    };
    RequestError::MembershipChanging(Membership {
        index: LogIndex(7),
        configuration: Arc::new(Configuration::of_voters([voter(1), voter(4)])),
    })
}

fn not_controller() -> HandleError {
    let url = Some("http://localhost:8081".to_owned());
    HandleError::NotController {
        leader: Some(NodeId(2)),
        url,
    }
}

/// Requests that make a fallible call to the member.
const FALLIBLE_REQUESTS: &str = r#"
POST /topics {"topicName":"a","numPartitions":1,"replicationFactor":1}
DELETE /topics/a
GET /topics
POST /brokers {"id":1,"host":"a","port":1}
POST /heartbeat/1
GET /quorum?consistency=linearizable
POST /quorum/leader:transfer
POST /quorum/snapshots
GET /quorum/snapshots/latest
PUT /quorum/voters {"voters":[{"id":1,"directoryId":"00000000-0000-4000-8000-000000000001"}],"expectedMembershipIndex":1}
POST /quorum/observers {"id":4,"directoryId":"00000000-0000-4000-8000-000000000004","expectedMembershipIndex":1}
DELETE /quorum/observers/4?expectedMembershipIndex=1
GET /state-hash
"#;

#[tokio::test]
async fn each_backend_error_maps_to_the_same_response_on_every_route() {
    let server = TestServer::new();
    for (error, code) in errors().into_iter().chain(admin_errors()) {
        server.member.fail_with(error);
        check_every_route(&server, code).await;
    }
    for (error, code) in node_errors() {
        server.member.fail_with(error);
        check_every_route(&server, code).await;
    }
}

async fn check_every_route(server: &TestServer, code: Code) {
    for request in FALLIBLE_REQUESTS.trim().lines() {
        let (method, path, body) = split_request(request);
        let got = server.json(method, path, body).await;
        let row = code.row();
        let problem = got.assert_problem(row.status.as_u16(), row.name);
        let flags = (problem.retriable, problem.outcome_unknown);
        assert_eq!(
            flags,
            (row.retriable, row.outcome_unknown),
            "{request} {code}"
        );
        let leader = (code == Code::NotController).then_some("2");
        assert_eq!(
            got.header("x-controller-leader"),
            leader,
            "{request} {code}"
        );
        let is_transient = row.retriable && row.status == 409;
        let retry_after = (is_transient || matches!(row.status.as_u16(), 429 | 503)).then_some("1");
        assert_eq!(got.header("retry-after"), retry_after, "{request} {code}");
    }
}

#[tokio::test]
async fn not_controller_error_includes_leader_id_and_url() {
    let server = TestServer::new();
    server.member.fail_with(not_controller);
    let problem = server
        .json("POST", "/brokers", r#"{"id":1,"host":"a","port":1}"#)
        .await
        .json();
    assert_eq!(
        (&problem["leaderId"], &problem["leaderUrl"]),
        (
            &serde_json::json!(2),
            &serde_json::json!("http://localhost:8081"),
        )
    );
}

#[tokio::test]
async fn membership_conflict_reports_the_current_state() {
    let server = TestServer::new();
    let path = "/quorum/observers/4?expectedMembershipIndex=1";
    server.member.fail_with(membership_changing);
    let problem = server.json("DELETE", path, "").await.json();
    let voter = |id: u32| serde_json::json!({"id": id, "directoryId": uuid::Uuid::from_u128(u128::from(id))});
    let target =
        serde_json::json!({"membershipIndex": 7, "voters": [voter(1), voter(4)], "observers": []});
    assert_eq!(problem["target"], target, "{problem}");
    server.member.fail_with(|| RequestError::StaleMembership {
        actual: LogIndex(9),
    });
    let problem = server.json("DELETE", path, "").await.json();
    assert_eq!(problem["membershipIndex"], 9, "{problem}");
    assert_eq!(problem["field"], "expectedMembershipIndex", "{problem}");
    assert_eq!(problem.get("target"), None);
}

#[tokio::test]
async fn local_reads_succeed_without_a_quorum() {
    let server = TestServer::new();
    let rejected = Arc::new(Mutex::new(0));
    let counted = Arc::clone(&rejected);
    server.member.fail_with(move || {
        *counted.lock().unwrap() += 1;
        RequestError::NoQuorum
    });
    for path in [
        "/controller",
        "/quorum",
        "/quorum/events",
        "/quorum/health",
        "//readyz",
        "//metrics",
    ] {
        assert_eq!(server.get(path).await.status, 200, "{path}");
    }
    assert_eq!(*rejected.lock().unwrap(), 0);
}
