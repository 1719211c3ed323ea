//! The hold, which freezes partition leadership while a Kafka broker has seen changes that a restore
//! or recovery lost. Otherwise a broker that was behind would take over its partitions, and the held
//! one would later truncate its logs to match.
//!
//! The listener reports the processes that it holds, and the image has those that any controller has
//! stored. All that follows from either is decided here, for every front end.
//!
//! A quorum that no broker has reached yet is more likely to be misconfigured than to have lost every
//! broker, so its sessions are paused too.

use dmq_metadata::{BrokerId, Command};

use super::Driver;
use super::controller::ControllerState;
use crate::{AlarmKind, HeldBroker, RequestError, StoredHolds};

const BROKERS_MISSING: &str = "no broker has reached this controller, so it fences none while the \
    import, restore or recovery is unconfirmed, and no partition can fail over; start the brokers, \
    or check the Kafka listener's name, address, certificates, credentials and super users";

impl HeldBroker {
    /// The hold protects replicas, so a process without any must not stop the cluster.
    pub fn freezes_leadership(&self) -> bool {
        self.has_replicas && !self.is_duplicate
    }
}

impl Driver {
    pub(super) fn set_held_brokers(&mut self, held: Vec<HeldBroker>) {
        self.held_brokers = held;
        self.out.turn.status = true;
    }

    pub(super) fn set_stored_holds(&mut self, holds: StoredHolds) {
        self.out.turn.status |= holds.held != self.image.holds.held;
        self.image.holds = holds;
    }

    /// Returns one held process per ID, in order. A broker hides a duplicate with its ID.
    pub(super) fn all_held_brokers(&self) -> Vec<HeldBroker> {
        let mut held: Vec<HeldBroker> = self.holds().copied().collect();
        held.sort_by_key(|it| (it.id, it.is_duplicate));
        held.dedup_by_key(|it| it.id);
        held
    }

    fn holds(&self) -> impl Iterator<Item = &HeldBroker> {
        self.held_brokers.iter().chain(&self.image.holds.held)
    }

    /// Whether a broker with replicas is known to be held.
    pub(super) fn is_any_broker_held(&self) -> bool {
        self.holds().any(HeldBroker::freezes_leadership)
    }

    /// Whether a broker is held, or one with a lost offset may not have found this controller yet.
    pub(super) fn is_leadership_frozen(&self) -> bool {
        let ControllerState::Active(active) = &self.controller else {
            return false;
        };
        self.is_any_broker_held()
            || (self.image.holds.has_lost_offsets
                && active.sessions.age() < self.settings.discovery_ticks)
    }

    /// Whether the import, restore or recovery is unconfirmed, and no broker has reached this
    /// controller. Fencing would then help no partition, and the brokers would see all of them
    /// offline as soon as they got through. A fetch does not count, because it succeeds even with
    /// the wrong listener name.
    pub(super) fn awaits_first_broker(&self) -> bool {
        let ControllerState::Active(active) = &self.controller else {
            return false;
        };
        self.image.holds.has_lost_offsets && !active.sessions.was_reached()
    }

    /// Raises an alarm while brokers count as unfenced only because none has arrived. A new
    /// controller is frozen for as long as they need to find it, and a hold has its own alarm.
    pub(super) fn watch_missing_brokers(&mut self) {
        let is_raised = self.awaits_first_broker()
            && !self.is_leadership_frozen()
            && self.image.brokers().values().any(|broker| !broker.fenced);
        let detail = is_raised.then(|| BROKERS_MISSING.to_owned());
        self.out.alarm(AlarmKind::KafkaBrokersMissing, detail);
    }

    /// Whether a process without replicas is held under this ID. It must not be given any.
    pub(super) fn is_stray(&self, id: BrokerId) -> bool {
        let mut held = self.holds();
        held.any(|it| it.id == id && !it.has_replicas && !it.is_duplicate)
    }

    /// Whether the broker may come from another history, which has issued the same producer IDs.
    fn is_unverified(&self, id: BrokerId) -> bool {
        self.image.holds.unchecked.contains(&id)
            || self.holds().any(|it| it.id == id && !it.is_duplicate)
    }

    /// Returns why the hold does not allow a command, if it does not.
    pub(super) fn hold_error(&self, command: &Command) -> Option<RequestError> {
        let is_sender_held = match command {
            Command::RegisterBroker(it) => it.kafka.is_some() && self.is_stray(it.broker_id),
            Command::AllocateProducerIds(it) => self.is_unverified(it.broker_id),
            _ => false,
        };
        if is_sender_held {
            let text = "the broker is held or unchecked; run `dmqctl kafka status`";
            return Some(RequestError::Unavailable(text.into()));
        }
        let is_blocked = self.is_leadership_frozen() && command.may_move_leadership();
        is_blocked.then_some(RequestError::BrokersHeld)
    }
}
