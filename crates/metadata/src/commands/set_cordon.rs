//! `SET_CORDON` cordons or uncordons a broker. A cordoned broker keeps its replicas and its
//! leadership, but gets no new replicas. After `DEMOTE_BROKER`, it gets new replicas only as a
//! follower. Uncordoning ends both.
//!
//! Each is a property in a scope of its own, named after the broker's ID. It is kept apart from the
//! broker's registration and configs, because both of those can be replaced as a whole.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::body::Body;
use super::decision::{Context, Decision};
use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::ids::BrokerId;
use crate::rows::kafka::Registration;
use crate::rows::property::Property;
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::reply::Reply;
use crate::rows::scope::Scope;
use crate::rows::wire::wire_struct;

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

/// A request to demote a registered broker. It moves no leader, and leaves a cordon in place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DemoteBroker {
    pub broker_id: BrokerId,
}

impl Body for DemoteBroker {
    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let broker_id = BrokerId(1);
        Some((Self { broker_id }, Reply::CordonSet(true)))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        let broker_id = BrokerId(rng.scaled(6));
        Some(Self { broker_id })
    }
}

impl SetCordon {
    pub(super) fn decide(self, context: &Context<'_>) -> Result<Decision, Rejection> {
        context.registered(self.broker_id)?;
        if self.cordoned {
            return Ok(mark(context.image, Scope::Cordons, self.broker_id));
        }
        let changes = uncordon(context.image, self.broker_id);
        Ok(Decision::new(
            Reply::CordonSet(!changes.is_empty()),
            changes,
        ))
    }
}

impl DemoteBroker {
    pub(super) fn decide(self, context: &Context<'_>) -> Result<Decision, Rejection> {
        context.registered(self.broker_id)?;
        Ok(mark(context.image, Scope::Demotions, self.broker_id))
    }
}

fn mark(image: &Image, scope: Scope, broker: BrokerId) -> Decision {
    let (name, value) = (broker.to_string(), "true".to_owned());
    let is_new = image.property(&scope, &name).is_none();
    let change = is_new.then(|| Change::PutProperty(Arc::new(Property { scope, name, value })));
    Decision::new(Reply::CordonSet(is_new), change.into_iter().collect())
}

/// Returns the changes that remove a broker's cordon and demotion.
pub(super) fn uncordon(image: &Image, broker: BrokerId) -> Vec<Change> {
    let name = broker.to_string();
    let scopes = [Scope::Cordons, Scope::Demotions].into_iter();
    let set = scopes.filter(|scope| image.property(scope, &name).is_some());
    set.map(|scope| Change::DeleteProperty(scope.key(&name)))
        .collect()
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
wire_struct! { DemoteBroker = DemoteBroker { broker_id } }
