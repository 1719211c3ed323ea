//! Tests for snapshot round trips and invalid snapshots.

use std::convert::Infallible;
use std::sync::Arc;

use dmq_ids::Rng;

use super::{Reader, SnapshotError, append_row, write};
use crate::events::Event;
use crate::kafka::{FeatureUpdate, MalformedRow};
use crate::tests::fixtures::{Cluster, create, register};
use crate::tests::generators::one_of;
use crate::tests::kafka::{confirm, serving, set_voters};
use crate::tests::security::{alter_acls, alter_scram, credential, drawn_acl, set_quota, user};
use crate::{
    Change, Command, DecodeError, Image, LogIndex, Partition, PartitionId, Property, Row, Scope,
    Topic, TopicId, UpdateKafkaFeatures, start_new_history_at,
};

fn cluster() -> Cluster {
    let mut cluster = Cluster::with_brokers(3);
    cluster.log_time = 5000;
    cluster.expect(create("orders", 20, 3));
    cluster.expect(create("a.b", 3, 1));
    cluster
        .keyed("k", 1, create("payments", 2, 2))
        .outcome
        .unwrap();
    cluster.fence(2);
    cluster.run(register(9)).unwrap();
    cluster
}

fn content(image: &Image) -> Vec<u8> {
    let mut bytes = Vec::new();
    let Ok(()) = write(image, |piece| -> Result<(), Infallible> {
        bytes.extend_from_slice(piece);
        Ok(())
    });
    bytes
}

fn read(pieces: &[&[u8]]) -> Result<Image, SnapshotError> {
    let mut reader = Reader::new();
    for piece in pieces {
        reader.push(piece)?;
    }
    reader.finish()
}

/// Returns the offset of each record, followed by the total length.
fn boundaries(bytes: &[u8]) -> Vec<usize> {
    let mut at = 0;
    let mut found = vec![0];
    while at < bytes.len() {
        let mut rest = &bytes[at..];
        let size = prost::encoding::decode_varint(&mut rest).unwrap();
        at = bytes.len() - rest.len() + usize::try_from(size).unwrap();
        found.push(at);
    }
    found
}

#[test]
fn round_trip_preserves_rows_hash_and_counts() {
    for image in [
        cluster().image,
        Cluster::empty().image,
        Cluster::new().image,
    ] {
        let back = read(&[&content(&image)]).unwrap();
        assert_eq!(back, image);
        assert_eq!(back.state_hash(), image.state_hash());
        assert_eq!(back.counts(), image.counts());
        assert_eq!(content(&back), content(&image));
    }
}

#[test]
fn loaded_image_behaves_like_the_original() {
    let mut cluster = cluster();
    let mut loaded = Cluster {
        image: read(&[&content(&cluster.image)]).unwrap(),
        ..cluster_at(&cluster)
    };
    for command in [create("later", 9, 2), create("a_b", 1, 1)] {
        assert_eq!(cluster.run(command.clone()), loaded.run(command));
    }
    assert_eq!(cluster.unfence(2), loaded.unfence(2));
    let again = |cluster: &mut Cluster| cluster.keyed("k", 1, create("payments", 2, 2));
    assert_eq!(again(&mut cluster), again(&mut loaded));
    assert_eq!(cluster.image, loaded.image);
    assert_eq!(cluster.image.state_hash(), loaded.image.state_hash());
}

fn cluster_at(cluster: &Cluster) -> Cluster {
    Cluster {
        log_time: cluster.log_time,
        ..Cluster::empty()
    }
}

#[test]
fn input_can_be_split_at_any_byte() {
    let image = cluster().image;
    let bytes = content(&image);
    for at in 0..=bytes.len() {
        let (left, right) = bytes.split_at(at);
        assert_eq!(
            read(&[left, right]).unwrap().state_hash(),
            image.state_hash()
        );
    }
    let single: Vec<&[u8]> = bytes.chunks(1).collect();
    assert_eq!(read(&single).unwrap(), image);
}

#[test]
fn truncation_is_detected_at_every_byte() {
    let bytes = content(&cluster().image);
    for length in 0..bytes.len() {
        let error = read(&[&bytes[..length]]).unwrap_err();
        assert!(
            matches!(error, SnapshotError::Truncated { .. }),
            "{length}: {error}"
        );
    }
}

#[test]
fn bit_flip_never_yields_different_rows() {
    let image = cluster().image;
    let bytes = content(&image);
    for at in 0..bytes.len() {
        for bit in [0, 3, 7] {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1 << bit;
            if let Ok(read) = read(&[&damaged]) {
                // Only the checksums of the file cover the message of an event.
                let is_same = |(read, written)| match (read, written) {
                    (Row::Event(read), Row::Event(written)) => {
                        let message = written.message.clone();
                        Event {
                            message,
                            ..read.clone()
                        } == *written
                    }
                    _ => read == written,
                };
                let same_rows = read.rows().count() == image.rows().count()
                    && read.rows().zip(image.rows()).all(is_same);
                assert!(
                    same_rows,
                    "flipping bit {bit} of byte {at} was not detected"
                );
            }
        }
    }
}

#[test]
fn reordered_missing_or_duplicate_records_are_rejected() {
    let bytes = content(&cluster().image);
    let at = boundaries(&bytes);
    let record = |number: usize| &bytes[at[number]..at[number + 1]];
    let last = at.len() - 2;
    let assert_rejected = |pieces: &[&[u8]]| {
        let error = read(pieces).unwrap_err();
        assert!(matches!(error, SnapshotError::Order { .. }), "{error}");
        error.to_string()
    };
    assert_rejected(&[record(1)]);
    assert_rejected(&[record(0), record(0)]);
    assert_rejected(&[record(0), record(2)]);
    assert_rejected(&[record(0), record(1), record(3), record(2)]);
    assert_rejected(&[record(0), record(1), record(2), record(2)]);
    assert_rejected(&[&bytes, record(last)]);
    for skipped in 1..last {
        let pieces = [&bytes[..at[skipped]], &bytes[at[skipped + 1]..]];
        assert_rejected(&pieces);
    }
    let message = assert_rejected(&[record(0), record(1), record(3), record(2)]);
    assert!(
        message.starts_with("snapshot record 3 at byte"),
        "{message}"
    );
}

#[test]
fn trailing_bytes_are_rejected() {
    let mut bytes = content(&cluster().image);
    bytes.push(5);
    let error = read(&[&bytes]).unwrap_err();
    assert!(matches!(error, SnapshotError::Truncated { .. }), "{error}");
}

#[test]
fn partitions_must_match_their_topics() {
    let cluster = cluster();
    let assert_rejected = |change: Change| {
        let mut image = cluster.image.clone();
        image.update(&[change]).unwrap();
        let error = read(&[&content(&image)]).unwrap_err();
        assert!(matches!(error, SnapshotError::Order { .. }), "{error}");
    };
    let topic = cluster.topic("orders");
    let partition = cluster.partition("orders", 19);
    let moved = |topic_id, id| Partition {
        topic_id,
        partition_id: PartitionId(id),
        ..Partition::clone(&partition)
    };
    assert_rejected(Change::PutPartition(Arc::new(moved(topic.id, 20))));
    assert_rejected(Change::PutPartition(Arc::new(moved(TopicId::default(), 0))));
    assert_rejected(Change::DeletePartitions(topic.id));
    let larger = Topic {
        partition_count: 21,
        ..Topic::clone(&topic)
    };
    assert_rejected(Change::PutTopic(Arc::new(larger)));
}

#[test]
fn extra_partition_does_not_mask_a_missing_one() {
    let cluster = cluster();
    let mut image = cluster.image.clone();
    let topic = cluster.topic("a.b");
    let row = Partition {
        partition_id: PartitionId(3),
        ..Partition::clone(&cluster.partition("a.b", 2))
    };
    image.update(&[Change::DeletePartitions(topic.id)]).unwrap();
    for id in [0, 1] {
        image.put_partition(&cluster.partition("a.b", id));
    }
    image.put_partition(&Arc::new(row));
    let error = read(&[&content(&image)]).unwrap_err();
    assert!(error.to_string().contains("is out of range"), "{error}");
}

/// One or more rows of each kind that do not parse. Every value that could be secret has `c0ffee`.
fn malformed_rows() -> Vec<Property> {
    let voter = "9001 1 00000000-0000-0000-0000-000000000001 CONTROLLER host 9093";
    let rows = [
        (Scope::Acls, "TOPIC|LITERAL|a|User:b|*|READ|DENY", ""),
        (Scope::Acls, "TOPIC|LITERAL|a|User:b|*|READ|DENIED|7", ""),
        (Scope::Acls, "TOPIC|LITERAL|a|User:b|*|READ|DENY|x", ""),
        (Scope::Acls, "TOPIC|LITERAL|%41|User:b|*|READ|DENY|7", ""),
        (Scope::ClientQuotas, "=ann|producer_byte_rate", "5"),
        (Scope::ClientQuotas, "ann|*||producer_byte_rate", "5"),
        (Scope::ClientQuotas, "=ann|||producer_byte_rate", "fast"),
        (Scope::ScramCredentials, "ann|MD5", "4096|c0ffee|01|02"),
        (Scope::ScramCredentials, "ann|SCRAM-SHA-256", "4096|c0ffee"),
        (Scope::ScramCredentials, "ann|SCRAM-SHA-256", "1|c0ffee|0|"),
        (Scope::Undo, "throttled-rate:one", "true"),
        (Scope::KafkaFeatures, "group.version", "one"),
        (Scope::KafkaFeatures, "group.version", "0"),
        (Scope::KafkaFeatures, "unknown.version", "1"),
        (Scope::Kafka, "node.id.base", "-2"),
        (Scope::Kafka, "voters", ""),
        (Scope::Kafka, "voters", &format!("{voter},9002 2")),
        (Scope::Kafka, "voters", &format!("{voter} 9094")),
        (Scope::Kafka, "lost.offsets", "5..9,12"),
        (Scope::Kafka, "unknown", "1"),
    ];
    rows.map(|(scope, name, value)| property(scope, name, value))
        .into()
}

fn property(scope: Scope, name: &str, value: &str) -> Property {
    let (name, value) = (name.to_owned(), value.to_owned());
    Property { scope, name, value }
}

#[test]
fn malformed_kafka_row_fails_the_load_without_showing_its_value() {
    let empty = content(&Cluster::new().image);
    let header_and_settings = &empty[..boundaries(&empty)[2]];
    for row in malformed_rows() {
        let mut record = Vec::new();
        append_row(&mut record, Row::Property(&row));
        let error = read(&[header_and_settings, &record]).unwrap_err();
        let (name, scope) = (&row.name, &row.scope);
        let expected = format!("malformed property: the row {name:?} in {scope} has an invalid");
        assert!(error.to_string().contains(&expected), "{error}");
        assert!(!format!("{error} {error:?}").contains("c0ffee"), "{error}");
    }
}

#[test]
fn malformed_kafka_row_leaves_the_image_unchanged() {
    let before = serving(0).image;
    for row in malformed_rows() {
        let (mut image, expected) = (before.clone(), MalformedRow(row.key()));
        let valid = Change::put(Scope::Kafka, "lost.offsets", "5..9".to_owned());
        let result = image.update(&[valid, Change::PutProperty(row.into())]);
        assert_eq!(result, Err(expected));
        assert!(image == before && image.lost_offsets().is_empty());
    }
}

#[test]
fn configs_with_the_names_of_kafka_rows_are_not_parsed() {
    let mut image = Cluster::new().image;
    for scope in ["brokers/default", "users/acls", "groups/kafka", "flags"] {
        for row in malformed_rows() {
            let change = Change::put(Scope::parse(scope).unwrap(), &row.name, row.value);
            image.update(&[change]).unwrap();
        }
    }
    let back = read(&[&content(&image)]).unwrap();
    assert_eq!(back, image);
    assert!(!back.has_acls() && back.kafka_voters().is_empty());
}

#[test]
fn parsed_kafka_state_matches_its_rows_in_random_histories() {
    let (rng, mut cluster) = (&mut Rng::new(3), serving(0));
    for _ in 0..300 {
        let name = one_of(rng, &["a", "ab", "a|", "a%7C"]);
        let quota = one_of(rng, &[None, Some("5"), Some("0.5")]);
        let level = one_of(rng, &[0, 1]);
        let updates = vec![FeatureUpdate {
            name: "group.version".to_owned(),
            level,
            allow_downgrade: level == 0,
        }];
        let commands = [
            alter_acls(&[drawn_acl(rng)], &[]),
            alter_acls(&[], &[drawn_acl(rng)]),
            alter_scram(&[credential(name)], &[]),
            alter_scram(&[], &[name]),
            set_quota(user(name), "request_percentage", quota),
            set_voters(&[1, 2 + rng.scaled(3)]),
            Command::UpdateKafkaFeatures(UpdateKafkaFeatures { updates }),
            confirm(),
        ];
        cluster.expect(one_of(rng, &commands));
        let image = &mut cluster.image;
        if rng.once_in(10) {
            start_new_history_at(image, LogIndex(image.index().0 + (1 << 32))).unwrap();
        }
        // The reader checks the order of the rows and the state hash.
        let back = read(&[&content(image)]).unwrap();
        assert_eq!(back, *image);
        assert_eq!(back.state_bytes(), image.state_bytes());
        assert!(back.acls().eq(image.acls()) && back.quotas().eq(image.quotas()));
        assert!(back.scram_credentials().eq(image.scram_credentials()));
        assert!(back.kafka_features().eq(image.kafka_features()));
        assert_eq!(back.kafka_voters(), image.kafka_voters());
        assert_eq!(back.lost_offsets(), image.lost_offsets());
    }
}

#[test]
fn oversized_length_is_rejected_before_allocating() {
    for prefix in [&[0xff, 0xff, 0xff, 0x7f][..], &[0xff; 10], &[0xff; 11]] {
        let error = Reader::new().push(prefix).unwrap_err();
        assert!(
            matches!(
                error,
                SnapshotError::Order {
                    number: 0,
                    offset: 0,
                    ..
                }
            ),
            "{error}"
        );
    }
}

#[test]
fn snapshot_in_a_newer_format_is_reported_as_unknown() {
    let bytes = content(&cluster().image);
    // The record length, header tag and header length are followed by field 1, the format.
    assert_eq!(bytes[3..5], [8, 1]);
    let mut newer = bytes.clone();
    newer[4] = 2;
    let error = read(&[&newer]).unwrap_err();
    let SnapshotError::Record {
        source: DecodeError::UnknownEntry(_),
        ..
    } = error
    else {
        unreachable!("{error}")
    };
}

#[test]
fn write_stops_at_first_sink_error() {
    let image = cluster().image;
    let mut calls = 0;
    let result = write(&image, |_| {
        calls += 1;
        Err("disk full")
    });
    assert_eq!((result, calls), (Err("disk full"), 1));
}
