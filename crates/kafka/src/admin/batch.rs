//! Packs the items of a request into as few log entries as the limits of a batch allow.

use dmq_metadata::{
    Batch, BrokerId, Command, ConfigResource, Image, MIN_INSYNC_REPLICAS, OPERATIONS_MAX,
    Operation, PARTITIONS_PER_COMMAND_MAX, PartitionId, TopicLayout, TopicRef,
};

use crate::context::Context;
use crate::failure::{Failure, Outcome, item_outcomes};
use crate::plan::Plan;
use crate::quota::{self, Mode};

/// The state machine's limits for a batch.
const PARTITIONS_MAX: usize = PARTITIONS_PER_COMMAND_MAX as usize;
const REPLICAS_MAX: usize = 10 * PARTITIONS_MAX;
/// Half of the limit for a log entry, because sizes are estimates.
pub(super) const BYTES_MAX: usize = 512 << 10;
/// An upper bound on the encoded size of an operation without its lists.
const OPERATION_BYTES: usize = 320;
/// An upper bound on the encoded size of one broker ID, or of the framing of one config.
const ITEM_BYTES: usize = 12;

/// An item of a request: what identifies it in the response, and what to execute.
pub(super) type Item<K> = (K, Result<Operation, Failure>);

/// Plans the valid items, and passes one outcome per item to `respond`, in the same order.
pub(super) fn plan<K: Send + 'static, R: 'static>(
    image: &Image,
    items: Vec<Item<K>>,
    respond: impl FnOnce(&Context<'_>, Vec<(K, Outcome)>) -> R + Send + 'static,
) -> Plan<R> {
    let (mut keys, mut operations) = (Vec::new(), Vec::new());
    for (key, item) in items {
        // One invalid operation would fail its whole batch.
        match item.and_then(checked) {
            Ok(operation) => {
                operations.push(operation);
                keys.push((key, None));
            }
            Err(failure) => keys.push((key, Some(failure))),
        }
    }
    let groups = group(image, operations);
    let sizes: Vec<usize> = groups.iter().map(Vec::len).collect();
    let commands = groups.into_iter().map(command).collect();
    Plan::new(commands, move |context, outcomes| {
        let split = |(outcome, size): (Outcome, usize)| match size {
            1 => vec![outcome],
            _ => item_outcomes(outcome, size),
        };
        let mut outcomes = outcomes.into_iter().zip(sizes).flat_map(split);
        let outcome = |(key, failure): (K, Option<Failure>)| {
            let outcome = failure.map(Err).or_else(|| outcomes.next());
            let missing = || Err(Failure::unexpected_reply());
            (key, outcome.unwrap_or_else(missing))
        };
        respond(context, keys.into_iter().map(outcome).collect())
    })
}

/// Like [`plan`], for items that count towards the client's mutation quota. `with_throttle` sets
/// the response's throttle time.
pub(super) fn plan_charged<K: Send + 'static, R: 'static>(
    context: &Context<'_>,
    mode: Mode,
    mut items: Vec<Item<K>>,
    with_throttle: fn(R, i32) -> R,
    respond: impl FnOnce(&Context<'_>, Vec<(K, Outcome)>) -> R + Send + 'static,
) -> Plan<R> {
    let (image, operations) = (context.image, items.iter_mut().map(|(_, item)| item));
    let throttle = context.meter.map(|it| it.charge(image, mode, operations));
    let throttle = throttle.unwrap_or_default();
    let plan = plan(image, items, respond);
    Plan { throttle, ..plan }.map(move |response| with_throttle(response, quota::millis(throttle)))
}

/// Runs the validation that does not depend on the image.
pub(super) fn checked(operation: Operation) -> Result<Operation, Failure> {
    operation.check()?;
    Ok(operation)
}

/// A single operation is not wrapped, so that it can exceed the limits of a batch. Deleting a large
/// topic depends on this.
fn command(operations: Vec<Operation>) -> Command {
    match <[Operation; 1]>::try_from(operations) {
        Ok([operation]) => operation.into(),
        Err(operations) => Command::Batch(Batch { operations }),
    }
}

fn group(image: &Image, operations: Vec<Operation>) -> Vec<Vec<Operation>> {
    let mut groups: Vec<Vec<Operation>> = Vec::new();
    let mut used = Cost::default();
    for operation in operations {
        let cost = Cost::of(image, &operation);
        used = used.plus(cost);
        match groups.last_mut() {
            Some(last) if last.len() < OPERATIONS_MAX && used.fits() => last.push(operation),
            _ => {
                groups.push(vec![operation]);
                used = cost;
            }
        }
    }
    groups
}

/// An upper bound on what operations count towards the limits of a batch.
#[derive(Clone, Copy, Default)]
struct Cost {
    partitions: usize,
    replicas: usize,
    bytes: usize,
}

impl Cost {
    fn of(image: &Image, operation: &Operation) -> Self {
        match operation {
            Operation::CreateTopic(create) => {
                let layout = match &create.layout {
                    TopicLayout::Assigned(assigned) => Self::assigned(assigned),
                    TopicLayout::Automatic {
                        partitions,
                        replication_factor,
                    } => Self::rows(*partitions as usize, *replication_factor as usize),
                };
                layout.with_configs(create.configs.iter())
            }
            Operation::CreatePartitions(create) => {
                let (existing, factor) = shape(image, &create.topic);
                let placed = Self::rows((create.count as usize).saturating_sub(existing), factor);
                create.assigned.as_deref().map_or(placed, Self::assigned)
            }
            Operation::DeleteTopic(delete) => Self::rows(shape(image, &delete.topic).0, 0),
            Operation::UpdatePartition(update) => {
                Self::row(image, &update.topic, update.partition_id)
            }
            Operation::UpdateLeader(update) => Self::row(image, &update.topic, update.partition_id),
            Operation::AlterReassignment(alter) => {
                let mut cost = Self::row(image, &alter.topic, alter.partition_id);
                cost.replicas += alter.target.len();
                cost.bytes += alter.target.len() * ITEM_BYTES;
                cost
            }
            Operation::OverrideConfigs(it) => Self::of(image, &Operation::AlterConfigs(it.alter())),
            Operation::AlterConfigs(alter) => {
                // A new minimum ISR reads and may rewrite every partition that it applies to.
                let edits = alter.edits.iter();
                let sets_min_isr = edits.clone().any(|edit| edit.name == MIN_INSYNC_REPLICAS);
                let (partitions, factor) = match &alter.resource {
                    _ if !sets_min_isr => (0, 0),
                    ConfigResource::Topic(topic) => shape(image, topic),
                    ConfigResource::Scope(_) => (PARTITIONS_MAX, 0),
                };
                let configs = edits.map(|edit| (edit.name.as_str(), edit.value.as_str()));
                Self::rows(2 * partitions, factor).with_configs(configs)
            }
        }
    }

    fn rows(partitions: usize, factor: usize) -> Self {
        Self {
            partitions,
            replicas: partitions.saturating_mul(factor),
            bytes: OPERATION_BYTES,
        }
    }

    fn row(image: &Image, topic: &TopicRef, partition: PartitionId) -> Self {
        let topic = image.topic(topic);
        let row = topic.and_then(|topic| image.partition(topic.id, partition));
        Self::rows(1, row.map_or(0, |row| row.replicas.len()))
    }

    fn assigned(assigned: &[Vec<BrokerId>]) -> Self {
        let mut cost = Self::rows(assigned.len(), assigned.first().map_or(0, Vec::len));
        cost.bytes += cost.replicas * ITEM_BYTES;
        cost
    }

    fn with_configs<N: AsRef<str>, V: AsRef<str>>(
        mut self,
        configs: impl Iterator<Item = (N, V)>,
    ) -> Self {
        for (name, value) in configs {
            self.bytes += name.as_ref().len() + value.as_ref().len() + ITEM_BYTES;
        }
        self
    }

    fn plus(self, other: Self) -> Self {
        Self {
            partitions: self.partitions.saturating_add(other.partitions),
            replicas: self.replicas.saturating_add(other.replicas),
            bytes: self.bytes.saturating_add(other.bytes),
        }
    }

    fn fits(self) -> bool {
        self.partitions <= PARTITIONS_MAX
            && self.replicas <= REPLICAS_MAX
            && self.bytes <= BYTES_MAX
    }
}

/// Returns a topic's partition count and replication factor, or zeros if it does not exist.
fn shape(image: &Image, topic: &TopicRef) -> (usize, usize) {
    image.topic(topic).map_or((0, 0), |topic| {
        let factor = topic.replication_factor;
        (topic.partition_count as usize, factor as usize)
    })
}
