//! What a run amounts to, and how a failure is shown.

use std::fmt;
use std::ops::AddAssign;

use dmq_replica::PacingStatus;

use super::history::Violation;
use super::world::World;
use super::{Pace, Params};

/// One run that held.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Its seed.
    pub seed: u64,
    /// How much happened in it.
    pub pace: Pace,
    /// Number of nodes.
    pub nodes: usize,
    /// Simulated time in microseconds.
    pub simulated_micros: u64,
    /// How long the quorum took to converge and serve once the faults were over, in microseconds; the longest.
    pub recovered_micros: u64,
    /// Events of the simulation.
    pub events: u64,
    /// Entries committed.
    pub commits: u64,
    /// Writes whose outcome clients were told.
    pub acknowledged: u64,
    /// Terms that had a leader.
    pub terms: u64,
    /// What happened, by kind.
    pub faults: Faults,
    /// Hash of all events: equal for equal seeds.
    pub trace: u64,
}

/// A run in which a property did not hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// Its setting.
    pub params: Box<Params>,
    /// When, in simulated microseconds.
    pub at_micros: u64,
    /// What.
    pub violation: String,
    /// What had gone wrong before, a line for each.
    pub story: Vec<String>,
    /// The same as numbers in the plan of the run.
    pub(super) numbers: Vec<usize>,
}

impl Failure {
    /// Of a world that did not begin.
    pub(super) fn early(params: &Params, violation: Violation) -> Self {
        Self {
            params: Box::new(params.clone()),
            at_micros: 0,
            violation,
            story: Vec::new(),
            numbers: Vec::new(),
        }
    }

    /// Of a world that went on until now.
    pub(super) fn late(params: &Params, violation: Violation, world: &World) -> Self {
        Self {
            params: Box::new(params.clone()),
            at_micros: world.time.now,
            violation,
            story: world.plan.lines(),
            numbers: world.plan.numbers(),
        }
    }

    /// What kind of violation it is: its text without numbers, as far as it is the same whenever it happens.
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

/// Defines the counters with their sum and their names.
macro_rules! counters {
    (
        $($name:ident: $text:literal,)*;
        $($sight:ident: $sight_text:literal,)*
    ) => {
        /// How often what happened.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct Faults {
            $(#[doc = $text] pub $name: u64,)*
            $(#[doc = $sight_text] pub $sight: u64,)*
        }

        impl Faults {
            /// Classes of faults that came up less than `times` times, and what was never seen to follow from them.
            #[must_use]
            pub fn rare(&self, times: u64) -> Vec<&'static str> {
                let classes = [$((stringify!($name), self.$name >= times)),*];
                let sights = [$((stringify!($sight), self.$sight > 0)),*];
                classes
                    .into_iter()
                    .chain(sights)
                    .filter(|(_, enough)| !enough)
                    .map(|(name, _)| name)
                    .collect()
            }
        }

        impl AddAssign for Faults {
            fn add_assign(&mut self, other: Self) {
                $(self.$name += other.$name;)*
                $(self.$sight += other.$sight;)*
            }
        }

        impl fmt::Display for Faults {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                let classes = [$(format!("{} {}", stringify!($name), self.$name)),*];
                let sights = [$(format!("{} {}", stringify!($sight), self.$sight)),*];
                write!(f, "faults: {}; seen: {}", classes.join(", "), sights.join(", "))
            }
        }
    };
}

counters! {
    kills: "Processes killed.",
    blackouts: "Every process killed, or without power, at once.",
    power_losses: "Nodes that lost their power.",
    power_cuts: "Nodes that lost their power in the middle of a write.",
    lost_writes: "Losses of power that took all unsynced data.",
    kept_writes: "Losses of power that kept all unsynced data.",
    torn_writes: "Losses of power that kept a part of the unsynced data: torn writes, lost blocks.",
    failed_writes: "Writes that failed.",
    failed_syncs: "Syncs that failed, and lost what they should have made durable.",
    failed_reads: "Reads that failed.",
    failed_names: "Names that could not be given or taken away.",
    no_space_spares: "Segments that could not be preallocated for want of space.",
    no_space_writes: "Other writes for which there was no space.",
    full_disks: "Disks that were full for a while.",
    slow_disks: "Disks that were slow for a while.",
    bit_flips: "Bits that flipped on a disk.",
    partitions: "Nodes cut off.",
    one_way_cuts: "Links cut in one direction.",
    splits: "Clusters cut into two groups.",
    bridges: "The same, but one node reaches both.",
    lost_messages: "Messages lost.",
    doubled: "Messages that arrived twice.",
    late: "Messages that were overtaken.",
    broken_transfers: "Snapshots broken off on their way.",
    pauses: "Processes stopped for a while.",
    stops: "Processes asked to stop.",
    handovers: "Transfers of leadership asked for.",
    store_outages: "Databases taken away.",
    broken_commits: "Commits of a database without an answer.",
    voters_changed: "Changes of voters that kept the controller.",
    ;
    controllers_removed: "Changes of voters that left the controller out.",
    observers_added: "Observers that were added.",
    observers_removed: "Observers that were removed.",
    stale_refused: "Changes that were refused for their expectation.",
    replaced_disks: "Members that came back on another disk.",
    unknown: "Writes with an unknown outcome.",
    replaced: "Writes whose place another controller's entry took.",
    refused_for_space: "Requests refused because a disk was full.",
    ended_by_disk: "Processes that ended because their log could not be written.",
    failed_starts: "Starts that an error of the disk ended.",
    refused_disks: "Members that refused to start from a damaged disk.",
    moved: "Transfers of leadership that arrived.",
    reads: "Reads answered.",
    gathering_turns: "Turns after which commands waited for the next group.",
    pipelined_turns: "Turns after which several groups awaited their commit.",
    deferred_applies: "Turns after which a follower's applier waited for the next tick.",
    fills: "Appends filled from the log.",
    snapshots: "Snapshots written.",
    transfers: "Snapshot files that arrived.",
    installs: "Snapshots installed.",
    batches: "Batches of a projector.",
    rebuilds: "Images copied by a projector.",
}

impl Faults {
    /// Counts what a driver delays after a turn.
    pub(super) fn observe_pacing(&mut self, pacing: PacingStatus) {
        self.gathering_turns += u64::from(pacing.gathered_commands > 0);
        self.pipelined_turns += u64::from(pacing.groups_in_flight > 1);
        self.deferred_applies += u64::from(pacing.is_apply_deferred);
    }
}

impl Report {
    /// Adds another run; seed and trace are those of the first.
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
