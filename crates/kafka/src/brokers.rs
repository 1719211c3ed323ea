//! The requests that brokers send on their own behalf.

mod alter_partition;
mod directories;
pub mod heartbeat;
mod registration;
#[cfg(test)]
mod tests;

use dmq_metadata::{
    AllocateProducerIds, Broker, BrokerEpoch, BrokerId, Command, Image, PRODUCER_ID_BLOCK, Reply,
};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{
    self, AllocateProducerIdsRequest, AllocateProducerIdsResponse, ProducerId,
};

pub(crate) use self::alter_partition::alter_partition;
pub(crate) use self::directories::assign_directories;
pub(crate) use self::registration::{SECURITY_PROTOCOLS, register};
use crate::context::Context;
use crate::failure::{Failure, Outcome, item_outcomes};
use crate::plan::Plan;

pub(crate) fn allocate_producer_ids(
    request: &AllocateProducerIdsRequest,
    context: &Context<'_>,
) -> Plan<AllocateProducerIdsResponse> {
    let failed =
        |failure: Failure| AllocateProducerIdsResponse::default().with_error_code(code(&failure));
    let broker = match sender(context.image, request.broker_id, request.broker_epoch) {
        Ok(broker) => broker,
        Err(failure) => return Plan::ready(failed(failure)),
    };
    let command = Command::AllocateProducerIds(AllocateProducerIds {
        broker_id: broker.id,
        epoch: broker.epoch,
    });
    Plan::new(vec![command], move |_, outcomes| match only(outcomes) {
        Ok(Reply::ProducerIdsAllocated(first)) => match i64::try_from(first) {
            Ok(first) => AllocateProducerIdsResponse::default()
                .with_producer_id_start(ProducerId(first))
                .with_producer_id_len(int32(PRODUCER_ID_BLOCK)),
            Err(_) => failed(Failure::unexpected_reply()),
        },
        Ok(_) => failed(Failure::unexpected_reply()),
        Err(failure) => failed(failure),
    })
}

/// Returns the registration that a request claims to come from.
fn sender(image: &Image, id: messages::BrokerId, epoch: i64) -> Result<&Broker, Failure> {
    let broker = u32::try_from(id.0).ok();
    match broker.and_then(|id| image.broker(BrokerId(id))) {
        Some(broker) if Some(broker.epoch) == broker_epoch(epoch) => Ok(broker.as_ref()),
        _ => Err(not_registered(id, epoch)),
    }
}

fn not_registered(id: messages::BrokerId, epoch: i64) -> Failure {
    let message = format!("broker {} is not registered with epoch {epoch}", id.0);
    Failure::new(ResponseError::StaleBrokerEpoch, message)
}

/// Converts an epoch in which -1 means none.
fn broker_epoch(epoch: i64) -> Option<BrokerEpoch> {
    u64::try_from(epoch).ok().map(BrokerEpoch)
}

/// Returns the error code for a broker. Kafka reports a missing registration as a stale epoch.
fn code(failure: &Failure) -> i16 {
    match failure.error {
        ResponseError::BrokerIdNotRegistered => ResponseError::StaleBrokerEpoch.code(),
        error => error.code(),
    }
}

/// Returns the outcome of a plan's only command.
fn only(mut outcomes: Vec<Outcome>) -> Outcome {
    let outcome = outcomes.pop();
    outcome.unwrap_or_else(|| Err(Failure::unexpected_reply()))
}

/// Returns the outcome of each of `count` items that were sent in commands of `size` items.
///
/// Fails if any command failed as a whole. The broker then sends the request again, which is safe
/// for the items that took effect.
fn all_items(outcomes: Vec<Outcome>, count: usize, size: usize) -> Result<Vec<Outcome>, Failure> {
    let mut items = Vec::with_capacity(count);
    for outcome in outcomes {
        let expected = size.min(count - items.len());
        items.extend(item_outcomes(Ok(outcome?), expected));
    }
    Ok(items)
}

fn int32(value: u32) -> i32 {
    i32::try_from(value).unwrap_or(i32::MAX)
}
