//! Fixtures for clusters that serve Kafka, and tests of offsets, recoveries and registrations.

use std::convert::Infallible;
use std::ops::Range;

use dmq_ids::Rng;

use crate::RejectionCode::{InvalidRegistration, InvalidRequest, UnsupportedVersion};
pub(crate) use crate::fixtures::{enable, kafka_broker, serving, serving_at, voters};
use crate::rows::kafka::{BATCH_RECORDS, Registration, Span, TopicEdit};
use crate::tests::fixtures::{
    Cluster, by_name, configure, create, create_topic, delete, feature, register, set,
};
use crate::{
    Batch, BrokerId, Command, ConfigAction, ConfirmKafkaRecovery, CreatePartitions, CreateTopic,
    DeleteTopic, DirectoryId, FeatureLevel, Image, LogIndex, Noop, Operation, Reply,
    SetKafkaVoters, TopicConfigs, UnregisterBroker, WallTime, snapshot, start_new_history_at,
};

/// The distance between the first offsets of consecutive incarnations.
const GAP: u64 = 1 << 40;

pub(crate) fn set_voters(nodes: &[u32]) -> Command {
    let voters = voters(nodes);
    Command::SetKafkaVoters(SetKafkaVoters { voters })
}

pub(crate) fn confirm() -> Command {
    Command::ConfirmKafkaRecovery(ConfirmKafkaRecovery)
}

/// Starts a new incarnation, as a forced recovery does.
pub(crate) fn recover(cluster: &mut Cluster) {
    let index = LogIndex(cluster.image.index().0 + (1 << 32));
    start_new_history_at(&mut cluster.image, index).unwrap();
}

/// Runs a command that must succeed, and returns its span.
fn span(cluster: &mut Cluster, command: Command) -> Option<Span> {
    let envelope = cluster.envelope(command);
    let start = cluster.image.kafka_offset();
    let applied = cluster.apply(&envelope);
    applied.outcome.unwrap();
    let span = applied.changes.kafka.map(|span| *span);
    let offsets = span.as_ref().map_or(start..start, |it| it.offsets.clone());
    assert_eq!(offsets, start..cluster.image.kafka_offset());
    span
}

/// Runs a command that must succeed, and returns its number of records.
pub(crate) fn records(cluster: &mut Cluster, command: Command) -> u64 {
    span(cluster, command).map_or(0, |span| span.offsets.end - span.offsets.start)
}

fn reloaded(image: &Image) -> Result<Image, snapshot::SnapshotError> {
    let mut reader = snapshot::Reader::new();
    let mut result = Ok(());
    let Ok(()) = snapshot::write(image, |piece| -> Result<(), Infallible> {
        result = result.clone().and_then(|()| reader.push(piece));
        Ok(())
    });
    result.and_then(|()| reader.finish())
}

fn edit(is_new: bool, configs: &[(&str, Option<&str>)]) -> TopicEdit {
    let configs = configs
        .iter()
        .map(|it| (it.0.to_owned(), it.1.map(str::to_owned)));
    TopicEdit {
        is_new,
        configs: configs.collect(),
    }
}

fn bounds(ranges: &[Range<u64>]) -> Vec<(u64, u64)> {
    ranges.iter().map(|it| (it.start, it.end)).collect()
}

#[test]
fn cluster_without_kafka_has_no_offsets() {
    let mut cluster = Cluster::with_brokers(1);
    for command in [create("a", 2, 1), Command::Noop(Noop)] {
        assert_eq!(span(&mut cluster, command), None);
    }
    recover(&mut cluster);
    assert_eq!(cluster.image.kafka_offset(), 0);
    assert_eq!(cluster.image.properties().count(), 0);
    cluster.expect_rejection(confirm(), InvalidRequest, "command");
}

#[test]
fn level_6_record_counts_are_stable() {
    let mut cluster = serving(2);
    let grow = Command::CreatePartitions(CreatePartitions {
        topic: by_name("a"),
        count: 5,
        assigned: None,
    });
    let unset = configure("brokers/1", ConfigAction::Delete, "num.io.threads", "");
    let broker_id = BrokerId(3);
    for (command, expected) in [
        (create("a", 3, 2), 1 + 3),
        (grow, 2),
        (set("a", "retention.ms", "5"), 1),
        (set("a", "retention.ms", "5"), 0),
        (Command::FenceBroker(cluster.session(2)), 1 + 5),
        (delete("a"), 1),
        (register(3), 1),
        (crate::tests::fixtures::cordon(3, true), 0),
        (Command::UnregisterBroker(UnregisterBroker { broker_id }), 1),
        (set("brokers/1", "num.io.threads", "4"), 1),
        (Command::AlterConfigs(unset), 1),
        (set("users/ann", "controller_mutation_rate", "7"), 0),
        (set_voters(&[1, 2]), 1),
        (Command::Noop(Noop), 1),
    ] {
        let found = records(&mut cluster, command.clone());
        assert_eq!(found, expected, "{command:?}");
    }
}

#[test]
fn entry_with_more_than_one_batch_counts_its_transaction_markers() {
    let mut cluster = serving(1);
    let batch = u32::try_from(BATCH_RECORDS).unwrap();
    assert_eq!(records(&mut cluster, create("a", batch - 1, 1)), 1_000);
    assert_eq!(records(&mut cluster, create("b", batch, 1)), 1_003);
}

#[test]
fn rejected_and_deduplicated_commands_have_no_records() {
    let mut cluster = serving(1);
    for (key, command) in [("a", create("a", 1, 1)), ("b", Command::Noop(Noop))] {
        let first = cluster.keyed(key, 1, command.clone());
        assert!(first.changes.kafka.is_some());
        assert_eq!(cluster.keyed(key, 1, command).changes.kafka, None);
    }
    let end = cluster.image.kafka_offset();
    let rejected = cluster.keyed("c", 1, create("a", 1, 1));
    assert!(rejected.outcome.is_err() && rejected.changes.kafka.is_none());
    assert_eq!(cluster.image.kafka_offset(), end);
}

#[test]
fn span_lists_the_config_differences_of_each_topic_row() {
    let mut cluster = serving(1);
    let configs = TopicConfigs::parse([("retention.ms", "5"), ("segment.ms", "6")]).unwrap();
    let first = CreateTopic {
        configs,
        ..create_topic("a", 1, 1)
    };
    let created = span(&mut cluster, Command::CreateTopic(first)).unwrap();
    let both = [("retention.ms", Some("5")), ("segment.ms", Some("6"))];
    assert_eq!(created.topics, [edit(true, &both)]);
    assert_eq!(created.offsets, 3..7);
    assert_eq!(created.timestamp, WallTime(1_700_000_000_000));
    let operations = vec![
        Operation::AlterConfigs(configure("a", ConfigAction::Delete, "segment.ms", "")),
        Operation::AlterConfigs(configure("a", ConfigAction::Set, "flush.ms", "7")),
        Operation::DeleteTopic(DeleteTopic::new(by_name("a"))),
        Operation::CreateTopic(create_topic("a", 1, 1)),
    ];
    let batch = span(&mut cluster, Command::Batch(Batch { operations })).unwrap();
    let changed = edit(false, &[("flush.ms", Some("7")), ("segment.ms", None)]);
    assert_eq!(batch.topics, [changed, edit(true, &[])]);
    assert_eq!(batch.offsets, 7..12);
}

#[test]
fn recovery_marks_the_skipped_offsets_as_lost_until_it_is_confirmed() {
    let mut cluster = serving(1);
    assert_eq!(cluster.image.kafka_offset(), 3);
    recover(&mut cluster);
    assert_eq!(cluster.image.kafka_offset(), GAP + 1);
    let lost = [0, 3, 4, GAP, GAP + 1].map(|offset| cluster.image.is_lost_offset(offset));
    assert_eq!(lost, [false, false, true, true, false]);
    cluster.expect(Command::Noop(Noop));
    recover(&mut cluster);
    let both = [(4, GAP + 1), (GAP + 3, 2 * GAP + 1)];
    assert_eq!(bounds(&cluster.image.lost_offsets()), both);
    for changed in [1, 0] {
        assert_eq!(cluster.expect(confirm()), Reply::KafkaUpdated(changed));
    }
    assert!(cluster.image.lost_offsets().is_empty());
    assert_eq!(cluster.image.kafka_offset(), 2 * GAP + 1);
}

#[test]
fn restore_loses_every_offset_of_the_incarnations_that_it_skips() {
    let mut cluster = serving(1);
    for _ in 0..3 {
        recover(&mut cluster);
    }
    assert_eq!(bounds(&cluster.image.lost_offsets()), [(4, 3 * GAP + 1)]);
}

#[test]
fn enabling_after_a_recovery_loses_all_earlier_offsets_but_0() {
    let mut cluster = Cluster::new();
    recover(&mut cluster);
    cluster.expect(enable());
    assert_eq!(cluster.image.kafka_offset(), GAP + 1);
    assert_eq!(bounds(&cluster.image.lost_offsets()), [(1, GAP + 1)]);
}

#[test]
fn snapshot_whose_offset_contradicts_its_rows_is_rejected() {
    for (mut cluster, offset) in [(serving(0), 0), (serving(0), u64::MAX), (Cluster::new(), 1)] {
        cluster.image.set_kafka_offset(offset);
        let error = reloaded(&cluster.image).unwrap_err().to_string();
        assert!(error.contains("Kafka offset"), "{error}");
    }
}

#[test]
fn kafka_registration_requires_a_cluster_that_serves_kafka() {
    let command = Command::RegisterBroker(kafka_broker(1));
    let mut earlier = Cluster::at_level(FeatureLevel(5));
    earlier.expect_rejection(command.clone(), UnsupportedVersion, "command");
    Cluster::new().expect_rejection(command.clone(), InvalidRegistration, "brokerId");
    let mut cluster = serving(0);
    let before = cluster.image.state_bytes();
    cluster.expect(command);
    assert_eq!(cluster.broker(1).kafka, kafka_broker(1).kafka);
    assert_eq!(cluster.image.state_bytes() - before, 352 + 64 + 5 * 64 + 16);
}

#[test]
fn invalid_kafka_registrations_are_rejected() {
    let mut cluster = serving(1);
    let mut check = |code, field: &str, spoil: &dyn Fn(&mut Registration)| {
        let mut broker = kafka_broker(2);
        spoil(broker.kafka.as_deref_mut().unwrap());
        cluster.expect_rejection(Command::RegisterBroker(broker), code, field);
    };
    // The IDs are reserved, taken by broker 1, and repeated.
    for id in [99, 1001, 1002] {
        check(InvalidRegistration, "logDirs", &|it| {
            it.directories.push(DirectoryId::from_u128(id));
        });
    }
    check(InvalidRegistration, "logDirs", &|it| it.directories.clear());
    check(InvalidRegistration, "features", &|it| it.features.clear());
    for (code, extra) in [
        (InvalidRegistration, feature("group.version", 0, 1)),
        (InvalidRegistration, feature("no spaces", 0, 1)),
        (InvalidRegistration, feature("x", 1, 0)),
        (InvalidRegistration, feature("x", -1, 0)),
        (UnsupportedVersion, feature("x", 1, 2)),
    ] {
        check(code, "features", &|it| it.features.push(extra.clone()));
    }
    check(UnsupportedVersion, "features", &|it| {
        it.features[0].max = 24;
    });
    check(UnsupportedVersion, "features", &|it| {
        it.features.truncate(4);
    });
}

#[test]
fn offsets_only_grow_and_survive_snapshots_in_random_histories() {
    let (mut spans, mut recoveries) = (0, 0);
    for seed in 0..20 {
        let mut rng = Rng::new(seed);
        let mut cluster = serving(5);
        // Every end offset that a broker of this history can have reached.
        let mut reached = vec![cluster.image.kafka_offset()];
        for _ in 0..100 {
            let start = cluster.image.kafka_offset();
            if rng.once_in(25) {
                cluster.expect(Command::Noop(Noop));
                reached.push(start + 1);
                recover(&mut cluster);
                assert!(cluster.image.is_lost_offset(start + 2), "seed {seed}");
                recoveries += 1;
            } else {
                let envelope = cluster.envelope(Command::draw(&mut rng).unwrap());
                let span = cluster.apply(&envelope).changes.kafka;
                spans += u32::from(span.is_some());
                let offsets = span.map_or(start..start, |span| span.offsets);
                assert_eq!(offsets, start..cluster.image.kafka_offset(), "seed {seed}");
            }
            reached.push(cluster.image.kafka_offset());
            if rng.once_in(10) {
                let loaded = reloaded(&cluster.image).unwrap();
                assert_eq!(loaded.kafka_offset(), cluster.image.kafka_offset());
                assert_eq!(loaded, cluster.image, "seed {seed}");
                cluster.image = loaded;
            }
        }
        assert!(reached.is_sorted(), "seed {seed}");
        let is_lost = |offset: &u64| cluster.image.is_lost_offset(*offset);
        assert!(!reached.iter().any(is_lost), "seed {seed}");
    }
    assert!(spans > 100 && recoveries > 20, "{spans} {recoveries}");
}

#[test]
fn divergence_hash_covers_the_end_offset_from_level_7() {
    for (level, is_covered) in [(6, false), (7, true)] {
        let mut cluster = Cluster::at_level(FeatureLevel(level));
        cluster.expect(enable());
        let mut shifted = cluster.image.clone();
        shifted.set_kafka_offset(cluster.image.kafka_offset() + 1);
        assert_eq!(shifted.state_hash(), cluster.image.state_hash());
        let differs = shifted.divergence_hash() != cluster.image.divergence_hash();
        assert_eq!(differs, is_covered);
    }
}
