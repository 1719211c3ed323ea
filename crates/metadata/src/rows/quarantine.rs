//! A broker's quarantine, as its registration stores it.

use super::ids::WallTime;
use super::wire::{wire_choice, wire_struct};

/// A broker's quarantine, or the probation that follows an automatic one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quarantine {
    pub stage: Stage,
    pub origin: Origin,
    pub reason: String,
    /// When this stage started, for display only.
    pub since: WallTime,
    /// How often the broker has failed again, which sets the controller's backoff.
    pub strikes: u32,
    /// Whether the broker has been in the ISR of an online partition while quarantined. Clients and
    /// followers must then be able to find it, so it cannot appear as fenced. Only a restart, a
    /// repeated request or the transfer of its last partition clears this.
    pub keeps_partitions: bool,
    /// Whether this is a safe quarantine, or the probation after one. See [`crate::kept_leaders`].
    pub keeps_leaders: bool,
}

/// Elections prefer brokers without a stage, and then follow this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// The broker joins ISRs, but is elected only as the last choice.
    Probation,
    Quarantined,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// Lasts until an administrator releases the broker.
    Manual,
    /// Also ends with a restart, or when the controller releases the broker.
    Automatic,
}

wire_struct! {
    Quarantine = Quarantine { stage, origin, reason, since, strikes, keeps_partitions, keeps_leaders }
}
wire_choice! { "quarantine stage": Stage { Quarantined = 0, Probation = 1 } }
wire_choice! { "quarantine origin": Origin { Manual = 0, Automatic = 1 } }
