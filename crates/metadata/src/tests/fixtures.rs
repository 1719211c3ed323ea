//! Adds the helpers that only this crate's tests need to the shared fixtures.

use uuid::Uuid;

pub(crate) use crate::fixtures::*;
use crate::{
    Applied, BrokerEpoch, BrokerFeatures, BrokerId, BrokerIncarnation, Command, ConfigAction,
    CreatePartitions, DeleteTopic, Election, FeatureLevel, Fingerprint, FlagName, Idempotency,
    IdempotencyKey, LeaderEpoch, LeaderRecovery, Operation, Partition, PartitionEpoch, PartitionId,
    Rack, RegisterBroker, Rejection, RejectionCode, Row, StateHash, TopicConfigs, UpdateLeader,
    UpdatePartition, row_hash,
};

impl Cluster {
    /// Returns a hash that is the same again once a change has been undone.
    pub(crate) fn hash_without_events(&self) -> StateHash {
        let rows = self.image.rows();
        let rows = rows.filter(|row| !matches!(row, Row::Event(_)));
        rows.map(|row| row_hash(row, FeatureLevel::MAX)).sum()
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
}

pub(crate) fn unclean_topic(name: &str, replicas: &[&[u32]]) -> Command {
    let mut create = create_assigned(name, replicas);
    create.configs = TopicConfigs::parse([("unclean.leader.election.enable", "true")]).unwrap();
    Command::CreateTopic(create)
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

/// Returns the registration that the broker would send after a restart.
pub(crate) fn new_instance(id: u32) -> RegisterBroker {
    let incarnation = Some(BrokerIncarnation(Uuid::from_u128(99)));
    RegisterBroker {
        incarnation,
        ..registration(id)
    }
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
        Operation::DeleteTopic(DeleteTopic::new(topic())),
    ]
}
