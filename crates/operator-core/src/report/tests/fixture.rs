//! A fixture for a healthy three-node quorum, with helpers to modify it.

use std::sync::Arc;

use dmq_api::rest::controller::NodeState;
use dmq_api::rest::quorum::{MemberResponse, ProjectionResponse, QuorumResponse};
use dmq_api::rest::security::SecurityResponse;
use dmq_crd::{DmqMetadataCluster, DmqMetadataClusterSpec, DmqMetadataClusterStatus, Reason};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use uuid::Uuid;

use crate::observed::{
    CreateOnce, Identity, Leader, Member, Observed, Pod, PodCreationFailure, Problem, StatefulSet,
    Voter,
};
use crate::plan::{Plan, Report, Requeue, Stage};
use crate::report::status;
use crate::settings::{Egress, Settings};

/// The observed state and plan of one reconcile.
#[derive(Clone, Debug)]
pub(super) struct Reconcile {
    pub(super) observed: Observed,
    pub(super) plan: Plan,
}

impl Reconcile {
    pub(super) fn status(
        &self,
        previous: Option<&DmqMetadataClusterStatus>,
    ) -> DmqMetadataClusterStatus {
        status(&self.observed, &self.plan, previous)
    }

    /// Returns the status after two reconciles.
    pub(super) fn settled(&self) -> DmqMetadataClusterStatus {
        let first = self.status(None);
        self.status(Some(&first))
    }

    /// Sets the plan's stage. Stages that need intervention also get a problem, as they do in a
    /// real plan.
    pub(super) fn stage(mut self, stage: Stage) -> Self {
        let report = &mut self.plan.report;
        report.stage = stage;
        let reason = match stage {
            Stage::Invalid => Reason::InvalidSpec,
            Stage::Blocked => Reason::NameConflict,
            Stage::DataLost => Reason::DataLost,
            Stage::QuorumLost => Reason::QuorumLost,
            Stage::RollPaused => Reason::RollPaused,
            _ => return self,
        };
        let problem = || Problem::new(reason, "As the plan says.");
        report.stalled.get_or_insert_with(problem);
        self
    }

    pub(super) fn progress(mut self, reason: &str, message: &str) -> Self {
        self.plan.report.progress = Some(problem(reason, message));
        self
    }

    pub(super) fn stalled(mut self, reason: &str, message: &str) -> Self {
        self.plan.report.stalled = Some(problem(reason, message));
        self
    }

    pub(super) fn rejected(mut self, reason: &str, message: &str) -> Self {
        self.plan.report.rejected.push(problem(reason, message));
        self
    }

    pub(super) fn generation(mut self, generation: i64) -> Self {
        let mut cluster = DmqMetadataCluster::clone(&self.observed.cluster);
        cluster.metadata.generation = Some(generation);
        self.observed.cluster = Arc::new(cluster);
        self
    }

    pub(super) fn spec(mut self, change: impl FnOnce(&mut DmqMetadataClusterSpec)) -> Self {
        let mut cluster = DmqMetadataCluster::clone(&self.observed.cluster);
        change(&mut cluster.spec);
        self.observed.cluster = Arc::new(cluster);
        self
    }

    pub(super) fn not_applied(mut self) -> Self {
        if let Some(set) = &mut self.observed.stateful_set {
            set.applied = false;
        }
        self
    }

    /// Sets the StatefulSet's update revision, as a template change would.
    pub(super) fn target(mut self, revision: &str) -> Self {
        if let Some(set) = &mut self.observed.stateful_set {
            set.update_revision = Some(revision.to_owned());
        }
        self
    }

    pub(super) fn revision(mut self, ordinal: i32, revision: &str) -> Self {
        self.pod(ordinal).revision = Some(revision.to_owned());
        self
    }

    pub(super) fn pod(&mut self, ordinal: i32) -> &mut Pod {
        self.observed
            .pods
            .get_mut(&ordinal)
            .expect("the fixture should have this pod")
    }

    /// Makes the pod unready and unresponsive, with the given problem.
    pub(super) fn broken(mut self, ordinal: i32, reason: &str, message: &str) -> Self {
        let pod = self.pod(ordinal);
        pod.ready = false;
        pod.problem = Some(problem(reason, message));
        self.unresponsive(ordinal)
    }

    /// Removes the pod.
    pub(super) fn gone(mut self, ordinal: i32) -> Self {
        self.observed.pods.remove(&ordinal);
        self.unresponsive(ordinal)
    }

    /// Removes the pod and makes Kubernetes fail to recreate it.
    pub(super) fn refused(mut self, ordinal: i32, why: &str) -> Self {
        let refused = PodCreationFailure {
            since: self.observed.now,
            why: why.to_owned(),
        };
        self = self.gone(ordinal);
        self.observed.refused.insert(ordinal, refused);
        self
    }

    /// Makes the node unresponsive to both the operator and the leader.
    pub(super) fn unresponsive(mut self, ordinal: i32) -> Self {
        self.observed.members.remove(&ordinal);
        if let Some(leader) = &mut self.observed.leader {
            let id = u32::try_from(ordinal + 1).expect("a non-negative ordinal");
            for voter in leader
                .quorum
                .voters
                .iter_mut()
                .filter(|voter| voter.id == id)
            {
                voter.last_contact_ms = Some(60_000);
            }
        }
        self
    }

    /// Makes this pod the leader in `term`.
    pub(super) fn led_by(mut self, ordinal: i32, term: u64) -> Self {
        let id = u32::try_from(ordinal + 1).expect("a non-negative ordinal");
        self.observed.leader = Some(leader(id, term));
        self
    }

    pub(super) fn leaderless(mut self) -> Self {
        self.observed.leader = None;
        self
    }

    pub(super) fn at(mut self, second: i64) -> Self {
        self.observed.now = Timestamp::from_second(second).expect("a valid timestamp");
        self
    }
}

/// Returns a quorum of three healthy members, led by `meta-0` in term 3.
pub(super) fn running() -> Reconcile {
    let settings = Settings {
        image_repository: "ghcr.io/dmq-io/dmq-metadata".to_owned(),
        omit_user_ids: false,
        postgres_image: "docker.io/library/postgres:15".to_owned(),
        operator_image: "registry.example/dmq-operator:0.1.0".to_owned(),
        cluster_domain: "cluster.local".to_owned(),
        version: "1.1.0".to_owned(),
        operator_namespace: "dmq-system".to_owned(),
        egress: Egress::default(),
    };
    let voters = (1..=3).map(|id| Voter {
        id,
        directory_id: directory(id),
    });
    let observed = Observed {
        cluster: Arc::new(object()),
        settings: Arc::new(settings),
        now: Timestamp::from_second(1_000).expect("a valid timestamp"),
        identity: CreateOnce::Set(Identity {
            cluster_id: "orders".to_owned(),
            incarnation: "1".to_owned(),
            cluster_uid: "uid-of-meta".to_owned(),
        }),
        voters: CreateOnce::Set(voters.collect()),
        recovery: None,
        token: true,
        security: crate::observed::Security::default(),
        stateful_set: Some(stateful_set()),
        pods: (0..3).map(|ordinal| (ordinal, pod(ordinal))).collect(),
        k8s_nodes: std::collections::BTreeMap::new(),
        tasks: std::collections::BTreeMap::new(),
        refused: std::collections::BTreeMap::new(),
        claims: std::collections::BTreeMap::new(),
        restore_from: None,
        newest_backup: None,
        needs_retention: false,
        invalid: Vec::new(),
        conflicts: Vec::new(),
        missing: Vec::new(),
        members: (0..3).map(|ordinal| (ordinal, member(ordinal))).collect(),
        leader: Some(leader(1, 3)),
    };
    let plan = Plan {
        actions: Vec::new(),
        report: Report {
            stage: Stage::Steady,
            updated: 3,
            ..Report::default()
        },
        requeue: Requeue::Idle,
    };
    Reconcile { observed, plan }
}

/// Returns a newly created custom resource with no owned resources yet.
pub(super) fn applied_just_now() -> Reconcile {
    let mut reconcile = running().stage(Stage::Bootstrapping);
    reconcile.observed.identity = CreateOnce::Absent;
    reconcile.observed.voters = CreateOnce::Absent;
    reconcile.observed.stateful_set = None;
    reconcile.observed.pods.clear();
    reconcile.observed.members.clear();
    reconcile.observed.leader = None;
    reconcile
}

/// Returns a quorum whose nodes all respond but are uninitialised.
pub(super) fn formatted() -> Reconcile {
    let mut reconcile = running().stage(Stage::Bootstrapping);
    reconcile.observed.voters = CreateOnce::Absent;
    reconcile.observed.leader = None;
    for member in reconcile.observed.members.values_mut() {
        member.quorum.state = NodeState::Uninitialized;
        member.quorum.voters.clear();
    }
    for pod in reconcile.observed.pods.values_mut() {
        pod.ready = false;
    }
    reconcile
}

fn object() -> DmqMetadataCluster {
    let mut object = DmqMetadataCluster::new(
        "meta",
        DmqMetadataClusterSpec {
            replicas: 3,
            ..DmqMetadataClusterSpec::default()
        },
    );
    object.metadata.namespace = Some("prod".to_owned());
    object.metadata.generation = Some(1);
    object
}

fn stateful_set() -> StatefulSet {
    StatefulSet {
        uid: "uid-of-set".to_owned(),
        replicas: 3,
        generation: 1,
        observed_generation: 1,
        update_revision: Some("meta-a".to_owned()),
        claim_sizes: std::collections::BTreeMap::new(),
        terminating: false,
        applied: true,
        template_change: None,
    }
}

fn pod(ordinal: i32) -> Pod {
    let created = Timestamp::from_second(100).expect("a valid timestamp");
    Pod {
        name: format!("meta-{ordinal}"),
        uid: format!("uid-of-meta-{ordinal}"),
        resource_version: "7".to_owned(),
        ip: Some(format!("10.0.0.{ordinal}")),
        node: Some(format!("node{ordinal}")),
        image: None,
        revision: Some("meta-a".to_owned()),
        ready: true,
        ready_since: Some(created),
        unready_since: None,
        unready_reason: None,
        created,
        running_since: Some(created),
        terminating: false,
        labelled_controller: ordinal == 0,
        addresses: None,
        problem: None,
        last_crash: None,
    }
}

pub(super) fn directory(id: u32) -> Uuid {
    Uuid::from_u128(u128::from(id))
}

fn member(ordinal: i32) -> Member {
    let id = u32::try_from(ordinal + 1).expect("a non-negative ordinal");
    Member {
        quorum: view(id, 3),
        version: "1.1.0".to_owned(),
        post_restart: None,
    }
}

fn leader(id: u32, term: u64) -> Leader {
    Leader {
        id,
        term,
        quorum: QuorumResponse {
            state: NodeState::Leader,
            ..view(id, term)
        },
        features: None,
        brokers: None,
        health: None,
        topic_policies: None,
        pre_restart: std::collections::BTreeMap::new(),
    }
}

fn view(id: u32, term: u64) -> QuorumResponse {
    QuorumResponse {
        cluster_id: "orders".to_owned(),
        incarnation: "1".to_owned(),
        node_id: id,
        directory_id: directory(id),
        state: NodeState::Follower,
        leader_id: Some(1),
        leader_url: None,
        controller_port: None,
        term,
        commit_index: 40,
        last_index: 40,
        last_term: 3,
        durable_index: 40,
        applied_index: 40,
        log_start_index: 0,
        projection: ProjectionResponse {
            index: 40,
            lag: 0,
            healthy: true,
            stopped: false,
            error: None,
        },
        membership_index: 1,
        committed_membership_index: 1,
        voters: (1..=3).map(voter).collect(),
        outgoing_voters: None,
        observers: Vec::new(),
        max_follower_lag: None,
        max_follower_lag_time_ms: None,
        transferring_to: None,
        ready: true,
        stopping: false,
        security: SecurityResponse::default(),
        disk: None,
        nodes: Vec::new(),
        alarms: Vec::new(),
    }
}

pub(super) fn voter(id: u32) -> MemberResponse {
    MemberResponse {
        id,
        directory_id: directory(id),
        peer_address: None,
        url: None,
        matched_index: Some(40),
        lag: Some(0),
        last_contact_ms: Some(12),
        last_caught_up_ms: Some(12),
        receiving_snapshot: Some(false),
        stopping: Some(false),
        caught_up: None,
    }
}

pub(super) fn problem(reason: &str, message: &str) -> Problem {
    Problem::new(Reason::from(reason), message)
}

/// Returns the condition of the given type, panicking if it is missing.
pub(super) fn condition<'a>(status: &'a DmqMetadataClusterStatus, kind: &str) -> &'a Condition {
    let found = status.condition(kind);
    found.unwrap_or_else(|| unreachable!("no condition {kind} in {:?}", status.conditions))
}

/// Formats a condition as `<status> <reason>`.
pub(super) fn summary(status: &DmqMetadataClusterStatus, kind: &str) -> String {
    let condition = condition(status, kind);
    format!("{} {}", condition.status, condition.reason)
}

pub(super) fn at(second: i64) -> Time {
    Time(Timestamp::from_second(second).expect("a valid timestamp"))
}
