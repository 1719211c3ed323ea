//! The nemesis, which kills and pauses processes, cuts links and takes databases offline. See
//! `disk_faults` for disk faults.

use dmq_ids::Rng;
use dmq_raft::Role;
use dmq_replica::{DriverInput, TransferRequest};
use dmq_store::memory::CommitFault;

use super::history::Violation;
use super::messages::Delivery;
use super::params::{MS, SECOND};
use super::plan::{Kind, PlannedFault};
use super::responses::RoutedResponse;
use super::world::{Event, World};

/// A description of the injected fault, or `None` if the fault did not apply.
pub(super) type FaultDescription = Option<String>;

#[expect(
    clippy::unnecessary_wraps,
    reason = "all fault handlers share one signature"
)]
impl World {
    /// Injects the fault with this number in the plan.
    pub(super) fn fault(&mut self, number: usize) -> Result<(), Violation> {
        let Some(PlannedFault { kind, seed, .. }) = self.plan.due(number) else {
            return Ok(());
        };
        let mut rng = Rng::new(seed);
        let node = self.victim(&mut rng);
        let done = match kind {
            Kind::Kill => self.kill(node),
            Kind::LosePower => self.lose_power(node, &mut rng),
            Kind::CutPower => self.cut_power_soon(node, &mut rng),
            Kind::KillAll => self.kill_all(&mut rng),
            Kind::Isolate => self.isolate(node, &mut rng),
            Kind::OneWay => self.cut_one_way(node, &mut rng),
            Kind::Split => self.split(&mut rng),
            Kind::Pause => self.pause(node, &mut rng),
            Kind::Stop => self.stop(node, &mut rng),
            Kind::LeadershipTransfer => self.transfer_leadership(node, &mut rng),
            Kind::TakeStore => self.take_store(node, &mut rng),
            Kind::BreakCommit => self.break_commit(node, &mut rng),
            Kind::FillDisk => self.fill_disk(node, &mut rng),
            Kind::DiskError => self.fail_disk(node, &mut rng),
            Kind::SlowDisk => self.slow_disk(node, &mut rng),
            Kind::Rot => self.rot(node, &mut rng)?,
            Kind::Members => self.pick_target_voters(&mut rng),
            Kind::Heal => self.heal(),
        };
        if let Some(what) = done {
            self.trace(node, || what.clone());
            self.plan.record(self.time.now, number, what);
        }
        Ok(())
    }

    /// Picks a random node, with a bias towards the controller.
    fn victim(&self, rng: &mut Rng) -> usize {
        let any = rng.below(self.nodes.len());
        if rng.chance(500) {
            self.controller().unwrap_or(any)
        } else {
            any
        }
    }

    /// Returns the leader with the highest term.
    pub(super) fn controller(&self) -> Option<usize> {
        let terms = self
            .nodes
            .iter()
            .enumerate()
            .filter_map(|(position, node)| {
                let status = node.process.as_ref()?.driver.status();
                (status.role == Role::Leader).then_some((status.term, position))
            });
        terms.max().map(|(_, position)| position)
    }

    /// Simulates `kill -9`. The page cache survives.
    pub(super) fn kill(&mut self, node: usize) -> FaultDescription {
        self.nodes[node].process.take()?;
        self.faults.kills += 1;
        self.mark_exited(node);
        let gone = Delivery::Gone(self.nodes[node].member());
        for peer in (0..self.nodes.len()).filter(|peer| *peer != node) {
            self.send(node, peer, &gone);
        }
        Some(format!("node {node} is killed"))
    }

    fn kill_all(&mut self, rng: &mut Rng) -> FaultDescription {
        self.faults.blackouts += 1;
        for node in 0..self.nodes.len() {
            if rng.chance(500) {
                self.kill(node);
            } else {
                self.lose_power(node, rng);
            }
        }
        Some("every node is killed or loses power".into())
    }

    /// Cleans up after a process has exited: breaks its connections and schedules a restart.
    pub(super) fn mark_exited(&mut self, node: usize) {
        self.trace(node, || "exited".into());
        self.count_disk_errors(node);
        self.nodes[node].process = None;
        self.nodes[node].disk.kill();
        self.nodes[node].paused_until = 0;
        self.nodes[node].database.break_lock();
        self.connections_break(node);
        let rest = if self.plan.chaos { 3 * SECOND } else { 50 * MS };
        let delay = self.nodes[node].rng.between(5 * MS, rest);
        self.after(delay, Event::Start(node));
    }

    fn heal_later(&mut self, longest: u64, rng: &mut Rng) -> u64 {
        let delay = rng.between(100 * MS, longest);
        self.after(delay, Event::Heal);
        delay / MS
    }

    fn heal(&mut self) -> FaultDescription {
        self.network.heal();
        Some("all links are restored".into())
    }

    fn isolate(&mut self, node: usize, rng: &mut Rng) -> FaultDescription {
        self.faults.partitions += 1;
        let nodes = self.nodes.len();
        self.network.isolate(node, nodes);
        let ms = self.heal_later(5 * SECOND, rng);
        Some(format!("node {node} is isolated for {ms} ms"))
    }

    fn cut_one_way(&mut self, node: usize, rng: &mut Rng) -> FaultDescription {
        self.faults.one_way_cuts += 1;
        let other = rng.below(self.nodes.len());
        let only = rng.chance(500);
        if only {
            self.network.cut(node, other);
        } else {
            (0..self.nodes.len()).for_each(|other| self.network.cut(other, node));
        }
        let ms = self.heal_later(4 * SECOND, rng);
        Some(if only {
            format!("the link from node {node} to node {other} is cut for {ms} ms")
        } else {
            format!("all links to node {node} are cut for {ms} ms")
        })
    }

    /// Partitions the nodes into two groups, sometimes with a bridge node that can reach both.
    fn split(&mut self, rng: &mut Rng) -> FaultDescription {
        let nodes = self.nodes.len();
        let left: Vec<bool> = (0..nodes).map(|_| rng.chance(500)).collect();
        let bridge = rng.chance(400).then(|| rng.below(nodes));
        for from in 0..nodes {
            for to in 0..nodes {
                if left[from] != left[to] && bridge != Some(from) && bridge != Some(to) {
                    self.network.cut(from, to);
                }
            }
        }
        if bridge.is_some() {
            self.faults.bridges += 1;
        } else {
            self.faults.splits += 1;
        }
        let ms = self.heal_later(5 * SECOND, rng);
        let group = (0..nodes).filter(|node| left[*node]).collect::<Vec<_>>();
        Some(format!(
            "nodes {group:?} are partitioned from the others for {ms} ms, bridge {bridge:?}"
        ))
    }

    /// Simulates SIGSTOP, followed later by SIGCONT.
    fn pause(&mut self, node: usize, rng: &mut Rng) -> FaultDescription {
        self.nodes[node].process.as_ref()?;
        self.faults.pauses += 1;
        let long = rng.between(50 * MS, 4 * SECOND);
        let until = self.time.now + long;
        self.nodes[node].paused_until = until;
        self.nodes[node].slow_until = until.max(self.nodes[node].slow_until);
        Some(format!("node {node} is paused for {} ms", long / MS))
    }

    /// Simulates SIGTERM.
    fn stop(&mut self, node: usize, rng: &mut Rng) -> FaultDescription {
        let pid = self.nodes[node].pid;
        if self.nodes[node].process.is_none() || self.nodes[node].stopping {
            return None;
        }
        self.faults.stops += 1;
        self.nodes[node].stopping = true;
        self.queue_driver(node, pid, DriverInput::Stop);
        let delay = rng.between(0, 4 * SECOND);
        self.after(delay, Event::Drained(node, pid));
        Some(format!("node {node} receives SIGTERM"))
    }

    fn transfer_leadership(&mut self, node: usize, rng: &mut Rng) -> FaultDescription {
        self.faults.leadership_transfers += 1;
        let pid = self.nodes[node].pid;
        let target = rng.below(self.nodes.len());
        let to = rng.chance(500).then(|| self.nodes[target].member().node);
        let request = TransferRequest {
            to,
            expected_term: None,
            actor: Some(dmq_metadata::Principal::anonymous()),
        };
        let reply = self.reply(RoutedResponse::Transfer);
        self.queue_driver(node, pid, DriverInput::Transfer(request, reply));
        Some(format!(
            "node {node} is asked to transfer leadership to {to:?}"
        ))
    }

    /// Takes the node's database offline for a while. Sometimes it comes back empty.
    fn take_store(&mut self, node: usize, rng: &mut Rng) -> FaultDescription {
        self.faults.store_outages += 1;
        let database = &self.nodes[node].database;
        let emptied = rng.chance(300);
        if emptied {
            database.clear();
        }
        database.set_down(true);
        let delay = rng.between(50 * MS, 5 * SECOND);
        self.after(delay, Event::StoreUp(node));
        Some(format!(
            "node {node}'s database is offline for {} ms, wiped: {emptied}",
            delay / MS
        ))
    }

    fn break_commit(&mut self, node: usize, rng: &mut Rng) -> FaultDescription {
        self.faults.broken_commits += 1;
        let fault = if rng.chance(500) {
            CommitFault::Applied
        } else {
            CommitFault::Lost
        };
        self.nodes[node].database.fail_next_commit(fault);
        Some(format!(
            "node {node}'s next database commit fails: {fault:?}"
        ))
    }

    /// Ends the fault phase and repairs the network, disks and databases. A process that is
    /// shutting down exits immediately.
    pub(super) fn calm(&mut self) {
        self.plan.chaos = false;
        self.network.calm();
        for node in 0..self.nodes.len() {
            self.disk_recovers(node);
            self.nodes[node].database.set_down(false);
            self.nodes[node].paused_until = 0;
            if self.nodes[node].stopping && self.nodes[node].process.is_some() {
                self.mark_exited(node);
            }
            if self.nodes[node].process.is_none() {
                self.after(MS, Event::Start(node));
            }
        }
        self.requests.member_flags = (0..self.nodes.len())
            .map(|node| self.is_member(node))
            .collect();
        self.speed_up_clients();
    }
}
