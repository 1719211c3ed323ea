//! Coverage counters for walks. An invariant is only tested if walks reach the situations that
//! could violate it.

use std::fmt;

/// One counter for each [`Event`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Coverage {
    counts: [u64; Event::ALL.len()],
}

macro_rules! events {
    ($($name:ident: $text:literal,)*) => {
        /// Something that happened in a walk.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Event {
            $(#[doc = $text] $name,)*
        }

        impl Event {
            /// Every event, in the order of the report.
            pub const ALL: &'static [Self] = &[$(Self::$name,)*];

            /// Returns the event's label in the report.
            pub fn text(self) -> &'static str {
                match self { $(Self::$name => $text,)* }
            }
        }
    };
}

// Actions must come first, because `Event::is_action` relies on the order.
events! {
    Tick: "action: tick",
    Deliver: "action: deliver a message",
    Drop: "action: drop a message",
    Duplicate: "action: duplicate a message",
    Late: "action: redeliver an old message",
    Corrupt: "action: deliver a corrupted message",
    Propose: "action: propose",
    Sync: "action: complete one write",
    SyncAll: "action: complete all writes",
    Apply: "action: apply",
    Crash: "action: crash",
    Restart: "action: restart",
    Snapshot: "action: take a snapshot",
    Purge: "action: purge the log",
    Transfer: "action: transfer leadership",
    Read: "action: linearizable read",
    Unreachable: "action: lose a connection and report the peer as gone",
    Campaign: "action: campaign",
    Stop: "action: announce a shutdown",
    Cut: "action: cut or heal links",
    Initialize: "action: initialise",
    Voters: "action: change the voters",
    Learners: "action: add or remove a learner",
    Wipe: "action: lose a disk and restart with a new directory",
    Burst: "action: some members sync and exchange messages",
    Silence: "action: expire election timeouts and campaign",

    Stepped: "total: inputs to cores, including ticks",
    Idle: "total: choices that had no effect",
    ArrivedWithin: "total: messages delivered in bursts, elections and repairs",
    WrittenWithin: "total: write batches completed in bursts, elections and repairs",

    CrashLostWrites: "crash lost unsynced writes",
    CrashKeptWrites: "crash kept an unconfirmed write",
    Blocked: "message lost on a cut link",
    FillRefused: "append dropped: its entries changed before they were read",

    Elected: "leader elected",
    Reelected: "leader elected while a stale leader was still active",

    Truncated: "log truncated",
    TruncatedUnsynced: "log truncated with writes in flight",

    OldTermCommitted: "entry from an older term committed",
    CommitBeyondOwnDisk: "committed before being durable locally",

    SnapshotOffered: "snapshot offered",
    SnapshotHeld: "snapshot received for a position already in the log",
    SnapshotRefused: "snapshot at or below the commit index rejected",
    SnapshotFailed: "snapshot transfer failed",
    PurgeHeldBack: "purge held back by a snapshot in flight",

    ReadServed: "read served by the leader",
    ReadForwarded: "read served by a non-leader",
    ReadRefused: "read rejected",

    JointEntered: "joint configuration entered",
    JointLeft: "joint configuration left by the leader that entered it",
    JointFinished: "joint configuration left by a new leader",
    LearnerAdded: "learner added",
    LearnerRemoved: "learner removed",
    LearnerPromoted: "learner promoted to voter",
    VoterRemoved: "voter removed",
    LeaderRemoved: "leader removed itself",
    WipedReplaced: "wiped voter replaced by its new directory",
    GrewFromOne: "single-voter quorum grew",
    RemovedLeads: "removed member elected to commit its own removal",
    ElectedInJoint: "leader elected by both voter sets",
    SnapshotOfJoint: "snapshot offered with a joint configuration",

    Healed: "liveness: all members caught up after healing",
    HealedOneAway: "liveness: progress with one member down",
    Unhealable: "liveness: skipped because a majority of disks was lost",
}

impl Default for Coverage {
    fn default() -> Self {
        Self {
            counts: [0; Event::ALL.len()],
        }
    }
}

impl Event {
    fn is_action(self) -> bool {
        (self as usize) < Self::Stepped as usize
    }
}

impl Coverage {
    /// Increments the counter for `event`.
    #[inline]
    pub fn hit(&mut self, event: Event) {
        self.counts[event as usize] += 1;
    }

    /// Increments the counter for `event` if `happened` is true.
    #[inline]
    pub(crate) fn record(&mut self, happened: bool, event: Event) {
        self.counts[event as usize] += u64::from(happened);
    }

    /// Returns how often `event` occurred.
    pub fn count(&self, event: Event) -> u64 {
        self.counts[event as usize]
    }

    /// Returns the total number of actions. Each choice that had an effect counts as one, however
    /// many ticks it involved. During bursts, forced elections and the final repair, each delivered
    /// message and each batch of writes also counts as one.
    pub fn actions(&self) -> u64 {
        let within = self.count(Event::ArrivedWithin) + self.count(Event::WrittenWithin);
        self.choices() - self.count(Event::Idle) + within
    }

    /// Returns the number of choices, including those that had no effect.
    pub fn choices(&self) -> u64 {
        let all = Event::ALL.iter().filter(|event| event.is_action());
        all.map(|event| self.count(*event)).sum()
    }

    /// Adds another walk's counts.
    pub fn add(&mut self, other: &Self) {
        for (mine, theirs) in self.counts.iter_mut().zip(&other.counts) {
            *mine += theirs;
        }
    }

    /// Returns the labels of the events that never occurred.
    pub fn never(&self) -> Vec<&'static str> {
        let silent = Event::ALL.iter().filter(|event| self.count(**event) == 0);
        silent.map(|event| event.text()).collect()
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for event in Event::ALL {
            writeln!(f, "{:>14}  {}", self.count(*event), event.text())?;
        }
        Ok(())
    }
}
