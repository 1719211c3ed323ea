//! `FIND_OR_CREATE_GROUP` and `DELETE_GROUP` manage the Java client's consumer groups.

use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use super::body::Body;
use super::decision::{Context, Decision};
use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::group::{Group, group_id};
use crate::rows::ids::{BrokerId, WallTime};
use crate::rows::names::{AppId, TopicName};
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::reply::Reply;
use crate::rows::wire::wire_struct;
#[cfg(test)]
use crate::tests::{fixtures, generators};

/// The maximum number of groups. The limit exists because fencing or unfencing a broker scans all
/// of them.
const GROUPS_MAX: usize = 100_000;

/// A request for an application's consumer group on a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FindOrCreateGroup {
    /// The topic does not need to exist.
    pub topic: TopicName,
    pub app: AppId,
}

/// A request to delete a consumer group. It succeeds even if the group does not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteGroup {
    pub id: String,
    /// If set, must match the group's coordinator.
    pub leader: Option<BrokerId>,
}

impl Body for FindOrCreateGroup {
    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let (topic, app) = (
            fixtures::topic_name("orders"),
            AppId::parse("billing").ok()?,
        );
        let group = Group {
            topic: topic.clone(),
            app: app.clone(),
            leader: BrokerId(3),
            created_at: WallTime(4),
            modified_at: WallTime(5),
        };
        Some((Self { topic, app }, Reply::GroupFound(Arc::new(group))))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        let app = AppId::parse(generators::one_of(rng, &["x", "y"])).ok()?;
        Some(Self {
            topic: fixtures::topic_name("a"),
            app,
        })
    }
}

impl Body for DeleteGroup {
    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let (id, leader) = ("G_orders_billing".to_owned(), Some(BrokerId(0)));
        Some((Self { id, leader }, Reply::GroupDeleted(true)))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        let leader = rng.once_in(2).then(|| BrokerId(rng.scaled(6)));
        Some(Self {
            id: "G_a_x".to_owned(),
            leader,
        })
    }
}

impl FindOrCreateGroup {
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let (image, id) = (context.image, group_id(&self.topic, self.app.as_str()));
        let reject = |code, rule: &str| Err(Rejection::new(code, "groupId", &id, rule));
        let Some(leader) = choose_leader(&id, &image.active_brokers()) else {
            return reject(
                RejectionCode::EligibleLeadersNotAvailable,
                "no broker is online",
            );
        };
        match image.group(&id) {
            Some(group) if group.topic == self.topic => Ok(Decision::new(
                Reply::GroupFound(Arc::clone(group)),
                Vec::new(),
            )),
            Some(group) => reject(
                RejectionCode::InvalidRequest,
                &format!("the ID is already used by a group of topic {}", group.topic),
            ),
            None if image.counts().groups >= GROUPS_MAX => reject(
                RejectionCode::InvalidRequest,
                &format!("the cluster has reached its limit of {GROUPS_MAX} groups"),
            ),
            None => {
                let group = Arc::new(Group {
                    topic: self.topic.clone(),
                    app: self.app.clone(),
                    leader,
                    created_at: context.wall_clock,
                    modified_at: context.wall_clock,
                });
                Ok(Decision::new(
                    Reply::GroupFound(Arc::clone(&group)),
                    vec![Change::PutGroup(group)],
                ))
            }
        }
    }
}

impl DeleteGroup {
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let Some(group) = context.image.group(&self.id) else {
            return Ok(Decision::new(Reply::GroupDeleted(false), Vec::new()));
        };
        if let Some(broker) = self.leader.filter(|broker| *broker != group.leader) {
            let rule = format!("the group's coordinator is broker {}", group.leader);
            return Err(Rejection::new(
                RejectionCode::InvalidRequest,
                "brokerId",
                broker,
                &rule,
            ));
        }
        Ok(Decision::new(
            Reply::GroupDeleted(true),
            vec![Change::DeleteGroup(self.id.clone())],
        ))
    }
}

wire_struct! { FindOrCreateGroup = FindOrCreateGroup { topic, app } }
wire_struct! { DeleteGroup = DeleteGroup { id, leader } }

/// Picks an active broker by hashing the group ID, which spreads groups across the brokers.
fn choose_leader(id: &str, active: &[BrokerId]) -> Option<BrokerId> {
    let position = xxh3_64(id.as_bytes()).checked_rem(active.len() as u64)?;
    active.get(usize::try_from(position).ok()?).copied()
}

/// Moves groups from inactive brokers to those in `active`, which must be sorted. Does nothing if
/// no broker is active.
pub(super) fn move_to_active(image: &Image, active: &[BrokerId], now: WallTime) -> Vec<Change> {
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
