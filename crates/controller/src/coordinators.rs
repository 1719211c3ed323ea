//! Moves the transaction coordinators off a broker in automatic quarantine, once that is safe.
//!
//! Kafka's coordinator responds to some requests from memory, until its broker has applied the record
//! that replaces it. If that broker's disk hangs, there would be two coordinators for as long as the
//! fault lasts. See `docs/development/quarantine.md`.

use dmq_metadata::quarantine::{self, Stage};
use dmq_metadata::{BrokerId, Command, Image, SetQuarantine};

/// The memory of the active controller during one term.
#[derive(Debug, Default)]
pub struct CoordinatorTransfer {
    /// The quarantined broker, and the offset up to which it must apply the metadata log.
    awaited: Option<(BrokerId, u64)>,
}

impl CoordinatorTransfer {
    /// Returns the command that moves the coordinators, if it is due. `applied` returns the end of
    /// the metadata that a broker has applied, according to its last heartbeat. A fetch would not do,
    /// because a broker with a hung data disk fetches records that it cannot apply.
    pub fn step(
        &mut self,
        image: &Image,
        applied: impl Fn(BrokerId) -> Option<u64>,
    ) -> Option<Command> {
        let mut quarantines = image.quarantines();
        let Some((id, stored)) =
            quarantines.find(|(id, _)| quarantine::keeps_coordinators(image, *id))
        else {
            self.awaited = None;
            return None;
        };
        let latest = (id, image.kafka_offset());
        match self.awaited {
            Some((broker, offset)) if broker == id => {
                if applied(id) < Some(offset) {
                    return None;
                }
                // If this attempt moves nothing, the next one needs new evidence.
                self.awaited = Some(latest);
            }
            _ => {
                self.awaited = Some(latest);
                return None;
            }
        }
        let transfer = quarantine::assess_repeated(image, id);
        let broker = image.broker(id)?;
        (transfer.leaders_moved > 0 && transfer.can_be_spared())
            .then(|| SetQuarantine::automatic(broker, Some(Stage::Quarantined), "", stored.strikes))
    }
}

#[cfg(test)]
mod tests {
    use dmq_metadata::Noop;
    use dmq_metadata::fixtures::{Cluster, assigned, serving};
    use dmq_metadata::quarantine::TRANSACTION_STATE;

    use super::*;

    fn with_quarantined_coordinator() -> Cluster {
        let mut cluster = serving(3);
        cluster.expect(assigned(TRANSACTION_STATE, &[&[1, 2, 3]]));
        let stage = Some(Stage::Quarantined);
        cluster.expect(SetQuarantine::automatic(
            &cluster.broker(1),
            stage,
            "stalled",
            2,
        ));
        cluster
    }

    #[test]
    fn coordinator_moves_only_once_its_broker_has_applied_the_quarantine() {
        let (mut cluster, mut transfer) = (
            with_quarantined_coordinator(),
            CoordinatorTransfer::default(),
        );
        let end = cluster.image.kafka_offset();
        for applied in [None, Some(0), Some(end - 1), Some(end - 1)] {
            assert_eq!(transfer.step(&cluster.image, |_| applied), None);
            cluster.expect(Command::Noop(Noop));
        }
        let command = transfer.step(&cluster.image, |_| Some(end));
        cluster.expect(command.unwrap());
        assert_eq!(
            cluster.partition(TRANSACTION_STATE, 0).leader,
            Some(BrokerId(2))
        );
        let stored = cluster.image.quarantine(BrokerId(1)).unwrap();
        assert_eq!((stored.reason.as_str(), stored.strikes), ("stalled", 2));
        assert_eq!(transfer.step(&cluster.image, |_| Some(u64::MAX)), None);
    }

    #[test]
    fn coordinator_stays_while_its_partition_needs_the_broker() {
        let (mut cluster, mut transfer) = (
            with_quarantined_coordinator(),
            CoordinatorTransfer::default(),
        );
        cluster.fence(3);
        for _ in 0..3 {
            assert_eq!(transfer.step(&cluster.image, |_| Some(u64::MAX)), None);
        }
    }
}
