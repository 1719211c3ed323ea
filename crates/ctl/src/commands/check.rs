//! The `check` subcommand: reports whether the cluster is healthy and, if not, why.

use std::fmt;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use dmq_api::rest::broker_health::{BrokerHealth, BrokerProblem};
use dmq_api::rest::health::ClusterSummary;
use dmq_api::rest::quorum::{MemberResponse, QuorumResponse};
use dmq_settings::quorum::{CONTACT_MAX_MS, MemberState as State, alarm_problem, disk_problem};
use futures::future::join_all;
use serde_json::json;

use crate::commands::quorum::{percent_used, state};
use crate::connect::Connection;
use crate::hints::explain;
use crate::moves::api::found;
use crate::moves::leftovers;
use crate::output::{Format, line, or_dash, print_stderr, write};

/// Maximum staleness of the quorum status that a node reports.
const STATUS_AGE_MAX: Duration = Duration::from_millis(500);

/// Makes the process exit with status 1 after the result has already been printed.
#[derive(Debug)]
pub(crate) struct Unhealthy;

pub(crate) async fn run(
    connection: anyhow::Result<Connection>,
    format: Format,
) -> anyhow::Result<()> {
    let (mut notes, mut warnings) = (Vec::new(), Vec::new());
    let checked = async {
        let connection = connection?;
        let (mut reasons, unchecked) = reasons(&connection).await?;
        let brokers = broker_findings(&connection, "dmqctl").await?;
        reasons.extend(brokers.problems);
        warnings = brokers.warnings;
        notes = Box::pin(unfinished_work(&connection)).await;
        anyhow::Ok((reasons, unchecked))
    };
    let checked = checked.await;
    let (reasons, unchecked) = checked.unwrap_or_else(|error| (vec![explain(&error)], Vec::new()));
    for id in &unchecked {
        print_stderr(&format!(
            "Node {id} is not reachable from here. Its disk and database were not checked, and \
             only the alarms known to the controller are shown."
        ));
    }
    let healthy = reasons.is_empty();
    let verdict = if healthy { "healthy" } else { "unhealthy" };
    let printed = format.one(
        &json!({
            "healthy": healthy, "reasons": reasons, "warnings": warnings,
            "uncheckedNodes": unchecked, "notes": notes,
        }),
        verdict,
        || {
            let word = console::style(verdict);
            write(&format!(
                "{}\n",
                if healthy { word.green() } else { word.red() }
            ))?;
            reasons
                .iter()
                .flat_map(|reason| reason.lines())
                .try_for_each(|reason| line(&format!("  {reason}")))
        },
    );
    // Scripts compare standard output with `healthy`.
    if !matches!(format, Format::Json | Format::Yaml) {
        for warning in &warnings {
            print_stderr(&format!("Warning: {warning}"));
        }
        print_stderr(&notes.join("\n"));
    }
    // Report an unhealthy cluster even if printing failed on a closed pipe.
    ensure!(healthy, Unhealthy);
    printed
}

/// Describes what interrupted moves have left behind. That can be deliberate, so it never makes the
/// cluster unhealthy.
async fn unfinished_work(connection: &Connection) -> Vec<String> {
    let notes = async {
        let progress = leftovers::progress(connection).await?;
        leftovers::notes(connection, &progress).await
    };
    let unknown = |error| vec![format!("Drains and throttles were not checked: {error:#}")];
    notes.await.unwrap_or_else(unknown)
}

/// Returns the quorum's problems, and the IDs of the voters that the controller can reach but this
/// client cannot.
async fn reasons(connection: &Connection) -> anyhow::Result<(Vec<String>, Vec<u32>)> {
    let mut view = confirmed_view(connection).await?;
    let own: Vec<Option<QuorumResponse>> = join_all(
        view.voters
            .iter()
            .map(|voter| connection.ask_member(voter, "/quorum")),
    )
    .await;
    let own: Vec<QuorumResponse> = own.into_iter().flatten().collect();
    let own_of = |voter: &MemberResponse| own.iter().find(|own| own.node_id == voter.id);
    let is_suspect = |voter| own_of(voter).is_none() && state(&view, voter) == Some(State::Up);
    if view.voters.iter().any(is_suspect) {
        // The voter may have just died. Wait long enough for the controller to notice.
        tokio::time::sleep(Duration::from_millis(CONTACT_MAX_MS) + STATUS_AGE_MAX).await;
        view = confirmed_view(connection).await?;
    }
    let (mut reasons, mut unchecked) = (Vec::new(), Vec::new());
    for voter in &view.voters {
        let (id, own) = (voter.id, own_of(voter));
        match state(&view, voter).and_then(|state| state.problem(id, voter.lag)) {
            Some(problem) => reasons.push(problem),
            None if own.is_none() => unchecked.push(id),
            None => {}
        }
        reasons.extend(own.into_iter().flat_map(of_node));
    }
    let members = view.voters.iter().chain(&view.observers);
    let not_asked = members.filter(|member| own_of(member).is_none());
    reasons.extend(not_asked.flat_map(|member| reported_alarms(&view, member)));
    Ok((reasons, unchecked))
}

async fn confirmed_view(connection: &Connection) -> anyhow::Result<QuorumResponse> {
    let confirmed = connection
        .client
        .read::<QuorumResponse>("/quorum?consistency=linearizable")
        .await;
    let confirmed = confirmed
        .context("the quorum has no majority to confirm a controller")?
        .body;
    let view = connection.controller_view(&confirmed).await;
    view.with_context(|| {
        format!(
            "cannot reach the controller at {}; use an address that routes to it",
            or_dash(confirmed.leader_url)
        )
    })
}

/// Returns the alarms that a member has reported to the controller. Those of a member that is down
/// are stale, so they are ignored.
fn reported_alarms(view: &QuorumResponse, member: &MemberResponse) -> Vec<String> {
    let mut nodes = view.nodes.iter();
    let node = nodes.find(|node| node.directory_id == Some(member.directory_id));
    let node = node.filter(|_| state(view, member) != Some(State::Down));
    node.map_or_else(Vec::new, |node| of_alarms(node.id, &node.alarms))
}

fn of_alarms(id: u32, alarms: &[String]) -> Vec<String> {
    let reason = |alarm: &String| alarm_problem(id, alarm);
    alarms.iter().map(reason).collect()
}

fn of_node(own: &QuorumResponse) -> Vec<String> {
    let id = own.node_id;
    let mut reasons = of_alarms(id, &own.alarms);
    if !own.projection.healthy {
        let why = own
            .projection
            .error
            .as_deref()
            .unwrap_or("check the node's log");
        reasons.push(format!(
            "the database of node {id} is unavailable or lagging: {why}"
        ));
    }
    let used = own.disk.map(percent_used);
    reasons.extend(used.and_then(|used| disk_problem(id, used)));
    reasons
}

/// The verdict on the brokers, as lines of text.
#[derive(Default)]
pub(crate) struct BrokerFindings {
    pub(crate) problems: Vec<String>,
    pub(crate) warnings: Vec<String>,
}

/// Returns what is wrong with the brokers, each with the command of `program` that shows more.
pub(crate) async fn broker_findings(
    connection: &Connection,
    program: &str,
) -> anyhow::Result<BrokerFindings> {
    let health = match found(connection.read("/broker-health").await)? {
        Some(health) => health,
        None => of_summary(&connection.read("/summary?limit=1").await?),
    };
    let describe = |it: &BrokerProblem| format!("{}; see `{program} {}`", it.message, it.command);
    Ok(BrokerFindings {
        problems: health.problems.iter().map(describe).collect(),
        warnings: health.warnings.iter().map(describe).collect(),
    })
}

/// Older releases only count partitions.
fn of_summary(summary: &ClusterSummary) -> BrokerHealth {
    let mut health = BrokerHealth::default();
    health.offline_partitions = summary.offline_partitions;
    health.under_min_isr_partitions = summary.under_min_isr_partitions;
    health.under_replicated_partitions = summary.under_replicated_partitions;
    health.with_problems()
}

impl fmt::Display for Unhealthy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the cluster is unhealthy")
    }
}

#[cfg(test)]
mod tests {
    use dmq_api::rest::quorum::DiskResponse;

    use super::*;
    use crate::commands::quorum::tests::view;

    #[test]
    fn reported_alarms_are_ignored_once_the_member_is_down() {
        let mut view = view();
        let mut member = view.voters[0].clone();
        (member.id, member.last_contact_ms, member.lag) = (2, Some(10), Some(0));
        let node = json!({
            "id": 2, "directoryId": member.directory_id, "supportedMin": 1, "supportedMax": 6,
            "alarms": ["NO_SPACE"],
        });
        view.nodes = vec![serde_json::from_value(node).unwrap()];
        assert_eq!(
            reported_alarms(&view, &member),
            ["node 2 has raised alarm NO_SPACE; check its log"]
        );
        member.last_contact_ms = Some(CONTACT_MAX_MS + 1);
        assert_eq!(reported_alarms(&view, &member), [""; 0]);
    }

    #[test]
    fn alarms_database_errors_and_full_disks_are_reported() {
        let mut own = view();
        let disk = |available_bytes| {
            Some(DiskResponse {
                size_bytes: 1000,
                available_bytes,
            })
        };
        own.disk = disk(150);
        assert_eq!(of_node(&own), [""; 0]);
        own.alarms = serde_json::from_value(json!(["NOSPACE"])).unwrap();
        (own.projection.healthy, own.projection.error) = (false, Some("refused".to_owned()));
        own.disk = disk(140);
        assert_eq!(
            of_node(&own),
            [
                "node 1 has raised alarm NOSPACE; check its log",
                "the database of node 1 is unavailable or lagging: refused",
                "disk usage on node 1 is 86%; free up space or expand the volume"
            ]
        );
    }
}
