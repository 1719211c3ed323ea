//! State gauges. They are computed from the status and the image at scrape time, which keeps them
//! off the hot path.

use std::sync::atomic::AtomicU64;

use dmq_api::rest::quorum::DiskResponse;
use dmq_metadata::{Counts, FeatureLevel, StateCounts};
use dmq_raft::{MemberId, Role};
use dmq_replica::Status;
use prometheus_client::encoding::{EncodeLabelSet, EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use crate::status::{healthy_voters, last_contact};

type Number = Gauge<u64, AtomicU64>;

/// Label value of each role, matching the state names in `GET /controller`.
const STATES: [(Role, &str); 6] = [
    (Role::Uninitialized, "UNINITIALIZED"),
    (Role::Follower, "FOLLOWER"),
    (Role::PreCandidate, "PRE_CANDIDATE"),
    (Role::Candidate, "CANDIDATE"),
    (Role::Leader, "LEADER"),
    (Role::Learner, "OBSERVER"),
];

/// A gauge that is omitted while its value is unknown, because reporting 0 would be misleading.
#[derive(Clone, Debug, Default)]
struct Count(Number);

impl Count {
    const UNKNOWN: u64 = u64::MAX;

    fn set(&self, count: Option<u64>) {
        self.0.set(count.unwrap_or(Self::UNKNOWN));
    }
}

impl EncodeMetric for Count {
    fn encode(&self, encoder: MetricEncoder<'_>) -> std::fmt::Result {
        self.0.encode(encoder)
    }

    fn metric_type(&self) -> MetricType {
        self.0.metric_type()
    }

    fn is_empty(&self) -> bool {
        self.0.get() == Self::UNKNOWN
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct StateLabel {
    state: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct AlarmLabel {
    alarm: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct MemberLabel {
    node_id: u32,
}

/// Defines a struct of gauges, each registered under its field name. `also` adds an alias, because
/// Kafka's names end in `_count`, a suffix that Prometheus reserves for histograms.
macro_rules! gauges {
    ($(#[$doc:meta])* $name:ident of $kind:ident { $($field:ident $(also $other:ident)?: $help:literal,)* }) => {
        $(#[$doc])*
        #[derive(Debug)]
        struct $name {
            $($field: $kind,)*
        }

        impl $name {
            fn new(registry: &mut Registry) -> Self {
                Self {
                    $($field: {
                        let gauge = $kind::default();
                        registry.register(stringify!($field), $help, gauge.clone());
                        $(registry.register(stringify!($other), $help, gauge.clone());)?
                        gauge
                    },)*
                }
            }
        }
    };
}

gauges! {
    /// Raft state.
    Raft of Number {
        current_term: "Current Raft term of this node",
        current_leader: "Node ID of the current controller, or 0 if none is known",
        current_vote: "ID of the node that got this node's vote in this term, or 0 if none",
        high_watermark: "Highest Raft log index that this node knows to be committed",
        log_end_index: "Index of the last entry in this node's Raft log",
        log_durable_index: "Index of the last Raft log entry that this node has synced to disk",
        log_start_index: "Index just before the first entry retained in this node's Raft log",
        membership_index: "Log index of the current quorum membership",
        number_of_voters: "Number of voters in the quorum",
        number_of_observers: "Number of observers (non-voting members) in the quorum",
        uncommitted_voter_change: "1 while a quorum membership change is uncommitted, otherwise 0",
        transferring: "1 while a leadership transfer is in progress, otherwise 0",
    }
}

gauges! {
    /// Controller state, using Kafka's metric names.
    Controller of Number {
        active_controller_count also active: "1 if this node is the active controller, otherwise 0",
        last_applied_index: "Index of the last log entry applied to this node's metadata",
        last_committed_index: "Highest Raft log index that this node knows to be committed",
        feature_level: "Current metadata feature level of the cluster",
        feature_level_max: "Highest metadata feature level that this node's binary supports",
    }
}

gauges! {
    /// Counts from the metadata image, using Kafka's metric names.
    Image of Count {
        active_broker_count also active_brokers: "Number of registered brokers that are not fenced",
        fenced_broker_count also fenced_brokers: "Number of registered brokers that are fenced",
        global_topic_count also topics: "Number of topics in the cluster",
        global_partition_count also partitions: "Number of partitions in the cluster",
        offline_partitions_count also offline_partitions: "Number of partitions without a leader",
        preferred_replica_imbalance_count also imbalanced_partitions: "Number of partitions not led by their preferred replica",
        reassigning_partitions: "Number of partitions with a reassignment in progress",
        dedup_entries: "Number of idempotency records retained to deduplicate retried requests",
    }
}

gauges! {
    /// State of the SQL projection.
    Projection of Number {
        index: "Index of the last log entry written to the SQL database",
        lag: "Number of applied log entries not yet written to the SQL database",
        healthy: "1 if the SQL database is reachable, keeping up, and neither rebuilding nor stopped, \
             otherwise 0",
        stopped: "1 if this node has permanently stopped writing to the SQL database, otherwise 0",
    }
}

gauges! {
    /// Process lifecycle.
    Node of Number {
        ready: "1 if this node is in service and has caught up with the commit index it learned at \
             startup, otherwise 0",
        stopping: "1 if this node is shutting down, otherwise 0",
    }
}

gauges! {
    /// Gauges whose value is not always known.
    Measured of Count {
        raft_healthy_voters: "Number of voters that are responsive and caught up; reported by the controller only",
        controller_under_replicated_partitions: "Number of partitions whose ISR is smaller than the replica set, not counting replicas that are being added",
        controller_under_min_isr_partitions: "Number of partitions that are offline or whose ISR is below its minimum size",
        controller_state_bytes: "Estimated memory used by the metadata, excluding idempotency records, in bytes",
        controller_dedup_bytes: "Estimated memory used by idempotency records, in bytes",
        controller_state_budget_bytes: "Smallest metadata memory budget among the voters and this node, in bytes",
        log_disk_size_bytes: "Size of the file system that holds the Raft log, in bytes",
        log_disk_available_bytes: "Space available to this node on the file system that holds the Raft log, in bytes",
    }
}

#[derive(Debug)]
pub(super) struct StatusGauges {
    raft: Raft,
    controller: Controller,
    image: Image,
    projection: Projection,
    node: Node,
    measured: Measured,
    state: Family<StateLabel, Number>,
    alarms: Family<AlarmLabel, Number>,
    member_lag: Family<MemberLabel, Number>,
    member_last_contact: Family<MemberLabel, Gauge<f64, AtomicU64>>,
}

impl StatusGauges {
    pub(super) fn new(registry: &mut Registry) -> Self {
        let state = Family::default();
        let alarms = Family::default();
        let member_lag = Family::default();
        let member_last_contact = Family::default();
        registry.register(
            "raft_current_state",
            "1 for the current Raft state of this node, 0 for the other states",
            state.clone(),
        );
        registry.register(
            "alarm",
            "1 for each active alarm on this node",
            alarms.clone(),
        );
        let help = "Number of log entries that a member is behind; reported by the controller only";
        registry.register("raft_member_lag", help, member_lag.clone());
        let help = "Seconds since a member last responded; reported by the controller only";
        registry.register(
            "raft_member_last_contact_seconds",
            help,
            member_last_contact.clone(),
        );
        Self {
            raft: Raft::new(registry.sub_registry_with_prefix("raft")),
            controller: Controller::new(registry.sub_registry_with_prefix("controller")),
            image: Image::new(registry.sub_registry_with_prefix("controller")),
            projection: Projection::new(registry.sub_registry_with_prefix("projection")),
            node: Node::new(registry.sub_registry_with_prefix("node")),
            measured: Measured::new(registry),
            state,
            alarms,
            member_lag,
            member_last_contact,
        }
    }

    pub(super) fn observe(&self, status: &Status, counts: Counts) {
        self.raft.observe(status);
        self.controller.observe(status);
        self.image.observe(status.readable.then_some(counts));
        self.projection.observe(status);
        self.node.ready.set(u64::from(status.ready));
        self.node.stopping.set(u64::from(status.stopping));
        for (state, name) in STATES {
            let here = u64::from(state == status.role);
            self.state
                .get_or_create(&StateLabel { state: name })
                .set(here);
        }
        self.alarms.clear();
        for kind in status.alarms.keys() {
            let alarm = kind.name();
            self.alarms.get_or_create(&AlarmLabel { alarm }).set(1);
        }
        self.measured
            .raft_healthy_voters
            .set(status.is_leader().then(|| healthy_voters(status)));
        self.observe_members(status);
    }

    pub(super) fn observe_state(
        &self,
        status: &Status,
        image: &dmq_metadata::Image,
        states: Option<StateCounts>,
    ) {
        let measured = &self.measured;
        let states = states.filter(|_| status.readable);
        measured
            .controller_under_replicated_partitions
            .set(states.map(|states| states.under_replicated.into()));
        measured
            .controller_under_min_isr_partitions
            .set(states.map(|states| states.under_min_isr.into()));
        let size = status.readable.then(|| image.state_bytes());
        measured.controller_state_bytes.set(size);
        let records = status.readable.then(|| image.dedup_bytes());
        measured.controller_dedup_bytes.set(records);
        measured
            .controller_state_budget_bytes
            .set(status.state_budget);
    }

    pub(super) fn observe_disk(&self, disk: Option<DiskResponse>) {
        self.measured
            .log_disk_size_bytes
            .set(disk.map(|disk| disk.size_bytes));
        self.measured
            .log_disk_available_bytes
            .set(disk.map(|disk| disk.available_bytes));
    }

    fn observe_members(&self, status: &Status) {
        self.member_lag.clear();
        self.member_last_contact.clear();
        for member in status.members() {
            self.observe_member(status, member);
        }
    }

    fn observe_member(&self, status: &Status, member: MemberId) {
        let Some(progress) = status.progress(member) else {
            return;
        };
        let label = MemberLabel {
            node_id: member.node.0,
        };
        let lag = status.last.index.0.saturating_sub(progress.matched.0);
        self.member_lag.get_or_create(&label).set(lag);
        if let Some(elapsed) = last_contact(progress) {
            self.member_last_contact
                .get_or_create(&label)
                .set(elapsed.as_secs_f64());
        }
    }
}

impl Raft {
    fn observe(&self, status: &Status) {
        let (membership_index, members) = &status.configuration;
        let uncommitted = *membership_index != status.committed_membership_index;
        self.current_term.set(status.term.0);
        self.current_leader
            .set(status.leader_node().map_or(0, |leader| u64::from(leader.0)));
        self.current_vote
            .set(status.vote.map_or(0, |vote| u64::from(vote.node.0)));
        self.high_watermark.set(status.commit.0);
        self.log_end_index.set(status.last.index.0);
        self.log_durable_index.set(status.durable.0);
        self.log_start_index.set(status.start.index.0);
        self.membership_index.set(membership_index.0);
        self.number_of_voters.set(members.voters.len() as u64);
        self.number_of_observers.set(members.learners.len() as u64);
        self.uncommitted_voter_change.set(u64::from(uncommitted));
        self.transferring
            .set(u64::from(status.transferring.is_some()));
    }
}

impl Controller {
    fn observe(&self, status: &Status) {
        self.active_controller_count
            .set(u64::from(status.is_leader()));
        self.last_applied_index.set(status.applied.index.0);
        self.last_committed_index.set(status.commit.0);
        self.feature_level.set(u64::from(status.feature_level.0));
        self.feature_level_max.set(u64::from(FeatureLevel::MAX.0));
    }
}

impl Image {
    fn observe(&self, counts: Option<Counts>) {
        let count = |of: fn(&Counts) -> usize| counts.as_ref().map(|counts| of(counts) as u64);
        self.active_broker_count
            .set(count(|counts| counts.active_brokers));
        self.fenced_broker_count
            .set(count(|counts| counts.fenced_brokers));
        self.global_topic_count.set(count(|counts| counts.topics));
        self.global_partition_count
            .set(count(|counts| counts.partitions));
        self.offline_partitions_count
            .set(count(|counts| counts.offline_partitions));
        self.preferred_replica_imbalance_count
            .set(count(|counts| counts.preferred_leader_imbalance));
        self.reassigning_partitions
            .set(count(|counts| counts.moving_partitions));
        self.dedup_entries.set(count(|counts| counts.dedup_entries));
    }
}

impl Projection {
    fn observe(&self, status: &Status) {
        let (applied, projected) = (status.applied.index.0, status.projected.0);
        self.index.set(projected);
        self.lag.set(applied.saturating_sub(projected));
        self.healthy.set(u64::from(status.projection_is_healthy()));
        self.stopped.set(u64::from(status.projection_has_stopped()));
    }
}
