//! The brokers' log directories. The metadata knows them by ID, and the sizes by path.

use std::collections::BTreeMap;

use dmq_api::rest::broker_health::{BrokerHealth, BrokerProblem, FindingKind, LogDirectory};
use dmq_kafka::client::log_dirs::format_directory_id;
use dmq_metadata::{BrokerId, DirectoryId, Image};
use dmq_rebalance::sizes::{Directory, Snapshot};
use dmq_settings::quorum::{DISK_PERCENT_MAX, disk_percent_used};

use crate::wording::Wording;

/// The most directories that the problems name, and likewise the warnings.
const NAMED_MAX: usize = 10;

/// The number of replicas in each offline directory of a broker, and of those without a leader.
type OfflineReplicas = BTreeMap<DirectoryId, (u64, u64)>;

/// Lists the known directories of unfenced brokers. This scans all partitions, unless each has a
/// leader and a full ISR. `is_degraded` is whether any may be under-replicated.
pub fn list(image: &Image, sizes: &Snapshot, is_degraded: bool) -> Vec<LogDirectory> {
    if !image.serves_kafka() {
        return Vec::new();
    }
    let mut offline = BTreeMap::<BrokerId, OfflineReplicas>::new();
    let counts = image.counts();
    if is_degraded || counts.offline_partitions > 0 || counts.moving_partitions > 0 {
        for partition in image.live_partitions() {
            for (broker, id) in image.offline_replicas(partition) {
                let (all, leaderless) = offline.entry(broker).or_default().entry(id).or_default();
                *all += 1;
                *leaderless += u64::from(partition.leader.is_none());
            }
        }
    }
    let mut all = Vec::new();
    for broker in image.brokers().filter(|it| !it.fenced) {
        let online = broker.kafka.as_ref().map_or(0, |it| it.directories.len());
        let reported = sizes.broker(broker.id).map(|it| it.directories.as_slice());
        let offline = offline.remove(&broker.id).unwrap_or_default();
        all.extend(merge(
            broker.id,
            online,
            &offline,
            reported.unwrap_or_default(),
        ));
    }
    all
}

/// Kafka never reports an ID together with its path. They are paired only if there is no choice,
/// and the report agrees with the metadata on the number of `online` directories.
fn merge(
    broker: BrokerId,
    online: usize,
    offline: &OfflineReplicas,
    reported: &[Directory],
) -> Vec<LogDirectory> {
    let failed = reported.iter().filter(|it| it.is_offline).count();
    let is_paired = offline.len() == 1 && failed == 1 && reported.len() == online + 1;
    let paired = reported.iter().find(|it| is_paired && it.is_offline);
    let by_id = offline.iter().map(|(id, replicas)| {
        let mut row = LogDirectory::default();
        (row.broker_id, row.is_offline) = (broker.0, true);
        row.id = Some(format_directory_id(*id));
        row.path = paired.map(|it| it.path.clone());
        (row.offline_replicas, row.leaderless_replicas) = *replicas;
        row
    });
    let others = reported.iter().filter(|it| Some(*it) != paired);
    let by_path = others.map(|directory| {
        let mut row = LogDirectory::default();
        (row.broker_id, row.is_offline) = (broker.0, directory.is_offline);
        row.path = Some(directory.path.clone());
        row.percent_used =
            (directory.space).map(|it| disk_percent_used(it.capacity_bytes, it.free_bytes));
        row
    });
    by_id.chain(by_path).collect()
}

/// Adds the directories to a verdict. Their problems are causes, so they go first.
pub(crate) fn assess(health: &mut BrokerHealth, image: &Image, sizes: Option<&Snapshot>) {
    let is_degraded = health.under_replicated_partitions > 0;
    health.log_directories = list(image, sizes.unwrap_or(&Snapshot::default()), is_degraded);
    let (mut problems, mut warnings) = (Vec::new(), Vec::new());
    for directory in &health.log_directories {
        let (name, broker) = (directory.name(), directory.broker_id);
        let kind = if directory.is_offline {
            FindingKind::DirectoryOffline
        } else {
            FindingKind::DiskUsage
        };
        let finding = |state: &str| {
            let message = format!("log directory {name} of broker {broker} is {state}");
            kind.finding(message, format!("brokers get {broker}"))
                .about("broker", broker)
        };
        // The consequences are part of the summary, because the headline must show them.
        if directory.leaderless_replicas > 0 {
            problems.push(finding(
                "offline, and may have the only copy of a partition, so do not wipe or replace it",
            ));
        } else if directory.offline_replicas > 0 {
            problems.push(finding(
                "offline, so its replicas need a working disk, or a spare broker and a rebalance",
            ));
        } else if directory.is_offline {
            warnings.push(finding("offline"));
        } else if let Some(used) = directory.percent_used.filter(|it| *it > DISK_PERCENT_MAX) {
            warnings.push(finding(&format!("{used}% full")));
        }
    }
    health.problems.splice(..0, shortened(problems));
    health.warnings.extend(shortened(warnings));
    health
        .warnings
        .extend(sizes.and_then(|sizes| unmeasured(image, sizes)));
}

fn shortened(mut findings: Vec<BrokerProblem>) -> Vec<BrokerProblem> {
    if findings.len() > NAMED_MAX {
        let more = findings.len() - NAMED_MAX;
        findings.truncate(NAMED_MAX);
        let message = format!("other log directories that need attention: {more}");
        findings.push(BrokerProblem::new(message, "brokers list -o yaml"));
    }
    findings
}

/// With sizes on, users take the absence of a warning to mean that the disks have room.
fn unmeasured(image: &Image, sizes: &Snapshot) -> Option<BrokerProblem> {
    let online = image
        .brokers()
        .filter(|it| !it.fenced && it.kafka.is_some());
    let ids: Vec<BrokerId> = online
        .map(|it| it.id)
        .filter(|id| sizes.broker(*id).is_none())
        .collect();
    if ids.is_empty() {
        return None;
    }
    let summary = format!("brokers whose disk usage is unknown: {}", ids.len());
    let finding = FindingKind::DiskUsage.finding(summary, "brokers list");
    let cause = ids
        .iter()
        .find_map(|id| Some(format!("broker {id}: {}", sizes.error(*id)?)));
    Some(match cause {
        Some(cause) => finding.with_detail(&cause),
        None => finding,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn id_gets_a_path_only_if_no_other_is_possible() {
        let path = |online, ids: u128, failed: usize| {
            let offline: OfflineReplicas = (0..ids)
                .map(|id| (DirectoryId::from_u128(id), (1, 0)))
                .collect();
            let reported = [0_usize, 1, 2].map(|at| Directory {
                path: format!("/{at}"),
                is_offline: at < failed,
                ..Directory::default()
            });
            merge(BrokerId(1), online, &offline, &reported)
                .remove(0)
                .path
        };
        assert_eq!(path(2, 1, 1).as_deref(), Some("/0"));
        // The last two reports predate the latest failure.
        for (online, ids, failed) in [(1, 2, 2), (1, 1, 2), (1, 1, 1), (2, 1, 0)] {
            assert_eq!(path(online, ids, failed), None);
        }
    }
}
