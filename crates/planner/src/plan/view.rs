//! What follows from an observation without a decision: which pods are outdated, which are down, which are healthy.

use dmq_crd::condition::READY;
use dmq_crd::{DmqMetadataClusterSpec, Reason, UpdateStrategy, names};
use jiff::{SignedDuration, Timestamp};

use super::volume_sizes;
use super::voters::size;
use crate::desired::{self, Size};
use crate::observed::{Claim, Member, Observed, Pod, Problem, StatefulSet, is_initialized};

/// A problem of a pod counts only after this time: a single crash at the start is often over by then.
const STARTING: SignedDuration = SignedDuration::from_secs(10);
/// A healthy voter reaches the controller several times a second. One that has been silent for longer is checked again soon, long
/// before it counts as gone.
const RECHECK_AFTER_MS: u64 = 1_000;

/// An observation, and what follows from it.
#[derive(Clone, Copy)]
pub(super) struct View<'a> {
    /// What was observed.
    pub(super) observed: &'a Observed,
    /// Numbers of pods and members.
    pub(super) size: Size,
    /// Revision that the pods should have, once it is known.
    pub(super) target: Option<&'a str>,
}

/// The state of a pod on the target revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Health {
    /// It has been Ready for long enough and has caught up.
    Healthy,
    /// It is not healthy yet: why.
    Progressing(Problem),
    /// It will not become healthy by itself: why.
    Failed(Problem),
}

impl<'a> View<'a> {
    /// The view of an observation.
    pub(super) fn new(observed: &'a Observed) -> Self {
        let target = observed
            .stateful_set
            .as_ref()
            .and_then(StatefulSet::target_revision);
        Self {
            observed,
            size: size(observed),
            target,
        }
    }

    /// The spec.
    pub(super) fn spec(&self) -> &'a DmqMetadataClusterSpec {
        &self.observed.cluster.spec
    }

    /// How pods are replaced.
    pub(super) fn strategy(&self) -> &'a UpdateStrategy {
        &self.spec().update_strategy
    }

    /// Name of the object.
    pub(super) fn name(&self) -> &'a str {
        self.observed.cluster.instance()
    }

    /// The time that has passed since then.
    pub(super) fn since(&self, then: Timestamp) -> SignedDuration {
        self.observed.now.duration_since(then)
    }

    /// Ordinals of the pods that should exist.
    pub(super) fn ordinals(&self) -> std::ops::Range<i32> {
        0..self.size.pods
    }

    /// The existing pods among [`Self::ordinals`].
    pub(super) fn pods(&self) -> impl Iterator<Item = (i32, &'a Pod)> + use<'a> {
        let ordinals = self.ordinals();
        let pods = self.observed.pods.iter();
        pods.map(|(ordinal, pod)| (*ordinal, pod))
            .filter(move |(ordinal, _)| ordinals.contains(ordinal))
    }

    /// The pod of an ordinal.
    pub(super) fn pod(&self, ordinal: i32) -> Option<&'a Pod> {
        self.observed.pods.get(&ordinal)
    }

    /// The answer of a pod's node.
    pub(super) fn member(&self, ordinal: i32) -> Option<&'a Member> {
        self.observed.members.get(&ordinal)
    }

    /// The claim of a pod's log.
    pub(super) fn log_claim(&self, ordinal: i32) -> Option<&'a Claim> {
        self.observed.log_claim(ordinal)
    }

    /// Names of a pod's claims that are not being deleted. The log's goes last, because it tells whether the others are gone.
    pub(super) fn staying_claims(&self, ordinal: i32) -> Vec<String> {
        let claims = self.observed.claims.iter();
        let mut claims: Vec<(&String, &Claim)> = claims
            .filter(|((_, of), claim)| *of == ordinal && !claim.terminating)
            .map(|((template, _), claim)| (template, claim))
            .collect();
        claims.sort_by_key(|(template, _)| *template == desired::LOG);
        claims.iter().map(|(_, claim)| claim.name.clone()).collect()
    }

    /// The name of a pod, whether it exists or not.
    pub(super) fn pod_name(&self, ordinal: i32) -> String {
        names::pod(self.name(), ordinal)
    }

    /// The pod has another template than the newest, or its volume grows only at a restart. No pod is outdated while the newest
    /// template is not known.
    pub(super) fn is_outdated(&self, pod: &Pod) -> bool {
        self.target.is_some_and(|target| {
            pod.revision.as_deref() != Some(target) || volume_sizes::needs_restart(self, pod)
        })
    }

    /// Number of pods on the target revision.
    pub(super) fn updated_pods(&self) -> i32 {
        let is_updated = |(_, pod): &(i32, &Pod)| self.target.is_some() && !self.is_outdated(pod);
        i32::try_from(self.pods().filter(is_updated).count()).unwrap_or(i32::MAX)
    }

    /// The status says that the quorum had a confirmed leader. The status is only a copy, so it can prevent a bootstrap but never
    /// start one.
    pub(super) fn had_leader(&self) -> bool {
        let Some(status) = &self.observed.cluster.status else {
            return false;
        };
        status.term.is_some_and(|term| term > 0)
            || status.membership_index.is_some_and(|index| index > 0)
            || status.voters.is_some_and(|voters| voters > 0)
    }

    /// A member has a configuration, or had one.
    pub(super) fn is_initialized(&self) -> bool {
        self.observed.leader.is_some()
            || self.observed.members.values().any(is_initialized)
            || self.had_leader()
    }

    /// Every pod that the quorum should have exists, answers and is not being deleted.
    pub(super) fn all_answer(&self) -> bool {
        self.ordinals().all(|ordinal| {
            self.member(ordinal).is_some() && self.pod(ordinal).is_some_and(|pod| !pod.terminating)
        })
    }

    /// The node answers and is not a member yet. Only members become Ready, so it counts as healthy.
    fn waits_for_admission(&self, ordinal: i32) -> bool {
        let Some(leader) = &self.observed.leader else {
            return false;
        };
        let is_up = self.pod(ordinal).is_some_and(|pod| !pod.terminating);
        let Some(node) = self.member(ordinal).filter(|_| is_up) else {
            return false;
        };
        let id = names::node_id(ordinal);
        // An observer that lost its disk is admitted again like a new node. A voter is not.
        let known = leader.observer(id).map(|known| known.directory_id);
        !leader.has_voter(id) && known != Some(node.quorum.directory_id)
    }

    /// The state of a pod on the target revision.
    pub(super) fn health(&self, ordinal: i32, pod: &Pod) -> Health {
        if self.waits_for_admission(ordinal) {
            return Health::Healthy;
        }
        if let Some(problem) = self.failure(pod) {
            return Health::Failed(problem);
        }
        if !pod.ready {
            return Health::Progressing(not_ready(pod));
        }
        let wanted = SignedDuration::from_secs(i64::from(self.strategy().min_ready_seconds));
        if pod.ready_since.is_none_or(|then| self.since(then) < wanted) {
            let seconds = wanted.as_secs();
            let message = format!(
                "pod {} is Ready and has to stay Ready for {seconds} s",
                pod.name
            );
            return Health::Progressing(Problem::new(Reason::MinReadySeconds, message));
        }
        let member = self.member(ordinal);
        let (reason, message) = match member.and_then(|member| member.post_restart.as_ref()) {
            Some(probe) if probe.caught_up => return Health::Healthy,
            // The node's own message has the present indexes, so the status would be written in every pass.
            Some(probe) => {
                let why = match probe.leader_id {
                    None => "its node knows no controller",
                    Some(_) => "its node has not applied everything that was committed",
                };
                let message = format!("pod {} is catching up: {why}", pod.name);
                (Reason::CatchingUp, message)
            }
            None => {
                let message = format!("the node of pod {} does not answer", pod.name);
                (Reason::NoAnswer, message)
            }
        };
        Health::Progressing(Problem::new(reason, message))
    }

    /// Why a pod needs a human: it did not become Ready, or did not stop, before the deadline. Until then volumes, images and
    /// machines may take their time, whatever Kubernetes reports meanwhile.
    pub(super) fn failure(&self, pod: &Pod) -> Option<Problem> {
        let deadline = self.deadline();
        let mut ordinals = self.ordinals();
        let waits = ordinals
            .any(|ordinal| self.pod_name(ordinal) == pod.name && self.waits_for_admission(ordinal));
        if pod.ready || self.down_for(pod) < deadline || waits {
            return None;
        }
        let missed = if pod.terminating {
            format!(
                "pod {} does not stop; if its machine is gone for good, delete the pod by force",
                pod.name
            )
        } else {
            let seconds = deadline.as_secs();
            format!("pod {} did not become Ready within {seconds} s", pod.name)
        };
        Some(match &pod.problem {
            Some(Problem { reason, message }) => {
                Problem::new(reason.clone(), format!("{missed}: {reason}: {message}"))
            }
            None => Problem::new(Reason::ProgressDeadlineExceeded, missed),
        })
    }

    /// As [`Self::failure`], also for a pod that does not exist.
    pub(super) fn failure_of(&self, ordinal: i32) -> Option<Problem> {
        if let Some(pod) = self.pod(ordinal) {
            return self.failure(pod);
        }
        let refused = self.observed.refused.get(&ordinal)?;
        (self.since(refused.since) >= self.deadline()).then(|| self.absence(ordinal))
    }

    /// The pod does not run, and that is no delay of its start. Nothing is lost if a pod with another template replaces it.
    pub(super) fn is_broken(&self, pod: &Pod) -> bool {
        // A pod on a machine that is silent may still run.
        let problem = pod.problem.as_ref();
        let has_problem = problem.is_some_and(|problem| problem.reason != Reason::NodeNotReady)
            && self.down_for(pod) >= STARTING;
        !pod.ready && (has_problem || self.failure(pod).is_some())
    }

    pub(super) fn deadline(&self) -> SignedDuration {
        SignedDuration::from_secs(i64::from(self.strategy().progress_deadline_seconds))
    }

    /// How long the pod has not been Ready.
    pub(super) fn down_for(&self, pod: &Pod) -> SignedDuration {
        let since = pod
            .unready_since
            .map_or(pod.created, |then| then.max(pod.created));
        self.since(since)
    }

    /// Since when the status says that a condition is `False`. The time in which the quorum hibernated does not count.
    pub(super) fn false_since(&self, type_: &str) -> Option<Timestamp> {
        let condition = self.observed.cluster.status.as_ref()?.condition(type_)?;
        let counts = condition.status == "False" && condition.reason != Reason::Hibernated.as_str();
        counts.then_some(condition.last_transition_time.0)
    }

    /// The status says that the object has not been Ready for longer than the deadline.
    pub(super) fn is_overdue(&self) -> bool {
        let since = self.false_since(READY);
        since.is_some_and(|since| self.since(since) >= self.deadline())
    }

    /// Why a pod does not exist.
    pub(super) fn absence(&self, ordinal: i32) -> Problem {
        let name = self.pod_name(ordinal);
        if let Some(refused) = self.observed.refused.get(&ordinal) {
            let message = format!("Kubernetes does not create pod {name}: {}", refused.why);
            return Problem::new(Reason::FailedCreate, message);
        }
        let message = format!("pod {name} does not exist yet");
        Problem::new(Reason::PodMissing, message)
    }

    /// A controller is confirmed, but some member does not answer the operator or the controller.
    pub(super) fn has_silent_member(&self) -> bool {
        let Some(leader) = &self.observed.leader else {
            return false;
        };
        let mut voters = leader.quorum.voters.iter();
        let is_heard =
            |contact: Option<u64>| contact.is_some_and(|silent| silent <= RECHECK_AFTER_MS);
        !self.all_answer() || voters.any(|voter| !is_heard(voter.last_contact_ms))
    }
}

/// Why a pod is not Ready.
pub(super) fn not_ready(pod: &Pod) -> Problem {
    let message = match &pod.problem {
        Some(problem) => format!("pod {}: {}: {}", pod.name, problem.reason, problem.message),
        None => format!("pod {} is not Ready", pod.name),
    };
    Problem::new(Reason::PodStarting, message)
}
