//! Counts of ISR changes and unclean elections, for metrics. They are neither stored nor hashed.

use super::Image;
use crate::rows::partition::Partition;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct IsrChanges {
    shrinks: u64,
    expands: u64,
}

impl IsrChanges {
    pub(super) fn record(&mut self, old: &Partition, new: &Partition) {
        // A replica that a reassignment removes has not fallen behind.
        for id in &new.replicas {
            let (before, after) = (old.is_in_sync(*id), new.is_in_sync(*id));
            self.shrinks += u64::from(before && !after);
            self.expands += u64::from(after && !before);
        }
    }
}

impl Image {
    /// Returns the number of unclean elections since this image was loaded.
    pub fn unclean_elections(&self) -> u64 {
        self.unclean_elections
    }

    /// Returns how often a replica has dropped out of its ISR since this image was loaded.
    pub fn isr_shrinks(&self) -> u64 {
        self.isr_changes.shrinks
    }

    /// Returns how often a replica has joined its ISR since this image was loaded.
    pub fn isr_expands(&self) -> u64 {
        self.isr_changes.expands
    }
}
