//! Topic, broker and user configs.

use std::collections::BTreeMap;

use dmq_metadata::ConfigSpec;
pub use dmq_metadata::retention::{Loss, Retention};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::topics::ConfigValue;

/// Returns Kafka's name of a topic config, which the API also accepts in other spellings.
pub fn topic_config_name(spelling: &str) -> Option<&'static str> {
    Some(ConfigSpec::of_topic(spelling)?.name)
}

/// Returns the name of the broker config from which topics inherit a config.
pub fn broker_config_name(topic_config: &str) -> Option<&'static str> {
    Some(ConfigSpec::of_topic(topic_config)?.broker_name)
}

/// Body of `PATCH /configs/{type}/{name}`. The changes are applied atomically.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AlterConfigsRequest {
    /// Configs to set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "super::unique_keys::optional")]
    pub set: Option<BTreeMap<String, ConfigValue>>,
    /// Configs to reset to their defaults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delete: Option<Vec<String>>,
    /// Comma-separated items to add to list configs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "super::unique_keys::optional")]
    pub append: Option<BTreeMap<String, ConfigValue>>,
    /// Comma-separated items to remove from list configs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "super::unique_keys::optional")]
    pub subtract: Option<BTreeMap<String, ConfigValue>>,
}

/// Response to `PATCH /configs/{type}/{name}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AlterConfigsResponse {
    /// Number of configs that changed.
    pub changed: u32,
}

/// All configs of a topic, broker or user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConfigsResponse {
    /// The configs, sorted by name.
    pub configs: Vec<ConfigResponse>,
}

/// A config and its effective value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConfigResponse {
    /// Config name, as in Kafka.
    pub name: String,
    /// The effective value, or null if it is sensitive.
    pub value: Option<String>,
    /// Where the effective value comes from.
    pub source: ConfigSource,
    /// The Kafka config type, for example `LONG`.
    #[serde(rename = "type")]
    pub kind: String,
    /// Whether the value is sensitive. Sensitive values are never returned.
    pub sensitive: bool,
    /// All values set for this config, starting with the effective one.
    pub synonyms: Vec<ConfigSynonym>,
}

/// The value of a config at one level, such as the topic or the cluster default.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConfigSynonym {
    /// The config's name at this level.
    pub name: String,
    /// The value at this level, or null if it is sensitive.
    pub value: Option<String>,
    /// The level at which the value is set.
    pub source: ConfigSource,
}

/// Where a config value comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum ConfigSource {
    /// Set on the topic.
    Topic,
    /// Set on the broker.
    Broker,
    /// Set on the user.
    User,
    /// Set on `brokers/default` or `users/default`.
    ClusterDefault,
    /// The built-in default.
    Default,
}
