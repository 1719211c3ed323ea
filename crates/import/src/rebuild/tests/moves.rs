//! Rebuilds and exports during a throttled move that has lowered `min.insync.replicas`.

use dmq_kafka::migrate::export::left_behind;
use dmq_metadata::moves::{Goal, JobId, JobSpec, Move};
use dmq_metadata::{
    AlterReassignment, BrokerId, Command, CreateTopic, EditMoveJob, Image, MIN_INSYNC_REPLICAS,
    Operation, PartitionId, Principal, TopicConfigs, TopicId, TopicLayout, TopicRef, Transaction,
    min_isr, throttle,
};
use uuid::Uuid;

use super::fixture::{Copies, Quorum};
use crate::{Rebuild, Rebuilt};

const SINGLE: TopicId = TopicId(Uuid::from_u128(77));

fn reassign(target: Vec<BrokerId>) -> Operation {
    Operation::AlterReassignment(AlterReassignment {
        topic: TopicRef::Id(SINGLE),
        partition_id: PartitionId(0),
        target,
    })
}

/// Also returns the state before the move.
fn moving() -> (Quorum, Image) {
    let mut quorum = Quorum::new(9_000);
    let step = Move::new(
        (SINGLE, PartitionId(0)),
        vec![BrokerId(1)],
        vec![BrokerId(2)],
    );
    quorum.run(Command::CreateTopic(CreateTopic {
        topic_id: SINGLE,
        name: "single".parse().unwrap(),
        layout: TopicLayout::Assigned(vec![step.from.clone()]),
        configs: TopicConfigs::default(),
    }));
    quorum.set("single", MIN_INSYNC_REPLICAS, "3");
    quorum.set("orders", MIN_INSYNC_REPLICAS, "1");
    let before = quorum.image.clone();
    let mut start = throttle::start(&before, 5000, std::slice::from_ref(&step));
    start.then.push(reassign(step.to));
    min_isr::keep_writable(&before, &mut start).unwrap();
    quorum.run(Command::Transaction(start));
    (quorum, before)
}

#[test]
fn lowered_minimum_is_restored_from_the_backup_or_reported_until_it_is_set() {
    let (quorum, before) = moving();
    let copies = Copies::of_all(&quorum);
    for (backup, is_known) in [
        (None, false),
        (Some(&before), false),
        (Some(&quorum.image), true),
    ] {
        let sources = Rebuild {
            backup,
            ..copies.sources()
        };
        let Rebuilt { cluster, report } = sources.run().unwrap();
        assert_eq!(report.contains("has ended: single"), !is_known, "{report}");
        assert!(report.contains("topic single, broker 2"), "{report}");
        let mut rebuilt = Quorum::restored(cluster.image);
        rebuilt.run(reassign(Vec::new()).into());
        for transaction in min_isr::due(&rebuilt.image) {
            rebuilt.run(Command::Transaction(transaction));
        }
        if is_known {
            assert_eq!(rebuilt.image.min_insync_replicas(SINGLE), 3);
        } else {
            assert_eq!(min_isr::unverified(&rebuilt.image).len(), 1);
            let lines = left_behind(&rebuilt.image).concat();
            assert!(lines.contains("single may have been lowered"), "{lines}");
            rebuilt.set("single", MIN_INSYNC_REPLICAS, "1");
        }
        assert!(min_isr::unverified(&rebuilt.image).is_empty());
    }
}

#[test]
fn minimum_is_reported_if_its_unthrottled_copy_ended_just_before_the_loss() {
    let mut quorum = Quorum::of(moving().1);
    let mut start = Transaction {
        then: vec![reassign(vec![BrokerId(2)])],
        ..Transaction::default()
    };
    min_isr::keep_writable(&quorum.image, &mut start).unwrap();
    quorum.run(Command::Transaction(start));
    quorum.run(reassign(Vec::new()).into());
    let Rebuilt { cluster, report } = Copies::of_all(&quorum).rebuild();
    assert!(report.contains("has ended: single"), "{report}");
    assert_eq!(min_isr::unverified(&cluster.image).len(), 1);

    for transaction in min_isr::due(&quorum.image) {
        quorum.run(Command::Transaction(transaction));
    }
    let rebuilt = Copies::of_all(&quorum).rebuild();
    assert!(min_isr::unverified(&rebuilt.cluster.image).is_empty());
}

#[test]
fn export_reports_the_job_the_lowered_minimum_and_the_throttle() {
    let (mut quorum, mut submit) = (moving().0, Box::<EditMoveJob>::default());
    submit.edit.id = JobId(7);
    submit.edit.spec = Some(JobSpec::new(Principal::anonymous(), Goal::default()));
    quorum.run(Command::EditMoveJob(submit));
    let lines = left_behind(&quorum.image).concat();
    for part in [
        "job 7 is dropped",
        "set it to 3 once",
        "throttled to 5000 bytes/s",
    ] {
        assert!(lines.contains(part), "{lines}");
    }
}
