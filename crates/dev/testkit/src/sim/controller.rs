//! Drives the `controller` crate on one node, as `runtime` does, against the model brokers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use dmq_controller::balancer::{self, Balancer};
use dmq_controller::crashes::{ConnectionId, CrashDetector, ProbeOutcome, addresses_of};
use dmq_controller::elections::{
    ConnectionSettings, Elections, Found, Questions, RoundPlan, SHORT_WAIT,
};
use dmq_controller::heartbeats::Heartbeats;
use dmq_controller::removals::Removals;
use dmq_controller::stalls::{
    self, Contacts, Finding, Observations, Question, Reading, StallDetector, Timeouts,
};
use dmq_controller::transfers::LeaderTransfer;
use dmq_controller::{LocalState, active_term};
use dmq_ids::{Rng, Term};
use dmq_metadata::{BrokerId, BrokerSession, Command, Image};
use dmq_rebalance::sizes::Snapshot;
use dmq_replica::Status;

use super::brokers::{Cluster, ELECTION_WAIT, Health, is_heartbeat_due};
use super::history::Violation;
use super::params::SECOND;
use super::quarantine;

const SESSION_TIMEOUT: Duration = Duration::from_secs(9);

/// What one process remembers.
#[derive(Debug, Default)]
pub(super) struct Controller {
    crashes: CrashDetector,
    connections: BTreeMap<BrokerId, ConnectionId>,
    elections: Elections,
    round: Option<Round>,
    next_round: Duration,
    pub(super) tenure: Option<Tenure>,
}

/// A round of [`Elections`] whose responses are on their way.
#[derive(Debug)]
struct Round {
    asked_at: Duration,
    image: Image,
    status: Status,
    found: Found,
}

/// What the active controller remembers during one term.
#[derive(Debug)]
pub(super) struct Tenure {
    pub(super) term: Term,
    balancer: Balancer,
    balanced_at: Duration,
    removals: Removals,
    detector: StallDetector,
    stepped_at: Duration,
    transfer: LeaderTransfer,
    pub(super) fetched: BTreeMap<BrokerId, u64>,
    heartbeats: BTreeMap<BrokerId, Duration>,
    questions: Vec<Question>,
    readings: Vec<Reading>,
    pub(super) findings: Vec<Finding>,
    pub(super) sizes: Snapshot,
    /// The live brokers whose last connection a firewall has reset.
    reset: BTreeSet<BrokerId>,
}

/// A node's surroundings in one step.
pub(super) struct Surroundings<'a> {
    pub(super) local: LocalState<'a>,
    /// The simulated time, in microseconds.
    pub(super) now: u64,
    pub(super) cluster: &'a Cluster,
    /// Whether the brokers take this node for the controller.
    pub(super) is_current: bool,
}

#[derive(Debug, Default)]
pub(super) struct Decisions {
    pub(super) commands: Vec<Command>,
    pub(super) crashed: Vec<BrokerSession>,
}

impl Controller {
    pub(super) fn step(
        &mut self,
        around: &Surroundings<'_>,
        rng: &mut Rng,
    ) -> Result<Decisions, Violation> {
        let term = active_term(around.local.status);
        if self.tenure.as_ref().map(|it| it.term) != term {
            self.tenure = term.map(|term| Tenure::new(term, around.local.now));
        }
        self.follow_connections(around);
        let mut decisions = Decisions {
            crashed: self.detect_crashes(around)?,
            commands: self.elect(around),
        };
        if let Some(tenure) = &mut self.tenure {
            let heartbeats = tenure.hear_brokers(around, rng);
            decisions
                .commands
                .extend(tenure.removals.step(around.local, &heartbeats));
            tenure.collect_sizes(around);
            decisions.commands.extend(tenure.detect_stalls(around)?);
            decisions.commands.extend(tenure.transfer_leaders(around));
            decisions.commands.extend(tenure.balance(around.local));
        }
        Ok(decisions)
    }

    fn follow_connections(&mut self, around: &Surroundings<'_>) {
        let LocalState { now, image, .. } = around.local;
        for (&id, broker) in &around.cluster.brokers {
            let connection = broker.process_id();
            let is_connected = around.is_current && broker.health.responds();
            // A paused process or a host without power leaves its connections open.
            let is_silent = broker.health == Health::Paused || broker.is_without_power;
            let is_closed =
                |open: &ConnectionId| *open != connection || !(is_connected || is_silent);
            if let Some(open) = self.connections.get(&id).copied().filter(is_closed) {
                let is_reset = broker.health == Health::Firewalled;
                self.connections.remove(&id);
                self.crashes.disconnect(id, open, !is_reset, now);
                if let Some(tenure) = self.tenure.as_mut().filter(|_| is_reset) {
                    tenure.reset.insert(id);
                }
            }
            if is_connected {
                self.connections.insert(id, connection);
                self.crashes.record_request(id, connection, now);
                if let Some(tenure) = &mut self.tenure {
                    tenure.reset.remove(&id);
                }
            }
            // The other nodes get the addresses from the controller.
            if let Some(row) = image
                .broker(id)
                .filter(|it| !it.fenced && broker.health.responds())
            {
                let session = BrokerSession {
                    broker_id: id,
                    epoch: row.epoch,
                };
                let ip = Ipv4Addr::from_bits(Ipv4Addr::LOCALHOST.to_bits() + id.0);
                self.crashes.locate(session, ip.into());
            }
        }
    }

    fn detect_crashes(
        &mut self,
        around: &Surroundings<'_>,
    ) -> Result<Vec<BrokerSession>, Violation> {
        let LocalState { now, image, .. } = around.local;
        let addresses = |session, ip| addresses_of(image, session, ip, |_| Vec::new());
        let mut crashed = Vec::new();
        for probe in self
            .crashes
            .start_probes(self.tenure.is_some(), addresses, now)
        {
            let id = probe.session.broker_id;
            let broker = &around.cluster.brokers[&id];
            let outcome = match broker.health {
                Health::Down if broker.is_without_power => ProbeOutcome::Unknown,
                Health::Down | Health::Firewalled => ProbeOutcome::Refused,
                _ => ProbeOutcome::Accepted,
            };
            if !self.crashes.finish_probe(probe, outcome, now) {
                continue;
            }
            let is_reset = self
                .tenure
                .as_ref()
                .is_some_and(|it| it.reset.contains(&id));
            if is_reset && broker.health == Health::Firewalled {
                return Err(format!("a firewall made broker {id} look crashed"));
            }
            crashed.push(probe.session);
        }
        Ok(crashed)
    }

    fn elect(&mut self, around: &Surroundings<'_>) -> Vec<Command> {
        let local = around.local;
        if local.now < self.next_round {
            return Vec::new();
        }
        if let Some(round) = self.round.take() {
            let asked = LocalState {
                now: round.asked_at,
                image: &round.image,
                status: &round.status,
            };
            let commands = self.elections.finish_round(asked, round.found, local);
            self.next_round = local.now + self.elections.interval(local.image);
            return commands;
        }
        let connection = around.cluster.is_reachable.then_some(ConnectionSettings {
            is_automatic: false,
            has_listener: true,
            has_worked: true,
            election_wait: Duration::from_micros(ELECTION_WAIT),
        });
        let responding = around
            .cluster
            .brokers
            .iter()
            .filter(|(_, it)| it.health.responds());
        let heartbeats = responding.map(|(id, it)| (*id, it.read_offset)).collect();
        let questions = match self.elections.start_round(local, connection, &heartbeats) {
            RoundPlan::Configure(command) => return vec![command],
            RoundPlan::Ask(questions) => questions,
            RoundPlan::StandBy => Questions::new(),
        };
        let found = around.cluster.log_ends(local.image, &questions);
        if !found.failed.is_empty() {
            self.next_round = local.now + SHORT_WAIT;
        }
        self.round = Some(Round {
            asked_at: local.now,
            image: local.image.clone(),
            status: local.status.clone(),
            found,
        });
        Vec::new()
    }
}

impl Tenure {
    fn new(term: Term, now: Duration) -> Self {
        Self {
            term,
            balancer: Balancer::new(now),
            balanced_at: now,
            removals: Removals::default(),
            detector: StallDetector::default(),
            stepped_at: Duration::ZERO,
            transfer: LeaderTransfer::default(),
            fetched: BTreeMap::new(),
            heartbeats: BTreeMap::new(),
            questions: Vec::new(),
            readings: Vec::new(),
            findings: Vec::new(),
            sizes: Snapshot::default(),
            reset: BTreeSet::new(),
        }
    }

    fn hear_brokers(&mut self, around: &Surroundings<'_>, rng: &mut Rng) -> Heartbeats {
        let mut heartbeats = Heartbeats::new();
        let Surroundings {
            local,
            now,
            cluster,
            ..
        } = *around;
        for (id, broker) in cluster.brokers.iter().filter(|_| around.is_current) {
            if broker.health.responds() && is_heartbeat_due(*id, now) {
                self.heartbeats.insert(*id, local.now);
                heartbeats.insert(*id, broker.read_offset);
            }
            // Brokers take different times to find a new controller, and leave a deposed one.
            let odds = if self.fetched.contains_key(id) {
                900
            } else {
                300
            };
            if broker.health.fetches_metadata() && rng.chance(odds) {
                self.fetched.insert(*id, local.image.kafka_offset());
            } else if broker.health.responds() && !broker.health.fetches_metadata() {
                // It sends heartbeats to a controller from which it may never have fetched.
                self.fetched.entry(*id).or_insert(0);
            }
        }
        for question in self.questions.extract_if(.., |_| rng.chance(900)) {
            self.readings.extend(cluster.offsets(&question, local.now));
        }
        heartbeats
    }

    fn collect_sizes(&mut self, around: &Surroundings<'_>) {
        let Surroundings {
            local,
            now,
            cluster,
            ..
        } = *around;
        self.sizes.is_collected = cluster.is_reachable;
        self.sizes.now = local.now;
        self.sizes
            .reports
            .retain(|id, _| local.image.broker(*id).is_some_and(|it| !it.fenced));
        if !now.is_multiple_of(SECOND) {
            return;
        }
        for broker in local.image.brokers().filter(|it| !it.fenced) {
            if let Some(mut report) = cluster.sizes(local.image, broker.id, now) {
                report.stamp(local.now, self.sizes.broker(broker.id));
                self.sizes.reports.insert(broker.id, Arc::new(report));
            }
        }
    }

    fn detect_stalls(&mut self, around: &Surroundings<'_>) -> Result<Option<Command>, Violation> {
        let LocalState { now, image, status } = around.local;
        if now < self.stepped_at + stalls::TICK {
            return Ok(None);
        }
        self.stepped_at = now;
        let age = |(id, at): (&BrokerId, &Duration)| (*id, now.saturating_sub(*at));
        let contacts = Contacts {
            fetched: self.fetched.clone(),
            heartbeat_ages: self.heartbeats.iter().map(age).collect(),
        };
        let mut decision = self.detector.step(&Observations {
            now,
            image,
            mode: around.cluster.mode,
            timeouts: Timeouts::new(SESSION_TIMEOUT),
            is_frozen: status.is_leadership_frozen,
            is_shutdown_delayed: status.is_shutdown_delayed,
            contacts: &contacts,
            readings: &std::mem::take(&mut self.readings),
        });
        let is_free = |broker| self.questions.iter().all(|it| it.broker != broker);
        decision.questions.retain(|it| is_free(it.broker));
        self.questions.extend(decision.questions);
        self.findings = decision.findings;
        if let Some(Command::SetQuarantine(set)) = &decision.command {
            quarantine::check_proposal(set, image, around.cluster, around.now)?;
        }
        Ok(decision.command)
    }

    fn transfer_leaders(&mut self, around: &Surroundings<'_>) -> Option<Command> {
        let LocalState { now, image, status } = around.local;
        if status.is_leadership_frozen {
            return None;
        }
        let applied = |id| Some(around.cluster.brokers.get(&id)?.read_offset);
        let timeouts = Timeouts::new(SESSION_TIMEOUT);
        let survey = self.transfer.step(now, image, timeouts, applied)?;
        let request = survey.conclude(now, &around.cluster.logs(&survey))?;
        Some(Command::TransferLeaders(request))
    }

    fn balance(&mut self, local: LocalState<'_>) -> Vec<Command> {
        if local.now < self.balanced_at + balancer::TICK {
            return Vec::new();
        }
        self.balanced_at = local.now;
        let rounds = self.balancer.step(local);
        rounds.into_iter().flat_map(|it| it.commands).collect()
    }
}
