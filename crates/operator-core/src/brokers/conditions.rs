//! The conditions and events that name the brokers' pods.

use dmq_api::rest::plans::BrokerLoad;
use dmq_crd::condition::{
    BROKER_CERTIFICATE_VALID, BROKER_PODS_HEALTHY, BROKERS_READY, BROKERS_SAFE_TO_STOP,
    BROKERS_UP_TO_DATE, CLUSTER_CONFIGS_APPLIED, STOP_UNSAFE,
};
use dmq_crd::{DmqMetadataCluster, Reason};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::ResourceExt as _;

use super::configs::DesiredConfigs;
use super::{ObservedBrokers, Stops, failure, pod, readiness};
use crate::report::EventNote;

pub const CONDITIONS: [&str; 6] = [
    BROKER_PODS_HEALTHY,
    BROKERS_SAFE_TO_STOP,
    BROKERS_UP_TO_DATE,
    BROKER_CERTIFICATE_VALID,
    CLUSTER_CONFIGS_APPLIED,
    BROKERS_READY,
];
/// The most brokers that a condition names.
const NAMED_MAX: usize = 10;

/// Why the broker in a pod is fenced.
enum Cause {
    /// This is part of every restart, and deserves no warning.
    Restart(&'static str),
    Fault(String),
}

/// A condition's status, reason and message.
pub(super) type Verdict = (&'static str, Reason, String);

/// Returns the next conditions, and a warning for each broker whose problem `last` does not have.
pub fn conditions(
    cluster: &DmqMetadataCluster,
    observed: &ObservedBrokers,
    stops: &Stops<'_>,
    last: &[Condition],
    now: &Time,
) -> (Vec<Condition>, Vec<EventNote>) {
    let last_of = |type_: &str| last.iter().find(|it| it.type_ == type_);
    let load = observed.controller.iter().flat_map(|it| &it.load);
    let fenced = load
        .filter(|it| it.fenced)
        .map(|it| describe(cluster, observed, it));
    let unregistered = observed
        .pods
        .iter()
        .filter_map(|it| describe_unregistered(observed, it));
    let down: Vec<_> = fenced
        .chain(unregistered.map(|it| (it, true)))
        .take(NAMED_MAX)
        .collect();
    let notes: Vec<&str> = down.iter().map(|it| it.0.note.as_str()).collect();
    let pods = match observed.controller {
        None => (
            "Unknown",
            Reason::Unknown,
            "No controller serves the brokers.".to_owned(),
        ),
        Some(_) if notes.is_empty() => healthy("No broker is fenced."),
        Some(_) => ("False", Reason::from("BrokersDown"), notes.join(" ")),
    };
    // A broker without a pod has been scaled away, or is about to get a new one.
    let faults = down.iter().filter(|it| it.1 && it.0.pod.is_some());
    let faults: Vec<&str> = faults.map(|it| it.0.note.as_str()).collect();
    let has_managed = observed.managed().next().is_some();
    let verdicts = [
        (!observed.pods.is_empty()).then_some(pods),
        has_managed.then(|| safe_to_stop(observed, stops)),
        has_managed.then(|| up_to_date(observed, stops)),
        observed.certificate_verdict(now.0),
        DesiredConfigs::of(cluster).map(|_| observed.configs.verdict()),
        readiness::verdict(cluster, (observed, stops), &faults, last, now.0),
    ];
    let conditions = CONDITIONS
        .into_iter()
        .zip(verdicts)
        .filter_map(|(type_, verdict)| {
            let (status, reason, message) = verdict?;
            // Only this condition depends on the spec, and each generation gets its own timeouts.
            let generation = (cluster.metadata.generation).filter(|_| type_ == BROKERS_READY);
            let same = last_of(type_)
                .filter(|it| it.status == status && it.observed_generation == generation);
            Some(Condition {
                type_: type_.to_owned(),
                status: status.to_owned(),
                reason: reason.to_string(),
                message,
                observed_generation: generation,
                last_transition_time: same.map_or(now, |it| &it.last_transition_time).clone(),
            })
        });
    let before = last_of(BROKER_PODS_HEALTHY);
    let faults = (down.into_iter()).filter_map(|(event, is_fault)| is_fault.then_some(event));
    let events = faults.filter(|event| before.is_none_or(|it| !it.message.contains(&event.note)));
    (conditions.collect(), events.collect())
}

pub(super) fn healthy(message: &str) -> Verdict {
    ("True", Reason::AsExpected, message.to_owned())
}

fn safe_to_stop(observed: &ObservedBrokers, stops: &Stops<'_>) -> Verdict {
    match (&observed.other_budget, &stops.obstacle) {
        (Some(name), _) => {
            let message = format!(
                "The operator cannot block unsafe evictions, because the PodDisruptionBudget \
                 {name} selects the brokers. Delete it."
            );
            ("False", Reason::from("BudgetConflict"), message)
        }
        (None, Some(obstacle)) => (
            "False",
            Reason::from(STOP_UNSAFE),
            format!("Evictions wait, because {obstacle}."),
        ),
        (None, None) => healthy("Any one broker may stop."),
    }
}

fn up_to_date(observed: &ObservedBrokers, stops: &Stops<'_>) -> Verdict {
    let count = observed.outdated.len();
    if count == 0 {
        return healthy("No pod is waiting to be replaced.");
    }
    let waiting = (stops.obstacle.as_ref()).map(|it| format!(" The update waits, because {it}."));
    let message = format!("Pods to replace: {count}.{}", waiting.unwrap_or_default());
    ("False", Reason::from("BrokersOutdated"), message)
}

/// Returns the event for a fenced broker, and whether a fault is the cause.
fn describe(
    cluster: &DmqMetadataCluster,
    observed: &ObservedBrokers,
    broker: &BrokerLoad,
) -> (EventNote, bool) {
    let id = broker.id;
    let pod = observed
        .pods
        .iter()
        .find(|it| pod::broker_id(it) == Some(id));
    let target = format!(
        "{id} -q {} -n {}",
        cluster.instance(),
        cluster.in_namespace()
    );
    let found = pod.map(|it| (it.name_any(), cause(observed, it)));
    let problem = match (&found, broker.replicas) {
        (Some((name, Cause::Restart(why))), _) => format!("(pod {name}) is fenced: {why}"),
        (Some((name, Cause::Fault(why))), _) => format!("(pod {name}) is fenced: {why}"),
        (None, 0) if broker.only_copies > 0 => {
            "has no pod, and an undelete would need it; see `kubectl dmq topics list --deleted`"
                .to_owned()
        }
        (None, 0) => {
            format!("has no pod and no replicas; run `kubectl dmq brokers unregister {target}`")
        }
        (None, _) => {
            format!("has no pod; bring it back, or run `kubectl dmq brokers drain {target}`")
        }
    };
    // The controller counts the copies on fenced brokers too.
    let mut load = observed.controller.iter().flat_map(|it| &it.load);
    let is_other_down = load.any(|it| it.id != id && it.fenced && it.replicas > 0);
    let copies = match (broker.replicas, broker.only_copies) {
        (0, 0) => String::new(),
        (_, 0) if is_other_down => " Keep its volume; other copies are down too.".to_owned(),
        (_, 0) => " It holds no last copy.".to_owned(),
        (_, count) => format!(" Keep its volume; partitions whose last copy it may hold: {count}."),
    };
    let event = EventNote {
        pod: pod.map(|it| it.name_any()),
        ..EventNote::warning(
            Reason::from("BrokerDown"),
            &format!("Broker {id} {problem}.{copies}"),
        )
    };
    (event, !matches!(found, Some((_, Cause::Restart(_)))))
}

/// Returns the event for a broker that has never got far enough to register.
fn describe_unregistered(observed: &ObservedBrokers, pod: &Pod) -> Option<EventNote> {
    let id = pod::broker_id(pod)?;
    let is_known = observed
        .controller
        .as_ref()?
        .load
        .iter()
        .any(|it| it.id == id);
    if is_known || pod::is_true(pod, "ContainersReady") {
        return None;
    }
    let Cause::Fault(why) = cause(observed, pod) else {
        return None;
    };
    let name = pod.name_any();
    let note = format!("Broker {id} (pod {name}) has not registered: {why}.");
    Some(EventNote {
        pod: Some(name),
        ..EventNote::warning(Reason::from("BrokerDown"), &note)
    })
}

fn cause(observed: &ObservedBrokers, pod: &Pod) -> Cause {
    let is_unscheduled = pod::condition(pod, "PodScheduled").is_some_and(|it| it.status == "False");
    let fault = if let Some(node) = observed.lost_nodes.get(&pod.name_any()) {
        format!("the pod or its volume is tied to the lost Kubernetes node or zone {node}")
    } else if pod::is_terminating(pod) {
        return Cause::Restart("the pod is stopping");
    } else if is_unscheduled {
        "the pod cannot be scheduled".to_owned()
    } else if let Some(rejection) = observed.rejection(pod) {
        rejection.summary.clone()
    } else if pod::is_true(pod, "ContainersReady") {
        "it is running, but sends no heartbeats".to_owned()
    } else if let Some(failure) = failure::describe(pod) {
        failure
    } else {
        return Cause::Restart("it is starting, or does not respond");
    };
    Cause::Fault(fault)
}
