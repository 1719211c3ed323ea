//! Routes for the state of the Kafka listener, and for confirming a recovery.

mod adopt;
mod alter;
mod lists;
mod scram;

use std::collections::BTreeSet;

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::kafka::{
    BrokerAuthorizers, ConfirmRecoveryResponse, HeldBroker, KafkaResponse, KafkaVoter,
};
use dmq_api::rest::query::{ReadQuery, TryWriteQuery};
use dmq_metadata::kafka::{Voter, config_problems};
use dmq_metadata::{Command, ConfirmKafkaRecovery, Image, Reply};
use dmq_runtime::config::authority;
use utoipa_axum::routes;

use super::submit::submit_or_dry_run;
use crate::error::ApiError;
use crate::extract::{NoBody, Read, Write};
use crate::http::respond;
use crate::openapi::{AuthErrors, IdempotencyKey, ReadErrors, WriteErrors};
use crate::state::{App, Routes};

/// Bounds the response, because every topic may have a problem.
const CONFIG_PROBLEMS_MAX: usize = 100;

pub(crate) fn routes() -> Vec<Routes> {
    let mut all = vec![
        routes!(get_kafka),
        routes!(get_authorizers),
        routes!(confirm_recovery),
        adopt::routes(),
        scram::routes(),
    ];
    all.extend(lists::routes());
    all
}

/// Returns the state of the listener for Apache Kafka brokers.
///
/// Only the controller lists the held and the unchecked brokers.
#[utoipa::path(
    get, path = "/kafka", tag = "cluster", operation_id = "getKafka",
    params(ReadQuery),
    responses(
        (status = 200, description = "The state of the Kafka listener", body = KafkaResponse),
        ReadErrors,
    )
)]
pub(super) async fn get_kafka(
    State(app): State<App>,
    Read { freshness, .. }: Read,
) -> Result<Response, ApiError> {
    let view = app.handle.read(freshness).await?;
    let status = app.handle.status();
    let mut body = describe(&view.image);
    body.is_controller = status.is_leader();
    body.held_brokers = (status.held_brokers.iter())
        .map(|held| HeldBroker {
            id: held.id.0,
            offset: held.offset,
        })
        .collect();
    if body.is_controller && body.recovery_unconfirmed {
        let progress = app.kafka.as_ref().map(|it| (it.broker_progress)());
        let served = progress.iter().flatten().filter(|it| it.lag.is_some());
        let held = body.held_brokers.iter().map(|it| it.id);
        let checked: BTreeSet<u32> = served.map(|it| it.id).chain(held).collect();
        let brokers = view.image.brokers().filter(|it| it.kafka.is_some());
        let unchecked = brokers.map(|it| it.id.0).filter(|id| !checked.contains(id));
        body.unchecked_brokers = Some(unchecked.collect());
        let held = body.held_brokers.iter();
        let abandoned = held.filter(|it| view.image.is_abandoned_offset(it.offset));
        body.abandoned_brokers = abandoned.map(|it| it.id).collect();
    }
    respond::viewed(&view, &body)
}

/// Returns the parts of the response that are the same on every node.
fn describe(image: &Image) -> KafkaResponse {
    let mut body = KafkaResponse::default();
    if !image.serves_kafka() {
        return body;
    }
    let feature = |(name, level): (&str, i16)| (name.to_owned(), level);
    let voter = |voter: Voter| KafkaVoter {
        id: image.kafka_id(voter.node),
        node_id: voter.node.0,
        address: authority(voter.host.as_str(), voter.port),
    };
    body.enabled = true;
    body.end_offset = image.kafka_offset();
    body.features = image.kafka_features().map(feature).collect();
    body.voters = image.kafka_voters().into_iter().map(voter).collect();
    body.recovery_unconfirmed = !image.lost_offsets().is_empty();
    body.config_problems = config_problems(image).take(CONFIG_PROBLEMS_MAX).collect();
    body
}

/// Lists the Kafka brokers with and without an authorizer.
///
/// The node asks each online broker once after its registration, and waits up to 3 s for that.
#[utoipa::path(
    get, path = "/kafka/authorizers", tag = "cluster", operation_id = "getKafkaAuthorizers",
    security(("adminToken" = [])),
    params(ReadQuery),
    responses(
        (status = 200, description = "The online Kafka brokers", body = BrokerAuthorizers),
        AuthErrors,
        ReadErrors,
    )
)]
async fn get_authorizers(
    State(app): State<App>,
    Read { freshness, .. }: Read,
) -> Result<Response, ApiError> {
    let view = app.handle.read(freshness).await?;
    let authorizers = app.brokers.authorizers(&view.image).await;
    respond::viewed(&view, &authorizers)
}

/// Releases the Kafka brokers that have seen changes lost in a restore or recovery.
///
/// The brokers then delete the data of every topic that the quorum does not have.
#[utoipa::path(
    post, path = "/kafka:confirm-recovery", tag = "cluster", operation_id = "confirmKafkaRecovery",
    security(("adminToken" = [])),
    params(TryWriteQuery, IdempotencyKey),
    responses(
        (status = 200, description = "No restore or recovery is left to confirm", body = ConfirmRecoveryResponse),
        AuthErrors,
        (status = 422, description = "The cluster does not serve Kafka"),
        WriteErrors,
    )
)]
pub(super) async fn confirm_recovery(
    State(app): State<App>,
    write: Write<TryWriteQuery, NoBody>,
) -> Result<Response, ApiError> {
    let command = Command::ConfirmKafkaRecovery(ConfirmKafkaRecovery);
    let show = |reply: &Reply| match reply {
        Reply::KafkaUpdated(rows) => Some(ConfirmRecoveryResponse {
            confirmed: *rows > 0,
        }),
        _ => None,
    };
    submit_or_dry_run(&app, &write, command, show).await
}
