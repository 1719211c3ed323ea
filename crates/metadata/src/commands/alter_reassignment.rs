//! `ALTER_REASSIGNMENT` starts, changes or cancels a partition reassignment (KIP-455).

use std::sync::Arc;

use super::body::Body;
use super::decision::{Context, Decision, count, repeated};
use super::set_cordon::check_not_cordoned;
use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::ids::{BrokerId, FeatureLevel, PartitionId};
use crate::rows::partition::Partition;
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::reply::Reply;
use crate::rows::topic::{Topic, TopicRef};
use crate::rows::wire::wire_struct;
use crate::rules::election::successor;
use crate::rules::longest_log;
use crate::rules::policies::Policies;
use crate::rules::reassignment::{completed, needs_confirmation, on_replicas, pending};
#[cfg(test)]
use crate::tests::{fixtures, generators};

/// A request to reassign one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlterReassignment {
    pub topic: TopicRef,
    pub partition_id: PartitionId,
    /// The target replicas, with the preferred leader first. An empty list cancels the
    /// reassignment.
    pub target: Vec<BrokerId>,
}

impl Body for AlterReassignment {
    fn check(&self) -> Result<(), Rejection> {
        let twice = repeated(self.target.iter().copied());
        twice.map_or(Ok(()), |broker| {
            Err(invalid(broker, "the broker is listed more than once"))
        })
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let body = fixtures::reassignment("orders", 0, &[3, 2]);
        let mut cluster = fixtures::Cluster::with_brokers(3);
        cluster.expect(fixtures::assigned("orders", &[&[1, 2]]));
        Some((
            body.clone(),
            cluster.expect(crate::commands::Command::AlterReassignment(body)),
        ))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        Some(Self {
            topic: generators::topic(rng),
            partition_id: PartitionId(rng.scaled(2)),
            target: generators::brokers(rng),
        })
    }
}

impl AlterReassignment {
    /// Returns what the partition `old` would become, without an entry.
    pub fn preview(&self, image: &Image, old: &Partition) -> Result<Partition, Rejection> {
        self.check()?;
        let row = self.started(image, old)?;
        Ok(completed(image, &row).unwrap_or(row))
    }

    /// If a reassignment is already in progress, replaces its target but keeps its original
    /// replicas.
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let topic = context.topic(&self.topic)?;
        let old = context.partition(topic, self.partition_id)?;
        let row = self.started(context.image, old)?;
        let resized = resized(topic, &row);
        let revised = successor(context.image, old, row);
        let mut decision = Decision::for_partition(old, revised, Reply::PartitionReassigned);
        decision.changes.extend(resized);
        Ok(decision)
    }

    fn started(&self, image: &Image, old: &Partition) -> Result<Partition, Rejection> {
        let target = self.target(image, old, old.original())?;
        let row = moving(image, old, old.original(), target);
        if row.isr.is_empty() && !old.isr.is_empty() {
            let rule = "the reassignment would remove every in-sync replica";
            return Err(invalid(format!("{:?}", numbers(&row.replicas)), rule));
        }
        Ok(row)
    }

    fn target<'a>(
        &'a self,
        image: &Image,
        old: &Partition,
        original: &'a [BrokerId],
    ) -> Result<&'a [BrokerId], Rejection> {
        if self.target.is_empty() && old.reassignment.is_none() {
            let (code, rule) = (
                RejectionCode::NoReassignmentInProgress,
                "the partition has no reassignment in progress",
            );
            return Err(Rejection::new(code, "partitionId", self.partition_id, rule));
        }
        if self.target.is_empty() {
            return Ok(original);
        }
        if let Some(broker) = self.target.iter().find(|id| image.broker(**id).is_none()) {
            return Err(invalid(broker, "the broker is not registered"));
        }
        let added = self.target.iter().filter(|id| !old.is_replica(**id));
        check_not_cordoned(image, "replicas", added)?;
        let needed = image.min_insync_replicas(old.topic_id);
        if self.target.len() < original.len().min(needed as usize) {
            let rule =
                format!("writes with acks=all would fail, because min.insync.replicas is {needed}");
            return Err(invalid(format!("{:?}", numbers(&self.target)), &rule));
        }
        if let Some(topic) = image
            .topic_by_id(old.topic_id)
            .filter(|_| self.target.len() < original.len())
        {
            Policies::of(image)
                .matching(&topic.name)
                .check_replicas(self.target.len())?;
        }
        Ok(&self.target)
    }
}

/// Returns the partition with the reassignment in progress. Merely reordering the replicas takes
/// effect immediately.
fn moving(image: &Image, old: &Partition, original: &[BrokerId], target: &[BrokerId]) -> Partition {
    let keeps_all = needs_confirmation(image, old)
        || (image.feature_level() >= FeatureLevel::UNCOMPARED_REPLICAS
            && may_need_comparison(image, old));
    // A replica added for an earlier target may be one of the few complete copies, so keep it until
    // the reassignment completes.
    let is_needed = |id: &&BrokerId| {
        image.feature_level() >= FeatureLevel::DATA_PROTECTION
            && !original.contains(id)
            && (keeps_all
                || old.has_committed_records(**id)
                || old.last_known_leader() == Some(**id))
    };
    let others = original.iter().chain(old.replicas.iter().filter(is_needed));
    let mut replicas = target.to_vec();
    replicas.extend(others.filter(|id| !target.contains(id)));
    Partition {
        reassignment: pending(original, target, &replicas),
        ..on_replicas(image, old, replicas)
    }
}

/// Whether the election of an offline partition may depend on the log of any replica. An eligible
/// replica does not rule that out, because its crash shows only when it registers again.
fn may_need_comparison(image: &Image, partition: &Partition) -> bool {
    partition.leader.is_none() && longest_log::applies(image, partition)
}

/// Updates the topic's replication factor, which follows partition 0 as in Kafka.
pub(super) fn resized(topic: &Topic, partition: &Partition) -> Option<Change> {
    let replication_factor = count(partition.target().len());
    let is_new =
        partition.partition_id == PartitionId(0) && replication_factor != topic.replication_factor;
    is_new.then(|| {
        Change::PutTopic(Arc::new(Topic {
            replication_factor,
            ..topic.clone()
        }))
    })
}

fn numbers(brokers: &[BrokerId]) -> Vec<u32> {
    brokers.iter().map(|broker| broker.0).collect()
}

fn invalid(value: impl std::fmt::Display, rule: &str) -> Rejection {
    Rejection::new(
        RejectionCode::InvalidReplicaAssignment,
        "replicas",
        value,
        rule,
    )
}

wire_struct! { AlterReassignment = AlterReassignment { topic, partition_id, target } }
