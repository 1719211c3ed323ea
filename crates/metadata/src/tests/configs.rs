//! Tests for topic, broker and user configs.

use super::fixtures::{Cluster, assigned, configure, create_assigned, edit, set};
use crate::ConfigAction::{Append, Delete, Set, Subtract};
use crate::ConfigSource::{BuiltIn, Defaults, Own};
use crate::RejectionCode::{InvalidConfig, UnsupportedVersion};
use crate::{Command, ConfigSpec, FeatureLevel, Reply, Scope, TopicConfigs};

fn orders() -> Cluster {
    let mut cluster = Cluster::with_brokers(2);
    cluster.expect(assigned("orders", &[&[1, 2]]));
    cluster
}

#[test]
fn topic_config_overrides_broker_default_which_overrides_built_in() {
    let mut cluster = orders();
    cluster.expect(set("brokers/default", "log.retention.ms", "20"));
    cluster.expect(set("orders", "retention.ms", " 10 "));
    let topic = cluster.topic("orders");
    let all = cluster.image.describe_topic(&topic);
    let found = all
        .iter()
        .find(|config| config.spec.name == "retention.ms")
        .unwrap();
    assert_eq!(
        found.values,
        [
            (Own, Some("10")),
            (Defaults, Some("20")),
            (BuiltIn, Some("604800000"))
        ]
    );
    cluster.expect(Command::AlterConfigs(configure(
        "orders",
        Delete,
        "retention.ms",
        "",
    )));
    assert_eq!(
        cluster
            .image
            .topic_setting(&cluster.topic("orders"), "retention.ms"),
        Some("20")
    );
}

#[test]
fn append_and_subtract_start_from_the_effective_value() {
    let mut cluster = orders();
    for (action, value, changed, result) in [
        (Append, "compact", 1, "delete,compact"),
        (Append, "compact", 0, "delete,compact"),
        (Subtract, "delete", 1, "compact"),
    ] {
        let command = Command::AlterConfigs(configure("orders", action, "cleanup.policy", value));
        assert_eq!(cluster.expect(command), Reply::ConfigsAltered(changed));
        assert_eq!(
            cluster.topic("orders").configs.own("cleanup.policy"),
            Some(result)
        );
    }
}

#[test]
fn invalid_edit_rejects_the_whole_request_and_names_the_config() {
    let mut cluster = orders();
    for (action, name, value) in [
        (Set, "retention.ms", "-2"),
        (Set, "retention.ms", "soon"),
        (Set, "min.cleanable.dirty.ratio", "1.1"),
        (Set, "min.insync.replicas", "3"),
        (Set, "retention", "1"),
        (Set, "segment.ms", "6"),
        (Append, "retention.ms", "1"),
        (Subtract, "cleanup.policy", "delete"),
    ] {
        let mut body = configure("orders", Set, "segment.ms", "5");
        body.edits.push(edit(action, name, value));
        let rejection = cluster.reject(Command::AlterConfigs(body));
        assert_eq!(rejection.code, InvalidConfig, "{rejection}");
        assert!(rejection.message.contains(name), "{rejection}");
    }
}

#[test]
fn defaults_are_valid_and_canonical() {
    let scopes = [Scope::Broker(None), Scope::User(None)];
    let specs = scopes
        .iter()
        .flat_map(ConfigSpec::of_scope)
        .chain(crate::rows::config::TOPIC_CONFIGS.iter().copied());
    for spec in specs.filter(|spec| !spec.default.is_empty()) {
        assert_eq!(
            spec.canonical(spec.name, spec.default).as_deref(),
            Ok(spec.default)
        );
    }
}

#[test]
fn passwords_are_never_described_printed_or_hashed() {
    let with = |password: &str| {
        let mut cluster = orders();
        let command = set("brokers/1", "ssl.key.password", password);
        cluster.expect(command.clone());
        assert_eq!(
            cluster.expect(command.clone()),
            Reply::ConfigsAltered(1),
            "the response should not reveal that the password is unchanged"
        );
        let described = cluster.image.describe(&Scope::parse("brokers/1").unwrap());
        assert!(!format!("{command:?} {described:?} {:?}", cluster.image).contains(password));
        let long = cluster.reject(set(
            "brokers/1",
            "ssl.key.password",
            &password.repeat(10_000),
        ));
        assert!(!long.message.contains(password));
        cluster.image.state_hash()
    };
    assert_eq!(with("first-secret"), with("second-secret"));
}

#[test]
fn topic_creation_with_newer_config_requires_level_4() {
    let mut cluster = Cluster::at_level(FeatureLevel(3));
    cluster.start_broker(1);
    let mut create = super::fixtures::create_topic("orders", 1, 1);
    create.configs = TopicConfigs::parse([("segment.ms", "5")]).unwrap();
    cluster.expect_rejection(Command::CreateTopic(create), UnsupportedVersion, "command");
}

#[test]
fn rejection_stays_short_for_very_long_config_name() {
    let name = format!("cleanup{}policy", ".".repeat(100_000));
    let rejection = orders().reject(Command::AlterConfigs(configure(
        "orders", Subtract, &name, "delete",
    )));
    assert!(format!("{rejection:?}").len() < 1000);
}

/// In each case, the last config conflicts with the preceding ones.
const CONFLICTS: [&[(&str, &str)]; 5] = [
    &[
        ("min.compaction.lag.ms", "11"),
        ("max.compaction.lag.ms", "10"),
    ],
    &[
        ("remote.storage.enable", "true"),
        ("cleanup.policy", "compact,delete"),
    ],
    &[
        ("remote.storage.enable", "true"),
        ("local.retention.ms", "604800001"),
    ],
    &[
        ("local.retention.ms", "-1"),
        ("remote.storage.enable", "true"),
    ],
    &[
        ("remote.storage.enable", "true"),
        ("local.retention.bytes", "11"),
        ("retention.bytes", "10"),
    ],
];

#[test]
fn conflicting_topic_configs_are_rejected_on_create_and_alter() {
    for settings in CONFLICTS {
        let mut cluster = orders();
        let mut create = create_assigned("other", &[&[1]]);
        create.configs = TopicConfigs::parse(settings.iter().copied()).unwrap();
        assert_eq!(
            cluster.reject(Command::CreateTopic(create)).code,
            InvalidConfig
        );
        let ((name, value), valid) = settings.split_last().unwrap();
        for (name, value) in valid {
            cluster.expect(set("orders", name, value));
        }
        cluster.expect_rejection(set("orders", name, value), InvalidConfig, name);
    }
}

#[test]
fn conflicts_are_checked_against_effective_values() {
    let (min, max) = (
        "log.cleaner.min.compaction.lag.ms",
        "log.cleaner.max.compaction.lag.ms",
    );
    let mut cluster = orders();
    cluster.expect(set("brokers/default", max, "10"));
    cluster.expect(set("brokers/default", min, "10"));
    for (owner, name) in [
        ("brokers/default", min),
        ("brokers/1", min),
        ("orders", "min.compaction.lag.ms"),
    ] {
        cluster.expect_rejection(set(owner, name, "11"), InvalidConfig, name);
    }
}

#[test]
fn conflict_stored_at_level_5_does_not_block_other_configs() {
    for settings in CONFLICTS {
        let mut cluster = Cluster::at_level_with_brokers(FeatureLevel(5), 1);
        cluster.expect(assigned("orders", &[&[1]]));
        for (name, value) in settings {
            cluster.expect(set("orders", name, value));
        }
        cluster.expect(Command::SetFeatureLevel(FeatureLevel::MAX));
        cluster.expect(set("orders", "segment.ms", "5"));
    }
}
