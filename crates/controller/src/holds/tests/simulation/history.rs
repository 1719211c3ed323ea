//! What a quorum has really written and served. The checks use this instead of the image's own lists.

use std::collections::BTreeSet;

use dmq_metadata::{BrokerId, DirectoryId, FeatureLevel, Image};

/// The end of an entry's records. Two histories can have the same offset, but never the same ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Mark {
    pub(super) offset: u64,
    pub(super) id: u64,
}

/// How a broker's log relates to a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lineage {
    /// The history has all its records.
    Own,
    /// It goes beyond the point at which a restore cut the history off.
    Lost,
    /// The same, but an administrator has confirmed that loss.
    Confirmed,
    Foreign,
}

/// A backup is a copy of this.
#[derive(Clone, Debug)]
pub(super) struct History {
    pub(super) image: Image,
    pub(super) marks: Vec<Mark>,
    /// The incarnation in which a recovery was last confirmed.
    pub(super) confirmed_in: u64,
    /// The directories whose fetches any incarnation has accepted.
    pub(super) admitted: BTreeSet<DirectoryId>,
    /// The IDs that this incarnation started with, and whose fetches it has never accepted.
    pub(super) unmet: BTreeSet<BrokerId>,
    /// The foreign logs that a leader has held, and has had the chance to store.
    pub(super) exposed: BTreeSet<DirectoryId>,
}

pub(super) fn incarnation_of(offset: u64) -> u64 {
    offset >> 40
}

impl History {
    pub(super) fn new(image: Image) -> Self {
        Self {
            image,
            marks: Vec::new(),
            confirmed_in: 0,
            admitted: BTreeSet::new(),
            unmet: BTreeSet::new(),
            exposed: BTreeSet::new(),
        }
    }

    pub(super) fn incarnation(&self) -> u64 {
        incarnation_of(self.image.kafka_offset())
    }

    /// `end` is `None` for an empty log.
    pub(super) fn lineage(&self, end: Option<Mark>) -> Lineage {
        let Some(end) = end.filter(|end| !self.marks.contains(end)) else {
            return Lineage::Own;
        };
        let incarnation = incarnation_of(end.offset);
        let covers =
            |mark: &Mark| incarnation_of(mark.offset) == incarnation && mark.offset >= end.offset;
        if incarnation >= self.incarnation() || self.marks.iter().any(covers) {
            Lineage::Foreign
        } else if incarnation < self.confirmed_in {
            Lineage::Confirmed
        } else {
            Lineage::Lost
        }
    }

    /// Whether a fetch shows that a foreign log is foreign. The manual lists the other cases as known
    /// limitations.
    pub(super) fn can_recognise(&self, id: BrokerId, directory: DirectoryId, offset: u64) -> bool {
        let lists_directories = self.image.feature_level() >= FeatureLevel::MIN;
        let is_unknown =
            self.unmet.contains(&id) || (lists_directories && !self.admitted.contains(&directory));
        offset > self.image.kafka_offset()
            || (is_unknown && incarnation_of(offset) == self.incarnation())
    }
}
