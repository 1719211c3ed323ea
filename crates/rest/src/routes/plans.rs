//! `POST /reassignments:plan`, which plans reassignments without starting them.

mod disks;
mod selection;
mod translate;

use std::time::Duration;

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::PREFIX;
use dmq_api::rest::planning::{Goal as PlanGoal, Plan, PlanSpec};
use dmq_api::status::Code;
use dmq_rebalance::Goal;
use dmq_replica::ReadRequest;
use http::{HeaderMap, Method};
use serde::Deserialize;
use tokio::sync::{Semaphore, SemaphorePermit};
use utoipa_axum::routes;

use self::disks::Disks;
use self::translate::PlanWithState;
use crate::error::{ApiError, required};
use crate::extract::{Json, Params, timeout};
use crate::http::respond;
use crate::http::streaming::{self, ChunkWriter, Disconnected, around};
use crate::state::{App, Routes};

const PLAN: &str = "/reassignments:plan";

/// How long a request waits for earlier plans.
const QUEUE_TIMEOUT: Duration = Duration::from_mins(1);

/// Allows one plan at a time, until its response has been written. Planning therefore uses at most
/// one core and the memory of one plan. Scans have their own permit and never wait for a plan.
static PLAN_PERMIT: Semaphore = Semaphore::const_new(1);

pub(crate) fn routes() -> Vec<Routes> {
    vec![routes!(plan_reassignments)]
}

/// Whether a request changes nothing. A plan is a `POST` only because it has a body.
pub(crate) fn is_read(method: &Method, path: &str) -> bool {
    method.is_safe() || path.strip_prefix(PREFIX) == Some(PLAN)
}

#[derive(Deserialize, utoipa::IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct PlanQuery {
    /// Timeout for the linearizable read, in milliseconds. Range: 1 to 60000. Default: 5000.
    timeout_ms: Option<u64>,
}

/// Plans a drain, a rebalance, a demotion or a change of replication factor.
///
/// This request changes nothing and needs only the reader role. Any node serves it, from a
/// linearizable read. The response is streamed, so discard it if the transfer is interrupted.
#[utoipa::path(
    post, path = PLAN, tag = "partitions", operation_id = "planReassignments",
    request_body = PlanSpec,
    params(PlanQuery),
    responses(
        (status = 200, description = "The plan", body = Plan),
        (status = 404, description = "No such topic or broker, or a pattern matches no topic"),
        (status = 422, description = "The request is invalid, or too few brokers accept replicas"),
        (status = 503, description = "This node cannot reach the controller, or is busy with other plans. \
             Retry, or try another node"),
    )
)]
async fn plan_reassignments(
    State(app): State<App>,
    headers: HeaderMap,
    Params(query): Params<PlanQuery>,
    Json(request): Json<PlanSpec>,
) -> Result<Response, ApiError> {
    let goal = to_goal(&request)?;
    let read = ReadRequest {
        linearizable: true,
        min_index: None,
        wait: timeout(query.timeout_ms)?,
    };
    // Read only after the wait, so that the plan is current and waiting requests hold no old state.
    let permit = wait_for_turn().await?;
    let view = app.handle.read(read).await?;
    // Measure after the read, so that the sizes include every move that the state shows as done.
    let sizes = app.sizes.fresh().await;
    let (index, term) = (view.last.index, view.last.term);
    // The thread holds the permit until it finishes, even if the client disconnects.
    let task = tokio::task::spawn_blocking(move || {
        let is_configured = app.sizes.is_enabled();
        let disks = Disks::new(&view.image, sizes, is_configured, request.max_disk_percent);
        let planned = PlanWithState::new(view, disks, &goal, &request);
        (planned, permit)
    });
    let (planned, permit) = task
        .await
        .map_err(|error| ApiError::new(Code::Internal, error.to_string()))?;
    let planned = planned.map_err(|error| error.at(index, term))?;
    let response = streaming::json(&headers, move |chunks| write(chunks, planned, permit))?;
    Ok(respond::with_position(response, index, term))
}

async fn wait_for_turn() -> Result<SemaphorePermit<'static>, ApiError> {
    let waited = tokio::time::timeout(QUEUE_TIMEOUT, PLAN_PERMIT.acquire()).await;
    waited.ok().and_then(Result::ok).ok_or_else(|| {
        let detail = "this node is busy with other reassignment plans; retry later";
        ApiError::new(Code::Overloaded, detail)
    })
}

async fn write(
    mut chunks: ChunkWriter,
    planned: PlanWithState,
    _permit: SemaphorePermit<'static>,
) -> Result<ChunkWriter, Disconnected> {
    let [head, tail] = around("moves", &planned.without_moves());
    chunks.text(&head).await?;
    chunks.list(planned.moves()).await?;
    chunks.text(&tail).await?;
    chunks.text("\n").await?;
    Ok(chunks)
}

/// Performs the validation that does not depend on the metadata.
fn to_goal(request: &PlanSpec) -> Result<Goal, ApiError> {
    let takes_brokers = matches!(request.goal, PlanGoal::Drain | PlanGoal::Demote);
    if let (Some(brokers), false) = (&request.brokers, takes_brokers) {
        let rule = "this field is only allowed with the goals DRAIN and DEMOTE";
        return Err(ApiError::invalid("brokers", format!("{brokers:?}"), rule));
    }
    let changes_factor = request.goal == PlanGoal::ReplicationFactor;
    if let (Some(factor), false) = (request.replication_factor, changes_factor) {
        let rule = "this field is only allowed with the goal REPLICATION_FACTOR";
        return Err(ApiError::invalid("replicationFactor", factor, rule));
    }
    if request.topics.as_ref().is_some_and(Vec::is_empty) {
        return Err(ApiError::invalid("topics", "[]", "list at least one topic"));
    }
    if let Some(percent) = (request.max_disk_percent).filter(|it| !(1..=100).contains(it)) {
        let rule = "the percentage must be between 1 and 100";
        return Err(ApiError::invalid("maxDiskPercent", percent, rule));
    }
    match request.goal {
        PlanGoal::Rebalance => Ok(Goal::Rebalance),
        PlanGoal::RebalanceLeaders => Ok(Goal::RebalanceLeaders),
        PlanGoal::Drain => brokers(request).map(Goal::Drain),
        PlanGoal::Demote => brokers(request).map(Goal::Demote),
        PlanGoal::ReplicationFactor => {
            required(request.topics.as_ref(), "topics")?;
            let factor = required(request.replication_factor, "replicationFactor")?;
            Ok(Goal::ReplicationFactor(factor))
        }
        other => {
            let rule = "this node cannot plan that goal";
            Err(ApiError::invalid("goal", format!("{other:?}"), rule))
        }
    }
}

fn brokers(request: &PlanSpec) -> Result<Vec<u32>, ApiError> {
    let mut brokers = required(request.brokers.clone(), "brokers")?;
    if brokers.is_empty() {
        let rule = "list at least one broker";
        return Err(ApiError::invalid("brokers", "[]", rule));
    }
    brokers.sort_unstable();
    brokers.dedup();
    Ok(brokers)
}
