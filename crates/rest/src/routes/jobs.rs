//! Submits, lists and controls move jobs. Only the controller serves these routes.

mod rows;

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::header::IDEMPOTENCY_KEY;
use dmq_api::rest::jobs::{
    Job, JobList, JobRequest, JobState, JobUpdate, LIMIT_MAX, PER_BROKER, ReleasedThrottle,
    WAVE_SIZE,
};
use dmq_api::rest::plans::Move as PlannedMove;
use dmq_api::status::Code;
use dmq_metadata::moves::{self, CheckKind, JobId, JobSpec, Limits, Move, MoveJob};
use dmq_metadata::throttle::{self, Choice};
use dmq_metadata::{
    BrokerId, Command, Image, PartitionId, Principal, Rejection, RejectionCause, TopicId,
    Transaction,
};
use dmq_rebalance::assessment::PlanRequest;
use dmq_rebalance::jobs::{Observed, set_state, set_throttle};
use dmq_replica::RequestError;
use dmq_runtime::handle::HandleError;
use dmq_runtime::ids::new_request_id;
use http::HeaderMap;
use serde::Deserialize;
use utoipa_axum::routes;

pub(crate) use self::rows::{PendingBytes, rows, state};
use super::confirm::{confirmed_leader, require_leader};
use super::plans::{check_name, check_throttle, to_request, wait_for_turn};
use super::summary::{on_scan_thread, scan};
use crate::auth::Caller;
use crate::error::ApiError;
use crate::extract::{Json, NoBody, Params, Path, Upload};
use crate::http::respond;
use crate::openapi::{ReadErrors, ValidationFailed, WriteErrors};
use crate::state::{App, Routes};

pub(crate) fn routes() -> Vec<Routes> {
    vec![routes!(submit_job, list_jobs), routes!(get_job, update_job)]
}

#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Path)]
struct JobPath {
    /// Job ID
    id: u64,
}

/// Submits a move job, or resumes the unfinished one that has the same goal.
#[utoipa::path(
    post, path = "/move-jobs", tag = "partitions", operation_id = "submitMoveJob",
    request_body = JobRequest,
    responses(
        (status = 200, description = "The job, after its first steps", body = Job),
        (status = 404, description = "No such topic or broker"),
        ValidationFailed, WriteErrors,
    )
)]
async fn submit_job(
    State(app): State<App>,
    Extension(caller): Extension<Caller>,
    _: Params<NoBody>,
    headers: HeaderMap,
    upload: Upload<JobRequest>,
) -> Result<Response, ApiError> {
    reject_key(&headers)?;
    require_leader(&app.handle.status())?;
    let permit = wait_for_turn().await?;
    let body = upload.parse().await?;
    confirmed_leader(&app.handle).await?;
    let (view, runner) = (app.handle.view(), Arc::clone(&app.jobs));
    let (spec, request) =
        on_scan_thread(move || translate(&view.image, caller.principal, body)).await??;
    let id = detached(async move {
        let _permit = permit;
        runner.submit(spec, request).await
    });
    let id = id.await?;
    app.jobs.settle(Some(id)).await;
    show(app, id).await
}

/// Lists the unfinished move jobs, and the latest finished ones.
#[utoipa::path(
    get, path = "/move-jobs", tag = "partitions", operation_id = "listMoveJobs",
    responses((status = 200, description = "The jobs, newest first", body = JobList), ReadErrors)
)]
async fn list_jobs(State(app): State<App>, _: Params<NoBody>) -> Result<Response, ApiError> {
    confirmed_leader(&app.handle).await?;
    scan(app.handle.view(), move |image| {
        let mut list = JobList::default();
        list.jobs = image
            .jobs()
            .iter()
            .rev()
            .map(|job| rows::row(&app, image, job))
            .collect();
        list
    })
    .await
}

/// Returns a move job, with its progress and what it waits for.
#[utoipa::path(
    get, path = "/move-jobs/{id}", tag = "partitions", operation_id = "getMoveJob",
    params(JobPath),
    responses(
        (status = 200, description = "The job", body = Job),
        (status = 404, description = "No such job"),
        ReadErrors,
    )
)]
async fn get_job(
    State(app): State<App>,
    Path(path): Path<JobPath>,
    _: Params<NoBody>,
) -> Result<Response, ApiError> {
    confirmed_leader(&app.handle).await?;
    show(app, JobId(path.id)).await
}

/// Pauses, resumes or cancels a move job, or changes its throttle.
#[utoipa::path(
    patch, path = "/move-jobs/{id}", tag = "partitions", operation_id = "updateMoveJob",
    params(JobPath), request_body = JobUpdate,
    responses(
        (status = 200, description = "The job", body = Job),
        (status = 404, description = "No such job"),
        (status = 409, description = "The job has finished, or is being cancelled"),
        ValidationFailed, WriteErrors,
    )
)]
async fn update_job(
    State(app): State<App>,
    Path(path): Path<JobPath>,
    Extension(caller): Extension<Caller>,
    _: Params<NoBody>,
    headers: HeaderMap,
    Json(update): Json<JobUpdate>,
) -> Result<Response, ApiError> {
    reject_key(&headers)?;
    check_throttle(update.throttle, update.no_throttle)?;
    let wanted = match update.state {
        None if update.throttle.is_some() || update.no_throttle => None,
        None => return Err(ApiError::missing("state")),
        Some(state) if update.throttle.is_some() || update.no_throttle => {
            return Err(ApiError::invalid(
                "state",
                state,
                "change the throttle in a separate request",
            ));
        }
        Some(JobState::Running) => Some(moves::JobState::Running),
        Some(JobState::Paused) => Some(moves::JobState::Paused),
        Some(JobState::Cancelled) => Some(moves::JobState::Cancelling),
        Some(other) => {
            return Err(ApiError::invalid(
                "state",
                other,
                "expected RUNNING, PAUSED or CANCELLED",
            ));
        }
    };
    confirmed_leader(&app.handle).await?;
    let (id, runner) = (JobId(path.id), Arc::clone(&app.jobs));
    let cancels = update.state == Some(JobState::Cancelled);
    let written = detached(async move {
        runner
            .write(&caller.principal, move |it| edits(id, wanted, &update, it))
            .await
    });
    match written.await {
        Err(HandleError::Refused(RequestError::Rejected(rejection)))
            if rejection.is_due_to(RejectionCause::JobState) =>
        {
            // A retry must not fail because its first attempt has succeeded.
            if !cancels || find(&app, id)?.state != moves::JobState::Cancelled {
                return Err(ApiError::from(rejection).recast(Code::Conflict, "state"));
            }
        }
        Err(error) => return Err(error.into()),
        Ok(_) => app.jobs.settle(Some(id)).await,
    }
    show(app, id).await
}

/// Removes the throttles that jobs or `dmqctl` have set, and that no move needs any more.
#[utoipa::path(
    delete, path = "/reassignments/throttles", tag = "partitions", operation_id = "releaseThrottles",
    responses((status = 200, description = "The rate that was removed", body = ReleasedThrottle), WriteErrors)
)]
pub(super) async fn release_throttles(
    State(app): State<App>,
    Extension(caller): Extension<Caller>,
    _: Params<NoBody>,
) -> Result<Response, ApiError> {
    confirmed_leader(&app.handle).await?;
    let before = throttle::rate(&app.handle.view().image);
    // A job whose moves have just ended still holds its throttle.
    app.jobs.settle(None).await;
    while app
        .jobs
        .write(&caller.principal, |it| Ok(release(it)))
        .await?
    {}
    let (view, mut released) = (app.handle.view(), ReleasedThrottle::default());
    released.rate = before.filter(|_| throttle::rate(&view.image).is_none());
    respond::viewed(&view, &released)
}

/// A change to a job is not a single log entry, so no idempotency record can cover it.
fn reject_key(headers: &HeaderMap) -> Result<(), ApiError> {
    if headers.contains_key(IDEMPOTENCY_KEY) {
        let rule = "move jobs do not support this header; a submission has submissionId instead";
        return Err(ApiError::of_field(
            Code::InvalidHeader,
            "Idempotency-Key",
            "set",
            rule,
        ));
    }
    Ok(())
}

fn release(observed: Observed<'_>) -> Vec<Command> {
    let then = throttle::release(observed.image, None);
    if then.is_empty() {
        return Vec::new();
    }
    vec![Command::Transaction(Transaction {
        then,
        ..Transaction::default()
    })]
}

fn edits(
    id: JobId,
    wanted: Option<moves::JobState>,
    update: &JobUpdate,
    observed: Observed<'_>,
) -> Result<Vec<Command>, Rejection> {
    let image = observed.image;
    let Some(job) = image.jobs().get(id) else {
        return Ok(Vec::new());
    };
    if let Some(rate) = update.throttle {
        // Fails if the job's topics or brokers have a user's throttle, which would stay in effect.
        let pending = job.pending().map(|(_, it)| it);
        let moves: Vec<Move> = job.running().chain(pending).cloned().collect();
        throttle::resolve(image, Choice::Rate(rate), &job.spec.goal, &moves, |it| {
            it.to_string()
        })?;
    }
    Ok(vec![match wanted {
        Some(state) => set_state(job, state, observed.image),
        None => set_throttle(job, update.throttle, observed),
    }])
}

fn translate(
    image: &Image,
    owner: Principal,
    body: JobRequest,
) -> Result<(JobSpec, PlanRequest), ApiError> {
    let mut request = to_request(image, &body.plan)?;
    request.accepts_lower_min_isr = body.plan.accept_lower_min_isr == Some(true);
    if let Some(moves) = body.moves
        && request
            .moves
            .replace(moves.into_iter().map(to_move).collect())
            .is_some()
    {
        return Err(ApiError::invalid(
            "moves",
            "set",
            "this goal does not allow it",
        ));
    }
    let limit = |field: &str, value: u16| match value {
        1..=LIMIT_MAX => Ok(u32::from(value)),
        _ => Err(ApiError::invalid(
            field,
            value,
            &format!("must be from 1 to {LIMIT_MAX}"),
        )),
    };
    let mut accepted = CheckKind::ALL.to_vec();
    if let Some(names) = &body.accepted_checks {
        let known = CheckKind::ALL.map(check_name);
        if let Some(name) = names.iter().find(|it| !known.contains(&it.as_str())) {
            let rule = format!("expected one of {}", known.join(", "));
            return Err(ApiError::invalid("acceptedChecks", name, &rule));
        }
        accepted.retain(|kind| names.iter().any(|it| it == check_name(*kind)));
    }
    let submission = body.submission_id.filter(|id| !id.is_nil());
    let spec = JobSpec {
        submission: submission.unwrap_or_else(|| new_request_id().0),
        limits: Limits {
            wave_size: limit("waveSize", body.wave_size.unwrap_or(WAVE_SIZE))?,
            per_broker: limit("perBroker", body.per_broker.unwrap_or(PER_BROKER))?,
            max_disk_percent: request.max_disk_percent,
        },
        accepted,
        accepts_lower_min_isr: request.accepts_lower_min_isr,
        ..JobSpec::new(owner, request.goal.clone())
    };
    Ok((spec, request))
}

fn to_move(step: PlannedMove) -> Move {
    let [from, to] = [step.from, step.to].map(|ids| ids.into_iter().map(BrokerId).collect());
    Move::new(
        (TopicId(step.topic_id), PartitionId(step.partition_id)),
        from,
        to,
    )
}

/// Finishes a write even if the client disconnects.
async fn detached<T: Send + 'static>(
    write: impl Future<Output = Result<T, HandleError>> + Send + 'static,
) -> Result<T, HandleError> {
    let done = tokio::spawn(write).await;
    done.map_err(|error| HandleError::Internal(error.to_string()))?
}

fn find(app: &App, id: JobId) -> Result<MoveJob, ApiError> {
    let job = app.handle.view().image.jobs().get(id).cloned();
    job.ok_or_else(|| match require_leader(&app.handle.status()) {
        Ok(()) => ApiError::of_field(Code::NotFound, "id", &id.to_string(), "no such job"),
        Err(error) => error.into(),
    })
}

async fn show(app: App, id: JobId) -> Result<Response, ApiError> {
    let job = find(&app, id)?;
    scan(app.handle.view(), move |image| rows::row(&app, image, &job)).await
}
