//! Skips the moves that would leave another partition less protected than before the command.
//!
//! The controller lowers a whole topic's `min.insync.replicas` to copy a partition with fewer
//! replicas. It cannot tell whether the other partitions got theirs from the same command.

use std::collections::{BTreeMap, BTreeSet};

use dmq_api::rest::planning::{Move, Plan};
use dmq_api::rest::topics::TopicResponse;
use uuid::Uuid;

use super::Flags;
use super::api::{Api, by_id, found};
use super::replicas::{added, copies, key, sources, target};
use super::source::Source;
use crate::output::counted;

pub(super) const FLAG: &str = "--accept-lower-min-isr";
/// Identifies the warnings, of a node or about a file, that announce a lowering.
pub(super) const LOWERING: &str = "would reject writes with acks=all";

/// The partitions of a topic that must not be copied, each with its replicas.
type Pinned = BTreeMap<u32, Vec<u32>>;

/// Judges each topic once, so that the command's own moves do not count against its later plans.
#[derive(Default)]
pub(super) struct MinIsrGuard(BTreeMap<Uuid, Pinned>);

impl MinIsrGuard {
    pub(super) async fn review(
        &mut self,
        api: Api<'_>,
        source: &Source,
        flags: &Flags,
        plan: &mut Plan,
    ) -> anyhow::Result<()> {
        if flags.accept_lower_min_isr || plan.moves.is_empty() {
            return Ok(());
        }
        let ranges = api.replica_ranges().await?;
        let factor = source.spec().and_then(|spec| spec.replication_factor);
        for Move { step, .. } in &plan.moves {
            if self.0.contains_key(&step.topic_id) {
                continue;
            }
            let mut partitions = Pinned::new();
            if ranges.topics.contains_key(&step.topic_name)
                && let Some(topic) = found(api.topic(&by_id(step.topic_id)).await)?
            {
                let configured = ranges.configured_min_isr.get(&step.topic_name).copied();
                // An interrupted increase resumes under the lowering that it left in effect.
                let configured =
                    configured.filter(|_| !factor.is_some_and(|it| is_growing(&topic, it)));
                partitions = pinned(&topic, configured.unwrap_or(topic.min_insync_replicas));
            }
            self.0.insert(step.topic_id, partitions);
        }
        self.skip(plan);
        Ok(())
    }

    fn skip(&self, plan: &mut Plan) {
        let is_risky = |Move { step, .. }: &Move| {
            let topic = self.0.get(&step.topic_id);
            let replicas = topic.and_then(|it| it.get(&step.partition_id));
            replicas.is_some_and(|replicas| step.to.iter().any(|id| !replicas.contains(id)))
        };
        let skipped: Vec<Move> = plan.moves.extract_if(.., |it| is_risky(it)).collect();
        let Some(first) = skipped.first() else {
            return;
        };
        let warning = format!(
            "{}, starting with {}, cannot move, because the copy would lower min.insync.replicas \
             for partitions with more replicas, which could then lose acknowledged records; pass \
             {FLAG} to accept that risk.",
            counted(skipped.len(), "partition"),
            key(&first.step)
        );
        drop_lowering_warnings(plan, &skipped);
        plan.warnings.insert(0, warning);
        plan.skipped += skipped.len() as u64;
        for planned in &skipped {
            discount(plan, planned);
        }
    }
}

fn pinned(topic: &TopicResponse, minimum: u32) -> Pinned {
    let partitions = topic.partitions.iter();
    let mut all: Pinned = partitions
        .map(|it| (it.partition_id, sources(it)))
        .collect();
    let most = all.values().map(Vec::len).max().unwrap_or_default();
    all.retain(|_, replicas| replicas.len() < most.min(minimum as usize));
    all
}

/// Whether a partition is being copied to reach the replication factor.
fn is_growing(topic: &TopicResponse, factor: u32) -> bool {
    let (mut partitions, factor) = (topic.partitions.iter(), factor as usize);
    partitions.any(|it| sources(it).len() < factor && target(it).len() == factor)
}

/// Removes the announcements that are only about skipped moves. A node has one for the whole plan,
/// and a file has one for each topic.
fn drop_lowering_warnings(plan: &mut Plan, skipped: &[Move]) {
    let subject = |it: &Move| format!("a partition of {} ", it.step.topic_name);
    let mut subjects: BTreeSet<String> = skipped.iter().map(subject).collect();
    for planned in plan.moves.iter().filter(|it| copies(&it.step)) {
        subjects.remove(&subject(planned));
    }
    subjects.insert(match skipped {
        [only] => format!("partition {} ", key(&only.step)),
        _ => format!("{} partitions (", skipped.len()),
    });
    plan.warnings.retain(|text| {
        !(text.contains(LOWERING) && subjects.iter().any(|it| text.starts_with(it.as_str())))
    });
}

/// Takes a move out of the plan's totals.
fn discount(plan: &mut Plan, planned: &Move) {
    let (step, bytes) = (&planned.step, planned.bytes);
    plan.bytes = plan
        .bytes
        .zip(bytes)
        .map(|(all, own)| all.saturating_sub(own));
    let size = bytes.and_then(|bytes| bytes.checked_div(added(step).count() as u64));
    for broker in &mut plan.brokers {
        let (id, after) = (broker.load.id, &mut broker.load.after);
        let [old, new] = [&step.from, &step.to].map(|it| u64::from(it.contains(&id)));
        let [led, leads] = [&step.from, &step.to].map(|it| u64::from(it.first() == Some(&id)));
        after.replicas = (after.replicas + old).saturating_sub(new);
        after.leaders = (after.leaders + led).saturating_sub(leads);
        if old != new {
            let known = broker.bytes_after.zip(size);
            broker.bytes_after =
                known.map(|(all, own)| (all + old * own).saturating_sub(new * own));
            broker.disk_percent_after = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::moves::tests::{step, topic};

    #[test]
    fn copy_is_skipped_exactly_if_it_lowers_the_minimum_of_another_partition() {
        let counts = || (1..=4_u32).flat_map(|own| (1..=4_u32).map(move |other| (own, other)));
        for (minimum, (own, other)) in
            (1..=4_u32).flat_map(|it| counts().map(move |pair| (it, pair)))
        {
            let ids = |count: u32| (1..=count).collect::<Vec<u32>>();
            let topic = topic(&[own, other].map(|count| json!({"replicas": ids(count)})));
            let guard = MinIsrGuard([(topic.topic_id, pinned(&topic, minimum))].into());
            let (from, mut plan) = (ids(own), Plan::default());
            let reordered = from.iter().rev().copied().collect();
            for to in [ids(own + 1), reordered] {
                plan.moves.push(Move::new(step(1, 0, &from, &to), None));
            }
            guard.skip(&mut plan);
            let is_harmful = minimum.min(own).min(other) < minimum.min(other);
            assert_eq!(plan.skipped, u64::from(is_harmful), "{plan:?}");
            assert_eq!(plan.moves.len(), 2 - usize::from(is_harmful));
        }
    }

    #[test]
    fn replicas_that_are_still_being_copied_pin_nothing() {
        let growing = json!({"addingReplicas": [2]});
        assert!(pinned(&topic(&[growing, json!({"replicas": [1]})]), 2).is_empty());
    }
}
