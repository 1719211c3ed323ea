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
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[schema(as = PlanGoal)]
#[non_exhaustive]
pub enum Goal {
    /// Moves every replica off `brokers`.
    Drain,
    /// Evens out replicas, disk usage and preferred leaders across the brokers.
    #[default]
    Rebalance,
    /// Gives every partition of `topics` exactly `replicationFactor` replicas.
    ReplicationFactor,
    /// Evens out preferred leaders, and copies nothing.
    RebalanceLeaders,
    /// Makes `brokers` the last choice for leader of their partitions, and copies nothing.
    Demote,
    /// Gives partitions the replicas in `assignments`, as a plan file does.
    Assignments,
}

/// Request body of `POST /reassignments:plan`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schema(as = PlanRequest)]
#[non_exhaustive]
pub struct PlanSpec {
    /// What the plan should achieve.
    pub goal: Goal,
    /// The brokers to drain or demote. Required for those goals, and not allowed for others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub brokers: Option<Vec<u32>>,
    /// The topics whose replicas may move, as names or as patterns in which `*` matches any text.
    /// Required for `REPLICATION_FACTOR`, and otherwise defaults to all topics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topics: Option<Vec<String>>,
    /// Names or patterns of topics whose replicas must not move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub excluded_topics: Option<Vec<String>>,
    /// The new replication factor. Required for `REPLICATION_FACTOR`, and not allowed for other
    /// goals.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replication_factor: Option<u32>,
    /// How full the plan may leave a log directory, in percent. Range: 1 to 100, where 100
    /// means no limit. Default: 85.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_disk_percent: Option<u8>,
    /// The entries of a plan file. Required for `ASSIGNMENTS`, and not allowed for other goals.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assignments: Option<Vec<Assignment>>,
    /// Whether a copy may lower `min.insync.replicas` for partitions with more replicas. If not, its
    /// move is skipped. Default: true for a plan, and false for a job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accept_lower_min_isr: Option<bool>,
    /// The replication throttle, in bytes per second. Default: the one that other moves have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub throttle: Option<u64>,
    /// Whether to copy at full speed, even if other moves are throttled.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_throttle: bool,
}

/// The replicas that a partition should have, as in a plan of `kafka-reassign-partitions`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = PlanAssignment)]
#[non_exhaustive]
pub struct Assignment {
    /// Topic name.
    pub topic: String,
    /// Partition number.
    pub partition: u32,
    /// The new replicas, with the preferred leader first.
    pub replicas: Vec<u32>,
}

impl Assignment {
    /// Creates an entry of a plan.
    pub fn new(topic: String, partition: u32, replicas: Vec<u32>) -> Self {
        Self {
            topic,
            partition,
            replicas,
        }
    }
}

impl PlanSpec {
    /// Whether `topics` and `excludedTopics` let the topic with this name move.
    pub fn selects(&self, topic: &str) -> bool {
        let lists = |patterns: &Vec<String>| patterns.iter().any(|it| matches(it, topic));
        self.topics.as_ref().is_none_or(lists) && !self.excluded_topics.as_ref().is_some_and(lists)
    }
}

/// Whether `name` matches `pattern`, in which `*` matches any text. No topic name contains a `*`.
pub fn matches(pattern: &str, name: &str) -> bool {
    dmq_metadata::moves::matches(pattern, name)
}

/// Response to `POST /reassignments:plan`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = PlanResponse)]
#[non_exhaustive]
pub struct Plan {
    /// The reassignments that achieve the goal. Empty if there is nothing left to start.
    pub moves: Vec<Move>,
    /// Each broker's load before and after the moves, ordered by ID.
    pub brokers: Vec<BrokerChange>,
    /// Number of partitions that the goal applies to, but that cannot move now. Unless it is 0, the
    /// moves do not fully achieve the goal, and `warnings` explains why.
    pub skipped: u64,
    /// Conditions that can delay the moves or limit the result.
    pub warnings: Vec<String>,
    /// Effects of the plan that are probably unintended. Confirm them before you execute it. Each
    /// is also in `warnings`, for clients that know only those, so show it once.
    pub checks: Vec<String>,
    /// The kind of each entry of `checks`, such as `FEWER_RACKS`. Omitted if there is none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub check_kinds: Vec<String>,
    /// Remarks that need no action, such as an inherited throttle. Omitted if there is none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// How many bytes the moves copy. Null if sizes are unknown.
    pub bytes: Option<u64>,
    /// Age of the oldest size that the plan used, in milliseconds. Null if sizes are unknown.
    pub sizes_age_ms: Option<u64>,
    /// Why sizes are unknown. Null if the plan knew enough to even out disk usage and sum `bytes`.
    pub unknown_reason: Option<String>,
}

/// The planned reassignment of one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = PlannedMove)]
#[non_exhaustive]
pub struct Move {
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
    /// How many bytes the move copies, for all new replicas together. Null if unknown.
    pub bytes: Option<u64>,
}

/// The effect of a plan on one broker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = PlannedLoad)]
#[non_exhaustive]
pub struct BrokerChange {
    /// Broker ID.
    pub id: u32,
    /// The broker's rack. Null if it has none or is not registered.
    pub rack: Option<String>,
    /// The load once the reassignments that are already in progress have completed.
    pub before: Load,
    /// The load once the planned moves have completed too.
    pub after: Load,
    /// Total size of the replicas in `before`. Null if unknown.
    pub bytes_before: Option<u64>,
    /// Total size of the replicas in `after`. Null if unknown.
    pub bytes_after: Option<u64>,
    /// How full the broker's disks will be after the moves, in percent. Null if unknown.
    pub disk_percent_after: Option<u64>,
    /// The path of the log directory that can end up fullest. Omitted if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fullest_directory: Option<String>,
    /// How full that directory can be after the moves, in percent. Omitted if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fullest_directory_percent: Option<u64>,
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
