//! The driver owns the Raft core and all pending requests, and decides what the member does next.
//!
//! Each turn consumes the queued inputs and returns outputs. A turn does no I/O and applies no
//! entries, so heartbeats and votes never block on a disk.
//!
//! The state is split into components. Each owns its fields, and the driver passes events between
//! them.
//!
//! | Component | Responsibility | Modules |
//! |---|---|---|
//! | `core` | role, leader and membership | `core`, `effects` |
//! | `log` | durable index, recent entries, held messages | `log`, `cache`, `send_queue`, `disk` |
//! | `image` | applier progress, readiness | `image`, `pipeline`, `backlog`, `readiness`, `clock` |
//! | `database` | database lag and the responses waiting on it | `database`, `lag` |
//! | `requests` | pending commands and reads | `requests`, `proposals`, `writes`, `reads` |
//! | | admin commands that wait for the applier | `admin_queue` |
//! | | pending membership changes | `membership`, `new_voters` |
//! | `pacing` | batching of appends and follower applies | `pacing` |
//! | `controller` | sessions, the first feature level | `controller`, `sessions`, `heartbeats` |
//! | `held_brokers` | freezing leadership after a restore or recovery | `hold` |
//! | `transfer` | leadership transfer | `leadership_transfer`, `auto_transfer` |
//! | `reports` | member reports and divergence detection | `reports`, `divergence` |
//! | `budgets` | the state size limit | `budget` |
//! | `bootstrap` | the initial configuration | `bootstrap`, `initialize` |
//! | `removal` | detecting this member's removal | `removal` |
//! | `rivals` | split-brain detection and resolution | `split_brain` |
//! | `snapshots` | snapshots, purging and resending | `snapshots`, `resend`, `maintenance` |
//! | `shutdown` | shutdown | `shutdown` |
//! | `out` | outputs, alarms and status | `outputs`, `status` |

mod admin_queue;
mod auto_transfer;
mod backlog;
mod bootstrap;
mod budget;
mod cache;
mod clock;
mod controller;
mod core;
mod database;
mod disk;
mod divergence;
mod effects;
mod heartbeats;
mod hold;
mod image;
mod initialize;
mod lag;
mod leadership_transfer;
mod log;
mod maintenance;
mod membership;
mod new_voters;
mod outputs;
mod pacing;
mod pipeline;
mod presumed_dead;
mod proposals;
mod readiness;
mod reads;
mod removal;
mod reports;
mod requests;
mod resend;
mod send_queue;
mod sessions;
mod shutdown;
mod snapshots;
mod split_brain;
mod status;
mod writes;

use dmq_metadata::{FeatureLevel, WallTime};
use dmq_raft::{Input, LogIndex, Message, MessageBody, Raft};

use self::bootstrap::Bootstrap;
use self::budget::Budgets;
use self::controller::ControllerState;
use self::core::Core;
use self::database::Database;
use self::image::ImageState;
use self::leadership_transfer::LeadershipTransfer;
use self::log::LocalLog;
use self::outputs::Outputs;
use self::pacing::Pacing;
pub use self::pacing::PacingStatus;
pub use self::readiness::KnownCommit;
use self::reads::Reader;
use self::removal::Removal;
use self::reports::Reports;
use self::requests::Requests;
use self::shutdown::ShutdownPhase;
use self::snapshots::Snapshots;
use self::split_brain::Rivals;
use crate::{
    DriverInput, DriverOutput, ExitReason, HeldBroker, LogOutput, MemberIdentity, PinDigest,
    Settings, View,
};

/// The interval at which the status is published. Changes that affect the behaviour of the process
/// are published immediately.
const STATUS_TICKS: u64 = 10;

/// The part of a member that owns the Raft core and the pending requests.
#[derive(Debug)]
pub struct Driver {
    settings: Settings,
    identity: MemberIdentity,
    /// Ticks since startup.
    now: u64,
    /// The time in the driver's own entries. It never affects a decision.
    wall_clock: WallTime,
    core: Core,
    log: LocalLog,
    image: ImageState,
    database: Database,
    requests: Requests,
    pacing: Pacing,
    controller: ControllerState,
    /// As last reported by the Kafka listener.
    held_brokers: Vec<HeldBroker>,
    transfer: LeadershipTransfer,
    reports: Reports,
    budgets: Budgets,
    bootstrap: Bootstrap,
    removal: Removal,
    rivals: Rivals,
    snapshots: Snapshots,
    shutdown: ShutdownPhase,
    out: Outputs,
}

/// The state that a driver starts from.
#[derive(Debug)]
pub struct DriverStart {
    pub identity: MemberIdentity,
    /// The digest pinned in the data directory, if any.
    pub pinned: Option<PinDigest>,
    pub raft: Raft,
    /// The applier's initial image.
    pub view: View,
    /// Size of the snapshot that the image was loaded from, or 0 if there was none.
    pub snapshot_bytes: u64,
    /// The commit position from the previous run, if the commit hint is valid.
    pub known: Option<KnownCommit>,
    /// Whether any configuration in the log includes this member.
    pub was_member: bool,
}

impl Driver {
    pub fn new(settings: Settings, start: DriverStart) -> Self {
        let DriverStart {
            identity,
            pinned,
            raft,
            view,
            snapshot_bytes,
            known,
            was_member,
        } = start;
        let status = raft.status();
        let features = (FeatureLevel::ZERO, FeatureLevel::MAX);
        let mut out = Outputs::default();
        out.turn.durable = Some(status.durable);
        Self {
            log: LocalLog::new(status.durable, settings.cache_bytes),
            image: ImageState::new(&view, status.commit, known, &settings),
            database: Database::new(settings.projected_wait_ticks),
            requests: Requests::new(&settings),
            pacing: Pacing::new(&settings),
            controller: ControllerState::Follower,
            held_brokers: Vec::new(),
            transfer: LeadershipTransfer::default(),
            reports: Reports::new(identity.member, features),
            budgets: Budgets::new(identity.member, settings.state_budget),
            bootstrap: Bootstrap::new(identity.clone(), pinned),
            removal: Removal::new(was_member),
            rivals: Rivals::default(),
            snapshots: Snapshots::new(&settings, status.snapshot, snapshot_bytes),
            shutdown: ShutdownPhase::Running,
            out,
            now: 0,
            wall_clock: WallTime::default(),
            core: Core::new(raft),
            identity,
            settings,
        }
    }

    /// Processes all inputs in order and returns the resulting outputs. Commands and reads are
    /// batched per turn, so the runtime should pass its whole queue, as long as a turn stays under
    /// a millisecond.
    pub fn turn(&mut self, inputs: &mut dyn Iterator<Item = DriverInput>) -> DriverOutput {
        for input in inputs {
            if self.shutdown != ShutdownPhase::Finished {
                self.handle(input);
            }
        }
        if self.shutdown != ShutdownPhase::Finished {
            self.end_turn();
        }
        self.out.take()
    }

    pub fn set_wall_clock(&mut self, now: WallTime) {
        self.wall_clock = now;
    }

    /// Returns the highest index known to be committed. The applier may not have received it yet.
    pub fn commit_index(&self) -> LogIndex {
        self.core.raft.commit()
    }

    fn handle(&mut self, input: DriverInput) {
        match input {
            DriverInput::Tick => self.tick(),
            DriverInput::Peer(message) => self.peer(message),
            DriverInput::PeerReport(report) => self.peer_report(report),
            DriverInput::PeerFeatures { member, features } => {
                self.reports.record_features(member, features);
            }
            DriverInput::Removed(index) => self.removal.report(index),
            DriverInput::RivalCalled(rival) => self.rival_called(rival),
            DriverInput::RivalReached(rival, claim) => self.rival_reached(rival, claim),
            DriverInput::Propose(proposal, reply) => self.proposal(proposal, reply),
            DriverInput::Read(read, reply) => self.wait_to_read(read, Reader::Client(reply)),
            DriverInput::Heartbeat(heartbeat, reply) => self.heartbeat(heartbeat, reply),
            DriverInput::Initialize(request, reply) => self.initialize(request, reply),
            DriverInput::Transfer(request, reply) => self.transfer(request, reply),
            DriverInput::ChangeMembership(request, reply) => self.change_membership(request, reply),
            DriverInput::TakeSnapshot(reply) => self.take_snapshot(reply),
            DriverInput::PinRequest(digest, reply) => self.pin_request(digest, reply),
            DriverInput::PinStored { digest, result } => self.pin_stored(digest, &result),
            DriverInput::PinReply { from, result } => self.pin_reply(from, result),
            DriverInput::Campaign => self.step(Input::Campaign),
            DriverInput::Stop => self.stop(),
            DriverInput::Drained => self.requests.is_drained = true,
            DriverInput::HeartbeatsDelayed(delayed) => self.requests.heartbeats.delayed = delayed,
            DriverInput::HeldBrokers(held) => self.set_held_brokers(held),
            DriverInput::BrokerCrashed(session) => self.broker_crashed(session),
            DriverInput::Alarm(kind, detail) => self.out.alarm(kind, detail),
            DriverInput::Log(output) => self.log_output(output),
            DriverInput::Applied(batch) => self.applied(batch),
            DriverInput::HeldImage(image) => self.snapshots.held(image),
            DriverInput::Installed(installed) => self.installed(installed),
            DriverInput::ApplierStopped(reason) => self.applier_stopped(reason),
            DriverInput::Projection(report) => self.projection(report),
            DriverInput::SnapshotWritten { last, result } => self.snapshot_written(last, result),
            DriverInput::SnapshotDamaged(reason) => self.snapshot_damaged(reason),
            DriverInput::SnapshotSent { to, ok } => self.snapshot_sent(to, ok),
            DriverInput::Unreachable(peer) => self.step(Input::Unreachable { peer }),
            DriverInput::Gone(peer) => self.step(Input::Gone { peer }),
        }
    }

    fn tick(&mut self) {
        self.now += 1;
        self.pacing.tick();
        self.out.turn.status |= self.now.is_multiple_of(STATUS_TICKS);
        self.tick_backlog();
        self.step(Input::Tick);
        if self.now == 1 && self.core.is_only_voter() {
            // No other member can lead, so skip the election timeout.
            self.step(Input::Campaign);
        }
        self.expire_writes();
        self.expire_reads();
        self.expire_heartbeats();
        self.expire_changes();
        self.expire_transfers();
        self.tick_bootstrap();
        self.tick_sessions();
        self.tick_reports();
        self.forget_rivals();
        self.watch_disk();
        self.watch_database();
        self.retry_transfer();
        self.transfer_if_unfit();
        self.resend_snapshots();
        self.respond_to_projected();
    }

    /// Runs once per turn, after all inputs have been handled.
    fn end_turn(&mut self) {
        self.start_changes();
        self.serve_heartbeats();
        self.propose();
        self.start_reads();
        self.serve_reads();
        self.finish_changes();
        if !self.core.leads() && self.core.leader().is_some() {
            self.finish_transfer();
        }
        self.advance_ending();
        self.feed_applier();
        self.maintain();
        self.send_reports();
        self.watch_removal();
        self.open_reads();
        self.publish();
        self.pacing.end_turn();
    }

    fn peer(&mut self, message: Message) {
        let (from, term) = (message.from, message.term);
        let commit = match message.body {
            MessageBody::Append { commit, .. } | MessageBody::Heartbeat { commit, .. } => {
                Some(commit)
            }
            _ => None,
        };
        if matches!(message.body, MessageBody::TimeoutNow) {
            let cooldown = self.settings.transfer_cooldown_ticks;
            self.transfer.limits.chosen(self.now, cooldown);
        }
        self.step(Input::Message(message));
        // The core has validated the message by now, so leaders of earlier terms are ignored.
        if let Some(commit) = commit.filter(|_| self.core.is_led_by(from, term)) {
            self.record_leader_commit(commit);
        }
    }

    fn log_output(&mut self, output: LogOutput) {
        match output {
            LogOutput::Persisted(io) => self.persisted(io),
            LogOutput::Purged(start) => self.step(Input::Purged { start }),
            LogOutput::NoSpace(full) => self.set_full(full),
            LogOutput::Fatal(reason) => self.exit(ExitReason::LogFailed(reason)),
        }
    }
}
