//! Rebuilds from copies of several generations.

use dmq_metadata::kafka::{Acl, AclOperation, PatternType, Permission, ResourceType};
use dmq_metadata::{
    AdoptReplicas, AlterAcls, Command, ConfirmKafkaRecovery, DeleteTopic, FeatureLevel, TopicRef,
};

use super::fixture::{Copies, Quorum};
use super::{Rebuild, error, topics};

fn rebuilt(sources: Rebuild<'_>) -> Quorum {
    Quorum::restored(sources.run().unwrap().cluster.image)
}

fn fence(quorum: &mut Quorum, broker: u32) {
    quorum.run(Command::FenceBroker(quorum.session(broker)));
}

/// Broker 2 has stayed with `old`.
fn copies_of(old: &Quorum, new: &Quorum) -> Copies {
    let mut copies = Copies::new();
    for (broker, quorum) in [(1, new), (2, old), (3, new)] {
        copies.add(broker, quorum);
    }
    copies
}

#[test]
fn broker_that_is_down_during_several_rebuilds_is_only_behind() {
    for fenced_in in 0..4 {
        let old = Quorum::new(9_000);
        let (mut new, end) = (Quorum::of(old.image.clone()), old.image.kafka_offset());
        new.create("first", 1);
        for round in 0..3 {
            if round == fenced_in {
                fence(&mut new, 2);
                new.set("orders", "retention.ms", "-1");
            } else if round < fenced_in {
                new.create(&format!("between-{round}"), 1);
            }
            let copies = copies_of(&old, &new);
            let mut sources = copies.sources();
            // No leader has replaced the placeholder among the voters.
            sources.id_base = Some(9_000);
            sources.from_broker = (round == 2).then_some(2);
            let next = rebuilt(sources);
            assert_eq!(topics(&next.image), topics(&new.image));
            assert!(!next.image.is_lost_offset(end) && next.image.holds().is_empty());
            assert_eq!(next.image.is_lost_offset(end + 1), round > 0);
            new = next;
        }
    }
}

#[test]
fn copy_with_a_change_of_its_own_is_no_ancestor() {
    let changes: [fn(&mut Quorum); 4] = [
        |it| it.create("own", 1),
        |it| it.set("orders", "retention.ms", "-1"),
        |it| fence(it, 1),
        |it| {
            fence(it, 1);
            fence(it, 3);
        },
    ];
    for (number, change) in changes.into_iter().enumerate() {
        for fenced in [&[][..], &[2], &[2, 3]] {
            let mut old = Quorum::new(9_000);
            let mut new = Quorum::restored(old.image.clone());
            change(&mut old);
            for broker in fenced {
                fence(&mut new, *broker);
            }
            let text = error(copies_of(&old, &new).sources());
            assert!(text.contains("different histories"), "{number}: {text}");
        }
    }
}

#[test]
fn backup_shows_that_a_broker_is_behind_even_without_its_copy() {
    let old = Quorum::new(9_000);
    let mut new = Quorum::restored(old.image.clone());
    let topic = TopicRef::Name("orders".parse().unwrap());
    new.run(Command::DeleteTopic(DeleteTopic::new(topic)));
    let (mut copies, end) = (Copies::new(), old.image.kafka_offset());
    copies.add(1, &new);
    assert!(rebuilt(copies.sources()).image.is_lost_offset(end));
    for copies in [copies, copies_of(&old, &new)] {
        let mut sources = copies.sources();
        sources.backup = Some(&new.image);
        let image = rebuilt(sources).image;
        assert!(!image.is_lost_offset(end) && image.is_lost_offset(end + 1));
    }
}

#[test]
fn events_of_the_backup_survive() {
    let quorum = Quorum::new(9_000);
    let copies = Copies::of_all(&quorum);
    let mut sources = copies.sources();
    sources.backup = Some(&quorum.image);
    let image = rebuilt(sources).image;
    let mut events: Vec<_> = image.history().range(..).collect();
    assert!(events.iter().all(|event| event.id.index < image.index()));
    assert_eq!(events.pop().unwrap().kind.as_str(), "STATE_REBUILT");
    assert_eq!(events, quorum.image.history().range(..).collect::<Vec<_>>());
}

#[test]
fn choice_is_stored_until_it_is_confirmed() {
    let mut old = Quorum::new(9_000);
    let new = Quorum::restored(old.image.clone());
    old.create("own", 1);
    let (copies, end) = (copies_of(&old, &new), old.image.kafka_offset());
    for (level_max, level) in [(None, FeatureLevel::MAX), (Some(10), FeatureLevel::MIN)] {
        let mut sources = copies.sources();
        (sources.from_broker, sources.level_max) = (Some(1), level_max);
        let mut quorum = rebuilt(sources);
        assert_eq!(quorum.image.feature_level(), level);
        assert!(quorum.image.is_abandoned_offset(end));
        for accepts_older in [false, true] {
            let adopt = AdoptReplicas {
                offset: end,
                accepts_older,
                stale_brokers: Vec::new(),
                partitions: Vec::new(),
            };
            let outcome = quorum.try_run(Command::AdoptReplicas(adopt));
            assert_eq!(outcome.is_ok(), accepts_older);
        }
        quorum.run(Command::ConfirmKafkaRecovery(ConfirmKafkaRecovery));
        assert!(
            quorum
                .image
                .properties()
                .all(|row| !row.name.contains("offsets"))
        );
    }
}

#[test]
fn report_warns_of_an_ancestor_that_may_be_outdated_or_denies_more() {
    let mut old = Quorum::new(9_000);
    let mut new = Quorum::restored(old.image.clone());
    let report = copies_of(&old, &new).rebuild().report;
    assert!(
        report.contains("copy of broker 2 may be outdated"),
        "{report}"
    );
    let denial = Acl {
        resource_type: ResourceType::Topic,
        pattern: PatternType::Literal,
        resource_name: "orders".into(),
        principal: "User:eve".into(),
        host: "*".into(),
        operation: AclOperation::Read,
        permission: Permission::Deny,
    };
    let (create, delete) = (vec![denial], Vec::new());
    old.run(Command::AlterAcls(AlterAcls { create, delete }));
    fence(&mut new, 2);
    let report = copies_of(&old, &new).rebuild().report;
    assert!(
        report.contains("no longer denied") && !report.contains("outdated"),
        "{report}"
    );
}
