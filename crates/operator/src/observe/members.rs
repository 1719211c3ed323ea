//! Queries each node's state and determines the leader. Queries run concurrently, so an
//! unresponsive node adds little delay to a reconcile.

use std::collections::BTreeMap;

use dmq_api::rest::controller::NodeState;
use dmq_api::rest::quorum::QuorumResponse;
use dmq_crd::names;
use futures::StreamExt as _;
use futures::future::{OptionFuture, join_all};
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep_until};

use crate::member_client::MemberClient;
use crate::observed::{Leader, Member};

/// Number of followers to query for the leader when the operator cannot reach it directly.
const FOLLOWERS: usize = 2;

/// A pod that has an IP address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    pub ordinal: i32,
    /// The node's REST URL.
    pub url: String,
    /// Whether the pod is Ready, which means that its IP has not been reassigned.
    pub ready: bool,
}

/// The combined responses of the nodes.
#[derive(Debug, Default)]
pub struct Responses {
    /// Keyed by ordinal. Nodes that did not respond are omitted.
    pub members: BTreeMap<i32, Member>,
    /// The leader with the highest term that a majority has confirmed.
    pub leader: Option<Leader>,
    /// Pods whose IP is served by a different node, by ordinal, with a description of that node.
    pub foreign_nodes: BTreeMap<i32, String>,
}

#[derive(Clone, Copy, Debug)]
pub struct QueryOptions<'a> {
    /// The expected cluster ID, once the identity ConfigMap exists.
    pub cluster_id: Option<&'a str>,
    /// Whether to also ask the controller if each voter can be stopped safely.
    pub may_restart: bool,
    /// Whether to also ask the controller for the topic policies.
    pub needs_policies: bool,
}

pub async fn query_all(
    client: &MemberClient,
    targets: &[Target],
    options: QueryOptions<'_>,
) -> Responses {
    let mut responses = first_round(client, targets, options.cluster_id).await;
    let has_reached_leader = responses.leader.is_some();
    if !has_reached_leader {
        responses.leader = leader_of_followers(client, targets, &responses.members).await;
    }
    let options = QueryOptions {
        may_restart: options.may_restart && has_reached_leader,
        ..options
    };
    if let Some(leader) = &mut responses.leader {
        second_round(client, targets, leader, &mut responses.members, options).await;
    }
    responses
}

/// Queries every node's state, and confirms the leadership of each node that claims it.
async fn first_round(
    client: &MemberClient,
    targets: &[Target],
    cluster_id: Option<&str>,
) -> Responses {
    let mut responses = Responses::default();
    let mut pending: FuturesUnordered<_> =
        targets.iter().map(|target| state(client, target)).collect();
    let mut confirming = FuturesUnordered::new();
    let mut deadline = Instant::now() + 2 * client.request_timeout;
    while !(pending.is_empty() && confirming.is_empty()) {
        tokio::select! {
            Some((target, member)) = pending.next(), if !pending.is_empty() => {
                let Some(member) = member else { continue };
                if let Some(message) = foreign_node(target, &member.quorum, cluster_id) {
                    responses.foreign_nodes.insert(target.ordinal, message);
                    continue;
                }
                if member.quorum.state == NodeState::Leader {
                    confirming.push(confirm(client, target));
                }
                responses.members.insert(target.ordinal, member);
            }
            Some(confirmed) = confirming.next(), if !confirming.is_empty() => {
                let Some(quorum) = confirmed else { continue };
                deadline = deadline.min(Instant::now() + client.grace);
                responses.leader = Some(later(responses.leader.take(), leader(quorum)));
            }
            () = sleep_until(deadline) => break,
        }
    }
    responses
}

async fn state<'a>(client: &MemberClient, target: &'a Target) -> (&'a Target, Option<Member>) {
    let pending = tokio::try_join!(client.quorum(&target.url), client.controller(&target.url));
    let member = pending
        .inspect_err(|error| tracing::debug!(url = target.url, %error, "node did not respond"))
        .ok();
    let member = member.map(|(quorum, controller)| Member {
        quorum,
        version: controller.version,
        post_restart: None,
    });
    (target, member)
}

/// Detects a response from the wrong node. Kubernetes may reassign a dead pod's IP to another pod,
/// even to a member of another quorum.
fn foreign_node(
    target: &Target,
    quorum: &QuorumResponse,
    cluster_id: Option<&str>,
) -> Option<String> {
    let is_of_cluster = target.ready || cluster_id.is_none_or(|id| id == quorum.cluster_id);
    if quorum.node_id == names::node_id(target.ordinal) && is_of_cluster {
        return None;
    }
    Some(format!(
        "a different node (node {} of DMQ cluster {}) is responding at this pod's last known \
         address, {}",
        quorum.node_id, quorum.cluster_id, target.url
    ))
}

/// Finds the leader through its followers when the operator cannot reach it directly. A majority
/// still confirms the result, but followers do not know the replication progress of other nodes, so
/// it is never used to justify a restart.
async fn leader_of_followers(
    client: &MemberClient,
    targets: &[Target],
    members: &BTreeMap<i32, Member>,
) -> Option<Leader> {
    let mut followers: Vec<(u64, &Target)> = members
        .iter()
        .filter(|(_, member)| member.quorum.leader_id.is_some())
        .filter_map(|(ordinal, member)| {
            let target = targets.iter().find(|target| target.ordinal == *ordinal)?;
            Some((member.quorum.term, target))
        })
        .collect();
    followers.sort_by_key(|(term, target)| (std::cmp::Reverse(*term), target.ordinal));
    let pending = followers
        .into_iter()
        .take(FOLLOWERS)
        .map(|(_, target)| client.confirmed_quorum(&target.url));
    let responses = join_all(pending).await.into_iter().filter_map(Result::ok);
    responses
        .filter_map(reported_leader)
        .max_by_key(|leader| leader.term)
}

/// Rewrites a follower's response as if it came from the leader that it reports.
fn reported_leader(mut quorum: QuorumResponse) -> Option<Leader> {
    let id = quorum.leader_id?;
    // During a membership change, the leader may be an outgoing voter.
    let leaving = quorum.outgoing_voters.iter().flatten();
    let mut voters = quorum.voters.iter().chain(leaving);
    let directory_id = voters.find(|voter| voter.id == id)?.directory_id;
    quorum.node_id = id;
    quorum.directory_id = directory_id;
    quorum.state = NodeState::Leader;
    Some(leader(quorum))
}

/// Confirms leadership with a linearizable read, which fails on a leader that has lost its
/// majority.
async fn confirm(client: &MemberClient, target: &Target) -> Option<QuorumResponse> {
    let confirmed = client.confirmed_quorum(&target.url).await;
    let quorum = confirmed
        .inspect_err(
            |error| tracing::debug!(url = target.url, %error, "failed to confirm leadership"),
        )
        .ok()?;
    (quorum.state == NodeState::Leader && quorum.leader_id == Some(quorum.node_id))
        .then_some(quorum)
}

/// Builds a `Leader` from the leader's own response.
fn leader(quorum: QuorumResponse) -> Leader {
    Leader {
        id: quorum.node_id,
        term: quorum.term,
        quorum,
        features: None,
        brokers: None,
        health: None,
        topic_policies: None,
        pre_restart: BTreeMap::new(),
    }
}

fn later(known: Option<Leader>, next: Leader) -> Leader {
    match known {
        Some(known) if known.term > next.term => known,
        _ => next,
    }
}

/// Runs the queries that need a known leader: which members have caught up, and which can be
/// stopped.
async fn second_round(
    client: &MemberClient,
    targets: &[Target],
    leader: &mut Leader,
    members: &mut BTreeMap<i32, Member>,
    options: QueryOptions<'_>,
) {
    let url_of = |ordinal: i32| {
        targets
            .iter()
            .find(|target| target.ordinal == ordinal)
            .map_or("", |target| target.url.as_str())
    };
    let index = leader.quorum.commit_index;
    // Skip non-members. They never catch up, so each probe would wait until it timed out.
    let is_member = |ordinal: &&i32| leader.has_member(names::node_id(**ordinal));
    let pending = members.keys().filter(is_member);
    let caught_up = join_all(pending.map(|&ordinal| async move {
        let response = client.post_restart(url_of(ordinal), index).await;
        (ordinal, response.ok())
    }));
    let leader_url = url_of(leader.ordinal());
    let voters = leader.quorum.voters.iter().map(|voter| voter.id);
    let pending: Vec<u32> = voters.filter(|_| options.may_restart).collect();
    let stoppable = join_all(pending.into_iter().map(|id| async move {
        let response = client.pre_restart(leader_url, id).await;
        (id, response.ok())
    }));
    let responses = members.contains_key(&leader.ordinal());
    let features = OptionFuture::from(responses.then(|| client.features(leader_url)));
    let brokers = OptionFuture::from(responses.then(|| client.broker_health(leader_url)));
    let health = OptionFuture::from(responses.then(|| Box::pin(client.health(leader_url))));
    let reads_policies = responses && options.needs_policies;
    let policies = reads_policies.then(|| Box::pin(client.topic_policies(leader_url)));
    let policies = OptionFuture::from(policies);
    let (caught_up, stoppable, features, brokers, health, policies) =
        tokio::join!(caught_up, stoppable, features, brokers, health, policies);
    leader.topic_policies = policies.and_then(Result::ok).map(|list| list.policies);
    leader.health = health.and_then(Result::ok);
    leader.brokers = brokers.and_then(Result::ok);
    leader.features = features.and_then(Result::ok);
    for (ordinal, response) in caught_up {
        if let Some(member) = members.get_mut(&ordinal) {
            member.post_restart = response;
        }
    }
    leader.pre_restart = stoppable
        .into_iter()
        .filter_map(|(id, response)| Some((id, response?)))
        .collect();
}

#[cfg(test)]
mod tests;
