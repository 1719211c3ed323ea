//! What one pass saw of one quorum. It comes from live reads, never from a cache. The planner and the status know nothing else.

mod claims;
mod security;

use std::collections::BTreeMap;
use std::sync::Arc;

use dmq_api::rest::controller::NodeState;
use dmq_api::rest::features::FeaturesResponse;
use dmq_api::rest::quorum::{
    MemberResponse, PostRestartResponse, PreRestartResponse, QuorumResponse,
};
use dmq_crd::{BackupFile, DmqMetadataCluster, Reason, names};
use jiff::Timestamp;

pub use self::claims::{Claim, Growth};
pub use self::security::{
    AccountSecrets, Bundle, Certificate, PortSecrets, Protection, Security, Source,
};
use crate::settings::Settings;

/// What one pass saw of one quorum.
#[derive(Clone, Debug)]
pub struct Observed {
    /// The object.
    pub cluster: Arc<DmqMetadataCluster>,
    /// Defaults of the process.
    pub settings: Arc<Settings>,
    /// When the pass began.
    pub now: Timestamp,
    /// The ConfigMap `<name>-identity-1` (DESIGN 6.1), or the one of the newest incarnation.
    pub identity: CreateOnce<Identity>,
    /// How that incarnation began. `None` for the first.
    pub recovery: Option<Recovery>,
    /// The ConfigMap `<name>-voters-1` with the first voters, or the one of the newest incarnation.
    pub voters: CreateOnce<Vec<Voter>>,
    /// The Secret `<name>-operator-token` exists and has a token.
    pub token: bool,
    /// Certificates and accounts.
    pub security: Security,
    /// The StatefulSet.
    pub stateful_set: Option<StatefulSet>,
    /// Pods of the StatefulSet by ordinal.
    pub pods: BTreeMap<i32, Pod>,
    /// The machines of the pods by the names of their Kubernetes nodes, and other ones that take pods if pods share a machine. One
    /// that cannot be read is absent.
    pub machines: BTreeMap<String, Machine>,
    /// Pods for one task, by name.
    pub tasks: BTreeMap<String, TaskPod>,
    /// Pods that Kubernetes refuses to create, by ordinal.
    pub refused: BTreeMap<i32, Refused>,
    /// Claims of the pods by `(template, ordinal)`.
    pub claims: BTreeMap<(String, i32), Claim>,
    /// The file of the backup that the quorum begins with, or why there is none. Looked up only as long as the quorum has not begun.
    pub restore_from: Option<Result<BackupFile, String>>,
    /// Rules that the spec breaks and that Kubernetes cannot check (`desired::invalid`), one sentence each.
    pub invalid: Vec<String>,
    /// Objects of other owners with names that the children need.
    pub conflicts: Vec<Conflict>,
    /// Secrets that the spec names and that are missing or incomplete: `(field, what is wrong)`.
    pub missing: Vec<(String, String)>,
    /// The answer of each pod's node by ordinal. A node that did not answer is absent.
    pub members: BTreeMap<i32, Member>,
    /// The leader of the highest term that a majority confirmed in this pass.
    pub leader: Option<Leader>,
}

impl Observed {
    /// Number in the names of the newest ConfigMaps of identity and voters.
    pub fn incarnation_number(&self) -> u32 {
        self.recovery.as_ref().map_or(1, |recovery| recovery.number)
    }

    /// The Kubernetes node of a pod. For a pod that has none, the one that its member was on last.
    pub fn machine_name(&self, ordinal: i32) -> Option<&str> {
        let pod = self.pods.get(&ordinal);
        if let Some(node) = pod.and_then(|pod| pod.node.as_deref()) {
            return Some(node);
        }
        let name = names::pod(self.cluster.instance(), ordinal);
        let mut members = self.cluster.status.as_ref()?.members.iter();
        let member = members.find(|row| row.pod_name == name && row.machine.is_some());
        member?.machine.as_deref()
    }

    /// The state of that machine, if it is known.
    pub fn machine(&self, ordinal: i32) -> Option<Machine> {
        self.machines.get(self.machine_name(ordinal)?).copied()
    }
}

/// The state of a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Machine {
    /// It runs and takes pods.
    Open,
    /// It runs and takes no pods: it is cordoned, or has a taint that the pods do not tolerate.
    Closed,
    /// Kubernetes does not hear from it. It may still run.
    Silent,
    /// It is gone for certain: its Kubernetes node was deleted, or a user said so by the taint `out-of-service`.
    Gone,
}

/// A ConfigMap that the operator creates once and never changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CreateOnce<T> {
    /// It does not exist.
    Absent,
    /// It exists and has this content.
    Set(T),
    /// It exists, but its content cannot be read: why. It still counts as existing, so no quorum is bootstrapped.
    Unreadable(String),
}

/// Content of `<name>-identity-1`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Name of the DMQ cluster.
    pub cluster_id: String,
    /// Incarnation as `GET /quorum` shows it: `1` for the first.
    pub incarnation: String,
    /// uid of the object that it was created for. The uid differs from the present object's if that was created again over kept
    /// data.
    pub cluster_uid: String,
}

/// Further content of `<name>-identity-2` and later ones: how a forced recovery began the incarnation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovery {
    /// Number in the names of its ConfigMaps.
    pub number: u32,
    /// Ordinal of the pod whose volume was recovered.
    pub survivor: i32,
    /// uids of the claims with the logs of the others. They hold nothing of this incarnation.
    pub former_claims: Vec<String>,
}

/// A voter of the first configuration.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Voter {
    /// Node id.
    pub id: u32,
    /// Its data directory.
    pub directory_id: uuid::Uuid,
}

/// The StatefulSet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatefulSet {
    /// uid.
    pub uid: String,
    /// `spec.replicas`.
    pub replicas: i32,
    /// `metadata.generation`.
    pub generation: i64,
    /// `status.observedGeneration`. `update_revision` belongs to the present template only if this equals `generation`.
    pub observed_generation: i64,
    /// `status.updateRevision`.
    pub update_revision: Option<String>,
    /// Requested size of each claim template by its name. Kubernetes does not let templates change.
    pub claim_sizes: BTreeMap<String, String>,
    /// It is being deleted.
    pub terminating: bool,
    /// It is exactly what spec and settings ask for now. Until then `update_revision` belongs to an older template, so a plan
    /// neither rolls nor calls the quorum up to date.
    pub applied: bool,
    /// Whose change of the pod template is not applied yet.
    pub template_change: Option<Author>,
}

impl StatefulSet {
    /// The revision that the pods should have, once Kubernetes has processed the present template.
    pub fn target_revision(&self) -> Option<&str> {
        (self.generation == self.observed_generation)
            .then_some(self.update_revision.as_deref())
            .flatten()
    }
}

/// The cause of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Author {
    /// The user changed the object.
    User,
    /// The object is the same, and the operator makes another template of it than before.
    Operator,
}

/// A pod of the StatefulSet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pod {
    /// Name.
    pub name: String,
    /// uid.
    pub uid: String,
    /// `metadata.resourceVersion`, for preconditions.
    pub resource_version: String,
    /// Its address, once it has one.
    pub ip: Option<String>,
    /// Kubernetes node that it runs on.
    pub node: Option<String>,
    /// Image of the node.
    pub image: Option<String>,
    /// Label `controller-revision-hash`.
    pub revision: Option<String>,
    /// Condition Ready.
    pub ready: bool,
    /// Since when it is Ready.
    pub ready_since: Option<Timestamp>,
    /// Since when it is not Ready: the last transition of the condition. `None` while Ready or without the condition.
    pub unready_since: Option<Timestamp>,
    /// When it was created.
    pub created: Timestamp,
    /// It has a deletion timestamp, so it counts as down.
    pub terminating: bool,
    /// It has the label of the Service `<name>-controller`.
    pub labelled_controller: bool,
    /// The addresses that it was told of last, and when: its annotation `dmq.io/addresses`.
    pub addresses: Option<String>,
    /// Why it does not run, in Kubernetes' words.
    pub problem: Option<Problem>,
}

/// A pod for one task: [`crate::desired::Task`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskPod {
    /// uid.
    pub uid: String,
    /// The command succeeded.
    pub succeeded: bool,
    /// Kubernetes does not run the command again: it evicted the pod, for example.
    pub failed: bool,
    /// Exit code of the last run of the command.
    pub exit_code: Option<i32>,
    /// The termination message of that run.
    pub message: Option<String>,
    /// It has a deletion timestamp.
    pub terminating: bool,
    /// Why it does not run, in Kubernetes' words.
    pub problem: Option<Problem>,
}

/// A pod that Kubernetes refuses to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    /// When Kubernetes refused first.
    pub since: Timestamp,
    /// Why, in Kubernetes' words: a quota, an unknown `PriorityClass`, Pod Security ...
    pub why: String,
}

/// Why something does not continue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// One word, for programs.
    pub reason: Reason,
    /// A sentence for people.
    pub message: String,
}

impl Problem {
    /// A problem with this reason.
    pub fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self {
            reason,
            message: message.into(),
        }
    }
}

/// An object of another owner with a name that a child needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// Kind and name, such as `StatefulSet/meta`.
    pub object: String,
    /// Its owner, as far as known.
    pub owner: String,
    /// Its owner is an earlier object of the same name, so Kubernetes is deleting it.
    pub leaving: bool,
}

/// What a node reports about itself.
#[derive(Clone, Debug)]
pub struct Member {
    /// `GET /quorum` of this node: its own view.
    pub quorum: QuorumResponse,
    /// Version of its program.
    pub version: String,
    /// `GET /quorum/probe/post-restart` with the commit index of the leader; `None` without an answer.
    pub post_restart: Option<PostRestartResponse>,
}

/// The member has a configuration.
pub(crate) fn is_initialized(member: &Member) -> bool {
    let quorum = &member.quorum;
    quorum.state != NodeState::Uninitialized
        || !quorum.voters.is_empty()
        || quorum.membership_index > 0
}

/// The confirmed leader.
#[derive(Clone, Debug)]
pub struct Leader {
    /// Node id.
    pub id: u32,
    /// Its term.
    pub term: u64,
    /// `GET /quorum?consistency=linearizable` of the leader, with the progress of every member.
    pub quorum: QuorumResponse,
    /// `GET /features` of the leader; `None` without an answer.
    pub features: Option<FeaturesResponse>,
    /// `GET /quorum/probe/pre-restart` of the leader by node id, for every voter.
    pub pre_restart: BTreeMap<u32, PreRestartResponse>,
}

impl Leader {
    /// Ordinal of its pod.
    pub fn ordinal(&self) -> i32 {
        names::ordinal(self.id)
    }

    /// The voter of the pod with this ordinal.
    pub fn voter(&self, ordinal: i32) -> Option<&MemberResponse> {
        let id = names::node_id(ordinal);
        self.quorum.voters.iter().find(|voter| voter.id == id)
    }

    /// The node has a vote, or had one until the change that is under way.
    pub fn has_voter(&self, id: u32) -> bool {
        let outgoing = self.quorum.outgoing_voters.iter().flatten();
        let mut voters = self.quorum.voters.iter().chain(outgoing);
        voters.any(|voter| voter.id == id)
    }

    /// The node has a vote, or follows without one.
    pub fn has_member(&self, id: u32) -> bool {
        self.has_voter(id) || self.observer(id).is_some()
    }

    /// The observer with this node id.
    pub fn observer(&self, id: u32) -> Option<&MemberResponse> {
        let mut observers = self.quorum.observers.iter();
        observers.find(|observer| observer.id == id)
    }

    /// The members are being changed.
    pub fn is_changing_members(&self) -> bool {
        let quorum = &self.quorum;
        quorum.outgoing_voters.is_some()
            || quorum.membership_index != quorum.committed_membership_index
    }
}
