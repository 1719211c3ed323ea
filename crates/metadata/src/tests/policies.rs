//! Topic policies, and the protection of Kafka's internal topics.

use std::collections::BTreeMap;

use dmq_ids::Rng;

use super::fixtures::{
    Cluster, assigned, by_name, configure, create, delete, reassign, serving, serving_at, set,
};
use super::generators::one_of;
use crate::{
    AlterTopicPolicies, Command, ConfigAction, CreatePartitions, FeatureLevel, Operation, Policies,
    Property, RejectionCode, Scope, TOPIC_POLICIES_MAX, TopicPolicy, Transaction,
};

const OFFSETS: &str = "__consumer_offsets";

fn policy(pattern: &str, fields: &str) -> TopicPolicy {
    let row = Property {
        scope: Scope::TopicPolicies,
        name: pattern.to_owned(),
        value: fields.to_owned(),
    };
    TopicPolicy::from_row(&row).unwrap()
}

pub(super) fn store(pattern: &str, fields: &str) -> Command {
    Command::AlterTopicPolicies(AlterTopicPolicies {
        set: vec![policy(pattern, fields)],
        delete: Vec::new(),
    })
}

fn grow(topic: &str, count: u32) -> Command {
    Command::CreatePartitions(CreatePartitions {
        topic: by_name(topic),
        count,
        assigned: None,
    })
}

fn unset(owner: &str, name: &str) -> Command {
    Command::AlterConfigs(configure(owner, ConfigAction::Delete, name, ""))
}

#[track_caller]
fn assert_violates(cluster: &mut Cluster, command: Command, part: &str) {
    let rejection = cluster.run(command).unwrap_err();
    assert_eq!(
        rejection.code,
        RejectionCode::PolicyViolation,
        "{rejection:?}"
    );
    assert!(rejection.message.contains(part), "{rejection:?}");
}

fn violations(cluster: &Cluster) -> Vec<String> {
    let policies = Policies::of(&cluster.image);
    let found = policies.violations(&cluster.image, &BTreeMap::new());
    let lines = found
        .iter()
        .map(|unmet| format!("{}: {}", unmet.topic, unmet.requirement));
    lines.collect()
}

#[test]
fn internal_topic_is_protected_until_a_policy_names_it() {
    let mut cluster = serving(3);
    cluster.expect(store("*", "maxPartitions=1 protected=false"));
    cluster.expect(create(OFFSETS, 2, 3));
    cluster.expect(set(OFFSETS, "cleanup.policy", "compact"));
    let harmful = || {
        [
            (grow(OFFSETS, 3), "added partitions"),
            (
                set(OFFSETS, "cleanup.policy", "compact,delete"),
                "a shorter retention",
            ),
            (unset(OFFSETS, "cleanup.policy"), "losing compaction"),
            (delete(OFFSETS), "deletion"),
        ]
    };
    cluster.expect(store(OFFSETS, "minReplicas=2"));
    for (command, harm) in harmful() {
        assert_violates(
            &mut cluster,
            command,
            &format!("internal topics are protected from {harm}"),
        );
    }
    cluster.expect(set(OFFSETS, "segment.bytes", "2000000"));
    cluster.expect(set("brokers/default", "log.retention.bytes", "1000"));
    cluster.expect(store(OFFSETS, "protected=false"));
    for (command, _) in harmful() {
        cluster.expect(command);
    }
}

#[test]
fn internal_topic_is_not_protected_at_level_10_or_without_kafka() {
    for mut cluster in [serving_at(FeatureLevel::MIN, 1), Cluster::with_brokers(1)] {
        cluster.expect(create(OFFSETS, 1, 1));
        cluster.expect(delete(OFFSETS));
    }
}

#[test]
fn protected_topic_keeps_its_records_whichever_config_is_edited() {
    let mut cluster = serving(3);
    for name in ["prod-log", "prod-table", "prod-scratch"] {
        cluster.expect(create(name, 1, 3));
    }
    cluster.expect(set("prod-table", "cleanup.policy", "compact"));
    cluster.expect(store("prod-*", "protected=true"));
    cluster.expect(store("prod-scratch", "protected=false"));
    cluster.expect(store("prod-log", "maxPartitions=5"));
    let Command::DeleteTopic(deletion) = delete("prod-log") else {
        unreachable!()
    };
    let in_transaction = Command::Transaction(Transaction {
        then: vec![Operation::DeleteTopic(deletion)],
        ..Transaction::default()
    });
    for command in [
        delete("prod-log"),
        in_transaction,
        set("prod-log", "retention.ms", "7"),
        set("prod-log", "retention.bytes", "1000000"),
        set("prod-log", "cleanup.policy", "compact"),
        set("prod-table", "cleanup.policy", "delete"),
        set("prod-table", "cleanup.policy", "compact,delete"),
        set("brokers/default", "log.retention.ms", "7"),
        set("brokers/1", "log.retention.ms", "7"),
    ] {
        assert_violates(&mut cluster, command, "topic policy 'prod-*' protects it");
    }
    cluster.expect(grow("prod-log", 2));
    cluster.expect(set("prod-table", "retention.ms", "7"));
    cluster.expect(set("prod-log", "retention.ms", "-1"));
    cluster.expect(set("brokers/1", "log.retention.ms", "7"));
    assert_violates(
        &mut cluster,
        unset("prod-log", "retention.ms"),
        "a shorter retention",
    );
    cluster.expect(delete("prod-scratch"));
}

#[test]
fn protected_topic_is_never_compared_with_a_value_that_only_brokers_know() {
    let mut cluster = serving(3);
    cluster.expect(create("inherits", 1, 3));
    cluster.expect(create("states", 1, 3));
    cluster.expect(set("states", "retention.ms", "1000"));
    cluster.expect(set("states", "cleanup.policy", "delete"));
    cluster.expect(store("*", "protected=true"));
    // Each of these looks harmless beside Kafka's defaults.
    for command in [
        set("inherits", "retention.ms", "1209600000"),
        set("inherits", "cleanup.policy", "delete"),
        set("brokers/default", "log.retention.ms", "1209600000"),
        set("brokers/1", "log.cleanup.policy", "delete"),
        unset("states", "retention.ms"),
        unset("states", "cleanup.policy"),
    ] {
        assert_violates(&mut cluster, command, "server.properties");
    }
    cluster.expect(set("inherits", "retention.ms", "-1"));
    cluster.expect(set("states", "retention.ms", "2000"));
}

#[test]
fn new_topic_must_meet_every_requirement() {
    for (fields, requirement) in [
        ("minReplicas=3", "at least 3 replicas"),
        ("minInsyncReplicas=3", "a min.insync.replicas of at least 3"),
        (
            "minRetentionMs=604800001",
            "a retention.ms of at least 604800001",
        ),
        ("maxPartitions=3", "at most 3 partitions"),
    ] {
        let mut cluster = serving(3);
        cluster.expect(create("prod-old", 4, 2));
        cluster.expect(store("prod-*", fields));
        let rule = format!("topic policy 'prod-*' requires {requirement}");
        assert_violates(&mut cluster, create("prod-new", 4, 2), &rule);
        cluster.expect(create("test", 4, 2));
        assert_eq!(violations(&cluster), [format!("prod-old: {requirement}")]);
    }
}

#[test]
fn retention_of_a_single_broker_counts_against_a_policy() {
    let mut cluster = serving(3);
    cluster.expect(create("old", 1, 3));
    cluster.expect(set("brokers/1", "log.retention.ms", "7"));
    cluster.expect(store("*", "minRetentionMs=100"));
    assert_violates(&mut cluster, create("new", 1, 3), "at least 100");
    assert_eq!(violations(&cluster).len(), 1);
}

#[test]
fn no_prefix_keeps_a_broker_from_creating_the_topic_of_tiered_storage() {
    let mut cluster = serving(3);
    cluster.expect(store("*", "maxPartitions=1"));
    cluster.expect(create("__remote_log_metadata", 2, 3));
    assert_violates(&mut cluster, delete("__remote_log_metadata"), "internal");
}

#[test]
fn policy_blocks_neither_a_failover_nor_a_repair() {
    let mut cluster = serving(4);
    cluster.expect(assigned("t", &[&[1, 2]]));
    cluster.expect(set("t", "min.insync.replicas", "1"));
    cluster.expect(store(
        "t",
        "minReplicas=4 minInsyncReplicas=3 protected=true",
    ));
    assert_violates(&mut cluster, reassign("t", 0, &[2]), "at least 4 replicas");
    cluster.fence(1);
    assert_eq!(cluster.partition("t", 0).leader.unwrap().0, 2);
    for target in [&[2, 3][..], &[2, 3, 4], &[]] {
        cluster.expect(reassign("t", 0, target));
    }
    cluster.expect(set("t", "min.insync.replicas", "2"));
}

#[test]
fn accepted_change_never_adds_a_violation_in_random_histories() {
    let (mut accepted, mut rejected) = (0, 0);
    for seed in 0..40 {
        let rng = &mut Rng::new(seed);
        let mut cluster = serving(3);
        cluster.expect(create("a", 1, 1 + rng.scaled(3)));
        cluster.expect(store(
            "*",
            "minReplicas=2 minRetentionMs=100 maxPartitions=3",
        ));
        cluster.expect(store("b*", "minInsyncReplicas=2"));
        for _ in 0..40 {
            let topic = one_of(rng, &["a", "b", "bb"]);
            let retention = one_of(rng, &["-1", "7", "100"]);
            let minimum = one_of(rng, &["1", "2"]);
            let command = match rng.below(8) {
                0 => create(topic, 1 + rng.scaled(4), 1 + rng.scaled(3)),
                1 => grow(topic, 1 + rng.scaled(5)),
                2 => set(topic, "retention.ms", retention),
                3 => set(topic, "min.insync.replicas", minimum),
                4 => set("brokers/default", "log.retention.ms", retention),
                5 => set("brokers/default", "min.insync.replicas", minimum),
                6 => unset(topic, one_of(rng, &["retention.ms", "min.insync.replicas"])),
                _ => set(topic, "cleanup.policy", one_of(rng, &["compact", "delete"])),
            };
            let before = violations(&cluster);
            match cluster.run(command) {
                Ok(_) => accepted += 1,
                Err(error) => rejected += u32::from(error.code == RejectionCode::PolicyViolation),
            }
            let after = violations(&cluster);
            assert!(
                after.iter().all(|line| before.contains(line)),
                "seed {seed}: {after:?}"
            );
        }
    }
    assert!(accepted > 200 && rejected > 100, "{accepted}, {rejected}");
}

#[test]
fn invalid_policies_are_rejected() {
    let mut cluster = Cluster::new();
    for (pattern, fields, field) in [
        ("", "protected=true", "pattern"),
        ("a*b", "protected=true", "pattern"),
        ("**", "protected=true", "pattern"),
        ("a", "minReplicas=0", "minReplicas"),
    ] {
        cluster.expect_rejection(store(pattern, fields), RejectionCode::InvalidRequest, field);
    }
    for number in 0..TOPIC_POLICIES_MAX {
        cluster.expect(store(&format!("t{number}"), "protected=true"));
    }
    cluster.expect(store("t0", "protected=false"));
    let extra = store("extra", "protected=true");
    cluster.expect_rejection(extra, RejectionCode::InvalidRequest, "set");
}
