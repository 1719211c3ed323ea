//! The topics that the clients contend on. Each name is retired after a while, which keeps its
//! history short enough for the linearizability search.

use std::collections::BTreeMap;
use std::sync::Arc;

use dmq_api::rest::topics::PartitionResponse;
use dmq_ids::SeededRng;

/// Number of topic names in use at once.
const SLOTS: usize = 10;
/// Approximate number of operations before a name is retired.
const USES_MAX: u32 = 150;
/// Number of abandoned writes before a name is retired. Each unknown outcome doubles the search
/// space.
const UNKNOWN_MAX: u32 = 3;

/// The active topic names and their last known state.
#[derive(Debug)]
pub(super) struct Topics {
    generation: u64,
    slots: Vec<Slot>,
    /// Registration epoch of each broker.
    pub(super) broker_epochs: BTreeMap<u32, u64>,
}

#[derive(Debug)]
struct Slot {
    name: Arc<str>,
    uses: u32,
    unknown: u32,
    /// Last known state of the topic's only partition. May be stale.
    seen: Option<PartitionResponse>,
}

impl Topics {
    pub(super) fn new() -> Self {
        let mut topics = Self {
            generation: 0,
            slots: Vec::new(),
            broker_epochs: BTreeMap::new(),
        };
        for number in 0..SLOTS {
            let slot = topics.new_slot(number);
            topics.slots.push(slot);
        }
        topics
    }

    /// Picks a topic and returns its last known state. Half of all operations go to the same topic.
    pub(super) fn draw(&mut self, rng: &mut SeededRng) -> (Arc<str>, Option<PartitionResponse>) {
        let number = if rng.once_in(2) { 0 } else { rng.below(SLOTS) };
        let slot = &mut self.slots[number];
        slot.uses += 1;
        let drawn = (Arc::clone(&slot.name), slot.seen.clone());
        if slot.uses >= USES_MAX || slot.unknown >= UNKNOWN_MAX {
            self.slots[number] = self.new_slot(number);
        }
        drawn
    }

    /// Picks a random slot and returns the prefix shared by all its names.
    pub(super) fn draw_prefix(rng: &mut SeededRng) -> Arc<str> {
        format!("c-{}-", rng.below(SLOTS)).into()
    }

    /// Records the state that a client saw, or `None` if the topic did not exist.
    pub(super) fn record_state(&mut self, name: &str, seen: Option<PartitionResponse>) {
        if let Some(slot) = self.slot(name) {
            slot.seen = seen;
        }
    }

    /// Records that a client abandoned a write with an unknown outcome.
    pub(super) fn record_abandoned(&mut self, name: &str) {
        if let Some(slot) = self.slot(name) {
            slot.unknown += 1;
        }
    }

    fn slot(&mut self, name: &str) -> Option<&mut Slot> {
        self.slots.iter_mut().find(|slot| &*slot.name == name)
    }

    fn new_slot(&mut self, number: usize) -> Slot {
        self.generation += 1;
        Slot {
            name: format!("c-{number}-{}", self.generation).into(),
            uses: 0,
            unknown: 0,
            seen: None,
        }
    }
}
