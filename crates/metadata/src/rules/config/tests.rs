//! Tests for the config rules of feature level 7.

use dmq_ids::Rng;

use crate::ConfigAction::{Append, Delete, Set, Subtract};
use crate::RejectionCode::{InvalidConfig, TopicDeletionDisabled, UnsupportedVersion};
use crate::kafka::{config_problems, property_value, property_value_at, topic_configs};
use crate::rows::config::{ConfigSpec, REMOTE_STORAGE, TIERED_STORAGE};
use crate::rows::wire::Wire;
use crate::tests::fixtures::{
    Cluster, by_name, configure, create, create_topic, delete, edit, set,
};
use crate::tests::generators::one_of;
use crate::tests::kafka::enable;
use crate::{
    Batch, Command, Comparison, CreateTopic, DeleteTopic, FeatureLevel, Operation, Relation, Reply,
    Scope, Subject, TopicConfigs, Transaction,
};

const DEFAULTS: &str = "brokers/default";
const TOPIC_NAMES: &str = "additional.topic.config.names";
const GROUP_NAMES: &str = "additional.group.config.names";
const SESSION: &str = "consumer.session.timeout.ms";
const MIN_SESSION: &str = "group.consumer.min.session.timeout.ms";

/// Creates a cluster with the topic `orders`, which does not serve Kafka.
fn plain(level: u32) -> Cluster {
    let mut cluster = Cluster::at_level_with_brokers(FeatureLevel(level), 1);
    cluster.expect(create("orders", 1, 1));
    cluster
}

fn serving(level: u32) -> Cluster {
    let mut cluster = plain(level);
    cluster.expect(enable());
    cluster
}

fn tiered() -> Cluster {
    let mut cluster = serving(7);
    cluster.expect(set(DEFAULTS, TIERED_STORAGE, "true"));
    cluster.expect(set("orders", REMOTE_STORAGE, "true"));
    cluster
}

fn unset(owner: &str, name: &str) -> Command {
    Command::AlterConfigs(configure(owner, Delete, name, ""))
}

fn set_all(owner: &str, configs: &[(&str, &str)]) -> Command {
    let mut alter = configure(owner, Set, "", "");
    alter.edits = configs.iter().map(|it| edit(Set, it.0, it.1)).collect();
    Command::AlterConfigs(alter)
}

fn stored(configs: &[(&str, &str)]) -> TopicConfigs {
    TopicConfigs::from_stored(configs.iter().map(|it| (it.0.to_owned(), it.1.to_owned())))
}

fn create_with(configs: &[(&str, &str)]) -> Command {
    Command::CreateTopic(CreateTopic {
        configs: stored(configs),
        ..create_topic("other", 1, 1)
    })
}

/// Returns the value that brokers receive.
fn received(cluster: &Cluster, topic: &str, name: &str) -> Option<String> {
    let topic = cluster.topic(topic);
    let mut all = topic_configs(&cluster.image, &topic).into_iter();
    all.find(|it| it.0 == name).map(|it| it.1)
}

#[track_caller]
fn expect_invalid(cluster: &mut Cluster, command: Command, part: &str) {
    let rejection = cluster.reject(command);
    assert_eq!(rejection.code, InvalidConfig, "{rejection}");
    assert!(rejection.message.contains(part), "{rejection}");
}

#[test]
fn disabled_deletion_binds_every_command_in_any_cluster() {
    let name = "delete.topic.enable";
    for mut cluster in [plain(7), serving(7)] {
        expect_invalid(&mut cluster, set("brokers/1", name, "false"), DEFAULTS);
        cluster.expect(set(DEFAULTS, name, "FALSE"));
        cluster.expect_rejection(delete("orders"), TopicDeletionDisabled, name);
        let topic = by_name("orders");
        let operations = vec![Operation::DeleteTopic(DeleteTopic::new(topic))];
        let transaction = Command::Transaction(Transaction {
            then: operations.clone(),
            ..Transaction::default()
        });
        assert_eq!(cluster.reject(transaction).code, TopicDeletionDisabled);
        cluster.expect(Command::Batch(Batch { operations }));
        assert_eq!(cluster.image.counts().topics, 1);
        cluster.expect(unset(DEFAULTS, name));
        cluster.expect(delete("orders"));
    }
}

#[test]
fn controller_configs_are_visible_but_never_sent() {
    let mut cluster = serving(7);
    for spec in ConfigSpec::controller_configs() {
        cluster.expect(set(DEFAULTS, spec.name, spec.default));
        let mut rows = cluster.image.broker_configs();
        let row = rows.find(|row| row.name == spec.name).unwrap();
        assert_eq!(row.visible_value(), Some(spec.default));
        assert_eq!(property_value(row), None);
    }
    assert_eq!(config_problems(&cluster.image).count(), 0);
    expect_invalid(
        &mut plain(7),
        set(DEFAULTS, TIERED_STORAGE, "true"),
        "serves Kafka",
    );
}

#[test]
fn rejection_below_level_7_names_the_level() {
    let mut cluster = serving(6);
    expect_invalid(
        &mut cluster,
        set("orders", REMOTE_STORAGE, "true"),
        "level 7",
    );
    expect_invalid(
        &mut cluster,
        set("brokers/1", "delete.topic.enable", "false"),
        "level 7",
    );
}

#[test]
fn command_that_level_6_would_apply_differently_requires_level_7() {
    for command in [
        set("orders", "retention.bytes", "-2"),
        set("orders", "future.ms", "1"),
        set("groups/g", SESSION, "6000"),
        create_with(&[("cleanup.policy", "delete,compact")]),
        create_with(&[("future.ms", "1")]),
    ] {
        serving(6).expect_rejection(command, UnsupportedVersion, "command");
    }
}

#[test]
fn level_6_keeps_the_new_names_open_ended_until_the_level_is_raised() {
    let hashes = ["true", "junk"].map(|value| {
        let mut cluster = serving(6);
        for owner in [DEFAULTS, "brokers/1"] {
            cluster.expect(set(owner, TIERED_STORAGE, value));
        }
        let image = cluster.image.clone();
        let row = image.broker_configs().last().unwrap();
        assert_eq!(property_value_at(FeatureLevel(6), row).unwrap(), value);
        assert!(!image.has_tiered_storage());

        cluster.expect(Command::SetFeatureLevel(FeatureLevel(7)));
        assert_eq!(cluster.image.broker_configs().count(), 1);
        assert_eq!(cluster.image.kafka_offset(), image.kafka_offset() + 2);
        image.state_hash()
    });
    assert_eq!(hashes[0], hashes[1], "0.2.0 does not hash these values");
}

#[test]
fn tiered_topic_needs_the_switch_and_keeps_it_on() {
    let mut cluster = serving(7);
    expect_invalid(
        &mut cluster,
        set("orders", REMOTE_STORAGE, "true"),
        TIERED_STORAGE,
    );
    expect_invalid(
        &mut cluster,
        create_with(&[(REMOTE_STORAGE, "true")]),
        TIERED_STORAGE,
    );

    let mut cluster = tiered();
    assert_eq!(
        received(&cluster, "orders", REMOTE_STORAGE).unwrap(),
        "true"
    );
    for command in [
        set(DEFAULTS, TIERED_STORAGE, "false"),
        unset(DEFAULTS, TIERED_STORAGE),
    ] {
        expect_invalid(&mut cluster, command, "topic orders uses");
    }
    let flag = "remote.log.delete.on.disable";
    for command in [
        set("orders", REMOTE_STORAGE, "false"),
        unset("orders", REMOTE_STORAGE),
    ] {
        expect_invalid(&mut cluster, command, flag);
    }
    cluster.expect(set_all(
        "orders",
        &[(REMOTE_STORAGE, "false"), (flag, "true")],
    ));
    cluster.expect(unset(DEFAULTS, TIERED_STORAGE));
}

#[test]
fn withheld_value_keeps_the_switch_off_until_it_is_deleted() {
    let mut cluster = plain(7);
    cluster.expect(set("orders", REMOTE_STORAGE, "true"));
    cluster.expect(enable());
    assert_eq!(received(&cluster, "orders", REMOTE_STORAGE), None);
    expect_invalid(
        &mut cluster,
        set(DEFAULTS, TIERED_STORAGE, "true"),
        "topic orders has",
    );
    cluster.expect(unset("orders", REMOTE_STORAGE));
    cluster.expect(set(DEFAULTS, TIERED_STORAGE, "true"));
}

#[test]
fn tiered_topic_follows_kafkas_rules_on_create_and_alter() {
    let no_copy = ("remote.log.copy.disable", "true");
    let (local, total) = (("local.retention.bytes", "5"), ("retention.bytes", "5"));
    let cases: [(&[(&str, &str)], bool); 12] = [
        (&[("cleanup.policy", "delete,compact")], false),
        (&[("cleanup.policy", "")], true),
        (&[("local.retention.ms", "-1")], false),
        (&[local, ("retention.bytes", "4")], false),
        (&[local, ("retention.bytes", "-2")], true),
        (&[no_copy], true),
        (&[no_copy, local], false),
        (&[no_copy, local, total], true),
        (&[("remote.copy.lag.bytes", "6")], true),
        (&[("remote.copy.lag.bytes", "6"), local], false),
        (&[("remote.copy.lag.bytes", "5"), total], true),
        (&[("remote.copy.lag.ms", "604800001")], false),
    ];
    for (configs, is_valid) in cases {
        let create = create_with(&[configs, &[(REMOTE_STORAGE, "true")]].concat());
        for command in [create, set_all("orders", configs)] {
            let code = tiered().run(command).err().map(|it| it.code);
            assert_eq!(code, (!is_valid).then_some(InvalidConfig), "{configs:?}");
        }
    }
}

#[test]
fn disabled_copy_needs_the_local_retentions_on_the_topic_from_level_8() {
    let raise = || Command::SetFeatureLevel(FeatureLevel::INHERITED_RETENTION);
    let no_copy = ("remote.log.copy.disable", "true");
    let (ms, bytes) = (
        ("local.retention.ms", "-2"),
        ("local.retention.bytes", "-2"),
    );
    let week = ("local.retention.ms", "604800000");
    let cases: [(&[(&str, &str)], bool); 6] = [
        (&[no_copy], false),
        (&[no_copy, ms], false),
        (&[no_copy, bytes], false),
        (&[no_copy, bytes, week], false),
        (&[no_copy, bytes, week, ("retention.ms", week.1)], true),
        (&[no_copy, bytes, ms], true),
    ];
    for (configs, is_valid) in cases {
        let create = create_with(&[configs, &[(REMOTE_STORAGE, "true")]].concat());
        for command in [create, set_all("orders", configs)] {
            let mut cluster = tiered();
            cluster.expect(raise());
            let code = cluster.run(command).err().map(|it| it.code);
            assert_eq!(code, (!is_valid).then_some(InvalidConfig), "{configs:?}");
        }
    }

    let mut earlier = tiered();
    earlier.expect(set_all("orders", &[no_copy]));
    earlier.expect(raise());
    for config in [("segment.ms", "60000"), ms, bytes] {
        earlier.expect(set_all("orders", &[config]));
    }
    expect_invalid(&mut earlier, unset("orders", ms.0), "on the topic itself");
}

#[test]
fn additional_name_is_accepted_while_listed_and_stays_listed_while_set() {
    for (owner, list, other) in [
        ("orders", TOPIC_NAMES, GROUP_NAMES),
        ("groups/g", GROUP_NAMES, TOPIC_NAMES),
    ] {
        let mut cluster = serving(7);
        cluster.expect(set(DEFAULTS, other, "future.ms"));
        expect_invalid(&mut cluster, set(owner, "future.ms", "x"), list);
        cluster.expect(set(DEFAULTS, list, "future.ms, unused"));
        cluster.expect(set(owner, "future.ms", "x"));
        let (image, topic) = (&cluster.image, cluster.topic("orders"));
        let described = match Scope::parse(owner) {
            Ok(scope) => image.describe(&scope),
            Err(_) => image.describe_topic(&topic),
        };
        let config = described.iter().find(|it| it.name == "future.ms").unwrap();
        assert_eq!(config.values[0].1, Some("x"));

        cluster.expect(unset(DEFAULTS, other));
        cluster.expect(set(DEFAULTS, list, "future.ms"));
        expect_invalid(&mut cluster, unset(DEFAULTS, list), owner);
        cluster.expect(unset(owner, "future.ms"));
        cluster.expect(unset(DEFAULTS, list));
    }
}

#[test]
fn additional_names_are_limited_and_never_replace_a_built_in_config() {
    let mut cluster = serving(7);
    let many: Vec<String> = (0..65).map(|number| format!("n{number}")).collect();
    for names in ["a b", &"a".repeat(256), &many.join(",")] {
        expect_invalid(
            &mut cluster,
            set(DEFAULTS, TOPIC_NAMES, names),
            "at most 64",
        );
    }
    cluster.expect(set(DEFAULTS, TOPIC_NAMES, "retention.ms,future.ms"));
    expect_invalid(
        &mut cluster,
        set("orders", "retention.ms", "x"),
        "an integer",
    );
    cluster.expect(create_with(&[("future.ms", "x"), ("retention.ms", "5")]));
    assert_eq!(received(&cluster, "other", "future.ms").unwrap(), "x");
    cluster.expect(set(DEFAULTS, TOPIC_NAMES, "future.ms"));
}

/// This is what a later release finds once it has a rule for an additional name.
#[test]
fn stored_value_that_breaks_a_rule_can_be_read_but_not_created() {
    let pairs = [("future.ms", "x"), ("retention.ms", "soon")];
    let configs = stored(&pairs);
    assert_eq!(
        TopicConfigs::from_message(configs.to_message()).unwrap(),
        configs
    );
    expect_invalid(&mut serving(7), create_with(&pairs[1..]), "an integer");
}

#[test]
fn group_range_follows_the_controller_configs() {
    let (mut cluster, heartbeat) = (serving(7), "consumer.heartbeat.interval.ms");
    expect_invalid(&mut cluster, set("groups/g", SESSION, "6000"), MIN_SESSION);
    cluster.expect(set(DEFAULTS, MIN_SESSION, "1000"));
    cluster.expect(set("groups/g", SESSION, "6000"));
    expect_invalid(
        &mut cluster,
        set("groups/g", SESSION, "5000"),
        "greater than",
    );
    expect_invalid(
        &mut cluster,
        set("groups/g", heartbeat, "6000"),
        "greater than",
    );

    let default = ("group.consumer.heartbeat.interval.ms", "500");
    let minimum = ("group.consumer.min.heartbeat.interval.ms", "500");
    expect_invalid(&mut cluster, set_all(DEFAULTS, &[default]), minimum.0);
    cluster.expect(set_all(DEFAULTS, &[default, minimum]));
    cluster.expect(set("groups/g", SESSION, "1000"));
    expect_invalid(
        &mut cluster,
        set(DEFAULTS, MIN_SESSION, "60001"),
        "must not exceed",
    );

    cluster.expect(unset(DEFAULTS, MIN_SESSION));
    cluster.expect(set("groups/g", "share.isolation.level", "read_committed"));
    let dead_letters = set("groups/g", "errors.deadletterqueue.topic.name", "__x");
    expect_invalid(&mut cluster, dead_letters, "reserved");
}

#[test]
fn every_bound_limits_its_group_config() {
    let bounds = ConfigSpec::controller_configs().filter_map(|spec| {
        let (protocol, rest) = spec.name.strip_prefix("group.")?.split_once('.')?;
        let (step, name) = match rest.split_once('.')? {
            ("min", name) => (-1, name),
            ("max", name) => (1, name),
            _ => return None,
        };
        let count = if name.ends_with("replicas") {
            "num."
        } else {
            ""
        };
        Some((spec, step, format!("{protocol}.{count}{name}")))
    });
    let mut tested = 0;
    for (spec, step, name) in bounds {
        let mut cluster = serving(7);
        let beyond = (spec.default.parse::<i64>().unwrap() + step).to_string();
        cluster.expect(set("groups/g", &name, spec.default));
        expect_invalid(&mut cluster, set("groups/g", &name, &beyond), spec.name);
        let is_widened = cluster.run(set(DEFAULTS, spec.name, &beyond)).is_ok();
        let is_accepted = cluster.run(set("groups/g", &name, &beyond)).is_ok();
        assert_eq!(is_accepted, is_widened, "{name}");
        tested += 1;
    }
    assert_eq!(tested, 27);
}

#[test]
fn values_read_back_as_written_from_level_7() {
    for (name, written, at_level_6) in [
        ("cleanup.policy", "delete,compact", Some("compact,delete")),
        ("cleanup.policy", "", None),
        ("min.cleanable.dirty.ratio", "1.0", Some("1")),
        ("min.cleanable.dirty.ratio", "0.010000000000000002", None),
        ("retention.bytes", "-2", None),
        ("internal.segment.bytes", "100", None),
    ] {
        for (level, expected) in [(6, at_level_6), (7, Some(written))] {
            let mut cluster = serving(level);
            let _ = cluster.run(set("orders", name, written));
            assert_eq!(received(&cluster, "orders", name).as_deref(), expected);
            let configs = TopicConfigs::parse_for(&cluster.image, [(name, written)]).ok();
            assert_eq!(configs, expected.map(|value| stored(&[(name, value)])));
            if let Some(value) = expected {
                cluster.expect(create_with(&[(name, value)]));
                assert_eq!(received(&cluster, "other", name).as_deref(), expected);
            }
        }
    }
    expect_invalid(
        &mut plain(7),
        set("orders", "retention.bytes", "-2"),
        "from -1",
    );
}

#[test]
fn transaction_compares_a_list_in_any_order() {
    let mut cluster = plain(7);
    cluster.expect(set("orders", "cleanup.policy", "delete,compact"));
    let compare = vec![Comparison {
        subject: Subject::Setting(by_name("orders"), "cleanup.policy".to_owned()),
        relation: Relation::Equal,
        value: "compact,delete".to_owned(),
    }];
    let reply = cluster.expect(Command::Transaction(Transaction {
        compare,
        ..Transaction::default()
    }));
    assert!(matches!(reply, Reply::TransactionDone(done) if done.holds));
}

/// A broker that applies each entry's records must have what a snapshot would give it.
#[test]
fn topic_records_add_up_to_the_snapshot_whatever_the_switch_does() {
    let edits = [
        (DEFAULTS, TIERED_STORAGE, "true"),
        (DEFAULTS, TOPIC_NAMES, "future.ms"),
        ("orders", REMOTE_STORAGE, "true"),
        ("orders", "remote.log.delete.on.disable", "true"),
        ("orders", "future.ms", "x"),
        ("orders", "cleanup.policy", "delete"),
    ];
    for seed in 0..50 {
        let (rng, mut cluster) = (&mut Rng::new(seed), plain(7));
        if rng.once_in(2) {
            cluster.expect(set("orders", REMOTE_STORAGE, "true"));
        }
        cluster.expect(enable());
        let mut replayed = TopicConfigs::default();
        for _ in 0..40 {
            let operations = (0..=rng.below(3)).map(|_| {
                let (owner, name, value) = one_of(rng, &edits);
                let action = one_of(rng, &[Set, Set, Set, Delete, Delete, Append, Subtract]);
                Operation::AlterConfigs(configure(owner, action, name, value))
            });
            let operations = operations.collect();
            let applied = cluster.apply(&cluster.envelope(Command::Batch(Batch { operations })));
            let records = applied.changes.kafka.into_iter().flat_map(|it| it.topics);
            for (name, value) in records.flat_map(|edit| edit.configs) {
                replayed.put(&name, value);
            }
            let topic = cluster.topic("orders");
            let sent = topic_configs(&cluster.image, &topic);
            let sent = sent.iter().map(|(name, value)| (*name, value.as_str()));
            assert!(replayed.iter().eq(sent), "seed {seed}");
        }
    }
}

/// A node of the release before a row must make the same decisions at the levels that it has.
#[test]
fn later_topic_config_has_its_type_only_from_its_level() {
    use super::Rules;
    use crate::rows::config::ADDITIONAL;
    for spec in ConfigSpec::later_topic_configs(FeatureLevel::MAX) {
        let at = |level| {
            Rules::widest_at(level)
                .find(None, spec.name)
                .map(|it| it.spec)
        };
        assert_eq!(at(spec.since), Ok(spec));
        let before = at(FeatureLevel(spec.since.0 - 1));
        assert!(before.is_err() || before == Ok(ADDITIONAL), "{spec:?}");
        assert!(ConfigSpec::of_topic(spec.name).is_none() && spec.broker_name.is_empty());
    }
}
