//! The promises of the holds.

use std::time::Duration;

use dmq_metadata::kafka::{Hold, HoldCause};
use dmq_metadata::{BrokerId, DirectoryId};
use dmq_replica::HeldBroker;

use super::Situation;
use super::history::{Lineage, Mark};
use super::world::{Checked, DUPLICATE, World};
use crate::holds::Review;

/// How long the manual promises that a foreign broker counts as held after its last fetch.
const FOREIGN_HELD_FOR: Duration = Duration::from_secs(10);

/// A fetch that the leader has held or accepted.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fetch {
    process: usize,
    directory: DirectoryId,
    end: Option<Mark>,
    is_held: bool,
    at: Duration,
}

fn require(condition: bool, problem: impl FnOnce() -> String) -> Checked {
    condition.then_some(()).ok_or_else(problem)
}

impl World {
    /// Checks the leader's verdict on a fetch, before the process reads the response.
    pub(super) fn check_fetch(&mut self, number: usize, is_held: bool, review: Review) -> Checked {
        let process = &self.processes[number];
        let (id, directory, end) = (process.id(), process.directory(), process.end);
        let lineage = self.history.lineage(end);
        let offset = end.map_or(0, |end| end.offset);
        let is_evident = self.history.can_recognise(id, directory, offset);
        let is_remembered = self.history.exposed.contains(&directory)
            || (self.fetches.get(&id))
                .is_some_and(|last| last.is_held && (last.directory, last.end) == (directory, end));
        let expected = match lineage {
            Lineage::Own => Some(false),
            Lineage::Lost => Some(true),
            // A confirmation does not release a log that is stored as foreign.
            Lineage::Confirmed => (!self.is_stored_as_foreign(number)).then_some(false),
            Lineage::Foreign => (is_evident || is_remembered).then_some(true),
        };
        require(expected != Some(!is_held), || {
            let verdict = if is_held { "held" } else { "served" };
            format!("process {number} was {verdict}, but its log is {lineage:?}")
        })?;
        self.reached.extend(match lineage {
            Lineage::Lost => Some(Situation::LostHeld),
            Lineage::Confirmed if !is_held => Some(Situation::LostReleased),
            Lineage::Foreign if offset > self.history.image.kafka_offset() => {
                Some(Situation::ForeignBeyondTheEnd)
            }
            Lineage::Foreign if is_evident => Some(Situation::ForeignWithinTheLog),
            Lineage::Foreign if is_remembered => Some(Situation::ForeignOnlyRemembered),
            _ => None,
        });
        if !is_held {
            self.history.admitted.insert(directory);
            self.history.unmet.remove(&id);
            self.history.exposed.remove(&directory);
        }
        let fetch = Fetch {
            process: number,
            directory,
            end,
            is_held,
            at: self.now,
        };
        let is_first = self.fetches.insert(id, fetch).is_none();
        self.own_fetches.insert(number, fetch);
        require(
            !(is_first && is_held) || review == Review::NewlyHeld,
            || format!("the driver was not told at once that process {number} is held"),
        )
    }

    /// Checks the holds after the leader has reported and stored them. `before` has the stored
    /// holds that were active until then.
    pub(super) fn check_holds(&mut self, before: &[Hold]) -> Checked {
        for (id, fetch) in self.fetches.clone() {
            if fetch.is_held && self.processes[fetch.process].end == fetch.end {
                self.check_held(id, fetch)?;
            }
        }
        before
            .iter()
            .try_for_each(|hold| self.check_inherited(hold))?;
        let mut stored = self.history.image.holds().iter();
        if stored.any(|hold| hold.cause == HoldCause::Dormant) {
            self.reached.insert(Situation::HoldDormant);
        }
        // Only a checked broker gets producer IDs.
        for id in &self.history.unmet {
            require(self.history.image.is_unchecked(*id), || {
                format!("broker {id} counts as checked, but no fetch of it was accepted")
            })?;
        }
        self.check_duplicate()?;
        self.held()
            .iter()
            .try_for_each(|held| self.check_cause(held))
    }

    /// Checks what follows from a held fetch that is still the last one under its ID.
    fn check_held(&mut self, id: BrokerId, fetch: Fetch) -> Checked {
        let lineage = self.history.lineage(fetch.end);
        if lineage == Lineage::Foreign {
            self.history.exposed.insert(fetch.directory);
        }
        if !self.is_registered(fetch.process) {
            return Ok(());
        }
        let is_due = lineage == Lineage::Lost
            || (lineage == Lineage::Foreign && self.age(fetch.at) < FOREIGN_HELD_FOR);
        let is_stored = self
            .history
            .image
            .active_holds()
            .any(|hold| hold.broker == id);
        require(!is_due || is_stored, || {
            format!("broker {id} is held, but no stored hold freezes leadership")
        })
    }

    /// A hold must outlast a failover, although the new leader has not heard from the broker.
    fn check_inherited(&mut self, hold: &Hold) -> Checked {
        let has_expired = hold.cause == HoldCause::Foreign && self.leader_age() >= FOREIGN_HELD_FOR;
        if has_expired || self.fetches.contains_key(&hold.broker) {
            return Ok(());
        }
        self.reached.insert(Situation::HoldInherited);
        let mut stored = self.history.image.active_holds();
        require(stored.any(|kept| kept == hold), || {
            format!("the new leader has dropped {hold:?}")
        })
    }

    /// A held process must not freeze leadership while the real broker with its ID is served.
    fn check_duplicate(&mut self) -> Checked {
        let (Some(real), Some(duplicate)) =
            (self.own_fetches.get(&0), self.own_fetches.get(&DUPLICATE))
        else {
            return Ok(());
        };
        let is_current = real.directory == self.processes[0].directory();
        if real.is_held || !duplicate.is_held || !is_current || !self.is_registered(0) {
            return Ok(());
        }
        // The leader forgets a broker that has stopped.
        if self.age(real.at) > Duration::from_mins(1) {
            return Ok(());
        }
        self.reached.insert(Situation::DuplicateHeld);
        require(!self.is_frozen_by(self.processes[0].id()), || {
            "a duplicate has frozen leadership".to_owned()
        })
    }

    /// A hold must end with its cause.
    fn check_cause(&self, held: &HeldBroker) -> Checked {
        let end = Mark {
            offset: held.offset,
            id: 0,
        };
        let is_lost = self.history.lineage(Some(end)) == Lineage::Lost;
        let mut fetches = self.own_fetches.values();
        let is_held_since = |fetch: &Fetch| {
            self.processes[fetch.process].id() == held.id
                && (is_lost || self.age(fetch.at) < FOREIGN_HELD_FOR)
                && fetch.is_held
        };
        // A new leader keeps the stored holds until their brokers have had time to find it.
        let is_inherited = !self.fetches.contains_key(&held.id)
            && (is_lost || self.leader_age() < FOREIGN_HELD_FOR);
        // A duplicate freezes nothing.
        require(
            held.is_duplicate || is_inherited || fetches.any(is_held_since),
            || format!("{held:?} is held without a cause"),
        )
    }

    fn is_frozen_by(&self, id: BrokerId) -> bool {
        let held = self.held();
        held.iter()
            .any(|held| held.id == id && held.freezes_leadership())
    }

    fn age(&self, at: Duration) -> Duration {
        self.now.saturating_sub(at)
    }
}
