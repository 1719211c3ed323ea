//! Finds the replicas that any throttle slows down whenever they are out of sync.

use super::{LISTS, Pairs, Side, has_lists, parse_list};
use crate::ids::BrokerId;
use crate::image::Image;
use crate::partition::Partition;
use crate::topic::Topic;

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
        let is_listed = |(side, id): &(Side, BrokerId)| {
            let list = self.lists[*side as usize].as_ref();
            list.is_none_or(|it| it.contains(&(row.partition_id.0, id.0)))
        };
        [(Side::Leader, leader), (Side::Follower, follower)]
            .into_iter()
            .filter(is_listed)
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
}
