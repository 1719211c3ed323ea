//! The row of a consumer group of the Java client, and the choice of its broker.

use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use crate::changes::Change;
use crate::ids::{BrokerId, WallTime};
use crate::image::Image;
use crate::names::{AppId, TopicName};
use crate::wire::wire_struct;

/// The consumers of one application on one topic. Their broker keeps members and offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    /// The topic. It need not exist.
    pub topic: TopicName,
    /// The application.
    pub app: AppId,
    /// The broker that coordinates the group.
    pub leader: BrokerId,
    /// Time of the creation, shown to people.
    pub created_at: WallTime,
    /// Time of the last change that a client caused, shown to people.
    pub modified_at: WallTime,
}

wire_struct! { Group = Group { topic, app, leader, created_at, modified_at } }

impl Group {
    /// The key of this row. The Java client builds the same text.
    pub fn id(&self) -> String {
        group_id(&self.topic, self.app.as_str())
    }
}

/// `G_<topic>_<app>`.
pub(crate) fn group_id(topic: &TopicName, app: &str) -> String {
    format!("G_{topic}_{app}")
}

/// One of the active brokers. The hash spreads the groups.
pub(crate) fn choose_leader(id: &str, active: &[BrokerId]) -> Option<BrokerId> {
    let position = xxh3_64(id.as_bytes()).checked_rem(active.len() as u64)?;
    active.get(usize::try_from(position).ok()?).copied()
}

/// Moves the groups of all other brokers to the active ones, which are sorted. Without an active broker the groups stay.
pub(crate) fn move_to_active(image: &Image, active: &[BrokerId], now: WallTime) -> Vec<Change> {
    let moved = |group: &Arc<Group>| {
        let row = Group {
            leader: choose_leader(&group.id(), active)?,
            modified_at: group.modified_at.max(now),
            ..Group::clone(group)
        };
        Some(Change::PutGroup(Arc::new(row)))
    };
    let is_lost = |group: &&Arc<Group>| active.binary_search(&group.leader).is_err();
    image.groups().filter(is_lost).filter_map(moved).collect()
}
