//! Diagnoses problems that only appear in Events, such as a failed volume attachment or a rejected
//! pod creation. Events are only read when a member is missing.

use std::collections::BTreeMap;

use dmq_crd::{Reason, names};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::events::v1::Event;

use crate::convert::in_one_line;
use crate::observed::{Observed, Pod, PodCreationFailure, Problem};

/// Minimum pod age before its Events are read. Most pods start sooner.
const STARTUP_GRACE: SignedDuration = SignedDuration::from_secs(10);

/// The objects whose Events should be read.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct EventQueries {
    /// The StatefulSet's UID, if any pods are missing.
    pub(super) set: Option<String>,
    /// UIDs of pods that are slow to start but report no problem.
    pub(super) pods: Vec<String>,
}

/// The Events that were read.
#[derive(Debug, Default)]
pub(super) struct Causes {
    /// The StatefulSet's Events.
    pub(super) set: Vec<Event>,
    /// Pod Events, by pod UID.
    pub(super) pods: BTreeMap<String, Vec<Event>>,
}

/// Decides which Events to read for a quorum that should have `replicas` pods.
pub(super) fn event_queries(observed: &Observed, replicas: i32) -> EventQueries {
    let is_missing = |ordinal: i32| !observed.pods.contains_key(&ordinal);
    let set = observed.stateful_set.as_ref();
    let set = set.filter(|_| (0..replicas).any(is_missing));
    let is_unexplained = |pod: &&Pod| {
        let is_new = observed.now.duration_since(pod.created) < STARTUP_GRACE;
        // A pod that the operator marked has already started, so its Events would mislead.
        let has_cause = pod.problem.is_some() || pod.is_marked_unready();
        !pod.ready && !pod.terminating && !is_new && !has_cause
    };
    let pods = observed.pods.values().filter(is_unexplained);
    EventQueries {
        set: set.map(|set| set.uid.clone()),
        pods: pods.map(|pod| pod.uid.clone()).collect(),
    }
}

/// Adds the causes found in the Events to the observation.
pub(super) fn record(observed: &mut Observed, replicas: i32, causes: &Causes) {
    for ordinal in (0..replicas).filter(|ordinal| !observed.pods.contains_key(ordinal)) {
        let pod = names::pod(observed.cluster.instance(), ordinal);
        if let Some(refused) = refused(&causes.set, &pod) {
            observed.refused.insert(ordinal, refused);
        }
    }
    for pod in observed.pods.values_mut() {
        if let Some(events) = causes.pods.get(&pod.uid) {
            pod.problem = pod.problem.take().or_else(|| startup_problem(events));
        }
    }
}

/// Returns why Kubernetes failed to create the pod, unless a later attempt succeeded.
fn refused(events: &[Event], pod: &str) -> Option<PodCreationFailure> {
    let event_matches = |event: &&Event, reason: &str, needle: &str| {
        let note = event.note.as_deref().unwrap_or_default();
        event.reason.as_deref() == Some(reason) && note.contains(needle)
    };
    let (made, about) = (format!("create Pod {pod} in "), format!(" Pod {pod} in "));
    let made = events
        .iter()
        .filter(|event| event_matches(event, "SuccessfulCreate", &made));
    let made = made.filter_map(last_time).max();
    let failures = events
        .iter()
        .filter(|event| event_matches(event, "FailedCreate", &about));
    let since_then = failures.filter(|event| last_time(event) > made);
    let last = since_then.max_by_key(|event| last_time(event))?;
    let note = last.note.as_deref().unwrap_or_default();
    let why = note
        .split_once("failed error: ")
        .map_or(note, |(_, why)| why);
    Some(PodCreationFailure {
        since: first_time(last).max(made)?,
        why: in_one_line(Reason::FailedCreate, why).message,
    })
}

/// Returns why a pod has not started, based on its latest volume or sandbox Event.
fn startup_problem(events: &[Event]) -> Option<Problem> {
    let delays = events.iter().filter_map(|event| {
        let reason = Reason::from(event.reason.as_deref()?);
        let is_delay = matches!(
            reason,
            Reason::FailedAttachVolume
                | Reason::FailedMount
                | Reason::FailedMapVolume
                | Reason::FailedCreatePodSandBox
        );
        is_delay.then_some((event, reason))
    });
    let (newest, reason) = delays.max_by_key(|(event, _)| last_time(event))?;
    Some(in_one_line(
        reason,
        newest.note.as_deref().unwrap_or_default(),
    ))
}

/// Returns when an Event last occurred. Repeated Events are aggregated, and older Kubernetes
/// versions record that in different fields.
fn last_time(event: &Event) -> Option<Timestamp> {
    let old = event.deprecated_last_timestamp.as_ref().map(|time| time.0);
    let series = event
        .series
        .as_ref()
        .map(|series| series.last_observed_time.0);
    old.max(series).max(first_time(event))
}

fn first_time(event: &Event) -> Option<Timestamp> {
    let old = event.deprecated_first_timestamp.as_ref().map(|time| time.0);
    let new = event.event_time.as_ref().map(|time| time.0);
    let created = event.metadata.creation_timestamp.as_ref();
    old.or(new).or(created.map(|time| time.0))
}

#[cfg(test)]
mod tests;
