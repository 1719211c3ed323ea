//! The row of a consumer group of the Java client.

use crate::ids::{BrokerId, WallTime};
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
