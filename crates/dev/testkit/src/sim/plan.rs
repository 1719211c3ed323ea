//! The fault plan of a run. It is generated up front, so that a failing run can be replayed with
//! some of its faults left out.

use dmq_ids::Rng;

use super::params::{Params, SECOND};

/// A scheduled fault or administrative action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PlannedFault {
    /// The time in simulated microseconds.
    at: u64,
    pub(super) kind: Kind,
    /// Determines the details, such as the target node and the duration.
    pub(super) seed: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// `kill -9`.
    Kill,
    /// An immediate power loss.
    LosePower,
    /// A power loss in the middle of a later write.
    CutPower,
    /// Every node is killed or loses power.
    KillAll,
    /// All links to and from one node are cut.
    Isolate,
    /// Links are cut in one direction.
    OneWay,
    /// The nodes are partitioned into two groups, sometimes with a bridge node that reaches both.
    Split,
    /// SIGSTOP, followed later by SIGCONT.
    Pause,
    /// SIGTERM.
    Stop,
    /// A leadership transfer.
    LeadershipTransfer,
    /// A database outage.
    TakeStore,
    /// A database commit whose outcome is not reported.
    BreakCommit,
    FillDisk,
    /// A disk operation fails.
    DiskError,
    /// Log writes are slow for a while.
    SlowDisk,
    /// A bit flips on a disk.
    Rot,
    /// The administrator picks a new set of voters.
    Members,
    /// All links are restored.
    Heal,
}

/// The relative frequency of each kind of fault.
const KINDS: [(Kind, u64); 18] = [
    (Kind::Kill, 12),
    (Kind::LosePower, 12),
    (Kind::CutPower, 6),
    (Kind::KillAll, 3),
    (Kind::Isolate, 9),
    (Kind::OneWay, 6),
    (Kind::Split, 7),
    (Kind::Pause, 8),
    (Kind::Stop, 6),
    (Kind::LeadershipTransfer, 6),
    (Kind::TakeStore, 6),
    (Kind::BreakCommit, 5),
    (Kind::FillDisk, 4),
    (Kind::DiskError, 14),
    (Kind::SlowDisk, 4),
    (Kind::Rot, 6),
    (Kind::Members, 16),
    (Kind::Heal, 3),
];

/// The faults scheduled for a run.
#[derive(Debug)]
pub(super) struct Plan {
    parts: Vec<PlannedFault>,
    /// The faults that have been injected so far.
    trace: Vec<InjectedFault>,
    /// Whether the run is still in the fault phase.
    pub(super) chaos: bool,
}

/// A fault that was injected.
#[derive(Debug)]
struct InjectedFault {
    at: u64,
    number: usize,
    what: String,
}

impl Plan {
    /// Generates the plan for a run.
    pub(super) fn draw(params: &Params) -> Self {
        Self {
            parts: draw(params),
            trace: Vec::new(),
            chaos: true,
        }
    }

    /// Returns the number and time of every planned fault.
    pub(super) fn times(&self) -> impl Iterator<Item = (usize, u64)> + use<> {
        let times: Vec<_> = self.parts.iter().map(|planned| planned.at).collect();
        times.into_iter().enumerate()
    }

    /// Returns the fault with this number, or `None` once the fault phase has ended.
    pub(super) fn due(&self, number: usize) -> Option<PlannedFault> {
        self.parts.get(number).copied().filter(|_| self.chaos)
    }

    /// Records that a fault was injected.
    pub(super) fn record(&mut self, at: u64, number: usize, what: String) {
        self.trace.push(InjectedFault { at, number, what });
    }

    /// Returns one line of text for each injected fault.
    pub(super) fn lines(&self) -> Vec<String> {
        let line = |record: &InjectedFault| {
            let (seconds, micros) = (record.at / SECOND, record.at % SECOND);
            let InjectedFault { number, what, .. } = record;
            format!("{seconds:>6}.{micros:06} s  #{number:<3} {what}")
        };
        self.trace.iter().map(line).collect()
    }

    /// Returns the numbers of the injected faults, in order.
    pub(super) fn numbers(&self) -> Vec<usize> {
        self.trace.iter().map(|record| record.number).collect()
    }
}

/// Generates the faults. Each run disables some kinds at random, so that the remaining kinds occur
/// in longer streaks.
fn draw(params: &Params) -> Vec<PlannedFault> {
    let mut rng = Rng::new(params.seed ^ 0x9_1a9);
    let odds = KINDS.map(|(kind, weight)| {
        let left_out = rng.chance(200) || !is_possible(params, kind);
        (kind, if left_out { 0 } else { weight })
    });
    let total: u64 = odds.iter().map(|(_, weight)| weight).sum();
    let mut plan = Vec::new();
    let mut at = params.fault_gap;
    while at < params.chaos && total > 0 {
        let kind = pick(&odds, rng.between(0, total - 1));
        let seed = rng.next_u64();
        plan.push(PlannedFault { at, kind, seed });
        at += rng.between(1, 2 * params.fault_gap);
    }
    plan
}

fn is_possible(params: &Params, kind: Kind) -> bool {
    match kind {
        Kind::LosePower | Kind::CutPower => params.power_loss,
        Kind::DiskError => params.disk_errors,
        Kind::Rot => params.rot,
        Kind::Members => params.membership,
        _ => true,
    }
}

fn pick(odds: &[(Kind, u64)], mut draw: u64) -> Kind {
    for (kind, weight) in odds {
        match draw.checked_sub(*weight) {
            Some(rest) => draw = rest,
            None => return *kind,
        }
    }
    Kind::Heal
}
