//! Validates and adds an imported topic and its partitions.

use std::sync::Arc;

use super::{Builder, invalid};
use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::config::{REMOTE_STORAGE, TopicConfigs};
use crate::rows::directories::Directories;
use crate::rows::ids::{BrokerId, PARTITION_EPOCH_GAP, TopicId};
use crate::rows::kafka::METADATA_TOPIC;
use crate::rows::names::TopicName;
use crate::rows::partition::Partition;
use crate::rows::rejection::Rejection;
use crate::rows::topic::Topic;
use crate::rules::config::conflicts;
use crate::rules::{directories, eligibility};

/// The highest epoch that still fits in Kafka's 31 bits after a restore has raised it, with as
/// much room again for later changes.
const EPOCH_MAX: u32 = i32::MAX.cast_unsigned() - 2 * PARTITION_EPOCH_GAP;

impl Builder {
    /// Adds a topic. `partitions` must be numbered from 0, in order. They are consumed one at a
    /// time, so that the caller can release its own copy meanwhile.
    pub fn add_topic(
        &mut self,
        id: TopicId,
        name: &str,
        configs: &[(String, String)],
        partitions: impl ExactSizeIterator<Item = Partition>,
    ) -> Result<(), Rejection> {
        let partition_count = u32::try_from(partitions.len()).unwrap_or(u32::MAX);
        let mut partitions = partitions.peekable();
        let Some(factor) = partitions.peek().map(|first| first.target().len()) else {
            return Err(invalid("partitions", 0, "a topic needs at least one"));
        };
        let mut pairs = Vec::new();
        for (name, value) in configs {
            pairs.push((name.clone(), self.admit(None, name, value)?));
        }
        let topic = Topic {
            id,
            name: TopicName::parse(name)?,
            partition_count,
            replication_factor: u32::try_from(factor).unwrap_or(u32::MAX),
            created_at: self.time,
            created_index: self.index,
            deletion: None,
            configs: TopicConfigs::from_stored(pairs),
        };
        check_topic(&self.image, &topic)?;
        if !self.is_rebuild {
            let given: Vec<&str> = topic.configs.iter().map(|(name, _)| name).collect();
            // KRaft has checked a tiered topic against the defaults in its file, which are unknown.
            conflicts::check_topic(&given, |name| {
                (self.image.topic_setting(&topic, name)).filter(|_| name != REMOTE_STORAGE)
            })?;
        }
        self.image.update(&[Change::PutTopic(Arc::new(topic))])?;
        for (number, mut row) in (0..).zip(partitions) {
            row.leader_epoch.0 = row.leader_epoch.0.saturating_add(self.epoch_gap);
            row.partition_epoch.0 = row.partition_epoch.0.saturating_add(self.epoch_gap);
            let broken = if row.topic_id == id && row.partition_id.0 == number {
                broken_rule(&row)
            } else {
                Some("it is missing")
            };
            if let Some(rule) = broken {
                let undo = [Change::DeletePartitions(id), Change::DeleteTopic(id)];
                self.image.update(&undo)?;
                return Err(invalid("partition", number, rule));
            }
            let row = Arc::new(normalised(&self.image, row));
            self.image.put_partition(&row);
        }
        Ok(())
    }
}

fn check_topic(image: &Image, topic: &Topic) -> Result<(), Rejection> {
    let (id, name) = (topic.id, &topic.name);
    if id.0.as_u128() <= 1 || image.topic_by_id(id).is_some() {
        return Err(invalid("topicId", id, "the ID is reserved or in use"));
    }
    if name.as_str() == METADATA_TOPIC {
        return Err(invalid("topicName", name, "the name is reserved"));
    }
    if let Some(other) = image.colliding_topic(name) {
        let rule = format!(
            "collides with topic '{}', because '.' and '_' are treated as the same",
            other.name
        );
        return Err(invalid("topicName", name, &rule));
    }
    Ok(())
}

/// Returns the first invariant of [`Partition`] that the row breaks.
fn broken_rule(row: &Partition) -> Option<&'static str> {
    let are_replicas =
        |list: &[BrokerId]| is_unique(list) && list.iter().all(|id| row.is_replica(*id));
    let is_assignment = |list: &[BrokerId]| !list.is_empty() && are_replicas(list);
    let moving = row.reassignment.as_deref();
    // The length limit keeps the quadratic checks fast. It is that of Kafka's replication factor.
    if row.replicas.len() > 32_767 || !is_assignment(&row.replicas) {
        Some("it must have 1 to 32767 different replicas")
    } else if !are_replicas(&row.isr) || !are_replicas(row.eligible_replicas()) {
        Some("its ISR and eligible replicas must be among its replicas")
    } else if row.leader.is_some_and(|leader| !row.is_in_sync(leader)) {
        Some("its leader must be in its ISR")
    } else if moving.is_some_and(|it| !is_assignment(&it.original) || !is_assignment(&it.target)) {
        Some("its reassignment must start and end with some of its replicas")
    } else if !row.directories.is_empty() && row.directories.iter().count() != row.replicas.len() {
        Some("it must have one log directory for each replica")
    } else if row.leader_epoch.0.max(row.partition_epoch.0) > EPOCH_MAX {
        Some("its epochs are too high to be raised by a restore")
    } else {
        None
    }
}

fn is_unique(list: &[BrokerId]) -> bool {
    let mut positions = list.iter().enumerate();
    positions.all(|(position, id)| !list[..position].contains(id))
}

/// Returns the representation that `apply` would have produced for the same state.
fn normalised(image: &Image, mut row: Partition) -> Partition {
    let replicas = &row.replicas;
    row.isr
        .sort_by_key(|member| replicas.iter().position(|id| id == member));
    row.eligible = eligibility::narrow(image, &row);
    let is_on_kafka = |id: &BrokerId| {
        let broker = image.broker(*id);
        broker.is_some_and(|broker| directories::online(broker).is_some())
    };
    if row.directories.iter().all(|directory| directory.is_none())
        && !row.replicas.iter().any(is_on_kafka)
    {
        row.directories = Directories::default();
    }
    row
}
