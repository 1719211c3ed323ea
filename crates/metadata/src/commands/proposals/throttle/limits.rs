//! Finds the replicas that any throttle slows down whenever they are out of sync.

use std::collections::BTreeSet;

use super::{LISTS, Pairs, Side, has_lists, parse_list};
use crate::image::Image;
use crate::rows::ids::BrokerId;
use crate::rows::partition::Partition;
use crate::rows::topic::Topic;

/// The throttled replicas of one topic.
#[derive(Debug)]
pub struct Limits<'a> {
    image: &'a Image,
    pub topic: &'a Topic,
    /// The leaders and the followers. `None` stands for `*`.
    lists: [Option<Pairs>; 2],
}

impl<'a> Limits<'a> {
    /// Iterates over the topics that list any replica. This visits all topics.
    pub fn all(image: &'a Image) -> impl Iterator<Item = Self> {
        let topics = image.topics().filter(|it| has_lists(it));
        topics.map(move |topic| Self {
            image,
            topic,
            lists: LISTS.map(|name| {
                let list = topic.configs.own(name).unwrap_or_default();
                parse_list(&list.replace(char::is_whitespace, ""))
            }),
        })
    }

    /// Returns the bytes per second at which `follower` may catch up with `leader`, if limited.
    pub fn rate(&self, row: &Partition, leader: BrokerId, follower: BrokerId) -> Option<u64> {
        [(Side::Leader, leader), (Side::Follower, follower)]
            .into_iter()
            .filter(|(side, id)| self.lists(*side, row, *id))
            .filter_map(|(side, id)| side.rate(self.image, id))
            .min()
    }

    /// Whether the broker would be throttled on its way back into an ISR that it is in now.
    pub fn would_delay(&self, broker: BrokerId) -> bool {
        let rows = self.image.partitions_of(self.topic.id);
        rows.filter(|row| row.is_in_sync(broker)).any(|row| {
            let mut others = row.replicas.iter().filter(|id| **id != broker);
            others.any(|leader| self.rate(row, *leader, broker).is_some())
        })
    }

    /// Whether rates on the brokers would apply to a replica that no move is adding.
    pub(super) fn lists_existing_replica(&self, brokers: &BTreeSet<BrokerId>) -> bool {
        let rows = self.image.partitions_of(self.topic.id);
        rows.filter(|row| row.original().len() > 1).any(|row| {
            let mut ids = row.original().iter().filter(|id| brokers.contains(id));
            ids.any(|id| self.lists(Side::Leader, row, *id) || self.lists(Side::Follower, row, *id))
        })
    }

    fn lists(&self, side: Side, row: &Partition, id: BrokerId) -> bool {
        let list = self.lists[side as usize].as_ref();
        list.is_none_or(|it| it.contains(&(row.partition_id.0, id.0)))
    }
}
