//! The names and formats of the properties in `Scope::Kafka` that have no type of their own.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use crate::rows::ids::{BrokerId, DirectoryId};

/// The property in `Scope::Kafka` of the form `BROKER:MINIMUM,...`, which exists only while it has
/// an entry. An entry outlasts a restart, because the broker would reject the same config again.
pub(crate) const BROKER_MIN_ISR: &str = "broker.min.isr";

/// What each broker has reported.
pub type BrokerMinimums = BTreeMap<BrokerId, u32>;

/// Parses the value of [`BROKER_MIN_ISR`].
pub(super) fn parse_minimums(value: &str) -> Option<Arc<BrokerMinimums>> {
    let entry = |text: &str| {
        let (broker, minimum) = text.split_once(':')?;
        let minimum = minimum.parse().ok().filter(|minimum| *minimum > 0)?;
        Some((BrokerId(broker.parse().ok()?), minimum))
    };
    let entries: Option<BrokerMinimums> = value.split(',').map(entry).collect();
    entries.map(Arc::new)
}

/// The property in `Scope::Kafka` that lists the lost offsets, as in `5..9,12..20`. It exists
/// only while there are any.
pub(crate) const LOST_OFFSETS: &str = "lost.offsets";
/// The same for the lost offsets of the histories that the user has rejected in a rebuild. It
/// requires feature level 8.
pub(crate) const ABANDONED_OFFSETS: &str = "abandoned.offsets";

/// Parses the value of [`LOST_OFFSETS`] or [`ABANDONED_OFFSETS`].
pub(super) fn parse_offsets(value: &str) -> Option<Arc<[Range<u64>]>> {
    let range = |text: &str| {
        let (start, end) = text.split_once("..")?;
        Some(start.parse().ok()?..end.parse().ok()?)
    };
    value.split(',').map(range).collect()
}

/// The property in `Scope::Kafka` that lists the served directories in order, separated by commas.
pub(crate) const SERVED: &str = "served.directories";

/// Parses the value of [`SERVED`].
pub(super) fn parse_served(value: &str) -> Option<Arc<[DirectoryId]>> {
    let ids = value.split(',').map(|id| id.parse().ok().map(DirectoryId));
    let ids: Option<Arc<[DirectoryId]>> = ids.collect();
    ids.filter(|ids| ids.is_sorted())
}

/// Followed by a broker's ID, this names a property in `Scope::Kafka`. Its value is the end offset
/// of the last entry that removed a replica from the broker's current registration.
pub(super) const REMOVAL_PREFIX: &str = "removal.offset.";

/// Parses a property whose name starts with [`REMOVAL_PREFIX`].
pub(super) fn parse_removal(name: &str, value: &str) -> Option<(BrokerId, u64)> {
    let broker = BrokerId(name.strip_prefix(REMOVAL_PREFIX)?.parse().ok()?);
    Some((broker, value.parse().ok()?))
}

pub(crate) fn removal_name(broker: BrokerId) -> String {
    format!("{REMOVAL_PREFIX}{broker}")
}

/// The property in `Scope::Kafka` that lists the brokers which have been sent all credentials
/// since the last deletion, in order. Those that were fenced at the time are left out: they may get
/// a snapshot instead, and a snapshot deletes credentials too.
pub(crate) const INTACT: &str = "credentials.intact";
