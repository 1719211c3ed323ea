//! Serves the verdict on the whole cluster, whose rules are in [`dmq_health`].

use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::cluster_health::ClusterHealth;
use dmq_api::rest::query::ReadQuery;
use utoipa_axum::routes;

use super::summary::on_scan_thread;
use super::{broker_health, jobs};
use crate::error::ApiError;
use crate::extract::Read;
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
    Read { freshness, .. }: Read,
) -> Result<Response, ApiError> {
    let request = freshness;
    let is_linearizable = request.linearizable;
    let (brokers, notes) = match app.handle.read(request).await.map_err(ApiError::from) {
        Ok(view) => {
            let untested = broker_health::test_rights(&app, &view.image, is_linearizable).await;
            let counts = app.health.partition_states(Arc::clone(&view)).await;
            let app = app.clone();
            let scan = on_scan_thread(move || {
                let jobs = jobs::rows(&app, &view.image);
                let brokers = broker_health::assess(&app, &view.image, &jobs, counts, untested);
                (brokers, dmq_health::notes(jobs, &view.image))
            });
            scan.await?
        }
        Err(error) if is_linearizable => return Err(error),
        Err(error) => (
            dmq_health::unknown_brokers(&error.problem().detail),
            Vec::new(),
        ),
    };
    if is_linearizable {
        app.health.confirm_voters(&app.handle).await;
    }
    let status = app.handle.status();
    let quorum = app.health.assessment(&status, &app.tls);
    respond::json(&dmq_health::assess_cluster(
        &status, &quorum, brokers, notes,
    ))
}
