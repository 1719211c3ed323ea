//! What a submission asks for: a goal, limits and the risks that its owner accepts.

use prost::Message as _;
use uuid::Uuid;
use xxhash_rust::xxh3::xxh3_128;

use super::Move;
use crate::rows::ids::BrokerId;
use crate::rows::names::Principal;
use crate::rows::wire::Wire as _;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobSpec {
    /// Chosen by the client, so that its retry can be recognised.
    pub submission: Uuid,
    pub owner: Principal,
    pub goal: Goal,
    pub limits: Limits,
    /// In bytes per second per broker, or `None` for full speed.
    pub throttle: Option<u64>,
    /// The kinds of checks that a new plan may have.
    pub accepted: Vec<CheckKind>,
    pub accepts_lower_min_isr: bool,
}

/// Submitting an equal goal resumes a job, so the lists must be sorted and free of duplicates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Goal {
    pub kind: GoalKind,
    /// The brokers to drain or demote.
    pub brokers: Vec<BrokerId>,
    pub replication_factor: u32,
    /// Names, or patterns in which `*` matches any text. An empty list selects all topics.
    pub topics: Vec<String>,
    pub excluded_topics: Vec<String>,
    /// Identifies a plan file.
    pub digest: u128,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GoalKind {
    Drain,
    #[default]
    Rebalance,
    ReplicationFactor,
    RebalanceLeaders,
    Demote,
    File,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The most partitions that are copied at a time.
    pub wave_size: u32,
    /// The most partitions that are copied to or from one broker at a time.
    pub per_broker: u32,
    pub max_disk_percent: u32,
}

/// An effect of a plan that is probably unintended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CheckKind {
    FewerRacks,
    MixedRacks,
    UnknownSizes,
    UnknownFreeSpace,
    FullerDisk,
    DiskLimit,
    FewerReplicas,
    Throttle,
}

impl CheckKind {
    pub const ALL: [Self; 8] = [
        Self::FewerRacks,
        Self::MixedRacks,
        Self::UnknownSizes,
        Self::UnknownFreeSpace,
        Self::FullerDisk,
        Self::DiskLimit,
        Self::FewerReplicas,
        Self::Throttle,
    ];
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            wave_size: 50,
            per_broker: 10,
            max_disk_percent: 85,
        }
    }
}

impl JobSpec {
    pub fn new(owner: Principal, goal: Goal) -> Self {
        Self {
            submission: Uuid::nil(),
            owner,
            goal,
            limits: Limits::default(),
            throttle: None,
            accepted: Vec::new(),
            accepts_lower_min_isr: false,
        }
    }
}

impl Goal {
    /// Returns the goal of a plan file. It depends only on the partitions and their targets, so it
    /// stays the same while they move.
    pub fn file(moves: &[Move]) -> Self {
        let hash = |it: &Move| {
            let target = Move::new(it.partition, Vec::new(), it.to.clone());
            xxh3_128(&target.to_message().encode_to_vec())
        };
        Self {
            kind: GoalKind::File,
            digest: moves.iter().map(hash).fold(0, u128::wrapping_add),
            ..Self::default()
        }
    }

    pub fn selects(&self, topic: &str) -> bool {
        let lists = |patterns: &[String]| patterns.iter().any(|it| matches(it, topic));
        (self.topics.is_empty() || lists(&self.topics)) && !lists(&self.excluded_topics)
    }

    /// Whether the goal only changes leaders, and so leaves copies to the job that started them.
    pub fn only_reorders(&self) -> bool {
        matches!(self.kind, GoalKind::RebalanceLeaders | GoalKind::Demote)
    }

    /// Whether some topics are left out.
    pub fn is_partial(&self) -> bool {
        self.kind == GoalKind::File || !self.topics.is_empty() || !self.excluded_topics.is_empty()
    }
}

/// Whether `name` matches `pattern`, in which `*` matches any text.
pub fn matches(pattern: &str, name: &str) -> bool {
    let Some((prefix, rest)) = pattern.split_once('*') else {
        return pattern == name;
    };
    let (middle, suffix) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = (name.strip_prefix(prefix)).and_then(|name| name.strip_suffix(suffix));
    let mut parts = middle.split('*');
    inner
        .and_then(|inner| parts.try_fold(inner, |left, part| Some(left.split_once(part)?.1)))
        .is_some()
}
