//! Sorts the brokers' copies of the metadata log into the histories that they belong to.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use dmq_metadata::BrokerId;

use crate::Error;
use crate::directory::{Directory, End};

/// The valid part of a broker's metadata log.
pub(super) struct LogCopy {
    pub(super) directory: Directory,
    pub(super) end: End,
}

/// Copies of which each is a prefix of the newest.
pub(super) struct History {
    pub(super) newest: LogCopy,
    /// The longest comes first.
    pub(super) others: Vec<LogCopy>,
}

impl LogCopy {
    pub(super) fn of(mut directory: Directory) -> Result<Self, Error> {
        let end = directory.cut_at_damage()?;
        Ok(Self { directory, end })
    }

    pub(super) fn broker(&self) -> BrokerId {
        BrokerId(self.directory.meta.node_id)
    }

    pub(super) fn end_offset(&self) -> u64 {
        self.end.position.end_offset
    }

    pub(super) fn generation(&self) -> u64 {
        self.end_offset() >> 40
    }

    /// Returns the positions in `others` of the copies that end in a batch that this one contradicts.
    fn contradicts(&self, others: &[Self]) -> Result<BTreeSet<usize>, Error> {
        let last = others.iter().enumerate();
        let last = last.filter_map(|(position, other)| Some((position, other.end.last_batch?)));
        let last: BTreeMap<_, _> = last.map(|(at, id)| ((id.base_offset, at), id)).collect();
        let mut found = BTreeSet::new();
        if !last.is_empty() {
            self.directory.scan(|own| {
                let within = last.range((own.base_offset, 0)..(own.end_offset, 0));
                found.extend(within.filter(|(_, id)| **id != own).map(|((_, at), _)| *at));
            })?;
        }
        Ok(found)
    }
}

impl History {
    /// Groups copies that are not empty. The history with the highest offset comes first.
    pub(super) fn group(mut copies: Vec<LogCopy>) -> Result<Vec<Self>, Error> {
        copies.sort_by_key(|copy| (Reverse(copy.end_offset()), copy.broker()));
        let mut histories = Vec::new();
        while !copies.is_empty() {
            let newest = copies.remove(0);
            let contradicted = newest.contradicts(&copies)?;
            let (mut others, mut left) = (Vec::new(), Vec::new());
            for (position, copy) in copies.into_iter().enumerate() {
                if copy.generation() == newest.generation() && !contradicted.contains(&position) {
                    others.push(copy);
                } else {
                    left.push(copy);
                }
            }
            histories.push(Self { newest, others });
            copies = left;
        }
        Ok(histories)
    }

    pub(super) fn copies(&self) -> impl Iterator<Item = &LogCopy> {
        std::iter::once(&self.newest).chain(&self.others)
    }

    pub(super) fn brokers(&self) -> Vec<BrokerId> {
        let brokers: BTreeSet<BrokerId> = self.copies().map(LogCopy::broker).collect();
        brokers.into_iter().collect()
    }
}
