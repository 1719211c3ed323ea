//! Transactions, and looking up the outcome of an earlier write.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::batch::{OperationBody, OperationResult};
use super::topics::ConfigValue;
use crate::problem::Problem;

/// Body of `POST /txn`. Each list can contain up to 1000 items.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TransactionRequest {
    /// The conditions to evaluate. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compare: Option<Vec<ComparisonBody>>,
    /// Operations to execute if all conditions are true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub then: Option<Vec<OperationBody>>,
    /// Operations to execute if any condition is false.
    #[serde(rename = "else", default, skip_serializing_if = "Option::is_none")]
    pub otherwise: Option<Vec<OperationBody>>,
}

/// A transaction condition. It is false if the topic, partition or broker does not exist, unless it
/// compares `createdIndex`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ComparisonBody {
    /// The field to compare.
    pub field: ComparedField,
    /// The comparison operator. Default: `EQUAL`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub op: Option<ComparisonOp>,
    /// The value to compare with, either an integer or a config value.
    pub value: ConfigValue,
    /// Topic name, or `id:` followed by the topic's UUID. Required for every field except
    /// `brokerEpoch`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = "orders")]
    pub topic_name: Option<String>,
    /// Partition number. Required for `leaderId`, `leaderEpoch` and `partitionEpoch`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition_id: Option<u32>,
    /// Config name. Required for `config`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = "retention.ms")]
    pub name: Option<String>,
    /// Broker ID. Required for `brokerEpoch`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub broker_id: Option<u32>,
}

/// The field that a condition compares.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum ComparedField {
    /// The index at which the topic was created, or 0 if it does not exist.
    CreatedIndex,
    /// The topic's partition count.
    NumPartitions,
    /// The effective value of a topic config.
    Config,
    /// The partition leader's broker ID, or -1 if there is no leader.
    LeaderId,
    /// The partition's leader epoch.
    LeaderEpoch,
    /// The partition epoch.
    PartitionEpoch,
    /// The broker epoch.
    BrokerEpoch,
}

/// A comparison operator.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum ComparisonOp {
    /// The field equals the value.
    #[default]
    Equal,
    /// The field differs from the value.
    NotEqual,
    /// The field is less than the value.
    Less,
    /// The field is greater than the value.
    Greater,
}

/// Response to `POST /txn`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TransactionResponse {
    /// True if all conditions were met and `then` was executed. False if `else` was executed.
    pub succeeded: bool,
    /// One result per operation in the executed branch.
    pub results: Vec<OperationResult>,
}

/// Response to `GET /requests/{id}` for a write that was found in the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RequestResponse {
    /// The `Idempotency-Key` of the write.
    pub id: String,
    /// Index of the write's log entry.
    pub index: u64,
    /// Whether the write was applied rather than rejected. Retry it with the same key to get the
    /// full response.
    pub applied: bool,
    /// Why the write was rejected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<Problem>,
}
