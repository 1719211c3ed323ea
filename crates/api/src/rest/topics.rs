//! Topics and partitions.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// Body of `POST /topics`. Set either `numPartitions` and `replicationFactor`, or `assignments`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CreateTopicRequest {
    /// Topic name. As in Kafka, it must have 1 to 249 characters from `[A-Za-z0-9._-]` and must not
    /// be `.` or `..`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(required = true, example = "orders")]
    pub topic_name: Option<String>,
    /// Number of partitions. Range: 1 to 10000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = 3)]
    pub num_partitions: Option<u32>,
    /// Alias of `numPartitions`. If both are set, they must be equal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition_count: Option<u32>,
    /// Number of replicas per partition. Range: 1 to the number of registered brokers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = 2)]
    pub replication_factor: Option<u32>,
    /// Replica assignment for each partition, with the preferred leader first. Replaces
    /// `numPartitions` and `replicationFactor`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assignments: Option<Vec<Vec<u32>>>,
    /// Topic config overrides, using Kafka's names such as `retention.ms`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "super::unique_keys::optional")]
    pub configs: Option<BTreeMap<String, ConfigValue>>,
}

/// A config value, given as a string, a number or a boolean.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(untagged)]
pub enum ConfigValue {
    /// A string value.
    Text(String),
    /// An integer value.
    Number(i64),
    /// A boolean value.
    Flag(bool),
}

/// A topic with its partitions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TopicResponse {
    /// Topic name.
    pub topic_name: String,
    /// Topic UUID. A recreated topic gets a new one. Omitted (nil) with `validateOnly`, because
    /// nothing is created.
    #[serde(default, skip_serializing_if = "Uuid::is_nil")]
    pub topic_id: Uuid,
    /// Number of partitions.
    pub num_partitions: u32,
    /// Replica count of partition 0, or its target count during a reassignment.
    pub replication_factor: u32,
    /// Creation time in Unix milliseconds, according to the controller that created the topic.
    pub created_at: i64,
    /// Metadata index at which the topic was created. Omitted (0) with `validateOnly`.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub created_index: u64,
    /// The effective value of `min.insync.replicas`.
    pub min_insync_replicas: u32,
    /// The topic's config overrides.
    pub configs: BTreeMap<String, String>,
    /// The partitions, ordered by number.
    pub partitions: Vec<PartitionResponse>,
}

/// Log indexes start at 1, so 0 means "not set".
#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde requires this signature"
)]
const fn is_zero(index: &u64) -> bool {
    *index == 0
}

/// The state of a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PartitionResponse {
    /// Partition number, starting at 0.
    pub partition_id: u32,
    /// Broker ID of the leader, or null if the partition is offline.
    pub leader_id: Option<u32>,
    /// Leader epoch, used to fence earlier leaders.
    pub leader_epoch: u32,
    /// Version of the partition's state, for use in `If-Match`.
    pub partition_epoch: u32,
    /// The assigned replicas, with the preferred leader first.
    pub replicas: Vec<u32>,
    /// The in-sync replicas. May be empty while the partition is offline.
    pub isr: Vec<u32>,
    /// `RECOVERED`, or `RECOVERING` after an unclean election until the leader reports recovery.
    pub leader_recovery_state: RecoveryState,
    /// Replicas being added by a reassignment. Omitted if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub adding_replicas: Vec<u32>,
    /// Replicas that will be removed when the reassignment completes. Omitted if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removing_replicas: Vec<u32>,
    /// The replicas outside the ISR that hold every committed record and can be elected safely
    /// (KIP-966). Omitted if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub eligible_leader_replicas: Vec<u32>,
    /// The last leader of an offline partition. It is elected uncleanly once no eligible replica is
    /// left. Omitted while the partition has a leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_known_leader_id: Option<u32>,
}

impl PartitionResponse {
    /// Whether the partition has no leader.
    pub const fn is_offline(&self) -> bool {
        self.leader_id.is_none()
    }

    /// Whether the partition counts as under-replicated in `GET /summary`. Use this for the rows of
    /// the change stream, which carry no state.
    pub fn is_under_replicated(&self) -> bool {
        let adding = self.adding_replicas.len();
        let original = self.replicas.len().saturating_sub(adding);
        dmq_metadata::is_under_replicated(self.isr.len(), original)
    }
}

/// Body of `POST /topics/{topic}/partitions`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CreatePartitionsRequest {
    /// The new total number of partitions. One request can add at most 10000.
    pub count: u32,
    /// Replica assignment for each new partition, with the preferred leader first. By default, the
    /// controller assigns the replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assignments: Option<Vec<Vec<u32>>>,
}

/// Whether a partition's leader has recovered from an unclean election.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum RecoveryState {
    /// The leader has recovered, or there was no unclean election.
    #[default]
    Recovered,
    /// The leader has not yet reported that it has recovered.
    Recovering,
}

/// An entry in the topic list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TopicSummary {
    /// Topic name.
    pub topic_name: String,
    /// Topic UUID.
    pub topic_id: Uuid,
    /// Number of partitions.
    pub num_partitions: u32,
    /// Replica count of partition 0, or its target count during a reassignment.
    pub replication_factor: u32,
}

/// A page of topics, ordered by name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TopicList {
    /// The topics on this page.
    pub topics: Vec<TopicSummary>,
    /// The `after` value for the next page, or null on the last page.
    pub next: Option<String>,
    /// Number of topics in the cluster.
    pub total: u64,
}

/// Body of `PATCH /topics/{topic}/partitions/{partition}`, with which a partition leader updates
/// its ISR.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct UpdatePartitionRequest {
    /// ID of the requesting broker, which must be the partition leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(required = true)]
    pub broker_id: Option<u32>,
    /// The broker's current epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(required = true)]
    pub broker_epoch: Option<u64>,
    /// The leader epoch known to the broker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(required = true)]
    pub leader_epoch: Option<u32>,
    /// The partition epoch that this update is based on. Can be sent in `If-Match` instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition_epoch: Option<u32>,
    /// The new in-sync replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(required = true)]
    pub isr: Option<Vec<u32>>,
    /// Epochs of the brokers in `isr` as seen by the leader, in the same order (KIP-903).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub isr_epochs: Option<Vec<u64>>,
    /// The leader's recovery state. Default: `RECOVERED`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader_recovery_state: Option<RecoveryState>,
}

/// Body of `POST /topics/{topic}/partitions/{partition}/leader`. Set exactly one of `type` and
/// `brokerId`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ElectLeaderRequest {
    /// The type of election.
    #[serde(rename = "type", default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<ElectionType>,
    /// The broker to elect, which must be in the ISR.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub broker_id: Option<u32>,
    /// If set, must match the current leader epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader_epoch: Option<u32>,
}

/// The type of a partition leader election.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum ElectionType {
    /// Elects the first replica, provided that it is in the ISR.
    Preferred,
    /// Elects any live replica, provided that the topic allows it. Acknowledged records may be
    /// lost.
    Unclean,
}

impl<'de> Deserialize<'de> for ConfigValue {
    /// Implemented by hand because the error of an untagged enum does not mention the invalid
    /// value.
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ConfigVisitor)
    }
}

struct ConfigVisitor;

impl serde::de::Visitor<'_> for ConfigVisitor {
    type Value = ConfigValue;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a string, a number or a boolean")
    }

    fn visit_str<E>(self, text: &str) -> Result<ConfigValue, E> {
        Ok(ConfigValue::Text(text.to_owned()))
    }

    fn visit_bool<E>(self, flag: bool) -> Result<ConfigValue, E> {
        Ok(ConfigValue::Flag(flag))
    }

    fn visit_i64<E>(self, number: i64) -> Result<ConfigValue, E> {
        Ok(ConfigValue::Number(number))
    }

    fn visit_f64<E>(self, number: f64) -> Result<ConfigValue, E> {
        Ok(ConfigValue::Text(number.to_string()))
    }

    fn visit_u64<E: serde::de::Error>(self, number: u64) -> Result<ConfigValue, E> {
        let unexpected = serde::de::Unexpected::Unsigned(number);
        i64::try_from(number)
            .map(ConfigValue::Number)
            .map_err(|_| E::invalid_value(unexpected, &"at most 9223372036854775807"))
    }
}

impl std::fmt::Display for ConfigValue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Text(text) => f.write_str(text),
            Self::Number(number) => number.fmt(f),
            Self::Flag(flag) => flag.fmt(f),
        }
    }
}
