//! Where in the Kafka log each broker last lost a replica.
//!
//! A running broker stops a replica only if it reads the record that removes it. In a snapshot, every
//! partition looks new to it, so it keeps the replica, and even goes on leading it. It does notice a
//! deleted topic. A starting broker compares all its logs with the metadata instead.

use std::collections::BTreeSet;

use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::ids::{BrokerId, FeatureLevel};
use crate::rows::kafka::properties::removal_name;
use crate::rows::scope::Scope;

/// Returns the Kafka brokers that lose a replica through `changes`, which `image` does not have yet.
pub(crate) fn losers(image: &Image, is_adoption: bool, changes: &[Change]) -> BTreeSet<BrokerId> {
    let mut losers = BTreeSet::new();
    if !are_recorded(image) {
        return losers;
    }
    for change in changes {
        if let Change::PutPartition(new) = change
            && let Some(old) = image.partition(new.topic_id, new.partition_id)
        {
            losers.extend(old.replicas.iter().filter(|id| !new.replicas.contains(id)));
        }
    }
    // Adopted replicas come from the history that the unchecked brokers have followed.
    if is_adoption {
        losers.retain(|id| !image.is_unchecked(*id));
    }
    losers
}

/// Returns the changes that record an entry which ends at `end`. `image` already has the entry.
pub(crate) fn record(image: &Image, losers: &BTreeSet<BrokerId>, end: u64) -> Vec<Change> {
    let registered = losers.iter().filter_map(|id| image.broker(*id));
    registered
        .filter(|broker| broker.kafka.is_some())
        .map(|broker| Change::put(Scope::Kafka, &removal_name(broker.id), end.to_string()))
        .collect()
}

/// Returns the changes that forget the registrations which `changes` replace or delete.
pub(crate) fn forget(image: &Image, changes: &[Change]) -> Vec<Change> {
    let ended = changes.iter().filter_map(|change| match change {
        Change::PutBroker(new) => (image.broker(new.id)?.epoch != new.epoch).then_some(new.id),
        Change::DeleteBroker(id) => Some(*id),
        _ => None,
    });
    ended
        .map(removal_name)
        .filter(|name| image.property(&Scope::Kafka, name).is_some())
        .map(|name| Change::DeleteProperty(Scope::Kafka.key(&name)))
        .collect()
}

fn are_recorded(image: &Image) -> bool {
    image.serves_kafka() && image.feature_level() >= FeatureLevel::REMOVAL_OFFSETS
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Command;
    use crate::fixtures::{
        Cluster, assigned, brokers, confirm_removal, delete, reassign, restart_kafka_broker,
        serving, serving_at,
    };
    use crate::{
        AdoptReplicas, AdoptedPartition, LogIndex, UnregisterBroker, start_new_history_at,
    };

    const BROKER: BrokerId = BrokerId(1);

    /// Moves a partition off broker 1, and returns the end offset from before the move.
    fn move_away(cluster: &mut Cluster) -> u64 {
        cluster.expect(assigned("orders", &[&[1, 2, 3]]));
        let before = cluster.image.kafka_offset();
        cluster.fence(1);
        cluster.expect(reassign("orders", 0, &[2, 3]));
        cluster.expect(confirm_removal(&cluster.image, "orders"));
        assert_eq!(cluster.partition("orders", 0).replicas, brokers(&[2, 3]));
        before
    }

    #[test]
    fn removal_concerns_only_the_logs_of_its_broker_that_lack_part_of_its_entry() {
        let mut cluster = serving(3);
        let before = move_away(&mut cluster);
        let (image, end) = (&cluster.image, cluster.image.kafka_offset());
        let missed =
            [0, before, end - 1, end].map(|offset| image.has_removal_after(BROKER, offset));
        assert_eq!(missed, [false, true, true, false]);
        assert!(!image.has_removal_after(BrokerId(2), before));
    }

    #[test]
    fn removal_is_forgotten_when_the_broker_restarts_but_not_when_it_is_unfenced() {
        let mut cluster = serving(3);
        let before = move_away(&mut cluster);
        cluster.unfence(1);
        cluster.fence(1);
        assert!(cluster.image.has_removal_after(BROKER, before));
        cluster.expect(restart_kafka_broker(&cluster.image, 1));
        assert!(!cluster.image.has_removal_after(BROKER, before));
    }

    #[test]
    fn removal_is_forgotten_when_the_broker_is_unregistered() {
        let mut cluster = serving(3);
        let before = move_away(&mut cluster);
        let broker_id = BROKER;
        cluster.expect(Command::UnregisterBroker(UnregisterBroker { broker_id }));
        assert!(!cluster.image.has_removal_after(BROKER, before));
    }

    #[test]
    fn restore_keeps_the_removals_and_adopting_replicas_adds_none() {
        let mut cluster = serving(3);
        let before = move_away(&mut cluster);
        let lost = cluster.image.kafka_offset() + 5;
        start_new_history_at(&mut cluster.image, LogIndex(1 << 32)).unwrap();
        assert!(cluster.image.has_removal_after(BROKER, before));
        assert!(!cluster.image.has_removal_after(BROKER, lost));

        let mut adopted = AdoptedPartition::of(&cluster.partition("orders", 0)).unwrap();
        adopted.leader = BrokerId(3);
        (adopted.replicas, adopted.complete) = (vec![adopted.leader], vec![adopted.leader]);
        cluster.expect(Command::AdoptReplicas(AdoptReplicas {
            offset: lost,
            accepts_older: true,
            partitions: vec![adopted],
            stale_brokers: Vec::new(),
        }));
        assert_eq!(cluster.partition("orders", 0).replicas, [BrokerId(3)]);
        assert!(!cluster.image.has_removal_after(BrokerId(2), lost));
    }

    #[test]
    fn deleted_topic_and_shrunken_isr_are_no_removals() {
        let mut cluster = serving(3);
        cluster.expect(assigned("orders", &[&[1, 2, 3]]));
        let before = cluster.image.kafka_offset();
        cluster.fence(1);
        cluster.expect(delete("orders"));
        assert!(!cluster.image.has_removal_after(BROKER, before));
    }

    #[test]
    fn removal_is_not_recorded_at_level_10() {
        let mut cluster = serving_at(FeatureLevel(10), 3);
        let before = move_away(&mut cluster);
        assert!(!cluster.image.has_removal_after(BROKER, before));
    }
}
