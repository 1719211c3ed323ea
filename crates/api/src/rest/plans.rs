//! Broker load, reassignment plans and replication throttles.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// Response to `GET /load`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LoadResponse {
    /// Every broker that is registered or holds a replica, ordered by ID.
    pub brokers: Vec<BrokerLoad>,
}

/// A broker's state, and the partitions that it hosts and leads.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BrokerLoad {
    /// Broker ID.
    pub id: u32,
    /// The broker's rack. Null if it has none or is not registered.
    pub rack: Option<String>,
    /// False for a broker that was unregistered while it was still assigned replicas.
    pub registered: bool,
    /// Whether the broker is fenced. Also true if it is not registered.
    pub fenced: bool,
    /// Whether the broker is cordoned, so that it gets no new replicas.
    pub cordoned: bool,
    /// Number of replicas on the broker, including those that are being added or removed.
    pub replicas: u64,
    /// Number of partitions that the broker currently leads.
    pub leaders: u64,
    /// Number of partitions whose first replica is on the broker.
    pub preferred_leaders: u64,
    /// Number of the broker's partitions for which no other registered broker is known to hold
    /// every committed record.
    pub only_copies: u64,
}

/// What a plan should achieve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum PlanGoal {
    /// Moves every replica off `brokers`.
    Drain,
    /// Evens out replicas and preferred leaders across the brokers.
    Rebalance,
    /// Gives every partition of `topics` exactly `replicationFactor` replicas.
    ReplicationFactor,
}

/// Request body of `POST /reassignments:plan`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PlanRequest {
    /// What the plan should achieve.
    pub goal: PlanGoal,
    /// The brokers to drain. Required for `DRAIN`, and not allowed for other goals.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub brokers: Option<Vec<u32>>,
    /// The names of the topics whose replicas may move. Required for `REPLICATION_FACTOR`, and
    /// otherwise defaults to all topics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topics: Option<Vec<String>>,
    /// The new replication factor. Required for `REPLICATION_FACTOR`, and not allowed for other
    /// goals.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replication_factor: Option<u32>,
}

/// Response to `POST /reassignments:plan`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PlanResponse {
    /// The reassignments that achieve the goal. Empty if there is nothing left to start.
    pub moves: Vec<PlannedMove>,
    /// Each broker's load before and after the moves, ordered by ID.
    pub brokers: Vec<PlannedLoad>,
    /// Number of partitions that the goal applies to, but that cannot move now. Unless it is 0, the
    /// moves do not fully achieve the goal, and `warnings` explains why.
    #[serde(default)]
    pub skipped: u64,
    /// Conditions that can delay the moves or limit the result.
    pub warnings: Vec<String>,
}

/// The planned reassignment of one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PlannedMove {
    /// Topic name.
    pub topic_name: String,
    /// Topic ID.
    pub topic_id: Uuid,
    /// Partition number.
    pub partition_id: u32,
    /// The current replicas, or the current target if the partition is already being reassigned.
    pub from: Vec<u32>,
    /// The new replicas, with the preferred leader first.
    pub to: Vec<u32>,
}

/// The effect of a plan on one broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PlannedLoad {
    /// Broker ID.
    pub id: u32,
    /// The broker's rack. Null if it has none or is not registered.
    pub rack: Option<String>,
    /// The load once the reassignments that are already in progress have completed.
    pub before: Load,
    /// The load once the planned moves have completed too.
    pub after: Load,
}

/// The replicas assigned to a broker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Load {
    /// Number of replicas.
    pub replicas: u64,
    /// Number of partitions for which the broker is the preferred leader.
    pub leaders: u64,
}

/// Response to `GET /reassignments/throttles`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ThrottlesResponse {
    /// The topics that set a list of throttled replicas, ordered by name.
    pub topics: Vec<TopicThrottle>,
    /// The brokers that set their own replication rate, ordered by ID.
    pub brokers: Vec<BrokerThrottle>,
}

/// The throttled replicas of a topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TopicThrottle {
    /// Topic name.
    pub topic_name: String,
    /// Topic ID.
    pub topic_id: Uuid,
    /// The value of `leader.replication.throttled.replicas`, or empty if it is not set.
    pub leader: String,
    /// The value of `follower.replication.throttled.replicas`, or empty if it is not set.
    pub follower: String,
}

/// The replication rate limits of a broker, in bytes per second.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BrokerThrottle {
    /// Broker ID. The broker may no longer be registered.
    pub id: u32,
    /// The value of `leader.replication.throttled.rate`, or null if it is not set.
    pub leader_rate: Option<u64>,
    /// The value of `follower.replication.throttled.rate`, or null if it is not set.
    pub follower_rate: Option<u64>,
}
