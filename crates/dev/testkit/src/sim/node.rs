//! A simulated node: the state that survives a restart, and the process with its queues.

use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::time::Duration;

use dmq_ids::Rng;
use dmq_kafka::fake::FakeListener;
use dmq_log::sim::SimDisk;
use dmq_log::{
    CommitHint, DataDir, FormatOptions, Identity, Incarnation, LogOptions, LogReader, SnapshotStore,
};
use dmq_raft::{Config, DirectoryId, MemberId, NodeId, Role};
use dmq_replica::{
    Applier, Driver, DriverInput, FeedInput, FeedWork, HeldImage, LogInput, LogWriter, Member,
    ProjectorFeed, Settings, View,
};
use dmq_store::{MemoryDatabase, MemoryStore, Owner};

use super::controller::Controller;
use super::crashes::CrashChecker;
use super::hold::HoldChecker;
use super::kafka;
use super::params::{MS, Pace, Params};
use super::runner::Runner;

/// The ID of the simulated cluster.
pub(super) const CLUSTER: &str = "sim";

/// A component of a process. Each has an input queue and is woken to process it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Part {
    Driver,
    Log,
    Applier,
    Feed,
    /// The projector and its store.
    Store,
    Snapshot,
}

/// A node's disk and database, and its process while it is running.
pub(super) struct SimNode {
    /// The node's index in `World::nodes`.
    pub(super) number: usize,
    pub(super) identity: Identity,
    pub(super) disk: SimDisk,
    pub(super) database: MemoryDatabase,
    /// Incremented on every start. Events for an earlier process are ignored.
    pub(super) pid: u32,
    pub(super) process: Option<Process>,
    /// When a process that was paused with SIGSTOP resumes.
    pub(super) paused_until: u64,
    /// Timeouts for this node only start counting at this time.
    pub(super) slow_until: u64,
    /// Log writes are slow until this time.
    pub(super) slow_disk_until: u64,
    /// The maximum duration of a slow write.
    pub(super) slow_write: u64,
    /// When the node was last seen as leader.
    pub(super) led_at: u64,
    /// Whether a graceful shutdown is in progress.
    pub(super) stopping: bool,
    /// Whether the disk is unusable. The node does not start again until it is replaced.
    pub(super) damaged: bool,
    /// Whether a test corrupted its image, in which case its results are not checked.
    pub(super) corrupted: bool,
    /// The `pid` of the last process in which a disk operation failed.
    pub(super) disk_error_pid: Option<u32>,
    /// When the log of the current process was first seen to have failed.
    pub(super) log_failed_at: Option<u64>,
    /// Randomness for the node's scheduling delays and similar choices.
    pub(super) rng: Rng,
}

/// A running process.
pub(super) struct Process {
    pub(super) driver: Driver,
    pub(super) driver_inbox: VecDeque<DriverInput>,
    pub(super) writer: LogWriter<SimDisk>,
    pub(super) log_inbox: VecDeque<LogInput>,
    /// The number of consecutive ticks for which the log writer has been idle.
    pub(super) log_idle: u32,
    /// Whether the log writer is waiting for disk space.
    pub(super) log_starved: bool,
    /// Owns the image and has its own input queue.
    pub(super) applier: Applier<SimDisk>,
    pub(super) commit_hint: CommitHint<SimDisk>,
    pub(super) feed: ProjectorFeed,
    pub(super) feed_inbox: VecDeque<FeedInput>,
    /// The database connection.
    pub(super) store: MemoryStore,
    /// Whether the store has been prepared and the feed notified.
    pub(super) store_open: bool,
    /// The work that the store is about to execute.
    pub(super) store_work: Option<FeedWork>,
    /// Images waiting to be written as snapshots.
    pub(super) snapshot_jobs: VecDeque<HeldImage>,
    pub(super) dir: DataDir<SimDisk>,
    pub(super) reader: LogReader<SimDisk>,
    pub(super) snapshots: SnapshotStore<SimDisk>,
    /// The most recently published view.
    pub(super) view: View,
    /// The Kafka log, if the run enables Kafka.
    pub(super) kafka: Option<FakeListener>,
    pub(super) hold: HoldChecker,
    pub(super) crashes: CrashChecker,
    pub(super) runner: Runner,
    pub(super) controller: Controller,
    /// The components that already have a wake-up scheduled.
    pub(super) woken: BTreeSet<Part>,
}

/// The number of idle ticks after which the log writer no longer needs ticks, because it has
/// confirmed its last frame.
const LOG_IDLE_TICKS: u32 = 64;

impl Process {
    /// Counts a tick and returns whether the log writer needs it.
    pub(super) fn log_wants_tick(&mut self) -> bool {
        self.log_idle += 1;
        self.log_starved || self.log_idle <= LOG_IDLE_TICKS
    }

    /// Whether the projector needs ticks.
    pub(super) fn store_wants_tick(&self) -> bool {
        !self.store_open || self.store_work.is_some()
    }
}

impl SimNode {
    /// Creates a node that is formatted but not yet running.
    pub(super) fn new(index: usize, params: &Params, rng: &mut Rng) -> Self {
        let number = u32::try_from(index).unwrap_or(0) + 1;
        let identity = Identity {
            cluster_id: CLUSTER.into(),
            incarnation: Incarnation::FIRST,
            node: NodeId(number),
            directory: DirectoryId::from_u128(rng.next_u128()),
        };
        let node = Self {
            number: index,
            identity,
            disk: new_disk(params, rng),
            database: MemoryDatabase::new(),
            pid: 0,
            process: None,
            paused_until: 0,
            slow_until: 0,
            slow_disk_until: 0,
            slow_write: 0,
            led_at: 0,
            stopping: false,
            damaged: false,
            corrupted: false,
            disk_error_pid: None,
            log_failed_at: None,
            rng: rng.split(),
        };
        node.format();
        node
    }

    /// Gives the node an empty disk and a new directory ID. It keeps its node ID and database.
    pub(super) fn wipe(&mut self, params: &Params) {
        self.identity.directory = DirectoryId::from_u128(self.rng.next_u128());
        self.disk = new_disk(params, &mut self.rng);
        self.damaged = false;
        self.format();
    }

    fn format(&self) {
        let options = FormatOptions {
            segment_bytes: 64 << 10,
            ..FormatOptions::default()
        };
        DataDir::format(&self.disk, &self.root(), &self.identity, &options)
            .expect("failed to format the data directory");
    }

    /// Returns the path of the data directory.
    pub(super) fn root(&self) -> PathBuf {
        Path::new("/").join(format!("node-{}", self.identity.node))
    }

    pub(super) fn member(&self) -> MemberId {
        self.identity.member()
    }

    /// Whether the node considers itself the leader.
    pub(super) fn leads(&self) -> bool {
        let process = self.process.as_ref();
        process.is_some_and(|process| process.driver.status().role == Role::Leader)
    }

    /// Returns the identity under which the node owns its database.
    pub(super) fn owner(&self) -> Owner {
        let Identity {
            incarnation,
            node,
            directory,
            ..
        } = &self.identity;
        Owner {
            cluster_id: dmq_metadata::ClusterId::parse(CLUSTER).expect("a valid cluster ID"),
            incarnation: *incarnation,
            node: *node,
            directory: *directory,
        }
    }

    /// Starts the process, running the real recovery code on the simulated disk.
    pub(super) fn start(&mut self, params: &Params, seed: u64) -> Result<(), String> {
        let dir = DataDir::open(&self.disk, &self.root()).map_err(|error| error.to_string())?;
        let settings = settings(params, self.member(), seed);
        let member = Member::open(&dir, settings, LogOptions::default())
            .map_err(|error| error.to_string())?;
        self.pid += 1;
        self.paused_until = 0;
        self.stopping = false;
        self.log_failed_at = None;
        self.process = Some(Process {
            driver: member.driver,
            driver_inbox: VecDeque::new(),
            writer: member.writer,
            log_inbox: VecDeque::new(),
            log_idle: 0,
            log_starved: false,
            applier: member.applier,
            commit_hint: member.commit_hint,
            feed: member.feed,
            feed_inbox: VecDeque::new(),
            store: MemoryStore::new(self.database.clone()),
            store_open: false,
            store_work: None,
            snapshot_jobs: VecDeque::new(),
            dir,
            reader: member.reader,
            snapshots: member.snapshots,
            kafka: kafka::listener(params, &member.view),
            hold: HoldChecker::default(),
            crashes: CrashChecker::default(),
            runner: Runner::default(),
            controller: Controller::default(),
            view: member.view,
            woken: BTreeSet::new(),
        });
        Ok(())
    }
}

fn new_disk(params: &Params, rng: &mut Rng) -> SimDisk {
    let disk = SimDisk::new(rng.next_u64());
    if params.lying_disks {
        disk.set_lying();
    }
    disk
}

/// Returns a member's settings. Limits are small, so that runs hit them often. Timeouts are
/// shortened in busy runs and realistic in quiet runs.
pub(super) fn settings(params: &Params, id: MemberId, seed: u64) -> Settings {
    let tick = Duration::from_micros(params.tick);
    let ticks = |ms: u64| u32::try_from(ms * MS / params.tick).unwrap_or(1);
    let (election, heartbeat) = match params.pace {
        Pace::Busy => (500, 100),
        Pace::Quiet => (1_000, 150),
    };
    let raft = Config {
        election_ticks: ticks(election),
        heartbeat_ticks: ticks(heartbeat),
        check_quorum_ticks: ticks(election * 3 / 2),
        transfer_ticks: ticks(election),
        inflight_messages_max: 8,
        append_entries_max: 32,
        append_bytes_max: 16 << 10,
        ..Config::new(id, seed)
    };
    let mut settings = Settings::new(tick, raft);
    settings.kept_entries = params.kept_entries;
    settings.snapshot_bytes_min = params.snapshot_bytes;
    settings.cache_bytes = params.cache_bytes;
    settings.second_group_commands = 2;
    settings.full_group_commands = 3;
    settings.admin_weight_max = 4;
    if params.pace == Pace::Busy {
        settings.session_ticks = 300;
    }
    settings
}
