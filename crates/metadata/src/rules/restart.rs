//! What a broker's restart means for a partition.

use crate::rows::ids::BrokerId;
use crate::rows::partition::Partition;

/// What stopping a broker would do to a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopImpact {
    /// The partition stays as available as it is.
    Harmless,
    /// It would go offline or below its minimum ISR, until another replica has caught up.
    Premature,
    /// It would go offline or below its minimum ISR, although all its replicas are in sync.
    Unavoidable,
}

impl Partition {
    /// `min_insync` is the topic's `min.insync.replicas`.
    pub fn stop_impact(&self, broker: BrokerId, min_insync: u32) -> StopImpact {
        let needed = self.effective_min_isr(min_insync) as usize;
        if self.leader.is_none() || !self.is_in_sync(broker) || self.isr.len() > needed {
            StopImpact::Harmless
        } else if self.isr.len() == self.replicas.len() {
            StopImpact::Unavoidable
        } else {
            StopImpact::Premature
        }
    }

    /// Whether the broker has yet to rejoin the ISR. A replica that is being added never was in it.
    pub fn is_missing_from_isr(&self, broker: BrokerId) -> bool {
        let reassignment = self.reassignment.as_ref();
        let original = reassignment.map_or(&self.replicas, |reassignment| &reassignment.original);
        original.contains(&broker) && (self.leader.is_none() || !self.is_in_sync(broker))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::PartitionState;
    use crate::tests::fixtures::{Cluster, assigned};

    #[test]
    fn stop_is_harmless_exactly_if_fencing_leaves_the_partition_writable() {
        let isrs: [&[u32]; 4] = [&[1], &[1, 2], &[1, 3], &[1, 2, 3]];
        for (replicas, isr) in isrs.iter().flat_map(|it| isrs.map(|isr| (*it, isr))) {
            if !isr.iter().all(|id| replicas.contains(id)) {
                continue;
            }
            for broker in 1..=3 {
                let mut cluster = Cluster::with_brokers(3);
                cluster.expect(assigned("orders", &[replicas]));
                cluster.set_isr("orders", 0, isr);
                let before = cluster.partition("orders", 0);
                cluster.fence(broker);
                let after = cluster.partition("orders", 0);
                for minimum in 1..=4 {
                    let is_hurt = isr.contains(&broker)
                        && after.is_in_state(PartitionState::UnderMinIsr, minimum);
                    let expected = match (is_hurt, isr == replicas) {
                        (false, _) => StopImpact::Harmless,
                        (true, false) => StopImpact::Premature,
                        (true, true) => StopImpact::Unavoidable,
                    };
                    let impact = before.stop_impact(BrokerId(broker), minimum);
                    assert_eq!(impact, expected, "{before:?}, {broker}, {minimum}");
                }
                let is_missing = after.is_missing_from_isr(BrokerId(broker));
                assert_eq!(is_missing, replicas.contains(&broker));
            }
        }
    }
}
