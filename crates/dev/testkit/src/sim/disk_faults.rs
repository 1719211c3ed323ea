//! Disk faults that affect a running process: power loss, I/O errors, full disks and slow disks.

use dmq_ids::Rng;
use dmq_log::sim::{Fault, FaultKind, Operation, Survivors};

use super::faults::FaultDescription;
use super::history::Violation;
use super::node::{Part, SimNode};
use super::params::{MS, SECOND};
use super::world::{Event, World};

/// How long a process may keep running after a log write fails, to allow the error to reach its
/// driver.
const EXIT_DEADLINE: u64 = 5 * SECOND;
/// The errors that can be injected: the operation, a file name filter and the kind of error.
const ERRORS: [(Operation, &str, FaultKind); 12] = [
    (Operation::Write, ".seg", FaultKind::Io),
    (Operation::Write, ".seg", FaultKind::Io),
    (Operation::Sync, ".seg", FaultKind::Io),
    (Operation::Sync, ".seg", FaultKind::Io),
    (Operation::SyncDir, "", FaultKind::Io),
    (Operation::Name, "", FaultKind::Io),
    (Operation::Read, "", FaultKind::Io),
    (Operation::Write, "", FaultKind::Io),
    (Operation::Sync, "", FaultKind::Io),
    (Operation::Write, ".spare", FaultKind::NoSpace),
    (Operation::Write, ".seg", FaultKind::NoSpace),
    (Operation::Write, "", FaultKind::NoSpace),
];

#[expect(
    clippy::unnecessary_wraps,
    reason = "all fault handlers share one signature"
)]
impl World {
    /// Cuts the node's power immediately, or just kills it if power loss is disabled for this run.
    pub(super) fn lose_power(&mut self, node: usize, rng: &mut Rng) -> FaultDescription {
        self.nodes[node].process.as_ref()?;
        if !self.params.power_loss {
            self.faults.kills += 1;
            self.mark_exited(node);
            return Some(format!("node {node} is killed"));
        }
        let survivors = self.power_failed(node, rng);
        Some(format!(
            "node {node} loses power, unsynced writes kept: {survivors:?}"
        ))
    }

    /// Schedules a power loss in the middle of a later write.
    pub(super) fn cut_power_soon(&mut self, node: usize, rng: &mut Rng) -> FaultDescription {
        let changes = rng.between(0, 40);
        self.nodes[node].disk.cut_power_after(changes);
        Some(format!("node {node} will lose power at write {changes}"))
    }

    /// Handles a power loss, choosing at random which unsynced writes survive.
    pub(super) fn power_failed(&mut self, node: usize, rng: &mut Rng) -> Survivors {
        self.faults.power_losses += 1;
        if self.nodes[node].disk.is_without_power() {
            self.faults.power_cuts += 1;
        }
        let unsynced = self.nodes[node].disk.unsynced_changes() > 0;
        let survivors = match rng.between(0, 5) {
            0 => Survivors::None,
            1 => Survivors::All,
            2 => Survivors::Prefix {
                changes: rng.below(8),
                torn_bytes: rng.below(9_000),
            },
            _ => Survivors::Seeded(rng.next_u64()),
        };
        match survivors {
            _ if !unsynced => {}
            Survivors::None => self.faults.lost_writes += 1,
            Survivors::All => self.faults.kept_writes += 1,
            Survivors::Seeded(_) | Survivors::Prefix { .. } | Survivors::Chosen { .. } => {
                self.faults.torn_writes += 1;
            }
        }
        self.nodes[node].process = None;
        self.nodes[node].disk.crash(survivors);
        self.mark_exited(node);
        survivors
    }

    /// Injects an error into a future disk operation.
    pub(super) fn fail_disk(&mut self, node: usize, rng: &mut Rng) -> FaultDescription {
        if !self.initialized {
            return None;
        }
        let (operation, name, kind) = ERRORS[rng.below(ERRORS.len())];
        let after = u32::try_from(rng.between(0, 6)).unwrap_or(0);
        let fault = Fault {
            operation,
            name_contains: name.into(),
            after,
            kind,
        };
        self.nodes[node].disk.inject(fault);
        Some(format!(
            "node {node}'s disk fails: {operation:?} of '{name}', {kind:?}, after {after}"
        ))
    }

    /// Makes the disk full for a random period.
    pub(super) fn fill_disk(&mut self, node: usize, rng: &mut Rng) -> FaultDescription {
        self.faults.full_disks += 1;
        self.nodes[node].disk.set_capacity(0);
        let long = rng.between(100 * MS, 4 * SECOND);
        let until = self.time.now + long;
        self.nodes[node].slow_until = until.max(self.nodes[node].slow_until);
        self.after(long, Event::Space(node));
        Some(format!("node {node}'s disk is full for {} ms", long / MS))
    }

    /// Slows down log writes for a random period. Each write takes up to 500 ms, or sometimes long
    /// enough to make a controller step down.
    pub(super) fn slow_disk(&mut self, node: usize, rng: &mut Rng) -> FaultDescription {
        self.faults.slow_disks += 1;
        let long = rng.between(500 * MS, 6 * SECOND);
        let write = if rng.chance(300) {
            3 * SECOND
        } else {
            500 * MS
        };
        let until = self.time.now + long;
        self.nodes[node].slow_disk_until = until;
        self.nodes[node].slow_write = write;
        let over = until + write + SECOND / 2;
        self.nodes[node].slow_until = over.max(self.nodes[node].slow_until);
        Some(format!(
            "node {node}'s disk is slow for {} ms, up to {} ms per write",
            long / MS,
            write / MS
        ))
    }

    /// Counts the injected errors that have fired. Returns whether any has fired in the current
    /// process.
    pub(super) fn count_disk_errors(&mut self, node: usize) -> bool {
        for struck in self.nodes[node].disk.take_fired_faults() {
            self.trace(node, || format!("{struck:?}"));
            self.nodes[node].disk_error_pid = Some(self.nodes[node].pid);
            let faults = &mut self.faults;
            let count = match (struck.kind, struck.operation) {
                (FaultKind::NoSpace, _) if struck.name.contains(".spare") => {
                    &mut faults.no_space_spares
                }
                (FaultKind::NoSpace, _) => &mut faults.no_space_writes,
                (_, Operation::Read) => &mut faults.failed_reads,
                (_, Operation::Sync | Operation::SyncDir) => &mut faults.failed_syncs,
                (_, Operation::Write) => &mut faults.failed_writes,
                (_, Operation::Name) => &mut faults.failed_names,
            };
            *count += 1;
        }
        self.nodes[node].disk_error_pid == Some(self.nodes[node].pid)
    }

    /// Handles a process that exits because its log failed, and checks that it has not touched the
    /// segments since.
    pub(super) fn log_failed(&mut self, node: usize, reason: &str) -> Result<(), Violation> {
        if self.nodes[node].disk.is_without_power() {
            let mut rng = self.nodes[node].rng.split();
            self.power_failed(node, &mut rng);
            return Ok(());
        }
        if !self.count_disk_errors(node) {
            return Err(format!("node {node} exited without a disk fault: {reason}"));
        }
        self.nodes[node].check_log_untouched()?;
        self.faults.ended_by_disk += 1;
        self.mark_exited(node);
        Ok(())
    }

    /// Checks that after a failed write or sync the process stops using the log and exits.
    pub(super) fn check_disk(&mut self, node: usize) -> Result<(), Violation> {
        self.count_disk_errors(node);
        self.nodes[node].check_log_untouched()?;
        if self.nodes[node].process.is_none() || !self.nodes[node].disk.has_failed_log() {
            self.nodes[node].log_failed_at = None;
            return Ok(());
        }
        let now = self.time.now;
        let since = *self.nodes[node].log_failed_at.get_or_insert(now);
        let from = since.max(self.nodes[node].slow_until);
        if now > from + EXIT_DEADLINE {
            return Err(format!(
                "node {node} is still running although its log failed at {since}"
            ));
        }
        Ok(())
    }

    /// Clears all faults on the node's disk.
    pub(super) fn disk_recovers(&mut self, node: usize) {
        let disk = &self.nodes[node].disk;
        disk.set_capacity(u64::MAX);
        disk.clear_faults();
        if !disk.is_without_power() {
            disk.keep_power();
        }
        self.nodes[node].slow_disk_until = 0;
        // Complete any slow write that is in progress.
        let pid = self.nodes[node].pid;
        self.after(MS, Event::Work(node, pid, Part::Log));
    }
}

impl SimNode {
    fn check_log_untouched(&self) -> Result<(), Violation> {
        match self.disk.stats().after_failure {
            0 => Ok(()),
            again => Err(format!(
                "node {} touched its log {again} times after a write or sync had failed",
                self.number
            )),
        }
    }
}
