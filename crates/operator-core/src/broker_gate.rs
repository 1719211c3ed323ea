//! Decides the readiness gate of a Kafka broker's pod.
//!
//! The gate opens once for each start of the broker's container, when the broker has caught up. Only
//! a new start closes it, so nothing that happens elsewhere can make a Ready broker unready.

use dmq_api::rest::broker_health::BrokerPostRestart;
use dmq_crd::condition::BROKER_IN_SYNC;
use dmq_crd::names::annotation;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Pod, PodCondition};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::brokers::pod;

/// How long a registration from before the container's start may belong to its predecessor. The
/// limit keeps clock skew from closing the gate for good.
const PREDECESSOR_TIMEOUT: SignedDuration = SignedDuration::from_mins(1);

/// A pod that has both the label and the readiness gate.
#[derive(Clone, Debug)]
pub struct BrokerPod {
    pub quorum: String,
    /// `None` if the annotation is not a number, or if it is missing and the pod has no ordinal.
    pub broker_id: Option<u32>,
    started_at: Option<Time>,
    containers_ready: bool,
    is_ready: bool,
    /// Its `lastProbeTime` is the start of the container that it is about.
    gate: Option<PodCondition>,
}

impl BrokerPod {
    pub fn of(pod: &Pod) -> Option<Self> {
        let mut gates = pod.spec.as_ref()?.readiness_gates.iter().flatten();
        if pod::is_terminating(pod) || !gates.any(|it| it.condition_type == BROKER_IN_SYNC) {
            return None;
        }
        Some(Self {
            quorum: pod::quorum(pod)?.to_owned(),
            broker_id: pod::broker_id(pod),
            started_at: pod::started_at(pod).cloned(),
            containers_ready: pod::is_true(pod, "ContainersReady"),
            is_ready: pod::is_true(pod, "Ready"),
            gate: pod::condition(pod, BROKER_IN_SYNC).cloned(),
        })
    }

    /// Whether an operator has given a verdict on the running broker.
    pub fn has_verdict(&self) -> bool {
        let gate = self.gate.as_ref();
        gate.is_some_and(|it| it.reason.as_deref() != Some("Starting"))
    }

    fn is_open(&self) -> bool {
        let gate = self.gate.as_ref();
        gate.is_some_and(|it| it.status == "True" && it.last_probe_time == self.started_at)
    }

    /// Whether the broker runs, and the controller has yet to confirm that it has caught up.
    pub fn is_waiting(&self) -> bool {
        self.containers_ready && !self.is_open()
    }

    /// Returns the condition to write, if it has changed. `probe` is `None` if the quorum did not
    /// respond. `waiting` has the IDs of the quorum's brokers whose pods are waiting too.
    pub fn next_condition(
        &self,
        probe: Option<&BrokerPostRestart>,
        waiting: &[u32],
        now: Timestamp,
    ) -> Option<PodCondition> {
        let (quorum, id) = (&self.quorum, self.broker_id.unwrap_or_default());
        let (status, reason, message) = match probe {
            _ if self.is_open() => return None,
            None if self.is_ready && self.containers_ready => return None,
            _ if self.broker_id.is_none() => {
                let message = format!(
                    "The annotation {} must be a number.",
                    annotation::BROKER_ID_BASE
                );
                ("False", "InvalidBrokerId", message)
            }
            _ if !self.containers_ready => {
                ("False", "Starting", format!("Broker {id} is starting."))
            }
            None => {
                let message =
                    format!("No controller of the DmqMetadataCluster {quorum} has responded.");
                ("False", "QuorumUnavailable", message)
            }
            Some(probe) if self.has_caught_up(probe, waiting, now) => {
                ("True", "CaughtUp", format!("Broker {id} has caught up."))
            }
            Some(probe) if probe.is_quarantined => {
                let command = format!("kubectl dmq brokers release {id} -q {quorum}");
                let message =
                    format!("Broker {id} is quarantined. Once it is repaired, run `{command}`.");
                ("False", "Quarantined", message)
            }
            Some(_) => {
                let command = format!("kubectl dmq brokers wait --caught-up {id} -q {quorum}");
                let message = format!("Broker {id} is not in all its ISRs yet. See `{command}`.");
                ("False", "CatchingUp", message)
            }
        };
        let last = self.gate.as_ref().filter(|it| it.status == status);
        let next = PodCondition {
            type_: BROKER_IN_SYNC.to_owned(),
            status: status.to_owned(),
            reason: Some(reason.to_owned()),
            message: Some(message),
            last_probe_time: self.started_at.clone(),
            last_transition_time: last
                .map_or(Some(Time(now)), |it| it.last_transition_time.clone()),
            ..PodCondition::default()
        };
        let is_same = |it: &PodCondition| it.message == next.message && status == "False";
        (!last.is_some_and(is_same)).then_some(next)
    }

    /// A cold start must not deadlock. So a broker does not wait for offline partitions, whose
    /// replicas may start only after it is Ready, nor for leaders that may be waiting for it.
    fn has_caught_up(&self, probe: &BrokerPostRestart, waiting: &[u32], now: Timestamp) -> bool {
        let is_this_instance = self.started_at.as_ref().is_some_and(|Time(started)| {
            probe.registered_at >= Some(started.as_millisecond())
                || now.duration_since(*started) > PREDECESSOR_TIMEOUT
        });
        probe.is_online && is_this_instance && probe.leaders.iter().all(|id| waiting.contains(id))
    }
}

#[cfg(test)]
mod tests {
    use dmq_crd::names::label;
    use serde_json::{Value, json};

    use super::*;

    const STARTED: i64 = 1_000;

    fn at(seconds: i64) -> Timestamp {
        Timestamp::from_second(seconds).unwrap()
    }

    /// Returns pod 2, with these conditions true and its gate opened for a start at `opened_for`.
    fn manifest(conditions: &[&str], opened_for: Option<i64>) -> Value {
        let condition = |type_| json!({"type": type_, "status": "True"});
        let gate = |time| json!({"type": BROKER_IN_SYNC, "status": "True", "lastProbeTime": at(time).to_string()});
        let conditions: Vec<_> = conditions
            .iter()
            .map(condition)
            .chain(opened_for.map(gate))
            .collect();
        json!({
            "metadata": {"labels": {label::BROKER_OF: "meta", label::POD_INDEX: "2"}},
            "spec": {"containers": [{"name": "kafka"}], "readinessGates": [{"conditionType": BROKER_IN_SYNC}]},
            "status": {
                "conditions": conditions,
                "containerStatuses": [{"name": "kafka", "state": {"running": {"startedAt": at(STARTED).to_string()}}}],
            },
        })
    }

    fn pod(manifest: Value) -> Option<BrokerPod> {
        BrokerPod::of(&serde_json::from_value(manifest).unwrap())
    }

    fn online(leaders: &[u32]) -> BrokerPostRestart {
        let mut probe = BrokerPostRestart::default();
        (probe.is_online, probe.registered_at) = (true, Some((STARTED + 5) * 1_000));
        probe.leaders = leaders.to_vec();
        probe
    }

    fn reason(
        pod: &BrokerPod,
        probe: Option<&BrokerPostRestart>,
        waiting: &[u32],
    ) -> Option<String> {
        pod.next_condition(probe, waiting, at(STARTED + 10))?.reason
    }

    #[test]
    fn gate_opens_once_the_broker_is_online_and_lags_no_ready_leader() {
        let mut pod = pod(manifest(&["ContainersReady"], None)).unwrap();
        let fenced = BrokerPostRestart::default();
        for (probe, waiting, expected) in [
            (None, &[][..], "QuorumUnavailable"),
            (Some(&fenced), &[], "CatchingUp"),
            (Some(&online(&[0, 1])), &[1], "CatchingUp"),
            (Some(&online(&[1])), &[1], "CaughtUp"),
            (Some(&online(&[])), &[], "CaughtUp"),
        ] {
            pod.gate = None;
            assert_eq!(reason(&pod, probe, waiting).unwrap(), expected);
            pod.gate = pod.next_condition(probe, waiting, at(STARTED + 10));
            assert_eq!(
                reason(&pod, probe, waiting),
                None,
                "{expected} is written once"
            );
        }
    }

    #[test]
    fn quarantine_keeps_the_gate_closed_except_in_a_cold_start() {
        let pod = pod(manifest(&["ContainersReady"], None)).unwrap();
        for (mut probe, expected) in [(online(&[0]), "Quarantined"), (online(&[]), "CaughtUp")] {
            probe.is_quarantined = true;
            assert_eq!(reason(&pod, Some(&probe), &[]).unwrap(), expected);
        }
    }

    #[test]
    fn only_a_new_start_closes_the_gate() {
        let both = ["ContainersReady", "Ready"];
        for conditions in [&both[..], &[]] {
            let open = pod(manifest(conditions, Some(STARTED))).unwrap();
            for probe in [
                None,
                Some(&online(&[0])),
                Some(&BrokerPostRestart::default()),
            ] {
                assert_eq!(reason(&open, probe, &[]), None);
            }
        }
        let restarted = pod(manifest(&[], Some(STARTED - 100))).unwrap();
        assert_eq!(reason(&restarted, None, &[]).unwrap(), "Starting");
        // The operator was away during the restart.
        let missed = pod(manifest(&both, Some(STARTED - 100))).unwrap();
        assert_eq!(reason(&missed, None, &[]), None);
        assert_eq!(
            reason(&missed, Some(&online(&[])), &[]).unwrap(),
            "CaughtUp"
        );
    }

    #[test]
    fn registration_of_the_previous_instance_does_not_open_the_gate() {
        let (pod, mut probe) = (
            pod(manifest(&["ContainersReady"], None)).unwrap(),
            online(&[]),
        );
        probe.registered_at = Some((STARTED - 1) * 1_000);
        assert_eq!(reason(&pod, Some(&probe), &[]).unwrap(), "CatchingUp");
        let later = pod.next_condition(Some(&probe), &[], at(STARTED + 61));
        assert_eq!(later.unwrap().status, "True");
    }

    #[test]
    fn broker_id_is_the_ordinal_plus_the_base() {
        for (base, expected) in [("100", Some(102)), (" 1 ", Some(3)), ("x", None)] {
            let mut manifest = manifest(&[], None);
            manifest["metadata"]["annotations"] = json!({annotation::BROKER_ID_BASE: base});
            assert_eq!(pod(manifest).unwrap().broker_id, expected);
        }
        let mut unnumbered = manifest(&[], None);
        unnumbered["metadata"]["labels"] = json!({label::BROKER_OF: "meta"});
        assert_eq!(pod(unnumbered).unwrap().broker_id, None);
        let mut ungated = manifest(&[], None);
        ungated["spec"]["readinessGates"] = json!([]);
        assert!(pod(ungated).is_none());
    }
}
