//! The state of the listener for Apache Kafka brokers, and Kafka's ACLs and quotas.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

use super::topics::ConfigValue;

/// Response to `GET /kafka`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct KafkaResponse {
    /// Whether the cluster serves Kafka brokers. This cannot be undone.
    pub enabled: bool,
    /// Offset of the next record in Kafka's metadata log, or 0 if Kafka is not enabled.
    pub end_offset: u64,
    /// The levels of Kafka's features, such as `metadata.version`.
    pub features: BTreeMap<String, i16>,
    /// The nodes that brokers are told about, including observers.
    pub voters: Vec<KafkaVoter>,
    /// Whether a restore or recovery has not been confirmed yet. Until it is, any broker that has
    /// seen lost changes is held.
    pub recovery_unconfirmed: bool,
    /// Whether the responding node is the controller, which alone knows the held brokers.
    pub is_controller: bool,
    /// The brokers that get no metadata, because they have seen changes that the quorum lacks.
    pub held_brokers: Vec<HeldBroker>,
    /// Describes the stored configs that Kafka would reject, which are translated or withheld.
    /// Lists at most 100.
    pub config_problems: Vec<String>,
    /// The Kafka brokers that have not fetched from this controller, and so may have seen lost
    /// changes. Present only on the controller, while a restore or recovery is not confirmed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unchecked_brokers: Option<Vec<u32>>,
    /// The held brokers whose history was rejected in a rebuild. Confirming releases them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub abandoned_brokers: Vec<u32>,
}

/// A node's Kafka listener.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct KafkaVoter {
    /// The ID under which brokers know the node, as in `controller.quorum.voters`.
    pub id: i32,
    /// The node's ID in the quorum.
    pub node_id: u32,
    /// The `host:port` that brokers connect to.
    pub address: String,
}

/// A broker that the controller withholds metadata from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HeldBroker {
    /// The broker's `node.id`.
    pub id: u32,
    /// The offset that the broker fetches from.
    pub offset: u64,
}

/// Response to `POST /kafka:confirm-recovery`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ConfirmRecoveryResponse {
    /// False if there was no restore or recovery to confirm.
    pub confirmed: bool,
}

/// Body of `POST /kafka:adopt-replicas`: part of a held broker's copy of the metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[non_exhaustive]
pub struct AdoptReplicasRequest {
    /// The end offset of the copy.
    pub offset: u64,
    /// Use the copy even if a newer state may exist. Default: false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accept_older_copy: Option<bool>,
    /// Brokers that follow this quorum only because they were reinstalled or behind. Their
    /// partitions are adopted too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale_brokers: Option<Vec<u32>>,
    /// At most 1000 partitions.
    pub partitions: Vec<CopiedPartition>,
}

/// A partition in a broker's copy of the metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[non_exhaustive]
pub struct CopiedPartition {
    /// Topic ID.
    pub topic_id: Uuid,
    /// Partition number.
    pub partition_id: u32,
    /// The assigned brokers, with the preferred leader first.
    pub replicas: Vec<u32>,
    /// The replicas that are in sync or eligible.
    pub complete_replicas: Vec<u32>,
    /// The current or last leader.
    pub leader_id: u32,
}

/// Response to `POST /kafka:adopt-replicas`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct AdoptReplicasResponse {
    /// Number of partitions that changed.
    pub changed: u32,
}

/// Query parameters of `GET /kafka/acls`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct ListAclsQuery {
    /// Maximum number of ACLs to return. Range: 1 to 1000. Default: 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    /// The `next` value of the previous page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// Return only ACLs on this type of resource, such as `TOPIC` or `GROUP`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resource_type: Option<String>,
    /// Return only ACLs with exactly this resource name. Prefixes and `*` are not expanded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resource_name: Option<String>,
    /// Return only ACLs with exactly this principal, such as `User:alice`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub principal: Option<String>,
    /// Pin the current state so that later pages are consistent with this one. The pin expires
    /// after 60 s without use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pin: Option<bool>,
    /// Read from a pinned state. Pass the `X-Metadata-Index` of the page requested with `pin`, and
    /// send the request to the same node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at_index: Option<u64>,
}

/// A page of Kafka's ACLs, ordered by resource.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct KafkaAclList {
    /// The ACLs on this page.
    pub acls: Vec<KafkaAcl>,
    /// The `after` value for the next page, or null on the last page.
    pub next: Option<String>,
}

/// A rule that allows or denies an operation on Kafka resources.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct KafkaAcl {
    /// `TOPIC`, `GROUP`, `CLUSTER`, `TRANSACTIONAL_ID`, `DELEGATION_TOKEN` or `USER`.
    pub resource_type: String,
    /// `LITERAL` or `PREFIXED`.
    pub pattern_type: String,
    /// The name or prefix of the resource. A literal `*` matches every name.
    pub resource_name: String,
    /// The principal, such as `User:alice`. `User:*` matches every user.
    pub principal: String,
    /// The client's address, or `*` for any.
    pub host: String,
    /// Kafka's name for the operation, such as `READ` or `ALL`.
    pub operation: String,
    /// `ALLOW` or `DENY`.
    pub permission: String,
}

/// Spells an IP address as Java prints it, and returns any other host unchanged. Brokers up to Kafka
/// 4.4.0 compare an ACL's host as text, so they ignore an ACL with any other spelling.
pub fn canonical_host(host: &str) -> String {
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    match address.map(|address| address.to_canonical()) {
        Ok(IpAddr::V4(address)) => address.to_string(),
        Ok(IpAddr::V6(address)) => address
            .segments()
            .map(|group| format!("{group:x}"))
            .join(":"),
        Err(_) => host.to_owned(),
    }
}

/// Response to `GET /kafka/authorizers`. It lists each Kafka broker that is online once.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct BrokerAuthorizers {
    /// The brokers that have an authorizer.
    pub enabled: Vec<u32>,
    /// The brokers that have none, and so let every client read and write every topic.
    pub disabled: Vec<u32>,
    /// The brokers that the node could not ask.
    pub unknown: Vec<u32>,
}

/// Body of `PATCH /kafka/acls`. The changes are applied atomically.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AlterAclsRequest {
    /// ACLs to create. Those that already exist are skipped. An IPv6 address is stored with all
    /// eight groups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub create: Option<Vec<KafkaAcl>>,
    /// ACLs to delete. Every field must match, and an IPv6 address also matches its form with
    /// eight groups. Those that do not exist are skipped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delete: Option<Vec<KafkaAcl>>,
}

/// Response to `PATCH /kafka/acls`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct AlterAclsResponse {
    /// Number of ACLs that were created or deleted.
    pub changed: u32,
    /// Whether the responding node's authorizer is on after the change. While it is off, every
    /// Kafka client may do everything.
    pub authorizer_enabled: bool,
    /// Names the resources that may have been open to everyone until now. Omitted if empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Query parameters of `GET /kafka/quotas`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct ListQuotasQuery {
    /// Maximum number of quotas to return. Range: 1 to 1000. Default: 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    /// The `next` value of the previous page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// Pin the current state so that later pages are consistent with this one. The pin expires
    /// after 60 s without use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pin: Option<bool>,
    /// Read from a pinned state. Pass the `X-Metadata-Index` of the page requested with `pin`, and
    /// send the request to the same node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at_index: Option<u64>,
}

/// A page of Kafka's client quotas, ordered by entity.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct KafkaQuotaList {
    /// The quotas on this page.
    pub quotas: Vec<KafkaQuota>,
    /// The `after` value for the next page, or null on the last page.
    pub next: Option<String>,
}

/// A limit that Kafka brokers enforce on clients.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct KafkaQuota {
    /// The `user`, the `client-id`, both, or the `ip` that the quota applies to. A null name
    /// selects the default.
    pub entity: BTreeMap<String, Option<String>>,
    /// Kafka's name for the quota, such as `producer_byte_rate`.
    pub name: String,
    /// The limit, in the quota's own unit.
    pub value: f64,
}

/// Body of `PATCH /kafka/quotas`. The changes are applied atomically.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AlterQuotasRequest {
    /// The `user`, the `client-id`, both, or the `ip` that the quotas apply to. A null name selects
    /// the default.
    #[serde(deserialize_with = "super::unique_keys::required")]
    pub entity: BTreeMap<String, Option<String>>,
    /// Quotas to set, such as `producer_byte_rate`. Each value is a number greater than 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "super::unique_keys::optional")]
    pub set: Option<BTreeMap<String, ConfigValue>>,
    /// Names of the quotas to delete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delete: Option<Vec<String>>,
}

/// Response to `PATCH /kafka/quotas`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AlterQuotasResponse {
    /// Number of quotas that changed.
    pub changed: u32,
}
