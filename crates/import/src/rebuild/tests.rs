//! Rebuilds from directories that hold what a quorum has served.

mod ancestors;
mod fixture;
mod moves;

use std::fs;

use dmq_metadata::kafka::{
    Acl, AclOperation, PatternType, Permission, ResourceType, ScramCredential, ScramMechanism,
    ScramUser,
};
use dmq_metadata::min_isr::PastCopies;
use dmq_metadata::moves::{Goal, GoalKind, JobEdit, JobId, JobSpec};
use dmq_metadata::{
    AlterAcls, AlterReassignment, AlterScramCredentials, BrokerId, Command, ConfigAction,
    DeleteTopic, EditMoveJob, Image, Noop, PARTITION_EPOCH_GAP, PartitionId, Principal, Scope,
    SetCordon, SetQuarantine, TopicRef, Transaction,
};

use self::fixture::{Copies, Quorum};
use super::{Rebuild, Rebuilt};
use crate::{BrokerCopy, Losses, read_backup, write_backup};

fn error(rebuild: Rebuild<'_>) -> String {
    rebuild.run().err().unwrap().to_string()
}

fn topics(image: &Image) -> Vec<&str> {
    let topics = image.topics_by_name(None);
    topics.map(|topic| topic.name.as_str()).collect()
}

#[test]
fn newest_copy_wins_and_no_included_broker_is_held() {
    let (mut quorum, mut copies, mut offsets) = (Quorum::new(9_000), Copies::new(), Vec::new());
    for (broker, topic) in [(2, "a"), (3, "b"), (1, "c")] {
        quorum.create(topic, 1);
        copies.add(broker, &quorum);
        offsets.push(quorum.image.kafka_offset());
    }
    let Rebuilt { cluster, report } = copies.rebuild();
    assert!(
        report.contains("copy of broker 1") && !report.contains("warning"),
        "{report}"
    );
    let file = copies.root.path().join("rebuilt");
    write_backup(&file, cluster).unwrap();
    let backup = read_backup(&file).unwrap();
    assert!(backup.is_imported());
    let image = Quorum::restored(backup.into_image()).image;
    assert_eq!(topics(&image), ["a", "b", "c", "orders"]);
    assert!(offsets.iter().all(|offset| !image.is_lost_offset(*offset)));
    assert!(image.is_lost_offset(offsets[2] + 1) && image.holds().is_empty());
}

#[test]
fn copy_that_is_cut_anywhere_gives_the_state_after_its_last_whole_entry() {
    let mut quorum = Quorum::of(Quorum::new(9_000).image);
    quorum.create("small", 1);
    quorum.create("transaction", 1_000);
    let (batches, mut copies) = (quorum.batches(), Copies::new());
    let (segment, log) = (copies.add(1, &quorum), batches.concat());
    let (first, second) = (batches[0].len(), batches[0].len() + batches[1].len());
    for length in (0..=first + 70)
        .step_by(7)
        .chain([first, second, log.len() - 1, log.len()])
    {
        fs::write(&segment, &log[..length]).unwrap();
        let Rebuilt { cluster, report } = copies.rebuild();
        let expected = 1 + usize::from(length >= first) + usize::from(length == log.len());
        assert_eq!(cluster.image.counts().topics, expected, "{length}");
        let is_torn = ![0, first, second, log.len()].contains(&length);
        for part in ["ignoring the rest", "later changes may be missing"] {
            assert_eq!(report.contains(part), is_torn, "{report}");
        }
        if length == second {
            assert!(
                report.contains("open metadata transaction: 999"),
                "{report}"
            );
            assert_eq!(cluster.image.kafka_offset(), quorum.base + 1_002);
        }
    }
}

#[test]
fn missing_segment_fails_unless_another_copy_has_its_records() {
    let (mut quorum, mut copies) = (Quorum::new(9_000), Copies::new());
    let segment = copies.add(1, &quorum);
    quorum.create("hidden", 1);
    let later = format!("{:020}.log", quorum.image.kafka_offset());
    fs::write(segment.with_file_name(later), "").unwrap();
    assert!(error(copies.sources()).contains("missing or damaged in every copy"));
    copies.add(2, &quorum);
    assert_eq!(
        topics(&copies.rebuild().cluster.image),
        ["hidden", "orders"]
    );
}

#[test]
fn missing_broker_is_held_unless_it_was_fenced() {
    let (mut quorum, mut copies) = (Quorum::new(9_000), Copies::new());
    quorum.run(Command::FenceBroker(quorum.session(3)));
    copies.add(1, &quorum);
    // A replaced disk has an empty log, which shows nothing.
    let empty = copies.add(2, &quorum);
    fs::remove_file(empty.with_file_name(&quorum.checkpoint.0)).unwrap();
    fs::rename(&empty, empty.with_file_name(format!("{:020}.log", 0))).unwrap();
    fs::write(empty.with_file_name(format!("{:020}.log", 0)), "").unwrap();
    let Rebuilt { cluster, report } = copies.rebuild();
    assert!(report.contains("no copy from brokers 2, 3"), "{report}");
    assert!(report.contains("a fetch from broker 2,"), "{report}");
    let image = Quorum::restored(cluster.image).image;
    assert!(image.active_holds().map(|hold| hold.broker.0).eq([2]));
}

/// The survivor of a forced recovery lacked a topic, and only broker 3 was behind it.
#[test]
fn earlier_history_is_continued_on_request_and_above_every_later_epoch() {
    let (mut old, mut copies) = (Quorum::new(9_000), Copies::new());
    let mut recovered = Quorum::restored(old.image.clone());
    old.create("lost", 1);
    recovered.create("during-the-hold", 1);
    let held = copies.add(1, &old).with_file_name("quorum-state");
    fs::write(held, format!(r#"{{"leaderEpoch":{}}}"#, (1 << 22) + 3)).unwrap();
    copies.add(3, &recovered);
    let choice = error(copies.sources());
    assert!(
        choice.contains("--from-broker")
            && choice.contains("such as during-the-hold")
            && !choice.contains("probably"),
        "{choice}"
    );

    let from_broker = Some(1);
    let rebuilt = Rebuild {
        from_broker,
        ..copies.sources()
    }
    .run()
    .unwrap();
    assert!(
        rebuilt.report.contains("deleted: 1\n    during-the-hold"),
        "{}",
        rebuilt.report
    );
    let image = Quorum::restored(rebuilt.cluster.image).image;
    assert_eq!(topics(&image), ["lost", "orders"]);
    assert_eq!((image.kafka_offset() >> 40, image.index().0 >> 32), (2, 2));
    assert!(
        image
            .partitions()
            .all(|row| row.leader_epoch.0 >= 2 * PARTITION_EPOCH_GAP)
    );
    assert!(!image.is_lost_offset(old.image.kafka_offset()));
    assert!(image.is_lost_offset(recovered.image.kafka_offset()));
    assert!(!image.is_abandoned_offset(recovered.image.kafka_offset() + 1));
    assert!(!image.is_abandoned_offset(old.image.kafka_offset() + 1));
    let holds = image.active_holds();
    let holds = holds.map(|it| (it.broker.0, image.is_abandoned_offset(it.offset)));
    assert!(holds.eq([(2, false), (3, true)]));

    let from_broker = Some(3);
    let rebuilt = Rebuild {
        from_broker,
        ..copies.sources()
    }
    .run()
    .unwrap();
    assert!(
        rebuilt
            .cluster
            .image
            .is_lost_offset(old.image.kafka_offset())
    );
}

#[test]
fn generation_that_held_every_broker_is_not_reused() {
    let (quorum, mut copies) = (Quorum::new(9_000), Copies::new());
    let state = copies.add(1, &quorum).with_file_name("quorum-state");
    fs::write(state, format!(r#"{{"leaderEpoch":{}}}"#, (4 << 22) + 1)).unwrap();
    let file = copies.root.path().join("rebuilt");
    let backup = write_backup(&file, copies.rebuild().cluster).unwrap();
    let meta = &backup.info.meta;
    assert_eq!((meta.last.index.0 >> 32, meta.incarnation.number), (4, 5));
}

#[test]
fn histories_with_the_same_offsets_are_told_apart() {
    let (mut one, mut copies) = (Quorum::new(9_000), Copies::new());
    let mut other = Quorum::new(9_000);
    other.time += 1;
    one.run(Command::Noop(Noop));
    other.run(Command::Noop(Noop));
    copies.add(1, &one);
    other.create("longer", 1);
    copies.add(2, &other);
    assert!(error(copies.sources()).contains("different histories"));

    let from_broker = Some(2);
    let rebuild = Rebuild {
        from_broker,
        ..copies.sources()
    };
    let image = Quorum::restored(rebuild.run().unwrap().cluster.image).image;
    assert!(image.is_lost_offset(one.image.kafka_offset()));
    assert!(!image.is_lost_offset(other.image.kafka_offset()));
}

#[test]
fn backup_replaces_the_copies_only_if_it_continues_them() {
    let mut quorum = Quorum::new(9_000);
    let stale = Quorum::restored(quorum.image.clone());
    quorum.run(Command::Noop(Noop));
    let copies = Copies::of_all(&quorum);
    quorum.create("unfetched", 1);
    let mut wiped = Quorum::new(9_000);
    wiped.run(Command::UnregisterBroker(dmq_metadata::UnregisterBroker {
        broker_id: BrokerId(3),
    }));
    wiped.set("orders", "retention.ms", "1");
    wiped.run(Command::Noop(Noop));
    for (backup, is_used) in [(&quorum, true), (&stale, false), (&wiped, false)] {
        let backup = Some(&backup.image);
        let Rebuilt { cluster, report } = Rebuild {
            backup,
            ..copies.sources()
        }
        .run()
        .unwrap();
        assert_eq!(report.contains("using the backup"), is_used, "{report}");
        assert_eq!(topics(&cluster.image).contains(&"unfetched"), is_used);
    }
}

#[test]
fn copies_from_before_the_backups_incarnation_are_used_only_on_request() {
    let quorum = Quorum::new(9_000);
    let (copies, later) = (Copies::of_all(&quorum), Quorum::restored(quorum.image));
    let mut rebuild = copies.sources();
    rebuild.backup = Some(&later.image);
    assert!(error(rebuild).contains("probably stale"));
    rebuild.from_broker = Some(1);
    rebuild.run().unwrap();
}

#[test]
fn controller_configs_fit_the_topics_and_groups_with_or_without_a_backup() {
    let minimum = "group.consumer.min.session.timeout.ms";
    let mut quorum = Quorum::new(9_000);
    quorum.set("brokers/default", "delete.topic.enable", "false");
    quorum.set("brokers/default", "additional.topic.config.names", "old");
    quorum.set("brokers/default", minimum, "6000");
    let backup = quorum.image.clone();
    quorum.set(
        "brokers/default",
        "remote.log.storage.system.enable",
        "true",
    );
    quorum.set("brokers/default", "additional.topic.config.names", "new");
    quorum.set("orders", "remote.storage.enable", "true");
    quorum.set("orders", "new", "1");
    quorum.set("groups/g", "consumer.session.timeout.ms", "7000");
    let copies = Copies::of_all(&quorum);
    for (backup, deletion, names, timeout) in [
        (None, true, "new", 7000),
        (Some(&backup), false, "old,new", 6000),
    ] {
        let sources = Rebuild {
            backup,
            ..copies.sources()
        };
        let Rebuilt { cluster, report } = sources.run().unwrap();
        assert!(cluster.image.has_tiered_storage());
        let topic = cluster.image.topics().next().unwrap();
        assert_eq!(topic.configs.own("new"), Some("1"));
        for expected in [
            format!("delete.topic.enable={deletion}"),
            format!("additional.topic.config.names={names}"),
            format!("{minimum}={timeout}"),
            "needs it: remote.log.storage.system.enable=true".to_owned(),
        ] {
            assert!(report.contains(&expected), "no {expected} in {report}");
        }
    }
}

#[test]
fn backup_supplies_only_what_brokers_are_never_sent() {
    let mut quorum = Quorum::new(100);
    quorum.set("brokers/default", "num.partitions", "6");
    quorum.set("brokers/default", "log.retention.ms", "5000");
    quorum.set("users/app", "controller_mutation_rate", "3");
    let (broker_id, cordoned) = (BrokerId(2), true);
    quorum.run(Command::SetCordon(SetCordon {
        broker_id,
        cordoned,
    }));
    quorum.run(Command::DemoteBroker(dmq_metadata::DemoteBroker {
        broker_id,
    }));
    let backup = quorum.image.clone();
    quorum.set("brokers/default", "log.retention.ms", "9000");
    let copies = Copies::of_all(&quorum);
    assert!(error(copies.sources()).contains("--node-id-base, which is 100"));

    let without = Rebuild {
        id_base: Some(100),
        ..copies.sources()
    };
    let with = Rebuild {
        backup: Some(&backup),
        ..copies.sources()
    };
    for (sources, expected, origin) in [
        (without, (1, false), "reset to the defaults"),
        (with, (6, true), "from the backup"),
    ] {
        let Rebuilt { cluster, report } = sources.run().unwrap();
        let image = cluster.image;
        assert_eq!(
            (image.default_partitions(), image.is_cordoned(broker_id)),
            expected
        );
        assert_eq!(image.is_demoted(broker_id), expected.1);
        assert_eq!(
            image.setting(&Scope::Broker(None), "log.retention.ms"),
            Some("9000")
        );
        assert_eq!(image.kafka_id_base(), 100);
        let users = format!("REST users: {}", u8::from(expected.1));
        assert!(
            report.contains(origin) && report.contains(&users),
            "{report}"
        );
    }
}

#[test]
fn configs_that_conflict_with_a_later_default_do_not_stop_a_rebuild() {
    let mut quorum = Quorum::new(9_000);
    quorum.set("orders", "min.compaction.lag.ms", "5000");
    quorum.set(
        "brokers/default",
        "log.cleaner.max.compaction.lag.ms",
        "1000",
    );
    assert_eq!(
        topics(&Copies::of_all(&quorum).rebuild().cluster.image),
        ["orders"]
    );
}

/// The first copy has the checkpoint that Kafka 4.0 writes after it has kept a deleted topic's config.
#[test]
fn topic_config_that_only_one_checkpoint_has_is_left_out() {
    let (mut right, mut wrong, mut copies) =
        (Quorum::new(9_000), Quorum::new(9_000), Copies::new());
    wrong.set("orders", "retention.ms", "1000");
    right.run(Command::Noop(Noop));
    let mut wrong = Quorum::of(wrong.image);
    wrong.run(Command::Noop(Noop));
    copies.add(1, &wrong);
    copies.add(1, &wrong);
    assert!(copies.rebuild().report.contains("no other copy confirms"));
    copies.add(2, &right);
    let Rebuilt { cluster, report } = copies.rebuild();
    assert!(cluster.image.topics().all(|topic| topic.configs.is_empty()));
    assert!(report.contains("left out 1 topic configs"), "{report}");
    assert!(report.contains("retention.ms of orders"), "{report}");
}

/// The older broker has left both configs out of its checkpoint. The lower ID is the chosen copy.
#[test]
fn configs_that_an_older_broker_does_not_know_are_kept_with_their_topic() {
    let (of_topic, of_group) = (
        "max.decompressed.message.bytes",
        "streams.num.warmup.replicas",
    );
    for (older_id, is_recreated) in [(1, false), (3, false), (1, true)] {
        let (mut newer, mut older) = (Quorum::new(9_000), Quorum::new(9_000));
        for (resource, name) in [("orders", of_topic), ("groups/g", of_group)] {
            newer.set(resource, name, "7");
            older.run(Command::Noop(Noop));
        }
        let (mut older, mut copies) = (Quorum::of(older.image), Copies::new());
        if is_recreated {
            let topic = TopicRef::Name("orders".parse().unwrap());
            older.run(Command::DeleteTopic(DeleteTopic::new(topic)));
            older.create("orders", 1);
        }
        copies.add(older_id, &older);
        copies.add(2, &newer);
        let Rebuilt { cluster, report } = copies.rebuild();
        let topic = cluster.image.topics().next().unwrap();
        assert_eq!(
            topic.configs.own(of_topic).is_none(),
            is_recreated,
            "{report}"
        );
        let group = Scope::parse("groups/g").unwrap();
        assert_eq!(cluster.image.setting(&group, of_group), Some("7"));
        assert_eq!(report.contains(&format!("{of_group} of g")), older_id == 1);
    }
}

#[test]
fn deleted_config_does_not_return_from_a_copy_that_is_behind() {
    let name = "max.decompressed.message.bytes";
    for has_checkpoint in [false, true] {
        let (mut quorum, mut copies) = (Quorum::new(9_000), Copies::new());
        quorum.set("orders", name, "7");
        copies.add(2, &quorum);
        quorum.edit("orders", ConfigAction::Delete, name, "");
        if has_checkpoint {
            quorum = Quorum::of(quorum.image);
        }
        copies.add(1, &quorum);
        let image = copies.rebuild().cluster.image;
        assert!(image.topics().all(|topic| topic.configs.is_empty()));
    }
}

#[test]
fn preview_marks_each_partition_that_can_lose_everything() {
    let mut quorum = Quorum::new(9_000);
    let backup = Quorum::restored(quorum.image.clone()).image;
    quorum.create("new", 25);
    let target = vec![BrokerId(2), BrokerId(3)];
    quorum.run(Command::AlterReassignment(AlterReassignment {
        topic: TopicRef::Name("orders".parse().unwrap()),
        partition_id: PartitionId(1),
        target: target.clone(),
    }));
    let copies = Copies::of_all(&quorum);
    let copy = BrokerCopy::read(copies.directories[0].clone(), &backup, &[]).unwrap();
    let text = format!("{:#}", copy.losses);
    for part in [
        "all records: 26",
        "new-24: it is deleted",
        "orders-1: broker 1 can lead",
    ] {
        assert!(text.contains(part), "no `{part}` in: {text}");
    }
    assert_eq!(copy.end_offset, quorum.image.kafka_offset());
    assert!(copy.partitions.iter().map(|it| &it.complete).eq([&target]));
}

#[test]
fn losses_list_what_an_old_backup_would_undo() {
    let acl = |permission| Acl {
        resource_type: ResourceType::Topic,
        pattern: PatternType::Literal,
        resource_name: "orders".into(),
        principal: "User:eve".into(),
        host: "*".into(),
        operation: AclOperation::Read,
        permission,
    };
    let password = |salt| {
        let credential = ScramCredential {
            user: ScramUser {
                name: "eve".into(),
                mechanism: ScramMechanism::Sha256,
            },
            salt: vec![salt; 16],
            stored_key: vec![2; 32],
            server_key: vec![3; 32],
            iterations: 4_096,
        };
        let (upsert, delete) = (vec![credential], Vec::new());
        Command::AlterScramCredentials(AlterScramCredentials { upsert, delete })
    };
    let alter = |create, delete| Command::AlterAcls(AlterAcls { create, delete });
    let mut quorum = Quorum::new(9_000);
    quorum.create("again", 1);
    quorum.run(alter(vec![acl(Permission::Allow)], Vec::new()));
    quorum.run(password(1));
    let backup = quorum.image.clone();
    let none = Losses::between(&quorum.image, &backup).to_string();
    assert_eq!(none.matches(": 0").count(), 5, "{none}");

    let topic = TopicRef::Name("again".parse().unwrap());
    quorum.run(Command::DeleteTopic(DeleteTopic::new(topic)));
    quorum.create("again", 1);
    quorum.run(Command::FenceBroker(quorum.session(1)));
    quorum.set("orders", "retention.ms", "-1");
    quorum.set("orders", "retention.bytes", "100");
    quorum.set("orders", "cleanup.policy", "compact");
    quorum.run(alter(
        vec![acl(Permission::Deny)],
        vec![acl(Permission::Allow)],
    ));
    quorum.run(password(2));
    let copy = Copies::of_all(&quorum);
    let losses = BrokerCopy::read(copy.directories[0].clone(), &backup, &[]);
    let losses = losses.unwrap().losses.to_string();
    for part in [
        "topics deleted: 1\n    again, which was recreated",
        "leader or replicas change: 2\n    orders-0: leader",
        "shorter retention: 2\n    orders: retention.ms=-1 becomes 604800000",
        "cleanup.policy=compact becomes delete",
        "restored access: 3\n    READ on LITERAL TOPIC 'orders' for User:eve from * is allowed",
        "is no longer denied",
        "password of eve works again",
    ] {
        assert!(losses.contains(part), "no `{part}` in: {losses}");
    }
}

#[test]
fn rebuild_keeps_a_topic_deleted_and_reports_its_lost_configs() {
    let (mut quorum, mut copies) = (Quorum::new(9_000), Copies::new());
    quorum.run(dmq_metadata::fixtures::delete_later("orders", 60_000));
    copies.add(1, &quorum);
    let image = copies.rebuild().cluster.image;
    assert_eq!(image.brokers().count(), quorum.image.brokers().count());
    assert_eq!(image.counts().deleted_topics, 1);
    let report = super::report::unsent(&image, None, &PastCopies::default()).concat();
    assert!(report.contains("never expire: orders."), "{report}");
    let mut rebuilt = Quorum::restored(image);
    rebuilt.run(dmq_metadata::fixtures::undelete("orders"));
    assert_eq!(rebuilt.image.counts().offline_partitions, 0);
}

#[test]
fn rebuild_does_not_mistake_suspended_compaction_for_a_deletion() {
    let (mut quorum, mut copies) = (Quorum::new(9_000), Copies::new());
    quorum.set("orders", "min.compaction.lag.ms", &i64::MAX.to_string());
    quorum.set("orders", "retention.bytes", "-1");
    copies.add(1, &quorum);
    let image = copies.rebuild().cluster.image;
    let orders = image.topic_by_name(&"orders".parse().unwrap()).unwrap();
    assert_eq!(orders.deletion, None);
}

#[test]
fn quarantine_survives_a_restore_but_not_a_rebuild() {
    // With a minimum of 3, the broker keeps its partitions, so Kafka does not see it as fenced.
    for (minimum, is_fenced) in [("2", true), ("3", false)] {
        let (mut quorum, mut copies, id) = (Quorum::new(9_000), Copies::new(), BrokerId(3));
        quorum.set("orders", "min.insync.replicas", minimum);
        quorum.run(SetQuarantine::manual(id, "bad disk"));
        let restored = Quorum::restored(quorum.image.clone()).image;
        assert_eq!(restored.quarantine(id).unwrap().reason, "bad disk");

        copies.add(1, &quorum);
        let image = copies.rebuild().cluster.image;
        let broker = image.broker(id).unwrap();
        assert_eq!((broker.fenced, broker.is_active()), (is_fenced, !is_fenced));
        let lines = super::report::unsent(&image, Some(&quorum.image), &PastCopies::default());
        assert!(lines.concat().contains("broker 3 is released"), "{lines:?}");
        let mut rebuilt = Quorum::restored(image);
        rebuilt.run(Command::UnfenceBroker(rebuilt.session(3)));
        assert!(rebuilt.image.is_active(id));
    }
}

#[test]
fn history_names_the_job_and_the_quarantine_that_a_rebuild_drops() {
    let mut quorum = Quorum::new(9_000);
    quorum.run(SetQuarantine::manual(BrokerId(3), "bad disk"));
    let goal = Goal {
        kind: GoalKind::Drain,
        brokers: vec![BrokerId(2)],
        ..Goal::default()
    };
    let edit = JobEdit {
        id: JobId(30),
        spec: Some(JobSpec::new(Principal::anonymous(), goal)),
        ..JobEdit::default()
    };
    let transaction = Transaction::default();
    quorum.run(Command::EditMoveJob(Box::new(EditMoveJob {
        edit,
        transaction,
    })));
    let backup = quorum.image.clone();
    quorum.create("later", 1);
    let copies = Copies::of_all(&quorum);
    let mut sources = copies.sources();
    sources.backup = Some(&backup);
    let image = sources.run().unwrap().cluster.image;
    let events = image.history().range(..);
    let added: Vec<_> = events
        .filter(|it| it.id.index > quorum.image.index())
        .collect();
    let found = added.iter().map(|it| format!("{} {}", it.kind, it.subject));
    let expected = [
        "STATE_REBUILT cluster",
        "BROKER_RELEASED brokers/3",
        "JOB_INTERRUPTED jobs/30",
    ];
    assert_eq!(found.collect::<Vec<_>>(), expected);
    assert_eq!(added[2].job, Some(JobId(30)));
    assert!(added[2].message.contains("was draining broker 2"));
}
