//! `OVERRIDE_CONFIGS` edits configs for a replica move, and updates the record of what must be
//! restored. Only the controller proposes it. A client's `ALTER_CONFIGS` deletes the record.

use super::body::Body;
use super::decision::{Context, Decision};
use super::proposals::throttle;
use super::{AlterConfigs, ConfigEdit};
use crate::rows::changes::Change;
use crate::rows::ids::FeatureLevel;
use crate::rows::rejection::Rejection;
use crate::rows::reply::Reply;
use crate::rows::undo::Undo;
use crate::rows::wire::wire_struct;

/// Edits the topic or broker of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OverrideConfigs {
    pub undo: Undo,
    pub edits: Vec<ConfigEdit>,
    /// Whether the record is stored or deleted.
    pub is_kept: bool,
}

impl Body for OverrideConfigs {
    fn since(&self) -> FeatureLevel {
        FeatureLevel::MOVE_JOBS
    }

    fn check(&self) -> Result<(), Rejection> {
        self.alter().check()
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let body = Self {
            undo: Undo::ThrottledRate(crate::rows::ids::BrokerId(1)),
            edits: vec![crate::commands::proposals::undo::edit(
                throttle::RATES[0],
                Some(5000),
            )],
            is_kept: true,
        };
        Some((body, Reply::ConfigsAltered(1)))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        Some(Self {
            undo: Undo::ThrottledRate(crate::rows::ids::BrokerId(rng.scaled(6))),
            is_kept: rng.once_in(2),
            ..Self::example()?.0
        })
    }
}

impl OverrideConfigs {
    /// Returns the edits without the record.
    pub fn alter(&self) -> AlterConfigs {
        AlterConfigs {
            resource: self.undo.resource(),
            edits: self.edits.clone(),
        }
    }

    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let (image, alter) = (context.image, self.alter());
        let mut decision = Decision::new(Reply::ConfigsAltered(0), Vec::new());
        // A client may have set its own throttle, or deleted the topic, since this was proposed.
        let applies = !throttle::is_foreign(image, self.undo)
            && (alter.resource.scope().is_some() || alter.topic(image).is_some());
        if applies && !self.edits.is_empty() {
            decision = alter.evaluate(context)?;
        }
        let record = (applies && self.is_kept).then_some(self.undo);
        if record != self.undo.stored(image) {
            decision.changes.push(match record {
                Some(undo) => Change::PutProperty(undo.row().into()),
                None => Change::DeleteProperty(self.undo.row().key()),
            });
        }
        Ok(decision)
    }
}

wire_struct! { OverrideConfigs = OverrideConfigs { undo, edits, is_kept } }
