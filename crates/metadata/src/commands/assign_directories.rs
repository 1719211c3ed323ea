//! `ASSIGN_DIRECTORIES` records the log directories in which a broker keeps its replicas. It
//! follows Kafka's `AssignReplicasToDirs` (KIP-858).

use std::sync::Arc;

use super::body::Body;
use super::decision::{Context, Decision, repeated};
use crate::rows::changes::Change;
use crate::rows::directories::assigned;
use crate::rows::ids::{BrokerEpoch, BrokerId, DirectoryId, PartitionId, TopicId};
use crate::rows::partition::Partition;
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::reply::{BatchDone, Reply};
use crate::rows::topic::TopicRef;
use crate::rows::wire::{wire_list, wire_struct};
use crate::rules::{directories, election};
#[cfg(test)]
use crate::tests::{fixtures, generators};

/// The maximum number of assignments in one command.
pub const ASSIGNMENTS_MAX: usize = 1_000;

/// A broker's report of where its replicas are stored. A fenced broker may send it too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssignDirectories {
    pub broker_id: BrokerId,
    pub epoch: BrokerEpoch,
    /// At most [`ASSIGNMENTS_MAX`], and at most one for each partition.
    pub assignments: Vec<DirectoryAssignment>,
}

/// The directory of one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DirectoryAssignment {
    pub topic_id: TopicId,
    pub partition_id: PartitionId,
    /// It may be offline, because a directory can fail before its replicas are assigned.
    pub directory: DirectoryId,
}

impl Body for AssignDirectories {
    fn check(&self) -> Result<(), Rejection> {
        let (code, length) = (RejectionCode::InvalidRequest, self.assignments.len());
        if length > ASSIGNMENTS_MAX {
            let rule = format!("at most {ASSIGNMENTS_MAX} assignments are allowed");
            return Err(Rejection::new(code, "assignments", length, &rule));
        }
        let all = self.assignments.iter();
        let twice = repeated(all.map(|one| (one.topic_id, one.partition_id)));
        twice.map_or(Ok(()), |(topic, partition)| {
            let rule = "the partition is listed more than once";
            let value = format!("{topic}:{partition}");
            Err(Rejection::new(code, "assignments", value, rule))
        })
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let body = Self {
            broker_id: BrokerId(1),
            epoch: BrokerEpoch(2),
            assignments: vec![DirectoryAssignment {
                topic_id: fixtures::topic_id("orders"),
                partition_id: PartitionId(3),
                directory: DirectoryId::from_u128(400),
            }],
        };
        let outcomes = vec![Ok(Reply::KafkaUpdated(1))];
        Some((body, Reply::BatchDone(BatchDone { outcomes })))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        Some(Self {
            broker_id: BrokerId(rng.scaled(6)),
            epoch: BrokerEpoch(rng.scaled(20).into()),
            assignments: vec![DirectoryAssignment {
                topic_id: fixtures::topic_id(generators::one_of(rng, &["a", "b.c"])),
                partition_id: PartitionId(rng.scaled(2)),
                directory: DirectoryId::from_u128(generators::one_of(rng, &[1, 100, 101])),
            }],
        })
    }
}

impl AssignDirectories {
    /// Each assignment succeeds or fails on its own, and replies with the number of rows it
    /// changed.
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let broker = context.broker(self.broker_id, self.epoch)?;
        if directories::online(broker).is_none() {
            let (code, rule) = (
                RejectionCode::InvalidRequest,
                "the broker did not register any log directories",
            );
            return Err(Rejection::new(code, "brokerId", self.broker_id, rule));
        }
        let (mut outcomes, mut changes) = (Vec::new(), Vec::new());
        for assignment in &self.assignments {
            outcomes.push(self.assign(context, assignment).map(|revised| {
                let changed = u32::from(revised.is_some());
                changes.extend(revised.map(Change::PutPartition));
                Reply::KafkaUpdated(changed)
            }));
        }
        let reply = Reply::BatchDone(BatchDone { outcomes });
        Ok(Decision::new(reply, changes))
    }

    /// Returns the revised partition, or `None` if the replica is already in that directory.
    fn assign(
        &self,
        context: &Context<'_>,
        assignment: &DirectoryAssignment,
    ) -> Result<Option<Arc<Partition>>, Rejection> {
        let (image, broker) = (context.image, self.broker_id);
        let topic = context.stored_topic(&TopicRef::Id(assignment.topic_id))?;
        let old = context.partition(topic, assignment.partition_id)?;
        if !old.is_replica(broker) {
            let code = RejectionCode::InvalidReplicaAssignment;
            let rule = "the broker is not a replica of the partition";
            return Err(Rejection::new(code, "brokerId", broker, rule));
        }
        let directory = assigned(assignment.directory);
        if directory == old.directory_of(broker) {
            return Ok(None);
        }
        Ok(election::after_assignment(image, old, broker, directory))
    }
}

wire_struct! { AssignDirectories = AssignDirectories { broker_id, epoch, assignments } }
wire_struct! { DirectoryAssignment = DirectoryAssignment { topic_id, partition_id, directory } }
wire_list!(DirectoryAssignment);
