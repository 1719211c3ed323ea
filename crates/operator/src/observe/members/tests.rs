//! Tests leader discovery against healthy, unresponsive and stale fake nodes.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::routing::get;
use dmq_api::rest::quorum::{MemberResponse, PostRestartResponse, PreRestartResponse};
use serde_json::{Value, json};
use uuid::Uuid;

use super::*;
use crate::fixture::patient_client;

/// The behaviour of a fake node.
#[derive(Clone, Debug)]
struct FakeNode {
    id: u32,
    state: NodeState,
    term: u64,
    confirms: bool,
    slow: Duration,
    leader: Option<u32>,
    cluster: &'static str,
}

impl FakeNode {
    fn follower(id: u32) -> Self {
        Self {
            id,
            state: NodeState::Follower,
            term: 7,
            confirms: false,
            slow: Duration::ZERO,
            leader: None,
            cluster: "c",
        }
    }

    fn leader(id: u32, term: u64, confirms: bool) -> Self {
        Self {
            state: NodeState::Leader,
            leader: Some(id),
            term,
            confirms,
            ..Self::follower(id)
        }
    }

    fn quorum(&self) -> Value {
        let voters: Vec<Value> = (1..=3)
            .map(|id| serde_json::to_value(member(id)).unwrap())
            .collect();
        json!({
            "clusterId": self.cluster, "incarnation": "1", "nodeId": self.id, "directoryId": Uuid::nil(), "state": self.state,
            "leaderId": self.leader, "leaderUrl": null, "term": self.term,
            "commitIndex": 42, "lastIndex": 42, "durableIndex": 42, "appliedIndex": 42, "logStartIndex": 0,
            "projection": {"index": 42, "lag": 0, "healthy": true, "stopped": false},
            "membershipIndex": 1, "committedMembershipIndex": 1, "voters": voters, "observers": [],
            "maxFollowerLag": null, "maxFollowerLagTimeMs": null, "transferringTo": null,
            "ready": true, "stopping": false, "alarms": [],
            "lastTerm": 1, "security": dmq_api::rest::security::SecurityResponse::default(), "nodes": [],
        })
    }
}

fn member(id: u32) -> MemberResponse {
    MemberResponse {
        id,
        directory_id: Uuid::nil(),
        peer_address: None,
        url: None,
        matched_index: None,
        lag: None,
        last_contact_ms: None,
        last_caught_up_ms: None,
        receiving_snapshot: None,
        stopping: None,
        caught_up: None,
    }
}

async fn start(fake: FakeNode) -> Target {
    let ordinal = i32::try_from(fake.id).unwrap() - 1;
    let quorum = async |State(fake): State<Arc<FakeNode>>,
                        Query(query): Query<BTreeMap<String, String>>| {
        tokio::time::sleep(fake.slow).await;
        if query.contains_key("consistency") && !fake.confirms {
            return Err(StatusCode::SERVICE_UNAVAILABLE);
        }
        Ok(axum::Json(fake.quorum()))
    };
    let controller = async |State(fake): State<Arc<FakeNode>>| {
        axum::Json(json!({
            "isLeader": false, "leaderId": null, "leaderUrl": null, "term": fake.term, "state": fake.state,
            "nodeId": fake.id, "clusterId": "c", "incarnation": "1", "commitIndex": 42, "appliedIndex": 42,
            "projectedIndex": 42, "featureLevel": 1, "version": format!("0.1.{}", fake.id), "alarms": [],
            "controllerId": null, "controllerUrl": null, "controllerTerm": 7, "timestamp": 0,
        }))
    };
    let post = async |State(fake): State<Arc<FakeNode>>,
                      Query(query): Query<BTreeMap<String, String>>| {
        axum::Json(PostRestartResponse {
            node_id: fake.id,
            caught_up: query["index"] == "42",
            reason: None,
            applied_index: 42,
            leader_id: Some(1),
            term: 7,
        })
    };
    let pre = async |Query(query): Query<BTreeMap<String, String>>| {
        axum::Json(PreRestartResponse {
            node_id: query["nodeId"].parse().unwrap(),
            safe: true,
            reason: None,
            is_leader: false,
            successors: vec![1],
            majority: 2,
            commit_index: 42,
        })
    };
    let prefix = dmq_api::rest::PREFIX;
    let routes = Router::new()
        .route(&format!("{prefix}/quorum"), get(quorum))
        .route(&format!("{prefix}/controller"), get(controller))
        .route(&format!("{prefix}/quorum/probe/post-restart"), get(post))
        .route(&format!("{prefix}/quorum/probe/pre-restart"), get(pre))
        .with_state(Arc::new(fake));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, routes).await.unwrap() });
    Target {
        ordinal,
        url,
        ready: true,
    }
}

async fn query(fake: Vec<FakeNode>, may_restart: bool) -> Responses {
    let mut targets = Vec::new();
    for fake in fake {
        targets.push(start(fake).await);
    }
    query_targets(&targets, may_restart).await
}

async fn query_targets(targets: &[Target], may_restart: bool) -> Responses {
    let options = QueryOptions {
        cluster_id: Some("c"),
        may_restart,
        needs_policies: false,
    };
    query_all(&patient_client(), targets, options).await
}

#[tokio::test]
async fn unreachable_leader_is_discovered_through_a_follower() {
    let witness = FakeNode {
        leader: Some(1),
        confirms: true,
        ..FakeNode::follower(2)
    };
    let gone = Target {
        ordinal: 0,
        url: "http://127.0.0.1:9".to_owned(),
        ready: true,
    };
    let responses = query_targets(&[gone, start(witness).await], true).await;
    let leader = responses.leader.unwrap();
    assert_eq!((leader.id, leader.ordinal(), leader.term), (1, 0, 7));
    assert_eq!(
        (leader.quorum.node_id, leader.quorum.state),
        (1, NodeState::Leader)
    );
    assert!(
        leader.pre_restart.is_empty(),
        "a follower's report must not allow restarts"
    );
}

#[tokio::test]
async fn unconfirmed_leader_reported_by_a_follower_is_ignored() {
    let witness = FakeNode {
        leader: Some(1),
        ..FakeNode::follower(2)
    };
    assert!(query(vec![witness], false).await.leader.is_none());
}

#[tokio::test]
async fn response_from_the_wrong_node_is_ignored() {
    let mut moved = start(FakeNode::leader(2, 9, true)).await;
    moved.ordinal = 0;
    let mut foreign = start(FakeNode {
        cluster: "other",
        ..FakeNode::leader(3, 9, true)
    })
    .await;
    foreign.ready = false;
    let responses = query_targets(&[moved, foreign], false).await;
    assert!(responses.leader.is_none() && responses.members.is_empty());
    assert_eq!(
        responses.foreign_nodes.keys().copied().collect::<Vec<_>>(),
        [0, 2]
    );
    assert!(
        responses.foreign_nodes[&2].contains("DMQ cluster other"),
        "{:?}",
        responses.foreign_nodes
    );
}

#[tokio::test]
async fn confirmed_leader_with_the_highest_term_wins() {
    let responses = query(
        vec![
            FakeNode::leader(1, 9, false),
            FakeNode::leader(2, 8, true),
            FakeNode::leader(3, 7, true),
        ],
        false,
    )
    .await;
    let leader = responses.leader.unwrap();
    assert_eq!((leader.id, leader.ordinal(), leader.term), (2, 1, 8));
    assert!(leader.pre_restart.is_empty());
    assert_eq!(responses.members.len(), 3);
    assert_eq!(responses.members[&2].version, "0.1.3");
}

#[tokio::test]
async fn unconfirmed_leader_is_ignored() {
    let responses = query(
        vec![FakeNode::leader(1, 9, false), FakeNode::follower(2)],
        true,
    )
    .await;
    assert!(responses.leader.is_none());
    assert_eq!(responses.members.len(), 2);
    assert!(responses.members[&1].post_restart.is_none());
}

#[tokio::test]
async fn restart_checks_run_for_every_voter_and_responding_member() {
    let responses = query(
        vec![FakeNode::leader(1, 7, true), FakeNode::follower(2)],
        true,
    )
    .await;
    let leader = responses.leader.unwrap();
    assert_eq!(
        leader.pre_restart.keys().copied().collect::<Vec<_>>(),
        [1, 2, 3]
    );
    for member in responses.members.values() {
        assert!(member.post_restart.as_ref().unwrap().caught_up);
    }
}

#[tokio::test]
async fn unresponsive_node_does_not_block_other_responses() {
    let silent = FakeNode {
        slow: Duration::from_hours(1),
        ..FakeNode::follower(3)
    };
    let fakes = [FakeNode::leader(1, 7, true), silent];
    let targets = join_all(fakes.map(start)).await;
    let mut client = patient_client();
    client.grace = Duration::ZERO;
    let round = first_round(&client, &targets, Some("c"));
    let responses = tokio::time::timeout(client.request_timeout / 2, round).await;
    let responses = responses.expect("it waited for the silent node");
    assert_eq!(responses.members.keys().copied().collect::<Vec<_>>(), [0]);
    assert_eq!(responses.leader.unwrap().id, 1);
}
