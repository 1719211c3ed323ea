//! `CONFIRM_KAFKA_RECOVERY` accepts what a recovery or restore has lost. Brokers that had read the
//! lost records then get a snapshot, and delete the topics that it lacks.

use super::body::Body;
use super::decision::{Context, Decision};
use crate::changes::Change;
use crate::kafka::lost_offsets::LOST_OFFSETS;
use crate::rejection::Rejection;
#[cfg(test)]
use crate::reply::Reply;
use crate::scope::Scope;
use crate::wire::{DecodeError, Wire, message};

/// A request to forget the lost offsets. It has no effect if there are none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConfirmKafkaRecovery;

impl Body for ConfirmKafkaRecovery {
    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        Some((Self, Reply::KafkaUpdated(1)))
    }

    #[cfg(test)]
    fn draw(_rng: &mut dmq_ids::Rng) -> Option<Self> {
        Some(Self)
    }
}

pub(super) fn decide(context: &Context<'_>) -> Result<Decision, Rejection> {
    let image = context.serving_kafka()?;
    let lost = image.property(&Scope::Kafka, LOST_OFFSETS);
    let change = lost.map(|_| Change::DeleteProperty(Scope::Kafka.key(LOST_OFFSETS)));
    Ok(Decision::for_kafka(Vec::from_iter(change)))
}

impl Wire for ConfirmKafkaRecovery {
    type Message = message::ConfirmKafkaRecovery;

    fn to_message(&self) -> message::ConfirmKafkaRecovery {
        message::ConfirmKafkaRecovery {}
    }

    fn from_message(_: message::ConfirmKafkaRecovery) -> Result<Self, DecodeError> {
        Ok(Self)
    }
}
