//! Batch requests, in which each operation succeeds or fails independently.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::configs::AlterConfigsRequest;
use super::topics::{CreateTopicRequest, ElectionType, PartitionResponse, RecoveryState};
use crate::problem::Problem;

/// Body of `POST /topics:batch`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TopicsBatchRequest {
    /// Between 1 and 1000 operations, executed in order.
    pub operations: Vec<OperationBody>,
}

/// A single operation. Set exactly one field.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct OperationBody {
    /// Creates a topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub create_topic: Option<CreateTopicRequest>,
    /// Deletes a topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delete_topic: Option<TopicItem>,
    /// Adds partitions to a topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub create_partitions: Option<CreatePartitionsItem>,
    /// Alters a topic's configs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alter_configs: Option<AlterConfigsItem>,
    /// Elects a partition leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub elect_leader: Option<ElectionItem>,
    /// Reassigns a partition to different brokers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reassign: Option<ReassignmentItem>,
}

/// Identifies a topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TopicItem {
    /// Topic name, or `id:` followed by the topic's UUID.
    #[schema(example = "orders")]
    pub topic_name: String,
}

/// Identifies a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PartitionItem {
    /// Topic name, or `id:` followed by the topic's UUID.
    #[schema(example = "orders")]
    pub topic_name: String,
    /// Partition number.
    pub partition_id: u32,
}

/// Adds partitions to a topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CreatePartitionsItem {
    /// Topic name, or `id:` followed by the topic's UUID.
    #[schema(example = "orders")]
    pub topic_name: String,
    /// The new total number of partitions.
    pub count: u32,
    /// Replica assignment for each new partition. By default, the controller assigns the replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assignments: Option<Vec<Vec<u32>>>,
}

/// Alters a topic's configs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AlterConfigsItem {
    /// Topic name, or `id:` followed by the topic's UUID.
    #[schema(example = "orders")]
    pub topic_name: String,
    /// The config changes to apply.
    pub configs: AlterConfigsRequest,
}

/// Body of `POST /elections`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ElectionsRequest {
    /// Between 1 and 1000 elections.
    pub partitions: Vec<ElectionItem>,
}

/// A leader election for one partition. Set exactly one of `type` and `brokerId`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ElectionItem {
    /// Topic name, or `id:` followed by the topic's UUID.
    #[schema(example = "orders")]
    pub topic_name: String,
    /// Partition number.
    pub partition_id: u32,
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

/// Body of `PUT /reassignments`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReassignRequest {
    /// Between 1 and 1000 partitions to reassign.
    pub partitions: Vec<ReassignmentItem>,
}

/// The target replicas of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReassignmentItem {
    /// Topic name, or `id:` followed by the topic's UUID.
    #[schema(example = "orders")]
    pub topic_name: String,
    /// Partition number.
    pub partition_id: u32,
    /// Broker IDs of the target replicas, with the preferred leader first.
    pub replicas: Vec<u32>,
}

/// Body of `DELETE /reassignments`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CancelReassignmentsRequest {
    /// Between 1 and 1000 partitions whose reassignments should be cancelled.
    pub partitions: Vec<PartitionItem>,
}

/// Body of `POST /partitions:alter`, with which a broker updates the ISRs of partitions that it
/// leads.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AlterPartitionsRequest {
    /// ID of the requesting broker.
    pub broker_id: u32,
    /// The broker's current epoch.
    pub broker_epoch: u64,
    /// Between 1 and 1000 ISR updates.
    pub partitions: Vec<IsrItem>,
}

/// An ISR update for one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct IsrItem {
    /// `id:` followed by the topic's UUID. A name is also accepted, but a delayed update could then
    /// change a recreated topic with the same name.
    #[schema(example = "id:01a2b2f1-814f-70b3-b8fd-68142d8b7df9")]
    pub topic_name: String,
    /// Partition number.
    pub partition_id: u32,
    /// The leader epoch known to the broker.
    pub leader_epoch: u32,
    /// The partition epoch that this update is based on.
    pub partition_epoch: u32,
    /// The new in-sync replicas.
    pub isr: Vec<u32>,
    /// Epochs of the brokers in `isr` as seen by the leader, in the same order (KIP-903).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub isr_epochs: Option<Vec<u64>>,
    /// The leader's recovery state. Default: `RECOVERED`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader_recovery_state: Option<RecoveryState>,
}

/// Response to a batch request. The status is 200 even if some operations failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BatchResponse {
    /// Number of operations that failed.
    pub failed: u32,
    /// One result per operation, in request order.
    pub results: Vec<OperationResult>,
}

/// The result of one operation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct OperationResult {
    /// The topic name or ID, as given in the request.
    pub topic_name: String,
    /// Why the operation failed. Omitted on success.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<Problem>,
    /// The topic's UUID, if the operation succeeded and returns one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic_id: Option<Uuid>,
    /// The partition count after creating a topic or adding partitions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub num_partitions: Option<u32>,
    /// The partition's new state, for operations on a single partition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition: Option<PartitionResponse>,
    /// Number of configs that changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed: Option<u32>,
}
