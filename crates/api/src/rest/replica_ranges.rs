//! The topics whose partitions differ in their number of replicas.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::topics::PartitionResponse;

/// Query parameters of `GET /replica-ranges`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct ReplicaRangesQuery {
    /// Return only topics whose names start with this prefix.
    pub prefix: Option<String>,
}

/// Response to `GET /replica-ranges`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct ReplicaRanges {
    /// The ranges by topic name. In any other topic, all partitions have `replicationFactor`
    /// replicas.
    pub topics: BTreeMap<String, ReplicaRange>,
    /// The configured `min.insync.replicas` of those of these topics for which a move has lowered
    /// it. Omitted if empty.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub configured_min_isr: BTreeMap<String, u32>,
}

/// The fewest and the most replicas among a topic's partitions. A partition that is being
/// reassigned counts with both its original and its target number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ReplicaRange {
    /// The fewest replicas.
    pub min: usize,
    /// The most replicas.
    pub max: usize,
}

impl ReplicaRange {
    /// Returns the range of some replica counts, or `None` if they are all equal.
    pub fn of_counts(counts: impl IntoIterator<Item = usize>) -> Option<Self> {
        let widen = |(min, max): (usize, usize), count: usize| (min.min(count), max.max(count));
        let (min, max) = counts.into_iter().fold((usize::MAX, 0), widen);
        (min < max).then_some(Self { min, max })
    }

    /// Returns the range of a topic's partitions, or `None` if they all have the same count.
    pub fn of_partitions(partitions: &[PartitionResponse]) -> Option<Self> {
        Self::of_counts(partitions.iter().flat_map(|partition| {
            [&partition.adding_replicas, &partition.removing_replicas]
                .map(|others| partition.replicas.len().saturating_sub(others.len()))
        }))
    }
}

/// Displays the range as in `2-3`.
impl fmt::Display for ReplicaRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.min, self.max)
    }
}
