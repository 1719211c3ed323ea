//! Makes brokers sick, crashes them and fills their disks, and runs the controller on every node.

use std::time::Duration;

use dmq_controller::LocalState;
use dmq_controller::stalls::Mode;
use dmq_ids::Rng;
use dmq_metadata::fixtures::set;
use dmq_metadata::quarantine::Origin;
use dmq_metadata::{
    BrokerId, Change, ClusterId, Command, EnableKafka, Image, Noop, SetQuarantine, advance, apply,
    balance,
};
use dmq_replica::{DriverInput, HeldBroker, Reply};

use super::brokers::{Cluster, Health, STEP, is_heartbeat_due, new_replicas};
use super::controller::Surroundings;
use super::history::Violation;
use super::kafka;
use super::node::CLUSTER;
use super::overlaps::Overlaps;
use super::params::{MS, Params, SECOND};
use super::quarantine::{self, Deadlines};
use super::world::{Event, World};

/// How often leaders are balanced, in seconds.
const BALANCE_INTERVAL: u64 = 10;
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

pub(super) struct Sickness {
    rng: Rng,
    /// The committed state, replayed one entry at a time.
    image: Image,
    cluster: Cluster,
    deadlines: Deadlines,
    overlaps: Overlaps,
    next_incident: u64,
    held_until: Option<u64>,
    /// The incidents and quarantines so far, for a failure message.
    story: Vec<String>,
}

impl Sickness {
    pub(super) fn new(params: &Params) -> Self {
        let mut rng = Rng::new(params.seed ^ 0x51c);
        // The three lowest bits of the seed have chosen the kind of run.
        let mode = if (params.seed >> 3).is_multiple_of(2) {
            Mode::Safe
        } else {
            Mode::Act
        };
        Self {
            image: Image::new(ClusterId::parse(CLUSTER).expect("a valid cluster ID")),
            cluster: Cluster::new(params.outages, mode, &mut rng),
            deadlines: Deadlines::default(),
            overlaps: Overlaps::default(),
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

    /// Returns what an administrator and the writer of no-ops propose now.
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
        if balance::interval_seconds(image) != Some(BALANCE_INTERVAL) {
            let name = "leader.imbalance.check.interval.seconds";
            commands.push(set("brokers/default", name, &BALANCE_INTERVAL.to_string()));
        }
        if now.is_multiple_of(500 * MS) {
            commands.push(Command::Noop(Noop));
        }
        if now.is_multiple_of(40 * SECOND) {
            let manual = image
                .quarantines()
                .filter(|(_, it)| it.origin == Origin::Manual);
            commands.extend(manual.map(|(id, _)| SetQuarantine::release(id)));
        }
        commands
    }
}

impl World {
    pub(super) fn run_sickness(&mut self) -> Result<(), Violation> {
        if self.requests.quiet {
            return Ok(());
        }
        self.after(STEP, Event::Sickness);
        self.step_sickness().map_err(|it| self.explain(&it))
    }

    /// Checks that every election's wait, quarantine and job ends after the faults, and that every
    /// replica is in sync again.
    pub(super) fn finish_recovery(&mut self) -> Result<(), Violation> {
        if self.run(self.time.now + RELEASE_TIMEOUT, |it| {
            it.sickness.has_recovered() && it.moves.is_clean()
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
        self.run_brokers()?;
        for node in 0..self.nodes.len() {
            self.run_controller(node)?;
        }
        let controller = self.controller().map(|node| &self.nodes[node]);
        let Sickness {
            deadlines,
            image,
            cluster,
            held_until,
            ..
        } = &mut self.sickness;
        let tenure = controller
            .filter(|it| it.paused_until.max(it.slow_disk_until) <= now && !it.stopping)
            .and_then(|it| it.process.as_ref()?.controller.tenure.as_ref())
            .filter(|_| held_until.is_none());
        deadlines.observe_controller(tenure.map(|it| it.term), image, now);
        deadlines.check_release(image, now)?;
        if cluster.has_outages {
            deadlines.check_disks(image, cluster, now)
        } else {
            deadlines.check_detection(image, cluster, now)
        }
    }

    fn replay_for_brokers(&mut self) -> Result<(), Violation> {
        while self.sickness.image.index() < self.history.last() {
            let Sickness { image, cluster, .. } = &mut self.sickness;
            let (before, index) = (image.clone(), image.index().next());
            let envelope = self.history.take_command(index)?;
            if cluster.has_outages {
                self.faults.job_copies += self.moves.replay(envelope.as_ref())?;
            }
            let Some(envelope) = envelope else {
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
                    cluster.follow(command, image, [old, new], self.time.now)?;
                    let is_compared = image.compares_logs() && new.is_unclean_successor_of(old);
                    self.faults.compared_logs += u64::from(is_compared);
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
        if cluster.has_outages && rng.once_in(2) {
            return self.start_outage(id, until);
        }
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
                if health == Health::Down {
                    cluster.crash(id, false, rng);
                }
                self.narrate(&format!(
                    "broker {id} is {health:?} until {} ms",
                    until / MS
                ));
            }
            _ => {}
        }
    }

    fn start_outage(&mut self, id: BrokerId, until: u64) {
        let now = self.time.now;
        let Sickness {
            rng,
            cluster,
            image,
            overlaps,
            ..
        } = &mut self.sickness;
        let what = match rng.below(9) {
            0 | 1 | 7 | 8 => {
                let mut targets = image.moving_partitions().flat_map(|row| new_replicas(row));
                let id = targets.next().unwrap_or(id);
                cluster.brokers.entry(id).or_default().full_until = until;
                format!("the disk of broker {id} is full")
            }
            kind @ (2 | 6) => {
                let broker = cluster.brokers.entry(id).or_default();
                if broker.health != Health::Well {
                    return;
                }
                (broker.health, broker.sick_since, broker.heals_at) =
                    (Health::Firewalled, now, until);
                if kind == 6 {
                    broker.health = Health::CutOff;
                    overlaps.add_brief_leader(id, now);
                }
                format!("broker {id} is {:?}", broker.health)
            }
            kind => {
                let mut ids: Vec<BrokerId> = cluster.brokers.keys().copied().collect();
                ids.retain(|id| {
                    cluster.brokers[id].health != Health::Down && (kind > 3 || rng.once_in(2))
                });
                for id in &ids {
                    cluster.crash(*id, true, rng);
                    let broker = cluster.brokers.entry(*id).or_default();
                    broker.sick_since = now;
                    broker.heals_at = rng.between(now, until);
                }
                if rng.once_in(2) {
                    overlaps.add_requests(now);
                }
                format!("brokers {ids:?} are without power at most")
            }
        };
        self.narrate(&format!("{what} until {} ms", until / MS));
    }

    fn run_brokers(&mut self) -> Result<(), Violation> {
        let (now, mut heartbeats) = (self.time.now, Vec::new());
        let mut commands = self.sickness.routine_commands(self.nodes.len(), now);
        let (rng, image) = (&mut self.sickness.rng, &self.sickness.image);
        let cluster = &mut self.sickness.cluster;
        commands.extend(self.sickness.overlaps.run(cluster, image, now, rng));
        cluster.advance(image, now, rng)?;
        for (&id, broker) in &cluster.brokers {
            if is_heartbeat_due(id, now) {
                heartbeats.extend(broker.heartbeat(id, image));
                commands.extend(broker.registration(id, now));
            }
        }
        commands.extend(cluster.replicate(image, now, rng)?);
        let Some(node) = self.controller() else {
            return Ok(());
        };
        for heartbeat in heartbeats {
            let input = DriverInput::Heartbeat(heartbeat, Reply::new(drop));
            self.queue_driver(node, self.nodes[node].pid, input);
        }
        for command in commands {
            self.propose(node, command, Reply::new(drop));
        }
        Ok(())
    }

    fn run_controller(&mut self, node: usize) -> Result<(), Violation> {
        let now = self.time.now;
        let is_current = self.controller() == Some(node);
        let is_awake = self.nodes[node].paused_until <= now;
        let Some(process) = self.nodes[node].process.as_mut().filter(|_| is_awake) else {
            return Ok(());
        };
        let around = Surroundings {
            local: LocalState {
                now: Duration::from_micros(now),
                image: &process.view.image,
                status: &process.driver.status(),
            },
            now,
            cluster: &self.sickness.cluster,
            is_current,
        };
        let decisions = process.controller.step(&around, &mut self.sickness.rng)?;
        for session in decisions.crashed {
            self.queue_driver(
                node,
                self.nodes[node].pid,
                DriverInput::BrokerCrashed(session),
            );
        }
        for command in decisions.commands {
            self.propose(node, command, Reply::new(drop));
        }
        if self.params.outages {
            self.take_job_turn(node);
        }
        Ok(())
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
            cluster,
            ..
        } = &self.sickness;
        let mut lines = vec![format!(
            "{violation} (connection: {})",
            cluster.is_reachable
        )];
        lines.extend_from_slice(&story[story.len().saturating_sub(10)..]);
        let processes = self.nodes.iter().filter_map(|it| it.process.as_ref());
        let tenures = processes.filter_map(|it| it.controller.tenure.as_ref());
        lines.extend(tenures.map(|it| format!("{:?}, fetched {:?}", it.findings, it.fetched)));
        for topic in image.topics() {
            let rows = image.partitions_of(topic.id);
            let rows: Vec<_> = rows
                .map(|it| (it.leader, &it.isr, it.eligible_replicas()))
                .collect();
            lines.push(format!("{} (leader, ISR, ELR): {rows:?}", topic.name));
        }
        lines.extend(image.jobs().unfinished().map(|job| format!("{job:?}")));
        lines.join("\n  ").replace("BrokerId", "")
    }
}
