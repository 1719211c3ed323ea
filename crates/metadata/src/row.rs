//! A row of any kind, and the hash of all rows.

use std::iter::Sum;
use std::{fmt, ops};

use crate::broker::Broker;
use crate::dedup::DedupEntry;
use crate::group::Group;
use crate::ids::{FeatureLevel, LogTime};
use crate::partition::Partition;
use crate::property::Property;
use crate::topic::Topic;
use crate::wire::wire_struct;

/// The one row without a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// The feature level in force.
    pub feature_level: FeatureLevel,
    /// The log time of the last entry.
    pub log_time: LogTime,
}

wire_struct! { Settings = Settings { feature_level, log_time } }

/// A borrowed row. Snapshots hold the kinds in the order of these variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Row<'a> {
    /// The settings.
    Settings(&'a Settings),
    /// A topic.
    Topic(&'a Topic),
    /// A partition.
    Partition(&'a Partition),
    /// A broker.
    Broker(&'a Broker),
    /// A remembered answer.
    Dedup(&'a DedupEntry),
    /// A setting or a flag.
    Property(&'a Property),
    /// A consumer group.
    Group(&'a Group),
}

/// Sum of the hashes of all rows, modulo 2^128. The order of the rows does not matter, and a row can be subtracted again.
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
    /// 32 lower-case hex digits.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Debug for StateHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
