//! Broker registration and heartbeats.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// Body of `POST /brokers`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RegisterBrokerRequest {
    /// Broker ID. Range: 0 to 2147483647.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(required = true, example = 101)]
    pub id: Option<u32>,
    /// Host that clients connect to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(required = true, example = "localhost")]
    pub host: Option<String>,
    /// Port that clients connect to. Range: 1 to 65535.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(required = true, example = 8081)]
    pub port: Option<u16>,
    /// Rack or other failure domain, used for replica placement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rack: Option<String>,
    /// UUID that identifies this run of the broker process. Brokers that omit it are identified by
    /// their address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incarnation_id: Option<Uuid>,
    /// The cluster that the broker expects to join. Registration is rejected if it does not match.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// Up to 16 additional listeners.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub listeners: Option<Vec<ListenerBody>>,
    /// The features that the broker supports. Defaults to all feature levels and no flags.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub features: Option<BrokerFeaturesBody>,
    /// The broker's previous epoch, if it shut down cleanly and flushed all data to disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous_broker_epoch: Option<u64>,
}

/// A named endpoint of a broker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ListenerBody {
    /// Listener name, consisting of 1 to 64 characters from `[A-Za-z0-9._-]`.
    #[schema(example = "INTERNAL")]
    pub name: String,
    /// Host that clients connect to.
    #[schema(example = "localhost")]
    pub host: String,
    /// Port that clients connect to. Range: 1 to 65535.
    #[schema(example = 9092)]
    pub port: u16,
    /// `PLAINTEXT`, `SSL`, `SASL_PLAINTEXT` or `SASL_SSL`. Default: `PLAINTEXT`.
    #[schema(example = "SSL")]
    pub security_protocol: Option<String>,
}

/// The feature levels and flags that a broker supports.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BrokerFeaturesBody {
    /// Lowest supported feature level. Default: no limit.
    pub supported_min: Option<u32>,
    /// Highest supported feature level. Default: no limit.
    pub supported_max: Option<u32>,
    /// Up to 64 supported feature flags.
    pub flags: Option<Vec<String>>,
}

/// A registered broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BrokerResponse {
    /// Broker ID.
    pub id: u32,
    /// Host that clients connect to.
    pub host: String,
    /// Port that clients connect to.
    pub port: u16,
    /// Rack or other failure domain, used for replica placement.
    pub rack: Option<String>,
    /// `ONLINE`, or `OFFLINE` while fenced.
    pub status: BrokerStatus,
    /// The broker's address as `host:port`.
    pub address: String,
    /// Registration time in Unix milliseconds, according to the controller that handled it.
    pub registered_at: i64,
    /// Epoch of this registration, used to fence earlier runs of the broker.
    pub broker_epoch: u64,
    /// UUID of the broker process that registered, if it provided one.
    pub incarnation_id: Option<Uuid>,
    /// Whether the broker is fenced. A fenced broker cannot lead partitions or join an ISR.
    pub fenced: bool,
    /// Whether the broker is in controlled shutdown, during which it serves requests but leads no
    /// partitions. Omitted if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shutting_down: bool,
    /// Additional listeners. Omitted if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub listeners: Vec<ListenerBody>,
    /// The features that the broker supports. Omitted if the broker did not report any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub features: Option<BrokerFeaturesBody>,
}

/// Whether a broker is available.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum BrokerStatus {
    /// The broker is unfenced.
    Online,
    /// The broker is fenced.
    Offline,
}

/// Body of `POST /brokers/{id}/heartbeat`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HeartbeatRequest {
    /// The broker epoch returned by `POST /brokers`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(required = true)]
    pub broker_epoch: Option<u64>,
    /// The latest metadata index that the broker has applied. If omitted, the broker is considered
    /// caught up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub current_metadata_index: Option<u64>,
    /// Requests that the broker be fenced or remain fenced. Default: false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub want_fence: Option<bool>,
    /// Requests a controlled shutdown. Default: false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub want_shut_down: Option<bool>,
}

/// The state of the broker after the heartbeat has taken effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct HeartbeatResponse {
    /// Whether the broker has applied the metadata at least up to its own registration.
    pub is_caught_up: bool,
    /// Whether the broker is fenced and therefore cannot lead partitions.
    pub is_fenced: bool,
    /// Whether the broker no longer leads any partitions and can shut down.
    pub should_shut_down: bool,
}

/// Response to `POST /heartbeat/{id}`, the heartbeat without a request body.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PlainHeartbeatResponse {
    /// Always true. Failures are returned as problem documents.
    pub success: bool,
    /// The controller's metadata index. A broker that is behind should fetch `/cluster`.
    pub metadata_version: u64,
    /// A human-readable message.
    pub message: String,
    /// Response time in Unix milliseconds.
    pub timestamp: i64,
}

/// Body of `POST /producer-ids`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ProducerIdsRequest {
    /// ID of the requesting broker.
    pub broker_id: u32,
    /// The broker's current epoch.
    pub broker_epoch: u64,
}

/// A block of producer IDs allocated exclusively to one broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProducerIdsResponse {
    /// The first ID in the block.
    pub producer_id_start: u64,
    /// Number of IDs in the block.
    pub producer_id_len: u32,
}
