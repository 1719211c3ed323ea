//! Delayed deletion, undelete and purge.

use super::fixtures::{
    Cluster, assigned, by_name, create, delete, delete_later, elect, leader_and_isr, reassign,
    restart_kafka_broker, serving, serving_at, set, undelete,
};
use super::policies::store;
use super::properties::check_image;
use crate::RejectionCode::{
    InvalidRequest, PolicyViolation, UnknownTopicOrPartition, UnsupportedVersion,
};
use crate::events::EventKind;
use crate::kafka::topic_configs;
use crate::{
    BrokerId, Command, DELETION_DELAY_MAX_MS, Election, ExpireDeletions, FeatureLevel, LogIndex,
    PurgeTopic, Reply, start_new_history_at,
};

const HOUR: u64 = 3_600_000;
const DAY: u64 = 24 * HOUR;

/// Broker 2 leads `orders`, although broker 1 is preferred and in sync.
fn with_orders() -> Cluster {
    let mut cluster = serving(3);
    cluster.expect(assigned("orders", &[&[1, 2, 3]]));
    cluster.expect(elect("orders", 0, Election::Designated(BrokerId(2))));
    cluster
}

fn purge(name: &str) -> Command {
    let topic = by_name(name);
    Command::PurgeTopic(PurgeTopic { topic })
}

fn expire_at(cluster: &mut Cluster, log_time: u64) {
    cluster.log_time = log_time;
    cluster.expect(Command::ExpireDeletions(ExpireDeletions));
    check_image(&cluster.image);
}

fn sent(cluster: &Cluster, name: &str) -> Option<String> {
    let topic = cluster.topic("orders");
    let mut configs = topic_configs(&cluster.image, &topic).into_iter();
    configs
        .find(|config| config.0 == name)
        .map(|config| config.1)
}

fn events(cluster: &Cluster) -> Vec<EventKind> {
    let all = cluster.image.history().range(..).map(|event| event.kind);
    all.filter(|kind| kind.as_str().starts_with("TOPIC_"))
        .collect()
}

#[test]
fn deleted_topic_gets_no_leader_until_its_last_one_returns_with_the_undelete() {
    let mut cluster = with_orders();
    cluster.expect(set("orders", "unclean.leader.election.enable", "true"));
    cluster.expect(delete_later("orders", DAY));
    for id in 1..=3 {
        cluster.fence(id);
        cluster.unfence(id);
    }
    let state = |cluster: &Cluster| leader_and_isr(&cluster.partition("orders", 0));
    assert_eq!(
        state(&cluster),
        "leader none isr [] eligible [1, 2, 3] epochs 2/2"
    );
    assert_eq!(cluster.image.counts().offline_partitions, 0);
    check_image(&cluster.image);
    for command in [
        elect("orders", 0, Election::Unclean),
        reassign("orders", 0, &[1, 2]),
        set("orders", "retention.ms", "1"),
        delete("orders"),
    ] {
        let rejection = cluster.reject(command);
        assert_eq!(rejection.code, UnknownTopicOrPartition);
        assert!(rejection.message.contains("topics undelete orders"));
    }

    cluster.expect(undelete("orders"));
    assert_eq!(cluster.partition("orders", 0).leader, Some(BrokerId(2)));
    check_image(&cluster.image);
    let expected = [
        EventKind::TopicCreated,
        EventKind::TopicDeleted,
        EventKind::TopicUndeleted,
    ];
    assert_eq!(events(&cluster), expected);
}

#[test]
fn replica_that_crashed_meanwhile_does_not_lead_after_the_undelete() {
    let mut cluster = with_orders();
    cluster.expect(delete_later("orders", DAY));
    cluster.fence(2);
    let Command::RegisterBroker(mut crashed) = restart_kafka_broker(&cluster.image, 2) else {
        unreachable!()
    };
    crashed.previous_epoch = None;
    cluster.expect(Command::RegisterBroker(crashed));
    cluster.unfence(2);
    cluster.expect(undelete("orders"));
    assert_eq!(cluster.partition("orders", 0).leader, Some(BrokerId(1)));
}

#[test]
fn undelete_without_a_running_replica_starts_an_outage() {
    let mut cluster = with_orders();
    cluster.expect(delete_later("orders", DAY));
    for id in 1..=3 {
        cluster.fence(id);
    }
    cluster.expect(undelete("orders"));
    assert_eq!(cluster.image.counts().offline_partitions, 1);
    assert_eq!(events(&cluster).last(), Some(&EventKind::TopicOffline));
    cluster.unfence(3);
    assert_eq!(cluster.partition("orders", 0).leader, Some(BrokerId(3)));
}

#[test]
fn name_stays_reserved_until_the_delay_ends_or_the_topic_is_purged() {
    let mut cluster = with_orders();
    cluster.expect(create("a.b", 1, 1));
    cluster.expect_rejection(purge("orders"), InvalidRequest, "topicName");
    cluster.expect_rejection(undelete("orders"), InvalidRequest, "topicName");
    cluster.expect(delete_later("orders", DAY));
    cluster.expect(delete_later("a.b", 2 * DAY));
    expire_at(&mut cluster, DAY - 1);
    for name in ["orders", "a_b"] {
        cluster.expect_rejection(create(name, 1, 1), PolicyViolation, "topicName");
    }
    expire_at(&mut cluster, DAY);
    cluster.expect_rejection(undelete("orders"), UnknownTopicOrPartition, "topicName");
    assert_eq!(events(&cluster).last(), Some(&EventKind::TopicPurged));
    cluster.expect(create("orders", 1, 1));
    cluster.expect(purge("a.b"));
    cluster.expect(create("a_b", 1, 1));
    check_image(&cluster.image);
}

#[test]
fn nothing_expires_during_the_delay_or_the_grace_period() {
    for (retention, hidden, grace) in [(DAY, 9 * HOUR, HOUR), (DAY, 500, 500), (700, HOUR, 700)] {
        let (mut cluster, retention) = (with_orders(), retention.to_string());
        cluster.expect(set("orders", "retention.ms", &retention));
        cluster.expect(set("orders", "retention.bytes", "5000"));
        cluster.expect(delete_later("orders", DAY));
        assert_eq!(sent(&cluster, "retention.bytes").unwrap(), "-1");
        cluster.log_time = hidden;
        cluster.expect(undelete("orders"));
        assert_eq!(sent(&cluster, "retention.bytes").unwrap(), "5000");
        expire_at(&mut cluster, hidden + grace - 1);
        assert_eq!(sent(&cluster, "retention.ms").unwrap(), "-1");
        assert!(sent(&cluster, "min.compaction.lag.ms").is_some());
        expire_at(&mut cluster, hidden + grace);
        assert_eq!(sent(&cluster, "retention.ms"), Some(retention));
        assert_eq!(sent(&cluster, "min.compaction.lag.ms"), None);
        expire_at(&mut cluster, 9 * DAY);
        assert_eq!(cluster.image.counts().live_topics(), 1);
    }
}

#[test]
fn request_can_lengthen_the_delay_of_a_policy_but_not_shorten_it() {
    let mut cluster = serving(1);
    cluster.expect(store("*", "deletionDelayMs=500"));
    cluster.expect(store("scratch", "deletionDelayMs=0"));
    for (name, asked, applied) in [
        ("a", 0, 500),
        ("b", 1, 500),
        ("c", 900, 900),
        ("scratch", 0, 0),
    ] {
        cluster.expect(create(name, 1, 1));
        let reply = cluster.expect(delete_later(name, asked));
        assert!(matches!(reply, Reply::TopicDeleted(it) if it.delay_ms == applied));
    }
    assert_eq!(cluster.image.counts().deleted_topics, 3);
    let too_long = delete_later("a", DELETION_DELAY_MAX_MS + 1);
    cluster.expect_rejection(too_long, InvalidRequest, "delayMs");
}

#[test]
fn delay_is_rejected_where_it_needs_a_leader_or_a_higher_level() {
    let mut cluster = serving(2);
    cluster.expect(assigned("moving", &[&[1]]));
    cluster.expect(reassign("moving", 0, &[2]));
    cluster.expect_rejection(delete_later("moving", 1), InvalidRequest, "topicName");
    cluster.expect(set(
        "brokers/default",
        "remote.log.storage.system.enable",
        "true",
    ));
    cluster.expect(create("tiered", 1, 1));
    cluster.expect(set("tiered", "remote.storage.enable", "true"));
    cluster.expect(store("*", "deletionDelayMs=1"));
    cluster.expect_rejection(delete("tiered"), PolicyViolation, "topicName");

    let mut cluster = serving_at(FeatureLevel::MIN, 1);
    cluster.expect(create("orders", 1, 1));
    cluster.expect_rejection(delete_later("orders", 1), UnsupportedVersion, "command");
}

#[test]
fn restore_does_not_purge_a_topic_that_was_undeleted_since_the_backup() {
    let mut cluster = with_orders();
    cluster.expect(delete_later("orders", 1));
    start_new_history_at(&mut cluster.image, LogIndex(1 << 32)).unwrap();
    expire_at(&mut cluster, DELETION_DELAY_MAX_MS - 1);
    assert!(cluster.topic("orders").is_deleted());
    expire_at(&mut cluster, DELETION_DELAY_MAX_MS);
    assert_eq!(cluster.image.counts().topics, 0);
}

#[test]
fn undelete_after_a_restore_gets_the_longest_grace_period() {
    let mut cluster = with_orders();
    cluster.expect(delete_later("orders", DAY));
    start_new_history_at(&mut cluster.image, LogIndex(1 << 32)).unwrap();
    cluster.expect(undelete("orders"));
    expire_at(&mut cluster, HOUR - 1);
    assert_eq!(sent(&cluster, "retention.ms").unwrap(), "-1");
}

#[test]
fn event_of_a_deletion_has_the_topics_definition_from_level_11() {
    for level in [FeatureLevel::MIN, FeatureLevel::MAX] {
        let mut cluster = serving_at(level, 2);
        cluster.expect(create("orders", 5, 2));
        cluster.expect(set("orders", "retention.ms", "9000"));
        cluster.expect(delete("orders"));
        let event = cluster.image.history().latest(EventKind::TopicDeleted);
        let defined = event.unwrap().topic.as_ref().map(|topic| {
            let retention = topic.configs.own("retention.ms");
            (topic.partition_count, topic.replication_factor, retention)
        });
        let expected = (level == FeatureLevel::MAX).then_some((5, 2, Some("9000")));
        assert_eq!(defined, expected);
    }
}
