//! Classifies the commands that move leadership. They must wait while a Kafka broker is held.

use super::{Command, Operation, UpdateLeader};
use crate::rows::quarantine::Stage;

impl Command {
    /// Returns the elections that the command requests, in either branch of a transaction.
    pub fn elections_mut(&mut self) -> Vec<&mut UpdateLeader> {
        match self {
            Self::UpdateLeader(update) => vec![update],
            Self::Batch(batch) => {
                let operations = batch.operations.iter_mut();
                operations.filter_map(Operation::election_mut).collect()
            }
            Self::Transaction(it) => {
                let operations = it.then.iter_mut().chain(&mut it.otherwise);
                operations.filter_map(Operation::election_mut).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Whether a batch, or either branch of a transaction, has a matching operation.
    pub(crate) fn has_operation(&self, matches: impl Fn(&Operation) -> bool) -> bool {
        let transaction = match self {
            Self::Batch(batch) => return batch.operations.iter().any(matches),
            Self::Transaction(transaction) => transaction,
            Self::EditMoveJob(write) => &write.transaction,
            _ => return false,
        };
        let mut operations = transaction.then.iter().chain(&transaction.otherwise);
        operations.any(matches)
    }

    /// Whether the command may change the leader, ISR or replicas of an existing partition, after
    /// which replicas truncate their logs to match the leader.
    pub fn may_move_leadership(&self) -> bool {
        let any = |operations: &[Operation]| operations.iter().any(Operation::may_move_leadership);
        match self {
            Self::UpdatePartition(_)
            | Self::UpdateLeader(_)
            | Self::AlterReassignment(_)
            | Self::DropReplicas(_)
            | Self::TransferLeaders(_)
            | Self::SetBrokerMinIsr(_)
            | Self::RegisterBroker(_)
            | Self::UnregisterBroker(_)
            | Self::FenceBroker(_)
            | Self::FenceBrokers(_)
            | Self::UnfenceBroker(_)
            | Self::UnfenceBrokers(_)
            | Self::ShutDownBroker(_)
            | Self::AssignDirectories(_)
            | Self::UndeleteTopic(_)
            | Self::FailDirectories(_) => true,
            // A reassignment may be waiting only for the minimum ISR.
            Self::AlterConfigs(alter) => alter.edits_min_isr(),
            Self::OverrideConfigs(write) => write.alter().edits_min_isr(),
            Self::SetLogComparison(set) => !set.enabled,
            Self::SetQuarantine(set) => set.stage == Some(Stage::Quarantined),
            Self::Batch(batch) => any(&batch.operations),
            Self::Transaction(it) => any(&it.then) || any(&it.otherwise),
            Self::EditMoveJob(it) => any(&it.transaction.then) || any(&it.transaction.otherwise),
            // An adoption moves leadership to where the held brokers already have it.
            // A delayed deletion leaves no leader to match.
            Self::AdoptReplicas(_)
            | Self::CreateTopic(_)
            | Self::DeleteTopic(_)
            | Self::PurgeTopic(_)
            | Self::ExpireDeletions(_)
            | Self::CreatePartitions(_)
            | Self::SetFeatureLevel(_)
            | Self::SetFlags(_)
            | Self::AlterTopicPolicies(_)
            | Self::SetCeilings(_)
            | Self::RecordGaps(_)
            | Self::SetCordon(_)
            | Self::DemoteBroker(_)
            | Self::CordonDirectories(_)
            | Self::AllocateProducerIds(_)
            | Self::FindOrCreateGroup(_)
            | Self::DeleteGroup(_)
            | Self::RegisterController(_)
            | Self::Noop(_)
            | Self::RecordEvent(_)
            | Self::EnableKafka(_)
            | Self::SetKafkaVoters(_)
            | Self::UpdateKafkaFeatures(_)
            | Self::ConfirmKafkaRecovery(_)
            | Self::UpdateKafkaHolds(_)
            | Self::CreateToken(_)
            | Self::SetTokenExpiry(_)
            | Self::RemoveExpiredTokens(_)
            | Self::AlterAcls(_)
            | Self::AlterScramCredentials(_)
            | Self::AlterClientQuotas(_) => false,
        }
    }
}

impl Operation {
    fn election_mut(&mut self) -> Option<&mut UpdateLeader> {
        match self {
            Self::UpdateLeader(update) => Some(update),
            _ => None,
        }
    }

    fn may_move_leadership(&self) -> bool {
        match self {
            Self::UpdatePartition(_) | Self::UpdateLeader(_) | Self::AlterReassignment(_) => true,
            Self::AlterConfigs(alter) => alter.edits_min_isr(),
            Self::OverrideConfigs(write) => write.alter().edits_min_isr(),
            Self::CreateTopic(_) | Self::DeleteTopic(_) | Self::CreatePartitions(_) => false,
        }
    }
}
