//! `CONFIRM_KAFKA_RECOVERY` accepts what a recovery or restore has lost. Brokers that had read the
//! lost records then get a snapshot, and delete the topics that it lacks.

use super::body::Body;
use super::decision::{Context, Decision};
use crate::rows::changes::Change;
use crate::rows::kafka::properties::{ABANDONED_OFFSETS, LOST_OFFSETS};
use crate::rows::rejection::Rejection;
#[cfg(test)]
use crate::rows::reply::Reply;
use crate::rows::scope::Scope;
use crate::rows::wire::{DecodeError, Wire, message};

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
    let names = [LOST_OFFSETS, ABANDONED_OFFSETS].into_iter();
    let stored = names.filter(|name| image.property(&Scope::Kafka, name).is_some());
    let changes = stored.map(|name| Change::DeleteProperty(Scope::Kafka.key(name)));
    Ok(Decision::for_kafka(changes.collect()))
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
