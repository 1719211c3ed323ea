//! Tests the restart probes. In particular, a deposed controller must not report a restart as safe.

use std::sync::Arc;

use dmq_metadata::{LogIndex, Term};
use dmq_raft::Role;
use dmq_replica::RequestError;
use dmq_runtime::handle::HandleError;
use dmq_runtime::status::{PublishedStatus, healthy_voters};
use serde_json::json;

use super::fake::{TestServer, member};

const PROBE: &str = "/quorum/probe/pre-restart?nodeId=3";

/// Changes the status while the probe waits for its read.
fn on_next_read(server: &TestServer, edit: impl FnOnce(&mut PublishedStatus) + Send + 'static) {
    let status = server.status.clone();
    *server.member.during_read.lock().unwrap() = Some(Box::new(move || {
        status.send_modify(|status| edit(Arc::make_mut(status)));
    }));
}

#[tokio::test]
async fn pre_restart_probe_fails_without_a_majority() {
    let server = TestServer::new();
    server.get(PROBE).await.json();
    let reads = server.member.reads.lock().unwrap().clone();
    assert_eq!(reads.len(), 1);
    assert!(reads[0].linearizable);
    server.member.fail_with(|| RequestError::NoQuorum);
    server.get(PROBE).await.assert_problem(503, "NO_QUORUM");
}

/// The status is only published ten times a second, so under constant writes it always trails the
/// controller's commit index.
#[tokio::test]
async fn post_restart_probe_succeeds_under_constant_writes() {
    let server = TestServer::new();
    server.publish(|status| status.applied.index = LogIndex(0));
    let probe = "/quorum/probe/post-restart?index=1";
    let response = server.get(probe).await.json();
    assert_eq!(
        (&response["caughtUp"], &response["appliedIndex"]),
        (&json!(true), &json!(1))
    );
    let reads = server.member.reads.lock().unwrap().clone();
    assert_eq!(reads[0].min_index, Some(LogIndex(1)));
    assert!(!reads[0].linearizable, "the probe should use a local read");
    server.member.fail_with(|| HandleError::NotReady);
    assert_eq!(server.get(probe).await.json()["caughtUp"], json!(false));
}

#[tokio::test]
async fn not_found_error_is_retriable_if_the_node_may_be_stale() {
    let server = TestServer::new();
    let paths = ["/topics/new", "/topics/orders/partitions/99", "/brokers/99"];
    let leader = server.status.borrow().leader;
    let cases = [
        (true, leader, false),
        (false, leader, true),
        (true, None, true),
    ];
    for (ready, leader, retriable) in cases {
        server.publish(|status| (status.ready, status.leader) = (ready, leader));
        for path in paths {
            let response = server.get(path).await;
            assert_eq!(response.status, 404, "{path}");
            assert_eq!(response.json()["retriable"], retriable, "{path}");
            assert_eq!(
                response.headers.contains_key("retry-after"),
                retriable,
                "{path}"
            );
        }
    }
}

#[tokio::test]
async fn pre_restart_probe_explains_why_each_voter_is_unavailable() {
    let server = TestServer::new();
    server.status.send_modify(|status| {
        let mut peers = Arc::make_mut(status).peers.iter_mut();
        let voter = peers.find(|peer| peer.member == member(2)).unwrap();
        voter.silent_ticks = 520;
    });
    let verdict = server.get(PROBE).await.json();
    assert_eq!(verdict["safe"], false, "{verdict}");
    assert_eq!(
        verdict["reason"],
        "only 1 of 3 voters would be up and caught up, but 2 are required; voter 2 has been \
         unresponsive for 5200 ms"
    );
}

/// A new controller measures time since last contact from its election, and a short log keeps the
/// lag small, so neither reveals a dead voter.
#[tokio::test]
async fn voter_that_died_before_the_election_is_not_caught_up() {
    let server = TestServer::new();
    server.publish(|status| {
        (status.peers[1].silent_ticks, status.peers[1].matched) = (1, LogIndex(0));
    });
    let verdict = server
        .get("/quorum/probe/pre-restart?nodeId=2")
        .await
        .json();
    assert_eq!(
        verdict["reason"],
        "only 1 of 3 voters would be up and caught up, but 2 are required; voter 3 has not \
         acknowledged any entries yet"
    );
    assert_eq!(healthy_voters(&server.status.borrow()), 2);
    let cluster = server.get("/cluster").await.json();
    assert_eq!(cluster["activeMetadataNodes"][2]["healthy"], false);
}

#[tokio::test]
async fn joint_consensus_requires_a_majority_in_both_voter_sets() {
    let server = TestServer::new();
    server.publish(|status| {
        // The old set is {1, 2, 3} and the new set is {1, 2}. Node 3 has never responded.
        let members = Arc::make_mut(&mut status.configuration.1);
        members.outgoing = members.voters.clone();
        members.voters.remove(&member(3));
    });
    let of = |node: u32| format!("/quorum/probe/pre-restart?nodeId={node}");
    let verdict = server.get(&of(3)).await.json();
    assert_eq!(verdict["safe"], true, "{verdict}");
    let verdict = server.get(&of(2)).await.json();
    assert_eq!(
        verdict["reason"],
        "only 1 of 2 voters would be up and caught up, but 2 are required"
    );
    server.publish(|status| {
        let members = Arc::make_mut(&mut status.configuration.1);
        members.voters.remove(&member(2));
    });
    let verdict = server.get(&of(2)).await.json();
    assert_eq!(
        verdict["reason"],
        "only 1 of 3 outgoing voters would be up and caught up, but 2 are required; voter 3 has \
         not responded to this controller yet"
    );
}

#[tokio::test]
async fn linearizable_quorum_read_fails_if_the_leader_changes() {
    const QUORUM: &str = "/quorum?consistency=linearizable";
    let server = TestServer::new();
    assert!(server.get(QUORUM).await.json()["leaderId"].is_number());
    on_next_read(&server, |status| status.term = Term(8));
    server
        .get(QUORUM)
        .await
        .assert_problem(503, "LEADER_CHANGED");
    on_next_read(&server, |status| {
        status.role = Role::Follower;
        status.leader = None;
    });
    server
        .get(QUORUM)
        .await
        .assert_problem(503, "LEADER_CHANGED");
}

#[tokio::test]
async fn pre_restart_probe_fails_if_the_controller_is_deposed() {
    let server = TestServer::new();
    on_next_read(&server, |status| {
        status.role = Role::Follower;
        status.leader = Some(member(2));
    });
    server
        .get(PROBE)
        .await
        .assert_problem(503, "NOT_CONTROLLER");
    let server = TestServer::new();
    on_next_read(&server, |status| status.term = Term(8));
    server
        .get(PROBE)
        .await
        .assert_problem(503, "LEADER_CHANGED");
}
