//! Gathers the observations for the verdict on the brokers, their partitions and the jobs.

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::broker_health::BrokerHealth;
use dmq_api::rest::jobs::Job;
use dmq_api::rest::query::ReadQuery;
use dmq_controller::health::{self, BrokerConnection, ConnectionState, HealthObservations};
use dmq_metadata::{Image, StateCounts};
use dmq_runtime::brokers::BrokerClient;
use dmq_runtime::ids::now;
use utoipa_axum::routes;

use super::jobs;
use super::summary::scan;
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
    scan(view, move |image| {
        assess(&app, image, &jobs::rows(&app, image), None)
    })
    .await
}

/// `counts` saves a scan of all partitions.
pub(super) fn assess(
    app: &App,
    image: &Image,
    jobs: &[Job],
    counts: Option<StateCounts>,
) -> BrokerHealth {
    // A borrow blocks the controller's updates, so it must not last for the whole assessment.
    let suspects = app.health.findings.borrow().clone();
    let probe_denial = app.health.probe_denial.borrow().clone();
    let copies = app.brokers.latest_copies();
    health::assess_brokers(&HealthObservations {
        now: now(),
        image,
        status: &app.handle.status(),
        counts: counts.unwrap_or_else(|| image.count_states(image.partitions())),
        connection: connection(&app.brokers, image),
        shortfalls: copies.shortfalls(image),
        sizes: copies.sizes,
        suspects,
        probe_denial,
        jobs,
    })
}

fn connection(client: &BrokerClient, image: &Image) -> BrokerConnection {
    let errors = image
        .brokers()
        .filter_map(|it| Some((it.id, client.log_end_error(it)?)));
    let unconfirmed = image.brokers().filter(|it| client.is_unconfirmed(it));
    BrokerConnection {
        state: connection_state(client, image),
        is_automatic: client.is_automatic(),
        log_end_errors: errors.collect(),
        unconfirmed: unconfirmed.map(|it| it.id).collect(),
    }
}

pub(super) fn connection_state(client: &BrokerClient, image: &Image) -> ConnectionState {
    if !client.is_enabled() {
        ConnectionState::Off
    } else if client.lacks_listener(image) {
        ConnectionState::NoListener
    } else {
        ConnectionState::On
    }
}
