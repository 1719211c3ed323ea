//! A cluster for tests: Kafka brokers 1 to 4, and a topic with three partitions on broker 1.

use std::time::Duration;

use dmq_metadata::fixtures::{
    self, create_assigned, isr_proposal, kafka_broker, reassign, session,
};
use dmq_metadata::{
    BrokerIncarnation, Command, CreateTopic, Image, Listener, Partition, PartitionId, PartitionKey,
    RegisterBroker, TopicId,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use uuid::Uuid;

use crate::config::BrokersConfig;

const TOPIC: TopicId = TopicId(Uuid::from_u128(100));
pub(super) const TOPIC_AUTHORIZATION_FAILED: u8 = 29;
pub(super) const VERSIONS: &[u8] = b"\0\0\0\x12\0\0\0\0\0\x01\0\x23\0\x01\0\x05";

pub(super) fn config(listener: Option<&str>) -> BrokersConfig {
    BrokersConfig {
        listener: listener.map(|name| name.parse().unwrap()),
        interval: Duration::from_hours(1),
        election_wait: Duration::ZERO,
        tls: None,
        login: None,
    }
}

/// Registers a broker with a socket on which the test responds.
pub(super) async fn listen(cluster: &mut Cluster, id: u32) -> TcpListener {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    cluster.register_at(id, listener.local_addr().unwrap().port());
    listener
}

/// Returns a response to `ListOffsets` for the first partition.
pub(super) fn listed(offset: u64, error: u8) -> Vec<u8> {
    let start: &[u8] = b"\0\0\0\x02\0\0\0\0\0\x02\x07orders\x02\0\0\0\0";
    [start, &[0, error], &[0; 8], &offset.to_be_bytes(), &[0; 7]].concat()
}

/// Returns a response to `Fetch` that has only an error code for the first partition.
pub(super) fn fetched(error: u8) -> Vec<u8> {
    let topic: &[u8] = b"\x02\x07orders\x02\0\0\0\0";
    [&[0, 0, 0, 1][..], &[0; 11], topic, &[0, error], &[0; 33]].concat()
}

/// Returns a response to `Fetch` that a quota has emptied.
pub(super) fn throttled() -> Vec<u8> {
    [&[0, 0, 0, 1][..], &[0; 11], &[1, 0]].concat()
}

/// Accepts a connection as a broker that confirms its identity.
pub(super) async fn accept(listener: &TcpListener) -> TcpStream {
    let (mut stream, _) = listener.accept().await.unwrap();
    respond(&mut stream, VERSIONS).await;
    respond(&mut stream, VERSIONS).await;
    stream
}

pub(super) async fn respond(stream: &mut TcpStream, response: &[u8]) {
    let mut request = vec![0; stream.read_u32().await.unwrap() as usize];
    stream.read_exact(&mut request).await.unwrap();
    let length = u32::try_from(response.len()).unwrap().to_be_bytes();
    stream
        .write_all(&[&length[..], response].concat())
        .await
        .unwrap();
}

pub(super) fn key(partition: u32) -> PartitionKey {
    (TOPIC, PartitionId(partition))
}

pub(super) struct Cluster {
    pub(super) image: Image,
}

impl Cluster {
    pub(super) fn new() -> Self {
        let image = fixtures::serving(0).image;
        let mut cluster = Self { image };
        (1..=4).for_each(|id| cluster.register(id));
        cluster.commit(Command::CreateTopic(CreateTopic {
            topic_id: TOPIC,
            ..create_assigned("orders", &[&[1], &[1], &[1]])
        }));
        cluster
    }

    pub(super) fn register(&mut self, id: u32) {
        self.register_at(id, 9092);
    }

    pub(super) fn register_at(&mut self, id: u32, port: u16) {
        let listener = Listener {
            name: "BROKER".parse().unwrap(),
            host: "127.0.0.1".parse().unwrap(),
            port,
            security_protocol: "PLAINTEXT".parse().unwrap(),
        };
        let incarnation = Uuid::from_u128(self.image.index().0.into());
        self.commit(Command::RegisterBroker(RegisterBroker {
            incarnation: Some(BrokerIncarnation(incarnation)),
            host: listener.host.clone(),
            port: listener.port,
            listeners: vec![listener],
            ..kafka_broker(id)
        }));
        self.unfence(id);
    }

    pub(super) fn fence(&mut self, id: u32) {
        self.commit(Command::FenceBroker(session(&self.image, id)));
    }

    pub(super) fn unfence(&mut self, id: u32) {
        self.commit(Command::UnfenceBroker(session(&self.image, id)));
    }

    pub(super) fn partition(&self, number: u32) -> &Partition {
        self.image.partition(TOPIC, PartitionId(number)).unwrap()
    }

    /// An empty target cancels the move.
    pub(super) fn reassign(&mut self, number: u32, target: &[u32]) {
        self.commit(reassign("orders", number, target));
    }

    /// Puts all replicas into the ISR, which completes a move.
    pub(super) fn catch_up(&mut self, number: u32) {
        let partition = self.partition(number);
        let update = isr_proposal(&self.image, partition, &partition.replicas);
        self.commit(Command::UpdatePartition(update));
    }

    pub(super) fn commit(&mut self, command: Command) {
        fixtures::commit(&mut self.image, command);
    }
}
