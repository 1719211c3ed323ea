//! Records the configs that the controller has changed for replica moves, and reconciles them with
//! the copies in progress. Jobs share topics and brokers, so the records belong to the cluster.
//!
//! The rules are in [`min_isr`] and [`throttle`].

use super::min_isr;
use super::throttle::{self, LISTS, RATES};
use crate::commands::{
    AlterConfigs, ConfigAction, ConfigEdit, ConfigResource, Operation, OverrideConfigs, Transaction,
};
use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::rejection::Rejection;
use crate::rows::scope::Scope;
use crate::rows::topic::TopicRef;
use crate::rows::undo::Lowering;
pub use crate::rows::undo::Undo;

impl Undo {
    pub(crate) fn all(image: &Image) -> impl Iterator<Item = Self> {
        let rows = image.configs_in(&Scope::Undo);
        rows.filter_map(|row| Self::parse(&row.name, &row.value))
    }

    /// Returns the stored record of the same kind for the same resource.
    pub(crate) fn stored(self, image: &Image) -> Option<Self> {
        let name = self.row().name;
        Self::parse(&name, image.property(&Scope::Undo, &name)?)
    }

    pub(crate) fn resource(self) -> ConfigResource {
        match self {
            Self::MinIsr(Lowering { topic, .. })
            | Self::UnverifiedMinIsr(topic)
            | Self::ThrottledReplicas(topic) => ConfigResource::Topic(TopicRef::Id(topic)),
            Self::ThrottledRate(id) => ConfigResource::Scope(Scope::Broker(Some(id))),
        }
    }

    /// Returns the operation that makes the edits, and keeps or deletes this record.
    pub(crate) fn write(self, edits: Vec<ConfigEdit>, is_kept: bool) -> Operation {
        Operation::OverrideConfigs(OverrideConfigs {
            undo: self,
            edits,
            is_kept,
        })
    }
}

/// Sets a config, or deletes it if there is no value.
pub(crate) fn edit(name: &str, value: Option<impl ToString>) -> ConfigEdit {
    let (action, value) = match value {
        Some(value) => (ConfigAction::Set, value.to_string()),
        None => (ConfigAction::Delete, String::new()),
    };
    ConfigEdit {
        name: name.to_owned(),
        action,
        value,
    }
}

/// Deletes the records of the configs that a client edits, so that its values are never undone.
pub(crate) fn disown(image: &Image, alter: &AlterConfigs) -> Result<Vec<Change>, Rejection> {
    let mut records = Vec::new();
    // A throttle that is only deleted stays ours, and its job sets it again.
    let given = |name: &str| alter.edit_of(name).filter(|edit| !edit.value.is_empty());
    if let Some(topic) = alter.topic(image) {
        if alter.edits_min_isr() {
            let lowering = Lowering::recorded(image, topic.id);
            records.extend(lowering.map(Undo::MinIsr));
            records.extend(Undo::UnverifiedMinIsr(topic.id).stored(image));
            if !records.is_empty() {
                min_isr::check_edit(image, topic, lowering, alter)?;
            }
        }
        // Some clients write back all of a topic's configs to change one, and Kafka's tool rewrites
        // the lists of all moves in progress.
        let is_changed = |name: &str| {
            given(name).is_some_and(|edit| {
                topic.configs.own(name) != Some(edit.value.as_str())
                    && !throttle::lists_only_moves(image, topic.id, &edit.value)
            })
        };
        if LISTS.into_iter().any(is_changed) {
            records.extend(Undo::ThrottledReplicas(topic.id).stored(image));
        }
    } else if let Some(Scope::Broker(Some(id))) = alter.resource.scope()
        && RATES.into_iter().any(|name| given(name).is_some())
    {
        records.extend(Undo::ThrottledRate(*id).stored(image));
    }
    let keys = records.into_iter().map(|undo| undo.row().key());
    Ok(keys.map(Change::DeleteProperty).collect())
}

/// Restores what no copy needs any more, and converts the forms of older releases.
#[derive(Clone, Debug, Default)]
pub struct Reconciler {
    /// Finding marked throttles takes a scan of all topics, so it stops once there are none.
    has_converted_marks: bool,
}

impl Reconciler {
    /// Returns the writes that are due, which are independent of each other.
    pub fn due(&mut self, image: &Image) -> Vec<Transaction> {
        let mut then = Vec::new();
        if !self.has_converted_marks {
            then = throttle::convert_marks(image);
            self.has_converted_marks = then.is_empty();
        }
        if self.has_converted_marks {
            then = throttle::due(image);
        }
        let mut due = min_isr::due(image);
        if !then.is_empty() {
            due.push(Transaction {
                then,
                ..Transaction::default()
            });
        }
        due
    }
}
