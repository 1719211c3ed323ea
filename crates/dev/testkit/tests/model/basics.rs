//! Small values that keep a state cheap to copy and to hash.

use std::fmt;
use std::ops::{BitAnd, BitOr, Sub};

use dmq_metadata::longest_log::{Gap, LogEnd};
use dmq_metadata::{BrokerId, LeaderEpoch};

use crate::epochs::{Epoch, Epochs};

pub(crate) const BROKERS: usize = 4;
pub(crate) const RECORDS_MAX: usize = 3;

/// A broker's ID, below [`BROKERS`].
pub(crate) type Id = u8;

pub(crate) fn narrow(number: u32) -> u8 {
    u8::try_from(number).expect("the bounds keep every number small")
}

/// A set of brokers.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Set(u8);

impl Set {
    pub(crate) const ALL: Self = Self((1 << BROKERS) - 1);

    pub(crate) fn only(id: Id) -> Self {
        Self(1 << id)
    }

    pub(crate) fn of(ids: &[BrokerId]) -> Self {
        let bits = ids.iter().map(|id| 1 << id.0);
        Self(bits.sum())
    }

    pub(crate) fn has(self, id: Id) -> bool {
        self.0 & 1 << id != 0
    }

    pub(crate) fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub(crate) fn len(self) -> u32 {
        self.0.count_ones()
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = Id> {
        (0..).take(BROKERS).filter(move |id| self.has(*id))
    }

    pub(crate) fn filter(self, keeps: impl Fn(Id) -> bool) -> Self {
        let kept = self.iter().filter(|id| keeps(*id));
        Self(kept.map(|id| 1 << id).sum())
    }
}

impl BitOr for Set {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl BitAnd for Set {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}

impl Sub for Set {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }
}

impl fmt::Debug for Set {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

/// The leader epoch of each record. With its offset, that identifies the record.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) struct Log {
    epochs: [Epoch; RECORDS_MAX],
    end: u8,
}

impl Log {
    pub(crate) fn end(self) -> u8 {
        self.end
    }

    pub(crate) fn records(&self) -> &[Epoch] {
        &self.epochs[..usize::from(self.end)]
    }

    pub(crate) fn append(&mut self, epoch: Epoch) {
        self.epochs[usize::from(self.end)] = epoch;
        self.end += 1;
    }

    /// Renumbers the records after an epoch that has none was removed from the [`Epochs`].
    pub(crate) fn skip(&mut self, removed: Epoch) {
        for epoch in &mut self.epochs {
            *epoch -= u8::from(*epoch > removed);
        }
    }

    /// Returns the records before `offset`.
    pub(crate) fn prefix(mut self, offset: u8) -> Self {
        self.end = self.end.min(offset);
        self.epochs[usize::from(self.end)..].fill(0);
        self
    }

    /// Returns the number of records that both logs start with.
    pub(crate) fn shared(self, other: Self) -> u8 {
        let end = self.end.min(other.end);
        let differs = |offset: &u8| {
            let offset = usize::from(*offset);
            self.epochs[offset] != other.epochs[offset]
        };
        (0..end).find(differs).unwrap_or(end)
    }

    /// Whether the logs have different records at some offset.
    pub(crate) fn diverges_from(self, other: Self) -> bool {
        self.shared(other) < self.end.min(other.end)
    }

    /// Returns the end of the log, without the records of epochs after `up_to`.
    fn log_end(self, epochs: &Epochs, up_to: Option<LeaderEpoch>) -> LogEnd {
        let epochs = self.records().iter().map(|epoch| epochs.real(*epoch));
        let epochs = epochs.filter(|epoch| up_to.is_none_or(|last| *epoch <= last));
        LogEnd::new(epochs.clone().next_back(), epochs.count() as u64)
    }
}

/// What a broker reports about its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Report {
    /// The records that its end offset and its epochs count.
    pub(crate) claimed: Log,
    /// How many of those the controller finds before a gap.
    pub(crate) found: u8,
}

impl Report {
    pub(crate) fn log_end(self, epochs: &Epochs, up_to: Option<LeaderEpoch>) -> LogEnd {
        let LogEnd { epoch, offset, .. } = self.claimed.prefix(self.found).log_end(epochs, None);
        let has_gap = up_to.is_none() && self.found < self.claimed.end();
        LogEnd {
            gap: has_gap.then_some(Gap {
                epoch,
                offset,
                records_end: offset,
            }),
            ..self.claimed.log_end(epochs, up_to)
        }
    }
}

impl fmt::Debug for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.records().fmt(f)
    }
}
