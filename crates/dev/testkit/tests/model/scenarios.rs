//! The bounds of the search.

use std::fmt;

use dmq_metadata::FeatureLevel;

use crate::basics::{Set, narrow};
use crate::world::Action;

/// A partition, and what may happen to it in any order.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scenario {
    pub(crate) level: FeatureLevel,
    /// Whether the controller searches logs for gaps, as it does outside these tests.
    pub(crate) finds_gaps: bool,
    pub(crate) replicas: &'static [u32],
    pub(crate) min_isr: u32,
    /// What an administrator may request. An empty target cancels the move.
    pub(crate) targets: &'static [&'static [u32]],
    pub(crate) budget: Budget,
}

/// How often each thing may happen. Nothing limits fetches, restarts, ISR expansions, the fences of
/// crashed brokers, or what the controller does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Budget {
    pub(crate) writes: u8,
    pub(crate) crashes: u8,
    /// How many of the crashes may take any number of records from the end of the log.
    pub(crate) lost_tails: u8,
    /// How many of those may leave the log's end offset as it was.
    pub(crate) gaps: u8,
    /// A running broker is fenced, or a leader removes a follower from the ISR.
    pub(crate) stalls: u8,
    /// An administrator or the balancer elects a replica that is in sync.
    pub(crate) elections: u8,
    /// New targets and cancels.
    pub(crate) requests: u8,
    pub(crate) failovers: u8,
}

const NOTHING: Budget = Budget {
    writes: 0,
    crashes: 0,
    lost_tails: 0,
    gaps: 0,
    stalls: 0,
    elections: 0,
    requests: 0,
    failovers: 0,
};

const THREE: Scenario = Scenario {
    level: FeatureLevel::MAX,
    finds_gaps: true,
    replicas: &[0, 1, 2],
    min_isr: 2,
    targets: &[],
    budget: NOTHING,
};

const PAIR: Scenario = Scenario {
    replicas: &[0, 1],
    min_isr: 1,
    ..THREE
};

pub(crate) const DIVERGENCE: Scenario = Scenario {
    budget: Budget {
        writes: 2,
        crashes: 3,
        elections: 1,
        ..NOTHING
    },
    ..THREE
};

pub(crate) const LOSSY_DIVERGENCE: Scenario = Scenario {
    budget: Budget {
        writes: 2,
        crashes: 3,
        elections: 1,
        lost_tails: 1,
        ..NOTHING
    },
    ..THREE
};

pub(crate) const LAX_DIVERGENCE: Scenario = Scenario {
    min_isr: 1,
    budget: Budget {
        writes: 2,
        crashes: 3,
        elections: 1,
        lost_tails: 1,
        ..NOTHING
    },
    ..THREE
};

pub(crate) const POWER_CUT: Scenario = Scenario {
    budget: Budget {
        writes: 2,
        crashes: 3,
        lost_tails: 2,
        gaps: 2,
        ..NOTHING
    },
    ..THREE
};

pub(crate) const OUTAGE: Scenario = Scenario {
    budget: Budget {
        writes: 1,
        crashes: 3,
        stalls: 1,
        failovers: 1,
        lost_tails: 2,
        ..NOTHING
    },
    ..THREE
};

pub(crate) const MOVE: Scenario = Scenario {
    targets: &[&[1, 3, 2], &[0, 1]],
    budget: Budget {
        writes: 1,
        crashes: 2,
        requests: 1,
        failovers: 1,
        lost_tails: 2,
        ..NOTHING
    },
    ..THREE
};

pub(crate) const MOVE_OUTAGE: Scenario = Scenario {
    targets: &[&[1, 3, 2]],
    budget: Budget {
        writes: 1,
        crashes: 3,
        requests: 1,
        lost_tails: 1,
        ..NOTHING
    },
    ..THREE
};

pub(crate) const CANCEL: Scenario = Scenario {
    targets: &[&[1, 3, 2], &[0, 1], &[]],
    budget: Budget {
        writes: 1,
        crashes: 2,
        requests: 2,
        lost_tails: 2,
        ..NOTHING
    },
    ..THREE
};

/// The third record lets a diverged log be the longer one.
pub(crate) const PAIR_DIVERGENCE: Scenario = Scenario {
    budget: Budget {
        writes: 3,
        crashes: 2,
        elections: 1,
        lost_tails: 2,
        gaps: 2,
        ..NOTHING
    },
    ..PAIR
};

pub(crate) const PAIR_OUTAGE: Scenario = Scenario {
    budget: Budget {
        writes: 2,
        crashes: 3,
        stalls: 1,
        failovers: 1,
        lost_tails: 2,
        gaps: 1,
        ..NOTHING
    },
    ..PAIR
};

pub(crate) const PAIR_MOVE: Scenario = Scenario {
    targets: &[&[2, 1], &[0]],
    budget: Budget {
        writes: 1,
        crashes: 3,
        requests: 1,
        lost_tails: 1,
        ..NOTHING
    },
    ..PAIR
};

pub(crate) const PAIR_CANCEL: Scenario = Scenario {
    targets: &[&[2, 1], &[0], &[]],
    budget: Budget {
        writes: 1,
        crashes: 2,
        requests: 2,
        failovers: 1,
        lost_tails: 2,
        ..NOTHING
    },
    ..PAIR
};

pub(crate) const PAIR_MOVE_OUTAGE: Scenario = Scenario {
    targets: &[&[2, 1], &[0]],
    budget: Budget {
        writes: 1,
        crashes: 2,
        lost_tails: 1,
        stalls: 1,
        elections: 1,
        requests: 1,
        ..NOTHING
    },
    ..PAIR
};

impl Scenario {
    /// Returns the brokers that can have a replica.
    pub(crate) fn brokers(&self) -> Set {
        let ids = self.targets.iter().copied().flatten().chain(self.replicas);
        ids.fold(Set::default(), |all, id| all | Set::only(narrow(*id)))
    }
}

/// Formats the bounds as the cells of a row in the manual.
impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = |target: &&[u32]| match target {
            [] => "cancel".to_owned(),
            target => format!("`{target:?}`"),
        };
        let targets: Vec<String> = self.targets.iter().map(name).collect();
        write!(f, "`{:?}` | {} | ", self.replicas, self.min_isr)?;
        let budget = self.budget;
        let counts = [
            budget.writes,
            budget.crashes,
            budget.lost_tails,
            budget.gaps,
            budget.stalls,
            budget.elections,
            budget.failovers,
        ];
        counts
            .iter()
            .try_for_each(|count| write!(f, "{count} | "))?;
        match budget.requests {
            0 => write!(f, "0"),
            count => write!(f, "{count} of {}", targets.join(", ")),
        }
    }
}

impl Budget {
    /// Returns `None` if the action is over the budget.
    pub(crate) fn spend(&mut self, action: Action) -> Option<()> {
        if matches!(action, Action::Crash { lost: 1.., .. }) {
            self.lost_tails = self.lost_tails.checked_sub(1)?;
        }
        if matches!(
            action,
            Action::Crash {
                leaves_gap: true,
                ..
            }
        ) {
            self.gaps = self.gaps.checked_sub(1)?;
        }
        let left = match action {
            Action::Write(_) => &mut self.writes,
            Action::Crash { .. } => &mut self.crashes,
            Action::Suspect(_) | Action::Shrink { .. } => &mut self.stalls,
            Action::Elect(_) => &mut self.elections,
            Action::Reassign(_) => &mut self.requests,
            Action::Failover => &mut self.failovers,
            _ => return Some(()),
        };
        *left = left.checked_sub(1)?;
        self.lost_tails = self.lost_tails.min(self.crashes);
        self.gaps = self.gaps.min(self.lost_tails);
        Some(())
    }
}
