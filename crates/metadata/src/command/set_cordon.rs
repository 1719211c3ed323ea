//! `SET_CORDON` cordons or uncordons a broker. A cordoned broker keeps its replicas and its
//! leadership, but gets no new replicas.
//!
//! A cordon is a property in [`Scope::Cordons`], named after the broker's ID. It is kept apart from
//! the broker's registration and configs, because both of those can be replaced as a whole.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::body::Body;
use super::decision::{Context, Decision};
use crate::changes::Change;
use crate::ids::BrokerId;
use crate::image::Image;
use crate::kafka::Registration;
use crate::property::Property;
use crate::rejection::{Rejection, RejectionCode};
use crate::reply::Reply;
use crate::scope::Scope;
use crate::wire::wire_struct;

/// A request to cordon or uncordon a registered broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SetCordon {
    pub broker_id: BrokerId,
    pub cordoned: bool,
}

impl Body for SetCordon {
    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let body = Self {
            broker_id: BrokerId(1),
            cordoned: true,
        };
        Some((body, Reply::CordonSet(true)))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        Some(Self {
            broker_id: BrokerId(rng.scaled(6)),
            cordoned: !rng.once_in(3),
        })
    }
}

impl SetCordon {
    pub(super) fn decide(self, context: &Context<'_>) -> Result<Decision, Rejection> {
        context.registered(self.broker_id)?;
        let change = cordon_change(context.image, self.broker_id, self.cordoned);
        let reply = Reply::CordonSet(change.is_some());
        Ok(Decision::new(reply, change.into_iter().collect()))
    }
}

/// Returns the change that adds or removes a cordon, or `None` if there is nothing to do.
pub(super) fn cordon_change(image: &Image, broker: BrokerId, cordoned: bool) -> Option<Change> {
    let name = broker.to_string();
    match (image.is_cordoned(broker), cordoned) {
        (false, true) => Some(Change::PutProperty(Arc::new(Property {
            scope: Scope::Cordons,
            name,
            value: "true".to_owned(),
        }))),
        (true, false) => Some(Change::DeleteProperty(Scope::Cordons.key(&name))),
        _ => None,
    }
}

/// Returns the registered brokers that [accept no replicas](Image::accepts_replicas).
pub(super) fn closed_brokers(image: &Image) -> BTreeSet<BrokerId> {
    let mut closed = image.cordoned_brokers();
    for broker in image.brokers() {
        if broker
            .kafka
            .as_deref()
            .is_some_and(Registration::is_fully_cordoned)
        {
            closed.insert(broker.id);
        }
    }
    closed
}

/// Rejects new replicas on cordoned brokers. `field` is the request field that lists them.
pub(super) fn check_not_cordoned<'a>(
    image: &Image,
    field: &str,
    mut added: impl Iterator<Item = &'a BrokerId>,
) -> Result<(), Rejection> {
    let cordoned = closed_brokers(image);
    added
        .find(|id| cordoned.contains(*id))
        .map_or(Ok(()), |id| {
            let rule = if image.is_cordoned(*id) {
                "the broker is cordoned and gets no new replicas; uncordon it or choose another"
            } else {
                "the broker has only cordoned log directories and gets no new replicas; change \
                 its cordoned.log.dirs or choose another"
            };
            let code = RejectionCode::InvalidReplicaAssignment;
            Err(Rejection::new(code, field, id, rule))
        })
}

wire_struct! { SetCordon = SetCordon { broker_id, cordoned } }
