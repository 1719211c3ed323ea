//! Packs changes to ACLs, credentials and quotas into few log entries.

use dmq_metadata::Command;
use kafka_protocol::ResponseError;

use super::batch::BYTES_MAX;
use crate::failure::{Failure, Outcome};
use crate::plan::Plan;

/// Kafka's limit on the records that one request may produce.
pub(super) const RECORDS_MAX: usize = 10_000;
/// An upper bound on the encoded size of a change without its strings.
const FRAMING_BYTES: usize = 64;

/// How to build the commands for one kind of change.
pub(super) struct Packing<T> {
    /// The most changes in one command.
    pub(super) changes_max: usize,
    /// Returns the total length of a change's strings.
    pub(super) bytes: fn(&T) -> usize,
    pub(super) command: fn(Vec<T>) -> Command,
}

/// The result of each change, in order.
pub(super) struct Results(Vec<Result<(), Failure>>);

impl<T: 'static> Packing<T> {
    /// Every change must be valid, because an invalid one would fail its whole command.
    pub(super) fn plan<R: 'static>(
        &self,
        changes: Vec<T>,
        respond: impl FnOnce(&Results) -> R + Send + 'static,
    ) -> Plan<R> {
        let (mut groups, mut used) = (Vec::<Vec<T>>::new(), 0);
        for change in changes {
            let bytes = (self.bytes)(&change) + FRAMING_BYTES;
            used += bytes;
            match groups.last_mut() {
                Some(last) if last.len() < self.changes_max && used <= BYTES_MAX => {
                    last.push(change);
                }
                _ => {
                    groups.push(vec![change]);
                    used = bytes;
                }
            }
        }
        let sizes: Vec<usize> = groups.iter().map(Vec::len).collect();
        let commands = groups.into_iter().map(self.command).collect();
        Plan::new(commands, move |_, outcomes| {
            let repeat = |(outcome, size): (Outcome, usize)| vec![outcome.map(drop); size];
            let results = outcomes.into_iter().zip(sizes).flat_map(repeat);
            respond(&Results(results.collect()))
        })
    }
}

impl Results {
    pub(super) fn at(&self, position: usize) -> Result<(), Failure> {
        let result = self.0.get(position).cloned();
        result.unwrap_or_else(|| Err(Failure::unexpected_reply()))
    }
}

/// Appends a change, and returns its position in the [`Results`].
pub(super) fn push<T>(changes: &mut Vec<T>, change: T) -> usize {
    changes.push(change);
    changes.len() - 1
}

pub(super) fn too_many(what: &str) -> Failure {
    let message = format!("the request changes more than {RECORDS_MAX} {what}; split it");
    Failure::new(ResponseError::PolicyViolation, message)
}
