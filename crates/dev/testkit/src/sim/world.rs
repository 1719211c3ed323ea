//! The state of the simulation and its event loop.

use std::sync::LazyLock;

use dmq_ids::Rng;
use dmq_raft::{LogIndex, MemberId, Message};
use dmq_replica::DriverInput;

use super::admin::Admin;
use super::corruption::Findings;
use super::history::{History, Violation};
use super::kafka::Kafka;
use super::messages::Delivery;
use super::moves::Moves;
use super::network::Network;
use super::node::{Part, SimNode};
use super::params::{MS, Params};
use super::plan::Plan;
use super::requests::Requests;
use super::sickness::Sickness;
use super::starvation::FIRST_ELECTION;
use super::time::Time;
use super::transfer::Transfers;
use super::{Faults, Report};

/// A scheduled event.
#[derive(Debug)]
pub(super) enum Event {
    /// A node's timer fires.
    Tick(usize, u32),
    /// A component processes its queue.
    Work(usize, u32, Part),
    /// A message arrives at a node.
    Arrive(usize, Delivery),
    /// A sender reads entries from the log that the driver did not have in memory.
    Fill(usize, u32, Message, std::ops::RangeInclusive<LogIndex>),
    /// The next chunk of a snapshot is sent.
    Piece(u64),
    /// A client acts, unless it has been rescheduled in the meantime.
    Client(usize, u32),
    /// The administrator tries to initialise the quorum.
    Initialize,
    /// A stopped node is restarted.
    Start(usize),
    /// A process that is shutting down finishes its in-flight requests.
    Drained(usize, u32),
    /// The planned fault with this number is injected.
    Fault(usize),
    /// A damaged node restarts on an empty disk.
    Replace(usize),
    /// The administrator considers the next membership change.
    Admin,
    /// A healthy controller's connections drop. Holds the number of terms that had a leader at the
    /// previous drop.
    Starvation(Option<usize>),
    /// The controllers take a step of a move job.
    Moves,
    /// The brokers that can get sick take a step, and so do the controllers.
    Sickness,
    /// All links are restored.
    Heal,
    /// A database comes back online.
    StoreUp(usize),
    /// A full disk has free space again.
    Space(usize),
    /// The fault phase ends.
    Calm,
    /// The periodic checks run.
    Check,
}

/// The complete state of a simulation.
pub(super) struct World {
    pub(super) params: Params,
    /// Randomness for scheduling.
    pub(super) rng: Rng,
    pub(super) time: Time,
    pub(super) nodes: Vec<SimNode>,
    pub(super) network: Network,
    pub(super) requests: Requests,
    /// Snapshot transfers in progress.
    pub(super) transfers: Transfers,
    pub(super) history: History,
    pub(super) kafka: Kafka,
    pub(super) moves: Moves,
    pub(super) sickness: Sickness,
    /// The administrator who changes the membership.
    pub(super) admin: Admin,
    /// Whether the quorum has been initialised.
    pub(super) initialized: bool,
    pub(super) plan: Plan,
    /// How the members reacted to corruption.
    pub(super) findings: Findings,
    /// Counters for the report.
    pub(super) faults: Faults,
}

impl World {
    /// Creates a world whose nodes are formatted and running, but not yet initialised.
    pub(super) fn new(params: Params) -> Result<Self, Violation> {
        let mut rng = Rng::new(params.seed ^ params.cuts.salt);
        let network = Network::new(&params, rng.split());
        let nodes: Vec<_> = (0..params.nodes + params.standby)
            .map(|index| SimNode::new(index, &params, &mut rng))
            .collect();
        let requests = Requests::new(&params, &mut rng);
        let mut world = Self {
            rng,
            time: Time::new(),
            nodes,
            network,
            requests,
            transfers: Transfers::default(),
            history: History::default(),
            kafka: Kafka::new(&params),
            moves: Moves::new(&params),
            sickness: Sickness::new(&params),
            admin: Admin::new(params.nodes),
            initialized: false,
            plan: Plan::draw(&params),
            findings: Findings::default(),
            faults: Faults::default(),
            params,
        };
        world.begin()?;
        Ok(world)
    }

    fn begin(&mut self) -> Result<(), Violation> {
        for node in 0..self.nodes.len() {
            self.start_node(node)?;
        }
        for client in 0..self.requests.clients.len() {
            self.client_after(client, 300 * MS);
        }
        self.after(MS, Event::Initialize);
        for (number, at) in self.plan.times() {
            if self.params.cuts.keeps(number) {
                self.time.at(at, Event::Fault(number));
            }
        }
        self.after(self.params.chaos, Event::Calm);
        self.after(100 * MS, Event::Check);
        if self.params.membership {
            self.after(MS, Event::Admin);
        }
        if self.params.moves {
            self.after(MS, Event::Moves);
        }
        if self.params.sick_brokers {
            self.after(0, Event::Sickness);
        }
        if self.params.starved {
            self.after(FIRST_ELECTION, Event::Starvation(None));
        }
        Ok(())
    }

    /// Schedules an event `delay` microseconds from now.
    pub(super) fn after(&mut self, delay: u64, event: Event) {
        self.time.at(self.time.now + delay, event);
    }

    /// Processes events until time `end` or until the condition holds. Returns whether it holds.
    pub(super) fn run(
        &mut self,
        end: u64,
        until: impl Fn(&Self) -> bool,
    ) -> Result<bool, Violation> {
        while let Some(event) = self.time.next(end) {
            self.record(&event);
            self.dispatch(event)?;
            if self.time.steps.is_multiple_of(64) && until(self) {
                return Ok(true);
            }
        }
        self.time.now = end;
        Ok(until(self))
    }

    /// Logs a node's activity to stderr if `DMQ_SIM_TRACE` is set. Useful for debugging a single
    /// seed.
    #[expect(clippy::print_stderr, reason = "opt-in debug output")]
    pub(super) fn trace(&self, node: usize, what: impl FnOnce() -> String) {
        static ENABLED: LazyLock<bool> =
            LazyLock::new(|| std::env::var_os("DMQ_SIM_TRACE").is_some());
        if *ENABLED {
            let (now, pid) = (self.time.now, self.nodes[node].pid);
            eprintln!("{now:>10} node {node}.{pid} {}", what());
        }
    }

    fn record(&mut self, event: &Event) {
        let (kind, detail) = match event {
            Event::Tick(node, pid) => (1, (*node as u64) << 32 | u64::from(*pid)),
            Event::Work(node, _, part) => (2, (*node as u64) << 8 | *part as u64),
            Event::Arrive(node, _) => (3, *node as u64),
            Event::Fill(node, ..) => (4, *node as u64),
            Event::Piece(transfer) => (5, *transfer),
            Event::Client(client, _) => (6, *client as u64),
            _ => (7, self.history.last().0),
        };
        self.time.record(kind, detail);
    }

    fn dispatch(&mut self, event: Event) -> Result<(), Violation> {
        if let Some(resumes) = self.paused(&event) {
            self.after(resumes, event);
            return Ok(());
        }
        match event {
            Event::Tick(node, pid) => self.tick(node, pid),
            Event::Work(node, pid, part) => return self.work(node, pid, part),
            Event::Arrive(node, delivery) => self.arrive(node, delivery),
            Event::Fill(node, pid, message, range) => self.fill(node, pid, message, &range),
            Event::Piece(transfer) => self.piece(transfer),
            Event::Client(client, turn) => self.client_acts(client, turn),
            Event::Initialize => self.initialize(),
            Event::Start(node) => return self.start_node(node),
            Event::Drained(node, pid) => {
                self.queue_driver(node, pid, DriverInput::Drained);
            }
            Event::Fault(number) => return self.fault(number),
            Event::Replace(node) => return self.replace(node),
            Event::Admin => self.admin(),
            Event::Starvation(terms) => return self.starve(terms),
            Event::Moves => return self.run_moves(),
            Event::Sickness => return self.run_sickness(),
            Event::Heal => self.network.heal(),
            Event::StoreUp(node) => self.nodes[node].database.set_down(false),
            Event::Space(node) => self.nodes[node].disk.set_capacity(u64::MAX),
            Event::Calm => self.calm(),
            Event::Check => return self.check(),
        }
        Ok(())
    }

    /// Returns how long to postpone an event if its process is paused.
    fn paused(&self, event: &Event) -> Option<u64> {
        let node = match event {
            Event::Tick(node, _)
            | Event::Work(node, ..)
            | Event::Arrive(node, _)
            | Event::Drained(node, _)
            | Event::Fill(node, ..) => *node,
            _ => return None,
        };
        let until = self.nodes[node].paused_until;
        (until > self.time.now).then(|| until - self.time.now)
    }

    /// Starts the node's process, unless it is already running or its disk is damaged.
    pub(super) fn start_node(&mut self, node: usize) -> Result<(), Violation> {
        if self.nodes[node].process.is_some() || self.nodes[node].damaged {
            return Ok(());
        }
        let seed = self.rng.next_u64();
        if let Err(error) = self.nodes[node].start(&self.params, seed) {
            // Recovery may have hit an injected power loss or disk error.
            if self.nodes[node].disk.is_without_power() {
                let mut rng = self.nodes[node].rng.split();
                self.power_failed(node, &mut rng);
                return Ok(());
            }
            self.nodes[node].pid += 1;
            // Completing a snapshot installation at startup needs a new segment, which fails on a
            // full disk.
            let lacks_room =
                error.starts_with("no space") && self.time.now <= self.nodes[node].slow_until;
            if self.count_disk_errors(node) || lacks_room {
                self.faults.failed_starts += 1;
                self.mark_exited(node);
                return Ok(());
            }
            return Err(format!("node {node} failed to start: {error}"));
        }
        self.trace(node, || "started".into());
        let pid = self.nodes[node].pid;
        let first = self.rng.between(0, 10 * MS);
        self.after(first, Event::Tick(node, pid));
        self.wake(node, Part::Driver);
        self.wake(node, Part::Store);
        Ok(())
    }

    fn tick(&mut self, node: usize, pid: u32) {
        if self.nodes[node].pid != pid || self.nodes[node].process.is_none() {
            return;
        }
        // Clocks drift by up to 2%.
        let period = self.params.tick;
        let drift = (node as u64 % 3) * period / 100;
        self.after(period + drift, Event::Tick(node, pid));
        self.queue_driver(node, pid, DriverInput::Tick);
        let Some(process) = &mut self.nodes[node].process else {
            return;
        };
        let (log, store) = (process.log_wants_tick(), process.store_wants_tick());
        if log {
            process.log_inbox.push_back(dmq_replica::LogInput::Tick);
            self.wake(node, Part::Log);
        }
        if store {
            self.wake(node, Part::Store);
        }
    }

    /// Queues an input for a driver, if that process is still running.
    pub(super) fn queue_driver(&mut self, node: usize, pid: u32, input: DriverInput) {
        if self.nodes[node].pid != pid {
            return;
        }
        if let Some(process) = &mut self.nodes[node].process {
            process.driver_inbox.push_back(input);
            self.wake(node, Part::Driver);
        }
    }

    /// Returns the index of the node that hosts `member`.
    pub(super) fn position(&self, member: MemberId) -> Option<usize> {
        self.nodes.iter().position(|node| node.member() == member)
    }

    /// Builds the report for the run so far.
    pub(super) fn report(&self) -> Report {
        let mut faults = self.faults;
        (faults.lost_messages, faults.doubled, faults.late) = self.network.counts();
        (faults.kafka_records, faults.kafka_snapshots) = self.kafka.counts();
        Report {
            seed: self.params.seed,
            pace: self.params.pace,
            nodes: self.params.nodes,
            simulated_micros: self.time.now,
            // A probation lasts for minutes, which says nothing about the quorum.
            recovered_micros: if self.params.sick_brokers {
                0
            } else {
                self.time.now.saturating_sub(self.params.chaos)
            },
            events: self.time.steps,
            commits: self.history.last().0,
            acknowledged: self.history.acknowledged,
            terms: self.history.terms_led() as u64,
            faults,
            trace: self.time.trace,
        }
    }
}
