//! `AlterPartitionReassignments` and `ListPartitionReassignments`.

use std::collections::BTreeMap;

use dmq_metadata::kafka::Registration;
use dmq_metadata::{AlterReassignment, BrokerId, Image, Operation, Partition};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::alter_partition_reassignments_request::ReassignablePartition;
use kafka_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use kafka_protocol::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use kafka_protocol::messages::{
    self, AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, TopicName,
};

use super::{batch, find_partition, int32, partition_id, replicas, status, text, topic_ref};
use crate::context::Context;
use crate::failure::Failure;
use crate::plan::Plan;

pub(crate) fn alter_partition_reassignments(
    request: AlterPartitionReassignmentsRequest,
    _version: i16,
    context: &Context<'_>,
) -> Plan<AlterPartitionReassignmentsResponse> {
    let (image, may_resize) = (context.image, request.allow_replication_factor_change);
    let (mut items, mut topics) = (Vec::new(), Vec::new());
    for (position, topic) in request.topics.into_iter().enumerate() {
        for partition in &topic.partitions {
            let index = partition.partition_index;
            // An unknown partition is reported before any other fault.
            let operation = operation(image, &topic.name, partition, may_resize)
                .or_else(|failure| find_partition(image, &topic.name, index).and(Err(failure)));
            items.push(((position, index), operation));
        }
        topics.push(ReassignableTopicResponse::default().with_name(topic.name));
    }
    batch::plan(image, items, move |_, outcomes| {
        let mut response = AlterPartitionReassignmentsResponse::default()
            .with_allow_replication_factor_change(may_resize)
            .with_error_message(None);
        for ((position, index), outcome) in outcomes {
            let (code, message) = status(&outcome);
            // The admin client looks for a new controller only after a top-level error.
            if code == ResponseError::NotController.code() {
                response.error_code = code;
                response.error_message.clone_from(&message);
            }
            let result = ReassignablePartitionResponse::default()
                .with_partition_index(index)
                .with_error_code(code)
                .with_error_message(message);
            topics[position].partitions.push(result);
        }
        response.with_responses(topics)
    })
}

fn operation(
    image: &Image,
    topic: &str,
    partition: &ReassignablePartition,
    may_resize: bool,
) -> Result<Operation, Failure> {
    let index = partition.partition_index;
    // Only null cancels. An empty list is an error, although it cancels in our command.
    let target = partition.replicas.as_deref().map(replicas).transpose()?;
    let alter = AlterReassignment {
        topic: topic_ref(topic)?,
        partition_id: partition_id(index)?,
        target: target.clone().unwrap_or_default(),
    };
    if target.is_none() {
        check_not_cancelled(find_partition(image, topic, index)?)?;
    }
    let operation = batch::checked(Operation::AlterReassignment(alter))?;
    check_open_directories(image, target.as_deref().unwrap_or_default())?;
    if let Some(target) = target.filter(|_| !may_resize) {
        check_same_size(image, find_partition(image, topic, index)?, &target)?;
    }
    Ok(operation)
}

/// Responds as for a move that has ended, because a cancelled one is not listed.
fn check_not_cancelled(row: &Partition) -> Result<(), Failure> {
    if row.has_cancelled_move() {
        let message = "the partition's reassignment is already cancelled";
        return Err(Failure::new(
            ResponseError::NoReassignmentInProgress,
            message,
        ));
    }
    Ok(())
}

/// Kafka's tools expect this even for a broker that already has the replica. Jobs are exempt,
/// because they move one replica at a time.
fn check_open_directories(image: &Image, target: &[BrokerId]) -> Result<(), Failure> {
    let registration = |id: BrokerId| image.broker(id)?.kafka.as_deref();
    let is_cordoned =
        |id: &&BrokerId| registration(**id).is_some_and(Registration::is_fully_cordoned);
    target.iter().find(is_cordoned).map_or(Ok(()), |id| {
        Err(super::invalid_assignment(format!(
            "broker {id} has only cordoned log directories; change its cordoned.log.dirs or \
             choose another"
        )))
    })
}

fn check_same_size(image: &Image, row: &Partition, target: &[BrokerId]) -> Result<(), Failure> {
    let (old, new) = (row.target().len(), target.len());
    if old == new {
        return Ok(());
    }
    if let Some(id) = target.iter().find(|id| image.broker(**id).is_none()) {
        let message = format!("broker {id} is not registered");
        return Err(super::invalid_assignment(message));
    }
    let message = format!(
        "the reassignment changes the replication factor from {old} to {new}, which the request \
         disallows"
    );
    Err(Failure::new(
        ResponseError::InvalidReplicationFactor,
        message,
    ))
}

pub(crate) fn list_partition_reassignments(
    request: ListPartitionReassignmentsRequest,
    _version: i16,
    _context: &Context<'_>,
) -> Plan<ListPartitionReassignmentsResponse> {
    Plan::new(Vec::new(), move |context, _| {
        let response = ListPartitionReassignmentsResponse::default();
        if !context.quorum.is_leader() {
            let failure = Failure::not_controller();
            return response
                .with_error_code(failure.code())
                .with_error_message(Some(failure.text()));
        }
        let topics = ongoing(context.image, &request);
        response.with_error_message(None).with_topics(topics)
    })
}

fn ongoing(
    image: &Image,
    request: &ListPartitionReassignmentsRequest,
) -> Vec<OngoingTopicReassignment> {
    let mut rows: Vec<&Partition> = Vec::new();
    if let Some(topics) = &request.topics {
        for topic in topics {
            let indexes = topic.partition_indexes.iter();
            rows.extend(
                indexes.filter_map(|index| find_partition(image, &topic.name, *index).ok()),
            );
        }
        rows.sort_by_key(|row| row.key());
        rows.dedup_by_key(|row| row.key());
    } else {
        rows.extend(image.moving_partitions().map(|row| &**row));
    }
    rows.retain(|row| !row.has_cancelled_move());
    let mut by_topic: BTreeMap<&str, Vec<OngoingPartitionReassignment>> = BTreeMap::new();
    for row in rows {
        if let (Some(topic), Some(moving)) = (image.topic_by_id(row.topic_id), &row.reassignment) {
            let partition = OngoingPartitionReassignment::default()
                .with_partition_index(int32(row.partition_id.0))
                .with_replicas(ids(&row.replicas))
                .with_adding_replicas(sorted(ids(&moving.adding())))
                .with_removing_replicas(sorted(ids(&row.removing())));
            by_topic
                .entry(topic.name.as_str())
                .or_default()
                .push(partition);
        }
    }
    let topics = by_topic.into_iter().map(|(name, partitions)| {
        OngoingTopicReassignment::default()
            .with_name(TopicName(text(name)))
            .with_partitions(partitions)
    });
    topics.collect()
}

fn ids(brokers: &[BrokerId]) -> Vec<messages::BrokerId> {
    let id = |broker: &BrokerId| messages::BrokerId(int32(broker.0));
    brokers.iter().map(id).collect()
}

fn sorted(mut ids: Vec<messages::BrokerId>) -> Vec<messages::BrokerId> {
    ids.sort_by_key(|id| id.0);
    ids
}
