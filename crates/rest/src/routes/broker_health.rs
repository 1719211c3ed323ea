//! Gathers the observations for the verdict on the brokers, their partitions and the jobs.

use std::collections::BTreeSet;

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::broker_health::BrokerHealth;
use dmq_api::rest::jobs::Job;
use dmq_api::rest::query::ReadQuery;
use dmq_health::{BrokerConnection, ConnectionState, HealthObservations};
use dmq_metadata::{BrokerId, Image, StateCounts};
use dmq_runtime::brokers::BrokerClient;
use dmq_runtime::ids::now;
use utoipa_axum::routes;

use super::jobs;
use super::summary::scan;
use crate::error::ApiError;
use crate::extract::Read;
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
    Read { freshness, .. }: Read,
) -> Result<Response, ApiError> {
    let request = freshness;
    let is_linearizable = request.linearizable;
    let view = app.handle.read(request).await?;
    let untested = test_rights(&app, &view.image, is_linearizable).await;
    scan(view, move |image| {
        assess(&app, image, &jobs::rows(&app, image), None, untested)
    })
    .await
}

/// Returns the brokers on which the rights are still being tested. Only a linearizable read waits
/// for that test, because clients that poll have short timeouts.
pub(super) async fn test_rights(
    app: &App,
    image: &Image,
    is_linearizable: bool,
) -> BTreeSet<BrokerId> {
    if is_linearizable {
        app.brokers.test_rights(image).await
    } else {
        BTreeSet::new()
    }
}

/// `counts` saves a scan of all partitions.
pub(super) fn assess(
    app: &App,
    image: &Image,
    jobs: &[Job],
    counts: Option<StateCounts>,
    untested: BTreeSet<BrokerId>,
) -> BrokerHealth {
    // A borrow blocks the controller's updates, so it must not last for the whole assessment.
    let suspects = app.health.findings.borrow().clone();
    let unwatched = app.health.unwatched_brokers.borrow().clone();
    let token_keys = app.health.broker_token_keys.borrow().clone();
    let configs_denied = app.health.configs_denied.borrow().clone();
    let copies = app.brokers.latest_copies();
    let status = app.handle.status();
    let listener = app.kafka.as_ref().filter(|_| status.is_leader());
    let certificates = listener.map(|listener| (listener.certificates)());
    dmq_health::assess_brokers(&HealthObservations {
        now: now(),
        image,
        status: &status,
        counts: counts.unwrap_or_else(|| image.count_states(image.partitions())),
        connection: connection(&app.brokers, image, untested),
        certificates: certificates.unwrap_or_default(),
        stale_brokers: listener.map_or_default(|listener| (listener.stale_brokers)()),
        unsupported_brokers: listener.map_or_default(|listener| (listener.unsupported_brokers)()),
        token_keys: (app.health.has_token_key()).then_some(token_keys),
        configs_denied: if status.is_leader() {
            configs_denied
        } else {
            BTreeSet::new()
        },
        shortfalls: copies.shortfalls(image),
        sizes: copies.sizes,
        suspects,
        unwatched,
        is_anonymous_super_user: app.health.is_anonymous_super_user,
        jobs,
    })
}

fn connection(
    client: &BrokerClient,
    image: &Image,
    untested: BTreeSet<BrokerId>,
) -> BrokerConnection {
    let errors = image
        .brokers()
        .filter_map(|it| Some((it.id, client.log_end_error(it)?)));
    let denied = image
        .brokers()
        .filter_map(|broker| Some((broker.id, client.denied_rights(broker)?)));
    let unconfirmed = image.brokers().filter(|it| client.is_unconfirmed(it));
    BrokerConnection {
        state: connection_state(client, image),
        is_automatic: client.is_automatic(),
        log_end_errors: errors.collect(),
        unanswered: BTreeSet::clone(&client.unanswered()),
        denied: denied.collect(),
        untested,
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
