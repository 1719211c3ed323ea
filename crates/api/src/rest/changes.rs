//! The change stream, and the snapshot that clients start from.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

use super::brokers::BrokerResponse;
use super::topics::PartitionResponse;
use crate::problem::Problem;

/// Query parameters of `GET /changes`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct ChangesQuery {
    /// The first index to return, which is one more than the last index that the client has.
    /// Default: the next entry.
    pub from: Option<u64>,
    /// Keep the stream open for new changes. Otherwise it ends at the current index.
    pub follow: Option<bool>,
    /// Comma-separated kinds to include: `topics`, `partitions`, `brokers`, `configs`, `features`,
    /// `groups`. Default: all.
    #[param(example = "topics,partitions")]
    pub kinds: Option<String>,
    /// Restrict topic and partition rows to this topic.
    pub topic: Option<String>,
    /// Restrict topic and partition rows to topics whose names start with this prefix.
    pub prefix: Option<String>,
}

/// Query parameters of `GET /snapshot`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct StateQuery {
    /// Comma-separated kinds to include: `topics`, `partitions`, `brokers`, `configs`, `features`,
    /// `groups`. Default: all.
    #[param(example = "topics,partitions")]
    pub kinds: Option<String>,
    /// Restrict topic and partition rows to this topic.
    pub topic: Option<String>,
    /// Restrict topic and partition rows to topics whose names start with this prefix.
    pub prefix: Option<String>,
}

/// One line of the change stream, or a full snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ChangeEvent {
    /// The event type.
    #[serde(rename = "type")]
    pub kind: EventKind,
    /// After applying this event, the client has all changes up to this index.
    pub index: u64,
    /// The cluster that `index` belongs to.
    pub cluster_id: String,
    /// The log history that `index` belongs to. If this or `clusterId` differs from the client's
    /// snapshot, discard the event and read a new snapshot.
    pub incarnation: String,
    /// Node ID of the controller, in `progress` events. Omitted while this node knows no
    /// controller, in which case another node may be more up to date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub controller_id: Option<u32>,
    /// The reason for closing the stream, in `end` events.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<Problem>,
    /// The changed rows, in order. Empty in `progress` and `end` events.
    pub changes: Vec<ChangedRow>,
}

/// The type of a change event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum EventKind {
    /// The changes made by one log entry.
    Changes,
    /// A full snapshot of all rows.
    Snapshot,
    /// There are no other changes up to this index.
    Progress,
    /// The node is closing the stream.
    End,
}

/// The new state of a row, or its deletion.
// The title of a variant becomes the name of its schema in the OpenAPI document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "kind", rename_all = "camelCase")]
pub enum ChangedRow {
    /// A topic without its partitions.
    #[serde(rename_all = "camelCase")]
    #[schema(title = "TopicRow")]
    Topic {
        /// Topic name.
        topic_name: String,
        /// Topic UUID.
        topic_id: Uuid,
        /// Number of partitions.
        num_partitions: u32,
        /// Configs set on the topic itself.
        configs: BTreeMap<String, String>,
    },
    /// A topic was deleted, along with all its partitions.
    #[serde(rename_all = "camelCase")]
    #[schema(title = "TopicDeletedRow")]
    TopicDeleted {
        /// Topic name.
        topic_name: String,
        /// Topic UUID.
        topic_id: Uuid,
    },
    /// A partition was created or updated.
    #[serde(rename_all = "camelCase")]
    #[schema(title = "PartitionRow")]
    Partition {
        /// Topic name.
        topic_name: String,
        /// Topic UUID.
        topic_id: Uuid,
        /// The partition's new state.
        partition: PartitionResponse,
    },
    /// A broker was registered or updated.
    #[schema(title = "BrokerRow")]
    Broker {
        /// The broker's new state.
        broker: BrokerResponse,
    },
    /// A broker was unregistered.
    #[serde(rename_all = "camelCase")]
    #[schema(title = "BrokerDeletedRow")]
    BrokerDeleted {
        /// Broker ID.
        broker_id: u32,
    },
    /// A broker or user config was set.
    #[schema(title = "ConfigRow")]
    Config {
        /// The resource that the config belongs to, such as `brokers/1` or `brokers/default`.
        resource: String,
        /// Config name.
        name: String,
        /// Config value, or null if it is sensitive.
        value: Option<String>,
    },
    /// A config was reset to its default.
    #[schema(title = "ConfigDeletedRow")]
    ConfigDeleted {
        /// The resource that the config belongs to, such as `brokers/1` or `brokers/default`.
        resource: String,
        /// Config name.
        name: String,
    },
    /// The cluster's feature level.
    #[serde(rename_all = "camelCase")]
    #[schema(title = "FeatureLevelRow")]
    FeatureLevel {
        /// The current feature level.
        feature_level: u32,
    },
    /// A feature flag.
    #[schema(title = "FlagRow")]
    Flag {
        /// Flag name.
        name: String,
        /// Whether the flag is enabled.
        on: bool,
    },
    /// A consumer group used by Java clients.
    #[serde(rename_all = "camelCase")]
    #[schema(title = "GroupRow")]
    Group {
        /// Group ID.
        group_id: String,
        /// ID of the broker that coordinates the group.
        broker_id: u32,
    },
    /// A consumer group was deleted.
    #[serde(rename_all = "camelCase")]
    #[schema(title = "GroupDeletedRow")]
    GroupDeleted {
        /// Group ID.
        group_id: String,
    },
}
