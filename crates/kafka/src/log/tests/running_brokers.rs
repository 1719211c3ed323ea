//! What the log does about the records and snapshots that Kafka's brokers misread.

use dmq_metadata::fixtures::{assigned, confirm_removal, delete, reassign, restart_kafka_broker};
use dmq_metadata::kafka::{ScramCredential, ScramMechanism, ScramUser};
use dmq_metadata::{AlterScramCredentials, Command};
use kafka_protocol::records::RecordBatchDecoder;

use super::Cluster;
use crate::fake::FakeBroker;

const KEPT_RECORDS: usize = 20;

/// Replaces broker 1 with a Kafka broker.
fn restart_broker(cluster: &mut Cluster) {
    cluster.expect(Command::FenceBroker(cluster.session(1)));
    cluster.expect(restart_kafka_broker(&cluster.image, 1));
}

/// Returns a cluster, and its broker 1, which leads `orders` and has read the whole log.
fn start() -> (Cluster, FakeBroker) {
    let mut cluster = Cluster::new(KEPT_RECORDS);
    restart_broker(&mut cluster);
    cluster.expect(Command::UnfenceBroker(cluster.session(1)));
    cluster.expect(assigned("orders", &[&[1, 2, 3]]));
    let broker = cluster.new_broker();
    (cluster, broker)
}

fn move_away(cluster: &mut Cluster) {
    cluster.expect(Command::FenceBroker(cluster.session(1)));
    cluster.expect(reassign("orders", 0, &[2, 3]));
    cluster.expect(confirm_removal(&cluster.image, "orders"));
}

#[test]
fn broker_that_has_missed_a_removal_replays_it_if_the_buffer_has_it() {
    let (mut cluster, mut broker) = start();
    move_away(&mut cluster);
    cluster.catch_up(&mut broker);
    assert_eq!(broker.snapshots, 1);

    cluster.noops(2 * KEPT_RECORDS);
    cluster.catch_up(&mut broker);
    assert_eq!(broker.snapshots, 2, "it has read the removal");
}

#[test]
fn broker_that_has_missed_no_removal_gets_a_snapshot() {
    let (mut cluster, mut broker) = start();
    cluster.expect(delete("orders"));
    cluster.noops(2 * KEPT_RECORDS);
    cluster.catch_up(&mut broker);
    assert_eq!(broker.snapshots, 2);
}

#[test]
fn broker_that_has_missed_a_removal_gets_no_snapshot_until_it_restarts() {
    let (mut cluster, mut broker) = start();
    let offset = broker.end_offset();
    move_away(&mut cluster);
    cluster.noops(2 * KEPT_RECORDS);
    for _ in 0..5 {
        cluster.poll(&mut broker);
    }
    assert_eq!(
        (broker.end_offset(), broker.is_downloading()),
        (offset, false)
    );

    // Running, running or starting before version 18, and starting.
    for (high_watermark, is_stale) in [(1, true), (i64::MAX, true), (-1, false)] {
        let mut request = broker.fetch_request();
        request.topics[0].partitions[0].high_watermark = high_watermark;
        let plan = cluster.node.plan(&request, &cluster.quorum());
        assert_eq!(
            (plan.is_stale(), plan.wait().is_some()),
            (is_stale, is_stale)
        );
        assert_eq!(plan.needs_snapshot(), !is_stale);
        assert!(!plan.is_held());
    }
    restart_broker(&mut cluster);
    cluster.catch_up(&mut broker);
}

#[test]
fn repeated_credentials_start_a_transaction_that_ends_after_the_registration() {
    let (mut cluster, mut broker) = start();
    let credential = |name: &str| ScramCredential {
        user: ScramUser {
            name: name.to_owned(),
            mechanism: ScramMechanism::Sha256,
        },
        salt: vec![1; 8],
        stored_key: vec![2; 32],
        server_key: vec![3; 32],
        iterations: 4_096,
    };
    cluster.expect(Command::AlterScramCredentials(AlterScramCredentials {
        upsert: vec![credential("ann"), credential("bob")],
        delete: Vec::new(),
    }));
    restart_broker(&mut cluster);
    let (_, mut batch) = cluster.node.batches(0).unwrap().pop().unwrap();
    let records = RecordBatchDecoder::decode(&mut batch).unwrap().records;
    let types = records
        .iter()
        .map(|record| record.value.as_ref().unwrap()[1]);
    // BeginTransaction, UserScramCredential twice, RegisterBroker and EndTransaction.
    assert_eq!(types.collect::<Vec<_>>(), [23, 11, 11, 0, 24]);
    cluster.catch_up(&mut broker);
}
