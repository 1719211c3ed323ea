//! Settings of topics, brokers and users.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::topics::ConfigValue;

/// Body of `PATCH /configs/{type}/{name}`. All edits happen, or none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AlterConfigsRequest {
    /// New values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub set: Option<BTreeMap<String, ConfigValue>>,
    /// Settings that return to their defaults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delete: Option<Vec<String>>,
    /// Items to add to lists, with commas between them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub append: Option<BTreeMap<String, ConfigValue>>,
    /// Items to remove from lists, with commas between them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subtract: Option<BTreeMap<String, ConfigValue>>,
}

/// Answer of `PATCH /configs/{type}/{name}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AlterConfigsResponse {
    /// The number of settings that changed.
    pub changed: u32,
}

/// Every setting of one topic, broker or user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConfigsResponse {
    /// Sorted by name.
    pub configs: Vec<ConfigResponse>,
}

/// One setting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConfigResponse {
    /// Kafka's name.
    pub name: String,
    /// The value in force; null if it is sensitive.
    pub value: Option<String>,
    /// Where that value comes from.
    pub source: ConfigSource,
    /// Kafka's name of the type, for example `LONG`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The value is never shown.
    pub sensitive: bool,
    /// Every value that is set, the one in force first.
    pub synonyms: Vec<ConfigSynonym>,
}

/// One of the values that a setting has at different levels.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConfigSynonym {
    /// The name at that level.
    pub name: String,
    /// Null if it is sensitive.
    pub value: Option<String>,
    /// The level.
    pub source: ConfigSource,
}

/// Where a value comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum ConfigSource {
    /// The topic.
    Topic,
    /// The broker.
    Broker,
    /// The user.
    User,
    /// `brokers/default` or `users/default`.
    ClusterDefault,
    /// The table of settings.
    Default,
}
