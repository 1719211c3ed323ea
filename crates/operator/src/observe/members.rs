//! Asks the nodes for their own state, and finds out which one leads. All are asked at the same time, and a silent node delays a
//! pass only a little.

use std::collections::BTreeMap;
use std::time::Duration;

use dmq_api::rest::controller::NodeState;
use dmq_api::rest::quorum::QuorumResponse;
use dmq_crd::names;
use futures::StreamExt as _;
use futures::future::{OptionFuture, join_all};
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep_until};

use crate::nodes::{ASK_TIMEOUT, Nodes};
use crate::observed::{Leader, Member};

/// Time for the other nodes to answer after a leader is confirmed. It is short, because users want to see a new leader soon.
const GRACE: Duration = Duration::from_millis(500);
/// Number of followers that are asked for the leader if the operator cannot reach the leader itself.
const FOLLOWERS: usize = 2;

/// A pod that has an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// Ordinal of the pod.
    pub ordinal: i32,
    /// REST address of its node.
    pub url: String,
    /// The pod is Ready, so the address is still its own.
    pub ready: bool,
}

/// The answers of the nodes.
#[derive(Debug, Default)]
pub struct Answers {
    /// By ordinal. A node that did not answer is absent.
    pub members: BTreeMap<i32, Member>,
    /// The leader of the highest term that a majority confirmed.
    pub leader: Option<Leader>,
    /// Pods at whose address another node answers, by ordinal, with a sentence about that node.
    pub foreign_nodes: BTreeMap<i32, String>,
}

/// What to ask.
#[derive(Clone, Copy, Debug)]
pub struct Question<'a> {
    /// Name of the DMQ cluster, once it is written down.
    pub cluster_id: Option<&'a str>,
    /// Also ask the controller whether each voter may be stopped.
    pub may_restart: bool,
}

/// Asks all nodes.
pub async fn ask(nodes: &Nodes, targets: &[Target], question: Question<'_>) -> Answers {
    let mut answers = first_round(nodes, targets, question.cluster_id).await;
    let has_reached_leader = answers.leader.is_some();
    if !has_reached_leader {
        answers.leader = leader_of_followers(nodes, targets, &answers.members).await;
    }
    let may_restart = question.may_restart && has_reached_leader;
    if let Some(leader) = &mut answers.leader {
        second_round(nodes, targets, leader, &mut answers.members, may_restart).await;
    }
    answers
}

/// Asks every node for its state, and each one that claims to lead for a confirmation.
async fn first_round(nodes: &Nodes, targets: &[Target], cluster_id: Option<&str>) -> Answers {
    let mut answers = Answers::default();
    let mut asked: FuturesUnordered<_> =
        targets.iter().map(|target| state(nodes, target)).collect();
    let mut confirming = FuturesUnordered::new();
    let mut ends = Instant::now() + 2 * ASK_TIMEOUT;
    while !(asked.is_empty() && confirming.is_empty()) {
        tokio::select! {
            Some((target, member)) = asked.next(), if !asked.is_empty() => {
                let Some(member) = member else { continue };
                if let Some(message) = foreign_node(target, &member.quorum, cluster_id) {
                    answers.foreign_nodes.insert(target.ordinal, message);
                    continue;
                }
                if member.quorum.state == NodeState::Leader {
                    confirming.push(confirm(nodes, target));
                }
                answers.members.insert(target.ordinal, member);
            }
            Some(confirmed) = confirming.next(), if !confirming.is_empty() => {
                let Some(quorum) = confirmed else { continue };
                ends = ends.min(Instant::now() + GRACE);
                answers.leader = Some(later(answers.leader.take(), leader(quorum)));
            }
            () = sleep_until(ends) => break,
        }
    }
    answers
}

async fn state<'a>(nodes: &Nodes, target: &'a Target) -> (&'a Target, Option<Member>) {
    let asked = tokio::try_join!(nodes.quorum(&target.url), nodes.controller(&target.url));
    let member = asked
        .inspect_err(|error| tracing::debug!(url = target.url, %error, "a node does not answer"))
        .ok();
    let member = member.map(|(quorum, controller)| Member {
        quorum,
        version: controller.version,
        post_restart: None,
    });
    (target, member)
}

/// Finds an answer from another node. Kubernetes may give the address of a pod that is down to another pod, even to a node of
/// another quorum.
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
        "node {} of DMQ cluster {} answers at {}, which was the address of this pod",
        quorum.node_id, quorum.cluster_id, target.url
    ))
}

/// The leader that followers name, if the operator cannot reach the leader itself. A majority confirms this answer too. But a
/// follower does not know the progress of the others, so no pod is restarted because of it.
async fn leader_of_followers(
    nodes: &Nodes,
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
    let asked = followers
        .into_iter()
        .take(FOLLOWERS)
        .map(|(_, target)| nodes.confirmed_quorum(&target.url));
    let answers = join_all(asked).await.into_iter().filter_map(Result::ok);
    answers.filter_map(named).max_by_key(|leader| leader.term)
}

/// The leader that a follower names, with the follower's answer changed to the one that the leader would give.
fn named(mut quorum: QuorumResponse) -> Option<Leader> {
    let id = quorum.leader_id?;
    // While the voters are being changed, the leader may be one of the old voters.
    let leaving = quorum.outgoing_voters.iter().flatten();
    let mut voters = quorum.voters.iter().chain(leaving);
    let directory_id = voters.find(|voter| voter.id == id)?.directory_id;
    quorum.node_id = id;
    quorum.directory_id = directory_id;
    quorum.state = NodeState::Leader;
    Some(leader(quorum))
}

/// Asks a leader for a confirmation. One that has lost its majority without noticing gives none.
async fn confirm(nodes: &Nodes, target: &Target) -> Option<QuorumResponse> {
    let confirmed = nodes.confirmed_quorum(&target.url).await;
    let quorum = confirmed
        .inspect_err(
            |error| tracing::debug!(url = target.url, %error, "leadership is not confirmed"),
        )
        .ok()?;
    (quorum.state == NodeState::Leader && quorum.leader_id == Some(quorum.node_id))
        .then_some(quorum)
}

/// The leader that gave this answer.
fn leader(quorum: QuorumResponse) -> Leader {
    Leader {
        id: quorum.node_id,
        term: quorum.term,
        quorum,
        features: None,
        pre_restart: BTreeMap::new(),
    }
}

fn later(known: Option<Leader>, next: Leader) -> Leader {
    match known {
        Some(known) if known.term > next.term => known,
        _ => next,
    }
}

/// Questions that need a known leader: which members have caught up with it, and which may be stopped.
async fn second_round(
    nodes: &Nodes,
    targets: &[Target],
    leader: &mut Leader,
    members: &mut BTreeMap<i32, Member>,
    may_restart: bool,
) {
    let url_of = |ordinal: i32| {
        targets
            .iter()
            .find(|target| target.ordinal == ordinal)
            .map_or("", |target| target.url.as_str())
    };
    let index = leader.quorum.commit_index;
    // The others never get there, and each question would wait for that.
    let is_member = |ordinal: &&i32| leader.has_member(names::node_id(**ordinal));
    let asked = members.keys().filter(is_member);
    let caught_up = join_all(asked.map(|&ordinal| async move {
        let answer = nodes.post_restart(url_of(ordinal), index).await;
        (ordinal, answer.ok())
    }));
    let leader_url = url_of(leader.ordinal());
    let voters = leader.quorum.voters.iter().map(|voter| voter.id);
    let asked: Vec<u32> = voters.filter(|_| may_restart).collect();
    let stoppable = join_all(asked.into_iter().map(|id| async move {
        let answer = nodes.pre_restart(leader_url, id).await;
        (id, answer.ok())
    }));
    let answers = members.contains_key(&leader.ordinal());
    let features = OptionFuture::from(answers.then(|| nodes.features(leader_url)));
    let (caught_up, stoppable, features) = tokio::join!(caught_up, stoppable, features);
    leader.features = features.and_then(Result::ok);
    for (ordinal, answer) in caught_up {
        if let Some(member) = members.get_mut(&ordinal) {
            member.post_restart = answer;
        }
    }
    leader.pre_restart = stoppable
        .into_iter()
        .filter_map(|(id, answer)| Some((id, answer?)))
        .collect();
}

#[cfg(test)]
mod tests;
