//! Corrupts the images of selected members and records how the quorum reacts. Entries are modified
//! on their way to a node's applier, so the shipped code needs no test hooks.

use dmq_metadata::{Envelope, WallTime};
use dmq_raft::{EntryKind, LogIndex};
use dmq_replica::{Alarm, AlarmKind, CommittedEntries};

use super::history::Violation;
use super::params::Params;
use super::report::Failure;
use super::world::World;

/// The number of consecutive entries that are modified on a corrupted node.
const CORRUPTED_ENTRIES: u64 = 60;
/// Members compare state hashes at multiples of this index.
const INTERVAL: u64 = dmq_replica::HASH_INTERVAL;

/// The members whose images a test corrupts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CorruptionTarget {
    Controller,
    /// This many followers, all corrupted in the same way.
    Others(usize),
    Nobody,
}

/// How the members reacted to corruption.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// The nodes whose images were corrupted.
    pub corrupted: Vec<usize>,
    /// The number of modified commands that those nodes received.
    pub changed: u64,
    /// Each alarm raised: the node, the kind, and whether the node was the leader at the time.
    pub alarms: Vec<(usize, AlarmKind, bool)>,
    /// The nodes that exited because they were corrupt, with the time in simulated microseconds.
    pub ended: Vec<(usize, u64)>,
    /// The first healthy node to become leader after a corruption alarm, and when it did.
    pub successor: Option<(usize, u64)>,
    /// The nodes that are still running at the end.
    pub running: Vec<usize>,
    /// The first index that is modified on corrupted nodes.
    pub(super) from: LogIndex,
}

/// Runs a quorum without faults, corrupts the selected images, and continues until hashes have been
/// compared twice. Also shuts down `down` healthy followers when the corruption starts.
pub fn run_corrupted(
    params: Params,
    target: CorruptionTarget,
    down: usize,
) -> Result<Findings, Failure> {
    let original = params.clone();
    let mut world = World::new(params).map_err(|violation| Failure::early(&original, violation))?;
    match world.corrupted(target, down) {
        Ok(()) => Ok(world.findings),
        Err(violation) => Err(Failure::late(&original, violation, &world)),
    }
}

impl World {
    fn corrupted(&mut self, target: CorruptionTarget, down: usize) -> Result<(), Violation> {
        let end = self.params.chaos;
        let index = |world: &Self| world.history.last().0;
        if !self.run(end, |world| index(world) > INTERVAL / 2)? {
            return Err("the quorum made no progress".into());
        }
        let controller = self.controller().ok_or("there is no leader")?;
        let others = (0..self.nodes.len()).filter(|node| *node != controller);
        let others: Vec<_> = others.collect();
        let (corrupted, rest) = match target {
            CorruptionTarget::Controller => (vec![controller], &others[..]),
            CorruptionTarget::Others(count) => (others[..count].to_vec(), &others[count..]),
            CorruptionTarget::Nobody => (Vec::new(), &others[..]),
        };
        for node in &rest[..down] {
            self.nodes[*node].damaged = true;
            self.mark_exited(*node);
        }
        for node in &corrupted {
            self.nodes[*node].corrupted = true;
        }
        self.findings.corrupted = corrupted;
        self.findings.from = LogIndex(index(self) + CORRUPTED_ENTRIES);
        let compared = |world: &Self| index(world) > 2 * INTERVAL + INTERVAL / 4;
        if !self.run(end, compared)? {
            return Err(format!("hashes were not compared: {}", self.describe()));
        }
        let running = (0..self.nodes.len()).filter(|node| self.nodes[*node].process.is_some());
        self.findings.running = running.collect();
        Ok(())
    }

    /// Modifies the commands that are about to be applied, if the node was selected for corruption.
    pub(super) fn corrupt_entries(&mut self, node: usize, committed: &mut CommittedEntries) {
        if !self.nodes[node].corrupted {
            return;
        }
        let from = self.findings.from;
        let changed = from..LogIndex(from.0 + CORRUPTED_ENTRIES);
        for entry in &mut committed.entries {
            if changed.contains(&entry.index)
                && entry.kind == EntryKind::Command
                && let Ok(mut envelope) = Envelope::decode(&entry.payload)
            {
                envelope.wall_clock = WallTime(7);
                entry.payload = envelope.encode();
                self.findings.changed += 1;
            }
        }
    }

    /// Records a raised or cleared alarm, and fails if the run's faults do not explain it.
    pub(super) fn alarmed(&mut self, node: usize, alarm: &Alarm) -> Result<(), Violation> {
        let corrupted = self.nodes.iter().any(|node| node.corrupted);
        if alarm.raised {
            let leads = self.nodes[node].leads();
            self.findings.alarms.push((node, alarm.kind, leads));
        }
        let harmless = match alarm.kind {
            AlarmKind::NoSpace | AlarmKind::DiskStalled | AlarmKind::SnapshotFailed => true,
            AlarmKind::SnapshotDamaged => {
                let sick = self.params.rot || self.params.disk_errors || self.params.lying_disks;
                sick || !alarm.raised
            }
            AlarmKind::Removed => self.params.membership,
            AlarmKind::Diverged => corrupted || !alarm.raised,
            AlarmKind::Corrupt => self.nodes[node].corrupted || !alarm.raised,
            AlarmKind::SplitBrain
            | AlarmKind::Superseded
            | AlarmKind::ProjectionStopped
            | AlarmKind::UnknownEntry
            | AlarmKind::ReloadFailed
            | AlarmKind::StateBudget
            | AlarmKind::KafkaAuthorizerOff
            | AlarmKind::KafkaBrokerConfigs
            | AlarmKind::KafkaBrokersHeld
            | AlarmKind::KafkaBrokersMissing
            | AlarmKind::KafkaListener
            | AlarmKind::CertificateExpiring => !alarm.raised,
        };
        if harmless {
            Ok(())
        } else {
            Err(format!("node {node} raised an unexpected alarm: {alarm:?}"))
        }
    }

    /// Handles a member that exits because its image differs from the majority's. It is not
    /// restarted.
    pub(super) fn found_corrupt(&mut self, node: usize, reason: &str) -> Result<(), Violation> {
        if !self.nodes[node].corrupted {
            return Err(format!(
                "node {node} exited as corrupt, but its image is correct: {reason}"
            ));
        }
        self.nodes[node].damaged = true;
        self.mark_exited(node);
        self.findings.ended.push((node, self.time.now));
        Ok(())
    }

    /// Records the first healthy leader after a corruption alarm.
    pub(super) fn record_leader(&mut self, node: usize) {
        let is_corrupt = |alarm: &(usize, AlarmKind, bool)| alarm.1 == AlarmKind::Corrupt;
        let findings = &mut self.findings;
        if findings.successor.is_none()
            && findings.alarms.iter().any(is_corrupt)
            && !findings.corrupted.contains(&node)
        {
            findings.successor = Some((node, self.time.now));
        }
    }
}
