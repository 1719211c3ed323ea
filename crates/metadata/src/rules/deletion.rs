//! Delayed deletion.
//!
//! Brokers discard a topic's logs as soon as its record is removed, and also if it changes its name or
//! loses its partitions. A deleted topic therefore stays in their metadata until it is purged. Its
//! partitions have no leader, which stops every client whatever its ACLs, and brokers receive configs
//! under which nothing expires. Eligible replicas are tracked as in any other outage.

use std::iter::once;
use std::sync::Arc;

use super::election::{LeaderAndIsr, elect, revise, successor, with_leader_and_isr};
use super::kept_leaders;
use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::ids::LogTime;
use crate::rows::partition::Partition;
use crate::rows::topic::{DELETION_DELAY_MAX_MS, Deletion, Topic};

/// The longest that retention stays suspended after an undelete.
const GRACE_MAX_MS: u64 = 3_600_000;
const COMPACTION_LAG: &str = "min.compaction.lag.ms";
const FOREVER: &str = "9223372036854775807";
/// Tells a rebuild that the lag is ours. Users set [`FOREVER`] themselves, to suspend compaction.
const MARKED_FOREVER: &str = "9223372036854775806";

/// Returns the changes that hide a topic for `delay_ms`.
pub(crate) fn delay(image: &Image, topic: &Topic, delay_ms: u64) -> Vec<Change> {
    let hidden = image.partitions_of(topic.id).filter_map(|old| {
        let row = Partition {
            leader: kept_leaders::leader_of(image, old),
            ..Partition::clone(old)
        };
        let offline = elect(image, &row, |_| false);
        successor(image, old, with_leader_and_isr(image, &row, offline))
    });
    let row = put(topic, Some(period(image, delay_ms, false)));
    once(row).chain(hidden.map(Change::PutPartition)).collect()
}

/// Returns the row of a topic that is undeleted.
///
/// Its records have aged while nobody could read them, so its consumers get a grace period. That is
/// no longer than the retention, so the topic at most doubles in size.
pub(crate) fn undo(image: &Image, topic: &Topic, deletion: Deletion) -> Change {
    // After a restore or a rebuild, which set the longest delay, the log has missed some of the time.
    let hidden_ms = if deletion.left_ms(deletion.starts_at) >= DELETION_DELAY_MAX_MS {
        u64::MAX
    } else {
        image.log_time().0.saturating_sub(deletion.starts_at.0)
    };
    let retention = image.topic_setting(topic, "retention.ms");
    let retention_ms = retention.and_then(|value| value.parse().ok());
    let grace_ms = hidden_ms.min(retention_ms.unwrap_or(u64::MAX));
    put(topic, Some(period(image, grace_ms.min(GRACE_MAX_MS), true)))
}

/// Elects the leaders of a topic that `image` has just undeleted. Every partition is written, so that
/// those who follow the changes see the whole topic again.
pub(crate) fn reopen(image: &Image, topic: &Topic) -> impl Iterator<Item = Change> {
    image.partitions_of(topic.id).map(|old| {
        let row = revise(image, old, returning_leader(image, old));
        Change::PutPartition(row.unwrap_or_else(|| Arc::clone(old)))
    })
}

/// Prefers the last leader, because only it has the last records that were written with `acks=1`.
fn returning_leader(image: &Image, partition: &Partition) -> LeaderAndIsr {
    let last = partition.last_known_leader();
    let last = last.filter(|id| partition.has_committed_records(*id) && image.is_active(*id));
    last.map(|last| elect(image, partition, |id| id == last))
        .filter(|elected| elected.leader.is_some())
        .unwrap_or_else(|| elect(image, partition, |id| image.is_running(id)))
}

/// Returns the changes that remove a topic for good.
pub(crate) fn purge(image: &Image, topic: &Topic) -> Vec<Change> {
    let mut changes = vec![
        Change::DeletePartitions(topic.id),
        Change::DeleteTopic(topic.id),
    ];
    let groups = image.groups_of(&topic.name);
    changes.extend(groups.map(|group| Change::DeleteGroup(group.id())));
    changes
}

/// Returns the changes that follow the end of a delay or a grace period.
pub(crate) fn expire(image: &Image, topic: &Topic) -> Vec<Change> {
    if topic.is_deleted() {
        purge(image, topic)
    } else {
        vec![put(topic, None)]
    }
}

/// Gives every deleted topic the longest delay, because the history that a restore or a recovery has
/// lost may have undeleted it.
pub(crate) fn postpone_all(image: &Image) -> Vec<Change> {
    let ends_at = period(image, DELETION_DELAY_MAX_MS, false).ends_at;
    let postponed = |topic: &Arc<Topic>| {
        let deletion = topic.deletion.map(|old| Deletion { ends_at, ..old });
        put(topic, deletion)
    };
    image.deleted_topics().map(postponed).collect()
}

/// Returns the configs that brokers receive in place of the topic's own.
pub(crate) fn overrides(topic: &Topic) -> &'static [(&'static str, &'static str)] {
    const ALL: [(&str, &str); 4] = [
        ("max.compaction.lag.ms", FOREVER),
        (COMPACTION_LAG, MARKED_FOREVER),
        ("retention.ms", "-1"),
        ("retention.bytes", "-1"),
    ];
    match topic.deletion {
        None => &[],
        // It grows again, so its size limit must hold.
        Some(deletion) if deletion.is_undone => &ALL[..3],
        Some(_) => &ALL,
    }
}

/// Whether a topic that was rebuilt from a broker's metadata has the [`overrides`] as its own configs.
pub fn has_configs_of_deletion(topic: &Topic) -> bool {
    topic.configs.own(COMPACTION_LAG) == Some(MARKED_FOREVER)
}

/// Returns the row of a topic that was rebuilt with those configs. It is deleted again if it has no
/// leader, because nothing else would elect one. `backed_up` may have its real configs.
pub(crate) fn rebuilt(image: &Image, topic: &Topic, backed_up: Option<&Topic>) -> Change {
    let is_deleted = topic.configs.own("retention.bytes") == Some("-1")
        && image
            .partitions_of(topic.id)
            .all(|row| row.leader.is_none());
    let length_ms = if is_deleted {
        DELETION_DELAY_MAX_MS
    } else {
        GRACE_MAX_MS
    };
    let mut row = topic.clone();
    row.deletion = Some(period(image, length_ms, !is_deleted));
    // An earlier backup may have a shorter retention than the topic last had.
    if let Some(old) = backed_up.filter(|old| old.deletion.is_some()) {
        for (name, _) in overrides(&row) {
            row.configs
                .put(name, old.configs.own(name).map(str::to_owned));
        }
    }
    Change::PutTopic(Arc::new(row))
}

fn period(image: &Image, length_ms: u64, is_undone: bool) -> Deletion {
    let now = image.log_time();
    Deletion {
        starts_at: now,
        ends_at: LogTime(now.0.saturating_add(length_ms)),
        is_undone,
    }
}

fn put(topic: &Topic, deletion: Option<Deletion>) -> Change {
    Change::PutTopic(Arc::new(Topic {
        deletion,
        ..topic.clone()
    }))
}
