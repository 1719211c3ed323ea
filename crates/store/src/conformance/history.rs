//! Generates a metadata log from a seed, along with the resulting image and change sets.

use dmq_ids::Rng;
use dmq_metadata::{
    BrokerId, BrokerIncarnation, BrokerSession, Changes, ClusterId, Command, CreateTopic,
    DeleteTopic, DirectoryId, Election, Envelope, FeatureLevel, Fingerprint, Host, Idempotency,
    IdempotencyKey, Image, Incarnation, IsrMember, LeaderRecovery, LogIndex, LogTime, NodeId,
    Partition, Principal, Rack, RegisterBroker, RequestId, StateHash, Term, TopicConfigs, TopicId,
    TopicLayout, TopicName, TopicRef, UnregisterBroker, UpdateLeader, UpdatePartition, WallTime,
    advance, apply,
};
use uuid::Uuid;

use crate::{Batch, Checkpoint, Owner, RowChanges, StoredConfiguration};

/// Broker ids of the generated cluster, including the largest possible id.
const BROKERS: [u32; 5] = [0, 1, 2, 7, u32::MAX];
/// Entries per term. Each term starts with a no-op, followed by a membership entry.
const TERM_ENTRIES: u64 = 50;

/// A generated log and the results of applying it.
#[derive(Clone, Debug)]
pub struct History {
    random: Rng,
    image: Image,
    /// The changes made by each entry, and the state after it.
    entries: Vec<(Changes, Checkpoint)>,
}

/// Returns the identity of the member that owns the database under test.
pub fn owner() -> Owner {
    Owner {
        cluster_id: ClusterId::parse("conformance").expect("valid cluster id"),
        incarnation: Incarnation {
            number: 3,
            nonce: 0xfedc_ba98_7654_3210,
        },
        node: NodeId(2),
        directory: DirectoryId::from_u128(0xd1),
    }
}

impl History {
    /// Generates a log of `entries` entries from `seed`.
    pub fn new(seed: u64, entries: u64) -> Self {
        let image = Image::new(owner().cluster_id);
        let mut history = Self {
            random: Rng::new(seed),
            image,
            entries: Vec::new(),
        };
        history.extend(entries);
        history
    }

    /// Appends generated entries.
    pub fn extend(&mut self, entries: u64) {
        for _ in 0..entries {
            let index = self.last().next();
            let envelope = self.envelope(index);
            self.append(envelope.as_ref());
        }
    }

    /// Appends a command, or a no-op if `envelope` is `None`.
    pub fn append(&mut self, envelope: Option<&Envelope>) {
        let index = self.last().next();
        let changes = if let Some(envelope) = envelope {
            apply(&mut self.image, index, envelope)
                .expect("command should be supported")
                .changes
        } else {
            advance(&mut self.image, index).expect("index should be the next in the log");
            Changes::default()
        };
        let at = self.checkpoint_now(index);
        self.entries.push((changes, at));
    }

    /// Wraps a command in an envelope for the next index.
    pub fn wrap(&mut self, command: Command) -> Envelope {
        let index = self.last().next();
        let roll = self.roll(4);
        let key = format!("key-{}", self.roll(20));
        Envelope {
            request_id: RequestId(Uuid::from_u128(u128::from(index.0))),
            principal: Principal::parse("o'brien \"\\ ü").expect("valid principal"),
            idempotency: (roll == 0).then(|| Idempotency {
                key: IdempotencyKey::parse(&key).expect("valid idempotency key"),
                fingerprint: Fingerprint(u128::from(index.0)),
            }),
            // Log time advances fast enough for idempotency records (5 minutes) to expire.
            log_time: LogTime(index.0 * 2_500),
            wall_clock: WallTime(1_700_000_000_123 + i64::try_from(index.0).unwrap_or(0)),
            seed: self.random.next_u64(),
            is_admin: false,
            state_budget: None,
            evidence: Vec::new(),
            command,
        }
    }

    /// Returns the index of the last entry.
    pub fn last(&self) -> LogIndex {
        self.image.index()
    }

    /// Returns the image as of the last entry.
    pub fn image(&self) -> &Image {
        &self.image
    }

    /// Returns the state hash as of `index`.
    pub fn hash_at(&self, index: LogIndex) -> StateHash {
        self.checkpoint(index).state_hash
    }

    /// Returns the checkpoint as of `index`.
    pub fn checkpoint(&self, index: LogIndex) -> Checkpoint {
        let position = usize::try_from(index.0)
            .unwrap_or(usize::MAX)
            .checked_sub(1);
        let entry = position.and_then(|position| self.entries.get(position));
        entry.map_or_else(Checkpoint::before_first, |(_, at)| at.clone())
    }

    /// Returns the batch for entries `first..=last`.
    pub fn batch(&self, first: u64, last: u64) -> Batch {
        let number = |index: u64| usize::try_from(index).expect("index fits in usize");
        let entries = &self.entries[number(first) - 1..number(last)];
        Batch {
            first: LogIndex(first),
            at: self.checkpoint(LogIndex(last)),
            rows: RowChanges::coalesce(entries.iter().map(|(changes, _)| changes)),
        }
    }

    /// Returns the term of an entry, or `None` if it is not in the log.
    pub fn term_at(&self, index: LogIndex) -> Option<Term> {
        (index <= self.last()).then(|| self.checkpoint(index).term)
    }

    fn checkpoint_now(&self, index: LogIndex) -> Checkpoint {
        let term = term_of(index);
        let configuration = (term.0 > 1).then(|| StoredConfiguration {
            index: LogIndex((term.0 - 1) * TERM_ENTRIES + 1),
            bytes: vec![0, 255, u8::try_from(term.0 % 251).unwrap_or(0)],
        });
        Checkpoint {
            index,
            term,
            log_time: self.image.log_time(),
            feature_level: self.image.feature_level(),
            state_hash: self.image.state_hash(),
            configuration,
            snapshot_index: LogIndex(index.0 / 100 * 100),
        }
    }

    /// Generates the entry at `index`. Returns `None` for a no-op.
    fn envelope(&mut self, index: LogIndex) -> Option<Envelope> {
        let index = index.0;
        let command = match index {
            1 => Command::SetFeatureLevel(FeatureLevel::MAX),
            index if index % TERM_ENTRIES <= 1 => return None,
            2..=6 => self.register(index),
            7..=11 => self.unfence(usize::try_from(index - 7).unwrap_or(0))?,
            _ => self.any_command(index)?,
        };
        Some(self.wrap(command))
    }

    fn any_command(&mut self, index: u64) -> Option<Command> {
        match self.roll(20) {
            0..=3 => Some(self.create_topic(index)),
            4 => self.delete_topic(),
            5..=6 => self.elect(),
            7 if index.is_multiple_of(2) => self.fence(),
            7 => Some(self.fence_many()),
            8 => {
                let broker = usize::try_from(self.roll(5)).unwrap_or(0);
                self.unfence(broker)
            }
            9 if index.is_multiple_of(4) => Some(self.unregister()),
            9 => Some(self.register(2 + index % 5)),
            _ => self.update_partition(),
        }
    }

    fn register(&mut self, index: u64) -> Command {
        let position = usize::try_from(index - 2).unwrap_or(0);
        let rack = (position != 1).then(|| Rack::parse(&format!("räck '{position}'")));
        Command::RegisterBroker(RegisterBroker {
            broker_id: BrokerId(BROKERS[position % BROKERS.len()]),
            cluster_id: None,
            incarnation: (position != 2)
                .then(|| BrokerIncarnation(Uuid::from_u128(u128::from(self.random.next_u64())))),
            host: Host::parse("broker.example").expect("valid host"),
            port: u16::MAX,
            rack: rack.transpose().expect("valid rack"),
            listeners: Vec::new(),
            features: None,
            previous_epoch: None,
            live_from_epoch: None,
            kafka: None,
        })
    }

    fn unfence(&mut self, broker: usize) -> Option<Command> {
        self.session(BROKERS[broker % BROKERS.len()])
            .map(Command::UnfenceBroker)
    }

    fn fence(&mut self) -> Option<Command> {
        let broker = usize::try_from(self.roll(5)).unwrap_or(0);
        self.session(BROKERS[broker]).map(Command::FenceBroker)
    }

    fn fence_many(&self) -> Command {
        let silent = BROKERS.iter().filter_map(|broker| self.session(*broker));
        Command::FenceBrokers(silent.take(3).collect())
    }

    fn unregister(&mut self) -> Command {
        let broker = usize::try_from(self.roll(5)).unwrap_or(0);
        let broker_id = BrokerId(BROKERS[broker]);
        Command::UnregisterBroker(UnregisterBroker { broker_id })
    }

    fn session(&self, broker: u32) -> Option<BrokerSession> {
        let broker = self.image.broker(BrokerId(broker))?;
        Some(BrokerSession {
            broker_id: broker.id,
            epoch: broker.epoch,
        })
    }

    fn create_topic(&mut self, index: u64) -> Command {
        let settings: &[(&str, &str)] = match self.roll(3) {
            0 => &[("retention.ms", "-1"), ("cleanup.policy", "compact")],
            1 => &[("retention.bytes", "9223372036854775807")],
            _ => &[],
        };
        let partitions = u32::try_from(1 + self.roll(6)).unwrap_or(1);
        // A small pool of names causes both conflicts and reuse after deletion.
        let name = format!("topic-{}", self.roll(30));
        Command::CreateTopic(CreateTopic {
            topic_id: TopicId(Uuid::from_u128(0x10_0000 + u128::from(index))),
            name: TopicName::parse(&name).expect("valid topic name"),
            layout: TopicLayout::Automatic {
                partitions,
                replication_factor: 2,
            },
            configs: TopicConfigs::parse(settings.iter().copied()).expect("valid topic configs"),
        })
    }

    fn delete_topic(&mut self) -> Option<Command> {
        let partition = self.pick_partition()?;
        Some(Command::DeleteTopic(DeleteTopic::new(TopicRef::Id(
            partition.topic_id,
        ))))
    }

    fn elect(&mut self) -> Option<Command> {
        let partition = self.pick_partition()?;
        let wanted = *partition.isr.last()?;
        Some(Command::UpdateLeader(UpdateLeader {
            topic: TopicRef::Id(partition.topic_id),
            partition_id: partition.partition_id,
            election: Election::Designated(wanted),
            leader_epoch: None,
            partition_epoch: None,
        }))
    }

    /// Shrinks the ISR to just the leader, or expands it to all replicas.
    fn update_partition(&mut self) -> Option<Command> {
        let partition = self.pick_partition()?;
        let leader = self.session(partition.leader?.0)?;
        let shrink = partition.isr.len() > 1;
        let new_isr = if shrink {
            vec![leader.broker_id]
        } else {
            partition.replicas.clone()
        };
        let member = |broker_id| IsrMember {
            broker_id,
            broker_epoch: None,
        };
        Some(Command::UpdatePartition(UpdatePartition {
            topic: TopicRef::Id(partition.topic_id),
            partition_id: partition.partition_id,
            broker_id: leader.broker_id,
            broker_epoch: leader.epoch,
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            new_isr: new_isr.into_iter().map(member).collect(),
            recovery: LeaderRecovery::Recovered,
        }))
    }

    fn pick_partition(&mut self) -> Option<Partition> {
        let count = u64::try_from(self.image.counts().partitions).unwrap_or(0);
        let position = usize::try_from(self.roll(count.max(1))).unwrap_or(0);
        self.image
            .partitions()
            .nth(position)
            .map(|partition| (**partition).clone())
    }

    /// Returns a random number below `limit`.
    fn roll(&mut self, limit: u64) -> u64 {
        self.random.next_u64() % limit
    }
}

/// Returns the term of an entry. Each term starts at its no-op.
fn term_of(index: LogIndex) -> Term {
    Term(1 + index.0 / TERM_ENTRIES)
}
