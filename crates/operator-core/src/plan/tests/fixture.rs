//! Test fixtures: a running quorum, and helpers that modify what a reconcile observes.

use std::collections::BTreeSet;
use std::sync::Arc;

use dmq_crd::condition::READY;
use dmq_crd::status::{Operation, OperationType, Replacement};
use dmq_crd::{DmqMetadataCluster, DmqMetadataClusterSpec, DmqMetadataClusterStatus, Reason};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use uuid::Uuid;

use super::model::{Log, World};
use crate::observed::{Leader, Observed, Pod, PodCreationFailure, Problem};
use crate::plan::{Action, Plan, Stage, plan};
use crate::settings::{Egress, Settings};

/// The target revision of a rolling update.
const NEW: &str = "meta-new";

/// A builder for an observed state.
#[derive(Clone)]
pub(super) struct Fixture {
    pub(super) observed: Observed,
}

impl Fixture {
    /// Returns a newly created custom resource.
    pub(super) fn created(replicas: i32) -> Self {
        Self::of(&World::new(replicas))
    }

    /// Returns a steady quorum with `meta-0` as the leader.
    pub(super) fn running(replicas: i32) -> Self {
        let mut world = steady(replicas);
        if world.leader != Some(0) {
            world.lead(0);
        }
        for _ in 0..6 {
            world.tick();
            world.reconcile(&mut Log::default());
        }
        Self::of(&world)
    }

    pub(super) fn of(world: &World) -> Self {
        Self {
            observed: world.observed(&BTreeSet::new()),
        }
    }

    pub(super) fn plan(&self) -> Plan {
        plan(&self.observed)
    }

    fn object(mut self, change: impl FnOnce(&mut DmqMetadataCluster)) -> Self {
        let mut cluster = DmqMetadataCluster::clone(&self.observed.cluster);
        change(&mut cluster);
        self.observed.cluster = Arc::new(cluster);
        self
    }

    pub(super) fn spec(self, change: impl FnOnce(&mut DmqMetadataClusterSpec)) -> Self {
        self.object(|object| change(&mut object.spec))
    }

    pub(super) fn status(self, change: impl FnOnce(&mut DmqMetadataClusterStatus)) -> Self {
        self.object(|object| change(object.status.get_or_insert_default()))
    }

    /// Marks the custom resource as not Ready for the last `seconds`.
    pub(super) fn waiting(self, seconds: i64) -> Self {
        let since = Time(self.observed.now - SignedDuration::from_secs(seconds));
        self.status(|status| {
            for condition in &mut status.conditions {
                if condition.type_ == READY {
                    "False".clone_into(&mut condition.status);
                    condition.last_transition_time = since.clone();
                }
            }
        })
    }

    /// Clears the status, as if the custom resource had been recreated.
    pub(super) fn without_status(self) -> Self {
        self.object(|object| object.status = None)
    }

    pub(super) fn annotated(self, key: &str, value: &str) -> Self {
        self.object(|object| {
            let all = object.metadata.annotations.get_or_insert_default();
            all.insert(key.to_owned(), value.to_owned());
        })
    }

    /// Records in the status that this pod's member is to be replaced.
    pub(super) fn recorded(self, ordinal: i32) -> Self {
        let log = &self.observed.claims[&("log".to_owned(), ordinal)];
        let replacement = Replacement {
            pod_name: format!("meta-{ordinal}"),
            directory_id: log.uid.replace("claim-", ""),
            claim_uid: Some(log.uid.clone()),
        };
        self.status(|status| status.replacement = Some(replacement))
    }

    pub(super) fn deleted(self) -> Self {
        let now = self.observed.now;
        self.object(|object| object.metadata.deletion_timestamp = Some(Time(now)))
    }

    /// Records an operation that started `age` seconds ago.
    pub(super) fn operation(self, type_: OperationType, ordinal: i32, age: i64) -> Self {
        let started_at = Time(self.observed.now - SignedDuration::from_secs(age));
        let operation = Operation {
            type_,
            pod_name: format!("meta-{ordinal}"),
            pod_uid: self.observed.pods[&ordinal].uid.clone(),
            reason: "its template has changed".to_owned(),
            started_at,
        };
        self.status(|status| status.operation = Some(operation))
    }

    /// Changes the template, making every pod outdated.
    pub(super) fn new_template(mut self) -> Self {
        let set = self
            .observed
            .stateful_set
            .as_mut()
            .expect("StatefulSet exists");
        set.update_revision = Some(NEW.to_owned());
        self
    }

    /// Marks the pod as recreated from the new template a minute ago.
    pub(super) fn replaced(mut self, ordinal: i32) -> Self {
        let then = self.observed.now - SignedDuration::from_secs(60);
        let pod = self.pod(ordinal);
        pod.revision = Some(NEW.to_owned());
        pod.uid = format!("new-{ordinal}");
        pod.created = then;
        if pod.ready {
            pod.ready_since = Some(then);
        }
        self
    }

    pub(super) fn pod(&mut self, ordinal: i32) -> &mut Pod {
        self.observed.pods.get_mut(&ordinal).expect("pod exists")
    }

    /// Marks the pod as not Ready for the last `seconds`, and its node as unresponsive.
    pub(super) fn down(mut self, ordinal: i32, seconds: i64) -> Self {
        let since = self.observed.now - SignedDuration::from_secs(seconds);
        let pod = self.pod(ordinal);
        pod.ready = false;
        pod.ready_since = None;
        pod.unready_since = Some(since);
        pod.created = pod.created.min(since);
        self.silent(ordinal).missed(ordinal)
    }

    /// Marks the pod as failing to start for the last 30 seconds.
    pub(super) fn broken(self, ordinal: i32, reason: &str) -> Self {
        self.troubled(ordinal, reason, 30)
    }

    /// Like [`Self::broken`], but past the one-minute progress deadline.
    pub(super) fn failed(self, ordinal: i32, reason: &str) -> Self {
        self.troubled(ordinal, reason, 61)
    }

    fn troubled(self, ordinal: i32, reason: &str, seconds: i64) -> Self {
        let mut fixture = self.down(ordinal, seconds);
        fixture.pod(ordinal).problem =
            Some(Problem::new(Reason::from(reason), "as Kubernetes says"));
        fixture.pod(ordinal).running_since = None;
        fixture
    }

    /// Makes the leader treat this member as unreachable.
    fn missed(mut self, ordinal: i32) -> Self {
        let id = u32::try_from(ordinal + 1).expect("in range");
        let Some(leader) = &mut self.observed.leader else {
            return self;
        };
        for voter in &mut leader.quorum.voters {
            if voter.id == id {
                voter.last_contact_ms = Some(60_000);
            }
        }
        for (asked, verdict) in &mut leader.pre_restart {
            verdict.successors.retain(|other| *other != id);
            let stay = u32::try_from(verdict.successors.len()).expect("in range");
            verdict.safe = *asked == id && verdict.safe || stay >= verdict.majority;
        }
        self
    }

    /// Makes the node unresponsive.
    pub(super) fn silent(mut self, ordinal: i32) -> Self {
        self.observed.members.remove(&ordinal);
        self
    }

    pub(super) fn terminating(mut self, ordinal: i32) -> Self {
        self.pod(ordinal).terminating = true;
        self
    }

    pub(super) fn gone(mut self, ordinal: i32) -> Self {
        self.observed.pods.remove(&ordinal);
        self.silent(ordinal).missed(ordinal)
    }

    /// Removes the pod, with Kubernetes rejecting its creation for the last `seconds`.
    pub(super) fn refused(self, ordinal: i32, seconds: i64) -> Self {
        let mut fixture = self.gone(ordinal);
        let refused = PodCreationFailure {
            since: fixture.observed.now - SignedDuration::from_secs(seconds),
            why: "exceeded quota: pods".to_owned(),
        };
        fixture.observed.refused.insert(ordinal, refused);
        fixture
    }

    pub(super) fn leaderless(mut self) -> Self {
        self.observed.leader = None;
        self
    }

    pub(super) fn leader(&mut self) -> &mut Leader {
        self.observed.leader.as_mut().expect("leader exists")
    }

    /// Makes the follower lag by `entries`.
    pub(super) fn lagging(mut self, ordinal: i32, entries: u64) -> Self {
        let id = u32::try_from(ordinal + 1).expect("in range");
        for voter in &mut self.leader().quorum.voters {
            if voter.id == id {
                voter.lag = Some(entries);
            }
        }
        self
    }

    /// Gives every PVC a StorageClass that does not allow expansion.
    pub(super) fn with_fixed_volumes(mut self) -> Self {
        for claim in self.observed.claims.values_mut() {
            claim.growth.refused_by_class = true;
            claim.storage_class = Some("standard".to_owned());
        }
        self
    }

    /// Makes the node come back with an empty data directory.
    pub(super) fn emptied(mut self, ordinal: i32) -> Self {
        let member = self
            .observed
            .members
            .get_mut(&ordinal)
            .expect("member exists");
        member.quorum.directory_id = Uuid::from_u128(u128::from(ordinal.unsigned_abs()) + 900);
        member.quorum.state = dmq_api::rest::controller::NodeState::Uninitialized;
        member.quorum.voters.clear();
        member.quorum.membership_index = 0;
        self
    }
}

/// Accessors that keep assertions on a plan short.
pub(super) trait PlanExt {
    /// Returns the name of the pod that the plan deletes.
    fn deletes(&self) -> Option<&str>;
    /// Returns the node that the plan transfers leadership to.
    fn transfers_to(&self) -> Option<u32>;
    /// Whether the plan has no disruptive action.
    fn is_harmless(&self) -> bool;
    /// Whether the plan ends the operation in the status.
    fn ends_operation(&self) -> bool;
    /// Returns the reason in `stalled`.
    fn stalled(&self) -> Option<&str>;
    /// Returns the reason in `progress`.
    fn waits(&self) -> Option<&str>;
    /// Returns the message in `stalled`, falling back to the first rejection and then to
    /// `progress`.
    fn message(&self) -> &str;
    /// Whether the plan is at this stage.
    fn at(&self, stage: Stage) -> bool;
}

impl PlanExt for Plan {
    fn deletes(&self) -> Option<&str> {
        self.actions.iter().find_map(|action| match action {
            Action::DeletePod { pod, .. } => Some(pod.as_str()),
            _ => None,
        })
    }

    fn transfers_to(&self) -> Option<u32> {
        self.actions.iter().find_map(|action| match action {
            Action::Transfer { target, .. } => Some(*target),
            _ => None,
        })
    }

    fn is_harmless(&self) -> bool {
        !self.actions.iter().any(Action::is_disruptive)
    }

    fn ends_operation(&self) -> bool {
        let mut actions = self.actions.iter();
        actions.any(|action| matches!(action, Action::EndOperation(_)))
    }

    fn stalled(&self) -> Option<&str> {
        self.report
            .stalled
            .as_ref()
            .map(|known| known.reason.as_str())
    }

    fn waits(&self) -> Option<&str> {
        self.report
            .progress
            .as_ref()
            .map(|known| known.reason.as_str())
    }

    fn message(&self) -> &str {
        let report = &self.report;
        let reported = report.stalled.as_ref().or(report.rejected.first());
        reported
            .or(report.progress.as_ref())
            .map_or("", |known| known.message.as_str())
    }

    fn at(&self, stage: Stage) -> bool {
        self.report.stage == stage
    }
}

/// Returns a world that has reached the steady state.
pub(super) fn steady(replicas: i32) -> World {
    let mut world = World::new(replicas);
    let mut log = Log::default();
    for _ in 0..60 {
        world.tick();
        let planned = world.reconcile(&mut log);
        if planned.report.stage == Stage::Steady && planned.report.progress.is_none() {
            assert_eq!(world.checker.violation, None);
            return world;
        }
    }
    panic!(
        "not steady after a minute: {:?}",
        plan(&world.observed(&BTreeSet::new())).report
    );
}

/// Returns the operator settings used in tests.
pub(super) fn settings() -> Arc<Settings> {
    Arc::new(Settings {
        image_repository: "example.test/dmq-metadata".to_owned(),
        omit_user_ids: false,
        postgres_image: "example.test/postgres:15".to_owned(),
        operator_image: "registry.example/dmq-operator:0.1.0".to_owned(),
        cluster_domain: "cluster.local".to_owned(),
        version: "1.3.0".to_owned(),
        operator_namespace: "dmq-system".to_owned(),
        egress: Egress::default(),
    })
}

/// Converts model time, in seconds, to a timestamp.
pub(super) fn time(seconds: i64) -> Timestamp {
    Timestamp::from_second(1_700_000_000 + seconds).expect("in range")
}
