//! The statistics of a successful run and the description of a failed one.

use std::fmt;
use std::ops::AddAssign;

use dmq_replica::PacingStatus;

use super::history::Violation;
use super::world::World;
use super::{Pace, Params};

/// The statistics of a run without violations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Report {
    pub seed: u64,
    pub pace: Pace,
    pub nodes: usize,
    pub simulated_micros: u64,
    /// How long the quorum took to converge and serve requests after the faults ended. For combined
    /// reports, this is the maximum.
    pub recovered_micros: u64,
    /// The number of simulation events processed.
    pub events: u64,
    /// The number of committed entries.
    pub commits: u64,
    /// The number of acknowledged writes.
    pub acknowledged: u64,
    /// The number of terms that had a leader.
    pub terms: u64,
    pub faults: Faults,
    /// A hash of all events. The same seed always produces the same hash.
    pub trace: u64,
}

/// A run that violated a property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    pub params: Box<Params>,
    /// The simulated time of the violation.
    pub at_micros: u64,
    pub violation: String,
    /// One line for each fault injected before the violation.
    pub trace: Vec<String>,
    /// The numbers of those faults in the plan.
    pub(super) numbers: Vec<usize>,
}

impl Failure {
    /// Creates a failure for a run that could not be set up.
    pub(super) fn early(params: &Params, violation: Violation) -> Self {
        Self {
            params: Box::new(params.clone()),
            at_micros: 0,
            violation,
            trace: Vec::new(),
            numbers: Vec::new(),
        }
    }

    /// Creates a failure at the world's current time.
    pub(super) fn late(params: &Params, violation: Violation, world: &World) -> Self {
        Self {
            params: Box::new(params.clone()),
            at_micros: world.time.now,
            violation,
            trace: world.plan.lines(),
            numbers: world.plan.numbers(),
        }
    }

    /// Returns a key for recognising the same violation in another run: the first 40 characters of
    /// the message, ignoring digits.
    #[must_use]
    pub fn kind(&self) -> String {
        let words = self.violation.chars().filter(|c| !c.is_ascii_digit());
        words.take(40).collect()
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            params,
            at_micros,
            violation,
            ..
        } = self;
        let Params {
            seed, nodes, pace, ..
        } = params.as_ref();
        writeln!(
            f,
            "seed {seed:#x}, {nodes} nodes, {pace:?}, at {at_micros} us: {violation}"
        )?;
        write!(f, "replay: {}cargo xtask sim --seed {seed:#x}", params.cuts)
    }
}

impl std::error::Error for Failure {}

/// Defines `Faults` from a list of fault counters and a list of counters for their effects.
macro_rules! counters {
    (
        $($name:ident: $text:literal,)*;
        $($effect:ident: $effect_text:literal,)*
    ) => {
        /// Counts the injected faults and their effects.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct Faults {
            $(#[doc = $text] pub $name: u64,)*
            $(#[doc = $effect_text] pub $effect: u64,)*
        }

        impl Faults {
            /// Returns the faults that occurred fewer than `times` times, and the effects that
            /// never occurred.
            #[must_use]
            pub fn rare(&self, times: u64) -> Vec<&'static str> {
                let classes = [$((stringify!($name), self.$name >= times)),*];
                let effects = [$((stringify!($effect), self.$effect > 0)),*];
                classes
                    .into_iter()
                    .chain(effects)
                    .filter(|(_, enough)| !enough)
                    .map(|(name, _)| name)
                    .collect()
            }
        }

        impl AddAssign for Faults {
            fn add_assign(&mut self, other: Self) {
                $(self.$name += other.$name;)*
                $(self.$effect += other.$effect;)*
            }
        }

        impl fmt::Display for Faults {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                let classes = [$(format!("{} {}", stringify!($name), self.$name)),*];
                let effects = [$(format!("{} {}", stringify!($effect), self.$effect)),*];
                write!(f, "faults: {}; seen: {}", classes.join(", "), effects.join(", "))
            }
        }
    };
}

counters! {
    kills: "Processes killed.",
    blackouts: "Times that all nodes were killed or lost power at once.",
    power_losses: "Power losses.",
    power_cuts: "Power losses in the middle of a write.",
    lost_writes: "Power losses that discarded all unsynced data.",
    kept_writes: "Power losses that kept all unsynced data.",
    torn_writes: "Power losses that kept some unsynced data, causing torn writes or lost blocks.",
    failed_writes: "Failed writes.",
    failed_syncs: "Failed syncs, which discard the unsynced data.",
    failed_reads: "Failed reads.",
    failed_names: "Failed attempts to create, rename or remove a file.",
    no_space_spares: "Segment preallocations that ran out of disk space.",
    no_space_writes: "Other writes that ran out of disk space.",
    full_disks: "Periods with a full disk.",
    slow_disks: "Periods with a slow disk.",
    bit_flips: "Bits flipped on disk.",
    partitions: "Nodes isolated from all others.",
    one_way_cuts: "Links cut in one direction.",
    splits: "Partitions into two groups.",
    bridges: "Partitions into two groups with a bridge node that reaches both.",
    lost_messages: "Messages lost.",
    doubled: "Messages duplicated.",
    late: "Messages held back long enough to be overtaken.",
    broken_transfers: "Snapshot transfers interrupted.",
    pauses: "Processes paused.",
    stops: "Graceful shutdowns requested.",
    leadership_transfers: "Leadership transfers requested.",
    store_outages: "Database outages.",
    broken_commits: "Database commits whose outcome was not reported.",
    voters_changed: "Voter changes that kept the controller.",
    ;
    controllers_removed: "Voter changes that removed the controller.",
    observers_added: "Observers added.",
    observers_removed: "Observers removed.",
    stale_refused: "Membership changes rejected because the expected index was stale.",
    replaced_disks: "Members replaced with an empty disk.",
    unknown: "Writes with an unknown outcome.",
    replaced: "Writes overwritten by another controller's entry.",
    refused_for_space: "Requests rejected because a disk was full.",
    ended_by_disk: "Processes that exited because a log write failed.",
    failed_starts: "Starts that failed because of a disk error.",
    refused_disks: "Members that refused to start from a damaged disk.",
    moved: "Leadership transfers completed.",
    reads: "Reads served.",
    gathering_turns: "Turns after which commands waited for the next group.",
    pipelined_turns: "Turns after which several groups were waiting to be committed.",
    deferred_applies: "Turns after which a follower's applier waited for the next tick.",
    fills: "Appends whose entries had to be read from the log.",
    snapshots: "Snapshots written.",
    transfers: "Snapshot transfers completed.",
    installs: "Snapshots installed.",
    batches: "Batches written by a projector.",
    rebuilds: "Database rebuilds from an image.",
    rejected_for_hold: "Commands rejected because a Kafka broker was held.",
    fenced_early: "Brokers that were fenced because they were reported as crashed.",
    job_copies: "Copies that move jobs started.",
    reverted_copies: "Copies that the disk guard reverted.",
    compared_logs: "Unclean elections in a cluster that compares logs.",
    quarantines: "Brokers that the controller quarantined.",
    safe_moves: "Partitions that it moved off them after a pause.",
    probations: "Brokers that it put on probation.",
    releases: "Brokers that it released.",
    kafka_records: "Records fetched by Kafka brokers.",
    kafka_snapshots: "Snapshots installed by Kafka brokers.",
}

impl Faults {
    /// Counts the work that a driver deferred at the end of a turn.
    pub(super) fn observe_pacing(&mut self, pacing: PacingStatus) {
        self.gathering_turns += u64::from(pacing.gathered_commands > 0);
        self.pipelined_turns += u64::from(pacing.groups_in_flight > 1);
        self.deferred_applies += u64::from(pacing.is_apply_deferred);
    }
}

impl Report {
    /// Adds another run's statistics. Keeps this report's seed and trace.
    pub fn add(&mut self, other: &Self) {
        self.simulated_micros += other.simulated_micros;
        self.recovered_micros = self.recovered_micros.max(other.recovered_micros);
        self.events += other.events;
        self.commits += other.commits;
        self.acknowledged += other.acknowledged;
        self.terms += other.terms;
        self.faults += other.faults;
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let recovered = self.recovered_micros / 1_000;
        let seconds = self.simulated_micros / 1_000_000;
        let Self {
            events,
            commits,
            acknowledged,
            terms,
            faults,
            ..
        } = self;
        write!(
            f,
            "{seconds} simulated seconds, {events} events, {terms} terms, {commits} commits, \
             {acknowledged} acknowledged, recovered within {recovered} ms; {faults}"
        )
    }
}
