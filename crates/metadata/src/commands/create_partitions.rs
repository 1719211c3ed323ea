//! `CREATE_PARTITIONS` adds partitions to a topic. The partition count can never decrease.

use std::sync::Arc;

use super::body::Body;
use super::create_topic::{TopicLayout, check_assigned, check_size, lay_out, new_partition};
use super::decision::{Context, Decision, count};
use crate::rows::changes::Change;
use crate::rows::ids::{BrokerId, PartitionId};
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::reply::{Reply, TopicCreated};
use crate::rows::topic::{Topic, TopicRef};
use crate::rows::wire::wire_struct;
use crate::rules::policies::Policies;
#[cfg(test)]
use crate::tests::{fixtures, generators};

/// A request to increase a topic's partition count.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreatePartitions {
    pub topic: TopicRef,
    /// The total number of partitions, including existing ones.
    pub count: u32,
    /// The replicas of each new partition, or `None` for automatic placement.
    pub assigned: Option<Vec<Vec<BrokerId>>>,
}

impl Body for CreatePartitions {
    fn check(&self) -> Result<(), Rejection> {
        self.assigned.as_deref().map_or(Ok(()), check_assigned)
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let body = Self {
            topic: fixtures::by_name("orders"),
            count: 2,
            assigned: Some(vec![fixtures::brokers(&[2, 0])]),
        };
        let reply = Reply::PartitionsCreated(TopicCreated {
            topic_id: fixtures::topic_id("orders"),
            name: fixtures::topic_name("orders"),
            partition_count: 2,
            replication_factor: 2,
        });
        Some((body, reply))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        Some(Self {
            topic: generators::topic(rng),
            count: rng.scaled(7),
            assigned: rng.once_in(3).then(|| vec![generators::brokers(rng)]),
        })
    }
}

impl CreatePartitions {
    /// Gives the new partitions the same replication factor as partition 0, as Kafka does.
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let topic = context.topic(&self.topic)?;
        let factor = count(context.partition(topic, PartitionId(0))?.target().len());
        let layout = self.layout(topic, factor)?;
        Policies::of(context.image)
            .matching(&topic.name)
            .check_growth(self.count)?;
        let replicas = lay_out(context, &layout)?;
        let grown = Topic {
            partition_count: self.count,
            ..Topic::clone(topic)
        };
        let mut changes = vec![Change::PutTopic(Arc::new(grown))];
        for (number, replicas) in (topic.partition_count..self.count).zip(replicas) {
            let row = new_partition(context.image, topic, PartitionId(number), replicas)?;
            changes.push(Change::PutPartition(Arc::new(row)));
        }
        let reply = Reply::PartitionsCreated(TopicCreated {
            topic_id: topic.id,
            name: topic.name.clone(),
            partition_count: self.count,
            replication_factor: factor,
        });
        Ok(Decision::new(reply, changes))
    }

    fn layout(&self, topic: &Topic, replication_factor: u32) -> Result<TopicLayout, Rejection> {
        let has = topic.partition_count;
        let partitions = self.count.saturating_sub(has);
        if partitions == 0 {
            let rule = format!("must be greater than the current partition count ({has})");
            return Err(Rejection::new(
                RejectionCode::InvalidPartitions,
                "count",
                self.count,
                &rule,
            ));
        }
        check_size(["count"; 2], partitions, replication_factor).map_err(|rejection| {
            let rule = "a request can add at most 10000 partitions and 100000 replicas";
            Rejection::new(rejection.code, "count", self.count, rule)
        })?;
        let Some(assigned) = &self.assigned else {
            return Ok(TopicLayout::Automatic {
                partitions,
                replication_factor,
            });
        };
        let given = (
            count(assigned.len()),
            count(assigned.first().map_or(0, Vec::len)),
        );
        if given != (partitions, replication_factor) {
            let value = format!("{} replica lists of {} brokers", given.0, given.1);
            let rule =
                format!("expected {partitions} replica lists of {replication_factor} brokers each");
            return Err(Rejection::new(
                RejectionCode::InvalidReplicaAssignment,
                "assignments",
                value,
                &rule,
            ));
        }
        Ok(TopicLayout::Assigned(assigned.clone()))
    }
}

wire_struct! { CreatePartitions = CreatePartitions { topic, count, assigned } }
