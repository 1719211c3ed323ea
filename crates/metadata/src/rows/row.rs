//! A borrowed view of any row, and the state hash over all rows.

use std::iter::Sum;
use std::{fmt, ops};

use super::broker::Broker;
use super::dedup::DedupEntry;
use super::events::Event;
use super::group::Group;
use super::ids::{FeatureLevel, LogTime};
use super::partition::Partition;
use super::property::Property;
use super::topic::Topic;
use super::wire::wire_struct;

/// The singleton row that holds cluster-wide state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    pub feature_level: FeatureLevel,
    /// The log time as of the last applied entry.
    pub log_time: LogTime,
}

wire_struct! { Settings = Settings { feature_level, log_time } }

/// A borrowed row. Snapshots store rows in the order of these variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Row<'a> {
    Settings(&'a Settings),
    Topic(&'a Topic),
    Partition(&'a Partition),
    Broker(&'a Broker),
    /// An idempotency record.
    Dedup(&'a DedupEntry),
    Property(&'a Property),
    Group(&'a Group),
    Event(&'a Event),
}

/// The sum of all row hashes, modulo 2^128. It is independent of row order and can be updated
/// incrementally.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StateHash(pub u128);

impl ops::AddAssign for StateHash {
    fn add_assign(&mut self, other: Self) {
        self.0 = self.0.wrapping_add(other.0);
    }
}

impl ops::SubAssign for StateHash {
    fn sub_assign(&mut self, other: Self) {
        self.0 = self.0.wrapping_sub(other.0);
    }
}

impl Sum for StateHash {
    fn sum<I: Iterator<Item = Self>>(hashes: I) -> Self {
        hashes.fold(Self::default(), |mut total, hash| {
            total += hash;
            total
        })
    }
}

impl fmt::Display for StateHash {
    /// Formats as 32 lower-case hex digits.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Debug for StateHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
