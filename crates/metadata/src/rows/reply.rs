//! Command replies. They are stored in the image's idempotency records, which makes them
//! part of a row.

use std::sync::Arc;

use super::broker::Broker;
use super::group::Group;
use super::ids::{BrokerEpoch, BrokerId, FeatureLevel, TopicId};
use super::names::TopicName;
use super::partition::Partition;
use super::rejection::Rejection;
use super::wire::{
    DecodeError, Wire, known, malformed, message, wire_enum, wire_list, wire_struct,
};

/// The result of a successful command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    TopicCreated(TopicCreated),
    TopicDeleted(TopicDeleted),
    /// The partition after an ISR change.
    PartitionUpdated(Arc<Partition>),
    /// The partition after an election.
    LeaderElected(Arc<Partition>),
    /// The broker's current registration.
    BrokerRegistered(Arc<Broker>),
    /// The broker is now fenced, or already was.
    BrokerFenced(SessionChanged),
    /// The broker is now unfenced, or already was.
    BrokerUnfenced(SessionChanged),
    /// The resulting feature level.
    FeatureLevelSet(FeatureLevel),
    /// Several brokers were fenced or unfenced.
    SessionsChanged(SessionsChanged),
    BrokerUnregistered(SessionChanged),
    /// The broker is now shutting down, or was already shutting down or fenced.
    BrokerShuttingDown(SessionChanged),
    /// The topic's total partition count, and the replication factor of the new partitions.
    PartitionsCreated(TopicCreated),
    /// The partition after a reassignment was started, changed or cancelled.
    PartitionReassigned(Arc<Partition>),
    /// The number of configs that changed.
    ConfigsAltered(u32),
    /// The first producer ID in the block.
    ProducerIdsAllocated(u64),
    /// The number of flags that changed.
    FlagsSet(u32),
    BatchDone(BatchDone),
    TransactionDone(TransactionDone),
    /// The existing or newly created consumer group.
    GroupFound(Arc<Group>),
    /// Whether the consumer group existed.
    GroupDeleted(bool),
    /// Whether the member's registration changed.
    ControllerRegistered(bool),
    Noop(Noop),
    /// The number of rows that a Kafka command changed.
    KafkaUpdated(u32),
    /// Whether the broker's cordon or demotion changed.
    CordonSet(bool),
    EventRecorded(Noop),
}

wire_enum! {
    Reply = outcome::Kind {
        TopicCreated, TopicDeleted, PartitionUpdated, LeaderElected, BrokerRegistered, BrokerFenced,
        BrokerUnfenced, FeatureLevelSet, SessionsChanged, BrokerUnregistered, BrokerShuttingDown,
        PartitionsCreated, PartitionReassigned, ConfigsAltered, ProducerIdsAllocated, FlagsSet,
        BatchDone, TransactionDone, GroupFound, GroupDeleted, ControllerRegistered, Noop,
        KafkaUpdated, CordonSet, EventRecorded,
    }
    Kind::Rejected(_) => return Err(malformed("reply", "unexpected rejection")),
}

impl Reply {
    /// Returns the affected partition if the command targets a single one.
    pub fn partition(&self) -> Option<&Partition> {
        match self {
            Self::PartitionUpdated(row)
            | Self::LeaderElected(row)
            | Self::PartitionReassigned(row) => Some(row),
            _ => None,
        }
    }
}

/// The result of applying a command. A rejected command has no effect.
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

/// A summary of a topic that was created or given more partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicCreated {
    pub topic_id: TopicId,
    pub name: TopicName,
    pub partition_count: u32,
    pub replication_factor: u32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicDeleted {
    pub topic_id: TopicId,
    pub name: TopicName,
    /// How long the topic can be undeleted. It is 0 if the topic is gone.
    pub delay_ms: u64,
}

/// The result of fencing, unfencing, shutting down or unregistering a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionChanged {
    pub broker_id: BrokerId,
    pub epoch: BrokerEpoch,
    /// The number of partitions whose leader or ISR changed.
    pub partitions_changed: u32,
}

/// The result of fencing or unfencing several brokers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionsChanged {
    /// The number of brokers that changed state, excluding those already in the requested state.
    pub brokers_changed: u32,
    /// The number of partitions whose leader or ISR changed.
    pub partitions_changed: u32,
}

/// The result of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BatchDone {
    /// One outcome per operation.
    pub outcomes: Vec<Outcome>,
}

/// The result of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionDone {
    /// Whether all conditions held, in which case the `then` branch ran.
    pub holds: bool,
    /// One outcome per operation in the branch that ran. All of them are successes.
    pub outcomes: Vec<Outcome>,
}

/// The body and reply of the `NOOP` command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Noop;

wire_struct! { TopicCreated = TopicSummary { topic_id, name, partition_count, replication_factor } }
wire_struct! { TopicDeleted = TopicDeleted { topic_id, name, delay_ms } }
wire_struct! { SessionChanged = SessionChanged { broker_id, epoch, partitions_changed } }
wire_struct! { SessionsChanged = SessionsChanged { brokers_changed, partitions_changed } }
wire_struct! { BatchDone = BatchDone { outcomes } }
wire_struct! { TransactionDone = TransactionDone { holds, outcomes } }

impl Wire for Noop {
    type Message = message::Noop;

    fn to_message(&self) -> message::Noop {
        message::Noop {}
    }

    fn from_message(_: message::Noop) -> Result<Self, DecodeError> {
        Ok(Self)
    }
}
