//! Converts batch and transaction items into operations, and their outcomes into results.

use dmq_api::rest::batch::{
    AlterPartitionsRequest, ElectionItem, IsrItem, OperationBody, OperationResult, PartitionItem,
    ReassignmentItem,
};
use dmq_metadata::{
    AlterReassignment, BrokerEpoch, BrokerId, ConfigResource, CreatePartitions, DeleteTopic, Image,
    LeaderEpoch, OPERATIONS_MAX, Operation, Outcome, PartitionEpoch, PartitionId, Reply,
    UpdateLeader, UpdatePartition,
};

use super::configs::to_alter;
use super::convert;
use super::partitions::{election, isr, recovery};
use super::topics::{assigned, to_create, topic_ref};
use crate::error::ApiError;

/// One item of a batch or transaction.
pub(super) struct Item {
    /// The topic name or id, exactly as given in the request.
    pub(super) topic: String,
    /// The validated operation, or the validation error.
    pub(super) operation: Result<Operation, ApiError>,
}

impl Item {
    fn new(topic: &str, operation: impl FnOnce() -> Result<Operation, ApiError>) -> Self {
        let checked = |operation: Operation| Ok(operation.check().map(|()| operation)?);
        Self {
            topic: topic.to_owned(),
            operation: operation().and_then(checked),
        }
    }
}

/// Checks the length of a list up front, before any of its items are processed.
pub(super) fn check_length(field: &str, length: usize, min: usize) -> Result<(), ApiError> {
    if (min..=OPERATIONS_MAX).contains(&length) {
        return Ok(());
    }
    let rule = format!("must have {min} to {OPERATIONS_MAX} items");
    Err(ApiError::invalid(field, format!("{length} items"), &rule))
}

/// Converts a body that must contain exactly one operation.
pub(super) fn any(body: &OperationBody, image: &Image) -> Item {
    let create = body.create_topic.iter().map(|create| {
        let name = create.topic_name.as_deref().unwrap_or_default();
        Item::new(name, || {
            to_create(create, image).map(Operation::CreateTopic)
        })
    });
    let delete = body.delete_topic.iter().map(|delete| {
        let name = &delete.topic_name;
        Item::new(name, || {
            Ok(Operation::DeleteTopic(DeleteTopic::new(topic_ref(name)?)))
        })
    });
    let grow = body.create_partitions.iter().map(|grow| {
        Item::new(&grow.topic_name, || {
            Ok(Operation::CreatePartitions(CreatePartitions {
                topic: topic_ref(&grow.topic_name)?,
                count: grow.count,
                assigned: grow.assignments.as_deref().map(assigned),
            }))
        })
    });
    let alter = body.alter_configs.iter().map(|alter| {
        Item::new(&alter.topic_name, || {
            let resource = ConfigResource::Topic(topic_ref(&alter.topic_name)?);
            let edits = to_alter(resource, &alter.configs);
            edits.check_for(image)?;
            Ok(Operation::AlterConfigs(edits))
        })
    });
    let others = body
        .elect_leader
        .iter()
        .map(elect)
        .chain(body.reassign.iter().map(reassign));
    let items: Vec<Item> = create
        .chain(delete)
        .chain(grow)
        .chain(alter)
        .chain(others)
        .collect();
    <[Item; 1]>::try_from(items).map_or_else(|items| not_one(items.len()), |[item]| item)
}

fn not_one(fields: usize) -> Item {
    let rule = "must have exactly one of createTopic, deleteTopic, createPartitions, alterConfigs, \
         electLeader, reassign";
    Item::new("", || {
        Err(ApiError::invalid(
            "operation",
            format!("{fields} fields"),
            rule,
        ))
    })
}

pub(super) fn elect(item: &ElectionItem) -> Item {
    Item::new(&item.topic_name, || {
        Ok(Operation::UpdateLeader(UpdateLeader {
            topic: topic_ref(&item.topic_name)?,
            partition_id: PartitionId(item.partition_id),
            election: election(item.kind, item.broker_id)?,
            leader_epoch: item.leader_epoch.map(LeaderEpoch),
            partition_epoch: None,
        }))
    })
}

pub(super) fn reassign(item: &ReassignmentItem) -> Item {
    Item::new(&item.topic_name, || {
        if item.replicas.is_empty() {
            let rule =
                "must list at least one broker; use DELETE /reassignments to cancel a reassignment";
            return Err(ApiError::invalid("replicas", "[]", rule));
        }
        move_to(&item.topic_name, item.partition_id, &item.replicas)
    })
}

pub(super) fn cancel(item: &PartitionItem) -> Item {
    Item::new(&item.topic_name, || {
        move_to(&item.topic_name, item.partition_id, &[])
    })
}

fn move_to(topic: &str, partition: u32, brokers: &[u32]) -> Result<Operation, ApiError> {
    let alter = AlterReassignment {
        topic: topic_ref(topic)?,
        partition_id: PartitionId(partition),
        target: brokers.iter().copied().map(BrokerId).collect(),
    };
    Ok(Operation::AlterReassignment(alter))
}

pub(super) fn report_isr(request: &AlterPartitionsRequest, item: &IsrItem) -> Item {
    Item::new(&item.topic_name, || {
        Ok(Operation::UpdatePartition(UpdatePartition {
            topic: topic_ref(&item.topic_name)?,
            partition_id: PartitionId(item.partition_id),
            broker_id: BrokerId(request.broker_id),
            broker_epoch: BrokerEpoch(request.broker_epoch),
            leader_epoch: LeaderEpoch(item.leader_epoch),
            partition_epoch: PartitionEpoch(item.partition_epoch),
            new_isr: isr(&item.isr, item.isr_epochs.as_deref())?,
            recovery: recovery(item.leader_recovery_state),
        }))
    })
}

/// Builds the result for a failed item.
pub(super) fn failure(topic: &str, error: &ApiError) -> OperationResult {
    OperationResult {
        topic_name: topic.to_owned(),
        error: Some(error.problem().clone()),
        ..OperationResult::default()
    }
}

/// Builds the result for an operation. Dry runs omit the topic id.
pub(super) fn result(topic: &str, outcome: &Outcome, is_dry_run: bool) -> OperationResult {
    let reply = match outcome {
        Ok(reply) => reply,
        Err(rejection) => return failure(topic, &rejection.clone().into()),
    };
    let (topic_id, num_partitions, changed) = match reply {
        Reply::TopicCreated(topic) | Reply::PartitionsCreated(topic) => {
            (Some(topic.topic_id), Some(topic.partition_count), None)
        }
        Reply::TopicDeleted(topic) => (Some(topic.topic_id), None, None),
        Reply::ConfigsAltered(changed) => (None, None, Some(*changed)),
        _ => (
            reply.partition().map(|partition| partition.topic_id),
            None,
            None,
        ),
    };
    OperationResult {
        topic_name: topic.to_owned(),
        error: None,
        topic_id: topic_id.filter(|_| !is_dry_run).map(|id| id.0),
        num_partitions,
        partition: reply.partition().map(convert::partition),
        changed,
    }
}
