//! The history of feature level 8. It shares no generator with the property tests, which may change.

use std::collections::BTreeMap;

use dmq_ids::Rng;

use super::{BROKERS, ENTRIES, TOPICS, any_level_7_command, below, brokers, serving_kafka_4_3};
use crate::longest_log::{Coverage, LogChoice};
use crate::min_isr::Lowering;
use crate::moves::{Goal, JobEdit, JobId, JobSpec, JobState, Move};
use crate::quarantine::Stage;
use crate::tests::fixtures::{self, Cluster, by_name, elect, reassignment, set};
use crate::tests::generators::one_of;
use crate::tests::kafka::recover;
use crate::throttle::{LISTS, RATES};
use crate::undo::{self, Undo};
use crate::{
    AdoptReplicas, AdoptedPartition, BrokerId, Command, ConfirmKafkaRecovery, DemoteBroker,
    DirectoryId, EditMoveJob, Election, MIN_INSYNC_REPLICAS, Operation, OverrideConfigs, Partition,
    PartitionId, Principal, SetLogComparison, SetQuarantine, Transaction,
};

/// How many entries there are between two restores.
const RESTORE_INTERVAL: usize = 500;

pub(super) fn any_command(cluster: &Cluster, rng: &mut Rng) -> Command {
    let mut command = any_level_7_command(cluster, rng);
    match &mut command {
        Command::RegisterBroker(_) => return command,
        Command::UpdateKafkaHolds(update) => {
            update.served = vec![DirectoryId::from_u128(below(rng, 200).into())];
        }
        _ => {}
    }
    let topic = one_of(rng, &TOPICS);
    let found = cluster.image.topic(&by_name(topic));
    let partition = PartitionId(below(rng, 3));
    let Some(row) = found.and_then(|it| cluster.image.partition(it.id, partition)) else {
        return command;
    };
    let broker = cluster.broker(1 + below(rng, BROKERS));
    let broker_id = broker.id;
    match below(rng, 64) {
        0 => SetQuarantine::manual(broker_id, "disk"),
        1 | 2 => {
            let stage = one_of(rng, &[Stage::Quarantined, Stage::Probation]);
            SetQuarantine::automatic(&broker, Some(stage), "stalled", below(rng, 3))
        }
        3..=6 => SetQuarantine::release(broker_id),
        7 => Command::DemoteBroker(DemoteBroker { broker_id }),
        8 => Command::SetLogComparison(SetLogComparison::to(rng.once_in(2))),
        9..=12 => {
            let choice = LogChoice {
                broker: broker_id,
                broker_epoch: broker.epoch,
                leader_epoch: row.leader_epoch,
                coverage: one_of(
                    rng,
                    &[Coverage::Complete, Coverage::Partial, Coverage::Skipped],
                ),
            };
            elect(topic, partition.0, Election::LongestLog(choice))
        }
        13 | 14 => any_override(row, broker_id, rng),
        15..=19 => any_job_edit(cluster, topic, row, rng),
        20..=22 => any_adoption(cluster, row, rng),
        23 => Command::ConfirmKafkaRecovery(ConfirmKafkaRecovery),
        24 | 25 => {
            let configs = [
                ("remote.log.copy.disable", "true"),
                ("local.retention.ms", "-2"),
                ("local.retention.bytes", "-2"),
                (LISTS[0], "*"),
            ];
            let (name, value) = one_of(rng, &configs);
            set(topic, name, value)
        }
        _ => command,
    }
}

fn any_override(row: &Partition, broker: BrokerId, rng: &mut Rng) -> Command {
    let lowering = Lowering {
        topic: row.topic_id,
        previous: None,
        value: 1,
    };
    let overrides = [
        (Undo::MinIsr(lowering), MIN_INSYNC_REPLICAS, "1"),
        (Undo::ThrottledReplicas(row.topic_id), LISTS[0], "0:1"),
        (Undo::ThrottledRate(broker), RATES[0], "5000"),
    ];
    let (undo, name, value) = one_of(rng, &overrides);
    let is_kept = rng.once_in(2);
    let edits = vec![undo::edit(name, is_kept.then_some(value))];
    Command::OverrideConfigs(OverrideConfigs {
        undo,
        edits,
        is_kept,
    })
}

/// Submits or advances one of three jobs, which compete for the partitions.
fn any_job_edit(cluster: &Cluster, topic: &str, row: &Partition, rng: &mut Rng) -> Command {
    use JobState::{Cancelled, Cancelling, Completed, Failed, Paused, Running};
    let target = brokers(rng);
    let key = (row.topic_id, row.partition_id);
    let moves = vec![Move::new(
        key,
        row.replicas.clone(),
        fixtures::brokers(&target),
    )];
    let mut edit = JobEdit::default();
    let mut transaction = Transaction::default();
    if let Some(job) = cluster.image.jobs().unfinished().nth(rng.below(3)) {
        edit = job.edit();
        match below(rng, 4) {
            0 => edit.state = Some(one_of(rng, &[Running, Paused, Cancelling])),
            1 => {
                edit.state = Some(one_of(rng, &[Completed, Cancelled, Failed]));
                edit.discard = true;
                edit.settle = job.running().map(|it| it.partition).collect();
            }
            _ => {
                edit.take = job.pending().map(|(slot, _)| slot).collect();
                edit.run = moves;
                let start = reassignment(topic, row.partition_id.0, &target);
                transaction.then = vec![Operation::AlterReassignment(start)];
            }
        }
    } else {
        edit.id = JobId(cluster.image.index().0);
        edit.spec = Some(JobSpec::new(Principal::anonymous(), Goal::file(&moves)));
        edit.append = moves;
    }
    Command::EditMoveJob(Box::new(EditMoveJob { edit, transaction }))
}

fn any_adoption(cluster: &Cluster, row: &Partition, rng: &mut Rng) -> Command {
    let replicas = fixtures::brokers(&brokers(rng));
    Command::AdoptReplicas(AdoptReplicas {
        offset: cluster.image.lost_offsets().last().map_or(0, |it| it.start),
        accepts_older: !rng.once_in(4),
        stale_brokers: fixtures::brokers(&brokers(rng)),
        partitions: vec![AdoptedPartition {
            topic_id: row.topic_id,
            partition_id: row.partition_id,
            leader: replicas[0],
            complete: replicas[..=rng.below(replicas.len())].to_vec(),
            replicas,
        }],
    })
}

#[test]
fn level_8_history_matches_the_release() {
    let mut cluster = serving_kafka_4_3(8);
    let mut rng = Rng::new(1);
    let mut mixed = 0_u128;
    let mut effective = BTreeMap::<_, usize>::new();
    for entry in 1..=ENTRIES {
        if entry % RESTORE_INTERVAL == 0 {
            recover(&mut cluster);
        }
        let command = any_command(&cluster, &mut rng);
        let kind = match &command {
            Command::UpdateLeader(it) if matches!(it.election, Election::LongestLog(_)) => {
                "LONGEST_LOG"
            }
            other => other.name(),
        };
        let envelope = cluster.envelope(command);
        let rows = cluster.apply(&envelope).changes.rows;
        *effective.entry(kind).or_default() += usize::from(!rows.is_empty());
        mixed = mixed.rotate_left(7) ^ cluster.image.divergence_hash().0;
    }
    // A command that never changes the state would not be frozen.
    assert!(effective.values().all(|count| *count >= 5), "{effective:?}");
    assert_eq!(mixed, 97_943_397_706_238_344_061_177_315_765_435_459_946);
}
