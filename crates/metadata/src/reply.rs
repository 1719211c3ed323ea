//! The replies to commands. The image stores them in its idempotency records, so they do not depend
//! on the commands.

use std::sync::Arc;

use crate::broker::Broker;
use crate::group::Group;
use crate::ids::{BrokerEpoch, BrokerId, FeatureLevel, TopicId};
use crate::names::TopicName;
use crate::partition::Partition;
use crate::rejection::Rejection;
use crate::wire::{
    DecodeError, Wire, known, malformed, message, wire_enum, wire_list, wire_struct,
};

/// What a command did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The topic exists now.
    TopicCreated(TopicCreated),
    /// The topic and its partitions are gone.
    TopicDeleted(TopicDeleted),
    /// The partition after an ISR change.
    PartitionUpdated(Arc<Partition>),
    /// The partition after an election.
    LeaderElected(Arc<Partition>),
    /// The registration in force.
    BrokerRegistered(Arc<Broker>),
    /// The broker is fenced, by this command or before.
    BrokerFenced(SessionChanged),
    /// The broker is unfenced, by this command or before.
    BrokerUnfenced(SessionChanged),
    /// The feature level in force.
    FeatureLevelSet(FeatureLevel),
    /// The sessions of many brokers ended or began.
    SessionsChanged(SessionsChanged),
    /// The registration of the broker is gone.
    BrokerUnregistered(SessionChanged),
    /// The broker is shutting down or fenced, by this command or before.
    BrokerShuttingDown(SessionChanged),
    /// The topic with all its partitions, and the replication factor of the new ones.
    PartitionsCreated(TopicCreated),
    /// The partition after a reassignment began, changed or ended.
    PartitionReassigned(Arc<Partition>),
    /// The number of settings that changed.
    ConfigsAltered(u32),
    /// The first id of the block.
    ProducerIdsAllocated(u64),
    /// The number of flags that changed.
    FlagsSet(u32),
    /// The outcomes of a batch.
    BatchDone(BatchDone),
    /// The branch of a transaction that ran.
    TransactionDone(TransactionDone),
    /// The consumer group, new or not.
    GroupFound(Arc<Group>),
    /// Whether the consumer group existed.
    GroupDeleted(bool),
    /// Whether the registration of the member changed.
    ControllerRegistered(bool),
    /// Nothing changed.
    Noop(Noop),
}

wire_enum! {
    Reply = outcome::Kind {
        TopicCreated, TopicDeleted, PartitionUpdated, LeaderElected, BrokerRegistered, BrokerFenced,
        BrokerUnfenced, FeatureLevelSet, SessionsChanged, BrokerUnregistered, BrokerShuttingDown,
        PartitionsCreated, PartitionReassigned, ConfigsAltered, ProducerIdsAllocated, FlagsSet,
        BatchDone, TransactionDone, GroupFound, GroupDeleted, ControllerRegistered, Noop,
    }
    Kind::Rejected(_) => return Err(malformed("reply", "it is a rejection")),
}

impl Reply {
    /// The partition of a command that concerns one partition.
    pub fn partition(&self) -> Option<&Partition> {
        match self {
            Self::PartitionUpdated(row)
            | Self::LeaderElected(row)
            | Self::PartitionReassigned(row) => Some(row),
            _ => None,
        }
    }
}

/// The answer to a command whose entry was applied. A rejected command changed nothing.
pub type Outcome = Result<Reply, Rejection>;

impl Wire for Outcome {
    type Message = message::Outcome;

    fn to_message(&self) -> message::Outcome {
        let kind = match self {
            Ok(reply) => reply.to_message(),
            Err(rejection) => message::outcome::Kind::Rejected(rejection.to_message()),
        };
        message::Outcome { kind: Some(kind) }
    }

    fn from_message(message: message::Outcome) -> Result<Self, DecodeError> {
        match known("an outcome", message.kind)? {
            message::outcome::Kind::Rejected(rejection) => {
                Rejection::from_message(rejection).map(Err)
            }
            reply => Reply::from_message(reply).map(Ok),
        }
    }
}

wire_list!(Outcome);

/// The topic that was created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicCreated {
    /// Id of the new topic.
    pub topic_id: TopicId,
    /// Its name.
    pub name: TopicName,
    /// Number of partitions.
    pub partition_count: u32,
    /// Replicas of each partition.
    pub replication_factor: u32,
}

/// The topic that was deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicDeleted {
    /// Id of the topic.
    pub topic_id: TopicId,
    /// Its name.
    pub name: TopicName,
}

/// The session of one broker ended or began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionChanged {
    /// Number of the broker.
    pub broker_id: BrokerId,
    /// Its epoch.
    pub epoch: BrokerEpoch,
    /// Partitions whose leader or ISR changed.
    pub partitions_changed: u32,
}

/// The sessions of many brokers ended or began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionsChanged {
    /// Brokers that this command fenced or unfenced. Brokers that were so before do not count.
    pub brokers_changed: u32,
    /// Partitions whose leader or ISR changed.
    pub partitions_changed: u32,
}

/// What a batch did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BatchDone {
    /// One for each operation.
    pub outcomes: Vec<Outcome>,
}

/// What a transaction did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionDone {
    /// Every condition held, so `then` ran.
    pub holds: bool,
    /// One for each operation of the branch. None is a rejection.
    pub outcomes: Vec<Outcome>,
}

/// The body of the `NOOP` command, and its reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Noop;

wire_struct! { TopicCreated = TopicSummary { topic_id, name, partition_count, replication_factor } }
wire_struct! { SessionChanged = SessionChanged { broker_id, epoch, partitions_changed } }
wire_struct! { SessionsChanged = SessionsChanged { brokers_changed, partitions_changed } }
wire_struct! { BatchDone = BatchDone { outcomes } }
wire_struct! { TransactionDone = TransactionDone { holds, outcomes } }

impl Wire for TopicDeleted {
    type Message = message::TopicSummary;

    fn to_message(&self) -> message::TopicSummary {
        message::TopicSummary {
            topic_id: self.topic_id.to_message(),
            name: self.name.to_message(),
            ..message::TopicSummary::default()
        }
    }

    fn from_message(message: message::TopicSummary) -> Result<Self, DecodeError> {
        Ok(Self {
            topic_id: TopicId::from_message(message.topic_id)?,
            name: TopicName::from_message(message.name)?,
        })
    }
}

impl Wire for Noop {
    type Message = message::Noop;

    fn to_message(&self) -> message::Noop {
        message::Noop {}
    }

    fn from_message(_: message::Noop) -> Result<Self, DecodeError> {
        Ok(Self)
    }
}
