//! Works around KAFKA-20774, by which a broker drops SCRAM credentials from its image.
//!
//! A broker applies many records as one delta, in no particular order. If a deletion leaves a
//! mechanism without users, the rest of that delta's credentials for the mechanism are lost. A running
//! broker still accepts those users, but it builds its logins from the image when it starts.
//!
//! All credentials are therefore repeated when such a broker registers, which is before it opens its
//! ports. They are sent as a transaction, because that starts a new delta each time that a broker
//! replays its log. One repetition thus serves until the next deletion.

use std::collections::BTreeSet;

use super::holds::put_list;
use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::ids::{BrokerId, FeatureLevel};
use crate::rows::kafka::holds::parse_brokers;
use crate::rows::kafka::properties::INTACT;
use crate::rows::scope::Scope;

/// What an entry does about the fault.
#[derive(Default)]
pub(crate) struct Repair {
    /// The rows whose records are repeated. They are not written again.
    pub(crate) repeated: Vec<Change>,
    /// Updates [`INTACT`].
    pub(crate) change: Option<Change>,
}

/// Decides for an entry with `changes`, which `image` does not have yet.
pub(crate) fn repair(image: &Image, changes: &[Change]) -> Repair {
    if image.feature_level() < FeatureLevel::REPEATED_CREDENTIALS
        || image.kafka().credentials.values().next().is_none()
    {
        return Repair::default();
    }
    if changes.iter().any(deletes_credential) {
        return Repair {
            repeated: Vec::new(),
            change: distrust_all(image),
        };
    }
    let starting = changes.iter().filter_map(|change| started(image, change));
    let starting: Vec<BrokerId> = starting.collect();
    if starting.is_empty() {
        return Repair::default();
    }
    let stored = image.property(&Scope::Kafka, INTACT);
    let intact = stored.and_then(parse_brokers).unwrap_or_default();
    if starting.iter().all(|id| intact.contains(id)) {
        return Repair::default();
    }
    let served = image
        .brokers()
        .filter(|broker| !broker.fenced || intact.contains(&broker.id));
    let served: BTreeSet<BrokerId> = served.map(|broker| broker.id).chain(starting).collect();
    let rows = image.kafka().credentials.rows().cloned();
    Repair {
        repeated: rows.map(Change::PutProperty).collect(),
        change: put_list(image, INTACT, served.iter().map(ToString::to_string)),
    }
}

/// Returns the change after which every broker needs a repetition, unless that is so already.
pub(crate) fn distrust_all(image: &Image) -> Option<Change> {
    put_list(image, INTACT, std::iter::empty())
}

fn deletes_credential(change: &Change) -> bool {
    matches!(change, Change::DeleteProperty(key) if key.scope == Scope::ScramCredentials)
}

/// Returns the Kafka broker that the change registers or unfences. Unfencing counts, because a
/// credential can be deleted while the broker is still catching up.
fn started(image: &Image, change: &Change) -> Option<BrokerId> {
    let Change::PutBroker(new) = change else {
        return None;
    };
    let old = image.broker(new.id);
    let starts = old.is_none_or(|old| old.epoch != new.epoch || (old.fenced && !new.fenced));
    (starts && new.kafka.is_some()).then_some(new.id)
}

#[cfg(test)]
mod tests {
    use crate::fixtures::{Cluster, restart_kafka_broker, serving, serving_at};
    use crate::tests::security::{alter_scram, credential};
    use crate::{Command, FeatureLevel, LogIndex, start_new_history_at};

    /// The records of the three remaining users, and the markers of their transaction.
    const REPETITION: u64 = 3 + 2;

    fn add_users_and_delete_one(cluster: &mut Cluster) {
        let users = ["app", "ann", "bob", "cy"].map(credential);
        cluster.expect(alter_scram(&users, &[]));
        cluster.expect(alter_scram(&[], &["app"]));
    }

    /// Returns how many records an entry has besides that of its broker.
    fn extra_records(cluster: &mut Cluster, command: Command) -> u64 {
        let start = cluster.image.kafka_offset();
        cluster.expect(command);
        cluster.image.kafka_offset() - start - 1
    }

    fn unfence(cluster: &mut Cluster, id: u32) -> u64 {
        extra_records(cluster, Command::UnfenceBroker(cluster.session(id)))
    }

    /// Returns the extra records of the registration and of the unfencing.
    fn restart(cluster: &mut Cluster, id: u32) -> [u64; 2] {
        cluster.fence(id);
        let registration = restart_kafka_broker(&cluster.image, id);
        [extra_records(cluster, registration), unfence(cluster, id)]
    }

    #[test]
    fn rolling_restart_repeats_the_credentials_once_after_each_deletion() {
        let mut cluster = serving(3);
        assert_eq!(restart(&mut cluster, 1), [0, 0]);
        for _ in 0..2 {
            add_users_and_delete_one(&mut cluster);
            assert_eq!(restart(&mut cluster, 1), [REPETITION, 0]);
            cluster.expect(alter_scram(&[credential("ann")], &[]));
            for id in [2, 3, 1] {
                assert_eq!(restart(&mut cluster, id), [0, 0]);
            }
        }
    }

    #[test]
    fn deletion_while_a_broker_starts_is_repaired_when_it_is_unfenced() {
        let mut cluster = serving(1);
        cluster.fence(1);
        cluster.expect(restart_kafka_broker(&cluster.image, 1));
        add_users_and_delete_one(&mut cluster);
        assert_eq!(unfence(&mut cluster, 1), REPETITION);
    }

    #[test]
    fn broker_that_may_skip_a_repetition_through_a_snapshot_gets_another() {
        let mut cluster = serving(2);
        cluster.fence(2);
        add_users_and_delete_one(&mut cluster);
        assert_eq!(restart(&mut cluster, 1), [REPETITION, 0]);
        assert_eq!(unfence(&mut cluster, 2), REPETITION);

        start_new_history_at(&mut cluster.image, LogIndex(1 << 32)).unwrap();
        assert_eq!(restart(&mut cluster, 1), [REPETITION, 0]);
    }

    #[test]
    fn deletion_at_level_10_is_repaired_only_from_level_11() {
        let mut cluster = serving_at(FeatureLevel(10), 1);
        add_users_and_delete_one(&mut cluster);
        assert_eq!(restart(&mut cluster, 1), [0, 0]);
        cluster.expect(Command::SetFeatureLevel(FeatureLevel(11)));
        assert_eq!(restart(&mut cluster, 1), [REPETITION, 0]);
    }
}
