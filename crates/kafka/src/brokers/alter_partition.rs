//! `AlterPartition`, with which a leader changes the ISRs of its partitions.

use dmq_metadata::{
    Batch, Broker, BrokerId, Command, IsrMember, LeaderEpoch, LeaderRecovery, OPERATIONS_MAX,
    Operation, PartitionEpoch, PartitionId, Reply, TopicId, TopicRef, UpdatePartition,
};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::alter_partition_response::{PartitionData, TopicData};
use kafka_protocol::messages::{
    self, AlterPartitionRequest, AlterPartitionResponse, alter_partition_request,
};

use super::{all_items, broker_epoch, code, int32, sender};
use crate::context::Context;
use crate::failure::{Failure, Outcome};
use crate::plan::Plan;

pub(crate) fn alter_partition(
    request: AlterPartitionRequest,
    context: &Context<'_>,
) -> Plan<AlterPartitionResponse> {
    let failed =
        |failure: Failure| AlterPartitionResponse::default().with_error_code(code(&failure));
    let broker = match sender(context.image, request.broker_id, request.broker_epoch) {
        Ok(broker) => broker,
        Err(failure) => return Plan::ready(failed(failure)),
    };
    // Items without an error code are completed from the outcomes, in the same order.
    let (mut topics, mut operations) = (Vec::new(), Vec::new());
    for topic in request.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for partition in &topic.partitions {
            let mut item = PartitionData::default().with_partition_index(partition.partition_index);
            match translate(broker, TopicId(topic.topic_id), partition) {
                Ok(operation) => operations.push(operation),
                Err(error) => item.error_code = error.code(),
            }
            partitions.push(item);
        }
        let topic = TopicData::default().with_topic_id(topic.topic_id);
        topics.push(topic.with_partitions(partitions));
    }
    let (leader, count) = (broker.id, operations.len());
    let batches = operations.chunks(OPERATIONS_MAX).map(<[Operation]>::to_vec);
    let commands = batches.map(|operations| Command::Batch(Batch { operations }));
    let plan = Plan::new(commands.collect(), move |_, outcomes| {
        let outcomes = match all_items(outcomes, count, OPERATIONS_MAX) {
            Ok(outcomes) => outcomes,
            Err(failure) => return failed(failure),
        };
        let items = topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        for (item, outcome) in items.filter(|item| item.error_code == 0).zip(outcomes) {
            complete(item, leader, outcome);
        }
        AlterPartitionResponse::default().with_topics(topics)
    });
    Plan {
        fetched_by: (count > 0).then_some(leader),
        ..plan
    }
}

/// Validates the item too, because one invalid operation would fail its whole batch.
fn translate(
    broker: &Broker,
    topic: TopicId,
    item: &alter_partition_request::PartitionData,
) -> Result<Operation, ResponseError> {
    use ResponseError::{
        FencedLeaderEpoch, InvalidRequest, InvalidUpdateVersion, UnknownTopicOrPartition,
    };
    let unsigned = |value: i32, error: ResponseError| u32::try_from(value).map_err(|_| error);
    let member = |id: messages::BrokerId, epoch: i64| {
        unsigned(id.0, InvalidRequest).map(|id| IsrMember {
            broker_id: BrokerId(id),
            broker_epoch: broker_epoch(epoch),
        })
    };
    // Each version has only one of the two lists.
    let without_epochs = item.new_isr.iter().map(|id| member(*id, -1));
    let with_epochs = item.new_isr_with_epochs.iter();
    let with_epochs = with_epochs.map(|state| member(state.broker_id, state.broker_epoch));
    let members = without_epochs.chain(with_epochs);
    let operation = Operation::UpdatePartition(UpdatePartition {
        topic: TopicRef::Id(topic),
        partition_id: PartitionId(unsigned(item.partition_index, UnknownTopicOrPartition)?),
        broker_id: broker.id,
        broker_epoch: broker.epoch,
        leader_epoch: LeaderEpoch(unsigned(item.leader_epoch, FencedLeaderEpoch)?),
        partition_epoch: PartitionEpoch(unsigned(item.partition_epoch, InvalidUpdateVersion)?),
        new_isr: members.collect::<Result<_, _>>()?,
        recovery: match item.leader_recovery_state {
            0 => LeaderRecovery::Recovered,
            1 => LeaderRecovery::Recovering,
            _ => return Err(InvalidRequest),
        },
    });
    operation.check().map_err(|_| InvalidRequest)?;
    Ok(operation)
}

fn complete(item: &mut PartitionData, leader: BrokerId, outcome: Outcome) {
    let id = |broker: &BrokerId| messages::BrokerId(int32(broker.0));
    match outcome {
        // The change completed a reassignment that removed the sender, or the sender is quarantined
        // and now has a successor.
        Ok(Reply::PartitionUpdated(row)) if row.leader != Some(leader) => {
            item.error_code = ResponseError::NewLeaderElected.code();
        }
        Ok(Reply::PartitionUpdated(row)) => {
            item.leader_id = id(&leader);
            item.leader_epoch = int32(row.leader_epoch.0);
            item.partition_epoch = int32(row.partition_epoch.0);
            item.isr = row.isr.iter().map(id).collect();
            item.leader_recovery_state = i8::from(row.recovery == LeaderRecovery::Recovering);
        }
        Ok(_) => item.error_code = Failure::unexpected_reply().code(),
        Err(failure) => item.error_code = code(&failure),
    }
}
