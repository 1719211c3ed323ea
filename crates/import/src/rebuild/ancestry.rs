//! Tells a copy that is only behind a later generation from one that has changes of its own.
//!
//! A broker drops its log when it follows a new generation, so the logs never overlap, and only the
//! states can be compared. In doubt, the copy counts as another history, and the user chooses.

use std::collections::BTreeSet;

use dmq_metadata::{BrokerId, Image, Partition, Scope, Topic};

use crate::Losses;

/// Whether `newer` has all that `brokers` know, which is `older`. The partition epochs of both must
/// have been raised to the same generation.
pub(super) fn is_ancestor(older: &Image, brokers: &[BrokerId], newer: &Image) -> bool {
    let has_brokers = older.brokers().all(|old| {
        newer
            .broker(old.id)
            .is_some_and(|new| new.epoch >= old.epoch)
    });
    let has_partitions = older.partitions().all(|old| {
        let new = newer.partition(old.topic_id, old.partition_id);
        new.is_some_and(|new| succeeds(new, old))
    });
    // Settings have no epochs. A hold stops fencing, so if these brokers are fenced, the cluster has
    // gone on without them, and its settings are those in use.
    let is_fenced = |id: &BrokerId| newer.broker(*id).is_some_and(|it| it.fenced);
    has_brokers
        && has_partitions
        && (brokers.iter().all(is_fenced) || has_same_settings(older, newer))
        && !Losses::between(older, newer).shortens_retention()
}

fn succeeds(new: &Partition, old: &Partition) -> bool {
    if new.partition_epoch == old.partition_epoch {
        return (new.leader, &new.isr, &new.replicas) == (old.leader, &old.isr, &old.replicas);
    }
    // Higher epochs are not enough, because another history may have had more changes.
    let had_records = |id: &BrokerId| old.has_committed_records(*id);
    let keeps_records = match &new.leader {
        Some(leader) => had_records(leader),
        None => new
            .isr
            .iter()
            .chain(new.eligible_replicas())
            .all(had_records),
    };
    new.partition_epoch.0 > old.partition_epoch.0
        && new.leader_epoch.0 >= old.leader_epoch.0
        && keeps_records
}

fn has_same_settings(older: &Image, newer: &Image) -> bool {
    // The row of an ACL also has an index, which differs.
    let [old_rows, new_rows] = [older, newer].map(|image| {
        let rows = image.properties();
        rows.filter(|row| !matches!(row.scope, Scope::Kafka | Scope::Acls))
    });
    let [old_acls, new_acls] = [older, newer].map(|image| image.acls().collect::<BTreeSet<_>>());
    let has_configs = |old: &Topic| {
        newer
            .topic_by_id(old.id)
            .is_some_and(|new| new.configs == old.configs)
    };
    old_rows.eq(new_rows) && old_acls == new_acls && older.topics().all(|old| has_configs(old))
}
