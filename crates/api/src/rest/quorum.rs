//! Quorum status, events, snapshots and restart probes.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::controller::NodeState;
use super::security::SecurityResponse;

/// Response to `GET /quorum`. Contains the node's own view of the quorum. The controller also
/// reports the replication progress of every member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct QuorumResponse {
    /// Cluster ID.
    pub cluster_id: String,
    /// Identifies the log history, in the format that `format --incarnation` accepts. A new cluster
    /// starts at `1`.
    pub incarnation: String,
    /// ID of the responding node.
    pub node_id: u32,
    /// ID of the node's data directory.
    pub directory_id: Uuid,
    /// The node's Raft state.
    pub state: NodeState,
    /// Node ID of the controller.
    pub leader_id: Option<u32>,
    /// REST URL of the controller.
    pub leader_url: Option<String>,
    /// The port on which this node forwards all requests to the current controller, if enabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub controller_port: Option<u16>,
    /// Current Raft term.
    pub term: u64,
    /// Highest index known to be committed. Kafka calls this the high watermark.
    pub commit_index: u64,
    /// Last index in the node's log.
    pub last_index: u64,
    /// Term of the entry at `lastIndex`. The log with the higher last term is more up to date. If
    /// the terms are equal, the longer log is.
    pub last_term: u64,
    /// Last index that the node has written durably to its log.
    pub durable_index: u64,
    /// Highest index that the node has applied.
    pub applied_index: u64,
    /// The index just before the first entry in the node's log.
    pub log_start_index: u64,
    /// Status of the node's SQL projection.
    pub projection: ProjectionResponse,
    /// Index of the current membership, or 0 if the quorum is not initialised.
    pub membership_index: u64,
    /// Index of the latest committed membership.
    pub committed_membership_index: u64,
    /// Voting members.
    pub voters: Vec<MemberResponse>,
    /// During joint consensus, the old voter set, a majority of which must also agree to every
    /// decision. Null otherwise.
    pub outgoing_voters: Option<Vec<MemberResponse>>,
    /// Non-voting members, which only replicate the log.
    pub observers: Vec<MemberResponse>,
    /// The highest `lag` among the voters. Null unless this node is the leader.
    pub max_follower_lag: Option<u64>,
    /// The highest `lastCaughtUpMs` among the voters. Null unless this node is the leader and every
    /// voter has caught up at least once.
    pub max_follower_lag_time_ms: Option<u64>,
    /// Target of the leadership transfer in progress, if any.
    pub transferring_to: Option<u32>,
    /// Whether the node has applied everything that was committed when it started.
    pub ready: bool,
    /// Whether the node is shutting down.
    pub stopping: bool,
    /// Active alarms.
    pub alarms: Vec<String>,
    /// The node's TLS and authentication status.
    pub security: SecurityResponse,
    /// Usage of the disk that holds the log, sampled every few seconds. Omitted if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk: Option<DiskResponse>,
    /// The address and feature levels of each member that has reported them or is registered.
    pub nodes: Vec<NodeResponse>,
}

/// The information that a member has reported about itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeResponse {
    /// Node ID.
    pub id: u32,
    /// The member's REST URL, if known to the responding node.
    pub url: Option<String>,
    /// Lowest feature level that the member supports.
    pub supported_min: u32,
    /// Highest feature level that the member supports.
    pub supported_max: u32,
    /// Whether this address and these levels are recorded in the log. The controller registers
    /// every member.
    pub registered: bool,
    // Must not directly follow `id`: scripts from the manual use that pair to find the voters.
    /// ID of the member's data directory. After a disk replacement, a node briefly appears as two
    /// members.
    pub directory_id: Option<Uuid>,
    /// The alarms in the member's last report to the controller. Omitted if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub alarms: Vec<String>,
}

/// Usage of the file system that holds a node's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct DiskResponse {
    /// Total size of the file system in bytes.
    pub size_bytes: u64,
    /// Free space available to the node in bytes.
    pub available_bytes: u64,
}

/// A member of the quorum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberResponse {
    /// Node ID.
    pub id: u32,
    /// ID of the member's data directory.
    pub directory_id: Uuid,
    /// The `host:port` of the member's peer listener, from the address book.
    pub peer_address: Option<String>,
    /// The member's REST URL, or null until it has been advertised.
    pub url: Option<String>,
    /// Highest index known to be durable on the member. Null unless the responding node is the
    /// leader.
    pub matched_index: Option<u64>,
    /// Number of entries by which the member is behind.
    pub lag: Option<u64>,
    /// Milliseconds since the member last responded.
    pub last_contact_ms: Option<u64>,
    /// Milliseconds since the member was last fully caught up with the leader.
    pub last_caught_up_ms: Option<u64>,
    /// Whether a snapshot is being sent to the member.
    pub receiving_snapshot: Option<bool>,
    /// Whether the member has announced that it is shutting down.
    pub stopping: Option<bool>,
    /// Whether this observer is responsive and close enough to the leader to be promoted to voter.
    /// Null for voters, and if the responding node is not the leader.
    pub caught_up: Option<bool>,
}

/// Status of a node's SQL projection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProjectionResponse {
    /// Last index written to the database.
    pub index: u64,
    /// Number of applied entries that are not yet in the database.
    pub lag: u64,
    /// Whether the projection is running, is not being rebuilt and is keeping up with the log.
    pub healthy: bool,
    /// Whether the projection has stopped and will not restart automatically.
    pub stopped: bool,
    /// Why the database is unavailable or the projection has stopped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// Body of `POST /quorum:initialize`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct InitializeRequest {
    /// Must match the cluster ID of every voter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(required = true)]
    pub cluster_id: Option<String>,
    /// Must match the incarnation of every voter, as reported by `GET /quorum`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(required = true, example = "1")]
    pub incarnation: Option<String>,
    /// The 1 to 7 initial voters. An odd number is recommended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(required = true)]
    pub voters: Option<Vec<VoterBody>>,
}

/// Identifies a quorum member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct VoterBody {
    /// Node ID.
    pub id: u32,
    /// ID of the node's data directory.
    pub directory_id: Uuid,
}

/// Response to `POST /quorum:initialize`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct InitializeResponse {
    /// Index of the initial membership.
    pub membership_index: u64,
    /// The initial voters.
    pub voters: Vec<VoterBody>,
}

/// Optional body of `POST /quorum/leader:transfer`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TransferRequest {
    /// Node ID of the new controller. Defaults to the most up-to-date voter that is not shutting
    /// down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<u32>,
    /// If set, the transfer is rejected unless this is the current term.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected_term: Option<u64>,
}

/// Response to `POST /quorum/leader:transfer`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TransferResponse {
    /// Node ID of the new controller.
    pub leader_id: u32,
    /// The new controller's term.
    pub term: u64,
}

/// A node's view of the quorum after a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct QuorumEvent {
    /// The node's Raft state.
    pub state: NodeState,
    /// Current Raft term.
    pub term: u64,
    /// Node ID of the controller.
    pub leader_id: Option<u32>,
    /// Index of the current membership.
    pub membership_index: u64,
    /// Identifies the log history.
    pub incarnation: String,
    /// Whether the node is shutting down.
    pub stopping: bool,
}

/// A quorum event with its sequence number and time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecordedEvent {
    /// Sequence number, starting at 1 when the process starts. Also used as the `id` of the
    /// server-sent event.
    pub sequence: u64,
    /// Time of the event in Unix milliseconds, according to this node's clock.
    pub timestamp: i64,
    /// The node's view of the quorum.
    #[serde(flatten)]
    pub event: QuorumEvent,
}

/// Response to `GET /quorum/events` without `follow`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct EventHistory {
    /// The latest events, oldest first.
    pub events: Vec<RecordedEvent>,
}

/// A snapshot stored on the responding node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SnapshotResponse {
    /// Index of the last entry in the snapshot.
    pub index: u64,
    /// Term of that entry.
    pub term: u64,
    /// File size in bytes.
    pub size_bytes: u64,
    /// State hash as 32 hex digits.
    pub state_hash: String,
    /// Feature level of the snapshot.
    pub feature_level: u32,
}

/// Response to `GET /quorum/snapshots`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SnapshotList {
    /// The snapshots, newest first.
    pub snapshots: Vec<SnapshotResponse>,
}

/// Response to `GET /quorum/probe/pre-restart`, which reports whether it is safe to stop a member.
/// Only the controller serves this request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PreRestartResponse {
    /// The member to be stopped.
    pub node_id: u32,
    /// Whether a caught-up majority of voters would remain without this member.
    pub safe: bool,
    /// Why stopping the member is unsafe. Null if it is safe.
    pub reason: Option<String>,
    /// Whether the member is the controller, in which case leadership should be transferred first.
    pub is_leader: bool,
    /// The other voters that could take over, because they are caught up and not shutting down.
    pub successors: Vec<u32>,
    /// Number of voters needed for a majority.
    pub majority: u32,
    /// Current commit index. Pass it to the post-restart probe.
    pub commit_index: u64,
}

/// Response to `GET /quorum/probe/post-restart`, which reports whether this node has caught up
/// after a restart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PostRestartResponse {
    /// ID of the responding node.
    pub node_id: u32,
    /// Whether the node knows the leader, is ready and has applied the requested index.
    pub caught_up: bool,
    /// Why the node is not caught up. Null if it is.
    pub reason: Option<String>,
    /// Highest index that the node has applied.
    pub applied_index: u64,
    /// Node ID of the controller.
    pub leader_id: Option<u32>,
    /// Current Raft term.
    pub term: u64,
}

/// Response to `GET /livez` and `GET /readyz`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct HealthResponse {
    /// Always `UP`. Failures are returned as problem documents.
    pub status: String,
}
