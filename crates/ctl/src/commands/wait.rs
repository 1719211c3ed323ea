//! `quorum wait`: polls the restart probes, for rolling restarts outside Kubernetes.

use std::time::{Duration, Instant};

use anyhow::bail;
use dmq_api::client::ClientError;
use dmq_api::rest::quorum::{PostRestartResponse, QuorumResponse};
use futures::future::join_all;
use serde_json::json;

use crate::address_check::is_same_quorum;
use crate::connect::{Access, Connection};
use crate::hints::explain;
use crate::options::Options;
use crate::output::{line, print_stderr, suppress_notice};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Limits how often the reason is printed, because one that contains a duration always changes.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// Caps `--timeout`, so that the client's own retries do not hide the reason for long.
const REQUEST_SECONDS_MAX: u64 = 5;

#[derive(clap::Args)]
#[command(group = clap::ArgGroup::new("condition").required(true))]
pub(crate) struct Command {
    /// Wait until a caught-up majority of the voters would remain without this node.
    #[arg(long, value_name = "NODE", group = "condition")]
    safe_to_restart: Option<u32>,
    /// Wait until this node is running and has applied everything that is committed.
    #[arg(long, value_name = "NODE", group = "condition")]
    caught_up: Option<u32>,
    /// Fail after this long, such as 10m, instead of waiting indefinitely. With 0, check once.
    #[arg(long, value_name = "DURATION", value_parser = crate::units::duration)]
    max_wait: Option<Duration>,
}

#[derive(Clone, Copy)]
enum Condition {
    SafeToRestart,
    CaughtUp,
}

/// The result of one check.
pub(super) enum Outcome {
    Met,
    /// Waiting cannot help, so the command succeeds with this message.
    Waived(String),
    Pending(String),
}

impl Command {
    pub(crate) async fn run(self, access: &Access, mut options: Options) -> anyhow::Result<()> {
        let (condition, node, goal) = match (self.safe_to_restart, self.caught_up) {
            (Some(node), _) => (Condition::SafeToRestart, node, "safe to restart"),
            (None, Some(node)) => (Condition::CaughtUp, node, "caught up"),
            (None, None) => bail!("pass --safe-to-restart or --caught-up"),
        };
        suppress_notice();
        options.timeout = options.timeout.min(REQUEST_SECONDS_MAX);
        let check = async || Box::pin(check(access, options, condition, node)).await;
        let subject = format!("node {node}");
        let message = until(&subject, goal, self.max_wait, check).await?;
        let result = json!({"nodeId": node, "message": message});
        options.output.one(&result, node, || line(&message))
    }
}

/// Repeats `check` until `subject` has reached `goal`, and returns the message to print.
pub(super) async fn until(
    subject: &str,
    goal: &str,
    max_wait: Option<Duration>,
    mut check: impl AsyncFnMut() -> anyhow::Result<Outcome>,
) -> anyhow::Result<String> {
    let started = Instant::now();
    let mut reported: Option<(String, Instant)> = None;
    loop {
        let reason = match check().await {
            Ok(Outcome::Met) => return Ok(format!("{subject} is {goal}")),
            Ok(Outcome::Waived(message)) => return Ok(message),
            Ok(Outcome::Pending(reason)) => reason,
            Err(error) => reason_to_retry(error)?,
        };
        let waited = started.elapsed().as_secs();
        if max_wait.is_some_and(|limit| started.elapsed() >= limit) {
            bail!("{subject} is not {goal} after {waited} s: {reason}");
        }
        let is_due = reported
            .as_ref()
            .is_none_or(|(last, at)| *last != reason && at.elapsed() >= REPORT_INTERVAL);
        if is_due {
            print_stderr(&format!("Waiting until {subject} is {goal}: {reason}"));
            reported = Some((reason, Instant::now()));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Checks the condition once. It reconnects, because any of the nodes may be restarting.
async fn check(
    access: &Access,
    options: Options,
    condition: Condition,
    node: u32,
) -> anyhow::Result<Outcome> {
    let connection = Connection::open(access, options).await?;
    // A majority confirms the controller before it responds, so the commit index is current.
    let probe = connection.client.pre_restart(node).await?.body;
    let is_only_voter = probe.majority == 1 && connection.first.outgoing_voters.is_none();
    Ok(match condition {
        Condition::SafeToRestart if probe.safe => Outcome::Met,
        Condition::SafeToRestart if is_only_voter => Outcome::Waived(format!(
            "node {node} is the only voter, so the quorum is unavailable while it restarts"
        )),
        Condition::SafeToRestart => Outcome::Pending(probe.reason.unwrap_or_default()),
        Condition::CaughtUp => caught_up(&connection, access, node, probe.commit_index).await,
    })
}

/// Asks the node itself whether it has applied `index`.
async fn caught_up(connection: &Connection, access: &Access, node: u32, index: u64) -> Outcome {
    let url = locate(connection, access, node).await;
    let path = format!("/quorum/probe/post-restart?index={index}");
    let probe: Option<PostRestartResponse> = connection.ask(url.as_ref(), &path).await;
    // The address may be a load balancer, so check which node responded.
    match probe.filter(|probe| probe.node_id == node) {
        Some(probe) if probe.caught_up => Outcome::Met,
        Some(probe) => Outcome::Pending(probe.reason.unwrap_or_default()),
        None => Outcome::Pending(
            "the node does not respond at its advertised URL or at any given address".to_owned(),
        ),
    }
}

/// Returns an advertised or given address at which the node responds as part of this quorum.
async fn locate(connection: &Connection, access: &Access, node: u32) -> Option<String> {
    let first = &connection.first;
    let view = connection.controller_view(first).await;
    let view = view.as_ref().unwrap_or(first);
    let members = view.voters.iter().chain(&view.observers);
    let advertised = members.filter_map(|member| member.url.as_ref().filter(|_| member.id == node));
    let urls: Vec<&String> = advertised.chain(&access.urls).collect();
    let ask = |url| connection.ask::<QuorumResponse>(Some(url), "/quorum");
    let views = join_all(urls.iter().copied().map(ask)).await;
    let is_node = |own: &QuorumResponse| own.node_id == node && is_same_quorum(own, first);
    urls.into_iter()
        .zip(views)
        .find(|(_, own)| own.as_ref().is_some_and(is_node))
        .map(|(url, _)| url.clone())
}

/// Describes an error that may pass. Returns one that waiting cannot fix, such as rejected
/// credentials or an unknown node, as an error.
fn reason_to_retry(error: anyhow::Error) -> anyhow::Result<String> {
    let Some(failure) = error.downcast_ref::<ClientError>() else {
        return Err(error);
    };
    match failure.problem() {
        Some(problem) if matches!(problem.status, 400..=404 | 422) => Err(error),
        Some(problem) => Ok(format!("{}: {}", problem.code, problem.detail)),
        // The hint on the second line assumes that the nodes should already be running.
        None => Ok(explain(&error).lines().take(1).collect()),
    }
}
