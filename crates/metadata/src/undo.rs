//! Records the configs that the controller has changed for replica moves, and reconciles them with
//! the copies in progress. Jobs share topics and brokers, so the records belong to the cluster.
//!
//! The rules are in [`min_isr`] and [`throttle`].

pub(crate) mod legacy;

use crate::changes::Change;
use crate::command::{
    AlterConfigs, ConfigAction, ConfigEdit, ConfigResource, Operation, OverrideConfigs, Transaction,
};
use crate::ids::{BrokerId, TopicId};
use crate::image::Image;
use crate::min_isr::{self, Lowering};
use crate::property::Property;
use crate::rejection::Rejection;
use crate::scope::Scope;
use crate::throttle::{self, LISTS, RATES};
use crate::topic::TopicRef;
use crate::wire::{DecodeError, Wire, malformed, message, present};

/// Something that must be restored after a move. It is a property in [`Scope::Undo`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Undo {
    MinIsr(Lowering),
    /// A rebuild could not tell whether a move had lowered the topic's `min.insync.replicas`.
    UnverifiedMinIsr(TopicId),
    /// The topic's lists of throttled replicas are ours to remove.
    ThrottledReplicas(TopicId),
    /// The broker's replication rates are ours to remove.
    ThrottledRate(BrokerId),
}

impl Undo {
    pub(crate) fn all(image: &Image) -> impl Iterator<Item = Self> {
        let rows = image.configs_in(&Scope::Undo);
        rows.filter_map(|row| Self::parse(&row.name, &row.value))
    }

    pub(crate) fn parse(name: &str, value: &str) -> Option<Self> {
        let (kind, id) = name.split_once(':')?;
        let topic = id.parse().ok().map(TopicId);
        let undo = match kind {
            "min-isr" => {
                let (previous, value) = value.split_once(" to ")?;
                Self::MinIsr(Lowering::parse(id, previous, value)?)
            }
            "unverified-min-isr" => Self::UnverifiedMinIsr(topic?),
            "throttled-replicas" => Self::ThrottledReplicas(topic?),
            "throttled-rate" => Self::ThrottledRate(BrokerId(id.parse().ok()?)),
            _ => return None,
        };
        let row = undo.row();
        (row.name == name && row.value == value).then_some(undo)
    }

    pub(crate) fn row(self) -> Property {
        let name = match self {
            Self::MinIsr(lowering) => format!("min-isr:{}", lowering.topic),
            Self::UnverifiedMinIsr(id) => format!("unverified-min-isr:{id}"),
            Self::ThrottledReplicas(id) => format!("throttled-replicas:{id}"),
            Self::ThrottledRate(id) => format!("throttled-rate:{id}"),
        };
        let value = match self {
            Self::MinIsr(it) => format!("{} to {}", it.previous_text(), it.value),
            _ => "true".to_owned(),
        };
        let scope = Scope::Undo;
        Property { scope, name, value }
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

impl Wire for Undo {
    type Message = Option<message::Property>;

    fn to_message(&self) -> Self::Message {
        Some(self.row().to_message())
    }

    fn from_message(message: Self::Message) -> Result<Self, DecodeError> {
        let row = present("undo record", message)?;
        Self::parse(&row.name, &row.value).ok_or_else(|| malformed("undo record", row.name))
    }
}
