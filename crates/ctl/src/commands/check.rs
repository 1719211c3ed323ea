//! The `check` subcommand: prints the controller's verdict on the cluster.

use std::fmt;

use anyhow::ensure;
use dmq_api::client::ClientError;
use dmq_api::rest::broker_health::{BrokerProblem, FindingKind};
use dmq_api::rest::cluster_health::ClusterHealth;
use dmq_api::rest::quorum::QuorumResponse;
use futures::future::join_all;
use serde_json::json;

use crate::connect::{Connection, Freshness};
use crate::hints::explain;
use crate::output::{Format, line, print_stderr, write};

/// Makes the process exit with status 1 after the result has already been printed.
#[derive(Debug)]
pub(crate) struct Unhealthy;

pub(crate) async fn run(
    connection: anyhow::Result<Connection>,
    format: Format,
) -> anyhow::Result<()> {
    let health = match connection {
        Ok(connection) => Box::pin(cluster_health(&connection)).await,
        Err(error) => unconfirmed(ClusterHealth::default(), &error),
    };
    let [reasons, warnings, notes] =
        [&health.problems, &health.warnings, &health.notes].map(|it| describe(it, "dmqctl"));
    for id in &health.unchecked_nodes {
        print_stderr(&format!("Node {id} has not reported its disk usage."));
    }
    let healthy = health.healthy;
    let verdict = if healthy { "healthy" } else { "unhealthy" };
    let printed = format.one(
        &json!({
            "healthy": healthy, "reasons": reasons, "warnings": warnings,
            "uncheckedNodes": health.unchecked_nodes, "notes": notes, "headline": health.headline,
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

/// Returns the verdict that a majority confirms, or else why there is none and what one node knows.
pub(crate) async fn cluster_health(connection: &Connection) -> ClusterHealth {
    let error = match connection.read_at("/health", Freshness::Latest).await {
        Ok(health) => return Box::pin(with_database_errors(connection, health)).await,
        Err(error) if matches!(error.downcast_ref(), Some(ClientError::Deadline { .. })) => {
            error.context("the quorum has no majority to confirm a controller")
        }
        Err(error) => error,
    };
    let local = connection.ask(Some(&connection.url), "/health").await;
    unconfirmed(local.unwrap_or_default(), &error)
}

/// The controller knows that a voter's database has failed, but only that voter knows why.
async fn with_database_errors(connection: &Connection, mut health: ClusterHealth) -> ClusterHealth {
    if (health.problems.iter()).any(|it| it.kind == FindingKind::Quorum) {
        let voters = connection.first.voters.iter();
        let views = voters.map(|it| connection.ask_member::<QuorumResponse>(it, "/quorum"));
        for view in join_all(views).await.into_iter().flatten() {
            if let Some(error) = view.projection.error {
                let message = format!("database error on node {}: {error}", view.node_id);
                health
                    .problems
                    .push(FindingKind::Quorum.finding(message, ""));
            }
        }
    }
    health
}

pub(crate) fn unconfirmed(mut health: ClusterHealth, error: &anyhow::Error) -> ClusterHealth {
    if health.problems.is_empty() {
        "The cluster's health is unknown.".clone_into(&mut health.headline);
    }
    let problem = BrokerProblem::new(explain(error), "");
    health.problems.insert(0, problem);
    health.healthy = false;
    health
}

/// Describes the jobs, cordons and throttles that are unfinished or need attention.
pub(crate) async fn notes(connection: &Connection) -> anyhow::Result<Vec<String>> {
    let mut health: ClusterHealth = connection.client.read("/health").await?.body;
    health.warnings.retain(|it| it.kind == FindingKind::Moves);
    Ok(describe(
        &[health.warnings, health.notes].concat(),
        "dmqctl",
    ))
}

/// Formats findings, each with the command of `program` that shows more.
pub(crate) fn describe(findings: &[BrokerProblem], program: &str) -> Vec<String> {
    let text = |it: &BrokerProblem| match it.command.as_str() {
        "" => it.message.clone(),
        command => format!("{}; see `{program} {command}`", it.message),
    };
    findings.iter().map(text).collect()
}

impl fmt::Display for Unhealthy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the cluster is unhealthy")
    }
}
