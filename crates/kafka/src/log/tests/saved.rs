//! The buffer that a restarted node loads from its file.

use std::convert::Infallible;

use dmq_metadata::Image;

use super::{Cluster, create};
use crate::fake::FakeListener;
use crate::log::CorruptRecords;

fn save(cluster: &Cluster) -> Vec<u8> {
    let mut file = Vec::new();
    let Ok(()) = cluster.node.log.backlog(0).save(|piece| {
        file.extend_from_slice(piece);
        Ok::<(), Infallible>(())
    });
    file
}

fn restart(cluster: &Cluster, snapshot: &Image, file: &[u8], rows_max: usize) -> FakeListener {
    let mut node = FakeListener::new(snapshot, cluster.term, rows_max);
    node.log.load(file).unwrap();
    node
}

#[test]
fn restarted_node_serves_the_records_from_before_its_snapshot() {
    let mut cluster = Cluster::new(10_000);
    let mut broker = cluster.new_broker();
    cluster.noops(2);
    cluster.expect(create(2_500));
    let node = restart(&cluster, &cluster.image, &save(&cluster), 10_000);
    assert_eq!(node.batches(0), cluster.node.batches(0));
    assert_eq!(node.log.weight, cluster.node.log.weight);
    assert_eq!(node.log.index_at(1), cluster.node.log.index_at(1));

    cluster.node = node;
    cluster.noops(1);
    cluster.catch_up(&mut broker);
    assert_eq!((broker.snapshots, broker.records), (1, 2 + 2_503 + 1));
}

#[test]
fn saved_records_are_kept_only_as_far_as_they_lead_up_to_the_snapshot() {
    let mut cluster = Cluster::new(100);
    cluster.noops(20);
    let older = cluster.image.clone();
    cluster.noops(5);
    let file = save(&cluster);
    cluster.noops(1);
    let kept = |snapshot: &Image, rows_max| {
        let log = restart(&cluster, snapshot, &file, rows_max).log;
        log.start_offset()..log.end_offset()
    };
    assert_eq!(kept(&older, 100), 1..21);
    assert_eq!(kept(&older, 10), 11..21);
    assert_eq!(kept(&cluster.image, 100), 27..27);
}

#[test]
fn saved_records_are_rejected_after_any_truncation_or_flipped_bit() {
    let mut cluster = Cluster::new(100);
    cluster.noops(2);
    let file = save(&cluster);
    let mut log = FakeListener::new(&cluster.image, cluster.term, 100).log;
    for position in 0..file.len() {
        let mut flipped = file.clone();
        flipped[position] ^= 1;
        assert_eq!(log.load(&flipped), Err(CorruptRecords));
        assert_eq!(log.load(&file[..position]), Err(CorruptRecords));
    }
    assert_eq!(log.start_offset(), log.end_offset());
}
