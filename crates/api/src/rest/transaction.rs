//! Transactions, and the outcome of an earlier request.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::batch::{OperationBody, OperationResult};
use super::topics::ConfigValue;
use crate::problem::Problem;

/// Body of `POST /txn`. Each list has at most 1000 items.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TransactionRequest {
    /// The conditions. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compare: Option<Vec<ComparisonBody>>,
    /// Runs if every condition holds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub then: Option<Vec<OperationBody>>,
    /// Runs if a condition does not hold.
    #[serde(rename = "else", default, skip_serializing_if = "Option::is_none")]
    pub otherwise: Option<Vec<OperationBody>>,
}

/// A condition. It does not hold for a topic, partition or broker that does not exist, except with `createdIndex`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ComparisonBody {
    /// What is compared.
    pub field: ComparedField,
    /// Default: EQUAL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub op: Option<ComparisonOp>,
    /// A whole number, or a value of the setting.
    pub value: ConfigValue,
    /// Name of the topic, or `id:` and its UUID. Every field but `brokerEpoch` needs it.
    #[serde(default, alias = "topic", skip_serializing_if = "Option::is_none")]
    #[schema(example = "orders")]
    pub topic_name: Option<String>,
    /// For `leaderId`, `leaderEpoch` and `partitionEpoch`.
    #[serde(default, alias = "partition", skip_serializing_if = "Option::is_none")]
    pub partition_id: Option<u32>,
    /// For `config`: name of the setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = "retention.ms")]
    pub name: Option<String>,
    /// For `brokerEpoch`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub broker_id: Option<u32>,
}

/// The left side of a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum ComparedField {
    /// The index that created the topic; 0 if the topic does not exist.
    CreatedIndex,
    /// The number of partitions of the topic.
    NumPartitions,
    /// A setting of the topic, as it is in force.
    Config,
    /// The leader of the partition; -1 if it has none.
    LeaderId,
    /// The leader epoch of the partition.
    LeaderEpoch,
    /// The epoch of the partition.
    PartitionEpoch,
    /// The epoch of the broker.
    BrokerEpoch,
}

/// How the field compares with the value.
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

/// Answer of `POST /txn`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TransactionResponse {
    /// Every condition held, so `then` ran. Otherwise `else` ran.
    pub succeeded: bool,
    /// One for each operation of that branch.
    pub results: Vec<OperationResult>,
}

/// Answer of `GET /requests/{id}`: the write is in the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RequestResponse {
    /// The `Idempotency-Key` of the write.
    pub id: String,
    /// Index of its entry.
    pub index: u64,
    /// The write was done, not refused. Repeat the write with its key to get the whole answer.
    pub applied: bool,
    /// The refusal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<Problem>,
}
