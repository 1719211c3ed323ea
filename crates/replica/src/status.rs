//! A member's status, counters and events.

use std::collections::BTreeMap;
use std::sync::Arc;

use dmq_metadata::{BrokerId, FeatureLevel, Incarnation, LogTime};
use dmq_raft::{Configuration, EntryId, LogIndex, MemberId, NodeId, PeerStatus, Role, Term};

use crate::{AlarmKind, Claim, FenceReason, HeldBroker, ProjectionHealth, ReportRow};

/// The identity stored in a member's data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberIdentity {
    /// The name of the DMQ cluster.
    pub cluster_id: String,
    /// Identifies the log history.
    pub incarnation: Incarnation,
    pub member: MemberId,
}

/// A member's current view of itself. `rows` also includes reports from other members.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Status {
    pub identity: MemberIdentity,
    pub role: Role,
    pub term: Term,
    /// The member that this one voted for in the current term.
    pub vote: Option<MemberId>,
    pub leader: Option<MemberId>,
    pub commit: LogIndex,
    /// The last entry in the log.
    pub last: EntryId,
    /// The last durable entry in the log.
    pub durable: LogIndex,
    /// The position before the first entry in the log.
    pub start: EntryId,
    pub applied: EntryId,
    /// The last index written to the database.
    pub projected: LogIndex,
    pub projection: ProjectionHealth,
    /// Whether the database has been lagging or unhealthy for a sustained period.
    pub projection_lags: bool,
    /// The current configuration, with its index.
    pub configuration: (LogIndex, Arc<Configuration>),
    /// The index of the latest committed configuration.
    pub committed_membership_index: LogIndex,
    pub log_time: LogTime,
    pub feature_level: FeatureLevel,
    /// The smallest known state budget among the voters and this member, in bytes.
    pub state_budget: Option<u64>,
    /// The latest durable snapshot.
    pub snapshot: Option<EntryId>,
    /// Whether the image has reached the first commit index reported by a leader since startup.
    /// Always false while the member is [out of service](Self::out_of_service).
    pub ready: bool,
    /// Whether the image has reached what is known to be committed, and so serves reads. Implied by
    /// `ready`.
    pub readable: bool,
    /// Whether the log disk is full.
    pub no_space: bool,
    /// Whether shutdown has started.
    pub stopping: bool,
    /// The target of the leadership transfer in progress.
    pub transferring: Option<NodeId>,
    /// Replication progress of the peers. Empty unless this member is the controller.
    pub peers: Vec<PeerStatus>,
    /// The latest known report of each member.
    pub rows: Vec<ReportRow>,
    /// The active alarms and their details.
    pub alarms: BTreeMap<AlarmKind, String>,
    /// The claim reported to rivals. Only set on a voter that a rival has called.
    pub claim: Option<Claim>,
    /// The processes that get no Kafka metadata. Empty unless this member is the controller.
    pub held_brokers: Vec<HeldBroker>,
    /// Whether commands that may move partition leadership are rejected.
    pub is_leadership_frozen: bool,
    /// The brokers that send heartbeats but are not ready yet, for example because they are
    /// recovering their logs. Empty unless this member is the controller.
    pub starting_brokers: Vec<BrokerId>,
    /// Whether a broker's controlled shutdown is waiting for a quarantined one to rejoin an ISR.
    pub is_shutdown_delayed: bool,
    /// The number of pending requests.
    pub waiting: usize,
    pub counters: Counters,
}

impl Status {
    /// Returns the status of a member that has not started yet.
    pub fn new(identity: MemberIdentity) -> Self {
        Self {
            identity,
            role: Role::Uninitialized,
            term: Term(0),
            vote: None,
            leader: None,
            commit: LogIndex(0),
            last: EntryId::ZERO,
            durable: LogIndex(0),
            start: EntryId::ZERO,
            applied: EntryId::ZERO,
            projected: LogIndex(0),
            projection: ProjectionHealth::Down(None),
            projection_lags: false,
            configuration: (LogIndex(0), Arc::default()),
            committed_membership_index: LogIndex(0),
            log_time: LogTime(0),
            feature_level: FeatureLevel::ZERO,
            state_budget: None,
            snapshot: None,
            ready: false,
            readable: false,
            no_space: false,
            stopping: false,
            transferring: None,
            peers: Vec::new(),
            rows: Vec::new(),
            alarms: BTreeMap::new(),
            claim: None,
            held_brokers: Vec::new(),
            is_leadership_frozen: false,
            starting_brokers: Vec::new(),
            is_shutdown_delayed: false,
            waiting: 0,
            counters: Counters::default(),
        }
    }

    pub fn node(&self) -> NodeId {
        self.identity.member.node
    }

    pub fn leader_node(&self) -> Option<NodeId> {
        self.leader.map(|leader| leader.node)
    }

    pub fn is_leader(&self) -> bool {
        self.role == Role::Leader
    }

    /// Whether this member leads, has applied the entries of all earlier terms, has reached a
    /// supported feature level, and is not stopping.
    pub fn is_caught_up_leader(&self) -> bool {
        self.is_leader()
            && self.applied.term == self.term
            && self.feature_level >= FeatureLevel::MIN
            && !self.stopping
    }

    /// Returns why this member serves no metadata, if it no longer follows the quorum's log.
    pub fn out_of_service(&self) -> Option<&str> {
        out_of_service(&self.alarms)
    }

    /// Returns the index of the current configuration if it is committed and does not include
    /// `member`.
    pub fn excludes(&self, member: MemberId) -> Option<LogIndex> {
        let (index, members) = &self.configuration;
        let is_committed = !members.is_empty() && *index == self.committed_membership_index;
        (is_committed && !members.is_member(&member)).then_some(*index)
    }

    /// Whether the database is up and keeping up, and is neither rebuilding nor stopped.
    pub fn projection_is_healthy(&self) -> bool {
        self.projection == ProjectionHealth::Healthy && !self.projection_lags
    }

    /// Whether the projection has stopped permanently and needs an administrator.
    pub fn projection_has_stopped(&self) -> bool {
        matches!(self.projection, ProjectionHealth::Stopped(_))
    }

    /// Returns why the database is unreachable or stopped, if known.
    pub fn projection_error(&self) -> Option<&str> {
        match &self.projection {
            ProjectionHealth::Down(why) => why.as_deref(),
            ProjectionHealth::Stopped(why) => Some(why),
            ProjectionHealth::Rebuilding | ProjectionHealth::Healthy => None,
        }
    }

    /// Iterates over each member once: voters, then outgoing voters, then learners.
    pub fn members(&self) -> impl Iterator<Item = MemberId> {
        let (_, members) = &self.configuration;
        let leaving = members.outgoing.difference(&members.voters);
        let all = members.voters.iter().chain(leaving);
        all.chain(&members.learners).copied()
    }

    /// Returns the replication progress of a member, which may be this one. Returns `None` unless
    /// this member is the controller.
    pub fn progress(&self, member: MemberId) -> Option<PeerStatus> {
        if !self.is_leader() {
            return None;
        }
        let is_self = member == self.identity.member;
        let known = self.peers.iter().find(|peer| peer.member == member);
        Some(known.copied().unwrap_or(PeerStatus {
            member,
            matched: if is_self { self.durable } else { LogIndex(0) },
            silent_ticks: if is_self { 0 } else { u32::MAX },
            stopping: is_self && self.stopping,
            in_snapshot: false,
            caught_up: false,
        }))
    }
}

/// Returns the details of the alarm that has taken the member out of service, if any.
pub(crate) fn out_of_service(alarms: &BTreeMap<AlarmKind, String>) -> Option<&str> {
    let kinds = [AlarmKind::Superseded, AlarmKind::Removed];
    let detail = kinds.iter().find_map(|kind| alarms.get(kind));
    detail.map(String::as_str)
}

/// Counters since startup, for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Elections started by this member.
    pub elections: u64,
    /// Elections won by this member.
    pub elected: u64,
    /// Commands appended as the controller.
    pub proposed: u64,
    pub applied: u64,
    /// Writes that failed with `LEADER_CHANGED`.
    pub leader_changed: u64,
    /// Writes that failed with an unknown outcome.
    pub outcome_unknown: u64,
    pub snapshots_taken: u64,
    pub snapshots_installed: u64,
    /// Broker sessions that timed out while this member was the controller.
    pub sessions_timed_out: u64,
    /// Brokers that this member fenced, in the order of [`FenceReason::ALL`].
    pub fenced: [u64; FenceReason::ALL.len()],
}

/// One line of `GET /quorum/events`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumEvent {
    pub role: Role,
    pub term: Term,
    pub leader: Option<NodeId>,
    /// The index of the current configuration.
    pub membership_index: LogIndex,
    pub incarnation: Incarnation,
    pub stopping: bool,
}
