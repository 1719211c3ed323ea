//! The order in which a partition's replicas left its ISR.
//!
//! The epoch of a log's last record does not show that its records were committed, because a Kafka
//! leader commits the records of earlier epochs without writing one of its own. An election that
//! compares logs therefore also needs to know which replica was in sync more recently.

use super::ids::{BrokerId, LeaderEpoch};
use super::wire::{DecodeError, Wire, wire_list, wire_struct};

/// A replica that has left the ISR, and has not rejoined it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Departure {
    pub broker: BrokerId,
    /// The last leader epoch in which it was in sync.
    pub leader_epoch: LeaderEpoch,
}

wire_struct! { Departure = Departure { broker, leader_epoch } }
wire_list!(Departure);

impl Wire for Box<[Departure]> {
    type Message = <Vec<Departure> as Wire>::Message;

    fn to_message(&self) -> Self::Message {
        self.iter().map(Wire::to_message).collect()
    }

    fn from_message(message: Self::Message) -> Result<Self, DecodeError> {
        Vec::from_message(message).map(Vec::into_boxed_slice)
    }
}
