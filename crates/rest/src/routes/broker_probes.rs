//! Probes that check whether a broker is safe to stop, and whether it has caught up after a restart.
//! Any node serves them, from a linearizable read.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::broker_health::{
    BrokerPostRestart, BrokerPostRestartQuery, BrokerPreRestart, BrokerPreRestartQuery,
    NAMED_PARTITIONS_MAX,
};
use dmq_health::lowering_warnings;
use dmq_metadata::kafka::HoldCause;
use dmq_metadata::{BrokerId, Image, Partition, Rejection, RejectionCode, StopImpact, min_isr};
use dmq_runtime::handle::Handle;
use serde::Serialize;
use tokio::time::{Instant, sleep};
use utoipa_axum::routes;

use super::brokers::{BrokerPath, check_broker_id};
use super::summary::on_scan_thread;
use crate::error::ApiError;
use crate::extract::{LINEARIZABLE, Params, Path};
use crate::http::respond;
use crate::openapi::{ReadErrors, ValidationFailed};
use crate::state::Routes;

const WAIT_MAX_MS: u64 = 60_000;
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The most partitions that a reason names.
const EXAMPLES_MAX: usize = 5;

pub(crate) fn routes() -> Vec<Routes> {
    vec![routes!(probe_pre_restart), routes!(probe_post_restart)]
}

/// Checks whether a broker can stop without a partition going offline or below its minimum ISR.
#[utoipa::path(
    get, path = "/brokers/{id}/probe/pre-restart", tag = "brokers", operation_id = "probeBrokerPreRestart",
    params(BrokerPath, BrokerPreRestartQuery),
    responses(
        (status = 200, description = "The probe result", body = BrokerPreRestart),
        (status = 404, description = "The broker is not registered"),
        ValidationFailed,
        ReadErrors,
    )
)]
async fn probe_pre_restart(
    State(handle): State<Handle>,
    Path(BrokerPath { id }): Path<BrokerPath>,
    Params(query): Params<BrokerPreRestartQuery>,
) -> Result<Response, ApiError> {
    let accepts_downtime = query.accept_downtime == Some(true);
    let probe = move |image: &Image| pre_restart(image, BrokerId(id), accepts_downtime);
    wait(&handle, query.wait_ms, probe, |it| {
        it.safe || it.needs_downtime
    })
    .await
}

/// Checks whether a broker is online and back in all its ISRs.
#[utoipa::path(
    get, path = "/brokers/{id}/probe/post-restart", tag = "brokers", operation_id = "probeBrokerPostRestart",
    params(BrokerPath, BrokerPostRestartQuery),
    responses((status = 200, description = "The probe result", body = BrokerPostRestart), ValidationFailed, ReadErrors)
)]
async fn probe_post_restart(
    State(handle): State<Handle>,
    Path(BrokerPath { id }): Path<BrokerPath>,
    Params(query): Params<BrokerPostRestartQuery>,
) -> Result<Response, ApiError> {
    check_broker_id(&handle.view().image, BrokerId(id))?;
    let probe = move |image: &Image| Ok(post_restart(image, BrokerId(id)));
    wait(&handle, query.wait_ms, probe, |it| it.caught_up).await
}

/// Repeats a probe until its result is final, the time is up or the node shuts down.
async fn wait<T: Serialize + Send + 'static>(
    handle: &Handle,
    wait_ms: Option<u64>,
    probe: impl Fn(&Image) -> Result<T, Rejection> + Copy + Send + 'static,
    is_final: impl Fn(&T) -> bool,
) -> Result<Response, ApiError> {
    let wait_ms = wait_ms.unwrap_or(0);
    if wait_ms > WAIT_MAX_MS {
        let rule = format!("must be from 0 to {WAIT_MAX_MS}");
        return Err(ApiError::invalid("waitMs", wait_ms, &rule));
    }
    let deadline = Instant::now() + Duration::from_millis(wait_ms);
    loop {
        let view = handle.read(LINEARIZABLE).await?;
        let scanned = Arc::clone(&view);
        let result = on_scan_thread(move || probe(&scanned.image)).await??;
        let left = deadline.saturating_duration_since(Instant::now());
        if is_final(&result) || left.is_zero() || handle.status().stopping {
            return respond::viewed(&view, &result);
        }
        sleep(left.min(POLL_INTERVAL)).await;
    }
}

fn pre_restart(
    image: &Image,
    id: BrokerId,
    accepts_downtime: bool,
) -> Result<BrokerPreRestart, Rejection> {
    if image.broker(id).is_none() {
        let code = RejectionCode::BrokerIdNotRegistered;
        return Err(Rejection::new(
            code,
            "id",
            id,
            "the broker is not registered",
        ));
    }
    let (mut premature, mut unavoidable) = (Vec::new(), Vec::new());
    let lowered = min_isr::lowered(image);
    for partition in image.partitions_on_any(&[id]) {
        let mut minimum = image.min_insync_replicas(partition.topic_id);
        if let Some(configured) = lowered.get(&partition.topic_id) {
            minimum = minimum.max(min_isr::intended(partition, *configured));
        }
        match partition.stop_impact(id, minimum) {
            StopImpact::Premature => premature.push(partition),
            StopImpact::Unavoidable if !accepts_downtime => unavoidable.push(partition),
            StopImpact::Unavoidable | StopImpact::Harmless => {}
        }
    }
    let mut probe = BrokerPreRestart::default();
    probe.needs_downtime = !unavoidable.is_empty();
    let (blocking, problem) = if probe.needs_downtime {
        (unavoidable, "too few replicas to stay writable without it")
    } else {
        (premature, "no other in-sync replica to spare")
    };
    (probe.broker_id, probe.blocking_partitions) = (id.0, blocking.len() as u64);
    probe.partitions = names(image, &blocking);
    let mut quarantined = image.brokers().filter(|it| it.is_quarantined());
    let missing = quarantined.find(|it| blocking.iter().any(|row| row.is_missing_from_isr(it.id)));
    let problem = match missing {
        Some(broker) => format!("{problem} while broker {} is quarantined", broker.id),
        None => problem.to_owned(),
    };
    let mut holds = image.holds().iter();
    probe.reason =
        if holds.any(|it| it.cause != HoldCause::Dormant && image.has_replicas_on(it.broker)) {
            Some("no leadership can move while Kafka brokers are held".to_owned())
        } else {
            describe(blocking.len(), &probe.partitions, &problem)
        };
    probe.warnings = lowering_warnings(image);
    probe.safe = probe.reason.is_none();
    Ok(probe)
}

fn post_restart(image: &Image, id: BrokerId) -> BrokerPostRestart {
    let live = image.live_partitions_on(id);
    let blocking: Vec<_> = live.filter(|row| row.is_missing_from_isr(id)).collect();
    let leaders: BTreeSet<u32> = blocking
        .iter()
        .filter_map(|it| Some(it.leader?.0))
        .collect();
    let (mut probe, broker) = (BrokerPostRestart::default(), image.broker(id));
    (probe.broker_id, probe.blocking_partitions) = (id.0, blocking.len() as u64);
    probe.partitions = names(image, &blocking);
    probe.is_online = image.is_running(id);
    probe.is_quarantined = broker.is_some_and(|broker| broker.is_quarantined());
    probe.registered_at = broker.map(|broker| broker.registered_at.0);
    probe.reason = match broker {
        None => Some("it is not registered".to_owned()),
        Some(broker) if broker.fenced => Some("it is fenced".to_owned()),
        Some(_) if !probe.is_online => Some("it is shutting down".to_owned()),
        Some(_) if leaders.is_empty() => describe(blocking.len(), &probe.partitions, "no leader"),
        Some(_) if probe.is_quarantined => Some("it is quarantined".to_owned()),
        Some(_) => describe(blocking.len(), &probe.partitions, "an ISR that lacks it"),
    };
    probe.warnings = lowering_warnings(image);
    probe.caught_up = probe.reason.is_none();
    probe.leaders = leaders.into_iter().collect();
    probe
}

fn names(image: &Image, partitions: &[&Arc<Partition>]) -> Vec<String> {
    let name = |partition: &&Arc<Partition>| {
        let topic = image.topic_by_id(partition.topic_id)?;
        Some(format!("{}-{}", topic.name, partition.partition_id))
    };
    let first = partitions.iter().take(NAMED_PARTITIONS_MAX);
    first.filter_map(name).collect()
}

/// Returns `None` if no partition has the problem.
fn describe(count: usize, names: &[String], problem: &str) -> Option<String> {
    let examples = names[..names.len().min(EXAMPLES_MAX)].join(", ");
    match count {
        0 => None,
        1 => Some(format!("partition {examples} has {problem}")),
        2..=EXAMPLES_MAX => Some(format!("partitions {examples} have {problem}")),
        _ => Some(format!(
            "{count} partitions, such as {examples}, have {problem}"
        )),
    }
}
