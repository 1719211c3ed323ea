//! Estimates how long an administrator's command occupies the applier, so that the controller can
//! keep such work from piling up in front of brokers' commands. It never affects an outcome.

use super::{
    AlterConfigs, Command, ConfigResource, CreateTopic, DeleteTopic, Operation,
    PARTITIONS_PER_COMMAND_MAX, PurgeTopic, TopicLayout, UndeleteTopic,
};
use crate::image::Image;
use crate::rows::topic::TopicRef;

/// This many bytes of configs count as one row.
const ROW_BYTES: usize = 64;
/// An ACL, a credential or a quota has a long name, so it counts as several rows.
const SECURITY_ROWS: usize = 4;
/// The weight of a command that may change any number of partitions.
const UNBOUNDED: usize = PARTITIONS_PER_COMMAND_MAX as usize;

impl Command {
    /// Returns about how many rows the command changes, and at least one. Returns 0 for the
    /// commands that brokers need to keep serving, because those must never wait.
    pub fn admin_weight(&self, image: &Image) -> usize {
        let all = |operations: &[Operation]| -> usize {
            operations.iter().map(|it| weight(it, image)).sum()
        };
        let is_isr_change = |it: &Operation| matches!(it, Operation::UpdatePartition(_));
        let rows = match self {
            Self::UpdatePartition(_)
            | Self::RegisterBroker(_)
            | Self::AllocateProducerIds(_)
            | Self::AssignDirectories(_)
            | Self::CordonDirectories(_)
            | Self::SetQuarantine(_)
            | Self::TransferLeaders(_)
            | Self::RecordEvent(_)
            | Self::FailDirectories(_) => return 0,
            // An empty batch is a barrier, which must not overtake any command.
            Self::Batch(batch) if batch.operations.is_empty() => 0,
            Self::Batch(batch) if batch.operations.iter().all(is_isr_change) => return 0,
            Self::Batch(batch) => all(&batch.operations),
            Self::Transaction(it) => all(&it.then).max(all(&it.otherwise)),
            Self::EditMoveJob(it) => {
                it.edit.weight() + all(&it.transaction.then).max(all(&it.transaction.otherwise))
            }
            Self::CreateTopic(create) => created(create),
            Self::DeleteTopic(DeleteTopic { topic, .. })
            | Self::UndeleteTopic(UndeleteTopic { topic })
            | Self::PurgeTopic(PurgeTopic { topic }) => partitions(topic, image),
            Self::CreatePartitions(create) => create.count as usize,
            Self::AlterConfigs(alter) => altered(alter, image),
            Self::AlterAcls(it) => SECURITY_ROWS * (it.create.len() + it.delete.len()),
            Self::AlterScramCredentials(it) => SECURITY_ROWS * (it.upsert.len() + it.delete.len()),
            Self::AlterClientQuotas(it) => SECURITY_ROWS * it.entities.len(),
            Self::AdoptReplicas(it) => it.partitions.len(),
            Self::DropReplicas(it) => it.confirmations.len(),
            Self::RecordGaps(gaps) => gaps.replicas.len(),
            Self::SetCeilings(set) => set.replicas.len(),
            Self::UnregisterBroker(_) | Self::ExpireDeletions(_) => UNBOUNDED,
            _ => 0,
        };
        1 + rows
    }
}

fn weight(operation: &Operation, image: &Image) -> usize {
    1 + match operation {
        Operation::CreateTopic(create) => created(create),
        Operation::DeleteTopic(delete) => partitions(&delete.topic, image),
        Operation::CreatePartitions(create) => create.count as usize,
        Operation::AlterConfigs(alter) => altered(alter, image),
        Operation::OverrideConfigs(write) => altered(&write.alter(), image),
        Operation::UpdatePartition(_)
        | Operation::UpdateLeader(_)
        | Operation::AlterReassignment(_) => 0,
    }
}

fn created(create: &CreateTopic) -> usize {
    let partitions = match &create.layout {
        TopicLayout::Automatic { partitions, .. } => *partitions as usize,
        TopicLayout::Assigned(assigned) => assigned.len(),
    };
    let bytes: usize = create.configs.iter().map(|(_, value)| value.len()).sum();
    partitions + bytes / ROW_BYTES
}

fn altered(alter: &AlterConfigs, image: &Image) -> usize {
    let partitions = match &alter.resource {
        _ if !alter.edits_min_isr() => 0,
        ConfigResource::Topic(topic) => partitions(topic, image),
        ConfigResource::Scope(_) => UNBOUNDED,
    };
    let bytes: usize = alter.edits.iter().map(|edit| edit.value.len()).sum();
    partitions + bytes / ROW_BYTES
}

fn partitions(topic: &TopicRef, image: &Image) -> usize {
    let topic = image.topic(topic);
    topic.map_or(0, |topic| topic.partition_count as usize)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Batch, BrokerEpoch, BrokerId, LeaderEpoch, LeaderRecovery, PartitionEpoch, PartitionId,
        TopicConfigs, TopicId, UpdatePartition,
    };

    #[test]
    fn only_the_commands_of_brokers_have_no_weight() {
        let image = Image::new("dmq".parse().unwrap());
        let batch = |operations| Command::Batch(Batch { operations }).admin_weight(&image);
        let isr_change = Operation::UpdatePartition(UpdatePartition {
            topic: TopicRef::Id(TopicId::default()),
            partition_id: PartitionId(0),
            broker_id: BrokerId(0),
            broker_epoch: BrokerEpoch(1),
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
            new_isr: Vec::new(),
            recovery: LeaderRecovery::Recovered,
        });
        let create = Operation::CreateTopic(CreateTopic {
            layout: TopicLayout::Automatic {
                partitions: 500,
                replication_factor: 1,
            },
            configs: TopicConfigs::default(),
            topic_id: TopicId::default(),
            name: "orders".parse().unwrap(),
        });
        assert_eq!(Command::from(isr_change.clone()).admin_weight(&image), 0);
        assert_eq!(Command::from(create.clone()).admin_weight(&image), 501);
        assert_eq!(batch(vec![isr_change.clone(); 2]), 0);
        assert_eq!(batch(vec![isr_change, create]), 503);
        assert_eq!(batch(Vec::new()), 1);
    }
}
