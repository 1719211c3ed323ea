//! The records of the configs that must be restored after a replica move.

use super::ids::{BrokerId, TopicId};
use super::property::Property;
use super::scope::Scope;
use super::wire::{DecodeError, Wire, malformed, message, present};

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

/// Records that a topic's `min.insync.replicas` was lowered for a copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Lowering {
    pub topic: TopicId,
    /// The topic's own value before, or `None` if it inherited the cluster's.
    pub previous: Option<u32>,
    pub value: u32,
}

impl Lowering {
    pub(crate) fn parse(topic: &str, previous: &str, value: &str) -> Option<Self> {
        Some(Self {
            topic: TopicId(topic.parse().ok()?),
            previous: previous.parse().ok(),
            value: value.parse().ok()?,
        })
    }

    pub(crate) fn previous_text(self) -> String {
        (self.previous).map_or_else(|| "default".to_owned(), |value| value.to_string())
    }
}
