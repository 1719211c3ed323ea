//! Reconciles one `DmqMetadataCluster`: observe, plan, write the status, act and publish Events.

use std::sync::Arc;
use std::time::{Duration, Instant};

use dmq_crd::{DmqMetadataCluster, DmqMetadataClusterStatus};
use kube::runtime::controller::Action as Next;
use tokio::time::timeout;

use crate::act::{Actor, status};
use crate::context::Context;
use crate::context::quiescent::LastObservation;
use crate::error::Error;
use crate::events;
use crate::key::Key;
use crate::observe::{Observation, has_colocated_pods, observe};
use crate::plan::{Plan, Requeue, plan};
use crate::resources::Guarded;
use crate::{brokers, report};

/// A reconcile that exceeds this timeout is cancelled and retried.
const RECONCILE_TIMEOUT: Duration = Duration::from_mins(1);
/// Delay for [`Requeue::Now`].
const NOW: Duration = Duration::from_millis(50);
/// Delay for [`Requeue::Soon`].
const SOON: Duration = Duration::from_secs(2);
/// Delay for [`Requeue::Idle`].
pub(super) const IDLE: Duration = Duration::from_secs(30);
/// Delay for a quorum at rest, as a safety net for changes that nothing else has detected.
const RESYNC: Duration = Duration::from_mins(10);

/// Runs one reconcile with a timeout, and records its metrics.
pub(super) async fn reconcile(object: Arc<Guarded>, context: Arc<Context>) -> Result<Next, Error> {
    let key = Key::of(object.as_ref());
    let began = Instant::now();
    let quorums = &context.quorums;
    quorums.if_known(&key, |quorum| quorum.at_rest = None);
    let result = match &object.0 {
        Ok(watched) => timeout(RECONCILE_TIMEOUT, reconcile_once(&context, &key, watched))
            .await
            .unwrap_or(Err(Error::TimedOut(RECONCILE_TIMEOUT))),
        Err(invalid) => {
            events::unreadable(&context, invalid).await;
            Err(Error::Unusable(format!(
                "failed to parse the resource: {}",
                invalid.error
            )))
        }
    };
    let failure = result.as_ref().err().map(Error::reason);
    context.metrics.record_reconcile(began.elapsed(), failure);
    if result.is_ok() {
        quorums.if_known(&key, |quorum| quorum.backoff.reset());
    }
    result
}

/// Logs a failed reconcile and schedules the retry.
#[allow(
    clippy::needless_pass_by_value,
    reason = "signature required by kube's Controller"
)]
pub(super) fn on_error(object: Arc<Guarded>, error: &Error, context: Arc<Context>) -> Next {
    let key = Key::of(object.as_ref());
    let (namespace, name) = (key.namespace.as_str(), key.name.as_str());
    let (reason, quorums) = (error.reason(), &context.quorums);
    if error.is_conflict() {
        tracing::debug!(namespace, name, reason, %error, "observed state is stale; retrying");
        return Next::requeue(quorums.with(&key, |quorum| quorum.backoff.conflicted()));
    }
    let delay = quorums.with(&key, |quorum| quorum.backoff.failed());
    tracing::warn!(namespace, name, reason, %error, again_in = ?delay, "reconcile failed");
    Next::requeue(delay)
}

async fn reconcile_once(
    context: &Context,
    key: &Key,
    watched: &DmqMetadataCluster,
) -> Result<Next, Error> {
    // Another operator's quorum is not worth observing.
    let status = watched.status.as_ref();
    let named = status.and_then(|status| status.operator.as_ref());
    let names_other = named.is_some_and(|name| *name != context.release);
    if names_other && defers_to_another_operator(context, key, watched).await? {
        return Ok(Next::requeue(IDLE));
    }
    let observation = observe(
        &context.client,
        &context.member_client,
        &context.settings,
        key,
    );
    let Some(mut observation) = Box::pin(observation).await? else {
        context.forget(key);
        return Ok(Next::await_change());
    };
    let kafka = &mut observation.state.security.kafka;
    (context.quorums).if_known(key, |it| {
        kafka.trusted_by_brokers.clone_from(&it.trusted_by_brokers);
    });
    let cluster = &observation.state.cluster;
    if defers_to_another_operator(context, key, cluster).await? {
        return Ok(Next::requeue(IDLE));
    }
    context.streams.follow(key, &observation.followed());
    let mut plan = plan(&observation.state);
    let strategy = &observation.state.cluster.spec.update_strategy;
    let seconds = u64::try_from(strategy.progress_deadline_seconds).unwrap_or_default();
    let deadline = Duration::from_secs(seconds);
    let quorums = &context.quorums;
    let had_failed = quorums.with(key, |quorum| {
        quorum.k8s_nodes = observation.state.k8s_nodes.keys().cloned().collect();
        quorum.is_colocated = has_colocated_pods(&observation.state);
        let leader = observation.state.leader.as_ref();
        let url = leader.and_then(|leader| observation.urls.get(&leader.ordinal()));
        quorum.controller = url.map(|url| (Arc::clone(&observation.member_client), url.clone()));
        quorum.failure.add_to(&mut plan.report, deadline)
    });
    let (next, outcome) = execute(context, key, &observation, &plan).await?;
    context.metrics.show(key, &next);
    context.metrics.show_backups(key, cluster.status.as_ref());
    let security = &observation.state.security;
    context.metrics.certificates.show(key, security, &next);
    quorums.with(key, |quorum| quorum.failure.record(&outcome));
    // The status still shows the previous failure, so requeue immediately to clear it.
    let when = if had_failed {
        Requeue::Now
    } else {
        plan.requeue
    };
    outcome?;
    if when == Requeue::Idle
        && let Some(last) = LastObservation::at_rest(&observation)
    {
        quorums.with(key, |quorum| quorum.at_rest = Some(last));
        return Ok(Next::requeue(RESYNC));
    }
    Ok(requeue(when))
}

/// Returns whether another operator manages the resource, and if so stops following it.
async fn defers_to_another_operator(
    context: &Context,
    key: &Key,
    cluster: &DmqMetadataCluster,
) -> Result<bool, Error> {
    let (client, release) = (&context.client, &context.release);
    let other = context.ownership.other(client, release, key, cluster);
    let Some(other) = other.await? else {
        return Ok(false);
    };
    context.leave(key);
    if other.is_new {
        events::another_operator(context, cluster, &other.name).await;
    }
    Ok(true)
}

/// Writes the status, then executes the plan. Returns the new status and the plan's outcome.
async fn execute(
    context: &Context,
    key: &Key,
    observation: &Observation,
    plan: &Plan,
) -> Result<(DmqMetadataClusterStatus, Result<(), Error>), Error> {
    let cluster = &observation.state.cluster;
    let last_status = cluster.status.as_ref();
    let mut known = last_status.cloned();
    context.quorums.if_known(key, |quorum| {
        if let Some((known, current)) = known.as_mut().zip(quorum.broker_conditions.as_ref()) {
            (known.conditions).retain(|it| !brokers::CONDITIONS.contains(&it.type_.as_str()));
            known.conditions.extend_from_slice(current);
        }
    });
    let mut next = report::status(&observation.state, plan, known.as_ref());
    next.operator = Some(context.release.clone());
    log_changes(key, last_status, &next);
    let version = status::write(context, key, cluster, &next).await?;
    let cluster_id = observation.cluster_id();
    let mut actor = Actor::new(context, key, observation, &cluster_id, version);
    let (done, outcome) = actor.act(&plan.actions).await;
    let mut notes = report::events(&key.name, last_status, &next, plan, &done);
    let leader = observation.state.leader.as_ref();
    if let Some(health) = leader.and_then(|leader| leader.brokers.as_ref()) {
        notes.extend(report::directory_event(last_status, health));
        notes.extend(report::finding_events(last_status, health));
    }
    events::publish(context, cluster, &notes).await;
    if let Err(error) = &outcome {
        events::failed(context, cluster, error).await;
    }
    Ok((next, outcome))
}

/// Logs a line when the phase, leader or term changes.
fn log_changes(
    key: &Key,
    last: Option<&DmqMetadataClusterStatus>,
    next: &DmqMetadataClusterStatus,
) {
    let leader = |status: &DmqMetadataClusterStatus| {
        let leader = status.leader.as_ref();
        leader.map(|leader| leader.pod_name.clone())
    };
    let shown = |status: &DmqMetadataClusterStatus| (status.phase, leader(status), status.term);
    if last.map(shown) == Some(shown(next)) {
        return;
    }
    tracing::info!(
        namespace = key.namespace,
        name = key.name,
        phase = next.phase.map(|phase| format!("{phase:?}")),
        leader = leader(next),
        term = next.term,
        "quorum state changed"
    );
}

fn requeue(when: Requeue) -> Next {
    Next::requeue(match when {
        Requeue::Now => NOW,
        Requeue::Soon => SOON,
        Requeue::Idle => IDLE,
    })
}

#[cfg(test)]
mod tests;
