//! The order in which a partition's replicas left its ISR.
//!
//! The epoch of a log's last record does not show that its records were committed, because a Kafka
//! leader commits the records of earlier epochs without writing one of its own. An election that
//! compares logs therefore also needs to know which replica was in sync more recently.

use crate::ids::{BrokerId, FeatureLevel, LeaderEpoch};
use crate::image::Image;
use crate::partition::Partition;
use crate::wire::{DecodeError, Wire, wire_list, wire_struct};

/// A replica that has left the ISR, and has not rejoined it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Departure {
    pub broker: BrokerId,
    /// The last leader epoch in which it was in sync.
    pub leader_epoch: LeaderEpoch,
}

/// Returns the departures of `new`, which is the next version of `old`.
pub(crate) fn after(image: &Image, old: &Partition, new: &Partition) -> Box<[Departure]> {
    if !image.serves_kafka() || image.feature_level() < FeatureLevel::DEPARTURES {
        return Box::default();
    }
    let members = old.isr.iter().map(|broker| Departure {
        broker: *broker,
        leader_epoch: old.leader_epoch,
    });
    let all = old.departures.iter().copied().chain(members);
    all.filter(|it| new.is_replica(it.broker) && !new.is_in_sync(it.broker))
        .collect()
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
