//! Finds the copies that would leave another partition less protected. The minimum is lowered for
//! the whole topic, which erases the eligible replicas of the partitions that have more replicas.

use std::collections::BTreeMap;

use super::{configured, copies, lowerings, original_count, reject, starting};
use crate::commands::Transaction;
use crate::image::Image;
use crate::rows::ids::{BrokerId, TopicId};
use crate::rows::partition::Partition;
use crate::rows::rejection::Rejection;
use crate::rows::undo::Lowering;

/// Why a move that [`Guard::weakens`] others is skipped.
pub const WEAKENS: &str = "the copy would lower min.insync.replicas for partitions with more \
    replicas, which could then lose acknowledged records; pass --accept-lower-min-isr to accept \
    that risk";

/// Assesses any number of moves on one image.
pub struct Guard<'a> {
    image: &'a Image,
    grown: &'a [TopicId],
    lowerings: BTreeMap<TopicId, Lowering>,
    /// The most replicas that a partition has, and whether a copy is growing another to as many.
    largest: BTreeMap<TopicId, (usize, bool)>,
}

impl<'a> Guard<'a> {
    /// `grown` lists the topics whose larger partitions got their replicas from the same job.
    pub fn new(image: &'a Image, grown: &'a [TopicId]) -> Self {
        Self {
            image,
            grown,
            lowerings: lowerings(image),
            largest: BTreeMap::new(),
        }
    }

    /// Whether the partition needs a lower minimum to stay writable during the move.
    pub fn lowers(&self, partition: &Partition, target: &[BrokerId]) -> bool {
        let (image, id) = (self.image, partition.topic_id);
        copies(partition, target)
            && image.topic_by_id(id).is_some_and(|topic| {
                original_count(partition) < configured(image, topic, self.lowerings.get(&id))
            })
    }

    /// Whether the move would leave another partition less protected than before its job.
    pub fn weakens(&mut self, partition: &Partition, target: &[BrokerId]) -> bool {
        let (image, id) = (self.image, partition.topic_id);
        if !self.lowers(partition, target) || self.grown.contains(&id) {
            return false;
        }
        let (most, is_growing) = *self.largest.entry(id).or_insert_with(|| {
            let sizes =
                || (image.partitions_of(id)).map(|it| (it.original().len(), it.target().len()));
            let most = sizes().map(|(from, _)| from).max().unwrap_or_default();
            (most, sizes().any(|(from, to)| from < most && to == most))
        });
        // An increase that has no job resumes under the lowering that it left in effect.
        let lowering = self.lowerings.get(&id);
        let is_lowered = lowering.is_some_and(|it| it.value <= original_count(partition));
        let resumes = is_lowered && is_growing && target.len() == most;
        most > partition.original().len() && !resumes
    }
}

/// Rejects a client's transaction if one of its moves [weakens](Guard::weakens) other partitions.
/// A move that gains replicas passes, because only the client knows which topics it has grown.
pub fn check_others(image: &Image, transaction: &Transaction) -> Result<(), Rejection> {
    let mut guard = Guard::new(image, &[]);
    for (partition, target) in starting(image, transaction) {
        if target.len() <= partition.original().len()
            && guard.weakens(partition, target)
            && let Some(topic) = image.topic_by_id(partition.topic_id)
        {
            let rule = format!("{WEAKENS}, or set acceptLowerMinIsr=true");
            return Err(reject(topic, &rule));
        }
    }
    Ok(())
}
