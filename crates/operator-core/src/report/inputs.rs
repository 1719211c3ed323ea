//! Counts, versions and revisions derived from the observed state.

use dmq_crd::status::{Member, Role};
use dmq_crd::{DmqMetadataClusterStatus, names};
use dmq_settings::quorum::majority;

use super::members;
use crate::desired;
use crate::observed::{CreateOnce, Observed, Pod};
use crate::plan::{self, Plan, Stage};
use crate::version::release;

/// The inputs to the status, with helpers for the values derived from them.
pub(super) struct Inputs<'a> {
    pub(super) observed: &'a Observed,
    pub(super) plan: &'a Plan,
    pub(super) last_status: Option<&'a DmqMetadataClusterStatus>,
    /// The entries of `status.members`.
    pub(super) members: Vec<Member>,
}

/// Member counts of a quorum.
#[derive(Clone, Copy, Debug)]
pub(super) struct Counts {
    pub(super) voters: i32,
    pub(super) learners: i32,
    pub(super) healthy: i32,
}

impl Counts {
    /// Returns the number of voters needed for a majority.
    pub(super) fn quorum_size(self) -> i32 {
        majority(self.voters)
    }

    /// Returns how many more voters can fail. Without a leader the quorum is already unavailable,
    /// so this is 0.
    pub(super) fn failures_tolerated(self, has_leader: bool) -> i32 {
        if has_leader {
            (self.healthy - self.quorum_size()).max(0)
        } else {
            0
        }
    }

    /// Whether every voter is healthy.
    pub(super) fn all_healthy(self) -> bool {
        self.healthy == self.voters && self.voters > 0
    }
}

impl<'a> Inputs<'a> {
    pub(super) fn new(
        observed: &'a Observed,
        plan: &'a Plan,
        last_status: Option<&'a DmqMetadataClusterStatus>,
    ) -> Self {
        Self {
            observed,
            plan,
            last_status,
            members: members::members(observed, last_status),
        }
    }

    pub(super) fn namespace(&self) -> &'a str {
        self.observed.cluster.in_namespace()
    }

    pub(super) fn pod_name(&self, ordinal: i32) -> String {
        names::pod(self.observed.cluster.instance(), ordinal)
    }

    pub(super) fn stage(&self) -> Stage {
        self.plan.report.stage
    }

    pub(super) fn has_leader(&self) -> bool {
        self.observed.leader.is_some()
    }

    /// Returns the member counts, or `None` if there are no voters yet.
    pub(super) fn counts(&self) -> Option<Counts> {
        let of = |wanted: fn(&Member) -> bool| {
            count(self.members.iter().filter(|member| wanted(member)).count())
        };
        let counts = Counts {
            voters: of(|member| members::is_voter(member.role)),
            learners: of(|member| member.role == Role::Learner),
            healthy: of(|member| members::is_voter(member.role) && member.healthy),
        };
        (counts.voters > 0).then_some(counts)
    }

    /// Returns the last confirmed term. It never decreases, even while there is no leader.
    pub(super) fn term(&self) -> Option<i64> {
        let leader = self.observed.leader.as_ref();
        let now = leader.and_then(|leader| i64::try_from(leader.term).ok());
        now.max(self.last_status.and_then(|last| last.term))
    }

    /// Returns the last confirmed membership index, which never decreases.
    pub(super) fn membership_index(&self) -> Option<i64> {
        let view = self.observed.leader.as_ref().map(|leader| &leader.quorum);
        let index = view.and_then(|view| i64::try_from(view.committed_membership_index).ok());
        index.max(self.last_status.and_then(|last| last.membership_index))
    }

    /// Returns the cluster ID from the identity ConfigMap, falling back to the leader's and then to
    /// the stored status.
    pub(super) fn cluster_id(&self) -> Option<String> {
        if let CreateOnce::Set(identity) = &self.observed.identity {
            return Some(identity.cluster_id.clone());
        }
        let leader = self.observed.leader.as_ref();
        let reported = leader.map(|leader| leader.quorum.cluster_id.clone());
        reported.or_else(|| self.last_status?.cluster_id.clone())
    }

    pub(super) fn pods(&self) -> i32 {
        count(self.observed.pods.len())
    }

    pub(super) fn ready_pods(&self) -> i32 {
        let pods = self.observed.pods.values();
        count(pods.filter(|pod| members::is_ready(pod)).count())
    }

    /// Returns the number of pods currently needed. This exceeds `spec.replicas` until departing
    /// members have been removed as voters.
    pub(super) fn wanted_pods(&self) -> i32 {
        plan::replicas(self.observed)
    }

    /// Returns the revision that the pods should run, or `None` until Kubernetes has processed the
    /// template.
    pub(super) fn target_revision(&self) -> Option<&'a str> {
        self.observed.stateful_set.as_ref()?.target_revision()
    }

    pub(super) fn updated_pods(&self) -> i32 {
        let target = self.target_revision();
        let is_updated = |pod: &&Pod| target.is_some() && pod.revision.as_deref() == target;
        count(self.observed.pods.values().filter(is_updated).count())
    }

    /// Whether the StatefulSet matches the spec and Kubernetes has processed it. Until then,
    /// `Ready` would describe an older generation. A template change that is waiting for the
    /// maintenance window is ignored, because it did not come from the spec.
    pub(super) fn is_applied(&self) -> bool {
        let set = self.observed.stateful_set.as_ref();
        let is_postponed = self.plan.report.postponed.is_some();
        set.is_some_and(|set| set.applied || is_postponed) && self.target_revision().is_some()
    }

    /// Whether every existing pod is on the latest revision. Missing pods will be created on it.
    pub(super) fn is_updated(&self) -> bool {
        self.is_applied() && self.stage() != Stage::Rolling && self.updated_pods() == self.pods()
    }

    /// Returns `currentRevision` and `updateRevision`, which differ only during a rolling update.
    /// `currentRevision` is first set when all voters become healthy, so it also shows whether the
    /// quorum has ever been up.
    pub(super) fn revisions(&self) -> (Option<String>, Option<String>) {
        let update = self.target_revision().map(str::to_owned);
        let update = update.or_else(|| self.last_status?.update_revision.clone());
        let current = self
            .last_status
            .and_then(|last| last.current_revision.clone());
        let has_been_up = current.is_some() || self.counts().is_some_and(Counts::all_healthy);
        if has_been_up && self.is_updated() && self.ready_pods() == self.wanted_pods() {
            return (update.clone(), update);
        }
        (current, update)
    }

    /// Returns the lowest version running on any member.
    pub(super) fn version(&self) -> Option<String> {
        let members = self.members.iter();
        let versions = members.filter_map(|member| member.version.as_deref());
        let lowest = versions.min_by_key(|version| (release(version), *version));
        lowest.map(str::to_owned)
    }

    /// Returns the requested version if any member runs a different one.
    pub(super) fn target_version(&self) -> Option<String> {
        let wanted = desired::version(&self.observed.cluster, &self.observed.settings);
        let mut members = self.members.iter();
        let differs = members.any(|member| {
            let version = member.version.as_deref();
            version.is_some_and(|version| version != wanted)
        });
        differs.then(|| wanted.to_owned())
    }
}

/// Converts a pod or member count, which is always small, to `i32`.
fn count(of: usize) -> i32 {
    i32::try_from(of).unwrap_or(i32::MAX)
}
