//! `TRANSACTION` is an etcd-style compare/then/else. The chosen branch is applied atomically.

use std::cmp::Ordering;

use super::body::Body;
use super::decision::{Context, Decision};
use super::operation::{OPERATIONS_MAX, Operation, Sequence, check_all};
use crate::image::Image;
use crate::rows::config::ConfigSpec;
use crate::rows::ids::{BrokerId, FeatureLevel, PartitionId};
use crate::rows::partition::Partition;
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::reply::{Reply, TransactionDone};
use crate::rows::topic::TopicRef;
use crate::rows::wire::{DecodeError, Wire, message, present, wire_choice, wire_list, wire_struct};
#[cfg(test)]
use crate::tests::{fixtures, generators};

/// A conditional write with two branches.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transaction {
    pub compare: Vec<Comparison>,
    /// Runs if all conditions hold.
    pub then: Vec<Operation>,
    /// Runs if any condition fails.
    pub otherwise: Vec<Operation>,
}

/// A transaction condition. It is false if the subject does not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Comparison {
    pub subject: Subject,
    pub relation: Relation,
    /// The value to compare the subject with. The comparison is numeric if both are integers, and
    /// lexicographic otherwise.
    pub value: String,
}

/// The part of the state that a condition tests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// The index at which the topic was created, or 0 if it does not exist.
    CreatedIndex(TopicRef),
    PartitionCount(TopicRef),
    /// The effective value of a topic config.
    Setting(TopicRef, String),
    /// The partition's leader, or -1 if it has none.
    Leader(TopicRef, PartitionId),
    LeaderEpoch(TopicRef, PartitionId),
    PartitionEpoch(TopicRef, PartitionId),
    BrokerEpoch(BrokerId),
}

/// A comparison operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    Equal,
    NotEqual,
    Less,
    Greater,
}

impl Body for Transaction {
    fn since(&self) -> FeatureLevel {
        let operations = self.then.iter().chain(&self.otherwise);
        let levels = operations.map(Operation::since);
        levels.max().unwrap_or(FeatureLevel::ZERO)
    }

    fn check(&self) -> Result<(), Rejection> {
        if self.compare.len() > OPERATIONS_MAX {
            let rule = format!("at most {OPERATIONS_MAX} conditions are allowed");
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
            subject: Subject::CreatedIndex(generators::topic(rng)),
            relation: Relation::Equal,
            value: "0".to_owned(),
        };
        Some(Self {
            compare: vec![comparison],
            then: generators::operations(rng),
            otherwise: generators::operations(rng),
        })
    }
}

impl Transaction {
    /// Whether all conditions hold in `image`.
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
                outcome.map_err(|rejection| rejection.within(&format!("{field}[{position}]")))?;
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
            Some(image.partition(image.live_topic(topic)?.id, *number)?)
        };
        Some(match self {
            Self::CreatedIndex(topic) => image
                .live_topic(topic)
                .map_or(0, |topic| topic.created_index.0)
                .to_string(),
            Self::PartitionCount(topic) => image.live_topic(topic)?.partition_count.to_string(),
            Self::Setting(topic, name) => {
                let value = image.topic_setting(image.live_topic(topic)?, name)?;
                let comparable = ConfigSpec::of_topic(name)?.comparable(name, value);
                comparable.unwrap_or_else(|_| value.to_owned())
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
        let message = present("condition subject", message)?;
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
            other => {
                return Err(DecodeError::UnknownEntry(format!(
                    "condition subject {other}"
                )));
            }
        })
    }
}
