//! Drives a run, checks invariants periodically, and checks liveness once the faults end.

use dmq_raft::{LogIndex, Role};

use super::client::{BROKERS, Task};
use super::history::Violation;
use super::node::SimNode;
use super::params::MS;
use super::world::{Event, World};

impl World {
    /// Runs the fault phase, then checks that the quorum serves requests and converges.
    pub(super) fn run_to_end(&mut self) -> Result<(), Violation> {
        self.run(self.params.chaos + MS, |_| false)?;
        let tasks: Vec<u64> = self
            .requests
            .clients
            .iter()
            .map(|client| client.done)
            .collect();
        let mut end = self.time.now + self.params.recovery;
        let served = |world: &Self| {
            world
                .requests
                .clients
                .iter()
                .zip(&tasks)
                .all(|(client, before)| client.done > before + 2)
        };
        if !self.run(end, served)? {
            return Err(format!("no progress after the faults: {}", self.describe()));
        }
        if self.params.moves {
            self.finish_jobs()?;
            end = self.time.now + self.params.recovery;
        }
        if self.params.sick_brokers {
            self.finish_recovery()?;
            end = self.time.now + self.params.recovery;
        }
        // Stop the clients, so that the log stops growing.
        self.requests.quiet = true;
        if !self.run(end, Self::has_converged)? {
            return Err(format!(
                "no convergence after the faults: {}",
                self.describe()
            ));
        }
        self.check_kafka_catches_up()?;
        self.nodes.iter().try_for_each(SimNode::audit)
    }

    /// Whether the node is undamaged and is a member under its current directory ID.
    pub(super) fn is_member(&self, node: usize) -> bool {
        if self.nodes[node].damaged {
            return false;
        }
        let member = self.nodes[node].member();
        self.membership()
            .is_some_and(|(_, configuration)| configuration.is_member(&member))
    }

    /// Whether every member has applied and projected the whole log, with no request or membership
    /// change in progress.
    fn has_converged(&self) -> bool {
        let last = self.history.last();
        let settled = self
            .membership()
            .is_some_and(|(_, configuration)| !configuration.is_joint());
        settled
            && self.requests.open.is_empty()
            && (0..self.nodes.len())
                .filter(|node| self.is_member(*node))
                .all(|node| {
                    let process = self.nodes[node].process.as_ref();
                    process.is_some_and(|process| process.view.last.index == last)
                        && self.nodes[node].projected() == last
                })
    }

    /// Runs the periodic checks and schedules the next round.
    pub(super) fn check(&mut self) -> Result<(), Violation> {
        let gap = self
            .rng
            .between(self.params.check_gap / 10, self.params.check_gap);
        self.after(gap, Event::Check);
        self.check_deadlines()?;
        self.check_kafka()?;
        if !self.params.sick_brokers {
            self.report_held_brokers();
            self.report_crashed_brokers();
        }
        self.requests.member_flags = (0..self.nodes.len())
            .map(|node| self.is_member(node))
            .collect();
        for node in 0..self.nodes.len() {
            self.check_disk(node)?;
            self.check_projection(node)?;
            self.check_indexes(node)?;
            if self.rng.chance(10) {
                self.nodes[node].audit()?;
            }
        }
        Ok(())
    }

    /// Checks that a member's status is consistent with itself and with the shared history.
    fn check_indexes(&self, node: usize) -> Result<(), Violation> {
        let Some(process) = &self.nodes[node].process else {
            return Ok(());
        };
        let status = process.driver.status();
        let published = process.view.last;
        let image = process.view.image.index().0;
        // While a snapshot is being installed, the core is ahead of the disk and the image.
        let installing = status.start.index > status.durable;
        let fits = status.applied.index <= status.commit
            && status.commit <= status.last.index
            && status.durable <= status.last.index
            && (installing || status.start.index <= status.applied.index.max(status.durable))
            && status.applied.index <= published.index
            && image == published.index.0
            && (status.role != Role::Leader || status.leader.is_some());
        if !fits {
            return Err(format!(
                "node {node} has an inconsistent status: {status:?}, view {published}"
            ));
        }
        match self.history.hash_at(published.index) {
            _ if self.nodes[node].corrupted => Ok(()),
            Some(hash) if hash == process.view.image.state_hash() => Ok(()),
            known => Err(format!(
                "node {node}'s view at {published} should have hash {known:?}"
            )),
        }
    }

    /// Describes the state of all nodes and clients for a failure message.
    pub(super) fn describe(&self) -> String {
        let nodes: Vec<String> = (0..self.nodes.len())
            .map(|node| {
                let projected: LogIndex = self.nodes[node].projected();
                self.nodes[node].process.as_ref().map_or_else(
                    || format!("{node}: down"),
                    |process| {
                        let status = process.driver.status();
                        format!(
                            "{node}: {}{:?} term {} last {} commit {} applied {} durable {} projected \
                             {projected} {:?} stop {}",
                            if self.is_member(node) { "" } else { "(non-member) " },
                            status.role,
                            status.term,
                            status.last,
                            status.commit,
                            status.applied,
                            status.durable,
                            status.projection,
                            status.stopping,
                        )
                    },
                )
            })
            .collect();
        let idle: Vec<_> = self
            .requests
            .clients
            .iter()
            .map(|client| {
                format!(
                    "{}{}",
                    client.done,
                    if client.number < BROKERS { "b" } else { "" }
                )
            })
            .collect();
        let calls: Vec<_> = self
            .requests
            .open
            .values()
            .map(|call| {
                let task = self.requests.clients[call.client]
                    .task
                    .as_ref()
                    .map(Task::name);
                let waits = (self.time.now - call.sent_at) / MS;
                format!(
                    "client {} is waiting for {} from node {} after {waits} ms",
                    call.client,
                    task.unwrap_or_default(),
                    call.node
                )
            })
            .collect();
        format!(
            "{}; tasks done {}; {} calls: {}; members {:?}",
            nodes.join("; "),
            idle.join(" "),
            self.requests.open.len(),
            calls.join(", "),
            self.membership()
        )
    }
}
