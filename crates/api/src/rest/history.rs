//! The event history: what was changed, when and by whom.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

/// Query parameters of `GET /events`. An event must match all the filters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct HistoryQuery {
    /// Only events at or after this time, in Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since_ms: Option<i64>,
    /// Only events before this time, in Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until_ms: Option<i64>,
    /// Only events about the topics that have or had this name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// Only events about this broker.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broker: Option<u32>,
    /// Only events about this move job or its moves.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub job: Option<u64>,
    /// Only events of these kinds, separated by commas.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// Only events of this account or Kafka principal, or of `controller`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub actor: Option<String>,
    /// Return the oldest events after this `cursor` or event ID, instead of the latest ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// Only events before the one with this ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
    /// Maximum number of events to return. Range: 1 to 1000. Default: 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
}

/// Response to `GET /events`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct HistoryPage {
    /// The events, in log order.
    pub events: Vec<ClusterEvent>,
    /// Whether more events match: later ones with `after`, and otherwise earlier ones.
    pub has_more: bool,
    /// The time of the oldest event of any kind, in Unix milliseconds. It is `null` if there is
    /// none.
    pub starts_at_ms: Option<i64>,
    /// The requested kinds that do not reach back that far.
    pub truncated: Vec<TruncatedKind>,
    /// Pass this as `after`, with the same filters, to get the later events. It is `null` with
    /// `before`.
    pub cursor: Option<String>,
    /// With `after`, up to this many of the later events were dropped before this request. If it
    /// is 0, none is missing.
    pub missed: u64,
}

/// A kind of event of which some were dropped to make room.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct TruncatedKind {
    /// The kind, such as `TOPIC_CREATED`.
    pub kind: String,
    /// How many of its events were dropped.
    pub dropped: u64,
    /// The time since which none is missing, in Unix milliseconds.
    pub starts_at_ms: i64,
}

/// Something that was changed, or that the controller has done or noticed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct ClusterEvent {
    /// The log index and the position in that entry, as in `812-0`. It is the same on all nodes.
    pub id: String,
    /// The index of its log entry.
    pub index: u64,
    /// The controller's clock, in Unix milliseconds.
    pub time_ms: i64,
    /// What happened, such as `CONFIG_CHANGED`. Later releases may add kinds.
    pub kind: String,
    /// What it happened to, such as `topics/orders`, `brokers/1`, `jobs/17` or `cluster`.
    pub subject: String,
    /// Other subjects that it is about: a job's brokers, or the topics that share the event.
    pub related: Vec<String>,
    /// The move job that it is about, or whose moves it affects.
    pub job_id: Option<u64>,
    /// The account, the Kafka principal, `controller`, or a broker such as `broker/1`.
    pub actor: String,
    /// A description for people. Its wording may change.
    pub message: String,
    /// Why it happened, if that is known.
    pub evidence: Option<String>,
    /// The config that was changed, if any.
    pub config: Option<ChangedConfig>,
    /// The topic that was deleted. Omitted for other events, and below feature level 11.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<TopicDefinition>,
}

/// What it takes to create a topic again. With a `topicName`, it is a body for `POST /topics`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct TopicDefinition {
    /// Number of partitions.
    pub num_partitions: u32,
    /// Replica count of partition 0.
    pub replication_factor: u32,
    /// The topic's config overrides, without the lists of throttled replicas.
    pub configs: BTreeMap<String, String>,
}

/// The values of a config before and after a change. Both are `null` if it is sensitive.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct ChangedConfig {
    /// The config's name.
    pub name: String,
    /// The earlier value, or `null` if the default applied.
    pub old_value: Option<String>,
    /// The new value, or `null` if the default applies.
    pub new_value: Option<String>,
}
