//! Facts derived from an observation, such as which pods are outdated, down or healthy. Makes no
//! decisions.

use dmq_crd::condition::READY;
use dmq_crd::{DmqMetadataClusterSpec, Reason, UpdateStrategy, names};
use jiff::{SignedDuration, Timestamp};

use super::hints::with_fix;
use super::volume_sizes;
use super::voters::size;
use crate::desired::{self, Size};
use crate::observed::{Claim, Member, Observed, Pod, Problem, StatefulSet, is_initialized};

/// How long a pod's problem is ignored. A one-off crash at startup has often resolved by then.
const STARTUP_GRACE: SignedDuration = SignedDuration::from_secs(10);
/// A healthy voter contacts the controller several times a second. After this long without contact,
/// the operator requeues early, well before the voter is considered down.
const RECHECK_AFTER_MS: u64 = 1_000;

/// An observation together with the facts derived from it.
#[derive(Clone, Copy)]
pub(super) struct View<'a> {
    pub(super) observed: &'a Observed,
    /// Pod and member counts.
    pub(super) size: Size,
    /// The revision that the pods should run, once it is known.
    pub(super) target: Option<&'a str>,
}

/// The state of a pod on the target revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Health {
    /// The pod has been Ready for long enough and has caught up.
    Healthy,
    /// The pod is not healthy yet.
    Progressing(Problem),
    /// The pod will not become healthy without intervention.
    Failed(Problem),
}

impl<'a> View<'a> {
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

    pub(super) fn spec(&self) -> &'a DmqMetadataClusterSpec {
        &self.observed.cluster.spec
    }

    pub(super) fn strategy(&self) -> &'a UpdateStrategy {
        &self.spec().update_strategy
    }

    /// Returns the name of the custom resource.
    pub(super) fn name(&self) -> &'a str {
        self.observed.cluster.instance()
    }

    /// Returns the time elapsed between `then` and the observation.
    pub(super) fn since(&self, then: Timestamp) -> SignedDuration {
        self.observed.now.duration_since(then)
    }

    /// Returns the ordinals of the pods that should exist.
    pub(super) fn ordinals(&self) -> std::ops::Range<i32> {
        0..self.size.pods
    }

    /// Returns the existing pods among [`Self::ordinals`].
    pub(super) fn pods(&self) -> impl Iterator<Item = (i32, &'a Pod)> + use<'a> {
        let ordinals = self.ordinals();
        let pods = self.observed.pods.iter();
        pods.map(|(ordinal, pod)| (*ordinal, pod))
            .filter(move |(ordinal, _)| ordinals.contains(ordinal))
    }

    pub(super) fn pod(&self, ordinal: i32) -> Option<&'a Pod> {
        self.observed.pods.get(&ordinal)
    }

    /// Returns the state reported by a pod's node, if it responded.
    pub(super) fn member(&self, ordinal: i32) -> Option<&'a Member> {
        self.observed.members.get(&ordinal)
    }

    pub(super) fn log_claim(&self, ordinal: i32) -> Option<&'a Claim> {
        self.observed.log_claim(ordinal)
    }

    /// Returns the names of a pod's PVCs that are not terminating. The log PVC is last, so that its
    /// deletion implies that the others were deleted too.
    pub(super) fn staying_claims(&self, ordinal: i32) -> Vec<String> {
        let claims = self.observed.claims.iter();
        let mut claims: Vec<(&String, &Claim)> = claims
            .filter(|((_, of), claim)| *of == ordinal && !claim.terminating)
            .map(|((template, _), claim)| (template, claim))
            .collect();
        claims.sort_by_key(|(template, _)| *template == desired::LOG);
        claims.iter().map(|(_, claim)| claim.name.clone()).collect()
    }

    /// Returns the name of a pod, whether or not it exists.
    pub(super) fn pod_name(&self, ordinal: i32) -> String {
        names::pod(self.name(), ordinal)
    }

    /// Whether the pod is not on the latest template or needs a restart to expand its volume.
    /// Always false while the target revision is unknown.
    pub(super) fn is_outdated(&self, pod: &Pod) -> bool {
        self.target.is_some_and(|target| {
            pod.revision.as_deref() != Some(target) || volume_sizes::needs_restart(self, pod)
        })
    }

    /// Counts the pods on the target revision.
    pub(super) fn updated_pods(&self) -> i32 {
        let is_updated = |(_, pod): &(i32, &Pod)| self.target.is_some() && !self.is_outdated(pod);
        i32::try_from(self.pods().filter(is_updated).count()).unwrap_or(i32::MAX)
    }

    /// Whether the status shows that the quorum once had a confirmed leader. The status is only a
    /// copy, so it may prevent a bootstrap but never trigger one.
    pub(super) fn had_leader(&self) -> bool {
        let Some(status) = &self.observed.cluster.status else {
            return false;
        };
        status.term.is_some_and(|term| term > 0)
            || status.membership_index.is_some_and(|index| index > 0)
            || status.voters.is_some_and(|voters| voters > 0)
    }

    /// Whether any member has, or once had, a Raft configuration.
    pub(super) fn is_initialized(&self) -> bool {
        self.observed.leader.is_some()
            || self.observed.members.values().any(is_initialized)
            || self.had_leader()
    }

    /// Whether every expected pod exists, responds and is not terminating.
    pub(super) fn all_respond(&self) -> bool {
        self.ordinals().all(|ordinal| {
            self.member(ordinal).is_some() && self.pod(ordinal).is_some_and(|pod| !pod.terminating)
        })
    }

    /// Whether the node responds but is not a member yet. Only members become Ready, so such a node
    /// is treated as healthy.
    fn waits_for_admission(&self, ordinal: i32) -> bool {
        let Some(leader) = &self.observed.leader else {
            return false;
        };
        let is_up = self.pod(ordinal).is_some_and(|pod| !pod.terminating);
        let Some(node) = self.member(ordinal).filter(|_| is_up) else {
            return false;
        };
        let id = names::node_id(ordinal);
        // An observer that lost its disk rejoins like a new node. A voter does not.
        let known = leader.observer(id).map(|known| known.directory_id);
        !leader.has_voter(id) && known != Some(node.quorum.directory_id)
    }

    /// Evaluates the health of a pod on the target revision.
    pub(super) fn health(&self, ordinal: i32, pod: &Pod) -> Health {
        if self.waits_for_admission(ordinal) {
            return Health::Healthy;
        }
        if let Some(problem) = self.failure(pod) {
            return Health::Failed(problem);
        }
        if !pod.ready {
            return Health::Progressing(self.not_ready(pod));
        }
        let wanted = SignedDuration::from_secs(i64::from(self.strategy().min_ready_seconds));
        if pod.ready_since.is_none_or(|then| self.since(then) < wanted) {
            let seconds = wanted.as_secs();
            let message = format!("waiting for pod {} to stay Ready for {seconds} s", pod.name);
            return Health::Progressing(Problem::new(Reason::MinReadySeconds, message));
        }
        let member = self.member(ordinal);
        let (reason, message) = match member.and_then(|member| member.post_restart.as_ref()) {
            Some(probe) if probe.caught_up => return Health::Healthy,
            // The node's own message contains live indexes, so quoting it would rewrite the status
            // on every reconcile.
            Some(probe) => {
                let why = match probe.leader_id {
                    None => "it has not discovered the controller yet",
                    Some(_) => "it has not applied all committed entries",
                };
                let message = format!("pod {} is catching up: {why}", pod.name);
                (Reason::CatchingUp, message)
            }
            None => {
                let message = format!("the node in pod {} is not responding", pod.name);
                (Reason::NoAnswer, message)
            }
        };
        Health::Progressing(Problem::new(reason, message))
    }

    /// Reports a pod that did not become Ready, or did not terminate, before the progress deadline.
    /// Until then, errors from Kubernetes are ignored, because volumes, images and Kubernetes nodes
    /// can be slow to become available.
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
                "pod {} is stuck terminating (force-delete it if its Kubernetes node is \
                 permanently lost)",
                pod.name
            )
        } else {
            let seconds = deadline.as_secs();
            format!("pod {} did not become Ready within {seconds} s", pod.name)
        };
        Some(match pod.cause() {
            Some(Problem { reason, message }) => {
                let cause = format!("{missed}: {reason}: {message}");
                Problem::new(reason.clone(), with_fix(self, pod, &cause))
            }
            None => Problem::new(Reason::ProgressDeadlineExceeded, missed),
        })
    }

    /// Like [`Self::failure`], but also covers a pod that could not be created.
    pub(super) fn failure_of(&self, ordinal: i32) -> Option<Problem> {
        if let Some(pod) = self.pod(ordinal) {
            return self.failure(pod);
        }
        let refused = self.observed.refused.get(&ordinal)?;
        (self.since(refused.since) >= self.deadline()).then(|| self.absence(ordinal))
    }

    /// Whether the pod is failing rather than just slow to start. Such a pod can safely be
    /// recreated from a different template.
    pub(super) fn is_broken(&self, pod: &Pod) -> bool {
        // A pod on an unreachable Kubernetes node may still be running.
        let problem = pod.problem.as_ref();
        let has_problem = problem.is_some_and(|problem| problem.reason != Reason::NodeNotReady)
            && self.down_for(pod) >= STARTUP_GRACE;
        !pod.ready && (has_problem || self.failure(pod).is_some())
    }

    pub(super) fn deadline(&self) -> SignedDuration {
        SignedDuration::from_secs(i64::from(self.strategy().progress_deadline_seconds))
    }

    /// Returns how long the pod has not been Ready.
    pub(super) fn down_for(&self, pod: &Pod) -> SignedDuration {
        let since = pod
            .unready_since
            .map_or(pod.created, |then| then.max(pod.created));
        self.since(since)
    }

    /// Returns when a condition became `False`. Time spent in hibernation does not count.
    pub(super) fn false_since(&self, type_: &str) -> Option<Timestamp> {
        let condition = self.observed.cluster.status.as_ref()?.condition(type_)?;
        let counts = condition.status == "False" && condition.reason != Reason::Hibernated.as_str();
        counts.then_some(condition.last_transition_time.0)
    }

    /// Whether the custom resource has not been Ready for longer than the progress deadline.
    pub(super) fn is_overdue(&self) -> bool {
        let since = self.false_since(READY);
        since.is_some_and(|since| self.since(since) >= self.deadline())
    }

    /// Explains why a pod does not exist.
    pub(super) fn absence(&self, ordinal: i32) -> Problem {
        let name = self.pod_name(ordinal);
        if let Some(refused) = self.observed.refused.get(&ordinal) {
            let message = format!("failed to create pod {name}: {}", refused.why);
            return Problem::new(Reason::FailedCreate, message);
        }
        let message = format!("pod {name} does not exist yet");
        Problem::new(Reason::PodMissing, message)
    }

    /// Whether there is a confirmed controller but some member is not responding to it or to the
    /// operator.
    pub(super) fn has_unresponsive_member(&self) -> bool {
        let Some(leader) = &self.observed.leader else {
            return false;
        };
        let mut voters = leader.quorum.voters.iter();
        let is_heard =
            |contact: Option<u64>| contact.is_some_and(|silent| silent <= RECHECK_AFTER_MS);
        !self.all_respond() || voters.any(|voter| !is_heard(voter.last_contact_ms))
    }

    /// Explains why a pod is not Ready, and how to fix that.
    pub(super) fn not_ready(&self, pod: &Pod) -> Problem {
        let cause = match pod.cause() {
            Some(problem) => format!("pod {}: {}: {}", pod.name, problem.reason, problem.message),
            None => format!("pod {} is not Ready", pod.name),
        };
        Problem::new(Reason::PodStarting, with_fix(self, pod, &cause))
    }
}
