//! The parameters of a run. They are derived from the seed, so the seed alone is enough to replay
//! it.

use dmq_ids::Rng;

use super::shrink::Cuts;

/// One millisecond of simulated time, in microseconds.
pub(super) const MS: u64 = 1_000;
/// One second of simulated time, in microseconds.
pub const SECOND: u64 = 1_000 * MS;
/// How long the quorum has to converge and serve requests after the faults end, in microseconds.
const RECOVERY: u64 = 10 * SECOND;
/// `cargo xtask mutants` relies on the seeds up to this one, so none of them enables Kafka or jobs.
const MUTANT_SEEDS: u64 = 60;

/// The intensity of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pace {
    /// Seconds of frequent requests and faults, with shortened timeouts.
    #[default]
    Busy,
    /// Up to two hours of infrequent requests and faults, with realistic timeouts. Covers slow
    /// processes such as idempotency record expiry, session timeouts and segment recycling.
    Quiet,
}

/// The parameters of one run. Times are in microseconds and probabilities in parts per thousand.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Params {
    /// The source of all randomness in the run.
    pub seed: u64,
    pub pace: Pace,
    /// The initial number of voters: 1, 3 or 5.
    pub nodes: usize,
    /// The number of additional nodes that are running but are not yet members.
    pub standby: usize,
    /// The number of clients, excluding the fake brokers.
    pub clients: usize,
    /// The minimum and maximum time that a client waits after a response.
    pub think: (u64, u64),
    /// The tick interval.
    pub tick: u64,
    /// The duration of the fault phase.
    pub chaos: u64,
    /// How long the quorum has to converge and serve requests after the fault phase.
    pub recovery: u64,
    /// The mean time between faults.
    pub fault_gap: u64,
    /// The maximum time between periodic checks.
    pub check_gap: u64,
    /// The probability that a message is lost during the fault phase.
    pub loss: u64,
    /// The probability that a message is duplicated.
    pub duplication: u64,
    /// The probability that a message is held back long enough to be overtaken.
    pub late: u64,
    /// The maximum delay of a message that is not held back.
    pub delay_max: u64,
    /// The maximum scheduling delay of a driver.
    pub turn_max: u64,
    /// The maximum duration of a log write on a healthy disk.
    pub disk_max: u64,
    /// The number of entries retained after a snapshot is taken.
    pub kept_entries: u64,
    /// The number of bytes of entries between snapshots.
    pub snapshot_bytes: u64,
    /// The size of the driver's entry cache.
    pub cache_bytes: usize,
    /// Whether nodes can lose power, rather than only being killed.
    pub power_loss: bool,
    /// Whether disk operations can fail.
    pub disk_errors: bool,
    /// Whether to inject bit rot. It never affects more disks at once than the quorum can tolerate.
    pub rot: bool,
    /// Whether members are added and removed.
    pub membership: bool,
    /// Whether Kafka is enabled, and fake Kafka brokers fetch from the nodes.
    pub kafka: bool,
    /// Whether the controller runs move jobs.
    pub moves: bool,
    /// Whether the brokers replicate records and get sick, and the controller quarantines them.
    pub sick_brokers: bool,
    /// Whether those brokers also lose power, fill their disks and lag behind the metadata, while
    /// jobs move their replicas.
    pub outages: bool,
    /// Whether this is a run with only slow members and dropped connections, in which the
    /// controller must not change.
    pub starved: bool,
    /// Whether disks acknowledge syncs without persisting the data. No quorum survives this, so the
    /// simulator must report a violation.
    pub lying_disks: bool,
    /// What to leave out of the run when shrinking a failure.
    pub cuts: Cuts,
}

impl Params {
    /// Derives the parameters from a seed.
    pub fn from_seed(seed: u64) -> Self {
        let mut rng = Rng::new(seed ^ 0x5eed);
        let busy = Self::busy(seed, &mut rng);
        if rng.chance(60) {
            Self::quiet(busy, &mut rng)
        } else if seed > MUTANT_SEEDS && seed.is_multiple_of(4) {
            Self {
                outages: !seed.is_multiple_of(8),
                ..Self::sick(busy, &mut rng)
            }
        } else {
            let kafka = seed > MUTANT_SEEDS && seed % 4 == 1;
            let moves = seed > MUTANT_SEEDS && seed % 4 == 3;
            Self {
                kafka,
                moves,
                ..busy
            }
        }
    }

    /// Returns the parameters for five minutes of heavy load with realistic timeouts and no faults.
    /// Drivers are delayed by up to `turn_max`, and log writes take up to `disk_max`.
    pub fn starved(seed: u64, turn_max: u64, disk_max: u64) -> Self {
        let chaos = 300 * SECOND;
        Self {
            pace: Pace::Quiet,
            nodes: 3,
            standby: 0,
            tick: 50 * MS,
            chaos,
            recovery: chaos,
            fault_gap: chaos,
            check_gap: SECOND,
            loss: 0,
            duplication: 0,
            late: 0,
            turn_max,
            disk_max,
            kept_entries: 10_000,
            membership: false,
            starved: true,
            ..Self::busy(seed, &mut Rng::new(seed))
        }
    }

    fn busy(seed: u64, rng: &mut Rng) -> Self {
        let membership = rng.chance(500);
        Self {
            seed,
            pace: Pace::Busy,
            nodes: *rng.pick(&[3, 3, 3, 3, 5, 1]).unwrap_or(&3),
            standby: if membership { rng.below(3) + 1 } else { 0 },
            clients: usize::try_from(rng.between(2, 8)).unwrap_or(2),
            think: (MS, 60 * MS),
            tick: 10 * MS,
            chaos: rng.between(8, 30) * SECOND,
            recovery: RECOVERY,
            fault_gap: rng.between(150, 2_000) * MS,
            check_gap: 200 * MS,
            loss: *rng.pick(&[0, 5, 20, 60]).unwrap_or(&0),
            duplication: *rng.pick(&[0, 10, 50]).unwrap_or(&0),
            late: *rng.pick(&[0, 10, 50]).unwrap_or(&0),
            delay_max: rng.between(500, 5_000),
            turn_max: 200,
            disk_max: rng.between(200, 8_000),
            kept_entries: rng.between(0, 40),
            snapshot_bytes: rng.between(2, 32) << 10,
            cache_bytes: *rng.pick(&[0, 2 << 10, 64 << 10]).unwrap_or(&0),
            power_loss: rng.chance(700),
            disk_errors: rng.chance(700),
            rot: rng.chance(700),
            membership,
            kafka: false,
            moves: false,
            sick_brokers: false,
            outages: false,
            starved: false,
            lying_disks: false,
            cuts: Cuts::default(),
        }
    }

    /// The quorum is mostly healthy, because the stall detector does not act otherwise.
    fn sick(busy: Self, rng: &mut Rng) -> Self {
        Self {
            nodes: 3,
            standby: 0,
            clients: 0,
            chaos: 600 * SECOND,
            fault_gap: rng.between(15, 60) * SECOND,
            loss: busy.loss.min(5),
            late: 0,
            rot: false,
            membership: false,
            kafka: true,
            sick_brokers: true,
            ..Self::quiet(busy, rng)
        }
    }

    fn quiet(busy: Self, rng: &mut Rng) -> Self {
        Self {
            pace: Pace::Quiet,
            clients: usize::try_from(rng.between(1, 2)).unwrap_or(1),
            think: (SECOND, 10 * SECOND),
            tick: 50 * MS,
            chaos: rng.between(1_000, 7_200) * SECOND,
            fault_gap: rng.between(5, 60) * SECOND,
            check_gap: 4 * SECOND,
            ..busy
        }
    }
}
