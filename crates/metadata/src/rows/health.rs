//! The definition of each partition state. The REST API and the metrics report these, and the SQL
//! views repeat them. `apply` decides nothing by them.

use super::partition::Partition;

/// The states of a partition, most severe first. A partition can be in several at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartitionState {
    Offline,
    UnderMinIsr,
    UnderReplicated,
    Reassigning,
    /// In none of the other states.
    InSync,
}

/// The number of partitions in each state. Sorts by severity, so the order of the fields matters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct StateCounts {
    pub offline: u32,
    pub under_min_isr: u32,
    pub under_replicated: u32,
    pub reassigning: u32,
}

impl Partition {
    /// Returns the ISR size that writes with `acks=all` need, given the topic's
    /// `min.insync.replicas`. As in Kafka, it is capped at the number of replicas, including those
    /// that are being added.
    pub fn effective_min_isr(&self, min_insync: u32) -> u32 {
        min_insync.min(u32::try_from(self.replicas.len()).unwrap_or(u32::MAX))
    }

    /// Whether the partition is in `state`, given the topic's `min.insync.replicas`.
    pub fn is_in_state(&self, state: PartitionState, min_insync: u32) -> bool {
        match state {
            PartitionState::Offline => self.leader.is_none(),
            // An offline partition may retain its last ISR, but accepts no writes either way.
            PartitionState::UnderMinIsr => {
                self.leader.is_none()
                    || self.isr.len() < self.effective_min_isr(min_insync) as usize
            }
            PartitionState::UnderReplicated => self.is_under_replicated(),
            PartitionState::Reassigning => self.reassignment.is_some(),
            PartitionState::InSync => self.state(min_insync) == PartitionState::InSync,
        }
    }

    /// Returns the most severe state that the partition is in.
    pub fn state(&self, min_insync: u32) -> PartitionState {
        use PartitionState::{InSync, Offline, Reassigning, UnderMinIsr, UnderReplicated};
        let mut states = [Offline, UnderMinIsr, UnderReplicated, Reassigning].into_iter();
        let worst = states.find(|state| self.is_in_state(*state, min_insync));
        worst.unwrap_or(InSync)
    }

    /// See [`is_under_replicated`].
    pub fn is_under_replicated(&self) -> bool {
        let reassignment = self.reassignment.as_ref();
        let original = reassignment.map_or(&self.replicas, |reassignment| &reassignment.original);
        is_under_replicated(self.isr.len(), original.len())
    }
}

/// Whether the ISR is smaller than the replica set before any reassignment. As in Kafka, replicas
/// being added are not required, and one that is in sync makes up for one that is not.
pub const fn is_under_replicated(in_sync: usize, original_replicas: usize) -> bool {
    in_sync < original_replicas
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::PartitionState::{InSync, Offline, Reassigning, UnderMinIsr, UnderReplicated};
    use super::*;
    use crate::rows::directories::Directories;
    use crate::rows::ids::TopicId;
    use crate::rows::ids::{BrokerId, LeaderEpoch, PartitionEpoch, PartitionId};
    use crate::rows::partition::{LeaderRecovery, Reassignment};

    fn ids(brokers: &[u32]) -> Vec<BrokerId> {
        brokers.iter().copied().map(BrokerId).collect()
    }

    fn partition(replicas: &[u32], isr: &[u32]) -> Partition {
        Partition {
            topic_id: TopicId(Uuid::max()),
            partition_id: PartitionId(0),
            replicas: ids(replicas),
            isr: ids(isr),
            leader: isr.first().copied().map(BrokerId),
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
            recovery: LeaderRecovery::Recovered,
            reassignment: None,
            eligible: None,
            directories: Directories::default(),
            departures: Box::default(),
        }
    }

    /// Returns a partition that moves from brokers 1 and 2 to brokers 3 and 4.
    fn moving(isr: &[u32]) -> Partition {
        let (original, target) = (ids(&[1, 2]), ids(&[3, 4]));
        Partition {
            reassignment: Some(Box::new(Reassignment { original, target })),
            ..partition(&[3, 4, 1, 2], isr)
        }
    }

    #[test]
    fn partition_states_follow_the_rules_of_kafka() {
        let retained = Partition {
            leader: None,
            ..partition(&[1], &[1])
        };
        for (row, min_insync, expected) in [
            (partition(&[1, 2], &[1, 2]), 2, vec![InSync]),
            (partition(&[1, 2], &[1, 2]), 3, vec![InSync]),
            (partition(&[1, 2], &[1]), 1, vec![UnderReplicated]),
            (
                partition(&[1, 2], &[1]),
                3,
                vec![UnderMinIsr, UnderReplicated],
            ),
            (
                partition(&[1], &[]),
                1,
                vec![Offline, UnderMinIsr, UnderReplicated],
            ),
            (retained, 1, vec![Offline, UnderMinIsr]),
            (moving(&[1, 2]), 2, vec![Reassigning]),
            (moving(&[3, 1]), 2, vec![Reassigning]),
            (moving(&[1]), 1, vec![UnderReplicated, Reassigning]),
            // The added replicas lift the cap on the minimum.
            (moving(&[1, 2]), 3, vec![UnderMinIsr, Reassigning]),
        ] {
            let mut states = vec![Offline, UnderMinIsr, UnderReplicated, Reassigning, InSync];
            states.retain(|state| row.is_in_state(*state, min_insync));
            assert_eq!(states, expected, "{row:?} with minimum {min_insync}");
            assert_eq!(row.state(min_insync), expected[0]);
        }
    }
}
