//! Fake brokers around the real state machine and detector. One step is one tick.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dmq_metadata::fixtures::{self, create_topic, isr_proposal, kafka_broker, serving_at, session};
use dmq_metadata::quarantine::Stage;
use dmq_metadata::{
    BrokerId, BrokerIncarnation, Command, CreateTopic, FeatureLevel, Image, Noop, Partition,
    PartitionKey, RegisterBroker, Scope, TopicConfigs, TopicId, TopicLayout,
};
use uuid::Uuid;

use crate::stalls::{
    Contacts, Decision, Mark, Mode, Observations, Obstacle, Question, Reading, StallDetector, TICK,
    Timeouts,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    NoHeartbeats,
    NoMetadata,
    NoResponses,
    NoWrites,
    CutOff,
    CutFrom(u32),
    /// Can fetch from other brokers, but they cannot fetch from it.
    Unreachable,
    /// Copies one partition from each leader per tick.
    Slow,
    /// Cannot copy the partitions with this number.
    Corrupt(u32),
}

pub(super) const HUNG: &[Fault] = &[Fault::NoMetadata, Fault::NoWrites];
pub(super) const PAUSED: &[Fault] = &[
    Fault::NoHeartbeats,
    Fault::NoMetadata,
    Fault::NoResponses,
    Fault::NoWrites,
    Fault::CutOff,
];

#[allow(clippy::struct_excessive_bools, reason = "tests set each switch")]
pub(super) struct Cluster {
    pub(super) image: Image,
    pub(super) now: Duration,
    pub(super) detector: StallDetector,
    pub(super) mode: Mode,
    pub(super) is_frozen: bool,
    pub(super) is_shutdown_delayed: bool,
    pub(super) is_connected: bool,
    pub(super) writes_noops: bool,
    /// The topics that are being written.
    pub(super) busy: BTreeSet<TopicId>,
    pub(super) contacts: Contacts,
    pub(super) last: Decision,
    pub(super) commands: usize,
    faults: BTreeMap<u32, Vec<Fault>>,
    ends: BTreeMap<(PartitionKey, BrokerId), u64>,
    copied_at: BTreeMap<(PartitionKey, BrokerId), Duration>,
    readings: Vec<Reading>,
}

impl Cluster {
    pub(super) fn empty(brokers: u32, level: FeatureLevel) -> Self {
        let mut cluster = Self {
            image: serving_at(level, 0).image,
            now: Duration::ZERO,
            detector: StallDetector::default(),
            mode: Mode::Act,
            is_frozen: false,
            is_shutdown_delayed: false,
            is_connected: true,
            writes_noops: true,
            busy: BTreeSet::new(),
            contacts: Contacts::default(),
            last: Decision::default(),
            commands: 0,
            faults: BTreeMap::new(),
            ends: BTreeMap::new(),
            copied_at: BTreeMap::new(),
            readings: Vec::new(),
        };
        (1..=brokers).for_each(|id| cluster.register(id));
        cluster
    }

    /// Has had traffic for ten seconds, on a topic that can spare one replica.
    pub(super) fn new(brokers: u32, partitions: u32) -> Self {
        let mut cluster = Self::empty(brokers, FeatureLevel::MAX);
        let minimum = if brokers > 2 { "2" } else { "1" };
        cluster.create(
            partitions,
            brokers.min(3),
            &[("min.insync.replicas", minimum)],
        );
        cluster.run(10);
        cluster
    }

    pub(super) fn create(&mut self, partitions: u32, replicas: u32, configs: &[(&str, &str)]) {
        let brokers = u32::try_from(self.image.brokers().count()).unwrap();
        let assign = |first: u32| -> Vec<BrokerId> {
            (first..first + replicas)
                .map(|it| BrokerId(it % brokers + 1))
                .collect()
        };
        self.create_on((0..partitions).map(assign).collect(), configs);
    }

    pub(super) fn create_on(&mut self, layout: Vec<Vec<BrokerId>>, configs: &[(&str, &str)]) {
        let number = self.image.index().0;
        let topic_id = TopicId(Uuid::from_u128(u128::from(number) + 100));
        self.commit(Command::CreateTopic(CreateTopic {
            topic_id,
            layout: TopicLayout::Assigned(layout),
            configs: TopicConfigs::parse_for(&self.image, configs.iter().copied()).unwrap(),
            ..create_topic(&format!("t{number}"), 1, 1)
        }));
        self.busy.insert(topic_id);
    }

    /// `None` sets the default of all brokers.
    pub(super) fn configure_broker(&mut self, id: Option<u32>, name: &str, value: &str) {
        let scope = Scope::Broker(id.map(BrokerId));
        self.commit(fixtures::set(&scope.to_string(), name, value));
    }

    /// Registers and unfences a new instance of the broker.
    pub(super) fn register(&mut self, id: u32) {
        let incarnation = Uuid::from_u128(self.image.index().0.into());
        self.commit(Command::RegisterBroker(RegisterBroker {
            incarnation: Some(BrokerIncarnation(incarnation)),
            ..kafka_broker(id)
        }));
        self.commit(Command::UnfenceBroker(session(&self.image, id)));
    }

    pub(super) fn fence(&mut self, id: u32) {
        self.commit(Command::FenceBroker(session(&self.image, id)));
    }

    pub(super) fn commit(&mut self, command: Command) {
        fixtures::commit(&mut self.image, command);
    }

    /// Replaces the broker's faults.
    pub(super) fn set(&mut self, id: u32, faults: &[Fault]) {
        self.faults.insert(id, faults.to_vec());
    }

    fn has(&self, id: BrokerId, fault: Fault) -> bool {
        self.faults.get(&id.0).is_some_and(|it| it.contains(&fault))
    }

    pub(super) fn stage(&self, id: u32) -> Option<Stage> {
        self.image.quarantine(BrokerId(id)).map(|it| it.stage)
    }

    pub(super) fn obstacles(&self) -> Vec<(u32, Obstacle)> {
        let findings = self.last.findings.iter();
        findings
            .map(|it| (it.broker.0, it.obstacle.unwrap()))
            .collect()
    }

    /// Runs for a time in which the detector must propose nothing.
    #[track_caller]
    pub(super) fn run(&mut self, seconds: u64) {
        for _ in 0..seconds * 2 {
            self.step();
            assert_eq!(self.last.command, None, "at {:?}", self.now);
        }
    }

    /// Checks that the next command puts the broker into `stage`, and is due within `seconds`.
    #[track_caller]
    pub(super) fn expect(&mut self, id: u32, stage: Option<Stage>, seconds: u64) {
        let (deadline, before) = (self.now + Duration::from_secs(seconds), self.commands);
        while self.commands == before {
            assert!(self.now < deadline, "no command: {:?}", self.last.findings);
            self.step();
        }
        assert_eq!(self.stage(id), stage, "{:?}", self.last.command);
    }

    pub(super) fn step(&mut self) {
        self.observe();
        if let Some(command) = self.last.command.clone() {
            self.commands += 1;
            self.commit(command);
        }
    }

    /// A step whose command is lost.
    pub(super) fn observe(&mut self) {
        self.now += TICK;
        if self.writes_noops {
            self.commit(Command::Noop(Noop));
        }
        for broker in self.image.brokers() {
            if !self.has(broker.id, Fault::NoMetadata) {
                self.contacts
                    .fetched
                    .insert(broker.id, self.image.kafka_offset());
            }
            let is_due = self.now.as_millis().is_multiple_of(2_000);
            let is_sent = is_due && !self.has(broker.id, Fault::NoHeartbeats);
            let age = self.contacts.heartbeat_ages.entry(broker.id).or_default();
            *age = if is_sent { Duration::ZERO } else { *age + TICK };
        }
        self.replicate();
        self.last = self.detector.step(&Observations {
            now: self.now,
            image: &self.image,
            mode: self.mode,
            timeouts: Timeouts::new(Duration::from_secs(9)),
            is_frozen: self.is_frozen,
            is_shutdown_delayed: self.is_shutdown_delayed,
            contacts: &self.contacts,
            readings: &self.readings,
        });
        self.readings = (self.last.questions.iter())
            .filter(|it| self.is_connected && !self.has(it.broker, Fault::NoResponses))
            .map(|it| self.respond(it))
            .collect();
    }

    fn end(&self, key: PartitionKey, id: BrokerId) -> u64 {
        self.ends.get(&(key, id)).copied().unwrap_or(0)
    }

    fn respond(&self, question: &Question) -> Reading {
        let offset = |key: PartitionKey| match question.mark {
            Mark::LogEnd => self.end(key, question.broker),
            Mark::HighWatermark => {
                let isr = &self.image.partition(key.0, key.1).unwrap().isr;
                isr.iter().map(|id| self.end(key, *id)).min().unwrap()
            }
        };
        let asked = question.partitions.iter();
        Reading {
            broker: question.broker,
            mark: question.mark,
            at: self.now + Duration::from_millis(5),
            offsets: asked
                .map(|&(key, epoch)| (key, epoch, offset(key)))
                .collect(),
        }
    }

    fn replicate(&mut self) {
        let rows: Vec<Arc<Partition>> = self.image.partitions().cloned().collect();
        let mut fetches = Vec::new();
        for row in &rows {
            let Some(leader) = row.leader else { continue };
            if self.busy.contains(&row.topic_id) && !self.has(leader, Fault::NoWrites) {
                *self.ends.entry((row.key(), leader)).or_default() += 1;
            }
            for &id in &row.replicas {
                let copied_at = *self.copied_at.entry((row.key(), id)).or_insert(self.now);
                fetches.push((copied_at, row.key(), leader, id));
            }
        }
        fetches.sort_unstable();
        let mut served = BTreeSet::new();
        for (_, key, leader, id) in fetches {
            let is_cut =
                |a, b: BrokerId| self.has(a, Fault::CutOff) || self.has(a, Fault::CutFrom(b.0));
            let is_blocked = is_cut(leader, id)
                || is_cut(id, leader)
                || self.has(leader, Fault::Unreachable)
                || self.has(id, Fault::NoWrites)
                || self.has(id, Fault::Corrupt(key.1.0))
                || (self.has(id, Fault::Slow) && !served.insert((leader, id)));
            if id == leader || !is_blocked {
                self.ends.insert((key, id), self.end(key, leader));
                self.copied_at.insert((key, id), self.now);
            }
        }
        for row in &rows {
            self.update_isr(row);
        }
    }

    /// Adds the followers that have just caught up, and drops those that have not for 30 seconds.
    fn update_isr(&mut self, row: &Partition) {
        let Some(leader) = row.leader.filter(|id| !self.has(*id, Fault::NoWrites)) else {
            return;
        };
        let key = row.key();
        let belongs = |id: &BrokerId| {
            let copied_at = self.copied_at[&(key, *id)];
            if row.is_in_sync(*id) {
                self.end(key, *id) == self.end(key, leader)
                    || self.now < copied_at + Duration::from_secs(30)
            } else {
                copied_at == self.now && self.image.is_active(*id)
            }
        };
        let isr: Vec<BrokerId> = row.replicas.iter().copied().filter(belongs).collect();
        if isr != row.isr {
            self.commit(Command::UpdatePartition(isr_proposal(
                &self.image,
                row,
                &isr,
            )));
        }
    }
}
