//! The brokers that get no metadata, and those that have not fetched since the incarnation began.
//! Both lists exist from feature level 7, so that every controller knows them.

use std::sync::Arc;

use crate::changes::Change;
use crate::ids::{BrokerId, DirectoryId, FeatureLevel};
use crate::image::Image;
use crate::scope::Scope;
use crate::wire::{wire_choice, wire_list, wire_struct};

/// The property in [`Scope::Kafka`] that lists the holds, separated by commas. Each one has the form
/// `BROKER_ID DIRECTORY_ID OFFSET CAUSE`. It exists only while there are any.
pub(crate) const HOLDS: &str = "held.brokers";
/// The property in [`Scope::Kafka`] that lists the unchecked brokers' IDs in order, as in `1,2`.
pub(crate) const UNCHECKED: &str = "unchecked.brokers";

/// The most holds that are stored.
pub const HOLDS_MAX: usize = 1_000;

/// Why a process is held. The most urgent cause sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HoldCause {
    /// A recovery or restore has lost its offset. The hold ends when that is confirmed.
    Lost,
    /// Its log is from another history.
    Foreign,
    /// Like [`Self::Foreign`], but the process has stopped or is not the broker with its ID. It
    /// pauses nothing, and is only remembered so that it is never served.
    Dormant,
}

/// A process that has seen records that the quorum does not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hold {
    pub broker: BrokerId,
    /// The directory of its metadata log.
    pub directory: DirectoryId,
    /// The end of that log.
    pub offset: u64,
    pub cause: HoldCause,
}

wire_struct! { Hold = KafkaHold { broker, directory, offset, cause } }
wire_list!(Hold);
wire_choice! { "hold cause": HoldCause { Lost = 0, Foreign = 1, Dormant = 2 } }

impl HoldCause {
    const ALL: [Self; 3] = [Self::Lost, Self::Foreign, Self::Dormant];

    fn name(self) -> &'static str {
        match self {
            Self::Lost => "lost",
            Self::Foreign => "foreign",
            Self::Dormant => "dormant",
        }
    }
}

impl Image {
    /// Returns the stored holds, including those that are dormant or that a confirmation has ended.
    pub fn holds(&self) -> &[Hold] {
        &self.kafka().holds
    }

    /// Iterates over the stored holds that are in effect.
    pub fn active_holds(&self) -> impl Iterator<Item = &Hold> {
        self.holds().iter().filter(|hold| match hold.cause {
            HoldCause::Lost => self.is_lost_offset(hold.offset),
            HoldCause::Foreign => true,
            HoldCause::Dormant => false,
        })
    }

    /// Whether this log was found to be from another history, and has not changed since.
    pub fn is_foreign_log(&self, broker: BrokerId, directory: DirectoryId, offset: u64) -> bool {
        self.holds().iter().any(|hold| {
            hold.cause != HoldCause::Lost
                && (hold.broker, hold.directory, hold.offset) == (broker, directory, offset)
        })
    }

    /// Returns the Kafka brokers that this incarnation started with and has never served, in order.
    pub fn unchecked_brokers(&self) -> &[BrokerId] {
        &self.kafka().unchecked
    }

    pub fn is_unchecked(&self, broker: BrokerId) -> bool {
        self.unchecked_brokers().binary_search(&broker).is_ok()
    }
}

/// Parses the value of [`HOLDS`].
pub(super) fn parse(value: &str) -> Option<Arc<[Hold]>> {
    let hold = |text: &str| {
        let mut words = text.split(' ');
        let (broker, directory, offset) = (words.next()?, words.next()?, words.next()?);
        let cause = words.next().filter(|_| words.next().is_none())?;
        Some(Hold {
            broker: BrokerId(broker.parse().ok()?),
            directory: DirectoryId(directory.parse().ok()?),
            offset: offset.parse().ok()?,
            cause: HoldCause::ALL.into_iter().find(|it| it.name() == cause)?,
        })
    };
    value.split(',').map(hold).collect()
}

/// Parses a list of brokers, such as the value of [`UNCHECKED`].
pub(super) fn parse_brokers(value: &str) -> Option<Arc<[BrokerId]>> {
    let ids = value.split(',').map(|id| id.parse().ok().map(BrokerId));
    let ids: Option<Arc<[BrokerId]>> = ids.collect();
    ids.filter(|ids| ids.is_sorted())
}

/// Returns the change that stores `holds`, or `None` if the image already has them.
pub(crate) fn put(image: &Image, holds: &[Hold]) -> Option<Change> {
    let text = |hold: &Hold| {
        let (broker, directory, offset) = (hold.broker, hold.directory, hold.offset);
        format!("{broker} {directory} {offset} {}", hold.cause.name())
    };
    put_list(image, HOLDS, holds.iter().map(text))
}

/// Returns the change that removes brokers from the unchecked ones, if any of them is listed.
pub(crate) fn check(image: &Image, checked: &[BrokerId]) -> Option<Change> {
    let left = image.unchecked_brokers().iter();
    let left = left.filter(|id| !checked.contains(id));
    put_list(image, UNCHECKED, left.map(ToString::to_string))
}

/// Returns the change with which a new incarnation marks every Kafka broker as unchecked.
pub(crate) fn uncheck_all(image: &Image) -> Option<Change> {
    if image.feature_level() < FeatureLevel::STORED_HOLDS {
        return None;
    }
    let brokers = image.brokers().filter(|broker| broker.kafka.is_some());
    put_list(image, UNCHECKED, brokers.map(|it| it.id.to_string()))
}

/// Returns the change that stores a list, if it differs. An empty list has no property.
pub(super) fn put_list(
    image: &Image,
    name: &str,
    items: impl Iterator<Item = String>,
) -> Option<Change> {
    let value = items.collect::<Vec<_>>().join(",");
    if image.property(&Scope::Kafka, name).unwrap_or_default() == value {
        None
    } else if value.is_empty() {
        Some(Change::DeleteProperty(Scope::Kafka.key(name)))
    } else {
        Some(Change::put(Scope::Kafka, name, value))
    }
}
