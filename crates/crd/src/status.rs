//! What the operator reports.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};

use crate::rule::map_list;

/// What the operator saw last. Written only when something in it differs.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct DmqMetadataClusterStatus {
    /// Generation of the spec that this status is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// One word for people; programs read the conditions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<Phase>,
    /// Name of the DMQ cluster: a copy of the one in ConfigMap `<name>-identity-1`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// The controller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<Leader>,
    /// Raft term of the controller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub term: Option<i64>,
    /// Log index of the committed configuration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub membership_index: Option<i64>,
    /// Number of voters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub voters: Option<i32>,
    /// Number of members without a vote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub learners: Option<i32>,
    /// Number of voters that a majority needs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quorum_size: Option<i32>,
    /// Voters that are up and within the lag limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub healthy_voters: Option<i32>,
    /// Voters that may fail now without a loss of service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failures_tolerated: Option<i32>,
    /// Number of pods.
    #[serde(default)]
    pub replicas: i32,
    /// Pods that are Ready.
    #[serde(default)]
    pub ready_replicas: i32,
    /// Pods on the newest revision.
    #[serde(default)]
    pub updated_replicas: i32,
    /// Label selector of the pods, for the scale subresource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// Lowest version that a member runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Version that the spec asks for, while it differs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target_version: Option<String>,
    /// Revision of the pods before a roll.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub current_revision: Option<String>,
    /// Revision that the pods should have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub update_revision: Option<String>,
    /// The members, and pods that are no members.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(transform = members)]
    pub members: Vec<Member>,
    /// The single disruptive operation, written before it begins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<Operation>,
    /// The member that the annotation `dmq.io/replace` asked to replace last. It is replaced as soon as the voter of this pod has
    /// another directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replacement: Option<Replacement>,
    /// The member that the operator replaces without a request, because its data is lost or damaged. Present only until then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub automatic_replacement: Option<Replacement>,
    /// uid of the pod that was made again last to bring it to another machine. It is not tried twice with one pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spread_pod_uid: Option<String>,
    /// The request in the annotation `dmq.io/recover-quorum` that was carried out or refused last. The same one counts again only
    /// after the annotation was removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery_request: Option<String>,
    /// The operator that acts on this object, as namespace/name of its Lease. Others leave the object alone while that Lease is
    /// renewed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operator: Option<String>,
    /// `Ready`, `Available`, `QuorumHealthy`, `Spread`, `UpToDate`, `ProjectionHealthy`, `Paused`; `Reconciling` and `Stalled` only while
    /// true; `BackupHealthy` only with a schedule; `CertificatesValid` only with TLS.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(transform = conditions)]
    pub conditions: Vec<Condition>,
}

impl DmqMetadataClusterStatus {
    /// The condition of this type; see [`crate::condition`].
    pub fn condition(&self, type_: &str) -> Option<&Condition> {
        self.conditions
            .iter()
            .find(|condition| condition.type_ == type_)
    }
}

/// The key has both fields, because a node that lost its data comes back with the same id and another directory.
fn members(schema: &mut Schema) {
    map_list(schema, &["id", "directoryId"]);
}

fn conditions(schema: &mut Schema) {
    map_list(schema, &["type"]);
}

/// One word for people.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// Nothing exists yet.
    #[default]
    Pending,
    /// The quorum is being made.
    Bootstrapping,
    /// All is well.
    Running,
    /// Serving, with members missing.
    Degraded,
    /// Pods are being replaced.
    Updating,
    /// The number of voters is being changed.
    Scaling,
    /// No controller at the moment.
    NoLeader,
    /// A majority is gone.
    QuorumLost,
    /// A majority is gone, and the quorum is being recovered from one survivor.
    Recovering,
    /// The spec says `suspend`.
    Suspended,
    /// The spec says `hibernate`: no node runs, and the volumes stay.
    Hibernated,
    /// The object is being deleted.
    Deleting,
    /// A human is needed; the condition `Stalled` says why.
    Failed,
}

/// The controller.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Leader {
    /// Node id.
    pub id: i32,
    /// Its pod.
    pub pod_name: String,
    /// REST address inside of the Kubernetes cluster.
    pub endpoint: String,
    /// When the operator first saw it lead in this term.
    pub since: Time,
}

/// A member, or a pod that is none.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Member {
    /// Node id.
    pub id: i32,
    /// Its data directory; empty if the pod never answered.
    #[serde(default)]
    pub directory_id: String,
    /// Its pod.
    pub pod_name: String,
    /// Role in the quorum.
    pub role: Role,
    /// The pod is Ready.
    #[serde(default)]
    pub ready: bool,
    /// Up and within the lag limit.
    #[serde(default)]
    pub healthy: bool,
    /// Version that it runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Revision of its pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<String>,
    /// Kubernetes node that its pod runs on, or ran on last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<String>,
    /// What is wrong with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

/// Role in the quorum.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The controller.
    Leader,
    /// A voter that follows.
    Follower,
    /// Replicates without a vote.
    Learner,
    /// Formatted, without a configuration.
    Uninitialized,
    /// Not a member, or never heard of.
    Unknown,
}

/// The single disruptive operation: a lock and a note. It resumes from what is observed, never from this.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Operation {
    /// What is done.
    #[serde(rename = "type")]
    pub type_: OperationType,
    /// Pod that it is done to, the first one of several.
    pub pod_name: String,
    /// uid of that pod, empty before the pod exists; a restart ends when its successor has caught up or failed.
    pub pod_uid: String,
    /// Why.
    pub reason: String,
    /// When it was written.
    pub started_at: Time,
}

/// The member that is to go. It is written before anything is done, so that the new member of the pod is not replaced in turn.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Replacement {
    /// Its pod.
    pub pod_name: String,
    /// Its data directory.
    pub directory_id: String,
    /// uid of the claim of its log. Absent if its disk was lost before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim_uid: Option<String>,
}

/// What is done.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperationType {
    /// A pod is replaced.
    Restart,
    /// A pod is made again on another machine.
    Spread,
    /// Leadership is moved away from a pod that is to be replaced or removed.
    TransferLeadership,
    /// A quorum that lost its majority goes on from this pod's volume.
    Recover,
    /// Voters are added.
    ScaleOut,
    /// Voters are removed.
    ScaleIn,
    /// A member gets an empty volume.
    Replace,
}
