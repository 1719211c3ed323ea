//! A cluster for tests: Kafka brokers 1 to 4, and a topic with three partitions on broker 1.

use std::time::Duration;

use dmq_metadata::kafka::{BrokerFeature, FEATURES, Registration, Voter};
use dmq_metadata::{
    AlterReassignment, BrokerId, BrokerIncarnation, BrokerSession, Command, CreateTopic,
    DirectoryId, EnableKafka, FeatureLevel, Image, IsrMember, LeaderRecovery, Listener, NodeId,
    Partition, PartitionId, PartitionKey, RegisterBroker, TopicConfigs, TopicId, TopicLayout,
    TopicRef, UpdatePartition,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use uuid::Uuid;

use crate::config::BrokersConfig;
use crate::handle::CommandRequest;

const TOPIC: TopicId = TopicId(Uuid::from_u128(100));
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
        let image = Image::new("dmq".parse().unwrap());
        let mut cluster = Self { image };
        cluster.commit(Command::SetFeatureLevel(FeatureLevel::MAX));
        let voters = vec![Voter {
            node: NodeId(1),
            directory: DirectoryId::from_u128(1_000),
            listener: "CONTROLLER".parse().unwrap(),
            host: "localhost".parse().unwrap(),
            port: 9193,
        }];
        let id_base = 9000;
        cluster.commit(Command::EnableKafka(EnableKafka { id_base, voters }));
        (1..=4).for_each(|id| cluster.register(id));
        cluster.commit(Command::CreateTopic(CreateTopic {
            topic_id: TOPIC,
            name: "orders".parse().unwrap(),
            layout: TopicLayout::Assigned(vec![vec![BrokerId(1)]; 3]),
            configs: TopicConfigs::default(),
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
        let features = FEATURES.iter().map(|feature| BrokerFeature {
            name: feature.name.to_owned(),
            min: 0,
            max: i16::MAX,
        });
        let mut registration = Registration {
            features: features.collect(),
            directories: vec![DirectoryId::from_u128(2_000 + u128::from(id))],
            cordoned: Vec::new(),
        };
        registration.features.sort_by_key(|it| it.name.clone());
        self.commit(Command::RegisterBroker(RegisterBroker {
            broker_id: BrokerId(id),
            cluster_id: None,
            incarnation: Some(BrokerIncarnation(incarnation)),
            host: listener.host.clone(),
            port: listener.port,
            rack: None,
            listeners: vec![listener],
            features: None,
            previous_epoch: None,
            live_from_epoch: None,
            kafka: Some(Box::new(registration)),
        }));
        self.commit(Command::UnfenceBroker(self.session(id)));
    }

    pub(super) fn fence(&mut self, id: u32) {
        self.commit(Command::FenceBroker(self.session(id)));
    }

    pub(super) fn partition(&self, number: u32) -> &Partition {
        self.image.partition(TOPIC, PartitionId(number)).unwrap()
    }

    /// An empty target cancels the move.
    pub(super) fn reassign(&mut self, number: u32, target: &[u32]) {
        self.commit(Command::AlterReassignment(AlterReassignment {
            topic: TopicRef::Id(TOPIC),
            partition_id: PartitionId(number),
            target: target.iter().copied().map(BrokerId).collect(),
        }));
    }

    /// Puts all replicas into the ISR, which completes a move.
    pub(super) fn catch_up(&mut self, number: u32) {
        let partition = self.partition(number);
        let leader = self.session(partition.leader.unwrap().0);
        let member = |id: &BrokerId| IsrMember {
            broker_id: *id,
            broker_epoch: None,
        };
        let update = UpdatePartition {
            topic: TopicRef::Id(TOPIC),
            partition_id: partition.partition_id,
            broker_id: leader.broker_id,
            broker_epoch: leader.epoch,
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            new_isr: partition.replicas.iter().map(member).collect(),
            recovery: LeaderRecovery::Recovered,
        };
        self.commit(Command::UpdatePartition(update));
    }

    fn session(&self, id: u32) -> BrokerSession {
        let broker_id = BrokerId(id);
        let epoch = self.image.broker(broker_id).unwrap().epoch;
        BrokerSession { broker_id, epoch }
    }

    pub(super) fn commit(&mut self, command: Command) {
        let envelope = CommandRequest::own(command).into_envelope(0);
        let index = self.image.index().next();
        let applied = dmq_metadata::apply(&mut self.image, index, &envelope);
        applied.unwrap().outcome.unwrap();
    }
}
