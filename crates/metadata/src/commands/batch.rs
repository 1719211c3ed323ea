//! `BATCH` runs several operations in one entry. A rejected operation does not affect the others.

use super::body::Body;
use super::decision::{Context, Decision};
use super::operation::{Operation, Sequence, check_all};
use crate::rows::ids::FeatureLevel;
use crate::rows::rejection::Rejection;
use crate::rows::reply::{BatchDone, Reply};
use crate::rows::wire::wire_struct;
#[cfg(test)]
use crate::tests::{fixtures, generators};

/// The maximum length in bytes of an operation's rejection message. The batch's idempotency record
/// must fit in a single snapshot record.
const MESSAGE_LENGTH_MAX: usize = 1_000;

/// A list of operations that run in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    /// At most [`super::OPERATIONS_MAX`].
    pub operations: Vec<Operation>,
}

impl Body for Batch {
    fn since(&self) -> FeatureLevel {
        let levels = self.operations.iter().map(Operation::since);
        levels.max().unwrap_or(FeatureLevel::ZERO)
    }

    fn check(&self) -> Result<(), Rejection> {
        check_all("operations", &self.operations)
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let mut cluster = fixtures::Cluster::with_brokers(3);
        let operations = fixtures::every_operation();
        let mut reply = cluster.expect(crate::commands::Command::Batch(Self {
            operations: operations.clone(),
        }));
        if let Reply::BatchDone(done) = &mut reply {
            // Use a placeholder, because rejection messages may change between versions.
            for rejection in done
                .outcomes
                .iter_mut()
                .filter_map(|outcome| outcome.as_mut().err())
            {
                rejection.message = "why".to_owned();
            }
        }
        Some((Self { operations }, reply))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        Some(Self {
            operations: generators::operations(rng),
        })
    }
}

impl Batch {
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let mut sequence = Sequence::new(context);
        let run = |operation| Ok(sequence.run(operation)?.map_err(shortened));
        let outcomes = self
            .operations
            .iter()
            .map(run)
            .collect::<Result<_, Rejection>>()?;
        Ok(sequence.finish(Reply::BatchDone(BatchDone { outcomes })))
    }
}

fn shortened(mut rejection: Rejection) -> Rejection {
    let end = rejection.message.floor_char_boundary(MESSAGE_LENGTH_MAX);
    rejection.message.truncate(end);
    rejection
}

wire_struct! { Batch = Batch { operations } }
