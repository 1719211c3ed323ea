//! The fault schedule, generated from a seed before the run starts.

use std::fmt;
use std::time::Duration;

use clap::ValueEnum as _;
use dmq_ids::SeededRng;

use super::databases::StoreKind;
use super::faults::FaultName;

/// Minimum duration of a fault, long enough for several elections.
const HOLD_MS: u64 = 3_500;
const HOLD_SPREAD_MS: usize = 2_000;

/// The target of a fault. It is resolved to a node at injection time, when the leader is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Victim {
    Controller,
    /// Index into the followers, modulo their number.
    Follower(usize),
}

/// A scheduled fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Step {
    pub(super) fault: FaultName,
    pub(super) victim: Victim,
    /// Minimum duration. The fault is extended until writes are acknowledged.
    pub(super) hold: Duration,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hold = self.hold.as_secs_f64();
        match self.victim {
            _ if !self.fault.make().has_victim() => write!(f, "{} {hold:.1} s", self.fault),
            Victim::Controller => write!(f, "{} of the controller {hold:.1} s", self.fault),
            Victim::Follower(_) => write!(f, "{} of a follower {hold:.1} s", self.fault),
        }
    }
}

/// Constraints on which faults can be scheduled.
#[derive(Debug, Clone)]
pub(super) struct Constraints {
    /// Number of voters.
    pub(super) nodes: u32,
    pub(super) store: StoreKind,
    /// The allowed faults. An empty list allows all of them.
    pub(super) faults: Vec<FaultName>,
}

impl Constraints {
    fn candidates(&self) -> Vec<FaultName> {
        let wanted = |fault: &FaultName| self.faults.is_empty() || self.faults.contains(fault);
        let is_supported = |fault: &FaultName| fault.make().is_supported(self.nodes, self.store);
        let all = FaultName::value_variants().iter().copied();
        all.filter(wanted).filter(is_supported).collect()
    }
}

/// Schedules every supported fault once. The seed determines the order and whether each fault
/// targets the controller or a follower.
pub(super) fn every_fault(constraints: &Constraints, seed: u64) -> Vec<Step> {
    let mut rng = SeededRng::new(seed);
    let mut faults = constraints.candidates();
    shuffle(&mut faults, &mut rng);
    faults
        .into_iter()
        .map(|fault| step(fault, &mut rng))
        .collect()
}

/// Schedules random faults, avoiding consecutive repeats unless there is only one candidate.
pub(super) fn mix(constraints: &Constraints, seed: u64, steps: usize) -> Vec<Step> {
    let mut rng = SeededRng::new(seed);
    let candidates = constraints.candidates();
    let mut plan: Vec<Step> = Vec::new();
    while plan.len() < steps && !candidates.is_empty() {
        let fault = candidates[rng.below(candidates.len())];
        let again = plan.last().is_some_and(|last| last.fault == fault);
        if !again || candidates.len() == 1 {
            plan.push(step(fault, &mut rng));
        }
    }
    plan
}

fn step(fault: FaultName, rng: &mut SeededRng) -> Step {
    let victim = if rng.once_in(2) {
        Victim::Controller
    } else {
        Victim::Follower(rng.below(64))
    };
    let hold = Duration::from_millis(HOLD_MS + rng.below(HOLD_SPREAD_MS) as u64);
    Step {
        fault,
        victim,
        hold,
    }
}

fn shuffle(faults: &mut [FaultName], rng: &mut SeededRng) {
    for at in (1..faults.len()).rev() {
        faults.swap(at, rng.below(at + 1));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn constraints(nodes: u32, store: StoreKind) -> Constraints {
        Constraints {
            nodes,
            store,
            faults: Vec::new(),
        }
    }

    #[test]
    fn plan_is_determined_by_seed() {
        let of = |seed| mix(&constraints(5, StoreKind::Postgres), seed, 20);
        assert_eq!(of(7), of(7));
        assert_ne!(of(7), of(8));
    }

    #[test]
    fn ci_plans_cover_every_fault() {
        let plans = [
            every_fault(&constraints(3, StoreKind::Sqlite), 1),
            every_fault(&constraints(5, StoreKind::Postgres), 2),
        ];
        let seen: BTreeSet<FaultName> = plans.iter().flatten().map(|step| step.fault).collect();
        assert_eq!(seen.len(), FaultName::value_variants().len());
        assert!(plans[0].iter().all(|step| step.fault != FaultName::Ring));
    }
}
