//! `TRANSACTION`: compare, then, else, as in etcd. All operations of the chosen branch happen, or none.

use std::cmp::Ordering;

use super::body::Body;
use super::decision::{Context, Decision};
use super::operation::{OPERATIONS_MAX, Operation, Sequence, check_all};
use crate::ids::{BrokerId, PartitionId};
use crate::image::Image;
use crate::partition::Partition;
use crate::rejection::{Rejection, RejectionCode};
use crate::reply::{Reply, TransactionDone};
#[cfg(test)]
use crate::tests::{drawn, fixtures};
use crate::topic::TopicRef;
use crate::wire::{DecodeError, Wire, message, present, wire_choice, wire_list, wire_struct};

/// Conditions with two branches.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transaction {
    /// The conditions.
    pub compare: Vec<Comparison>,
    /// Runs if every condition holds.
    pub then: Vec<Operation>,
    /// Runs if a condition does not hold.
    pub otherwise: Vec<Operation>,
}

/// A condition. It does not hold for a subject that does not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Comparison {
    /// The left side.
    pub subject: Subject,
    /// How the sides compare.
    pub relation: Relation,
    /// The right side. Two whole numbers compare as numbers, other values as text.
    pub value: String,
}

/// A value of the state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// The index that created a topic. It is 0 for a topic that does not exist.
    CreatedIndex(TopicRef),
    /// The number of partitions of a topic.
    PartitionCount(TopicRef),
    /// The setting of a topic that is in force.
    Setting(TopicRef, String),
    /// The leader of a partition. It is -1 for a partition without a leader.
    Leader(TopicRef, PartitionId),
    /// The leader epoch of a partition.
    LeaderEpoch(TopicRef, PartitionId),
    /// The epoch of a partition.
    PartitionEpoch(TopicRef, PartitionId),
    /// The epoch of a broker.
    BrokerEpoch(BrokerId),
}

/// How the subject compares with the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// `=`.
    Equal,
    /// `!=`.
    NotEqual,
    /// `<`.
    Less,
    /// `>`.
    Greater,
}

impl Body for Transaction {
    fn check(&self) -> Result<(), Rejection> {
        if self.compare.len() > OPERATIONS_MAX {
            let rule = format!("at most {OPERATIONS_MAX} conditions");
            return Err(Rejection::new(
                RejectionCode::InvalidRequest,
                "compare",
                self.compare.len(),
                &rule,
            ));
        }
        check_all("then", &self.then)?;
        check_all("else", &self.otherwise)
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let (topic, number) = (|| fixtures::by_name("orders"), PartitionId(2));
        let compare = [
            (Subject::CreatedIndex(topic()), Relation::Equal),
            (Subject::PartitionCount(topic()), Relation::NotEqual),
            (
                Subject::Setting(topic(), "retention.ms".to_owned()),
                Relation::Less,
            ),
            (Subject::Leader(topic(), number), Relation::Greater),
            (Subject::LeaderEpoch(topic(), number), Relation::Equal),
            (Subject::PartitionEpoch(topic(), number), Relation::Equal),
            (Subject::BrokerEpoch(BrokerId(3)), Relation::Equal),
        ];
        let compare = compare.map(|(subject, relation)| Comparison {
            subject,
            relation,
            value: "7".to_owned(),
        });
        let mut then = fixtures::every_operation();
        let otherwise = then.split_off(6);
        let done = TransactionDone {
            holds: true,
            outcomes: vec![Ok(Reply::ConfigsAltered(1))],
        };
        Some((
            Self {
                compare: compare.into(),
                then,
                otherwise,
            },
            Reply::TransactionDone(done),
        ))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        let comparison = Comparison {
            subject: Subject::CreatedIndex(drawn::topic(rng)),
            relation: Relation::Equal,
            value: "0".to_owned(),
        };
        Some(Self {
            compare: vec![comparison],
            then: drawn::operations(rng),
            otherwise: drawn::operations(rng),
        })
    }
}

impl Transaction {
    /// Whether every condition holds in this image.
    pub fn holds(&self, image: &Image) -> bool {
        self.compare
            .iter()
            .all(|comparison| comparison.holds(image))
    }

    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let holds = self.holds(context.image);
        let (field, branch) = if holds {
            ("then", &self.then)
        } else {
            ("else", &self.otherwise)
        };
        let (mut sequence, mut outcomes) = (Sequence::new(context), Vec::new());
        for (position, operation) in branch.iter().enumerate() {
            let outcome = sequence.run(operation)?;
            let reply =
                outcome.map_err(|refusal| refusal.within(&format!("{field}[{position}]")))?;
            outcomes.push(Ok(reply));
        }
        Ok(sequence.finish(Reply::TransactionDone(TransactionDone { holds, outcomes })))
    }
}

impl Comparison {
    fn holds(&self, image: &Image) -> bool {
        let Some(found) = self.subject.value(image) else {
            return false;
        };
        let order = match (found.parse::<i128>(), self.value.parse::<i128>()) {
            (Ok(found), Ok(value)) => found.cmp(&value),
            _ => found.cmp(&self.value),
        };
        match self.relation {
            Relation::Equal => order == Ordering::Equal,
            Relation::NotEqual => order != Ordering::Equal,
            Relation::Less => order == Ordering::Less,
            Relation::Greater => order == Ordering::Greater,
        }
    }
}

impl Subject {
    fn value(&self, image: &Image) -> Option<String> {
        let partition = |topic, number: &PartitionId| -> Option<&Partition> {
            Some(image.partition(image.topic(topic)?.id, *number)?)
        };
        Some(match self {
            Self::CreatedIndex(topic) => image
                .topic(topic)
                .map_or(0, |topic| topic.created_index.0)
                .to_string(),
            Self::PartitionCount(topic) => image.topic(topic)?.partition_count.to_string(),
            Self::Setting(topic, name) => {
                image.topic_setting(image.topic(topic)?, name)?.to_owned()
            }
            Self::Leader(topic, number) => {
                let leader = partition(topic, number)?.leader;
                leader.map_or(-1, |leader| i64::from(leader.0)).to_string()
            }
            Self::LeaderEpoch(topic, number) => partition(topic, number)?.leader_epoch.to_string(),
            Self::PartitionEpoch(topic, number) => {
                partition(topic, number)?.partition_epoch.to_string()
            }
            Self::BrokerEpoch(broker) => image.broker(*broker)?.epoch.to_string(),
        })
    }
}

wire_struct! { Transaction = Transaction { compare, then, otherwise } }
wire_struct! { Comparison = Comparison { subject, relation, value } }
wire_list!(Comparison);
wire_choice! { "relation": Relation { Equal = 0, NotEqual = 1, Less = 2, Greater = 3 } }

impl Wire for Subject {
    type Message = Option<message::Subject>;

    fn to_message(&self) -> Self::Message {
        let (kind, topic, number, setting) = match self {
            Self::CreatedIndex(topic) => (1, Some(topic), 0, ""),
            Self::PartitionCount(topic) => (2, Some(topic), 0, ""),
            Self::Setting(topic, name) => (3, Some(topic), 0, name.as_str()),
            Self::Leader(topic, partition) => (4, Some(topic), partition.0, ""),
            Self::LeaderEpoch(topic, partition) => (5, Some(topic), partition.0, ""),
            Self::PartitionEpoch(topic, partition) => (6, Some(topic), partition.0, ""),
            Self::BrokerEpoch(broker) => (7, None, broker.0, ""),
        };
        Some(message::Subject {
            kind,
            topic: topic.and_then(Wire::to_message),
            number,
            setting: setting.to_owned(),
        })
    }

    fn from_message(message: Self::Message) -> Result<Self, DecodeError> {
        let message = present("subject of a condition", message)?;
        let (topic, partition) = (
            TopicRef::from_message(message.topic),
            PartitionId(message.number),
        );
        Ok(match message.kind {
            1 => Self::CreatedIndex(topic?),
            2 => Self::PartitionCount(topic?),
            3 => Self::Setting(topic?, message.setting),
            4 => Self::Leader(topic?, partition),
            5 => Self::LeaderEpoch(topic?, partition),
            6 => Self::PartitionEpoch(topic?, partition),
            7 => Self::BrokerEpoch(BrokerId(message.number)),
            other => return Err(DecodeError::UnknownEntry(format!("subject {other}"))),
        })
    }
}
