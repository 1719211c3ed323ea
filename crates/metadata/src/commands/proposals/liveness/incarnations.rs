//! Tracks the history of each broker's current run (one instance of its process). Followers track
//! this too, so it survives a controller failover. It is not included in snapshots.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::commands::RegisterBroker;
use crate::image::Brokers;
use crate::rows::broker::Broker;
use crate::rows::ids::BrokerId;

/// The current instance of every registered broker.
#[derive(Clone, Debug, Default)]
pub struct Incarnations(BTreeMap<BrokerId, Run>);

#[derive(Clone, Debug)]
struct Run {
    row: Arc<Broker>,
    was_unfenced: bool,
    /// The instance that this one replaced.
    predecessor: Option<Arc<Broker>>,
}

impl Incarnations {
    /// Creates a tracker for the given brokers, with no history.
    pub fn new(brokers: &Brokers) -> Self {
        let mut runs = Self::default();
        runs.observe(brokers.values(), brokers);
        runs
    }

    /// Records broker row writes, which must be in log order. `brokers` is the state after those
    /// writes.
    pub fn observe<'a>(&mut self, rows: impl Iterator<Item = &'a Arc<Broker>>, brokers: &Brokers) {
        for row in rows {
            let (was_unfenced, predecessor) = match self.0.remove(&row.id) {
                Some(run) if run.row.epoch == row.epoch => (run.was_unfenced, run.predecessor),
                replaced => (false, replaced.map(|run| run.row)),
            };
            let run = Run {
                row: Arc::clone(row),
                was_unfenced: was_unfenced || !row.fenced,
                predecessor,
            };
            self.0.insert(row.id, run);
        }
        if self.0.len() > brokers.len() {
            self.0.retain(|id, _| brokers.contains_key(id));
        }
    }

    /// Whether the broker's current instance is known to have finished starting up.
    pub(super) fn was_unfenced(&self, broker: BrokerId) -> bool {
        self.0.get(&broker).is_some_and(|run| run.was_unfenced)
    }

    /// Whether the registration comes from the instance that the current one replaced.
    pub(super) fn is_predecessor(&self, register: &RegisterBroker) -> bool {
        let run = self.0.get(&register.broker_id);
        let predecessor = run.and_then(|run| run.predecessor.as_ref());
        predecessor.is_some_and(|row| register.is_same_instance(row))
    }
}
