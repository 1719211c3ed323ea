//! The condition `BrokersReady`, through which Helm, Flux and Argo CD wait for the brokers.
//!
//! Those tools give up, and may roll back, as soon as a resource has failed. So a failure is
//! reported only if the operator has no pod to replace, and a repair has had time to take effect.

use dmq_api::rest::broker_health::FindingKind;
use dmq_crd::condition::{BROKER_PODS_HEALTHY, BROKERS_FAILED_REASON, BROKERS_READY};
use dmq_crd::names::annotation;
use dmq_crd::{DmqMetadataCluster, Reason};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt as _;

use super::conditions::{Verdict, healthy};
use super::configs::{ConfigsState, DesiredConfigs};
use super::{ObservedBrokers, Stops, pod};

/// How long a failure that will not pass by itself must last.
const REPAIR_TIMEOUT: SignedDuration = SignedDuration::from_mins(1);

/// Returns `None` unless the quorum names a revision of its brokers. `faults` describes the brokers
/// that are down, other than for an ordinary restart.
pub(super) fn verdict(
    cluster: &DmqMetadataCluster,
    (observed, stops): (&ObservedBrokers, &Stops<'_>),
    faults: &[&str],
    last: &[Condition],
    now: Timestamp,
) -> Option<Verdict> {
    let revision = cluster.request(annotation::BROKER_REVISION)?;
    let waiting = |message| Some(("False", Reason::from("WaitingForBrokers"), message));
    let mut sets = observed.stateful_sets.iter();
    if observed.is_revision_pending || !sets.any(|it| it.revision.as_deref() == Some(revision)) {
        return waiting("The brokers' StatefulSet has no pods or is not up to date.".to_owned());
    }
    let Some((message, timeout)) = failure(cluster, observed, faults, now) else {
        return match pending(cluster, observed, stops) {
            Some(message) => waiting(message),
            None => Some(healthy("All brokers are up to date and in sync.")),
        };
    };
    let is_repairing = observed.pods.iter().any(|it| pod::is_terminating(it))
        || (stops.next_replacement(observed).is_some()
            && observed.have_certificates_for_new_pods(now));
    let unchanged = unchanged_since(cluster, observed, last);
    if is_repairing || unchanged.is_none_or(|since| now.duration_since(since) < timeout) {
        return waiting(message);
    }
    Some(("False", Reason::from(BROKERS_FAILED_REASON), message))
}

/// Returns what has gone wrong, and how long to wait for it to pass.
fn failure(
    cluster: &DmqMetadataCluster,
    observed: &ObservedBrokers,
    faults: &[&str],
    now: Timestamp,
) -> Option<(String, SignedDuration)> {
    // A pod may be waiting for an autoscaler or a registry, and a certificate for its issuer.
    let seconds = cluster.spec.update_strategy.progress_deadline_seconds;
    let progress_deadline = SignedDuration::from_secs(seconds.into());
    if !faults.is_empty() {
        let is_outage = (observed.controller.as_ref())
            .is_some_and(|it| it.health.offline_partitions > 0)
            && observed.pods.iter().all(|it| pod::started_at(it).is_some());
        // A rejected version may be that of an earlier pod, which a rollback has replaced.
        let fails_tls =
            |pod| (observed.rejection(pod)).is_some_and(|it| it.kind == FindingKind::TlsRejected);
        let is_certain = is_outage
            || (observed.pods.iter()).any(|it| pod::is_crash_looping(it) || fails_tls(it));
        let timeout = if is_certain {
            REPAIR_TIMEOUT
        } else {
            progress_deadline
        };
        return Some((faults.join(" "), timeout));
    }
    if let ConfigsState::Rejected(_) = observed.configs {
        return Some((observed.configs.verdict().2, REPAIR_TIMEOUT));
    }
    if let Some(why) = observed.lockout() {
        return Some((format!("No broker may restart: {why}."), REPAIR_TIMEOUT));
    }
    let (_, reason, message) = observed.certificate_verdict(now)?;
    let listener = observed.secrets.listener.as_ref();
    if listener.is_some_and(|it| it.copy.is_none() || it.is_from_other_source) {
        return Some((message, progress_deadline));
    }
    (reason == Reason::CertificateExpired).then_some((message, REPAIR_TIMEOUT))
}

/// Returns the step of an ordinary update that has yet to complete.
fn pending(
    cluster: &DmqMetadataCluster,
    observed: &ObservedBrokers,
    stops: &Stops<'_>,
) -> Option<String> {
    let wanted: usize = observed.stateful_sets.iter().map(|it| it.replicas).sum();
    let outdated = observed.outdated.len() + observed.unlabelled.len();
    Some(if outdated > 0 {
        format!("Brokers' pods to replace: {outdated}.")
    } else if observed.pods.len() != wanted {
        format!("Brokers' pods: {} of {wanted}.", observed.pods.len())
    } else if let Some(obstacle) = &stops.obstacle {
        format!("Waiting, because {obstacle}.")
    } else if DesiredConfigs::of(cluster).is_some() && observed.configs != ConfigsState::Applied {
        "Waiting for the cluster-wide configs.".to_owned()
    } else {
        return None;
    })
}

/// Returns the later of when this generation was first found not ready, when a broker went down
/// and when the newest pod was created.
fn unchanged_since(
    cluster: &DmqMetadataCluster,
    observed: &ObservedBrokers,
    last: &[Condition],
) -> Option<Timestamp> {
    let find = |type_: &str| last.iter().find(|it| it.type_ == type_);
    let own = find(BROKERS_READY)
        .filter(|it| it.status == "False" && it.observed_generation == cluster.metadata.generation);
    let conditions = [own?].into_iter().chain(find(BROKER_PODS_HEALTHY));
    let created = observed
        .pods
        .iter()
        .filter_map(|it| it.creation_timestamp());
    let changed = conditions.map(|it| it.last_transition_time.clone());
    changed.chain(created).map(|it| it.0).max()
}
