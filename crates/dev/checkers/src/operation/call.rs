//! The calls that clients make, with the HTTP request and log command for each. Shared by the chaos
//! clients, the generated histories and the checkers.

use std::sync::Arc;

use dmq_ids::Rng;
use dmq_metadata::{
    BrokerEpoch, BrokerId, Command, CreateTopic, DeleteTopic, Election, Host, IsrMember,
    LeaderEpoch, LeaderRecovery, PartitionEpoch, PartitionId, Rack, RegisterBroker, TopicConfigs,
    TopicId, TopicLayout, TopicName, TopicRef, UnregisterBroker, UpdateLeader, UpdatePartition,
};
use serde_json::{Value, json};
use uuid::Uuid;

/// The consistency level of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Freshness {
    /// Reflects every write that was acknowledged before the read started.
    Linearizable,
    /// Reads the node's local state at or after this index (`minIndex`). 0 accepts any state.
    Local(u64),
}

/// A client request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Call {
    /// Creates a topic with one partition on [`REPLICAS`]. The number is stored as `retention.ms`
    /// and is unique within a run, so a reader can tell which request created the topic.
    CreateTopic(Arc<str>, u64),
    DeleteTopic(Arc<str>),
    /// Updates the partition's ISR with compare-and-set. The topic is deliberately addressed by
    /// name, because the checkers model one object per name and this keeps ISR updates by name
    /// covered.
    UpdatePartition {
        topic: Arc<str>,
        /// The broker that sends the request as the partition leader.
        leader: u32,
        broker_epoch: u64,
        /// The expected leader epoch.
        leader_epoch: u32,
        /// The expected partition epoch.
        partition_epoch: u32,
        /// The new in-sync replicas.
        isr: Vec<u32>,
    },
    /// Elects the given broker as leader of the topic's partition.
    ElectLeader(Arc<str>, u32),
    /// Registers a broker, or updates its rack if it is already registered. The second number is
    /// used as the rack and is unique within a run.
    RegisterBroker(u32, u64),
    UnregisterBroker(u32),
    GetTopic(Arc<str>, Freshness),
    /// Lists the first page of the topics whose names start with a prefix.
    ListTopics(Arc<str>, Freshness),
    GetBroker(u32, Freshness),
}

/// The brokers that host all replicas. The first is the initial leader of every topic.
pub const REPLICAS: [u32; 3] = [101, 102, 103];

/// A broker without replicas, which clients register and unregister.
pub const EXTRA_BROKER: u32 = 104;

/// The page size of [`Call::ListTopics`].
pub const PAGE: u32 = 50;

impl Call {
    /// Uses `seed` to pick a write that needs no knowledge of the current state.
    pub fn simple_write(seed: u64, topic: Arc<str>) -> Self {
        let mut writes = vec![
            Self::UnregisterBroker(EXTRA_BROKER),
            Self::DeleteTopic(topic),
        ];
        let chosen = Rng::new(seed).below(writes.len());
        writes.swap_remove(chosen)
    }

    pub const fn is_write(&self) -> bool {
        self.freshness().is_none()
    }

    /// Returns the consistency level of a read, or `None` for a write.
    pub const fn freshness(&self) -> Option<Freshness> {
        match self {
            Self::GetTopic(_, freshness)
            | Self::ListTopics(_, freshness)
            | Self::GetBroker(_, freshness) => Some(*freshness),
            _ => None,
        }
    }

    /// Returns the topic that the call addresses, if any.
    pub fn topic(&self) -> Option<&str> {
        match self {
            Self::CreateTopic(topic, _)
            | Self::DeleteTopic(topic)
            | Self::UpdatePartition { topic, .. }
            | Self::ElectLeader(topic, _)
            | Self::GetTopic(topic, _) => Some(topic),
            _ => None,
        }
    }

    /// Returns the HTTP method, the path relative to the API prefix, and the body.
    pub fn request(&self) -> (&'static str, String, Option<Value>) {
        match self {
            Self::CreateTopic(topic, mark) => {
                let configs = json!({ "retention.ms": mark });
                let body =
                    json!({ "topicName": topic, "assignments": [REPLICAS], "configs": configs });
                ("POST", "/topics".to_owned(), Some(body))
            }
            Self::DeleteTopic(topic) => ("DELETE", format!("/topics/{topic}"), None),
            Self::UpdatePartition {
                topic,
                leader,
                broker_epoch,
                leader_epoch,
                partition_epoch,
                isr,
            } => {
                let body = json!({
                    "brokerId": leader, "brokerEpoch": broker_epoch, "leaderEpoch": leader_epoch,
                    "partitionEpoch": partition_epoch, "isr": isr,
                });
                ("PATCH", format!("/topics/{topic}/partitions/0"), Some(body))
            }
            Self::ElectLeader(topic, broker) => {
                let path = format!("/topics/{topic}/partitions/0/leader");
                ("POST", path, Some(json!({ "brokerId": broker })))
            }
            Self::RegisterBroker(id, mark) => {
                let rack = mark.to_string();
                let body = json!({ "id": id, "host": HOST, "port": PORT, "rack": rack });
                ("POST", "/brokers".to_owned(), Some(body))
            }
            Self::UnregisterBroker(id) => ("DELETE", format!("/brokers/{id}"), None),
            Self::GetTopic(topic, _) => ("GET", format!("/topics/{topic}"), None),
            Self::ListTopics(prefix, _) => {
                let path = format!("/topics?prefix={prefix}&limit={PAGE}");
                ("GET", path, None)
            }
            Self::GetBroker(id, _) => ("GET", format!("/brokers/{id}"), None),
        }
    }

    /// Returns the log command for a write, or `None` for a read. `new_topic` is the ID that the
    /// server chose for a new topic.
    pub fn command(&self, new_topic: TopicId) -> Option<Command> {
        Some(match self {
            Self::CreateTopic(topic, mark) => Command::CreateTopic(CreateTopic {
                topic_id: new_topic,
                name: name(topic),
                layout: TopicLayout::Assigned(vec![REPLICAS.map(BrokerId).to_vec()]),
                configs: TopicConfigs::parse([("retention.ms", mark.to_string().as_str())])
                    .expect("a valid topic config"),
            }),
            Self::DeleteTopic(topic) => {
                Command::DeleteTopic(DeleteTopic::new(TopicRef::Name(name(topic))))
            }
            Self::UpdatePartition {
                topic,
                leader,
                broker_epoch,
                leader_epoch,
                partition_epoch,
                isr,
            } => Command::UpdatePartition(UpdatePartition {
                topic: TopicRef::Name(name(topic)),
                partition_id: PartitionId(0),
                broker_id: BrokerId(*leader),
                broker_epoch: BrokerEpoch(*broker_epoch),
                leader_epoch: LeaderEpoch(*leader_epoch),
                partition_epoch: PartitionEpoch(*partition_epoch),
                new_isr: isr.iter().copied().map(member).collect(),
                recovery: LeaderRecovery::Recovered,
            }),
            Self::ElectLeader(topic, broker) => Command::UpdateLeader(UpdateLeader {
                topic: TopicRef::Name(name(topic)),
                partition_id: PartitionId(0),
                election: Election::Designated(BrokerId(*broker)),
                leader_epoch: None,
                partition_epoch: None,
            }),
            Self::RegisterBroker(id, mark) => Command::RegisterBroker(RegisterBroker {
                broker_id: BrokerId(*id),
                cluster_id: None,
                incarnation: None,
                host: Host::parse(HOST).expect("a valid host"),
                port: PORT,
                rack: Some(Rack::parse(&mark.to_string()).expect("a valid rack")),
                listeners: Vec::new(),
                features: None,
                previous_epoch: None,
                live_from_epoch: None,
                kafka: None,
            }),
            Self::UnregisterBroker(id) => Command::UnregisterBroker(UnregisterBroker {
                broker_id: BrokerId(*id),
            }),
            Self::GetTopic(..) | Self::ListTopics(..) | Self::GetBroker(..) => return None,
        })
    }

    /// Whether `command` is the log command for this call.
    pub(crate) fn matches_command(&self, command: &Command) -> bool {
        let new_topic = match command {
            Command::CreateTopic(create) => create.topic_id,
            _ => TopicId(Uuid::nil()),
        };
        let mut requested = self.command(new_topic);
        if let (Some(Command::RegisterBroker(requested)), Command::RegisterBroker(logged)) =
            (&mut requested, command)
        {
            // The controller stamps this field when it appends the entry.
            requested.live_from_epoch = logged.live_from_epoch;
        }
        requested.as_ref() == Some(command)
    }
}

/// The address that the fake brokers advertise.
const HOST: &str = "127.0.0.1";
const PORT: u16 = 9092;

fn name(topic: &str) -> TopicName {
    TopicName::parse(topic).expect("a valid name")
}

fn member(id: u32) -> IsrMember {
    IsrMember {
        broker_id: BrokerId(id),
        broker_epoch: None,
    }
}
