//! Where a command's moves come from, and which partitions and brokers it is responsible for.

use std::collections::BTreeSet;

use dmq_api::rest::planning::{Goal, PlanSpec};
use dmq_api::rest::topics::PartitionResponse;

use super::replicas::Key;

pub(super) enum Source {
    Goal(PlanSpec),
    /// A plan file with these partitions.
    File(BTreeSet<Key>),
}

impl Source {
    pub(super) fn spec(&self) -> Option<&PlanSpec> {
        match self {
            Self::Goal(spec) => Some(spec),
            Self::File(_) => None,
        }
    }

    pub(super) fn is(&self, goal: Goal) -> bool {
        self.spec().is_some_and(|spec| spec.goal == goal)
    }

    /// Returns the brokers to drain or demote.
    pub(super) fn brokers(&self) -> &[u32] {
        let brokers = self.spec().and_then(|spec| spec.brokers.as_deref());
        brokers.unwrap_or_default()
    }

    /// Whether some topics are left out.
    pub(super) fn is_partial(&self) -> bool {
        let is_partial = |spec: &PlanSpec| spec.topics.is_some() || spec.excluded_topics.is_some();
        self.spec().is_none_or(is_partial)
    }

    /// Whether the command only changes leaders. It then leaves the copies that are in progress,
    /// and their throttle, to the command that started them.
    pub(super) fn only_reorders(&self) -> bool {
        self.is(Goal::RebalanceLeaders) || self.is(Goal::Demote)
    }

    /// Whether the command is responsible for a partition that has these replicas.
    pub(super) fn covers(&self, key: &Key, replicas: &[u32]) -> bool {
        match self {
            Self::File(keys) => keys.contains(key),
            Self::Goal(spec) => {
                let has_any = |ids: &Vec<u32>| ids.iter().any(|id| replicas.contains(id));
                spec.selects(&key.topic) && spec.brokers.as_ref().is_none_or(has_any)
            }
        }
    }

    /// Whether the command takes over this move in progress, as it must in order to resume.
    pub(super) fn adopts(&self, key: &Key, partition: &PartitionResponse) -> bool {
        !self.only_reorders() && self.covers(key, &partition.replicas)
    }
}
