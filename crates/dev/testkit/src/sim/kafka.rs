//! Checks the Kafka log in runs that enable it. All nodes must have the same records at the same
//! offsets, and fake brokers must survive whichever nodes they fetch from.

use std::collections::BTreeMap;

use bytes::Bytes;
use dmq_ids::Rng;
use dmq_kafka::Quorum;
use dmq_kafka::fake::{FakeBroker, FakeListener};
use dmq_metadata::kafka::{
    Acl, AclOperation, EntityName, PatternType, Permission, QuotaEntity, ResourceType,
    ScramCredential, ScramMechanism, ScramUser, Voter,
};
use dmq_metadata::{
    AlterAcls, AlterScramCredentials, Command, EnableKafka, FeatureLevel, Noop, QuotaEdit,
    QuotaUpdate, SetKafkaVoters,
};
use dmq_raft::{DirectoryId, NodeId, Role};
use dmq_replica::{FeedInput, View};

use super::history::Violation;
use super::node::Process;
use super::params::Params;
use super::world::World;

/// The records that a node keeps. There are few, so that brokers often need a snapshot.
const KEPT_RECORDS: usize = 40;
/// The broker that fetches often.
const FAST: usize = 0;
/// The broker that falls behind the kept records.
const SLOW: usize = 1;

/// The brokers, and everything that any node could have sent them.
#[derive(Debug)]
pub(super) struct Kafka {
    /// Separate from the world's randomness, so that fetches do not affect the faults.
    pub(super) rng: Rng,
    brokers: [FakeBroker; 2],
    /// The batches by their first offset.
    batches: BTreeMap<u64, Bytes>,
}

impl Kafka {
    pub(super) fn new(params: &Params) -> Self {
        Self {
            rng: Rng::new(params.seed),
            brokers: [1, 2].map(FakeBroker::new),
            batches: BTreeMap::new(),
        }
    }

    /// Returns the numbers of records and snapshots that the brokers have received.
    pub(super) fn counts(&self) -> (u64, u64) {
        let [fast, slow] = &self.brokers;
        (fast.records + slow.records, fast.snapshots + slow.snapshots)
    }
}

/// Returns the listener of a process that starts at `view`, if the run enables Kafka.
pub(super) fn listener(params: &Params, view: &View) -> Option<FakeListener> {
    let new = || FakeListener::new(&view.image, view.last.term, KEPT_RECORDS);
    params.kafka.then(new)
}

pub(super) fn voters(nodes: usize, port: u16) -> Vec<Voter> {
    let voter = |node: u32| Voter {
        node: NodeId(node),
        directory: DirectoryId::from_u128(1_000 + u128::from(node)),
        listener: "CONTROLLER".parse().expect("a valid listener name"),
        host: "localhost".parse().expect("a valid host"),
        port,
    };
    (1..).take(nodes).map(voter).collect()
}

/// Sometimes returns a command that only a cluster with a Kafka listener gets in these runs.
pub(super) fn command(view: &View, nodes: usize, rng: &mut Rng) -> Option<Command> {
    if view.image.feature_level() < FeatureLevel::MIN || !rng.once_in(5) {
        return None;
    }
    let voters = voters(nodes, *rng.pick(&[9_093, 9_094])?);
    Some(if !view.image.serves_kafka() {
        let id_base = 9_000;
        Command::EnableKafka(EnableKafka { id_base, voters })
    } else if rng.once_in(2) {
        super::hold::election(view, rng)?
    } else if rng.once_in(3) {
        Command::SetKafkaVoters(SetKafkaVoters { voters })
    } else if rng.once_in(4) {
        Command::Noop(Noop)
    } else {
        security_command(rng)
    })
}

/// Sets or deletes the ACL, credential or quota of one of two users.
fn security_command(rng: &mut Rng) -> Command {
    let (name, is_set) = (format!("user|{}", rng.below(2)), rng.chance(600));
    match rng.below(3) {
        0 => {
            let acl = Acl {
                resource_type: ResourceType::Topic,
                pattern: PatternType::Literal,
                resource_name: "*".to_owned(),
                principal: format!("User:{name}"),
                host: "*".to_owned(),
                operation: AclOperation::Read,
                permission: Permission::Allow,
            };
            let (create, delete) = [acl].into_iter().partition(|_| is_set);
            Command::AlterAcls(AlterAcls { create, delete })
        }
        1 => {
            let mechanism = ScramMechanism::Sha256;
            let user = ScramUser { name, mechanism };
            let mut alter = AlterScramCredentials::default();
            if is_set {
                alter.upsert.push(ScramCredential {
                    user,
                    salt: rng.next_u64().to_be_bytes().to_vec(),
                    stored_key: vec![1; 32],
                    server_key: vec![2; 32],
                    iterations: 4_096,
                });
            } else {
                alter.delete.push(user);
            }
            Command::AlterScramCredentials(alter)
        }
        _ => Command::AlterClientQuotas(
            QuotaUpdate {
                entity: QuotaEntity {
                    user: Some(EntityName::Named(name)),
                    ..QuotaEntity::default()
                },
                edits: vec![QuotaEdit {
                    name: "producer_byte_rate".to_owned(),
                    value: is_set.then(|| rng.between(1, 3).to_string()),
                }],
            }
            .into(),
        ),
    }
}

fn quorum_of(own: NodeId, process: &Process) -> Quorum {
    let status = process.driver.status();
    Quorum {
        own,
        leader: status.leader.map(|leader| leader.node),
        term: status.term,
        is_caught_up: status.role == Role::Leader && process.view.last.term == status.term,
        voters: Vec::new(),
        observers: Vec::new(),
    }
}

impl World {
    /// Passes the applier's output to the node's Kafka log, and compares the new records with those
    /// of the other nodes.
    pub(super) fn feed_kafka(&mut self, node: usize, input: &FeedInput) -> Result<(), Violation> {
        let process = self.nodes[node].process.as_mut();
        let Some(listener) = process.and_then(|process| process.kafka.as_mut()) else {
            return Ok(());
        };
        let from = listener.log.end_offset();
        match input {
            FeedInput::Changes { sets, view } => {
                let sets = sets.iter();
                let entries = sets.map(|set| (set.id.index, set.id.term, &set.changes));
                listener.log.append(entries, &view.image);
            }
            FeedInput::Replaced(view) => listener.log.restart(&view.image, view.last.term),
            _ => {}
        }
        for (offset, batch) in listener.batches(from)? {
            let known = self.kafka.batches.entry(offset);
            if *known.or_insert_with(|| batch.clone()) != batch {
                return Err(format!(
                    "node {node} has different Kafka records at offset {offset}"
                ));
            }
        }
        self.fetch(FAST, node, 1)
    }

    /// Lets the brokers fetch from a random node, whatever its role and however far behind it is.
    pub(super) fn check_kafka(&mut self) -> Result<(), Violation> {
        if !self.params.kafka {
            return Ok(());
        }
        let node = self.kafka.rng.below(self.nodes.len());
        self.fetch(FAST, node, 2)?;
        if self.kafka.rng.once_in(3) {
            self.fetch(SLOW, node, 8)?;
        }
        Ok(())
    }

    /// Checks that both brokers catch up with the controller of a quorum that has converged.
    pub(super) fn check_kafka_catches_up(&mut self) -> Result<(), Violation> {
        let Some(node) = self.controller().filter(|_| self.params.kafka) else {
            return Ok(());
        };
        for broker in [FAST, SLOW] {
            self.fetch(broker, node, 100)?;
            let process = self.nodes[node].process.as_ref();
            let listener = process.and_then(|process| process.kafka.as_ref());
            if listener.is_some_and(|it| !self.kafka.brokers[broker].has_caught_up_with(it)) {
                return Err(format!("Kafka broker {broker} did not catch up"));
            }
        }
        Ok(())
    }

    /// Sends a number of requests from a broker to a node.
    fn fetch(&mut self, number: usize, node: usize, requests: usize) -> Result<(), Violation> {
        let own = self.nodes[node].identity.node;
        let Some(process) = &mut self.nodes[node].process else {
            return Ok(());
        };
        let quorum = quorum_of(own, process);
        let Some(listener) = &mut process.kafka else {
            return Ok(());
        };
        let Kafka { rng, brokers, .. } = &mut self.kafka;
        let broker = &mut brokers[number];
        let failed = |problem: String| format!("Kafka broker {number}, node {node}: {problem}");
        for _ in 0..requests {
            broker.max_bytes = if rng.once_in(2) { 300 } else { i32::MAX };
            broker.poll(listener, &quorum).map_err(failed)?;
            if broker.is_stale {
                broker.restart();
            }
            // A deposed leader cannot tell, but it cannot commit a hold either.
            if broker.is_held && !broker.is_ahead_of(&quorum) {
                return Err(failed("held, although no record was lost".into()));
            }
        }
        // Encoding a snapshot after every applied entry would dominate the run time.
        if requests > 1 {
            broker.check_state(listener).map_err(failed)?;
        }
        Ok(())
    }
}
