//! Makes brokers sick, and runs the stall detector on every node that believes it is the controller.

use std::collections::BTreeMap;
use std::time::Duration;

use dmq_controller::stalls::{
    Contacts, Finding, Mode, Observations, Question, Reading, StallDetector, TICK, Timeouts,
};
use dmq_ids::{Rng, Term};
use dmq_metadata::quarantine::Origin;
use dmq_metadata::{
    BrokerId, Change, ClusterId, Command, EnableKafka, Image, Noop, SetQuarantine, advance, apply,
    balance,
};
use dmq_replica::{DriverInput, HeldBroker, Reply};

use super::brokers::{Cluster, Health};
use super::history::Violation;
use super::kafka;
use super::node::CLUSTER;
use super::params::{MS, Params, SECOND};
use super::quarantine::{self, Deadlines};
use super::world::{Event, World};

const STEP: u64 = 250 * MS;
const SESSION_TIMEOUT: Duration = Duration::from_secs(9);
/// Covers the longest quarantine and the longest probation.
const RELEASE_TIMEOUT: u64 = 3_600 * SECOND;
/// Those that can lead to a quarantine are the most frequent.
const ILLNESSES: [Health; 15] = [
    Health::CutOff,
    Health::CutOff,
    Health::CutOff,
    Health::CutOff,
    Health::HungDisk,
    Health::HungDisk,
    Health::HungDisk,
    Health::HungDisk,
    Health::HungDataDisk,
    Health::HungMetadataDisk,
    Health::Paused,
    Health::Slow,
    Health::Stopping,
    Health::Down,
    Health::Down,
];

/// One process's detector and its observations, for one term.
#[derive(Debug, Default)]
pub(super) struct Monitor {
    term: Term,
    detector: StallDetector,
    stepped_at: Duration,
    fetched: BTreeMap<BrokerId, u64>,
    heartbeats: BTreeMap<BrokerId, u64>,
    questions: Vec<Question>,
    readings: Vec<Reading>,
    findings: Vec<Finding>,
}

impl Monitor {
    fn contacts(&self, now: u64) -> Contacts {
        let age = |(id, at): (&BrokerId, &u64)| (*id, Duration::from_micros(now - at));
        Contacts {
            fetched: self.fetched.clone(),
            heartbeat_ages: self.heartbeats.iter().map(age).collect(),
        }
    }
}

pub(super) struct Sickness {
    rng: Rng,
    /// The committed state, replayed one entry at a time.
    image: Image,
    cluster: Cluster,
    /// Whether the controller can ask the brokers for offsets.
    has_connection: bool,
    deadlines: Deadlines,
    next_incident: u64,
    held_until: Option<u64>,
    /// The incidents and quarantines so far, for a failure message.
    story: Vec<String>,
}

impl Sickness {
    pub(super) fn new(params: &Params) -> Self {
        let mut rng = Rng::new(params.seed ^ 0x51c);
        Self {
            image: Image::new(ClusterId::parse(CLUSTER).expect("a valid cluster ID")),
            cluster: Cluster::new(&mut rng),
            has_connection: !rng.once_in(5),
            deadlines: Deadlines::default(),
            next_incident: 30 * SECOND,
            held_until: None,
            story: Vec::new(),
            rng,
        }
    }

    fn has_recovered(&self) -> bool {
        let (mut rows, mut brokers) = (self.image.partitions(), self.cluster.brokers.iter());
        self.image.quarantines().next().is_none()
            && brokers.all(|(id, it)| it.health == Health::Well && self.image.is_active(*id))
            && rows.all(|it| it.leader.is_some() && it.isr == it.replicas)
    }

    /// Returns what an administrator and the controller's other tasks propose now.
    fn routine_commands(&self, nodes: usize, now: u64) -> Vec<Command> {
        let (image, mut commands) = (&self.image, Vec::new());
        if !image.serves_kafka() {
            let (id_base, voters) = (9_000, kafka::voters(nodes, 9_093));
            return vec![Command::EnableKafka(EnableKafka { id_base, voters })];
        }
        if image.active_brokers().len() == self.cluster.brokers.len() {
            let topics = self.cluster.topics.iter();
            let missing = topics.filter(|it| image.topic_by_id(it.topic_id).is_none());
            commands.extend(missing.cloned().map(Command::CreateTopic));
        }
        if now.is_multiple_of(500 * MS) {
            commands.push(Command::Noop(Noop));
        }
        if now.is_multiple_of(40 * SECOND) {
            commands.extend(balance::elections(image).map(Command::from));
            let manual = image
                .quarantines()
                .filter(|(_, it)| it.origin == Origin::Manual);
            commands.extend(manual.map(|(id, _)| SetQuarantine::release(id)));
        }
        commands
    }
}

fn is_heartbeat_due(id: BrokerId, now: u64) -> bool {
    (now + u64::from(id.0) * STEP).is_multiple_of(2 * SECOND)
}

impl World {
    pub(super) fn run_sickness(&mut self) -> Result<(), Violation> {
        if self.requests.quiet {
            return Ok(());
        }
        self.after(STEP, Event::Sickness);
        self.step_sickness().map_err(|it| self.explain(&it))
    }

    /// Checks that every quarantine ends after the faults, and that every replica is in sync again.
    pub(super) fn finish_quarantines(&mut self) -> Result<(), Violation> {
        if self.run(self.time.now + RELEASE_TIMEOUT, |it| {
            it.sickness.has_recovered()
        })? {
            return Ok(());
        }
        Err(self.explain("the brokers did not recover after the faults"))
    }

    fn step_sickness(&mut self) -> Result<(), Violation> {
        let now = self.time.now;
        self.replay_for_brokers()?;
        if self.sickness.held_until.take_if(|it| *it <= now).is_some() {
            self.set_held_brokers(&[]);
        }
        if self.plan.chaos && now >= self.sickness.next_incident {
            self.start_incident();
        }
        self.run_brokers();
        for node in 0..self.nodes.len() {
            if let Some(command) = self.run_monitor(node)? {
                self.propose(node, command, Reply::new(drop));
            }
        }
        let controller = self.controller().map(|node| &self.nodes[node]);
        let sickness = &mut self.sickness;
        let monitor = controller
            .filter(|it| it.paused_until.max(it.slow_disk_until) <= now && !it.stopping)
            .and_then(|it| it.process.as_ref()?.monitor.as_ref())
            .filter(|_| sickness.held_until.is_none());
        let (deadlines, image) = (&mut sickness.deadlines, &sickness.image);
        deadlines.observe_controller(monitor.map(|it| it.term), image, now);
        deadlines.check_release(image, now)?;
        deadlines.check_detection(image, &sickness.cluster, sickness.has_connection, now)
    }

    fn replay_for_brokers(&mut self) -> Result<(), Violation> {
        while self.sickness.image.index() < self.history.last() {
            let Sickness { image, cluster, .. } = &mut self.sickness;
            let (before, index) = (image.clone(), image.index().next());
            let Some(envelope) = self.history.take_command(index)? else {
                advance(image, index).map_err(|it| it.to_string())?;
                continue;
            };
            let applied = apply(image, index, &envelope).map_err(|it| it.to_string())?;
            let command = &envelope.command;
            quarantine::check_entry(command, &before, image, &mut self.faults)?;
            for change in &applied.changes.rows {
                if let Change::PutPartition(new) = change
                    && let Some(old) = before.partition(new.topic_id, new.partition_id)
                {
                    cluster.follow(command, old, new, self.time.now)?;
                }
            }
            if let Command::SetQuarantine(set) = command {
                self.narrate(&format!("{set:?}: {:?}", applied.outcome));
            }
        }
        Ok(())
    }

    fn start_incident(&mut self) {
        let (now, controller) = (self.time.now, self.controller());
        let (rng, image) = (&mut self.sickness.rng, &self.sickness.image);
        let cluster = &mut self.sickness.cluster;
        // Incidents come in bunches, so that they overlap.
        let gap = if rng.once_in(2) { 20 } else { 150 };
        self.sickness.next_incident = now + rng.between(0, gap * SECOND);
        let longest = if rng.once_in(4) { 4 } else { 120 };
        let until = now + rng.between(STEP, longest * SECOND);
        let mut ids: Vec<_> = cluster.brokers.keys().copied().collect();
        ids.extend(image.quarantines().map(|(id, _)| id));
        let id = ids[rng.below(ids.len())];
        match (rng.below(12), controller, cluster.brokers.get_mut(&id)) {
            (0, Some(node), _) => {
                self.kill(node);
                self.narrate("the controller is killed");
            }
            (1, Some(node), _) => {
                self.propose(node, SetQuarantine::manual(id, ""), Reply::new(drop));
            }
            (2, ..) => {
                self.sickness.held_until = Some(until);
                self.set_held_brokers(&[HeldBroker {
                    id,
                    offset: 0,
                    has_replicas: true,
                    is_duplicate: false,
                }]);
                self.narrate(&format!("leadership is frozen until {} ms", until / MS));
            }
            (_, _, Some(broker)) if broker.health == Health::Well => {
                let health = ILLNESSES[rng.below(ILLNESSES.len())];
                (broker.health, broker.sick_since, broker.heals_at) = (health, now, until);
                self.narrate(&format!(
                    "broker {id} is {health:?} until {} ms",
                    until / MS
                ));
            }
            _ => {}
        }
    }

    fn run_brokers(&mut self) {
        let (now, mut heartbeats) = (self.time.now, Vec::new());
        let mut commands = self.sickness.routine_commands(self.nodes.len(), now);
        let (rng, image) = (&mut self.sickness.rng, &self.sickness.image);
        let cluster = &mut self.sickness.cluster;
        for (&id, broker) in &mut cluster.brokers {
            broker.advance(id, image, now);
            if is_heartbeat_due(id, now) {
                heartbeats.extend(broker.heartbeat(id, image));
                commands.extend(broker.registration(id, now));
            }
        }
        for row in image.partitions() {
            commands.extend(cluster.replicate(image, row, now, rng));
        }
        let Some(node) = self.controller() else {
            return;
        };
        for heartbeat in heartbeats {
            let input = DriverInput::Heartbeat(heartbeat, Reply::new(drop));
            self.queue_driver(node, self.nodes[node].pid, input);
        }
        for command in commands {
            self.propose(node, command, Reply::new(drop));
        }
    }

    fn run_monitor(&mut self, node: usize) -> Result<Option<Command>, Violation> {
        let (now, is_current) = (self.time.now, self.controller() == Some(node));
        let is_awake = self.nodes[node].paused_until <= now;
        let Some(process) = self.nodes[node].process.as_mut().filter(|_| is_awake) else {
            return Ok(None);
        };
        let (status, view) = (process.driver.status(), &process.view.image);
        let is_ready = status.is_leader() && process.view.last.term == status.term;
        process
            .monitor
            .take_if(|it| !is_ready || it.term != status.term);
        if !is_ready {
            return Ok(None);
        }
        let monitor = process.monitor.get_or_insert_default();
        monitor.term = status.term;
        let (rng, image) = (&mut self.sickness.rng, &self.sickness.image);
        let cluster = &mut self.sickness.cluster;
        for (id, broker) in &cluster.brokers {
            if is_current && broker.health.responds() && is_heartbeat_due(*id, now) {
                monitor.heartbeats.insert(*id, now);
            }
            // Brokers take different times to find a new controller, and leave a deposed one.
            let odds = if monitor.fetched.contains_key(id) {
                900
            } else {
                300
            };
            if is_current && broker.health.fetches_metadata() && rng.chance(odds) {
                monitor.fetched.insert(*id, view.kafka_offset());
            } else if is_current && broker.health.responds() && !broker.health.fetches_metadata() {
                // It sends heartbeats to a controller from which it may never have fetched.
                monitor.fetched.entry(*id).or_insert(0);
            }
        }
        for question in monitor.questions.extract_if(.., |_| rng.chance(900)) {
            if self.sickness.has_connection && cluster.health(question.broker).responds() {
                monitor
                    .readings
                    .push(cluster.respond(image, &question, now));
            }
        }
        if Duration::from_micros(now) < monitor.stepped_at + TICK {
            return Ok(None);
        }
        monitor.stepped_at = Duration::from_micros(now);
        let contacts = monitor.contacts(now);
        let mut decision = monitor.detector.step(&Observations {
            now: monitor.stepped_at,
            image: view,
            mode: Mode::Act,
            timeouts: Timeouts::new(SESSION_TIMEOUT),
            is_frozen: process.hold.was_active(),
            is_shutdown_delayed: status.is_shutdown_delayed,
            contacts: &contacts,
            readings: &std::mem::take(&mut monitor.readings),
        });
        let is_free = |broker| monitor.questions.iter().all(|it| it.broker != broker);
        decision.questions.retain(|it| is_free(it.broker));
        monitor.questions.extend(decision.questions);
        monitor.findings = decision.findings;
        if let Some(Command::SetQuarantine(set)) = &decision.command {
            quarantine::check_proposal(set, view, cluster, now)?;
        }
        Ok(decision.command)
    }

    fn narrate(&mut self, what: &str) {
        let line = format!("{} ms: {what}", self.time.now / MS);
        self.sickness.story.push(line);
    }

    /// Adds the latest incidents and the current state to a violation.
    fn explain(&self, violation: &str) -> Violation {
        let Sickness {
            image,
            story,
            has_connection,
            ..
        } = &self.sickness;
        let mut lines = vec![format!("{violation} (connection: {has_connection})")];
        lines.extend_from_slice(&story[story.len().saturating_sub(10)..]);
        let processes = self.nodes.iter().filter_map(|it| it.process.as_ref());
        let monitors = processes.filter_map(|it| it.monitor.as_ref());
        lines.extend(monitors.map(|it| format!("{:?}, fetched {:?}", it.findings, it.fetched)));
        for topic in image.topics() {
            let rows = image.partitions_of(topic.id);
            let rows: Vec<_> = rows
                .map(|it| (it.leader, &it.isr, it.eligible_replicas()))
                .collect();
            lines.push(format!("{} (leader, ISR, ELR): {rows:?}", topic.name));
        }
        lines.join("\n  ").replace("BrokerId", "")
    }
}
