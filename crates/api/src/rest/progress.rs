//! How far the reassignments have come, and what an interrupted run has left behind.

use std::fmt;

use dmq_metadata::BrokerId;
use dmq_metadata::reassignment::{self, WaitReason as Cause};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::jobs::JobWait;
use super::plans::BrokerThrottle;

/// Response to `GET /reassignments/progress`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Progress {
    /// Why no size is known, and what to do about it. Null if any is known.
    pub unknown_reason: Option<String>,
    /// Number of partitions that are moving.
    pub moving_partitions: u64,
    /// The sum of their copies.
    #[serde(flatten)]
    pub copy: CopyProgress,
    /// The first 1000 of them, unless `all` is set. Stuck moves come first, and then the oldest.
    pub moves: Vec<MoveProgress>,
    /// The cordoned brokers that still have replicas, ordered by ID. A drain cordons its brokers,
    /// so this is what it has left to do.
    pub cordoned_brokers: Vec<CordonedBroker>,
    /// The brokers that set their own replication rate, ordered by ID.
    pub throttles: Vec<BrokerThrottle>,
    /// Number of topics that set a list of throttled replicas.
    pub throttled_topics: u64,
    /// What the moves wait for. Whatever needs attention comes first.
    pub waiting_for: Vec<JobWait>,
}

/// How far new replicas have caught up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct CopyProgress {
    /// The size of the new replicas once they have caught up. Null if unknown.
    pub bytes: Option<u64>,
    /// How much of that has been copied. Null if unknown.
    pub copied_bytes: Option<u64>,
    /// The recent rate of copying. Null if unknown.
    pub bytes_per_second: Option<u64>,
    /// Estimated time left, in milliseconds. Null if unknown, or if the replicas are not gaining.
    pub remaining_ms: Option<u64>,
}

/// The reassignment of one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct MoveProgress {
    /// Topic name.
    pub topic_name: String,
    /// Partition number.
    pub partition_id: u32,
    /// The replicas that are being added.
    pub adding_replicas: Vec<u32>,
    /// The replicas that are being removed.
    pub removing_replicas: Vec<u32>,
    /// The brokers that are down and that the move waits for. The move is stuck unless this is
    /// empty.
    pub down_brokers: Vec<u32>,
    /// How long the responding node has seen the move, in milliseconds.
    pub age_ms: u64,
    /// How far the new replicas have caught up.
    #[serde(flatten)]
    pub copy: CopyProgress,
    /// The replicas once the move has completed.
    pub target_replicas: Vec<u32>,
    /// The brokers that the move waits for.
    pub waiting_for: Vec<Wait>,
    /// The same in words.
    pub waiting: String,
    /// The job that runs the move, if any.
    pub job_id: Option<u64>,
}

/// A broker that a reassignment waits for.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema,
)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Wait {
    /// The kind of wait.
    pub reason: WaitReason,
    /// Broker ID.
    pub broker_id: u32,
}

/// Why a reassignment or a job waits. Those after `CATCHING_UP` apply only to jobs.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema,
)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[non_exhaustive]
pub enum WaitReason {
    /// The partition is offline until the broker returns.
    NoLeader,
    /// The broker is not registered.
    NotRegistered,
    /// The broker is fenced.
    Fenced,
    /// The broker is shutting down.
    ShuttingDown,
    /// The leader is recovering from an unclean election.
    Recovering,
    /// A replica that the partition keeps is out of sync.
    OutOfSync,
    /// A new replica is being copied.
    CatchingUp,
    /// A disk has too little free space.
    Disk,
    /// A size or a disk's free space is unknown.
    Sizes,
    /// Another job is moving the partition.
    OtherJob,
    /// Brokers are held after a restore or recovery.
    Held,
    /// The job predates a restore or recovery.
    Stale,
    /// The broker is quarantined.
    Quarantined,
    /// The broker's throttle is too low for its copies to finish, or would not limit them.
    Throttle,
    /// Replicas are removed once this broker, or another that stays, has sent a heartbeat.
    Unconfirmed,
    /// Any other reason.
    #[default]
    #[serde(other)]
    Other,
}

const REASONS: [(WaitReason, Cause); 9] = [
    (WaitReason::NoLeader, Cause::NoLeader),
    (WaitReason::NotRegistered, Cause::NotRegistered),
    (WaitReason::Fenced, Cause::Fenced),
    (WaitReason::Quarantined, Cause::Quarantined),
    (WaitReason::ShuttingDown, Cause::ShuttingDown),
    (WaitReason::Recovering, Cause::Recovering),
    (WaitReason::OutOfSync, Cause::OutOfSync),
    (WaitReason::CatchingUp, Cause::CatchingUp),
    (WaitReason::Unconfirmed, Cause::Unconfirmed),
];

impl From<reassignment::Wait> for Wait {
    fn from(wait: reassignment::Wait) -> Self {
        let known = REASONS.iter().find(|(_, cause)| *cause == wait.reason);
        Self {
            reason: known.map_or(WaitReason::Other, |(reason, _)| *reason),
            broker_id: wait.broker_id.0,
        }
    }
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let broker_id = BrokerId(self.broker_id);
        match REASONS.iter().find(|(reason, _)| *reason == self.reason) {
            Some(&(_, reason)) => write!(f, "{}", reassignment::Wait { reason, broker_id }),
            None => write!(f, "broker {broker_id}"),
        }
    }
}

/// A cordoned broker that still has replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct CordonedBroker {
    /// Broker ID.
    pub id: u32,
    /// Number of its replicas.
    pub replicas: u64,
    /// Number of those that a reassignment is removing.
    pub leaving_replicas: u64,
    /// Total size of its replicas. Null if unknown.
    pub bytes: Option<u64>,
}
