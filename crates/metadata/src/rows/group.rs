//! Consumer groups created by the Java client.

use super::ids::{BrokerId, WallTime};
use super::names::{AppId, TopicName};
use super::wire::wire_struct;

/// One application's consumers of one topic. The coordinating broker stores the members and
/// offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    /// The topic does not need to exist.
    pub topic: TopicName,
    pub app: AppId,
    /// The broker that coordinates the group.
    pub leader: BrokerId,
    /// The creation time, for display only.
    pub created_at: WallTime,
    /// The time of the last change, for display only.
    pub modified_at: WallTime,
}

wire_struct! { Group = Group { topic, app, leader, created_at, modified_at } }

impl Group {
    /// Returns the group ID, in the same format that the Java client uses.
    pub fn id(&self) -> String {
        group_id(&self.topic, self.app.as_str())
    }
}

/// Formats a group ID as `G_<topic>_<app>`.
pub(crate) fn group_id(topic: &TopicName, app: &str) -> String {
    format!("G_{topic}_{app}")
}
