//! Decides which brokers may stop now, and which outdated pod is next.

use std::cmp::Reverse;

use dmq_api::rest::broker_health::FindingKind;
use dmq_crd::names::annotation;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use super::{ControllerView, ObservedBrokers, pod};

#[derive(Debug)]
pub struct Stops<'a> {
    /// The pods that may stop whatever the state of the others. That is often their repair.
    pub broken: Vec<&'a Pod>,
    /// Those of them that the operator may stop by itself.
    replaceable: Vec<&'a Pod>,
    /// Why none of the others may stop. Otherwise, any one of them may.
    pub obstacle: Option<String>,
}

#[derive(Debug, PartialEq)]
pub enum Replacement<'a> {
    /// No budget must keep a broken pod from being replaced.
    Delete(&'a Pod),
    /// An eviction competes with node drains for the one permitted disruption.
    Evict(&'a Pod),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// Fenced, or not running.
    Down,
    /// Quarantined, or the only broker that appears to be sick.
    Sick,
    Stopping,
    /// Missing from the ISR of an online partition.
    Lagging,
    NotReady,
    /// The controller cannot be asked, or does not know it.
    Unknown,
    Serving,
}

impl<'a> Stops<'a> {
    pub fn decide(observed: &'a ObservedBrokers, now: Timestamp) -> Self {
        let view = observed.controller.as_ref();
        let pods: Vec<_> = observed.managed().map(|it| (it, state(it, view))).collect();
        // Two brokers that could each be spared may not be spared together.
        let troubled = pods
            .iter()
            .filter(|it| !matches!(it.1, State::Down | State::Serving));
        let is_alone = troubled.count() == 1;
        let is_spare = |pod| view.is_some_and(|it| objection(it, pod).is_none());
        let is_any_down = pods.iter().any(|it| it.1 == State::Down);
        // The update may be what broke that pod. Another would then recover if it was left alone,
        // but not if it was replaced.
        let is_update_suspect = (pods.iter())
            .any(|it| it.1 == State::Down && !observed.outdated.contains(&it.0.name_any()));
        let (mut broken, mut replaceable) = (Vec::new(), Vec::new());
        for &(pod, state) in &pods {
            let (is_broken, is_replaceable) = match state {
                State::Down => (true, true),
                State::Sick => (true, is_alone && (!is_any_down || is_spare(pod))),
                State::Lagging | State::NotReady if is_alone && is_spare(pod) => (true, true),
                _ => (false, false),
            };
            broken.extend(is_broken.then_some(pod));
            let is_held = is_update_suspect && !pod::cannot_start(pod);
            replaceable.extend((is_replaceable && !is_held).then_some(pod));
        }
        Self {
            broken,
            replaceable,
            obstacle: view.map_or_else(
                || Some("no controller serves the brokers".to_owned()),
                |view| {
                    (observed.missing_certificate(now).map(str::to_owned))
                        .or_else(|| observed.lockout())
                        .or_else(|| obstacle(view, &pods))
                },
            ),
        }
    }

    /// Broken pods come first, and then the one whose certificates expire first, or frequent
    /// renewals would never reach the last pod. Otherwise the order is that of a StatefulSet.
    pub fn next_replacement(&self, observed: &'a ObservedBrokers) -> Option<Replacement<'a>> {
        let is_due =
            |it: &&Pod| observed.outdated.contains(&it.name_any()) && !pod::is_terminating(it);
        let broken = self.replaceable.iter().copied().find(is_due);
        let healthy = observed.managed().filter(is_due);
        let healthy = healthy.max_by_key(|it| Reverse(observed.deadline_of(it)));
        let healthy = healthy.filter(|_| self.obstacle.is_none());
        (broken.map(Replacement::Delete)).or(healthy.map(Replacement::Evict))
    }
}

fn state(pod: &Pod, view: Option<&ControllerView>) -> State {
    let Some((id, view)) = pod::broker_id(pod).zip(view) else {
        return pod::started_at(pod).map_or(State::Down, |_| State::Unknown);
    };
    let is_registered = view.load.iter().any(|it| it.id == id && it.registered);
    match view.post_restart.get(&id).filter(|it| it.is_online) {
        // It serves clients with the metadata of another quorum.
        None if !is_registered && pod::is_true(pod, "Ready") => State::Unknown,
        None => State::Down,
        Some(probe) if probe.is_quarantined || is_sole_suspect(view, id) => State::Sick,
        Some(_) if pod::is_terminating(pod) => State::Stopping,
        Some(probe) if !probe.leaders.is_empty() => State::Lagging,
        Some(_) if pod::is_true(pod, "Ready") => State::Serving,
        Some(_) => State::NotReady,
    }
}

/// If several brokers look sick, the cause is probably elsewhere.
fn is_sole_suspect(view: &ControllerView, id: u32) -> bool {
    let problems = view.health.problems.iter();
    let mut suspects = problems.filter(|it| it.kind == FindingKind::BrokerSuspected);
    let is_this_one = (suspects.next())
        .is_some_and(|it| it.is_critical && it.subject == Some(format!("broker/{id}")));
    is_this_one && suspects.next().is_none()
}

fn obstacle(view: &ControllerView, pods: &[(&Pod, State)]) -> Option<String> {
    let of_pod = |(pod, state): &(&Pod, State)| {
        let name = pod.name_any();
        let Some(id) = pod::broker_id(pod) else {
            let key = annotation::BROKER_ID_BASE;
            return Some(format!(
                "the annotation {key} of pod {name} is not a number"
            ));
        };
        let problem = match state {
            State::Serving => return None,
            State::Down => "is down",
            State::Sick => "is sick",
            State::Stopping => "is stopping",
            State::Lagging => "is catching up",
            State::NotReady => "is not Ready",
            State::Unknown => "is not registered",
        };
        Some(format!("broker {id} (pod {name}) {problem}"))
    };
    let absent = || {
        let broker = view.load.iter().find(|it| it.fenced && it.replicas > 0)?;
        Some(format!(
            "broker {} is down, and still has replicas",
            broker.id
        ))
    };
    let objections = || pods.iter().find_map(|(pod, _)| objection(view, pod));
    pods.iter()
        .find_map(of_pod)
        .or_else(absent)
        .or_else(objections)
}

fn objection(view: &ControllerView, pod: &Pod) -> Option<String> {
    let probe = view.pre_restart.get(&pod::broker_id(pod)?)?;
    let (id, reason) = (probe.broker_id, probe.reason.as_deref().unwrap_or_default());
    (!probe.safe).then(|| format!("broker {id} (pod {}) is needed: {reason}", pod.name_any()))
}
