//! The verdict on the whole cluster. Clients display it, and have no rules of their own.

use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::broker_health::{BrokerProblem, FindingKind};
use dmq_api::rest::cluster_health::ClusterHealth;
use dmq_api::rest::health::{QuorumHealth, QuorumStatus};
use dmq_api::rest::query::ReadQuery;
use dmq_replica::HeldBroker;
use dmq_runtime::status::PublishedStatus;
use utoipa_axum::routes;

use super::log_ends::named;
use super::summary::on_scan_thread;
use super::{broker_health, jobs, unfinished};
use crate::error::ApiError;
use crate::extract::{Params, freshness};
use crate::http::respond;
use crate::openapi::{ReadErrors, ValidationFailed};
use crate::state::{App, Routes};

pub(crate) fn routes() -> Vec<Routes> {
    vec![routes!(get_health)]
}

/// Returns the controller's verdict on the quorum, the brokers, their partitions and the jobs.
///
/// A linearizable read also waits until each voter has reported again or counts as down. A local
/// read works without a controller, and is then never healthy.
#[utoipa::path(
    get, path = "/health", tag = "cluster", operation_id = "getClusterHealth",
    params(ReadQuery),
    responses((status = 200, description = "The verdict, even if it is bad", body = ClusterHealth), ValidationFailed, ReadErrors)
)]
async fn get_health(
    State(app): State<App>,
    Params(query): Params<ReadQuery>,
) -> Result<Response, ApiError> {
    let request = freshness(&query)?;
    let is_linearizable = request.linearizable;
    let mut health = ClusterHealth::default();
    match app.handle.read(request).await.map_err(ApiError::from) {
        Ok(view) => {
            let counts = app.health.partition_states(Arc::clone(&view)).await;
            let app = app.clone();
            let scan = on_scan_thread(move || {
                let brokers = broker_health::assess(&app, &view.image, counts);
                let notes = unfinished::notes(jobs::rows(&app, &view.image), &view.image);
                (brokers.problems, brokers.warnings, notes)
            });
            (health.problems, health.warnings, health.notes) = scan.await?;
        }
        Err(error) if is_linearizable => return Err(error),
        Err(error) => {
            let why = &error.problem().detail;
            let message = format!("the state of the partitions is unknown; {why}");
            health.problems = vec![FindingKind::Partitions.finding(message, "")];
        }
    }
    if is_linearizable {
        app.health.confirm_voters(&app.handle).await;
    }
    let status = app.handle.status();
    let quorum = app.health.verdict(&status, &app.tls);
    health.problems.splice(..0, of_quorum(&status, &quorum));
    let up = (quorum.members.iter()).filter(|it| it.is_voter && it.state == "Up");
    health.unchecked_nodes = up
        .filter(|it| it.version.is_none())
        .map(|it| it.id)
        .collect();
    health.healthy = health.problems.is_empty();
    health.headline = headline(&health);
    respond::json(&health)
}

fn of_quorum(status: &PublishedStatus, quorum: &QuorumHealth) -> Vec<BrokerProblem> {
    let finding = |message: &str| FindingKind::Quorum.finding(message, "");
    if status.configuration.0.0 == 0 {
        return vec![finding("this node is not part of a quorum yet")];
    }
    let mut problems = Vec::new();
    if quorum.from_controller && quorum.status == QuorumStatus::Unavailable {
        problems.push(finding("the controller has no majority").critical(true));
    }
    let reported = quorum.problems.iter();
    problems.extend(reported.map(|it| finding(it).critical(!quorum.from_controller)));
    if !status.held_brokers.is_empty() {
        let held = named(&status.held_brokers.iter().map(|it| it.id).collect());
        let message = format!("the controller withholds metadata from {held}");
        let hold = FindingKind::BrokersHeld.finding(message, "kafka status");
        problems.push(
            hold.critical(
                status
                    .held_brokers
                    .iter()
                    .any(HeldBroker::freezes_leadership),
            ),
        );
    }
    problems
}

/// Names the first problem that affects clients, or else the first cause, without its advice.
fn headline(health: &ClusterHealth) -> String {
    let worst = health.problems.iter().min_by_key(|it| !it.is_critical);
    let text = match worst {
        Some(problem) => problem.message.split(';').next().unwrap_or_default(),
        None if health.warnings.is_empty() => "the cluster is healthy",
        None => "the cluster is healthy, but has warnings",
    };
    let (first, rest) = text.split_at_checked(1).unwrap_or(("", text));
    format!("{}{rest}.", first.to_uppercase())
}
