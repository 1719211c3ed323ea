//! The commands allowed in a batch or transaction, and how a sequence of them is evaluated in one
//! entry.

use super::create_topic::REPLICAS_PER_COMMAND_MAX;
use super::decision::{Context, Decision};
use super::{
    AlterConfigs, AlterReassignment, Command, CreatePartitions, CreateTopic, DeleteTopic,
    OverrideConfigs, PARTITIONS_PER_COMMAND_MAX, UpdateLeader, UpdatePartition, budget,
};
use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::ids::FeatureLevel;
use crate::rows::partition::Partition;
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::reply::{Outcome, Reply};
use crate::rows::wire::{DecodeError, Wire, known, message, wire_enum};

/// The maximum number of operations in a batch or in one branch of a transaction.
pub const OPERATIONS_MAX: usize = 1_000;

/// Defines `Operation` as a subset of the `Command` variants.
macro_rules! operations {
    ($($variant:ident),*) => {
        /// One operation in a batch or transaction.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Operation {
            $(#[doc = concat!("See [`Command::", stringify!($variant), "`].")] $variant($variant),)*
        }

        wire_enum!(Operation = operation::Kind { $($variant),* });

        impl From<Operation> for Command {
            fn from(operation: Operation) -> Self {
                match operation {
                    $(Operation::$variant(body) => Self::$variant(body),)*
                }
            }
        }

        impl Operation {
            /// See [`Command::check`].
            pub fn check(&self) -> Result<(), Rejection> {
                match self {
                    $(Self::$variant(body) => super::Body::check(body),)*
                }
            }

            /// Returns the lowest feature level that supports the fields that are set.
            pub(super) fn since(&self) -> FeatureLevel {
                match self {
                    $(Self::$variant(body) => super::Body::since(body),)*
                }
            }

            fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
                match self {
                    $(Self::$variant(body) => body.decide(context),)*
                }
            }
        }
    };
}

operations!(
    CreateTopic,
    DeleteTopic,
    CreatePartitions,
    UpdatePartition,
    UpdateLeader,
    AlterReassignment,
    AlterConfigs,
    OverrideConfigs
);

/// Validates a list of operations. `field` is the name of the list in the request.
pub(super) fn check_all(field: &str, operations: &[Operation]) -> Result<(), Rejection> {
    if operations.len() > OPERATIONS_MAX {
        let rule = format!("at most {OPERATIONS_MAX} operations are allowed");
        return Err(Rejection::new(
            RejectionCode::InvalidRequest,
            field,
            operations.len(),
            &rule,
        ));
    }
    operations
        .iter()
        .enumerate()
        .try_for_each(|(position, operation)| {
            operation
                .check()
                .map_err(|rejection| rejection.within(&format!("{field}[{position}]")))
        })
}

/// Evaluates operations in order on a copy of the image, so that each one sees the changes made by
/// earlier ones.
pub(super) struct Sequence<'a> {
    context: Context<'a>,
    image: Image,
    changes: Vec<Change>,
    partitions: usize,
    replicas: usize,
}

impl<'a> Sequence<'a> {
    pub(super) fn new(context: &Context<'a>) -> Self {
        Self {
            context: *context,
            image: context.image.clone(),
            changes: Vec::new(),
            partitions: 0,
            replicas: 0,
        }
    }

    /// Evaluates the next operation and returns its outcome.
    ///
    /// # Errors
    /// Fails if the operations together exceed the per-command partition or replica limit. These
    /// limits bound the work per entry and the size of the response.
    pub(super) fn run(&mut self, operation: &Operation) -> Result<Outcome, Rejection> {
        // Vary the seed, or the first partition of every topic would land on the same broker.
        self.context.seed = self.context.seed.wrapping_add(1);
        let context = Context {
            image: &self.image,
            ..self.context
        };
        let decision = match operation.decide(&context) {
            Ok(decision) => decision,
            Err(rejection) => return Ok(Err(rejection)),
        };
        self.partitions += visited(&self.image, operation, &decision);
        self.count(&decision)?;
        // An operation that exceeds the budget was still evaluated, so it counts towards the limits
        // above.
        let is_exempt = matches!(operation, Operation::AlterConfigs(alter) if alter.only_affects_elections())
            || matches!(operation, Operation::OverrideConfigs(_));
        let state_budget = self.context.state_budget.filter(|_| !is_exempt);
        if let Err(rejection) = budget::check(&self.image, &decision.changes, state_budget) {
            return Ok(Err(rejection));
        }
        self.image.update(&decision.changes)?;
        for change in decision.changes {
            self.keep(change);
        }
        Ok(Ok(decision.reply))
    }

    /// Records a change. Repeated writes of the same topic are coalesced, because configs can make
    /// topic rows large.
    fn keep(&mut self, change: Change) {
        if let Change::PutTopic(new) = &change {
            let last = self.changes.iter_mut().rfind(|earlier| match earlier {
                Change::PutTopic(row) => row.id == new.id,
                Change::DeleteTopic(id) => *id == new.id,
                _ => false,
            });
            if let Some(last @ Change::PutTopic(_)) = last {
                *last = change;
                return;
            }
        }
        self.changes.push(change);
    }

    /// Returns the combined decision for the entry.
    pub(super) fn finish(self, reply: Reply) -> Decision {
        Decision::new(reply, self.changes)
    }

    fn count(&mut self, decision: &Decision) -> Result<(), Rejection> {
        for partition in partitions_of(decision) {
            self.partitions += 1;
            self.replicas += partition.replicas.len();
        }
        if self.partitions <= PARTITIONS_PER_COMMAND_MAX as usize
            && self.replicas <= REPLICAS_PER_COMMAND_MAX as usize
        {
            return Ok(());
        }
        let value = format!(
            "at least {} partitions and {} replicas",
            self.partitions, self.replicas
        );
        let rule = format!(
            "a request can affect at most {PARTITIONS_PER_COMMAND_MAX} partitions and \
             {REPLICAS_PER_COMMAND_MAX} replicas"
        );
        Err(Rejection::new(
            RejectionCode::InvalidPartitions,
            "body",
            value,
            &rule,
        ))
    }
}

/// Returns the number of partitions that an operation deletes or inspects without writing them.
fn visited(image: &Image, operation: &Operation, decision: &Decision) -> usize {
    match operation {
        Operation::DeleteTopic(delete) => {
            let topic = image.topic(&delete.topic);
            let all = topic.map_or(0, |topic| topic.partition_count as usize);
            all.saturating_sub(partitions_of(decision).len())
        }
        Operation::AlterConfigs(alter) if !decision.changes.is_empty() => {
            alter.affected_partitions(image).len()
        }
        Operation::OverrideConfigs(write) if !decision.changes.is_empty() => {
            write.alter().affected_partitions(image).len()
        }
        _ => 0,
    }
}

/// Returns the partitions that a decision writes or includes in its reply.
fn partitions_of(decision: &Decision) -> Vec<&Partition> {
    if let Some(partition) = decision.reply.partition() {
        return vec![partition];
    }
    let written = decision.changes.iter().filter_map(|change| match change {
        Change::PutPartition(row) => Some(&**row),
        _ => None,
    });
    written.collect()
}

impl Wire for Vec<Operation> {
    type Message = Vec<message::Operation>;

    fn to_message(&self) -> Self::Message {
        let kinds = self.iter().map(|operation| Some(operation.to_message()));
        kinds.map(|kind| message::Operation { kind }).collect()
    }

    fn from_message(message: Self::Message) -> Result<Self, DecodeError> {
        let read =
            |item: message::Operation| Operation::from_message(known("an operation", item.kind)?);
        message.into_iter().map(read).collect()
    }
}
