//! `SET_LOG_COMPARISON` stores whether the controller can ask brokers for their log ends. That is a
//! setting of the node, which `apply` cannot read.

use std::sync::Arc;

use super::body::Body;
use super::decision::{Context, Decision};
use crate::changes::Change;
use crate::election::{elect, revise};
use crate::kafka::elections::LOG_COMPARISON;
use crate::partition::Partition;
use crate::rejection::Rejection;
#[cfg(test)]
use crate::reply::Reply;
use crate::scope::Scope;
use crate::wire::wire_struct;

/// A request to leave unclean elections to [`crate::longest_log`], or to stop doing so.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetLogComparison {
    pub enabled: bool,
}

impl Body for SetLogComparison {
    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        Some((Self { enabled: true }, Reply::KafkaUpdated(1)))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        let enabled = rng.once_in(2);
        Some(Self { enabled })
    }
}

impl SetLogComparison {
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let image = context.serving_kafka()?;
        if self.enabled == image.compares_logs() {
            return Ok(Decision::for_kafka(Vec::new()));
        }
        if self.enabled {
            let row = Change::put(Scope::Kafka, LOG_COMPARISON, "true".to_owned());
            return Ok(Decision::for_kafka(vec![row]));
        }
        let mut changes = vec![Change::DeleteProperty(Scope::Kafka.key(LOG_COMPARISON))];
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

wire_struct! { SetLogComparison = SetLogComparison { enabled } }
