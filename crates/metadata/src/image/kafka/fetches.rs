//! Looks up what decides whether a broker's fetch is served: holds, lost offsets, served
//! directories and removed replicas.

use std::ops::Range;

use crate::image::Image;
use crate::rows::ids::{BrokerId, DirectoryId};
use crate::rows::kafka::holds::{Hold, HoldCause};
use crate::rows::kafka::properties::removal_name;
use crate::rows::scope::Scope;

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

    /// Whether a broker that fetches from `offset` has read records that this history lacks.
    pub fn is_lost_offset(&self, offset: u64) -> bool {
        let mut ranges = self.kafka().lost_offsets.iter();
        ranges.any(|range| range.contains(&offset))
    }

    /// Whether `offset` is lost because the user has chosen another history. Confirming is then the
    /// next step, and another rebuild would only ask again.
    pub fn is_abandoned_offset(&self, offset: u64) -> bool {
        let mut ranges = self.kafka().abandoned_offsets.iter();
        ranges.any(|range| range.contains(&offset)) && self.is_lost_offset(offset)
    }

    /// Whether only this incarnation, or another restore of the same file, has served `offset`.
    pub fn is_current_offset(&self, offset: u64) -> bool {
        offset > 0 && offset >> 40 == self.kafka_offset() >> 40
    }

    /// Returns the offsets that were lost since the last `CONFIRM_KAFKA_RECOVERY`, in order.
    pub fn lost_offsets(&self) -> Vec<Range<u64>> {
        self.kafka().lost_offsets.to_vec()
    }

    /// Whether this quorum is known never to have sent metadata to the directory.
    pub fn has_never_served(&self, directory: DirectoryId) -> bool {
        let served = &self.kafka().served;
        !served.is_empty() && served.binary_search(&directory).is_err()
    }

    /// Whether the registered instance of a broker has lost a replica that a log ending at `offset`
    /// still gives it. An empty log gives it none.
    pub fn has_removal_after(&self, broker: BrokerId, offset: u64) -> bool {
        let stored = self.property(&Scope::Kafka, &removal_name(broker));
        let end = stored.and_then(|end| end.parse::<u64>().ok());
        offset > 0 && end.is_some_and(|end| offset < end)
    }
}
