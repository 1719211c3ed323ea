//! Fixtures for the tests of the log, and the tests of the buffer.

mod fetch;
mod golden;
mod import;
mod properties;
mod running_brokers;
mod saved;

use dmq_ids::{LogIndex, NodeId, Term};
use dmq_metadata::fixtures::{self, apply_next, create_topic, envelope};
use dmq_metadata::kafka::Voter;
use dmq_metadata::{
    Applied, BrokerId, BrokerSession, Command, CreateTopic, DirectoryId, EnableKafka, Envelope,
    FeatureLevel, Image, Noop, RegisterBroker, TopicId, UpdateKafkaHolds, WallTime,
    start_new_history_at,
};
use uuid::Uuid;

use crate::Quorum;
use crate::fake::{FakeBroker, FakeListener};

/// A quorum of which node 1 is the leader, with three active brokers.
struct Cluster {
    image: Image,
    term: Term,
    node: FakeListener,
}

impl Cluster {
    fn new(rows_max: usize) -> Self {
        let mut cluster = Self::without_kafka(rows_max);
        cluster.expect(enable());
        cluster
    }

    fn without_kafka(rows_max: usize) -> Self {
        let (image, term) = (Image::new("dmq".parse().unwrap()), Term(3));
        let node = FakeListener::new(&image, term, rows_max);
        let mut cluster = Self { image, term, node };
        cluster.expect(Command::SetFeatureLevel(FeatureLevel::MAX));
        for id in 1..=3 {
            cluster.expect(Command::RegisterBroker(registration(id)));
            cluster.expect(Command::UnfenceBroker(cluster.session(id)));
        }
        cluster
    }

    fn run(&mut self, command: Command) -> Applied {
        let index = self.image.index().next();
        let envelope = Envelope {
            wall_clock: WallTime(1_000),
            seed: index.0,
            ..envelope(command)
        };
        let applied = apply_next(&mut self.image, &envelope);
        let entry = (index, self.term, &applied.changes);
        self.node.log.append(std::iter::once(entry), &self.image);
        applied
    }

    fn expect(&mut self, command: Command) {
        self.run(command).outcome.unwrap();
    }

    fn noops(&mut self, count: usize) {
        for _ in 0..count {
            self.expect(Command::Noop(Noop));
        }
    }

    fn session(&self, id: u32) -> BrokerSession {
        let broker = self.image.broker(BrokerId(id));
        BrokerSession {
            broker_id: BrokerId(id),
            epoch: broker.map_or_default(|broker| broker.epoch),
        }
    }

    /// Starts a new incarnation from an earlier image, and lets it serve its brokers.
    fn restore(&mut self, backup: Image) {
        self.restore_unchecked(backup);
        self.check_brokers();
    }

    fn check_brokers(&mut self) {
        let (holds, checked) = (Vec::new(), self.image.unchecked_brokers().to_vec());
        self.expect(Command::UpdateKafkaHolds(UpdateKafkaHolds {
            holds,
            checked,
            served: Vec::new(),
        }));
    }

    fn restore_unchecked(&mut self, backup: Image) {
        let index = LogIndex(self.image.index().0 + (1 << 32));
        self.image = backup;
        start_new_history_at(&mut self.image, index).unwrap();
        self.term.0 += 1 << 32;
        self.node.log.restart(&self.image, self.term);
    }

    fn quorum(&self) -> Quorum {
        Quorum {
            own: NodeId(1),
            leader: Some(NodeId(1)),
            term: self.term,
            is_caught_up: true,
            voters: Vec::new(),
            observers: Vec::new(),
        }
    }

    fn poll(&mut self, broker: &mut FakeBroker) {
        let quorum = self.quorum();
        broker.poll(&mut self.node, &quorum).unwrap();
    }

    /// Polls until the broker has the whole log, and checks its state.
    fn catch_up(&mut self, broker: &mut FakeBroker) {
        for _ in 0..20 {
            self.poll(broker);
        }
        assert!(broker.has_caught_up_with(&self.node));
        broker.check_state(&self.node).unwrap();
    }

    fn new_broker(&mut self) -> FakeBroker {
        let mut broker = FakeBroker::new(1);
        self.catch_up(&mut broker);
        broker
    }
}

/// The golden records contain these values, and those of [`registration`].
fn voter(node: u32, port: u16) -> Voter {
    Voter {
        directory: DirectoryId::from_u128(1_000 + u128::from(node)),
        host: "n".parse().unwrap(),
        port,
        ..fixtures::voter(node)
    }
}

/// Returns a registration over REST, which has no Kafka fields.
fn registration(id: u32) -> RegisterBroker {
    RegisterBroker {
        incarnation: None,
        host: "b".parse().unwrap(),
        port: 9_092,
        ..fixtures::registration(id)
    }
}

fn enable() -> Command {
    Command::EnableKafka(EnableKafka {
        id_base: 9_000,
        voters: vec![voter(1, 9_093), voter(2, 9_094)],
    })
}

fn topic(name: &str, id: u128, partitions: u32) -> CreateTopic {
    CreateTopic {
        topic_id: TopicId(Uuid::from_u128(id)),
        ..create_topic(name, partitions, 2)
    }
}

fn create(partitions: u32) -> Command {
    Command::CreateTopic(topic("t", 200, partitions))
}

#[test]
fn buffer_keeps_the_newest_records_within_its_bound() {
    let mut cluster = Cluster::new(10);
    cluster.noops(25);
    let log = &cluster.node.log;
    assert_eq!((log.start_offset(), log.end_offset()), (16, 26));
}

#[test]
fn entry_larger_than_the_bound_sends_no_broker_to_a_snapshot() {
    let mut cluster = Cluster::new(100);
    let mut broker = cluster.new_broker();
    cluster.noops(2);
    cluster.expect(create(2_500));
    cluster.noops(10);
    cluster.catch_up(&mut broker);
    assert_eq!((broker.snapshots, broker.records), (1, 2 + 2_503 + 10));

    cluster.noops(41);
    assert_eq!(cluster.node.log.start_offset(), 1 + 2 + 2_503);
}

#[test]
fn entry_becomes_a_transaction_above_one_batch() {
    for (partitions, starts, end) in [(999, vec![1], 1_001), (1_000, vec![1, 1_001], 1_004)] {
        let mut cluster = Cluster::new(100);
        let mut broker = cluster.new_broker();
        cluster.expect(create(partitions));
        let batches = cluster.node.batches(0).unwrap();
        assert!(batches.iter().map(|batch| batch.0).eq(starts));
        assert_eq!(cluster.node.log.end_offset(), end);
        cluster.catch_up(&mut broker);
    }
}

#[test]
fn buffer_drops_the_entries_before_a_gap() {
    let mut cluster = Cluster::new(100);
    cluster.noops(1);
    let mut lagging = FakeListener::new(&cluster.image, cluster.term, 100);
    for is_skipped in [false, true, false] {
        let changes = cluster.run(Command::Noop(Noop)).changes;
        let entry = (cluster.image.index(), cluster.term, &changes);
        if !is_skipped {
            lagging.log.append(std::iter::once(entry), &cluster.image);
        }
    }
    assert_eq!(
        (lagging.log.start_offset(), lagging.log.end_offset()),
        (4, 5)
    );
}

#[test]
fn heartbeat_offset_maps_to_the_last_entry_that_the_broker_has_in_full() {
    let mut cluster = Cluster::new(100);
    let enabled = cluster.image.index().0;
    cluster.expect(create(2)); // Offsets 1 to 3.
    assert!(cluster.run(create(2)).outcome.is_err());
    cluster.noops(1); // Offset 4.
    assert!(cluster.run(create(2)).outcome.is_err());
    let indexes = [-1, 0, 1, 2, 3, 4, 5].map(|offset| cluster.node.log.index_at(offset).0);
    let expected = [0, enabled, enabled, enabled, enabled + 2, enabled + 4, 0];
    assert_eq!(indexes, expected);

    cluster.noops(100);
    assert_eq!(cluster.node.log.index_at(3), LogIndex(0));
}

#[test]
fn offset_after_an_entry_is_known_only_within_the_buffer() {
    let mut cluster = Cluster::new(100);
    cluster.noops(1);
    let (index, end) = (cluster.image.index(), cluster.image.kafka_offset());
    cluster.noops(2);
    let log = &cluster.node.log;
    assert_eq!(log.offset_after(index), Some(end));
    assert_eq!(log.offset_after(cluster.image.index()), Some(end + 2));
    assert_eq!(log.offset_after(LogIndex(1)), None);
}

#[test]
fn encoding_the_backlog_frees_the_rows_of_a_deleted_topic() {
    let mut cluster = Cluster::new(1_000);
    let start = cluster.node.log.end_offset();
    cluster.expect(fixtures::create("orders", 1, 3));
    let row = std::sync::Arc::downgrade(cluster.image.partitions().next().unwrap());
    cluster.expect(fixtures::delete("orders"));
    assert!(row.upgrade().is_some());
    cluster.node.log.backlog(start).encode();
    assert!(row.upgrade().is_none());
    assert!(cluster.node.log.start_offset() <= start);
}

#[test]
fn large_config_values_count_towards_the_bound() {
    let mut cluster = Cluster::new(1_000);
    cluster.expect(fixtures::create("orders", 1, 3));
    for broker in 10..60 {
        let replicas = (1_000..3_501).map(|partition| format!("{partition}:{broker}"));
        let replicas = replicas.collect::<Vec<_>>().join(",");
        let name = "leader.replication.throttled.replicas";
        cluster.expect(fixtures::set("orders", name, &replicas));
    }
    let log = &cluster.node.log;
    // Each value has 20,000 bytes, and counts as 100 records.
    assert_eq!(log.end_offset() - log.start_offset(), 9);
}
