//! The hold, which freezes partition leadership while a Kafka broker has seen changes that a restore
//! or recovery lost. Otherwise a broker that was behind would take over its partitions, and the held
//! one would later truncate its logs to match.
//!
//! The listener reports the processes that it holds. All that follows from a report is decided here,
//! for every front end.

use dmq_metadata::{BrokerId, Command};

use super::Driver;
use super::controller::ControllerState;
use crate::{HeldBroker, RequestError};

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

    /// Whether a broker with replicas is known to be held.
    pub(super) fn is_any_broker_held(&self) -> bool {
        self.held_brokers.iter().any(HeldBroker::freezes_leadership)
    }

    /// Whether a broker is held, or one with a lost offset may not have found this controller yet.
    pub(super) fn is_leadership_frozen(&self) -> bool {
        let ControllerState::Active(active) = &self.controller else {
            return false;
        };
        self.is_any_broker_held()
            || (self.image.has_lost_offsets
                && active.sessions.age() < self.settings.discovery_ticks)
    }

    /// Whether a process without replicas is held under this ID. It must not be given any.
    pub(super) fn is_stray(&self, id: BrokerId) -> bool {
        let mut held = self.held_brokers.iter();
        held.any(|it| it.id == id && !it.has_replicas && !it.is_duplicate)
    }

    /// Returns why the hold does not allow a command, if it does not.
    pub(super) fn hold_error(&self, command: &Command) -> Option<RequestError> {
        if let Command::RegisterBroker(register) = command
            && register.kafka.is_some()
            && self.is_stray(register.broker_id)
        {
            let text = "the broker is held; run `dmqctl kafka status`";
            Some(RequestError::Unavailable(text.into()))
        } else {
            let is_blocked = self.is_leadership_frozen() && command.may_move_leadership();
            is_blocked.then_some(RequestError::BrokersHeld)
        }
    }
}
