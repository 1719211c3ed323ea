//! The promise: a record acknowledged with `acks=all` is not lost while a replica still has it.

use crate::basics::{BROKERS, Id, Log, RECORDS_MAX, Set};
use crate::broker::Broker;
use crate::quorum::{Kind, Proposal, Row};

/// The only ways in which a record may be lost. A test compares them with the manual.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Exception {
    OnlyOutOfSync,
    Removed,
    /// The model has no such fault.
    Damaged,
    /// The model has no such fault. The holds have their own simulation.
    MetadataLost,
}

impl Exception {
    pub(crate) const ALL: [Self; 4] = [
        Self::OnlyOutOfSync,
        Self::Removed,
        Self::Damaged,
        Self::MetadataLost,
    ];

    /// Returns its heading in `guarantees.md`.
    pub(crate) const fn heading(self) -> &'static str {
        match self {
            Self::OnlyOutOfSync => "Only a replica that was out of sync has the record",
            Self::Removed => "A move has removed the replica",
            Self::Damaged => "A log is damaged unnoticed",
            Self::MetadataLost => "The quorum has lost metadata",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Loss {
    /// The leader lacks the record, so the replicas that have it will truncate it.
    WrongLeader,
    /// The last replica that had it has left the partition.
    Dropped,
    /// The same, but through a fence, without any request.
    DroppedByFence,
    /// It was truncated, or another record was acknowledged at its offset.
    Overwritten,
    Excepted(Exception),
}

/// What no broker and no controller knows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Ledger {
    /// The acknowledged records that some replica still has.
    pub(crate) acknowledged: Log,
    /// For each of those, the replicas that have had it ever since they were in sync.
    in_sync: [Set; RECORDS_MAX],
    /// Whether the proposed removal would have lost no record, had it been applied at once.
    was_confirmed: bool,
}

pub(crate) type Brokers = [Broker; BROKERS];

impl Ledger {
    pub(crate) fn acknowledge(&mut self, records: Log) -> Result<(), Loss> {
        if records.diverges_from(self.acknowledged) {
            return Err(Loss::Overwritten);
        }
        if records.end() > self.acknowledged.end() {
            self.acknowledged = records;
        }
        Ok(())
    }

    /// Forgets the records whose last copy a crash has taken.
    pub(crate) fn survive_crash(&mut self, brokers: &Brokers, row: Row) {
        self.acknowledged = self.acknowledged.prefix(self.held(brokers, row.replicas));
    }

    /// Notes whether the broker on whose word the controller proposes a removal has every record.
    pub(crate) fn note_confirmation(&mut self, broker: &Broker) {
        self.was_confirmed = broker.log.shared(self.acknowledged) == self.acknowledged.end();
    }

    /// Checks a step from the row `before`, which has committed `proposal` if there is one.
    pub(crate) fn check(
        &mut self,
        brokers: &Brokers,
        [before, row]: [Row; 2],
        proposal: Option<Proposal>,
    ) -> Result<(), Loss> {
        let held = self.held(brokers, row.replicas);
        if held < self.acknowledged.end() {
            let is_confirmed = |it: Proposal| {
                self.was_confirmed && !it.has_row_changed && row.replicas.has(it.broker)
            };
            let is_truncated = (before.replicas - row.replicas).is_empty();
            return Err(
                if is_truncated && self.in_sync[usize::from(held)].is_empty() {
                    // It has followed a leader that was already deposed.
                    Loss::Excepted(Exception::OnlyOutOfSync)
                } else if is_truncated {
                    Loss::Overwritten
                } else if proposal.is_some_and(is_confirmed) {
                    Loss::Excepted(Exception::Removed)
                } else {
                    Loss::Dropped
                },
            );
        }
        // A leader that has crashed is replaced before any replica follows it.
        let leader = row.leader.map(|id| brokers[usize::from(id)]);
        if let Some(leader) = leader.filter(|leader| !leader.is_down) {
            self.check_leader(brokers, row, leader.log, proposal)?;
        }
        self.was_confirmed &= proposal.is_none();
        let members = row.leader.map_or(row.eligible, |_| row.isr);
        for (offset, in_sync) in (0..).zip(&mut self.in_sync) {
            let holders = holders(brokers, self.acknowledged, offset) & row.replicas;
            *in_sync = (*in_sync | members) & holders;
        }
        Ok(())
    }

    fn check_leader(
        self,
        brokers: &Brokers,
        row: Row,
        leader: Log,
        proposal: Option<Proposal>,
    ) -> Result<(), Loss> {
        let absent = match proposal.map(|it| it.kind) {
            Some(Kind::Election { absent, .. }) => absent,
            _ => Set::default(),
        };
        // The replicas that have a later record have the first missing one too.
        let missing = leader.shared(self.acknowledged);
        let holders = holders(brokers, self.acknowledged, missing) & row.replicas;
        let is_out_of_sync = |id: Id| {
            !self.in_sync[usize::from(missing)].has(id)
                && (absent.has(id) || leader.diverges_from(brokers[usize::from(id)].log))
        };
        if holders.is_empty() {
            Ok(())
        } else if holders.iter().all(is_out_of_sync) {
            Err(Loss::Excepted(Exception::OnlyOutOfSync))
        } else {
            Err(Loss::WrongLeader)
        }
    }

    /// Returns how many acknowledged records any of these replicas has.
    fn held(self, brokers: &Brokers, replicas: Set) -> u8 {
        let logs = replicas.iter().map(|id| brokers[usize::from(id)].log);
        let held = logs.map(|log| log.shared(self.acknowledged));
        held.max().unwrap_or(0)
    }
}

fn holders(brokers: &Brokers, acknowledged: Log, offset: u8) -> Set {
    Set::ALL.filter(|id| brokers[usize::from(id)].log.shared(acknowledged) > offset)
}
