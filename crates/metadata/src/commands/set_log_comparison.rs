//! `SET_LOG_COMPARISON` stores whether the controller can ask brokers for their log ends. That is a
//! setting of the node, which `apply` cannot read.

use std::sync::Arc;

use super::body::Body;
use super::decision::{Context, Decision};
use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::ids::FeatureLevel;
use crate::rows::kafka::elections::{COMPARISON_WORKED, LOG_COMPARISON};
use crate::rows::partition::Partition;
use crate::rows::rejection::Rejection;
#[cfg(test)]
use crate::rows::reply::Reply;
use crate::rows::scope::Scope;
use crate::rows::wire::wire_struct;
use crate::rules::election::{elect, revise};

/// A request to leave unclean elections to [`crate::longest_log`], or to stop doing so.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetLogComparison {
    pub enabled: bool,
    /// Whether a broker has served the requests of a comparison. Only disabling resets this.
    pub has_worked: bool,
}

impl Body for SetLogComparison {
    fn since(&self) -> FeatureLevel {
        if self.has_worked {
            FeatureLevel::UNLIMITED_WAIT
        } else {
            FeatureLevel::ZERO
        }
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        Some((Self::to(true), Reply::KafkaUpdated(1)))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        Some(Self::to(rng.once_in(2)))
    }
}

impl SetLogComparison {
    /// Returns the request for a connection that is not known to work.
    pub fn to(enabled: bool) -> Self {
        Self {
            enabled,
            has_worked: false,
        }
    }

    /// Iterates over the properties that exist in this state.
    fn rows(&self) -> impl Iterator<Item = &'static str> {
        let enabled = self.enabled.then_some(LOG_COMPARISON);
        enabled
            .into_iter()
            .chain(self.has_worked.then_some(COMPARISON_WORKED))
    }

    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let image = context.serving_kafka()?;
        let stored = image.log_comparison();
        if self.enabled {
            let put = |name| Change::put(Scope::Kafka, name, "true".to_owned());
            let new = self
                .rows()
                .filter(|name| !stored.rows().any(|old| old == *name));
            return Ok(Decision::for_kafka(new.map(put).collect()));
        }
        if !stored.enabled {
            return Ok(Decision::for_kafka(Vec::new()));
        }
        let delete = |name| Change::DeleteProperty(Scope::Kafka.key(name));
        let mut changes: Vec<Change> = stored.rows().map(delete).collect();
        let mut image = image.clone();
        image.update(&changes)?;
        // Nothing else would elect the partitions that were waiting for a comparison.
        let elected = |old: &Arc<Partition>| {
            let new = elect(&image, old, |id| image.is_running(id));
            revise(&image, old, new).map(Change::PutPartition)
        };
        changes.extend(image.offline_partitions().filter_map(elected));
        Ok(Decision::for_kafka(changes))
    }
}

wire_struct! { SetLogComparison = SetLogComparison { enabled, has_worked } }

impl Image {
    /// Returns what is stored about the controller's connection to the brokers.
    pub fn log_comparison(&self) -> SetLogComparison {
        SetLogComparison {
            enabled: self.kafka().compares_logs,
            has_worked: self.kafka().has_comparison_worked,
        }
    }
}
