//! The rules for `Fetch` and `FetchSnapshot`.

use std::time::Duration;

use dmq_ids::{NodeId, Rng, Term};
use dmq_metadata::{Command, ConfirmKafkaRecovery, DirectoryId, Noop, UpdateKafkaHolds};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::{FetchRequest, FetchResponse};
use kafka_protocol::protocol::StrBytes;

use super::properties::kafka_registration;
use super::{Cluster, create};
use crate::Quorum;
use crate::fake::{FakeBroker, FakeListener};

const WAIT: Option<Duration> = Some(Duration::from_millis(500));

/// Returns a fetch from a broker of the first incarnation that knows the leader.
fn request_at(offset: i64) -> FetchRequest {
    let mut request = FakeBroker::new(1).fetch_request();
    let partition = &mut request.topics[0].partitions[0];
    partition.current_leader_epoch = 3;
    partition.last_fetched_epoch = i32::from(offset > 0);
    (partition.fetch_offset, partition.high_watermark) = (offset, offset);
    request
}

fn respond(cluster: &mut Cluster, request: &FetchRequest, quorum: &Quorum) -> FetchResponse {
    let plan = cluster.node.plan(request, quorum);
    cluster.node.respond(&plan)
}

fn fetch(cluster: &mut Cluster, request: &FetchRequest) -> PartitionData {
    let quorum = cluster.quorum();
    respond(cluster, request, &quorum).responses[0].partitions[0].clone()
}

fn assert_is_empty(partition: &PartitionData) {
    let offsets = (partition.high_watermark, partition.snapshot_id.end_offset);
    assert_eq!((partition.error_code, offsets), (0, (-1, -1)));
    assert!(partition.records.as_ref().unwrap().is_empty());
}

fn assert_names_no_leader(response: &FetchResponse) {
    let error = ResponseError::BrokerNotAvailable.code();
    assert_eq!((response.error_code, response.responses.len()), (error, 0));
}

#[test]
fn fetch_in_the_wrong_epoch_or_from_a_follower_names_the_leader() {
    let mut cluster = Cluster::new(100);
    let mut quorum = cluster.quorum();
    quorum.leader = Some(NodeId(2));
    for (epoch, error) in [
        (2, ResponseError::FencedLeaderEpoch),
        (3, ResponseError::NotLeaderOrFollower),
        (4, ResponseError::UnknownLeaderEpoch),
    ] {
        let mut request = request_at(1);
        request.topics[0].partitions[0].current_leader_epoch = epoch;
        assert_eq!(cluster.node.plan(&request, &quorum).wait(), None);
        let response = respond(&mut cluster, &request, &quorum);
        let partition = &response.responses[0].partitions[0];
        let (leader, endpoint) = (&partition.current_leader, &response.node_endpoints[0]);
        assert_eq!(partition.error_code, error.code());
        assert_eq!((leader.leader_id.0, leader.leader_epoch), (9_002, 3));
        assert_eq!((endpoint.node_id.0, endpoint.port), (9_002, 9_094));
    }
}

#[test]
fn fetch_without_a_usable_leader_sends_the_broker_to_another_node() {
    let unavailable = ResponseError::BrokerNotAvailable.code();
    let mut cluster = Cluster::new(100);
    for (leader, term) in [(None, 4), (Some(7), 3), (Some(1), 1 << 22)] {
        let mut quorum = cluster.quorum();
        (quorum.leader, quorum.term) = (leader.map(NodeId), Term(term));
        let response = respond(&mut cluster, &request_at(1), &quorum);
        assert_eq!(response.error_code, unavailable);
    }
    let mut disabled = Cluster::without_kafka(100);
    let response = respond(&mut disabled, &request_at(0), &cluster.quorum());
    assert_eq!(response.error_code, unavailable);
}

#[test]
fn invalid_fetch_is_rejected_as_a_whole() {
    let mut cluster = Cluster::new(100);
    let quorum = cluster.quorum();
    let foreign = request_at(1).with_cluster_id(Some(StrBytes::from_static_str("other")));
    for (request, error) in [
        (foreign, ResponseError::InconsistentClusterId),
        (request_at(-1), ResponseError::InvalidRequest),
        (FetchRequest::default(), ResponseError::InvalidRequest),
        (
            FakeBroker::new(9_001).fetch_request(),
            ResponseError::DuplicateBrokerRegistration,
        ),
    ] {
        let response = respond(&mut cluster, &request, &quorum);
        assert_eq!(response.error_code, error.code());
        assert!(response.responses.is_empty());
    }
}

#[test]
fn fetch_at_the_end_waits_unless_the_high_watermark_is_news() {
    let cluster = Cluster::new(100);
    let wait = |request: &FetchRequest| cluster.node.plan(request, &cluster.quorum()).wait();
    let mut request = request_at(1);
    assert_eq!(wait(&request), WAIT);
    request.max_wait_ms = i32::MAX;
    assert_eq!(wait(&request), Some(Duration::from_secs(5)));
    request.topics[0].partitions[0].high_watermark = -1;
    assert_eq!(wait(&request), None);
}

#[test]
fn fetch_beyond_the_end_gets_no_high_watermark_and_is_held_by_a_caught_up_leader() {
    let mut cluster = Cluster::new(100);
    for is_caught_up in [false, true] {
        let mut quorum = cluster.quorum();
        quorum.is_caught_up = is_caught_up;
        let plan = cluster.node.plan(&request_at(2), &quorum);
        assert_eq!((plan.is_held(), plan.wait()), (is_caught_up, WAIT));
        assert_names_no_leader(&cluster.node.respond(&plan));
    }
}

#[test]
fn fetch_from_another_history_is_held() {
    let mut cluster = Cluster::new(100);
    cluster.expect(create(5));
    let mut other_epoch = request_at(1);
    other_epoch.topics[0].partitions[0].last_fetched_epoch = 2;
    for request in [other_epoch, request_at(3)] {
        let plan = cluster.node.plan(&request, &cluster.quorum());
        assert!(plan.is_held());
        assert_names_no_leader(&cluster.node.respond(&plan));
    }
}

/// A quorum that starts empty counts its terms from the start, so its epoch can be the broker's.
#[test]
fn follower_names_no_leader_to_a_broker_in_its_epoch_that_may_be_foreign() {
    let mut cluster = Cluster::new(100);
    let mut quorum = cluster.quorum();
    (quorum.leader, quorum.is_caught_up) = (Some(NodeId(2)), false);
    let plan = cluster.node.plan(&request_at(2), &quorum);
    assert_eq!((plan.is_held(), plan.wait()), (false, None));
    assert_names_no_leader(&cluster.node.respond(&plan));
}

/// The broker's last leader is now a follower. The hold lapses unless the broker tries other nodes.
#[test]
fn follower_sends_a_foreign_broker_with_a_higher_epoch_to_another_node() {
    let mut cluster = Cluster::new(100);
    let mut quorum = cluster.quorum();
    (quorum.leader, quorum.is_caught_up) = (Some(NodeId(2)), false);
    let mut request = request_at((1 << 40) + 57);
    request.topics[0].partitions[0].current_leader_epoch = (1 << 22) + 2;
    let plan = cluster.node.plan(&request, &quorum);
    assert_eq!((plan.is_held(), plan.wait()), (false, None));
    assert_names_no_leader(&cluster.node.respond(&plan));
}

#[test]
fn fetch_that_the_node_holds_waits_and_gets_no_records() {
    let mut cluster = Cluster::new(100);
    cluster.noops(2);
    let mut plan = cluster.node.plan(&request_at(2), &cluster.quorum());
    assert_eq!((plan.is_held(), plan.wait()), (false, None));
    plan.hold();
    assert_eq!((plan.is_held(), plan.wait()), (true, WAIT));
    assert_names_no_leader(&cluster.node.respond(&plan));
}

#[test]
fn large_entry_is_fetched_batch_by_batch_from_shared_bytes() {
    let mut cluster = Cluster::new(100);
    let mut broker = cluster.new_broker();
    cluster.expect(create(2_500));
    broker.max_bytes = 0;
    for records in [1_000, 2_000, 2_503] {
        cluster.poll(&mut broker);
        assert_eq!(broker.records, records);
    }
    broker.check_state(&cluster.node).unwrap();

    let request = request_at(1_001).with_max_bytes(1);
    let first = fetch(&mut cluster, &request).records.unwrap();
    let second = fetch(&mut cluster, &request).records.unwrap();
    assert_eq!(first.as_ptr(), second.as_ptr());
}

#[test]
fn entry_whose_records_do_not_fill_its_offsets_is_not_sent() {
    let mut cluster = Cluster::new(100);
    let mut node = FakeListener::new(&cluster.image, cluster.term, 100);
    let mut changes = cluster.run(create(3)).changes;
    changes.rows.truncate(2);
    let entry = (cluster.image.index(), cluster.term, &changes);
    node.log.append(std::iter::once(entry), &cluster.image);
    let plan = node.plan(&request_at(1), &cluster.quorum());
    let error = ResponseError::UnknownServerError;
    assert_eq!(node.respond(&plan).error_code, error.code());
}

#[test]
fn snapshot_is_offered_only_while_the_buffer_continues_from_it() {
    let mut cluster = Cluster::new(10);
    for (noops, offered) in [(0, 1), (10, 1), (1, 12)] {
        cluster.noops(noops);
        let id = fetch(&mut cluster, &request_at(0)).snapshot_id;
        assert_eq!((id.end_offset, id.epoch), (offered, 1));
    }
}

#[test]
fn snapshot_errors_make_the_broker_start_again() {
    let mut cluster = Cluster::new(10);
    let mut broker = FakeBroker::new(1);
    broker.max_bytes = 16;
    for _ in 0..3 {
        cluster.poll(&mut broker);
    }
    let request = broker.snapshot_request().unwrap();
    assert_eq!(request.topics[0].partitions[0].position, 16);
    for (offset, position, error) in [
        (2, 0, ResponseError::SnapshotNotFound),
        (1, -1, ResponseError::PositionOutOfRange),
        (1, i64::MAX, ResponseError::PositionOutOfRange),
    ] {
        let mut request = request.clone();
        let wanted = &mut request.topics[0].partitions[0];
        (wanted.snapshot_id.end_offset, wanted.position) = (offset, position);
        let response = cluster.node.read(&request, &cluster.quorum());
        let chunk = &response.topics[0].partitions[0];
        assert_eq!(chunk.error_code, error.code());
        assert_eq!(chunk.snapshot_id.end_offset, -1);
    }

    // Another broker replaces the snapshot that this one is reading.
    cluster.noops(11);
    cluster.new_broker();
    broker.max_bytes = i32::MAX;
    cluster.catch_up(&mut broker);
    assert_eq!(broker.snapshots, 1);
}

#[test]
fn restore_holds_only_the_brokers_that_saw_lost_records_until_it_is_confirmed() {
    let mut cluster = Cluster::new(100);
    let mut behind = cluster.new_broker();
    cluster.noops(1);
    let (backup, mut at_the_end) = (cluster.image.clone(), cluster.new_broker());
    cluster.expect(Command::Noop(Noop));
    let mut ahead = cluster.new_broker();

    cluster.restore(backup);
    for broker in [&mut behind, &mut at_the_end] {
        cluster.catch_up(broker);
        assert_eq!(broker.snapshots, 2);
    }
    for _ in 0..5 {
        cluster.poll(&mut ahead);
    }
    assert!(ahead.is_held);
    assert_is_empty(&fetch(&mut cluster, &ahead.fetch_request()));

    cluster.expect(Command::ConfirmKafkaRecovery(ConfirmKafkaRecovery));
    cluster.noops(1);
    cluster.catch_up(&mut ahead);
    assert_eq!(ahead.snapshots, 2);
}

#[test]
fn broker_beyond_the_end_is_held_even_if_its_epoch_is_higher() {
    let cluster = Cluster::new(100);
    for (offset, is_held) in [(1, false), (2, true)] {
        let mut request = request_at(offset);
        request.topics[0].partitions[0].current_leader_epoch = 9;
        let plan = cluster.node.plan(&request, &cluster.quorum());
        assert_eq!(plan.is_held(), is_held);
    }
}

#[test]
fn unchecked_broker_is_served_only_from_before_the_incarnation_and_once_it_is_recorded() {
    let mut cluster = Cluster::new(100);
    let registration = kafka_registration(4, &mut Rng::new(1));
    cluster.expect(Command::RegisterBroker(registration));
    let mut broker = FakeBroker::new(4);
    cluster.catch_up(&mut broker);
    cluster.restore_unchecked(cluster.image.clone());
    let restored = cluster.image.clone();
    (0..5).for_each(|_| cluster.poll(&mut broker));
    let plan = cluster
        .node
        .plan(&broker.fetch_request(), &cluster.quorum());
    assert!(plan.is_served() && broker.snapshots == 1);
    cluster.check_brokers();
    cluster.catch_up(&mut broker);

    // The same file is restored again, and its log grows past the broker's.
    cluster.node.log.restart(&restored, cluster.term);
    cluster.image = restored;
    cluster.noops(3);
    for is_caught_up in [true, false] {
        let mut quorum = cluster.quorum();
        quorum.is_caught_up = is_caught_up;
        let plan = cluster.node.plan(&broker.fetch_request(), &quorum);
        assert_eq!((plan.is_held(), plan.is_served()), (is_caught_up, false));
        assert!(cluster.node.respond(&plan).responses.is_empty());
    }
}

#[test]
fn directory_is_served_only_if_its_log_was_empty_when_the_quorum_first_saw_it() {
    let mut cluster = Cluster::new(10);
    cluster.noops(20);
    let (old, new) = (DirectoryId::from_u128(100), DirectoryId::from_u128(101));
    let plan = |cluster: &Cluster, directory: DirectoryId, offset| {
        let mut request = request_at(offset);
        request.topics[0].partitions[0].replica_directory_id = directory.0;
        cluster.node.plan(&request, &cluster.quorum())
    };
    let first = plan(&cluster, new, 0);
    assert!(first.is_served() && !first.needs_snapshot());
    cluster.expect(Command::UpdateKafkaHolds(UpdateKafkaHolds {
        served: vec![new],
        ..UpdateKafkaHolds::default()
    }));
    assert!(plan(&cluster, new, 0).needs_snapshot());
    for offset in 1..=21 {
        assert!(plan(&cluster, old, offset).is_held(), "{offset}");
        assert!(plan(&cluster, new, offset).is_served(), "{offset}");
    }
}
