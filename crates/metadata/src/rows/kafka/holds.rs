//! The brokers that get no metadata, and those that have not fetched since the incarnation began.
//! Both lists exist from feature level 7, so that every controller knows them.

use std::sync::Arc;

use crate::rows::ids::{BrokerId, DirectoryId};
use crate::rows::wire::{wire_choice, wire_list, wire_struct};

/// The property in `Scope::Kafka` that lists the holds, separated by commas. Each one has the form
/// `BROKER_ID DIRECTORY_ID OFFSET CAUSE`. It exists only while there are any.
pub(crate) const HOLDS: &str = "held.brokers";
/// The property in `Scope::Kafka` that lists the unchecked brokers' IDs in order, as in `1,2`.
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

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Lost => "lost",
            Self::Foreign => "foreign",
            Self::Dormant => "dormant",
        }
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
pub(crate) fn parse_brokers(value: &str) -> Option<Arc<[BrokerId]>> {
    let ids = value.split(',').map(|id| id.parse().ok().map(BrokerId));
    let ids: Option<Arc<[BrokerId]>> = ids.collect();
    ids.filter(|ids| ids.is_sorted())
}
