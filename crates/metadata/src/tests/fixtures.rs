//! Test fixtures: an in-memory cluster and helpers for building commands.

use std::sync::Arc;

use uuid::Uuid;

use crate::{
    AlterConfigs, AlterReassignment, Applied, Broker, BrokerEpoch, BrokerFeatures, BrokerId,
    BrokerIncarnation, BrokerSession, ClusterId, Command, ConfigAction, ConfigEdit, ConfigResource,
    CreatePartitions, CreateTopic, DeleteTopic, Election, Envelope, FeatureLevel, Fingerprint,
    FlagName, Host, Idempotency, IdempotencyKey, Image, IsrMember, LeaderEpoch, LeaderRecovery,
    LogTime, Operation, Outcome, Partition, PartitionEpoch, PartitionId, Principal, Rack,
    RegisterBroker, Rejection, RejectionCode, Reply, RequestId, Topic, TopicConfigs, TopicId,
    TopicLayout, TopicName, TopicRef, UpdateLeader, UpdatePartition, WallTime, apply,
};

/// An image, plus the values that the controller would put in each envelope.
pub(crate) struct Cluster {
    pub(crate) image: Image,
    pub(crate) log_time: u64,
    pub(crate) seed: u64,
    pub(crate) state_budget: Option<u64>,
}

impl Cluster {
    /// Creates an empty cluster at feature level 0.
    pub(crate) fn empty() -> Self {
        let image = Image::new(ClusterId::parse("dmq").unwrap());
        Self {
            image,
            log_time: 0,
            seed: 7,
            state_budget: None,
        }
    }

    /// Creates an empty cluster at the highest feature level.
    pub(crate) fn new() -> Self {
        Self::at_level(FeatureLevel::MAX)
    }

    /// Creates an empty cluster at the given feature level.
    pub(crate) fn at_level(level: FeatureLevel) -> Self {
        let mut cluster = Self::empty();
        cluster.expect(Command::SetFeatureLevel(level));
        cluster
    }

    /// Creates a cluster at the highest feature level, with brokers 1 to `count` unfenced.
    pub(crate) fn with_brokers(count: u32) -> Self {
        Self::at_level_with_brokers(FeatureLevel::MAX, count)
    }

    /// Creates a cluster at the given feature level, with brokers 1 to `count` unfenced.
    pub(crate) fn at_level_with_brokers(level: FeatureLevel, count: u32) -> Self {
        let mut cluster = Self::at_level(level);
        for id in 1..=count {
            cluster.start_broker(id);
        }
        cluster
    }

    /// Registers and unfences a broker.
    pub(crate) fn start_broker(&mut self, id: u32) {
        self.expect(register(id));
        self.unfence(id);
    }

    pub(crate) fn envelope(&self, command: Command) -> Envelope {
        Envelope {
            request_id: RequestId(Uuid::from_u128(1)),
            principal: Principal::anonymous(),
            idempotency: None,
            log_time: LogTime(self.log_time),
            wall_clock: WallTime(1_700_000_000_000),
            seed: self.seed,
            is_admin: false,
            state_budget: self.state_budget,
            command,
        }
    }

    pub(crate) fn apply(&mut self, envelope: &Envelope) -> Applied {
        let index = self.image.index().next();
        apply(&mut self.image, index, envelope).unwrap()
    }

    pub(crate) fn run(&mut self, command: Command) -> Outcome {
        let envelope = self.envelope(command);
        self.apply(&envelope).outcome
    }

    pub(crate) fn expect(&mut self, command: Command) -> Reply {
        self.run(command).unwrap()
    }

    /// Runs a command, and asserts that it is rejected and changes no rows.
    pub(crate) fn reject(&mut self, command: Command) -> Rejection {
        let before = self.image.clone();
        let rejection = self.run(command).unwrap_err();
        assert_eq!(
            self.image.rehash(),
            before.rehash(),
            "a rejected command changed the state"
        );
        assert_eq!(self.image.counts(), before.counts());
        rejection
    }

    /// Runs a command, and asserts that it is rejected with the given code and field.
    pub(crate) fn expect_rejection(&mut self, command: Command, code: RejectionCode, field: &str) {
        let rejection = self.reject(command);
        assert_eq!(
            (rejection.code, rejection.field.as_deref()),
            (code, Some(field)),
            "{rejection}"
        );
        assert!(
            rejection.message.starts_with(&format!("{field} is '")),
            "{rejection}"
        );
    }

    pub(crate) fn keyed(&mut self, key: &str, fingerprint: u128, command: Command) -> Applied {
        let key = IdempotencyKey::parse(key).unwrap();
        let fingerprint = Fingerprint(fingerprint);
        let mut envelope = self.envelope(command);
        envelope.idempotency = Some(Idempotency { key, fingerprint });
        self.apply(&envelope)
    }

    pub(crate) fn broker(&self, id: u32) -> Arc<Broker> {
        Arc::clone(self.image.broker(BrokerId(id)).unwrap())
    }

    pub(crate) fn session(&self, id: u32) -> BrokerSession {
        BrokerSession {
            broker_id: BrokerId(id),
            epoch: self.broker(id).epoch,
        }
    }

    pub(crate) fn fence(&mut self, id: u32) -> Reply {
        self.expect(Command::FenceBroker(self.session(id)))
    }

    pub(crate) fn unfence(&mut self, id: u32) -> Reply {
        self.expect(Command::UnfenceBroker(self.session(id)))
    }

    /// Registers a new instance of a fenced broker. If `is_clean` is false, the previous instance
    /// is treated as crashed.
    pub(crate) fn restart(&mut self, id: u32, is_clean: bool) {
        let run = Uuid::from_u64_pair(1, self.image.index().0);
        self.expect(Command::RegisterBroker(RegisterBroker {
            incarnation: Some(BrokerIncarnation(run)),
            previous_epoch: is_clean.then(|| self.broker(id).epoch),
            ..registration(id)
        }));
    }

    pub(crate) fn sessions(&self, ids: &[u32]) -> Vec<BrokerSession> {
        ids.iter().map(|id| self.session(*id)).collect()
    }

    pub(crate) fn topic(&self, name: &str) -> Arc<Topic> {
        Arc::clone(self.image.topic_by_name(&topic_name(name)).unwrap())
    }

    pub(crate) fn partition(&self, topic: &str, partition: u32) -> Arc<Partition> {
        let id = self.topic(topic).id;
        Arc::clone(self.image.partition(id, PartitionId(partition)).unwrap())
    }

    /// Builds an ISR proposal from the partition's leader, using the current epochs.
    pub(crate) fn isr_proposal(&self, topic: &str, partition: u32, isr: &[u32]) -> UpdatePartition {
        let row = self.partition(topic, partition);
        let leader = row.leader.unwrap_or(BrokerId(0));
        UpdatePartition {
            topic: by_name(topic),
            partition_id: row.partition_id,
            broker_id: leader,
            broker_epoch: self
                .image
                .broker(leader)
                .map_or(BrokerEpoch(0), |broker| broker.epoch),
            leader_epoch: row.leader_epoch,
            partition_epoch: row.partition_epoch,
            new_isr: isr.iter().map(|id| member(*id)).collect(),
            recovery: LeaderRecovery::Recovered,
        }
    }

    pub(crate) fn set_isr(&mut self, topic: &str, partition: u32, isr: &[u32]) {
        let proposal = self.isr_proposal(topic, partition, isr);
        self.expect(Command::UpdatePartition(proposal));
    }
}

pub(crate) fn topic_name(name: &str) -> TopicName {
    TopicName::parse(name).unwrap()
}

pub(crate) fn by_name(name: &str) -> TopicRef {
    TopicRef::Name(topic_name(name))
}

pub(crate) fn member(id: u32) -> IsrMember {
    IsrMember {
        broker_id: BrokerId(id),
        broker_epoch: None,
    }
}

pub(crate) fn brokers(ids: &[u32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}

/// Derives a topic ID from the name, avoiding the reserved IDs.
pub(crate) fn topic_id(name: &str) -> TopicId {
    TopicId(Uuid::from_u128(
        Fingerprint::of(&[name.as_bytes()]).0 | 1 << 100,
    ))
}

pub(crate) fn create_topic(name: &str, partitions: u32, replication_factor: u32) -> CreateTopic {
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

pub(crate) fn create(name: &str, partitions: u32, replication_factor: u32) -> Command {
    Command::CreateTopic(create_topic(name, partitions, replication_factor))
}

pub(crate) fn create_assigned(name: &str, assigned: &[&[u32]]) -> CreateTopic {
    let layout = TopicLayout::Assigned(assigned.iter().map(|ids| brokers(ids)).collect());
    CreateTopic {
        layout,
        ..create_topic(name, 1, 1)
    }
}

pub(crate) fn assigned(name: &str, assigned: &[&[u32]]) -> Command {
    Command::CreateTopic(create_assigned(name, assigned))
}

pub(crate) fn unclean_topic(name: &str, replicas: &[&[u32]]) -> Command {
    let mut create = create_assigned(name, replicas);
    create.configs = TopicConfigs::parse([("unclean.leader.election.enable", "true")]).unwrap();
    Command::CreateTopic(create)
}

pub(crate) fn delete(name: &str) -> Command {
    Command::DeleteTopic(DeleteTopic {
        topic: by_name(name),
    })
}

pub(crate) fn registration(id: u32) -> RegisterBroker {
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

/// Returns the registration that the broker would send after a restart.
pub(crate) fn new_instance(id: u32) -> RegisterBroker {
    let incarnation = Some(BrokerIncarnation(Uuid::from_u128(99)));
    RegisterBroker {
        incarnation,
        ..registration(id)
    }
}

pub(crate) fn register(id: u32) -> Command {
    Command::RegisterBroker(registration(id))
}

pub(crate) fn cordon(id: u32, cordoned: bool) -> Command {
    Command::SetCordon(crate::SetCordon {
        broker_id: BrokerId(id),
        cordoned,
    })
}

pub(crate) fn racked(id: u32, rack: &str) -> Command {
    Command::RegisterBroker(RegisterBroker {
        rack: Some(Rack::parse(rack).unwrap()),
        ..registration(id)
    })
}

pub(crate) fn elect(topic: &str, partition: u32, election: Election) -> Command {
    Command::UpdateLeader(UpdateLeader {
        topic: by_name(topic),
        partition_id: PartitionId(partition),
        election,
        leader_epoch: None,
        partition_epoch: None,
    })
}

/// Formats the leader, ISR, eligible replicas, leader epoch and partition epoch on one line.
pub(crate) fn leader_and_isr(row: &Partition) -> String {
    let leader = row
        .leader
        .map_or_else(|| "none".to_owned(), |leader| leader.to_string());
    let isr: Vec<u32> = row.isr.iter().map(|broker| broker.0).collect();
    let (LeaderEpoch(leader_epoch), PartitionEpoch(epoch)) =
        (row.leader_epoch, row.partition_epoch);
    let recovering = if row.recovery == LeaderRecovery::Recovering {
        " recovering"
    } else {
        ""
    };
    let mut eligible = String::new();
    if !row.eligible_replicas().is_empty() {
        let ids: Vec<u32> = row.eligible_replicas().iter().map(|id| id.0).collect();
        eligible = format!(" eligible {ids:?}");
    }
    format!("leader {leader} isr {isr:?}{eligible} epochs {leader_epoch}/{epoch}{recovering}")
}

pub(crate) fn flag(name: &str) -> FlagName {
    FlagName::parse(name).unwrap()
}

/// Returns a registration that supports levels 1 to `level_max` and the given flags.
pub(crate) fn supporting(id: u32, level_max: u32, flags: &[&str]) -> RegisterBroker {
    let features = BrokerFeatures {
        level_min: FeatureLevel(1),
        level_max: FeatureLevel(level_max),
        flags: flags.iter().map(|name| flag(name)).collect(),
    };
    RegisterBroker {
        features: Some(features),
        ..registration(id)
    }
}

pub(crate) fn edit(action: ConfigAction, name: &str, value: &str) -> ConfigEdit {
    ConfigEdit {
        name: name.to_owned(),
        action,
        value: value.to_owned(),
    }
}

/// Builds a single config edit for a topic or for a scope such as `brokers/1`.
pub(crate) fn configure(
    owner: &str,
    action: ConfigAction,
    name: &str,
    value: &str,
) -> AlterConfigs {
    let resource = match crate::Scope::parse(owner) {
        Ok(scope) => ConfigResource::Scope(scope),
        Err(_) => ConfigResource::Topic(by_name(owner)),
    };
    AlterConfigs {
        resource,
        edits: vec![edit(action, name, value)],
    }
}

pub(crate) fn set(owner: &str, name: &str, value: &str) -> Command {
    Command::AlterConfigs(configure(owner, ConfigAction::Set, name, value))
}

pub(crate) fn reassignment(topic: &str, partition: u32, target: &[u32]) -> AlterReassignment {
    AlterReassignment {
        topic: by_name(topic),
        partition_id: PartitionId(partition),
        target: brokers(target),
    }
}

pub(crate) fn reassign(topic: &str, partition: u32, target: &[u32]) -> Command {
    Command::AlterReassignment(reassignment(topic, partition, target))
}

/// Returns one operation of each kind, for brokers 1 to 3. The ISR change has a stale broker epoch
/// and is rejected.
pub(crate) fn every_operation() -> Vec<Operation> {
    let (topic, partition_id) = (|| by_name("orders"), PartitionId(0));
    vec![
        Operation::CreateTopic(create_assigned("orders", &[&[1, 2]])),
        Operation::CreatePartitions(CreatePartitions {
            topic: topic(),
            count: 2,
            assigned: None,
        }),
        Operation::UpdatePartition(UpdatePartition {
            topic: topic(),
            partition_id,
            broker_id: BrokerId(1),
            broker_epoch: BrokerEpoch(1),
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
            new_isr: vec![member(1)],
            recovery: LeaderRecovery::Recovered,
        }),
        Operation::UpdateLeader(UpdateLeader {
            topic: topic(),
            partition_id,
            election: Election::Designated(BrokerId(2)),
            leader_epoch: None,
            partition_epoch: None,
        }),
        Operation::AlterReassignment(reassignment("orders", 0, &[3, 2])),
        Operation::AlterConfigs(configure("orders", ConfigAction::Set, "segment.ms", "5")),
        Operation::DeleteTopic(DeleteTopic { topic: topic() }),
    ]
}
