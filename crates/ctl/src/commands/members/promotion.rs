//! `quorum add --voter`: adds a node as an observer, waits until it can vote, and promotes it.
//!
//! Every step is chosen from the quorum's current state, so an interrupted run can be repeated.

use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use dmq_api::client::ClientError;
use dmq_api::rest::membership::{Membership, ObserverRequest, VotersRequest};
use dmq_api::rest::quorum::{MemberResponse, QuorumResponse, VoterBody};
use dmq_settings::quorum::MemberState as State;
use futures::future::join_all;

use super::{body, current_view, voters_without};
use crate::commands::quorum::state;
use crate::connect::Connection;
use crate::output::print_stderr;

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Minimum interval between progress notes.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);
/// Time allowed for a snapshot transfer, whose progress the controller does not report.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_mins(10);
/// Rejections that go away once the members have caught up or another change has finished.
const TRANSIENT: [&str; 3] = ["NOT_CAUGHT_UP", "STALE_MEMBERSHIP", "MEMBERSHIP_CHANGING"];

#[derive(Debug, PartialEq, Eq)]
enum Step {
    AddObserver,
    Wait(Obstacle),
    Promote,
    Done,
}

/// Why the node cannot be promoted yet.
#[derive(Debug, PartialEq, Eq)]
enum Obstacle {
    /// Node `on` has no peer address for node `of`.
    NoAddress {
        on: u32,
        of: u32,
    },
    /// This node has not reported a membership that includes the observer.
    Unaware(u32),
    Snapshot,
    Lag(u64),
    /// The controller does not accept the change yet, for this reason.
    Controller(String),
}

impl Obstacle {
    fn cause(&self) -> String {
        match self {
            Self::NoAddress { on, of } => format!("node {on} has no address for node {of}"),
            Self::Unaware(node) => format!("node {node} has not reported the new membership"),
            Self::Snapshot => "it is receiving a snapshot".to_owned(),
            Self::Lag(lag) => format!("it is {lag} entries behind"),
            Self::Controller(reason) => reason.clone(),
        }
    }

    fn advice(&self) -> String {
        match self {
            Self::NoAddress { on, of } => format!(
                "Check that `dmq.kraft.cluster.nodes` on the new node lists a running member, \
                 or add node {of} to \
                 `dmq.kraft.cluster.nodes` on node {on}"
            ),
            Self::Snapshot | Self::Lag(_) => {
                "Check its log, that its peer port is reachable at the address that `dmqctl \
                 quorum members -o wide` shows, and that no other node runs with its ID"
                    .to_owned()
            }
            Self::Unaware(_) | Self::Controller(_) => {
                "Check the members with `dmqctl quorum members`".to_owned()
            }
        }
    }
}

/// Makes `node`, which serves REST at `url`, a voter in place of any voter with the same ID. Fails
/// after `timeout` without progress.
pub(super) async fn run(
    connection: &Connection,
    url: &str,
    node: VoterBody,
    timeout: Duration,
) -> anyhow::Result<Membership> {
    let id = node.id;
    let (mut progressed, mut reported) = (Instant::now(), Instant::now());
    let (mut least_lag, mut was_snapshot) = (u64::MAX, false);
    loop {
        let seen = current_view(connection).await?;
        let view = connection.controller_view(&seen).await.unwrap_or(seen);
        let step = match next_step(&view, node) {
            Step::Promote => {
                let missing = missing_address(connection, &view, url, node).await;
                missing.map_or(Step::Promote, Step::Wait)
            }
            step => step,
        };
        let obstacle = match step {
            Step::Done => return Ok(membership(&view)),
            Step::Wait(obstacle) => obstacle,
            Step::AddObserver => match add_observer(connection, &view, node).await {
                Ok(_) => {
                    print_stderr(&format!("Added node {id} as an observer."));
                    tokio::time::sleep(POLL_INTERVAL).await;
                    progressed = Instant::now();
                    continue;
                }
                Err(error) => transient(error)?,
            },
            Step::Promote => match promote(connection, &view, node).await {
                Ok(done) => return Ok(done),
                Err(error) => transient(error)
                    .with_context(|| format!("failed to promote observer {id} to a voter"))?,
            },
        };
        let is_snapshot = obstacle == Obstacle::Snapshot;
        if let Obstacle::Lag(lag) = obstacle
            && lag < least_lag
        {
            (least_lag, progressed) = (lag, Instant::now());
        } else if was_snapshot && !is_snapshot {
            progressed = Instant::now();
        }
        was_snapshot = is_snapshot;
        let limit = if is_snapshot {
            timeout.max(SNAPSHOT_TIMEOUT)
        } else {
            timeout
        };
        if progressed.elapsed() >= limit {
            bail!(stalled(&view, node, &obstacle, limit));
        }
        if reported.elapsed() >= REPORT_INTERVAL {
            print_stderr(&format!("Waiting for node {id}: {}.", obstacle.cause()));
            reported = Instant::now();
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Chooses the next step. If `view` is not the controller's, it has no lag, and the controller's
/// response to the promotion decides.
fn next_step(view: &QuorumResponse, node: VoterBody) -> Step {
    if view.outgoing_voters.is_some() || view.membership_index != view.committed_membership_index {
        let reason = "a membership change is in progress".to_owned();
        return Step::Wait(Obstacle::Controller(reason));
    }
    if find(&view.voters, node).is_some() {
        return Step::Done;
    }
    let Some(observer) = find(&view.observers, node) else {
        return Step::AddObserver;
    };
    if observer.peer_address.is_none() {
        let (on, of) = (view.node_id, node.id);
        Step::Wait(Obstacle::NoAddress { on, of })
    } else if observer.receiving_snapshot == Some(true)
        && state(view, observer) != Some(State::Down)
    {
        Step::Wait(Obstacle::Snapshot)
    } else if observer.caught_up == Some(false) {
        Step::Wait(Obstacle::Lag(observer.lag.unwrap_or_default()))
    } else {
        Step::Promote
    }
}

/// Checks that the observer and the voters have each other's addresses. Otherwise, the quorum would
/// work only until its controller fails. Voters that are down learn the address when they return.
async fn missing_address(
    connection: &Connection,
    view: &QuorumResponse,
    url: &str,
    node: VoterBody,
) -> Option<Obstacle> {
    let own: Option<QuorumResponse> = connection.ask(Some(&url.to_owned()), "/quorum").await;
    let Some(own) = own.filter(|own| find(&own.observers, node).is_some()) else {
        return Some(Obstacle::Unaware(node.id));
    };
    if let Some(voter) = own.voters.iter().find(|voter| voter.peer_address.is_none()) {
        let (on, of) = (node.id, voter.id);
        return Some(Obstacle::NoAddress { on, of });
    }
    let check = async |voter: &MemberResponse| {
        let theirs: QuorumResponse = connection.ask_member(voter, "/quorum").await?;
        let (on, of) = (voter.id, node.id);
        match find(&theirs.observers, node) {
            Some(known) if known.peer_address.is_some() => None,
            Some(_) => Some(Obstacle::NoAddress { on, of }),
            None => (state(view, voter) == Some(State::Up)).then_some(Obstacle::Unaware(on)),
        }
    };
    let others = view.voters.iter().filter(|voter| voter.id != node.id);
    let obstacles = join_all(others.map(check)).await;
    obstacles.into_iter().flatten().next()
}

pub(super) async fn add_observer(
    connection: &Connection,
    view: &QuorumResponse,
    node: VoterBody,
) -> Result<Membership, ClientError> {
    let request = ObserverRequest {
        id: Some(node.id),
        directory_id: Some(node.directory_id),
        expected_membership_index: Some(view.committed_membership_index),
    };
    Ok(connection.client.add_observer(&request).await?.body)
}

async fn promote(
    connection: &Connection,
    view: &QuorumResponse,
    node: VoterBody,
) -> Result<Membership, ClientError> {
    let mut voters = voters_without(view, node.id);
    voters.push(node);
    let request = VotersRequest {
        voters: Some(voters),
        expected_membership_index: Some(view.committed_membership_index),
    };
    Ok(connection.client.change_voters(&request).await?.body)
}

/// Turns a rejection that is worth retrying into an obstacle, and returns any other error.
fn transient(error: ClientError) -> Result<Obstacle, ClientError> {
    match error.problem() {
        Some(problem) if TRANSIENT.contains(&problem.code.as_str()) => {
            Ok(Obstacle::Controller(error.to_string()))
        }
        _ => Err(error),
    }
}

fn stalled(view: &QuorumResponse, node: VoterBody, obstacle: &Obstacle, limit: Duration) -> String {
    let (id, seconds) = (node.id, limit.as_secs());
    let (cause, advice) = (obstacle.cause(), obstacle.advice());
    let text = format!(
        "node {id} made no progress for {seconds} s: {cause}. {advice}. Then run this command again"
    );
    match find(&view.observers, node) {
        Some(_) => format!(
            "{text}. The node remains an observer; to remove it, run `dmqctl quorum remove {id}`"
        ),
        None => text,
    }
}

fn find(members: &[MemberResponse], node: VoterBody) -> Option<&MemberResponse> {
    members.iter().find(|member| body(member) == node)
}

fn membership(view: &QuorumResponse) -> Membership {
    Membership {
        membership_index: view.membership_index,
        voters: view.voters.iter().map(body).collect(),
        observers: view.observers.iter().map(body).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn promotion_waits_for_an_address_and_for_catch_up() {
        let mut view = crate::commands::quorum::tests::view();
        let mut new = view.voters[0].clone();
        new.id = 2;
        let node = body(&new);
        assert_eq!(next_step(&view, node), Step::AddObserver);
        (new.caught_up, new.lag, new.last_contact_ms) = (Some(false), Some(8), Some(0));
        view.observers.push(new.clone());
        let no_address = Obstacle::NoAddress { on: 1, of: 2 };
        assert_eq!(next_step(&view, node), Step::Wait(no_address));
        view.observers[0].peer_address = Some("node:9093".to_owned());
        view.observers[0].receiving_snapshot = Some(true);
        assert_eq!(next_step(&view, node), Step::Wait(Obstacle::Snapshot));
        // A node that is down does not get the time allowed for a snapshot.
        view.observers[0].last_contact_ms = None;
        assert_eq!(next_step(&view, node), Step::Wait(Obstacle::Lag(8)));
        view.observers[0].caught_up = Some(true);
        assert_eq!(next_step(&view, node), Step::Promote);
        view.observers.clear();
        view.voters.push(new);
        view.membership_index += 1;
        assert!(matches!(next_step(&view, node), Step::Wait(_)));
        view.committed_membership_index += 1;
        assert_eq!(next_step(&view, node), Step::Done);
    }
}
