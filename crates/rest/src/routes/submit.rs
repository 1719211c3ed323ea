//! Submits a command to the member and converts its outcome into a response.

use std::time::Instant;

use axum::response::Response;
use dmq_api::rest::query::TryWriteQuery;
use dmq_api::status::Code;
use dmq_metadata::{
    Command, DedupKey, FeatureLevel, Image, KeyedWrite, Rejection, RejectionCode, Reply,
};
use dmq_replica::{CommittedWrite, ReadRequest};
use dmq_runtime::controller::longest_log::{choose_leaders, prepare_elections};
use dmq_runtime::controller::quota;
use dmq_runtime::handle::{CommandRequest, Handle};
use serde::Serialize;

use crate::error::ApiError;
use crate::extract::Write;
use crate::http::respond::{self, Submitted, unexpected_reply};
use crate::state::App;

/// Proposes a command and waits for its outcome. A rejection carries the index at which it was
/// decided: the command's own entry, or the current state's index if the command was rejected
/// before reaching the log.
pub(crate) async fn submit(app: &App, mut request: CommandRequest) -> Result<Submitted, ApiError> {
    check_level(&app.handle, &request).await?;
    prepare_elections(&app.handle, &app.brokers, &mut request.command).await?;
    let cost = charge(app, &request)?;
    let user = request.principal.clone();
    let item_costs = match &request.command {
        Command::Batch(batch) if cost > 0 => {
            quota::costs(&app.handle.view().image, &batch.operations)
        }
        _ => Vec::new(),
    };
    let done = propose(&app.handle, request).await;
    let unspent = match done.as_ref().map(|done| &done.reply) {
        Ok(Reply::BatchDone(batch)) => quota::rejected_cost(&item_costs, &batch.outcomes),
        Err(error) if !error.problem().outcome_unknown => cost,
        _ => 0,
    };
    if unspent > 0 {
        app.quotas.refund(&user, unspent.min(cost));
    }
    done
}

/// Proposes one of the controller's own commands, to which no quota applies.
pub(crate) async fn submit_own(handle: &Handle, command: Command) -> Result<(), ApiError> {
    let request = CommandRequest::own(command);
    check_level(handle, &request).await?;
    propose(handle, request).await.map(drop)
}

/// Charges the command to the user's quota and returns its cost. Retries with a recorded
/// idempotency key are free.
fn charge(app: &App, request: &CommandRequest) -> Result<u32, ApiError> {
    let (view, user) = (app.handle.view(), &request.principal);
    let Some(rate) = quota::rate(&view.image, user).filter(|_| app.handle.status().is_leader())
    else {
        return Ok(0);
    };
    let is_retry = request.idempotency.as_ref().is_some_and(|given| {
        let key = DedupKey {
            principal: user.clone(),
            key: given.key.clone(),
        };
        view.image
            .dedup(&key)
            .is_some_and(|entry| !entry.is_expired(app.handle.status().log_time))
    });
    let cost = quota::cost(&view.image, &request.command);
    if is_retry || cost == 0 {
        return Ok(0);
    }
    app.quotas
        .charge(user, rate, cost, Instant::now())
        .map_err(|wait| {
            let seconds = wait.as_secs() + 1;
            let detail = format!(
                "`{user}` has exceeded its quota ({} is {rate}); retry in {seconds} s",
                quota::RATE
            );
            ApiError::new(Code::ThrottlingQuotaExceeded, detail).retry_after(seconds)
        })?;
    Ok(cost)
}

async fn propose(handle: &Handle, request: CommandRequest) -> Result<Submitted, ApiError> {
    let keyed = request.idempotency.is_some().then(|| {
        let budget = handle.status().state_budget;
        KeyedWrite::new(
            &request.principal,
            request.is_admin,
            &request.command,
            budget,
        )
    });
    let CommittedWrite {
        id,
        outcome,
        projected,
    } = handle.propose(request).await?;
    let (index, term) = (id.index, id.term);
    match outcome {
        Ok(reply) => Ok(Submitted {
            index,
            term,
            projected,
            reply,
        }),
        Err(rejection) => {
            let rejection = with_broker_advice(rejection, &handle.view().image);
            let error = match keyed {
                Some(write) if rejection.code == RejectionCode::TooManyRequests => {
                    too_many_keys(handle, &write, rejection)
                }
                Some(_) => ApiError::from(rejection).recorded(),
                None => ApiError::from(rejection),
            };
            Err(error.at(index, term))
        }
    }
}

/// Explains how to get a broker if replicas cannot be placed because there is none. `apply` cannot
/// add this, because its messages are stored and must be the same in every version.
fn with_broker_advice(mut rejection: Rejection, image: &Image) -> Rejection {
    let is_about_placement = matches!(
        rejection.code,
        RejectionCode::InvalidReplicationFactor | RejectionCode::InvalidReplicaAssignment
    );
    if is_about_placement && image.brokers().next().is_none() {
        rejection.message.push_str(if image.serves_kafka() {
            ". A topic needs brokers: start a Kafka broker whose \
             controller.quorum.bootstrap.servers lists the addresses that `dmqctl kafka status` \
             shows"
        } else {
            ". A topic needs brokers: register one with POST /brokers, or set kafka.port \
             (spec.kafka on Kubernetes) and start Kafka brokers. To try the quorum out, run \
             `dmqctl brokers fake` or `kubectl dmq brokers fake`"
        });
    }
    rejection
}

/// Builds the error for a client that has too many idempotency keys. The rejection is not recorded
/// under the key, so the same request can be retried.
fn too_many_keys(handle: &Handle, write: &KeyedWrite, mut rejection: Rejection) -> ApiError {
    let view = handle.view();
    let now = handle.status().log_time.max(view.image.log_time());
    let seconds = write.wait_ms(&view.image, now).div_ceil(1_000).max(1);
    rejection.message = format!(
        "{}; nothing was changed. You can retry in {seconds} s, or immediately without an \
         Idempotency-Key",
        rejection.message
    );
    ApiError::from(rejection).retry_after(seconds)
}

/// Rejects a command that needs a higher feature level. Levels never decrease, so only a rejection
/// has to be confirmed with a linearizable read. Below the lowest level it is let through, because
/// the controller holds commands until it has raised the level.
async fn check_level(handle: &Handle, request: &CommandRequest) -> Result<(), ApiError> {
    let level = handle.view().image.feature_level();
    if level < FeatureLevel::MIN || request.command.check_level(level).is_ok() {
        return Ok(());
    }
    let view = handle.read(linearizable(request)).await?;
    let checked = request.command.check_level(view.image.feature_level());
    checked.map_err(|rejection| ApiError::from(rejection).at(view.last.index, view.last.term))
}

/// Builds a linearizable read with the same timeout as `request`.
pub(super) fn linearizable(request: &CommandRequest) -> ReadRequest {
    ReadRequest {
        linearizable: true,
        min_index: None,
        wait: request.timeout,
    }
}

/// Submits a write, or dry-runs it if `validateOnly` is set. `show` converts the reply into the
/// response body.
pub(super) async fn submit_or_dry_run<B: Sync, T: Serialize>(
    app: &App,
    write: &Write<TryWriteQuery, B>,
    command: Command,
    show: impl FnOnce(&Reply) -> Option<T>,
) -> Result<Response, ApiError> {
    let request = write.command(command)?;
    if write.query.validate_only == Some(true) {
        return dry_run(app, request, show).await;
    }
    submit(app, request).await?.respond(show)
}

/// Responds as if the command were the next log entry, without writing anything.
pub(super) async fn dry_run<T: Serialize>(
    app: &App,
    mut request: CommandRequest,
    show: impl FnOnce(&Reply) -> Option<T>,
) -> Result<Response, ApiError> {
    let view = app.handle.read(linearizable(&request)).await?;
    choose_leaders(&app.handle, &app.brokers, &mut request.command).await?;
    match app.handle.preview(&view.image, request) {
        Ok(reply) => respond::viewed(&view, &show(&reply).ok_or_else(unexpected_reply)?),
        Err(rejection) => {
            let error = ApiError::from(with_broker_advice(rejection, &view.image));
            Err(error.at(view.last.index, view.last.term))
        }
    }
}
