//! The `quorum` subcommand.

use std::time::Duration;

use anyhow::Context as _;
use clap::Subcommand;
use dmq_api::rest::controller::{ControllerResponse, NodeState};
use dmq_api::rest::health::QuorumHealth;
use dmq_api::rest::quorum::{DiskResponse, MemberResponse, QuorumResponse, TransferRequest};
use dmq_api::rest::summary::Summary;
use dmq_settings::quorum as rules;
pub(crate) use dmq_settings::quorum::MemberState as State;
use futures::future::{join, join_all};
use serde::Serialize;

use crate::commands::{certificates, wait};
use crate::connect::{Access, Connection};
use crate::options::Options;
use crate::output::{Format, joined, key_values, line, or_dash, print_stderr};
use crate::table::Table;

#[derive(Subcommand)]
pub(crate) enum Command {
    #[command(flatten)]
    Connected(ConnectedCommand),
    /// Wait until a node is safe to restart, or has caught up after a restart.
    Wait(wait::Command),
}

// The subcommands that fail unless a node responds.
#[derive(Subcommand)]
pub(crate) enum ConnectedCommand {
    /// Show the controller, the term and the number of failures tolerated.
    #[command(alias = "describe")]
    Status,
    /// List members with their version, lag, disk usage and certificate expiry.
    Members,
    /// List the TLS mode, certificate and trusted CAs that each member has loaded.
    Certificates,
    /// Transfer leadership to another voter.
    Transfer {
        /// Node ID of the new controller. Defaults to the voter with the least lag.
        node: Option<u32>,
    },
    /// Take a snapshot on the controller.
    Snapshot,
    /// Add a running node as an observer or a voter. On Kubernetes, change spec.replicas instead.
    Add {
        /// REST address of the new node.
        #[arg(value_name = "URL")]
        address: String,
        /// Wait until the node has caught up, then make it a voter in place of any voter with the
        /// same ID. Safe to run again.
        #[arg(long)]
        voter: bool,
        /// With --voter, give up after this long without progress.
        #[arg(
            long,
            value_name = "DURATION",
            default_value = "30s",
            requires = "voter"
        )]
        #[arg(value_parser = crate::units::duration)]
        progress_timeout: Duration,
    },
    /// Remove an observer or a voter. On Kubernetes, change spec.replicas instead.
    Remove {
        /// Node ID of the member.
        node: u32,
    },
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Member<'a> {
    #[serde(flatten)]
    seen: &'a MemberResponse,
    role: &'static str,
    state: &'static str,
    version: Option<String>,
    disk: Option<DiskResponse>,
    certificate_expires_at: Option<i64>,
}

impl Command {
    pub(crate) async fn run(self, access: &Access, options: Options) -> anyhow::Result<()> {
        match self {
            Self::Connected(command) => {
                let connection = Connection::open(access, options).await?;
                command.run(&connection, options.output).await
            }
            Self::Wait(command) => command.run(access, options).await,
        }
    }
}

impl ConnectedCommand {
    async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        match self {
            Self::Status => {
                let (view, size) = join(best_view(connection), state_size(connection)).await;
                status(&view, size, format)
            }
            Self::Members => members(connection, &best_view(connection).await, format).await,
            Self::Certificates => {
                certificates::run(connection, &best_view(connection).await, format).await
            }
            Self::Transfer { node } => {
                let request = TransferRequest {
                    target: node,
                    expected_term: None,
                };
                let done = connection
                    .client
                    .transfer(&request)
                    .await
                    .context("the leadership transfer was not confirmed")?
                    .body;
                let message = format!(
                    "node {} is the controller in term {}",
                    done.leader_id, done.term
                );
                format.one(&done, done.leader_id, || line(&message))
            }
            Self::Add {
                address,
                voter,
                progress_timeout,
            } => {
                let timeout = voter.then_some(progress_timeout);
                crate::commands::members::add(connection, &address, timeout, format).await
            }
            Self::Remove { node } => {
                crate::commands::members::remove(connection, node, format).await
            }
            Self::Snapshot => {
                let taken = connection.client.take_snapshot().await?.body;
                let message = format!(
                    "snapshot taken at index {}: {} bytes",
                    taken.index, taken.size_bytes
                );
                format.one(&taken, taken.index, || line(&message))
            }
        }
    }
}

/// Returns a member's health as the controller sees it, or `None` if `view` is not the
/// controller's.
pub(crate) fn state(view: &QuorumResponse, member: &MemberResponse) -> Option<State> {
    let state = if member.id == view.node_id {
        State::Up
    } else {
        State::of(member.last_contact_ms, member.lag)
    };
    (view.state == NodeState::Leader).then_some(state)
}

/// Formats the `DISK-USED` column.
pub(crate) fn disk_cell(disk: Option<DiskResponse>) -> String {
    let used = disk.map(|it| rules::disk_percent_used(it.size_bytes, it.available_bytes));
    or_dash(used.map(|used| format!("{used}%")))
}

async fn best_view(connection: &Connection) -> QuorumResponse {
    connection
        .controller_view(&connection.first)
        .await
        .unwrap_or_else(|| {
            print_stderr(&format!(
                "No controller is reachable; showing the view of node {}.",
                connection.first.node_id
            ));
            connection.first.clone()
        })
}

/// Formats the state size relative to its budget. Returns `None` if the node cannot serve reads or
/// has no budget.
async fn state_size(connection: &Connection) -> Option<String> {
    let summary = connection
        .client
        .ask::<Summary>(&connection.url, "/summary?limit=1");
    let summary = summary.await.ok()?.body;
    let (size, budget) = (summary.state_bytes, summary.state_budget_bytes?);
    let percent = size.saturating_mul(100).checked_div(budget)?;
    Some(format!(
        "{} of {} MiB ({percent}%)",
        size >> 20,
        budget >> 20
    ))
}

fn status(view: &QuorumResponse, state_size: Option<String>, format: Format) -> anyhow::Result<()> {
    let ids = |members: &[MemberResponse]| joined(members.iter().map(|member| member.id));
    let controller = view
        .leader_id
        .map(|id| format!("node {id} at {}", or_dash(view.leader_url.as_ref())));
    format.one(view, &view.cluster_id, || {
        key_values(&[
            ("Cluster", view.cluster_id.clone()),
            ("Controller", or_dash(controller)),
            ("Term", view.term.to_string()),
            ("Commit index", view.commit_index.to_string()),
            ("Voters", ids(&view.voters)),
            ("Observers", ids(&view.observers)),
            ("Failures tolerated", or_dash(failures_tolerated(view))),
            ("Largest lag", or_dash(view.max_follower_lag)),
            ("Alarms", joined(&view.alarms)),
            ("State size", or_dash(state_size)),
        ])
    })
}

/// Returns `None` unless `view` is the controller's, since only the controller tracks member
/// health.
fn failures_tolerated(view: &QuorumResponse) -> Option<usize> {
    let is_up = |voter: &&MemberResponse| shown_state(view, voter, false) == State::Up;
    let up = view.voters.iter().filter(is_up).count();
    (view.state == NodeState::Leader).then(|| rules::failures_tolerated(view.voters.len(), up))
}

async fn members(
    connection: &Connection,
    view: &QuorumResponse,
    format: Format,
) -> anyhow::Result<()> {
    let leaving = view
        .outgoing_voters
        .iter()
        .flatten()
        .filter(|old| !view.voters.contains(old));
    let all = view.voters.iter().chain(leaving).chain(&view.observers);
    // The controller's verdict also covers the members that are not reachable from here.
    let health: Option<QuorumHealth> = connection
        .ask(Some(&connection.url), "/quorum/health")
        .await;
    let members = join_all(all.map(|seen| member(connection, view, seen, health.as_ref()))).await;
    let is_wide = format == Format::Wide;
    let rows = members.iter().map(|member| member.cells(is_wide));
    let wide = if is_wide { "PEER DIRECTORY" } else { "" };
    let columns = format!("ID ROLE STATE LAG VERSION DISK-USED URL {wide} CERT-EXPIRES");
    format.list(&members, &Table::new(&columns, "", rows), "members")
}

impl Member<'_> {
    /// Returns the table row. The expiry follows the wide columns, whose positions scripts rely on.
    fn cells(&self, is_wide: bool) -> Vec<String> {
        let seen = self.seen;
        let mut cells = vec![
            seen.id.to_string(),
            self.role.to_owned(),
            self.state.to_owned(),
            or_dash(seen.lag),
            or_dash(self.version.as_ref()),
            disk_cell(self.disk),
            or_dash(seen.url.as_ref()),
        ];
        if is_wide {
            cells.push(or_dash(seen.peer_address.as_ref()));
            cells.push(seen.directory_id.to_string());
        }
        let expiry = self.certificate_expires_at;
        let expiry = expiry.and_then(|time| jiff::Timestamp::from_millisecond(time).ok());
        cells.push(or_dash(expiry.map(|time| time.strftime("%Y-%m-%d"))));
        cells
    }
}

async fn member<'a>(
    connection: &Connection,
    view: &QuorumResponse,
    seen: &'a MemberResponse,
    health: Option<&QuorumHealth>,
) -> Member<'a> {
    let (info, own) = join(
        connection.ask_member::<ControllerResponse>(seen, "/controller"),
        connection.ask_member::<QuorumResponse>(seen, "/quorum"),
    )
    .await;
    let role = if view.leader_id == Some(seen.id) {
        "Controller"
    } else if view.observers.contains(seen) {
        "Observer"
    } else {
        "Follower"
    };
    let reported = health.and_then(|health| health.members.iter().find(|it| it.id == seen.id));
    let version = info.map(|info| info.version);
    Member {
        seen,
        role,
        state: shown_state(view, seen, own.is_some()).name(),
        version: version.or_else(|| reported?.version.clone()),
        certificate_expires_at: reported.and_then(|it| it.certificate_expires_at),
        disk: own.and_then(|own| own.disk),
    }
}

/// Returns the state to display. A new controller initially assumes that every member is up, so a
/// member that is unreachable and has acknowledged no entries is shown as down.
fn shown_state(view: &QuorumResponse, member: &MemberResponse, is_reachable: bool) -> State {
    match state(view, member) {
        Some(_) if !is_reachable && member.matched_index == Some(0) => State::Down,
        Some(state) => state,
        None if is_reachable => State::Up,
        None => State::Down,
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use dmq_settings::quorum::{CONTACT_MAX_MS, LAG_MAX};
    use serde_json::json;

    use super::*;

    /// Returns the view of a healthy single-node quorum.
    pub(crate) fn view() -> QuorumResponse {
        let directory = "135a81a5-8516-45ca-b13d-b10cb558f173";
        let voter = json!({"id": 1, "directoryId": directory, "url": "http://node:8080", "receivingSnapshot": false, "stopping": false});
        let view = json!({
            "clusterId": "dmq", "incarnation": "1", "nodeId": 1, "directoryId": directory, "state": "LEADER", "leaderId": 1, "term": 2,
            "commitIndex": 8, "lastIndex": 8, "lastTerm": 2, "durableIndex": 8, "appliedIndex": 8, "logStartIndex": 0,
            "projection": {"index": 8, "lag": 0, "healthy": true, "stopped": false}, "membershipIndex": 1, "committedMembershipIndex": 1,
            "voters": [voter], "observers": [], "ready": true, "stopping": false, "alarms": [],
            "security": dmq_api::rest::security::SecurityResponse::default(), "nodes": [],
        });
        serde_json::from_value(view).unwrap()
    }

    #[test]
    fn member_that_died_before_the_election_is_shown_as_down() {
        let view = view();
        let mut member = view.voters[0].clone();
        (member.id, member.last_contact_ms, member.lag) = (2, Some(10), Some(8));
        for (matched, is_reachable, expected) in [
            (0, false, State::Down),
            (0, true, State::Up),
            (1, false, State::Up),
        ] {
            member.matched_index = Some(matched);
            assert_eq!(shown_state(&view, &member, is_reachable), expected);
        }
    }

    #[test]
    fn voter_that_died_before_the_election_lowers_fault_tolerance() {
        let mut view = view();
        let mut voter = view.voters[0].clone();
        (voter.last_contact_ms, voter.lag, voter.matched_index) = (Some(10), Some(8), Some(1));
        for id in [2, 3] {
            voter.id = id;
            view.voters.push(voter.clone());
        }
        assert_eq!(failures_tolerated(&view), Some(1));
        view.voters[2].matched_index = Some(0);
        assert_eq!(failures_tolerated(&view), Some(0));
    }

    #[test]
    fn certificate_expiry_is_the_last_column_in_both_widths() {
        let view = view();
        for (expiry, expected) in [(Some(1_798_553_350_556), "2026-12-29"), (None, "-")] {
            let member = Member {
                seen: &view.voters[0],
                role: "Controller",
                state: "Up",
                version: None,
                disk: None,
                certificate_expires_at: expiry,
            };
            assert_eq!(member.cells(false)[7..], [expected]);
            assert_eq!(member.cells(true)[9..], [expected]);
        }
    }

    #[test]
    fn member_state_depends_on_last_contact_and_lag() {
        let mut view = view();
        let mut member = view.voters[0].clone();
        member.id = 2;
        for (contact, lag, expected) in [
            (Some(CONTACT_MAX_MS), LAG_MAX, State::Up),
            (Some(0), LAG_MAX + 1, State::Behind),
            (Some(CONTACT_MAX_MS + 1), 0, State::Down),
            (None, 0, State::Down),
        ] {
            (member.last_contact_ms, member.lag) = (contact, Some(lag));
            assert_eq!(state(&view, &member), Some(expected));
        }
        view.state = NodeState::Follower;
        assert_eq!(state(&view, &member), None);
    }
}
