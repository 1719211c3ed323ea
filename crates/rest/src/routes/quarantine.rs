//! Routes that quarantine and release a broker.

use std::collections::BTreeSet;

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::quarantine::{QuarantineImpact, QuarantineRequest};
use dmq_api::rest::query::{TryWriteQuery, WriteQuery};
use dmq_metadata::{BrokerId, Image, PartitionKey, SetQuarantine, quarantine};
use utoipa_axum::routes;

use super::brokers::BrokerPath;
use super::submit::{linearizable, submit, submit_or_dry_run};
use super::summary::on_scan_thread;
use crate::error::ApiError;
use crate::extract::{NoBody, Path, Write};
use crate::http::respond;
use crate::openapi::{AuthErrors, IdempotencyKey, WriteErrors};
use crate::state::{App, Routes};

const QUARANTINE: &str = "/brokers/{id}/quarantine";

pub(crate) fn routes() -> Vec<Routes> {
    vec![routes!(quarantine_broker, release_broker)]
}

/// Quarantines a broker until an administrator releases it.
///
/// The broker loses leadership and leaves ISRs, through clean elections only.
#[utoipa::path(
    put, path = QUARANTINE, tag = "brokers", operation_id = "quarantineBroker",
    request_body = Option<QuarantineRequest>, security(("adminToken" = [])),
    params(BrokerPath, TryWriteQuery, IdempotencyKey),
    responses(
        (status = 200, description = "The effect on the broker's partitions", body = QuarantineImpact),
        AuthErrors,
        (status = 404, description = "The broker is not registered"),
        (status = 422, description = "The reason is invalid, or the cluster's feature level is below 8"),
        WriteErrors,
    )
)]
async fn quarantine_broker(
    State(app): State<App>,
    Path(path): Path<BrokerPath>,
    write: Write<TryWriteQuery, QuarantineRequest>,
) -> Result<Response, ApiError> {
    let id = BrokerId(path.id);
    let reason = write.body.reason.as_deref().unwrap_or_default();
    let request = write.command(SetQuarantine::manual(id, reason))?;
    let view = app.handle.read(linearizable(&request)).await?;
    let body = on_scan_thread(move || impact(&view.image, id)).await?;
    submit_or_dry_run(&app, &write, request.command, |_| Some(body)).await
}

/// Ends a broker's quarantine or probation at once.
#[utoipa::path(
    delete, path = QUARANTINE, tag = "brokers", operation_id = "releaseBroker",
    security(("adminToken" = [])),
    params(BrokerPath, WriteQuery, IdempotencyKey),
    responses(
        (status = 204, description = "The broker is no longer quarantined, or never was"),
        AuthErrors,
        (status = 404, description = "The broker is not registered"),
        (status = 422, description = "The cluster's feature level is below 8"),
        WriteErrors,
    )
)]
async fn release_broker(
    State(app): State<App>,
    Path(path): Path<BrokerPath>,
    write: Write<WriteQuery, NoBody>,
) -> Result<Response, ApiError> {
    let request = write.command(SetQuarantine::release(BrokerId(path.id)))?;
    Ok(respond::deleted(&submit(&app, request).await?))
}

fn impact(image: &Image, id: BrokerId) -> QuarantineImpact {
    let found = quarantine::assess(image, id);
    // The assessment's lists overlap, and a partition is named only in the first that has it.
    let mut seen = BTreeSet::new();
    let mut names = |keys: Vec<PartitionKey>| -> Vec<String> {
        let sorted: BTreeSet<_> = (keys.into_iter().filter(|key| seen.insert(*key)))
            .filter_map(|(topic, number)| Some((image.topic_by_id(topic)?.name.as_str(), number)))
            .collect();
        let pairs = sorted.into_iter();
        pairs
            .map(|(topic, number)| format!("{topic}-{number}"))
            .collect()
    };
    let mut body = QuarantineImpact::default();
    (body.broker_id, body.moved_leaders) = (id.0, found.leaders_moved);
    body.kept_partitions = names(found.kept);
    body.under_min_isr_partitions =
        names([found.below_minimum, found.needed, found.blocked].concat());
    body.lagging_partitions = names(found.lagging);
    body
}
