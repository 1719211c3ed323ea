//! Feature level and state hash.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Response to `GET /features` and `PUT /features`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FeaturesResponse {
    /// Current feature level, which determines command semantics, encodings and peer messages.
    pub feature_level: u32,
    /// Lowest feature level that this node supports.
    pub supported_min: u32,
    /// Highest feature level that this node supports.
    pub supported_max: u32,
    /// The enabled feature flags.
    pub flags: Vec<String>,
}

/// Body of `PUT /features`. Set either `featureLevel` or `flags`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SetFeaturesRequest {
    /// The new feature level. It must be higher than the current one and supported by all voters
    /// and brokers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub feature_level: Option<u32>,
    /// Flags to enable (true) or disable (false). A flag can only be enabled if every registered
    /// broker supports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "super::unique_keys::optional")]
    pub flags: Option<BTreeMap<String, bool>>,
}

/// Response to `GET /state-hash`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct StateHashResponse {
    /// The index at which the hash was computed.
    pub index: u64,
    /// A 128-bit hash as 32 hex digits. All nodes have the same hash at a given index.
    pub state_hash: String,
    /// The feature level, which determines what is hashed.
    pub feature_level: u32,
    /// ID of the responding node.
    pub node_id: u32,
}
