//! The quorum, the brokers and what can happen to them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dmq_ids::Rng;
use dmq_kafka::Quorum;
use dmq_kafka::fake::{FakeBroker, FakeListener};
use dmq_metadata::fixtures::{
    Cluster, apply_next, assigned, envelope, kafka_broker, session, voters,
};
use dmq_metadata::{
    BrokerId, BrokerIncarnation, Command, ConfirmKafkaRecovery, DirectoryId, EnableKafka,
    FeatureLevel, LogIndex, NodeId, Noop, Term, start_new_history_at,
};
use dmq_replica::HeldBroker;
use uuid::Uuid;

use super::Situation;
use super::checks::Fetch;
use super::history::{History, Lineage, Mark, incarnation_of};
use crate::holds::{Positions, Review};

/// The ID of each process. The last one is a duplicate, which never registers.
const IDS: [u32; 4] = [1, 2, 3, 1];
pub(super) const DUPLICATE: usize = 3;
/// Few, so that a broker that was stopped needs a snapshot.
const KEPT_RECORDS: usize = 12;

pub(super) type Checked = Result<(), String>;

pub(super) struct Process {
    pub(super) broker: FakeBroker,
    /// The last entry in its log.
    pub(super) end: Option<Mark>,
    is_running: bool,
}

/// The two nodes lead in turn.
struct Node {
    /// The last term that it led.
    term: Term,
    listener: FakeListener,
    positions: Positions,
    /// What its driver knows.
    reported: Vec<HeldBroker>,
}

pub(super) struct World {
    rng: Rng,
    pub(super) now: Duration,
    pub(super) history: History,
    backups: Vec<History>,
    nodes: [Node; 2],
    term: Term,
    /// When the leader first acted in its term.
    active_since: Option<Duration>,
    /// Whether the previous leader still acts as the leader of its term.
    has_deposed_leader: bool,
    pub(super) processes: Vec<Process>,
    /// The last fetch under each ID that the leader has judged in its term.
    pub(super) fetches: BTreeMap<BrokerId, Fetch>,
    /// The last such fetch of each process.
    pub(super) own_fetches: BTreeMap<usize, Fetch>,
    last_id: u64,
    pub(super) reached: BTreeSet<Situation>,
    pub(super) trace: Vec<String>,
}

impl Process {
    fn new(id: u32, directory: Uuid) -> Self {
        let mut broker = FakeBroker::new(id.cast_signed());
        broker.directory = directory;
        Self {
            broker,
            end: None,
            is_running: true,
        }
    }

    pub(super) fn id(&self) -> BrokerId {
        BrokerId(self.broker.id.cast_unsigned())
    }

    pub(super) fn directory(&self) -> DirectoryId {
        DirectoryId(self.broker.directory)
    }
}

impl Node {
    fn new(history: &History, term: Term, now: Duration) -> Self {
        let mut positions = Positions::default();
        positions.clear(now);
        Self {
            term,
            listener: FakeListener::new(&history.image, term, KEPT_RECORDS),
            positions,
            reported: Vec::new(),
        }
    }

    fn quorum(&self) -> Quorum {
        let own = NodeId(1 + u32::from(self.term.0 % 2 == 1));
        Quorum {
            own,
            leader: Some(own),
            term: self.term,
            is_caught_up: true,
            voters: Vec::new(),
            observers: Vec::new(),
        }
    }
}

impl World {
    pub(super) fn new(rng: Rng) -> Self {
        let history = History::new(Cluster::new().image);
        let process = |(id, number)| Process::new(id, Uuid::from_u64_pair(1, number));
        let mut world = Self {
            rng,
            now: Duration::ZERO,
            nodes: [(); 2].map(|()| Node::new(&history, Term(0), Duration::ZERO)),
            history,
            backups: Vec::new(),
            term: Term(0),
            active_since: None,
            has_deposed_leader: false,
            processes: IDS.into_iter().zip(0..).map(process).collect(),
            fetches: BTreeMap::new(),
            own_fetches: BTreeMap::new(),
            last_id: 0,
            reached: BTreeSet::new(),
            trace: Vec::new(),
        };
        world.processes[DUPLICATE].is_running = world.rng.once_in(2);
        world.wipe_quorum();
        world
    }

    pub(super) fn step(&mut self) -> Checked {
        let process = self.rng.below(IDS.len());
        match self.rng.below(100) {
            0..30 => return self.fetch(process),
            30..45 => return self.run_round(),
            45..57 => return self.run_upkeep(),
            57..60 => return self.fetch_from_deposed_leader(process),
            60..73 => (0..self.rng.between(1, 4)).for_each(|_| self.commit(Command::Noop(Noop))),
            73..78 => return self.pass_time(),
            78..83 => self.fail_over(),
            83..87 => self.stop_or_start(process),
            87..89 => self.wipe_broker(process),
            89..93 => self.back_up(),
            93..97 => self.restore(),
            97..99 => self.confirm(),
            _ => self.wipe_quorum(),
        }
        Ok(())
    }

    /// Follows the advice of the alarms, after which every broker must be served and no hold active.
    pub(super) fn repair(&mut self) -> Checked {
        self.confirm();
        for number in 0..IDS.len() {
            let process = &self.processes[number];
            if self.history.lineage(process.end) == Lineage::Foreign
                || self.is_stored_as_foreign(number)
                || process.broker.is_ahead_of(&self.leader().quorum())
            {
                self.wipe_broker(number);
            }
            self.processes[number].is_running = number != DUPLICATE;
        }
        self.now += Duration::from_mins(1);
        let end = self.history.image.kafka_offset();
        (0..6).try_for_each(|_| self.run_round())?;
        let mut brokers = self.processes[..DUPLICATE].iter();
        if let Some(process) = brokers.find(|process| process.broker.end_offset() < end) {
            return Err(format!("broker {} is never served", process.id()));
        }
        match self.held().first() {
            Some(held) => Err(format!("{held:?} is held for ever")),
            None => Ok(()),
        }
    }

    /// Returns what the leader's driver enforces: the last report, and the stored holds.
    pub(super) fn held(&self) -> Vec<HeldBroker> {
        let image = &self.history.image;
        let stored = image.active_holds().map(|hold| HeldBroker {
            id: hold.broker,
            offset: hold.offset,
            has_replicas: image.has_replicas_on(hold.broker),
            is_duplicate: false,
        });
        stored.chain(self.leader().reported.clone()).collect()
    }

    pub(super) fn leader_age(&self) -> Duration {
        self.now
            .saturating_sub(self.active_since.unwrap_or(self.now))
    }

    fn leader(&self) -> &Node {
        &self.nodes[self.leader_number()]
    }

    fn leader_number(&self) -> usize {
        usize::from(self.term.0 % 2 == 1)
    }

    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    fn commit(&mut self, command: Command) {
        let image = &mut self.history.image;
        let applied = apply_next(image, &envelope(command));
        applied.outcome.unwrap();
        let entry = std::iter::once((image.index(), self.term, &applied.changes));
        let leader = &mut self.nodes[self.leader_number()];
        leader.listener.log.append(entry, &self.history.image);
        self.mark();
    }

    fn mark(&mut self) {
        let offset = self.history.image.kafka_offset();
        if self
            .history
            .marks
            .last()
            .is_none_or(|last| last.offset < offset)
        {
            let id = self.next_id();
            self.history.marks.push(Mark { offset, id });
        }
    }

    fn run_round(&mut self) -> Checked {
        let first = self.rng.below(IDS.len());
        (first..first + IDS.len()).try_for_each(|number| self.fetch(number % IDS.len()))?;
        self.run_upkeep()
    }

    /// Runs the leader's periodic tasks.
    fn run_upkeep(&mut self) -> Checked {
        self.trace.push("upkeep".to_owned());
        self.active_since.get_or_insert(self.now);
        let before: Vec<_> = self.history.image.active_holds().copied().collect();
        let (image, now) = (&self.history.image, self.now);
        let leader = &mut self.nodes[self.leader_number()];
        leader.positions.prune(&leader.quorum(), image, now);
        if let Some(held) = leader.positions.report(image, now) {
            leader.reported = held;
        }
        if let Some(update) = leader.positions.due(image, self.term, now) {
            self.trace.push(format!("  stores {update:?}"));
            self.commit(Command::UpdateKafkaHolds(update));
        }
        self.check_holds(&before)
    }

    fn fetch(&mut self, number: usize) -> Checked {
        if !self.processes[number].is_running {
            return Ok(());
        }
        self.active_since.get_or_insert(self.now);
        let Some((is_held, review)) = self.poll(number, self.leader_number())? else {
            return Ok(());
        };
        self.check_fetch(number, is_held, review)?;
        // A known limitation has let a foreign broker through, and its log is now corrupt.
        if !is_held && self.history.lineage(self.processes[number].end) == Lineage::Foreign {
            self.wipe_broker(number);
            return Ok(());
        }
        self.advance(number);
        if !is_held && number != DUPLICATE && self.processes[number].end.is_some() {
            self.register(number);
        }
        Ok(())
    }

    /// A deposed leader takes the followers of its successor for foreign brokers.
    fn fetch_from_deposed_leader(&mut self, number: usize) -> Checked {
        let process = &self.processes[number];
        if !self.has_deposed_leader || self.history.lineage(process.end) != Lineage::Own {
            return Ok(());
        }
        if let Some((true, _)) = self.poll(number, 1 - self.leader_number())? {
            self.reached.insert(Situation::DeposedLeaderMisled);
        }
        self.advance(number);
        Ok(())
    }

    /// Sends a fetch, and downloads any snapshot. Returns whether the node held it, and its review,
    /// unless it neither held nor accepted it.
    fn poll(&mut self, number: usize, node: usize) -> Result<Option<(bool, Review)>, String> {
        let lineage = self.history.lineage(self.processes[number].end);
        let (node, broker) = (&mut self.nodes[node], &mut self.processes[number].broker);
        let (quorum, now, offset) = (node.quorum(), self.now, broker.end_offset());
        let image = node.listener.image().clone();
        let mut verdict = None;
        let polled = broker.poll_with(&mut node.listener, &quorum, |plan| {
            let review = node.positions.review(plan, &image, quorum.term, now);
            verdict = (plan.is_held() || plan.is_served()).then_some((plan.is_held(), review));
        });
        let term = quorum.term;
        (self.trace).push(format!(
            "process {number} fetches {offset} in {term}: {verdict:?}"
        ));
        if lineage == Lineage::Foreign && matches!(verdict, Some((false, _))) {
            return Ok(verdict);
        }
        polled?;
        while broker.is_downloading() {
            broker.poll(&mut node.listener, &quorum)?;
        }
        if let Some((_, Review::NewlyHeld)) = verdict
            && let Some(held) = node.positions.report(&image, now)
        {
            node.reported = held;
        }
        Ok(verdict)
    }

    /// Notes what the process has just read.
    fn advance(&mut self, number: usize) {
        let process = &mut self.processes[number];
        let offset = process.broker.end_offset();
        if offset != process.end.map_or(0, |end| end.offset) {
            let mut marks = self.history.marks.iter();
            process.end = Some(*marks.find(|mark| mark.offset == offset).unwrap());
        }
    }

    /// Registers a broker's current disk, and gives a new broker a replica.
    fn register(&mut self, number: usize) {
        let (id, directory) = (IDS[number], self.processes[number].directory());
        if self.is_registered(number) || self.rng.once_in(4) {
            return;
        }
        self.trace.push(format!("process {number} registers"));
        let is_new = self.history.image.broker(BrokerId(id)).is_none();
        if !is_new {
            self.commit(Command::FenceBroker(session(&self.history.image, id)));
        }
        let mut registration = kafka_broker(id);
        registration.incarnation = Some(BrokerIncarnation(directory.0));
        registration.kafka.as_mut().unwrap().directories = vec![directory];
        self.commit(Command::RegisterBroker(registration));
        self.commit(Command::UnfenceBroker(session(&self.history.image, id)));
        if is_new {
            self.commit(assigned(&format!("topic-{id}"), &[&[id]]));
        }
    }

    pub(super) fn is_stored_as_foreign(&self, number: usize) -> bool {
        let process = &self.processes[number];
        let offset = process.end.map_or(0, |end| end.offset);
        let image = &self.history.image;
        image.is_foreign_log(process.id(), process.directory(), offset)
    }

    pub(super) fn is_registered(&self, number: usize) -> bool {
        let process = &self.processes[number];
        let broker = self.history.image.broker(process.id());
        let registration = broker.and_then(|broker| broker.kafka.as_ref());
        registration.is_some_and(|kafka| kafka.directories.contains(&process.directory()))
    }

    /// The periodic tasks would run meanwhile.
    fn pass_time(&mut self) -> Checked {
        self.run_upkeep()?;
        let seconds = *self.rng.pick(&[1, 6, 11, 400]).unwrap();
        self.trace.push(format!("{seconds} s pass"));
        self.now += Duration::from_secs(seconds);
        Ok(())
    }

    fn fail_over(&mut self) {
        self.elect(Term(self.term.0 + 1));
        self.has_deposed_leader = true;
    }

    /// The new leader's positions are as it left them, because it may never have seen that it was
    /// deposed.
    fn elect(&mut self, term: Term) {
        self.trace.push(format!("term {term} starts"));
        (self.term, self.active_since) = (term, None);
        let (image, leader) = (&self.history.image, &mut self.nodes[self.leader_number()]);
        leader.term = term;
        leader.listener = FakeListener::new(image, term, KEPT_RECORDS);
        self.fetches.clear();
        self.own_fetches.clear();
    }

    fn stop_or_start(&mut self, number: usize) {
        self.processes[number].is_running ^= true;
    }

    /// Deletes the metadata log, or replaces the whole disk.
    fn wipe_broker(&mut self, number: usize) {
        let old = &self.processes[number].broker;
        if old.is_held {
            self.reached.insert(Situation::HeldBrokerStartedAfresh);
        }
        let mut directory = old.directory;
        self.history.exposed.remove(&DirectoryId(directory));
        for backup in &mut self.backups {
            backup.exposed.remove(&DirectoryId(directory));
        }
        if self.rng.once_in(2) {
            directory = Uuid::from_u64_pair(2, self.next_id());
        }
        self.trace
            .push(format!("process {number} starts afresh in {directory}"));
        self.processes[number] = Process::new(IDS[number], directory);
    }

    fn back_up(&mut self) {
        self.trace.push(format!("backup {}", self.backups.len()));
        self.backups.push(self.history.clone());
    }

    /// Sometimes reuses an incarnation, as a second restore of one file does.
    fn restore(&mut self) {
        if self.backups.is_empty() {
            return;
        }
        let number = self.rng.below(self.backups.len());
        let mut history = self.backups[number].clone();
        let ends = self
            .processes
            .iter()
            .map(|process| incarnation_of(process.broker.end_offset()));
        let last = ends.fold(self.history.incarnation(), u64::max);
        let incarnation = if self.rng.once_in(2) { last } else { last + 1 };
        let incarnation = incarnation.max(history.incarnation() + 1);
        self.trace.push(format!(
            "backup {number} is restored as incarnation {incarnation}"
        ));
        // The first offset of an incarnation without records counts as lost too.
        if history.image.kafka_offset() % (1 << 40) == 1
            && history.confirmed_in < history.incarnation()
        {
            history.marks.pop();
        }
        while history.incarnation() < incarnation {
            let index = LogIndex(history.image.index().0 + (1 << 32));
            start_new_history_at(&mut history.image, index).unwrap();
        }
        history.unmet = history.image.brokers().map(|broker| broker.id).collect();
        self.replace_quorum(history);
        self.mark();
    }

    fn confirm(&mut self) {
        self.trace.push("the recovery is confirmed".to_owned());
        self.commit(Command::ConfirmKafkaRecovery(ConfirmKafkaRecovery));
        self.history.confirmed_in = self.history.incarnation();
    }

    fn wipe_quorum(&mut self) {
        self.trace.push("the quorum is wiped".to_owned());
        // Like an imported quorum, one at this level has no list of the directories that it served.
        let level = if self.rng.once_in(3) {
            FeatureLevel(7)
        } else {
            FeatureLevel::MAX
        };
        self.replace_quorum(History::new(Cluster::at_level(level).image));
        self.commit(Command::EnableKafka(EnableKafka {
            id_base: 9_000,
            voters: voters(&[1, 2]),
        }));
    }

    fn replace_quorum(&mut self, history: History) {
        let term = Term((history.incarnation() << 32) + self.rng.between(1, 3));
        self.nodes = [(); 2].map(|()| Node::new(&history, term, self.now));
        self.history = history;
        self.has_deposed_leader = false;
        self.elect(term);
    }
}
