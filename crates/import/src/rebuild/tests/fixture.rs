//! A quorum that serves its log, and the brokers' copies of that.

use std::fs;
use std::path::PathBuf;

use dmq_kafka::fake::FakeListener;
use dmq_metadata::fixtures::{
    self, apply_next, configure, create_topic, envelope, kafka_broker, voters,
};
use dmq_metadata::{
    BrokerSession, Command, ConfigAction, CreateTopic, EnableKafka, Envelope, Image, Listener,
    LogIndex, Term, TopicId, WallTime, start_new_history_at,
};
use uuid::Uuid;

use crate::{PARTITION_DIRECTORY, Rebuild, Rebuilt};

/// A quorum with the brokers 1 to 3, and the log since its last checkpoint.
pub(super) struct Quorum {
    pub(super) image: Image,
    node: FakeListener,
    pub(super) checkpoint: (String, Vec<u8>),
    pub(super) base: u64,
    pub(super) time: i64,
}

impl Quorum {
    pub(super) fn new(id_base: i32) -> Self {
        let mut cluster = fixtures::Cluster::new();
        let voters = voters(&[1]);
        cluster.expect(Command::EnableKafka(EnableKafka { id_base, voters }));
        let mut quorum = Self::of(cluster.image);
        for id in 1..=3 {
            quorum.run(registration(id));
            quorum.run(Command::UnfenceBroker(quorum.session(id)));
        }
        quorum.create("orders", 2);
        quorum
    }

    pub(super) fn of(image: Image) -> Self {
        let node = FakeListener::new(&image, Term(image.index().0), 1_000_000);
        Self {
            checkpoint: node.checkpoint(),
            base: image.kafka_offset(),
            node,
            image,
            time: 1_000,
        }
    }

    pub(super) fn restored(mut image: Image) -> Self {
        let index = LogIndex(image.index().0 + (1 << 32));
        start_new_history_at(&mut image, index).unwrap();
        Self::of(image)
    }

    pub(super) fn run(&mut self, command: Command) {
        self.try_run(command).unwrap();
    }

    pub(super) fn try_run(&mut self, command: Command) -> dmq_metadata::Outcome {
        let index = self.image.index().next();
        let envelope = Envelope {
            wall_clock: WallTime(self.time),
            seed: index.0,
            ..envelope(command)
        };
        let applied = apply_next(&mut self.image, &envelope);
        let entry = (index, Term(index.0), &applied.changes);
        self.node.log.append(std::iter::once(entry), &self.image);
        applied.outcome
    }

    pub(super) fn session(&self, id: u32) -> BrokerSession {
        fixtures::session(&self.image, id)
    }

    pub(super) fn create(&mut self, name: &str, partitions: u32) {
        self.run(Command::CreateTopic(CreateTopic {
            topic_id: TopicId(Uuid::from_u128(200 + u128::from(self.image.index().0))),
            ..create_topic(name, partitions, 3)
        }));
    }

    pub(super) fn set(&mut self, resource: &str, name: &str, value: &str) {
        self.edit(resource, ConfigAction::Set, name, value);
    }

    pub(super) fn edit(&mut self, resource: &str, action: ConfigAction, name: &str, value: &str) {
        self.run(Command::AlterConfigs(configure(
            resource, action, name, value,
        )));
    }

    pub(super) fn batches(&self) -> Vec<Vec<u8>> {
        let batches = self.node.batches(self.base).unwrap();
        batches.iter().map(|(_, bytes)| bytes.to_vec()).collect()
    }
}

/// Kafka's records have no address other than the listeners.
fn registration(id: u32) -> Command {
    let mut broker = kafka_broker(id);
    broker.listeners = vec![Listener {
        name: "PLAINTEXT".parse().unwrap(),
        host: broker.host.clone(),
        port: broker.port,
        security_protocol: "PLAINTEXT".parse().unwrap(),
    }];
    Command::RegisterBroker(broker)
}

/// The brokers' directories.
pub(super) struct Copies {
    pub(super) root: tempfile::TempDir,
    pub(super) directories: Vec<PathBuf>,
}

impl Copies {
    pub(super) fn new() -> Self {
        Self {
            root: tempfile::tempdir().unwrap(),
            directories: Vec::new(),
        }
    }

    /// Adds a broker that has fetched everything so far, and returns the path of its segment.
    pub(super) fn add(&mut self, broker: u32, quorum: &Quorum) -> PathBuf {
        let root = self.root.path().join(self.directories.len().to_string());
        let partition = root.join(PARTITION_DIRECTORY);
        fs::create_dir_all(&partition).unwrap();
        let meta = format!("version=1\ncluster.id=dmq\nnode.id={broker}\n");
        fs::write(root.join("meta.properties"), meta).unwrap();
        fs::write(partition.join(&quorum.checkpoint.0), &quorum.checkpoint.1).unwrap();
        let segment = partition.join(format!("{:020}.log", quorum.base));
        fs::write(&segment, quorum.batches().concat()).unwrap();
        self.directories.push(root);
        segment
    }

    pub(super) fn of_all(quorum: &Quorum) -> Self {
        let mut copies = Self::new();
        for broker in 1..=3 {
            copies.add(broker, quorum);
        }
        copies
    }

    pub(super) fn sources(&self) -> Rebuild<'_> {
        Rebuild {
            directories: &self.directories,
            ..Rebuild::default()
        }
    }

    pub(super) fn rebuild(&self) -> Rebuilt {
        self.sources().run().unwrap()
    }
}
