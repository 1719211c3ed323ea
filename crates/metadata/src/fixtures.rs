//! Test fixtures for every crate that needs an image: an in-memory cluster, and helpers that build
//! and apply commands. A fixture that has its own [`Image`] uses the free functions.
#![allow(clippy::unwrap_used, reason = "test code")]

mod kafka;

use std::sync::Arc;

use uuid::Uuid;

pub use self::kafka::{
    confirm_removal, enable, feature, kafka_broker, offline_move, record_gap, restart_kafka_broker,
    serving, serving_at, voter, voters,
};
use crate::moves::JobEdit;
use crate::{
    AlterConfigs, AlterReassignment, Applied, Broker, BrokerEpoch, BrokerId, BrokerIncarnation,
    BrokerSession, ClusterId, Command, ConfigAction, ConfigEdit, ConfigResource, CreateTopic,
    DeleteTopic, EditMoveJob, Envelope, FeatureLevel, Fingerprint, Host, Image, IsrMember,
    LeaderRecovery, LogTime, Outcome, Partition, PartitionId, Principal, RegisterBroker, Reply,
    RequestId, Topic, TopicConfigs, TopicId, TopicLayout, TopicName, TopicRef, Transaction,
    UpdatePartition, WallTime, apply,
};

const SEED: u64 = 7;

/// An image, plus the values that the controller would put in each envelope.
#[derive(Clone, Debug)]
pub struct Cluster {
    pub image: Image,
    pub log_time: u64,
    pub seed: u64,
    pub state_budget: Option<u64>,
}

impl Cluster {
    /// Creates an empty cluster at feature level 0.
    pub fn empty() -> Self {
        let image = Image::new(ClusterId::parse("dmq").unwrap());
        Self {
            image,
            log_time: 0,
            seed: SEED,
            state_budget: None,
        }
    }

    /// Creates an empty cluster at the highest feature level.
    #[allow(
        clippy::new_without_default,
        reason = "`empty` would be as good a default"
    )]
    pub fn new() -> Self {
        Self::at_level(FeatureLevel::MAX)
    }

    /// Creates an empty cluster at the given feature level.
    pub fn at_level(level: FeatureLevel) -> Self {
        let mut cluster = Self::empty();
        cluster.expect(Command::SetFeatureLevel(level));
        cluster
    }

    /// Creates a cluster at the highest feature level, with brokers 1 to `count` unfenced.
    pub fn with_brokers(count: u32) -> Self {
        Self::at_level_with_brokers(FeatureLevel::MAX, count)
    }

    /// Creates a cluster at the given feature level, with brokers 1 to `count` unfenced.
    pub fn at_level_with_brokers(level: FeatureLevel, count: u32) -> Self {
        let mut cluster = Self::at_level(level);
        for id in 1..=count {
            cluster.start_broker(id);
        }
        cluster
    }

    /// Registers and unfences a broker.
    pub fn start_broker(&mut self, id: u32) {
        self.expect(register(id));
        self.unfence(id);
    }

    pub fn envelope(&self, command: Command) -> Envelope {
        Envelope {
            log_time: LogTime(self.log_time),
            seed: self.seed,
            state_budget: self.state_budget,
            ..envelope(command)
        }
    }

    pub fn apply(&mut self, envelope: &Envelope) -> Applied {
        apply_next(&mut self.image, envelope)
    }

    pub fn run(&mut self, command: Command) -> Outcome {
        let envelope = self.envelope(command);
        self.apply(&envelope).outcome
    }

    pub fn expect(&mut self, command: Command) -> Reply {
        self.run(command).unwrap()
    }

    pub fn broker(&self, id: u32) -> Arc<Broker> {
        Arc::clone(self.image.broker(BrokerId(id)).unwrap())
    }

    pub fn session(&self, id: u32) -> BrokerSession {
        session(&self.image, id)
    }

    pub fn fence(&mut self, id: u32) -> Reply {
        self.expect(Command::FenceBroker(self.session(id)))
    }

    pub fn unfence(&mut self, id: u32) -> Reply {
        self.expect(Command::UnfenceBroker(self.session(id)))
    }

    /// Registers a new instance of a fenced broker. If `is_clean` is false, the previous instance
    /// is treated as crashed.
    pub fn restart(&mut self, id: u32, is_clean: bool) {
        let run = Uuid::from_u64_pair(1, self.image.index().0);
        self.expect(Command::RegisterBroker(RegisterBroker {
            incarnation: Some(BrokerIncarnation(run)),
            previous_epoch: is_clean.then(|| self.broker(id).epoch),
            ..registration(id)
        }));
    }

    pub fn sessions(&self, ids: &[u32]) -> Vec<BrokerSession> {
        ids.iter().map(|id| self.session(*id)).collect()
    }

    pub fn topic(&self, name: &str) -> Arc<Topic> {
        Arc::clone(self.image.topic_by_name(&topic_name(name)).unwrap())
    }

    pub fn partition(&self, topic: &str, partition: u32) -> Arc<Partition> {
        let id = self.topic(topic).id;
        Arc::clone(self.image.partition(id, PartitionId(partition)).unwrap())
    }

    /// Builds an ISR proposal from the partition's leader, using the current epochs.
    pub fn isr_proposal(&self, topic: &str, partition: u32, isr: &[u32]) -> UpdatePartition {
        let row = self.partition(topic, partition);
        UpdatePartition {
            topic: by_name(topic),
            ..isr_proposal(&self.image, &row, &brokers(isr))
        }
    }

    pub fn set_isr(&mut self, topic: &str, partition: u32, isr: &[u32]) {
        let proposal = self.isr_proposal(topic, partition, isr);
        self.expect(Command::UpdatePartition(proposal));
    }
}

/// Wraps a command as an anonymous client would.
pub fn envelope(command: Command) -> Envelope {
    Envelope {
        request_id: RequestId(Uuid::from_u128(1)),
        principal: Principal::anonymous(),
        idempotency: None,
        log_time: LogTime(0),
        wall_clock: WallTime(1_700_000_000_000),
        seed: SEED,
        is_admin: false,
        state_budget: None,
        evidence: Vec::new(),
        command,
    }
}

/// Applies an entry at the image's next index.
pub fn apply_next(image: &mut Image, envelope: &Envelope) -> Applied {
    let index = image.index().next();
    apply(image, index, envelope).unwrap()
}

/// Applies a command that must succeed.
#[track_caller]
pub fn commit(image: &mut Image, command: Command) -> Reply {
    apply_next(image, &envelope(command)).outcome.unwrap()
}

/// Returns the current session of a registered broker.
pub fn session(image: &Image, id: u32) -> BrokerSession {
    let broker_id = BrokerId(id);
    let epoch = image.broker(broker_id).unwrap().epoch;
    BrokerSession { broker_id, epoch }
}

/// Builds an ISR proposal from the partition's leader, using the current epochs.
pub fn isr_proposal(image: &Image, row: &Partition, isr: &[BrokerId]) -> UpdatePartition {
    let leader = row.leader.unwrap_or(BrokerId(0));
    UpdatePartition {
        topic: TopicRef::Id(row.topic_id),
        partition_id: row.partition_id,
        broker_id: leader,
        broker_epoch: image
            .broker(leader)
            .map_or(BrokerEpoch(0), |broker| broker.epoch),
        leader_epoch: row.leader_epoch,
        partition_epoch: row.partition_epoch,
        new_isr: isr.iter().map(|id| member(id.0)).collect(),
        recovery: LeaderRecovery::Recovered,
    }
}

pub fn topic_name(name: &str) -> TopicName {
    TopicName::parse(name).unwrap()
}

pub fn by_name(name: &str) -> TopicRef {
    TopicRef::Name(topic_name(name))
}

pub fn member(id: u32) -> IsrMember {
    IsrMember {
        broker_id: BrokerId(id),
        broker_epoch: None,
    }
}

pub fn brokers(ids: &[u32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}

/// Derives a topic ID from the name, avoiding the reserved IDs.
pub fn topic_id(name: &str) -> TopicId {
    TopicId(Uuid::from_u128(
        Fingerprint::of(&[name.as_bytes()]).0 | 1 << 100,
    ))
}

pub fn create_topic(name: &str, partitions: u32, replication_factor: u32) -> CreateTopic {
    CreateTopic {
        topic_id: topic_id(name),
        name: topic_name(name),
        layout: TopicLayout::Automatic {
            partitions,
            replication_factor,
        },
        configs: TopicConfigs::default(),
    }
}

pub fn create(name: &str, partitions: u32, replication_factor: u32) -> Command {
    Command::CreateTopic(create_topic(name, partitions, replication_factor))
}

pub fn create_assigned(name: &str, assigned: &[&[u32]]) -> CreateTopic {
    let layout = TopicLayout::Assigned(assigned.iter().map(|ids| brokers(ids)).collect());
    CreateTopic {
        layout,
        ..create_topic(name, 1, 1)
    }
}

pub fn assigned(name: &str, assigned: &[&[u32]]) -> Command {
    Command::CreateTopic(create_assigned(name, assigned))
}

pub fn delete(name: &str) -> Command {
    Command::DeleteTopic(DeleteTopic::new(by_name(name)))
}

pub fn delete_later(name: &str, delay_ms: u64) -> Command {
    let topic = by_name(name);
    Command::DeleteTopic(DeleteTopic { topic, delay_ms })
}

pub fn undelete(name: &str) -> Command {
    let topic = by_name(name);
    Command::UndeleteTopic(crate::UndeleteTopic { topic })
}

pub fn registration(id: u32) -> RegisterBroker {
    RegisterBroker {
        broker_id: BrokerId(id),
        cluster_id: None,
        incarnation: Some(BrokerIncarnation(Uuid::from_u128(u128::from(id) + 1000))),
        host: Host::parse("localhost").unwrap(),
        port: u16::try_from(9000 + id).unwrap(),
        rack: None,
        listeners: Vec::new(),
        features: None,
        previous_epoch: None,
        live_from_epoch: None,
        kafka: None,
    }
}

pub fn register(id: u32) -> Command {
    Command::RegisterBroker(registration(id))
}

pub fn cordon(id: u32, cordoned: bool) -> Command {
    Command::SetCordon(crate::SetCordon {
        broker_id: BrokerId(id),
        cordoned,
    })
}

pub fn edit(action: ConfigAction, name: &str, value: &str) -> ConfigEdit {
    ConfigEdit {
        name: name.to_owned(),
        action,
        value: value.to_owned(),
    }
}

/// Builds a single config edit for a topic or for a scope such as `brokers/1`.
pub fn configure(owner: &str, action: ConfigAction, name: &str, value: &str) -> AlterConfigs {
    let resource = match crate::Scope::parse(owner) {
        Ok(scope) => ConfigResource::Scope(scope),
        Err(_) => ConfigResource::Topic(by_name(owner)),
    };
    AlterConfigs {
        resource,
        edits: vec![edit(action, name, value)],
    }
}

pub fn set(owner: &str, name: &str, value: &str) -> Command {
    Command::AlterConfigs(configure(owner, ConfigAction::Set, name, value))
}

/// Edits a job without changing anything else.
pub fn edit_job(edit: JobEdit) -> Command {
    let transaction = Transaction::default();
    Command::EditMoveJob(Box::new(EditMoveJob { edit, transaction }))
}

pub fn reassignment(topic: &str, partition: u32, target: &[u32]) -> AlterReassignment {
    AlterReassignment {
        topic: by_name(topic),
        partition_id: PartitionId(partition),
        target: brokers(target),
    }
}

pub fn reassign(topic: &str, partition: u32, target: &[u32]) -> Command {
    Command::AlterReassignment(reassignment(topic, partition, target))
}
