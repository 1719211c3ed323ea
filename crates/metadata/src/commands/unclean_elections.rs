//! Finds and counts the unclean elections among a command's changes.

use std::collections::BTreeMap;

use super::Command;
use super::envelope::Envelope;
use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::ids::FeatureLevel;
use crate::rows::kafka::elections::UncleanElections;
use crate::rows::log_ends::Coverage;
use crate::rows::partition::{LeaderRecovery, PartitionKey};

/// Whether the cluster stores how its unclean elections were decided.
pub(crate) fn are_counted(image: &Image) -> bool {
    image.serves_kafka() && image.feature_level() >= FeatureLevel::LONGEST_LOG
}

/// Returns the partitions that have an unclean election among `changes`, and how it was decided.
pub(crate) fn unclean(
    image: &Image,
    command: &Command,
    changes: &[Change],
) -> BTreeMap<PartitionKey, Coverage> {
    let mut compared = None;
    let elected = changes.iter().filter_map(|change| match change {
        Change::PutPartition(new) if new.recovery == LeaderRecovery::Recovering => {
            let old = image.partition(new.topic_id, new.partition_id)?;
            new.is_unclean_successor_of(old).then_some(old)
        }
        _ => None,
    });
    let decided = elected.map(|old| {
        let compared = compared.get_or_insert_with(|| coverages(image, command.clone()));
        let coverage = match compared.get(&old.key()) {
            Some(coverage) => *coverage,
            None if old.replicas.len() == 1 => Coverage::Complete,
            None => Coverage::Skipped,
        };
        (old.key(), coverage)
    });
    // A batch can write a partition more than once.
    decided.collect()
}

/// Returns the change that counts the unclean elections among `changes`, if there are any.
pub(crate) fn record(image: &Image, envelope: &Envelope, changes: &[Change]) -> Option<Change> {
    if !are_counted(image) {
        return None;
    }
    let elected = unclean(image, &envelope.command, changes);
    let (topic, _) = elected.keys().next_back()?;
    let (now, topic) = (image.log_time(), &image.topic_by_id(*topic)?.name);
    let earlier = image.recent_unclean_elections(now);
    let mut counts = earlier.map_or_default(|it| it.counts);
    for coverage in elected.values() {
        counts.add(*coverage, 1);
    }
    let recent = UncleanElections {
        latest_at: now,
        latest_topic: topic.clone(),
        counts,
    };
    Some(recent.put())
}

fn coverages(image: &Image, mut command: Command) -> BTreeMap<PartitionKey, Coverage> {
    let mut found = BTreeMap::new();
    for update in command.elections_mut() {
        if let Some(choice) = update.election.choice()
            && let Some(topic) = image.topic(&update.topic)
        {
            found.insert((topic.id, update.partition_id), choice.coverage);
        }
    }
    found
}
