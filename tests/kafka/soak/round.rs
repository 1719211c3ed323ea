//! What happens in a round, as a pure function of its seed.

use anyhow::Context as _;
use dmq_harness::kafka::{BrokerFault, DiskFault};
use dmq_ids::Rng;

pub(super) const BROKERS: usize = 4;
/// The points at which faults strike. Point 0 precedes the procedure, which defines the others.
pub(super) const POINTS: usize = 4;
const PARTITIONS: usize = 6;

#[derive(Clone, Debug)]
pub(super) enum Round {
    /// One fault in a healthy cluster, where records must also keep their offsets and order.
    Single(SingleFault),
    Overlap(Overlap),
}

/// The steps in `faults.rs`.
#[derive(Clone, Copy, Debug)]
pub(super) enum SingleFault {
    PauseController,
    IsolateController,
    WipeBroker,
    KillAllBrokers,
    RestartBrokers,
    Reassign,
    LagBeyondKeptLog,
    KillController,
    KillControllerAndBroker(usize),
    KillAllNodes,
    RestartNodes,
}

#[derive(Clone, Debug)]
pub(super) struct Overlap {
    pub(super) procedure: Procedure,
    pub(super) layout: Layout,
    /// The brokers that have replicas at first. The fourth is empty.
    pub(super) brokers: [usize; 3],
    /// Ordered by their points.
    pub(super) strikes: Vec<Strike>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Procedure {
    Drain(usize),
    Rebalance,
    ReplicationFactor(usize),
    RollingRestart,
    UpgradeQuorum,
    ScaleQuorum,
    /// A topic is created after each rebuild.
    Rebuild {
        times: usize,
    },
}

/// The replicas of the topic. Its minimum ISR is the cluster's default of 2.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    Replicas(usize),
    /// The first two brokers share their partitions, and the third has the only replica of its own.
    Uneven,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Strike {
    pub(super) fault: Fault,
    pub(super) point: usize,
    /// Whether it lasts until the procedure has finished or is blocked.
    pub(super) lasts: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Kill(usize),
    /// A controlled shutdown.
    Stop(usize),
    Pause(usize),
    /// The broker keeps sending heartbeats, but cannot do its work.
    Sick(usize, BrokerFault),
    Wipe(usize),
    /// The broker crashes, and loses the second half of each log.
    Truncate(usize),
    /// The broker's second directory fails, and later returns intact or is replaced.
    FailDirectory {
        broker: usize,
        is_replaced: bool,
    },
    /// All brokers crash, and each keeps a part of its logs.
    PowerCut {
        kept_percent: [u64; BROKERS],
        hits_nodes: bool,
    },
    LoseController(NodeFault),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NodeFault {
    Kill,
    Pause,
    Isolate,
}

fn one_of<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.below(choices.len())]
}

fn sickness(rng: &mut Rng, layout: Layout) -> BrokerFault {
    match (rng.below(4), layout) {
        (0 | 1, _) => BrokerFault::CutOff,
        // Only replication reveals this fault to the controller.
        (3, Layout::Replicas(2..)) => BrokerFault::Disk(DiskFault::HungExceptMetadata),
        _ => BrokerFault::Disk(DiskFault::Hung),
    }
}

impl Round {
    pub(super) fn new(seed: u64) -> Self {
        let rng = &mut Rng::new(seed);
        if !rng.once_in(5) {
            return Self::Overlap(Overlap::random(rng));
        }
        let faults = [
            SingleFault::PauseController,
            SingleFault::IsolateController,
            SingleFault::WipeBroker,
            SingleFault::KillAllBrokers,
            SingleFault::RestartBrokers,
            SingleFault::Reassign,
            SingleFault::LagBeyondKeptLog,
            SingleFault::KillController,
            SingleFault::KillControllerAndBroker(rng.below(3)),
            SingleFault::KillAllNodes,
            SingleFault::RestartNodes,
        ];
        Self::Single(one_of(rng, &faults))
    }

    pub(super) fn is_upgrade(&self) -> bool {
        matches!(self, Self::Overlap(it) if it.procedure == Procedure::UpgradeQuorum)
    }

    pub(super) fn restarts_nodes(&self) -> bool {
        match self {
            Self::Single(fault) => matches!(
                fault,
                SingleFault::KillController
                    | SingleFault::KillControllerAndBroker(_)
                    | SingleFault::KillAllNodes
                    | SingleFault::RestartNodes
            ),
            Self::Overlap(it) => {
                matches!(
                    it.procedure,
                    Procedure::UpgradeQuorum | Procedure::Rebuild { .. }
                ) || it.strikes.iter().any(|strike| strike.fault.kills_nodes())
            }
        }
    }
}

impl Overlap {
    fn random(rng: &mut Rng) -> Self {
        let first = rng.below(BROKERS);
        let brokers = [0, 1, 2].map(|offset| (first + offset) % BROKERS);
        let (layout, factors) = match rng.below(8) {
            0 => (Layout::Replicas(1), [2, 3]),
            1 => (Layout::Uneven, [2, 3]),
            2 | 3 => (Layout::Replicas(2), [3, 4]),
            _ => (Layout::Replicas(3), [2, 4]),
        };
        let procedure = match rng.below(12) {
            0 | 1 => Procedure::Drain(one_of(rng, &brokers)),
            2 | 3 => Procedure::Rebalance,
            4 | 5 => Procedure::ReplicationFactor(one_of(rng, &factors)),
            6 => Procedure::RollingRestart,
            7 => Procedure::UpgradeQuorum,
            8 => Procedure::ScaleQuorum,
            _ => Procedure::Rebuild {
                times: 1 + rng.below(2),
            },
        };
        let mut strikes = Vec::new();
        for _ in 0..one_of(rng, &[1, 2, 2, 2]) {
            let (fault, point) = (Fault::random(rng), rng.below(POINTS));
            // The guarantee needs the new feature level, so brokers return after an upgrade.
            let lasts = rng.once_in(2) || point == 0 || procedure == Procedure::UpgradeQuorum;
            strikes.push(Strike {
                fault,
                point,
                lasts,
            });
        }
        strikes.sort_by_key(|strike| strike.point);
        // These are drawn last, so that the known rounds keep their seeds.
        for strike in &mut strikes {
            // A release before 0.4.0 may report `healthy` despite a sick broker.
            let has_old_nodes = procedure == Procedure::UpgradeQuorum && strike.point < POINTS - 1;
            if rng.once_in(5) && !has_old_nodes {
                strike.fault = Fault::Sick(one_of(rng, &brokers), sickness(rng, layout));
            }
        }
        Self {
            procedure,
            layout,
            brokers,
            strikes,
        }
    }

    /// Returns the initial replicas of each partition.
    pub(super) fn assignment(&self) -> Vec<Vec<usize>> {
        let broker = |position: usize| self.brokers[position % 3];
        let replicas = |partition: usize| match (self.layout, partition % 3) {
            (Layout::Replicas(count), first) => (first..first + count).map(broker).collect(),
            (Layout::Uneven, 2) => vec![broker(2)],
            (Layout::Uneven, first) => vec![broker(first), broker(1 - first)],
        };
        (0..PARTITIONS).map(replicas).collect()
    }

    /// Whether the faults are exactly these, at these points, and all last.
    fn has_faults(&self, expected: &[(Fault, usize)]) -> bool {
        let found = self.strikes.iter().map(|it| (it.fault, it.point, it.lasts));
        found.eq(expected.iter().map(|&(fault, point)| (fault, point, true)))
    }
}

impl Fault {
    fn random(rng: &mut Rng) -> Self {
        let broker = rng.below(BROKERS);
        match rng.below(12) {
            0 => Self::Kill(broker),
            1 | 2 => Self::Stop(broker),
            3 => Self::Pause(broker),
            4 => Self::Wipe(broker),
            5 | 6 => Self::Truncate(broker),
            7 => Self::FailDirectory {
                broker: 2 + broker % 2,
                is_replaced: rng.once_in(2),
            },
            8 | 9 => Self::PowerCut {
                kept_percent: std::array::from_fn(|_| one_of(rng, &[0, 50, 80, 100, 100])),
                hits_nodes: rng.once_in(2),
            },
            _ => {
                let ways = [NodeFault::Kill, NodeFault::Pause, NodeFault::Isolate];
                Self::LoseController(one_of(rng, &ways))
            }
        }
    }

    fn kills_nodes(self) -> bool {
        matches!(
            self,
            Self::LoseController(NodeFault::Kill)
                | Self::PowerCut {
                    hits_nodes: true,
                    ..
                }
        )
    }
}

/// Returns the seeds of three rounds in which release 0.3.0 loses records.
pub(super) fn known_losses() -> anyhow::Result<Vec<u64>> {
    let shapes: [fn(&Overlap) -> bool; 3] = [
        // The last known leader returns from a power cut with half its log.
        |it| {
            let mut kept_percent = [100; BROKERS];
            kept_percent[it.brokers[0]] = 50;
            let cut = Fault::PowerCut {
                kept_percent,
                hits_nodes: false,
            };
            (it.procedure, it.layout) == (Procedure::Rebalance, Layout::Replicas(3))
                && it.has_faults(&[(cut, 1)])
        },
        // A broker misses two rebuilds, and the topic that is created between them.
        |it| {
            (it.procedure, it.layout) == (Procedure::Rebuild { times: 2 }, Layout::Replicas(3))
                && it.has_faults(&[(Fault::Stop(it.brokers[2]), 0)])
        },
        // Moving a single replica lowers the minimum ISR of a partition with an eligible replica.
        |it| {
            let [crashed, stopped, drained] = it.brokers;
            (it.procedure, it.layout) == (Procedure::Drain(drained), Layout::Uneven)
                && it.has_faults(&[(Fault::Stop(stopped), 0), (Fault::Truncate(crashed), 2)])
        },
    ];
    let searches = [376_571, 22_025, 1_812_616].into_iter().zip(shapes);
    searches
        .map(|(start, shape)| find_seed(start, shape))
        .collect()
}

/// Returns the seed of a round in which a truncated leader restarts before it is fenced. A rebuild
/// has just raised its leader epoch, so its log ends in the latest epoch, without a record of it.
pub(super) fn epoch_without_records() -> anyhow::Result<u64> {
    find_seed(1024, |it| {
        let is_cut = |strike: &Strike| match strike.fault {
            Fault::PowerCut { kept_percent, .. } => {
                strike.point == 2 && it.brokers.map(|id| kept_percent[id]) == [100, 80, 80]
            }
            _ => false,
        };
        let is_harmless =
            |strike: &Strike| matches!(strike.fault, Fault::Pause(id) if !it.brokers.contains(&id));
        (it.procedure, it.layout) == (Procedure::Rebuild { times: 1 }, Layout::Replicas(3))
            && it.strikes.last().is_some_and(is_cut)
            && it.strikes.iter().rev().skip(1).all(is_harmless)
    })
}

/// Every new fault changes what a seed selects, so regression tests search for their rounds. That
/// takes seconds, unless `start` is the previous result.
fn find_seed(start: u64, shape: fn(&Overlap) -> bool) -> anyhow::Result<u64> {
    let fits = |seed: &u64| matches!(Round::new(*seed), Round::Overlap(it) if shape(&it));
    let seed = (start..100_000_000).find(fits);
    seed.context("no seed selects a round that is known to have lost records")
}
