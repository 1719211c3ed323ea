//! Tests for snapshot round trips and invalid snapshots.

use std::convert::Infallible;
use std::sync::Arc;

use super::{Reader, SnapshotError, write};
use crate::tests::fixtures::{Cluster, create, register};
use crate::{Change, DecodeError, Image, Partition, PartitionId, Topic, TopicId};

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
                let same_rows = read.rows().eq(image.rows());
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
        image.update(&change);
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
    image.update(&Change::DeletePartitions(topic.id));
    for id in [0, 1] {
        image.update(&Change::PutPartition(cluster.partition("a.b", id)));
    }
    image.update(&Change::PutPartition(Arc::new(row)));
    let error = read(&[&content(&image)]).unwrap_err();
    assert!(error.to_string().contains("is out of range"), "{error}");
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
