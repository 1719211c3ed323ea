//! The part of the verdict that covers brokers, partitions and jobs.

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::broker_health::{BrokerHealth, BrokerProblem};
use dmq_api::rest::query::ReadQuery;
use dmq_metadata::reassignment::awaited_brokers;
use dmq_metadata::{Image, StateCounts};
use dmq_runtime::ids::now;
use utoipa_axum::routes;

use super::summary::scan;
use super::{jobs, log_directories, log_ends, sick_brokers, unfinished};
use crate::error::ApiError;
use crate::extract::{Params, freshness};
use crate::openapi::{ReadErrors, ValidationFailed};
use crate::state::{App, Routes};

pub(crate) fn routes() -> Vec<Routes> {
    vec![routes!(get_broker_health)]
}

/// Reports what is wrong with the brokers and their partitions, with causes before effects.
#[utoipa::path(
    get, path = "/broker-health", tag = "brokers", operation_id = "getBrokerHealth",
    params(ReadQuery),
    responses((status = 200, description = "The verdict, even if it is bad", body = BrokerHealth), ValidationFailed, ReadErrors)
)]
async fn get_broker_health(
    State(app): State<App>,
    Params(query): Params<ReadQuery>,
) -> Result<Response, ApiError> {
    let view = app.handle.read(freshness(&query)?).await?;
    scan(view, move |image| assess(&app, image, None)).await
}

/// `counts` saves a scan of all partitions.
pub(super) fn assess(app: &App, image: &Image, counts: Option<StateCounts>) -> BrokerHealth {
    let mut health = BrokerHealth::default();
    health.brokers = image.brokers().count() as u64;
    health.demoted_brokers = image.demoted_brokers().iter().map(|id| id.0).collect();
    health.online_brokers = image.brokers().filter(|it| !it.fenced).count() as u64;
    for id in image.brokers_with_replicas() {
        match image.broker(id) {
            Some(broker) if !broker.fenced => {}
            Some(_) => health.fenced_brokers.push(id.0),
            None => health.unregistered_brokers.push(id.0),
        }
    }
    let stuck = image
        .moving_partitions()
        .filter(|it| awaited_brokers(image, it).next().is_some());
    health.stuck_reassignments = stuck.count() as u64;
    let counts = counts.unwrap_or_else(|| image.count_states(image.partitions()));
    health.offline_partitions = counts.offline.into();
    health.under_min_isr_partitions = counts.under_min_isr.into();
    health.under_replicated_partitions = counts.under_replicated.into();
    let mut health = health.with_problems();
    super::lowerings::report(image, &mut health);
    let expects_sizes = app.brokers.is_enabled() && !app.brokers.lacks_listener(image);
    let sizes = expects_sizes.then(|| app.brokers.latest_sizes());
    log_directories::assess(&mut health, image, sizes.as_ref());
    log_ends::assess(&mut health, image, app);
    let denial = app.health.probe_denial.borrow().clone();
    health
        .warnings
        .extend(denial.map(|it| BrokerProblem::new(it, "")));
    let findings = app.health.findings.borrow().clone();
    sick_brokers::assess(&mut health, image, &findings);
    super::lagging_replicas::assess(&mut health, image);
    let starved = unfinished::starved_copies(image, &app.brokers.latest_copies());
    health.problems.extend(starved);
    let (jobs, now_ms) = (jobs::rows(app, image), now().0.unsigned_abs());
    health.warnings.extend(unfinished::warnings(&jobs, now_ms));
    health
}
