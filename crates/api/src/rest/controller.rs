//! Controller discovery and the full cluster metadata document.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::brokers::BrokerResponse;
use super::topics::TopicResponse;

/// A node's Raft state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum NodeState {
    /// Has no Raft configuration yet.
    #[default]
    Uninitialized,
    /// Follows a leader, or is waiting for one to be elected.
    Follower,
    /// Is running a pre-vote to check whether it could win an election.
    PreCandidate,
    /// Is campaigning for leadership.
    Candidate,
    /// Leads the quorum and acts as the controller.
    Leader,
    /// Replicates the log but does not vote.
    Observer,
}

/// Response to `GET /controller`. Every node returns 200 with its own view. The leader fields are
/// null if no leader is known.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ControllerResponse {
    /// Whether the responding node is the controller.
    pub is_leader: bool,
    /// Node ID of the controller.
    pub leader_id: Option<u32>,
    /// REST URL of the controller.
    pub leader_url: Option<String>,
    /// Current Raft term.
    pub term: u64,
    /// Raft state of the responding node.
    pub state: NodeState,
    /// ID of the responding node.
    pub node_id: u32,
    /// Cluster ID.
    pub cluster_id: String,
    /// Identifies the log history. A new cluster starts at `1`.
    pub incarnation: String,
    /// Highest index known to be committed.
    pub commit_index: u64,
    /// Highest index that this node has applied.
    pub applied_index: u64,
    /// Highest index in this node's SQL projection.
    pub projected_index: u64,
    /// Current feature level, which determines the semantics of commands.
    pub feature_level: u32,
    /// Version of the node's binary.
    pub version: String,
    /// Active alarms, for example `NO_SPACE`.
    pub alarms: Vec<String>,
    /// Same as `leaderId`.
    pub controller_id: Option<u32>,
    /// Same as `leaderUrl`.
    pub controller_url: Option<String>,
    /// Same as `term`.
    pub controller_term: u64,
    /// This node's current time in Unix milliseconds.
    pub timestamp: i64,
}

/// Response to `GET /cluster`. Contains all metadata, in the format that brokers fetch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterResponse {
    /// The metadata index that this document reflects.
    pub version: u64,
    /// Cluster ID.
    pub cluster_id: String,
    /// All registered brokers.
    pub brokers: Vec<ClusterBroker>,
    /// All topics.
    pub topics: Vec<ClusterTopic>,
    /// This node's current time in Unix milliseconds.
    pub timestamp: i64,
    /// Node ID of the controller.
    pub controller_leader_id: Option<u32>,
    /// Total number of partitions across all topics.
    pub total_partitions: u64,
    /// The current controller.
    pub controller_info: ControllerInfo,
    /// The members of the quorum.
    pub active_metadata_nodes: Vec<MetadataNode>,
}

/// Response to `GET /cluster?compact=true`. Replicas are listed as broker IDs, which makes it about
/// a quarter of the size of the full document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CompactClusterResponse {
    /// The metadata index that this document reflects.
    pub version: u64,
    /// Cluster ID.
    pub cluster_id: String,
    /// Total number of partitions across all topics.
    pub total_partitions: u64,
    /// All brokers, in the format of `GET /brokers`.
    pub brokers: Vec<BrokerResponse>,
    /// All topics, in the format of `GET /topics/{topic}`.
    pub topics: Vec<TopicResponse>,
}

/// A broker in the cluster document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterBroker {
    /// The broker's registration.
    #[serde(flatten)]
    pub broker: BrokerResponse,
    /// Whether the broker is unfenced, and no quarantine hides it from clients.
    pub alive: bool,
}

/// A topic in the cluster document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterTopic {
    /// Topic name.
    pub topic_name: String,
    /// Number of partitions.
    pub partition_count: u32,
    /// The replication factor that the topic was created with.
    pub replication_factor: u32,
    /// Creation time in Unix milliseconds.
    pub created_at: i64,
    /// The partitions, ordered by number.
    pub partitions: Vec<ClusterPartition>,
    /// The topic's effective configs.
    pub config: ClusterTopicConfig,
}

/// A partition in the cluster document. `leader` is never null. For an offline partition it is the
/// first in-sync replica, which either led last or may lead next.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterPartition {
    /// Topic name.
    pub topic_name: String,
    /// Partition number.
    pub partition_id: u32,
    /// The partition leader.
    pub leader: ReplicaBroker,
    /// Leader epoch, used to fence earlier leaders.
    pub leader_epoch: u32,
    /// The assigned replicas.
    pub replicas: Vec<ReplicaBroker>,
    /// The in-sync replicas.
    pub isr: Vec<ReplicaBroker>,
    /// Always 0, because only brokers track offsets.
    pub start_offset: u64,
    /// Always 0, because only brokers track offsets.
    pub end_offset: u64,
}

/// A broker that hosts a replica. `host`, `port` and `address` are null if the broker is not
/// registered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaBroker {
    /// Broker ID.
    pub broker_id: u32,
    /// Host that clients connect to.
    pub host: Option<String>,
    /// Port that clients connect to.
    pub port: Option<u16>,
    /// `ONLINE`, or `OFFLINE` while fenced or not registered.
    pub status: super::brokers::BrokerStatus,
    /// The broker's address as `host:port`.
    pub address: Option<String>,
}

/// The topic configs that brokers use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterTopicConfig {
    /// The value of `retention.ms`.
    pub retention_ms: i64,
    /// The value of `retention.bytes`.
    pub retention_bytes: i64,
    /// The value of `segment.bytes`.
    pub segment_bytes: i64,
    /// The value of `compression.type`.
    pub compression_type: String,
    /// The value of `min.insync.replicas`.
    pub min_insync_replicas: i64,
}

/// The current controller, in the format that brokers expect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ControllerInfo {
    /// Node ID of the controller.
    pub controller_id: Option<u32>,
    /// REST URL of the controller.
    pub controller_url: Option<String>,
    /// Current Raft term.
    pub controller_term: u64,
    /// Response time in Unix milliseconds.
    pub timestamp: i64,
}

/// A member of the quorum in the cluster document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MetadataNode {
    /// Node ID.
    pub id: u32,
    /// The member's REST URL, or null until it has been advertised.
    pub url: Option<String>,
    /// Whether the member is the controller.
    pub is_leader: bool,
    /// Whether the member was in contact within the last 10 s. Null if the responding node cannot
    /// tell.
    pub healthy: Option<bool>,
    /// Time of the last contact in Unix milliseconds. Null if the responding node cannot tell.
    pub last_seen: Option<i64>,
}
