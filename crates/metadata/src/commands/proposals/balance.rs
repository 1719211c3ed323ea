//! The preferred and unclean leader elections that the controller runs periodically.

use crate::commands::{Election, Operation, UpdateLeader};
use crate::image::Image;
use crate::rows::partition::Partition;
use crate::rows::scope::Scope;
use crate::rows::topic::TopicRef;
use crate::rules::kept_leaders;
use crate::rules::longest_log::{self, LogChoice};

/// Returns the interval between rebalance checks, or `None` if `auto.leader.rebalance.enable` is
/// false.
pub fn interval_seconds(image: &Image) -> Option<u64> {
    let setting = |name| image.setting(&Scope::Broker(None), name);
    let seconds = setting("leader.imbalance.check.interval.seconds")?
        .parse()
        .ok();
    seconds.filter(|_| setting("auto.leader.rebalance.enable") == Some("true"))
}

/// Returns the preferred leader elections that would currently succeed, except of demoted brokers,
/// and in the partitions that a safe quarantine has left to their leader.
pub fn elections(image: &Image) -> impl Iterator<Item = Operation> {
    let mut excluded = image.demoted_brokers();
    excluded.extend(image.quarantines().map(|(id, _)| id));
    image
        .imbalanced_partitions()
        .filter(|row| can_elect_preferred(image, row))
        .filter(|row| {
            let leader = kept_leaders::leader_of(image, row);
            leader.is_none_or(|id| !kept_leaders::is_kept(image, row, id))
        })
        .filter(move |row| {
            row.preferred_leader()
                .is_some_and(|id| !excluded.contains(&id))
        })
        .map(|row| election(row, Election::Preferred))
}

/// Returns the unclean elections that would currently succeed. Fencing and unfencing run their own
/// unclean elections, so this only finds partitions whose config or replicas changed while they
/// were offline. A cancelled move, for example, can leave a single replica and no logs to compare.
pub fn unclean_elections(image: &Image) -> impl Iterator<Item = Operation> {
    image
        .offline_partitions()
        .filter(|row| longest_log::has_fallback(image, row) && !longest_log::applies(image, row))
        .map(|row| unclean_election(row, None))
}

/// Builds an unclean election that no client has requested. It takes place only if the partition is
/// unchanged, because another replica or another eligible set could have another result.
pub fn unclean_election(partition: &Partition, choice: Option<LogChoice>) -> Operation {
    Operation::UpdateLeader(UpdateLeader {
        partition_epoch: Some(partition.partition_epoch),
        ..update(partition, Election::Automatic(choice))
    })
}

/// Builds an election that is conditional on the leader epoch, so that it cannot undo a newer
/// election.
pub fn election(partition: &Partition, election: Election) -> Operation {
    Operation::UpdateLeader(update(partition, election))
}

fn update(partition: &Partition, election: Election) -> UpdateLeader {
    UpdateLeader {
        topic: TopicRef::Id(partition.topic_id),
        partition_id: partition.partition_id,
        election,
        leader_epoch: Some(partition.leader_epoch),
        partition_epoch: None,
    }
}

/// Whether the preferred replica can take over. There is no need to check that it is running,
/// because every ISR member of an online partition is.
fn can_elect_preferred(image: &Image, partition: &Partition) -> bool {
    let preferred = partition.preferred_leader();
    partition.leader.is_some()
        && partition.reassignment.is_none()
        && preferred
            .is_some_and(|broker| partition.is_in_sync(broker) && !image.has_gap(partition, broker))
}
