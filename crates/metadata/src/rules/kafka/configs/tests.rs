//! Tests for configs in a cluster that serves Kafka.

use dmq_ids::Rng;

use super::{config_problems, property_value, topic_configs};
use crate::ConfigAction::{Append, Delete, Set};
use crate::RejectionCode::{InvalidConfig, InvalidRequest, UnsupportedVersion};
use crate::rows::config::TOPIC_CONFIGS;
use crate::tests::fixtures::{Cluster, configure, create, create_topic, edit, set};
use crate::tests::generators::one_of;
use crate::tests::kafka::enable;
use crate::{
    Batch, Command, ConfigSpec, CreateTopic, FeatureLevel, Operation, Scope, TopicConfigs,
    Transaction,
};

const MIN_LAG: &str = "log.cleaner.min.compaction.lag.ms";
const MAX_LAG: &str = "log.cleaner.max.compaction.lag.ms";

/// Creates a cluster with the topic `orders`, which does not serve Kafka.
fn plain() -> Cluster {
    let mut cluster = Cluster::with_brokers(1);
    cluster.expect(create("orders", 1, 1));
    cluster
}

fn serving() -> Cluster {
    let mut cluster = plain();
    cluster.expect(enable());
    cluster
}

fn create_with(name: &str, configs: &[(&str, &str)]) -> CreateTopic {
    CreateTopic {
        configs: TopicConfigs::parse(configs.iter().copied()).unwrap(),
        ..create_topic(name, 1, 1)
    }
}

fn unset(owner: &str, name: &str) -> Command {
    Command::AlterConfigs(configure(owner, Delete, name, ""))
}

fn scope(text: &str) -> Scope {
    Scope::parse(text).unwrap()
}

/// Returns the `name=value` pairs that brokers receive for a scope.
fn received(cluster: &Cluster, owner: &str) -> Vec<String> {
    let rows = cluster.image.configs_in(&scope(owner));
    rows.filter_map(|row| Some(format!("{}={}", row.name, property_value(row)?)))
        .collect()
}

/// Values that are valid only in a cluster that does not serve Kafka.
const BREAKING: [(&str, &str, &str); 14] = [
    ("orders", "compression.type", "none"),
    ("orders", "segment.bytes", "1048575"),
    ("orders", "segment.index.bytes", "11"),
    ("orders", "remote.storage.enable", "true"),
    (
        "orders",
        "leader.replication.throttled.replicas",
        "0:2147483648",
    ),
    ("brokers/default", "compression.type", "none"),
    ("brokers/default", "log.segment.bytes", "14"),
    ("brokers/default", "log.retention.ms", "0"),
    ("brokers/default", "ssl.client.auth", "none"),
    ("brokers/default", "sasl.jaas.config", "hunter2"),
    ("brokers/1", "log.cleaner.threads", "0"),
    ("brokers/1", "max.connections.per.ip", "0"),
    ("brokers/1", "num.io.threads", "1025"),
    ("brokers/1", "ssl.key.password", "hunter2"),
];

/// Configs that exist only in a cluster that serves Kafka.
const ADDED: [(&str, &str, &str); 9] = [
    ("orders", "compression.zstd.level", "-5"),
    ("brokers/default", "compression.gzip.level", "9"),
    ("brokers/default", "num.partitions", "3"),
    ("brokers/default", "listener.name.a.max.connections", "9"),
    ("brokers/1", "listener.name.a.ssl.keystore.location", "/a"),
    ("brokers/1", "plugin.token", "hunter2"),
    ("groups/a/b", "share.auto.offset.reset", "by_duration:PT1H"),
    ("groups/default", "consumer.session.timeout.ms", "50000"),
    ("client-metrics/all", "match", "client_id=shop-.*"),
];

#[test]
fn value_that_breaks_brokers_is_rejected_only_with_kafka() {
    for (owner, name, value) in BREAKING {
        plain().expect(set(owner, name, value));
        let rejection = serving().reject(set(owner, name, value));
        assert_eq!(rejection.code, InvalidConfig, "{rejection}");
        assert!(rejection.message.contains(name), "{rejection}");
        if owner == "orders" {
            let create = Command::CreateTopic(create_with("other", &[(name, value)]));
            serving().expect_rejection(create, InvalidConfig, name);
        }
    }
}

#[test]
fn earlier_values_are_translated_or_withheld_and_reported() {
    let mut cluster = plain();
    cluster.expect(set("orders", "retention.ms", "5"));
    for (owner, name, value) in BREAKING {
        cluster.expect(set(owner, name, value));
    }
    cluster.expect(enable());
    let expected = [("compression.type", "producer"), ("retention.ms", "5")];
    assert_eq!(
        topic_configs(&cluster.image, &cluster.topic("orders")),
        expected.map(|(name, value)| (name, value.to_owned()))
    );
    assert_eq!(
        received(&cluster, "brokers/default"),
        ["compression.type=producer", "min.insync.replicas=2"]
    );
    assert!(received(&cluster, "brokers/1").is_empty());
    let problems: Vec<String> = config_problems(&cluster.image).collect();
    assert_eq!(problems.len(), BREAKING.len(), "{problems:?}");
    assert!(!problems.concat().contains("hunter2"));

    cluster.expect(set("orders", "retention.ms", "6"));
    for (owner, name, _) in BREAKING {
        cluster.expect(unset(owner, name));
    }
    assert_eq!(config_problems(&cluster.image).count(), 0);
}

#[test]
fn added_configs_require_kafka_and_level_6() {
    for (owner, name, value) in ADDED {
        let command = set(owner, name, value);
        assert_eq!(command.since(), FeatureLevel(6), "{name}");
        plain().expect_rejection(command.clone(), InvalidConfig, "configs");
        serving().expect(command);
    }
    let create = create_with("other", &[("compression.lz4.level", "1")]);
    let alone = Command::CreateTopic(create.clone());
    plain().expect_rejection(alone.clone(), InvalidConfig, "configs");
    let operations = vec![Operation::CreateTopic(create)];
    let transaction = Command::Transaction(Transaction {
        otherwise: operations.clone(),
        ..Transaction::default()
    });
    for command in [alone, transaction, Command::Batch(Batch { operations })] {
        let mut old = Cluster::at_level(FeatureLevel(5));
        old.expect_rejection(command, UnsupportedVersion, "command");
    }
}

#[test]
fn invalid_added_configs_are_rejected() {
    for (owner, name, value) in [
        ("orders", "compression.gzip.level", "0"),
        ("brokers/1", "num.partitions", "3"),
        ("brokers/1", "log.retention.hours", "1"),
        ("brokers/1", "listener.name.a.max.connections", "many"),
        ("brokers/1", "a b", "1"),
        ("brokers/default", "listener.name.a.ssl.protocol", "TLS"),
        ("groups/a", "consumer.session.timeout.ms", "1"),
        ("groups/a", "share.auto.offset.reset", "none"),
        ("groups/a", "plugin.token", "1"),
        ("client-metrics/a", "interval.ms", "99"),
        ("client-metrics/a", "match", "client_id=*"),
    ] {
        let rejection = serving().reject(set(owner, name, value));
        assert_eq!(rejection.code, InvalidConfig, "{rejection}");
    }
}

#[test]
fn described_topic_configs_follow_kafka_only_with_kafka() {
    for (cluster, count, codec, level) in [
        (plain(), 28, "none", None),
        (serving(), 37, "producer", Some("9")),
    ] {
        let (image, topic) = (&cluster.image, cluster.topic("orders"));
        assert_eq!(image.describe_topic(&topic).len(), count);
        assert_eq!(image.topic_setting(&topic, "compression.type"), Some(codec));
        assert_eq!(image.topic_setting(&topic, "compression.lz4.level"), level);
    }
}

#[test]
fn kafka_defaults_are_valid() {
    let scopes = ["brokers/1", "groups/a", "client-metrics/a"].map(scope);
    let added = scopes.iter().map(Some).chain([None]);
    let added = added.flat_map(ConfigSpec::added_by_kafka);
    let common = ConfigSpec::of_scope(&scopes[0]).chain(TOPIC_CONFIGS.iter().copied());
    for spec in common.chain(added).map(ConfigSpec::for_kafka) {
        assert_eq!(spec.check_for_kafka(spec.name, spec.default), Ok(()));
    }
}

#[test]
fn internal_topics_are_accepted_but_the_metadata_topic_is_not() {
    let (compact, segment) = (
        ("cleanup.policy", "compact"),
        ("segment.bytes", "104857600"),
    );
    let (producer, min_isr) = (
        ("compression.type", "producer"),
        ("min.insync.replicas", "2"),
    );
    let transactions = [
        compact,
        segment,
        min_isr,
        ("compression.type", "uncompressed"),
        ("unclean.leader.election.enable", "false"),
    ];
    let shares = [
        producer,
        segment,
        min_isr,
        ("cleanup.policy", "delete"),
        ("retention.ms", "-1"),
    ];
    let mut cluster = serving();
    for create in [
        create_with("__consumer_offsets", &[compact, producer, segment]),
        create_with("__transaction_state", &transactions),
        create_with("__share_group_state", &shares),
    ] {
        let (name, count) = (create.name.clone(), create.configs.iter().len());
        cluster.expect(Command::CreateTopic(create));
        assert_eq!(
            topic_configs(&cluster.image, &cluster.topic(name.as_str())).len(),
            count
        );
    }
    let reserved = create("__cluster_metadata", 1, 1);
    cluster.expect_rejection(reserved, InvalidRequest, "topicName");
}

#[test]
fn min_insync_replicas_may_exceed_the_replicas_but_always_has_a_default() {
    let (mut cluster, name) = (serving(), "min.insync.replicas");
    cluster.expect(set("orders", name, "3"));
    cluster.expect(unset("orders", name));
    cluster.expect(set("brokers/default", name, "1"));
    for command in [
        unset("brokers/default", name),
        unset("brokers/default", "minInsyncReplicas"),
        set("brokers/1", name, "1"),
    ] {
        cluster.expect_rejection(command, InvalidConfig, "configs");
    }
}

#[test]
fn default_counts_are_used_by_the_controller_only() {
    let mut cluster = serving();
    assert_eq!(cluster.image.default_partitions(), 1);
    assert_eq!(cluster.image.default_replication_factor(), 1);
    cluster.expect(set("brokers/default", "num.partitions", "6"));
    cluster.expect(set("brokers/default", "default.replication.factor", "3"));
    assert_eq!(cluster.image.default_partitions(), 6);
    assert_eq!(cluster.image.default_replication_factor(), 3);
    let sent = received(&cluster, "brokers/default");
    assert_eq!(sent, ["min.insync.replicas=2"]);
    assert_eq!(config_problems(&cluster.image).count(), 0);
}

#[test]
fn open_ended_names_are_exact_and_keep_the_type_of_their_base() {
    let mut cluster = serving();
    for (action, name, value) in [
        (Set, "Plugin.a_b", "1"),
        (Set, "plugin.ab", "2"),
        (Set, "listener.name.a_b.ssl.cipher.suites", "x"),
        (Append, "listener.name.a_b.ssl.cipher.suites", "y"),
        (Set, "listener.name.ab.ssl.cipher.suites", "z"),
    ] {
        let alter = configure("brokers/1", action, name, value);
        cluster.expect(Command::AlterConfigs(alter));
    }
    let expected = [
        "Plugin.a_b=1",
        "listener.name.a_b.ssl.cipher.suites=x,y",
        "listener.name.ab.ssl.cipher.suites=z",
        "plugin.ab=2",
    ];
    assert_eq!(received(&cluster, "brokers/1"), expected);
    let described = format!("{:?}", cluster.image.describe(&scope("brokers/1")));
    assert!(described.contains("Plugin.a_b") && described.contains("x,y"));
}

#[test]
fn unchanged_key_store_location_is_sent_again() {
    let mut cluster = serving();
    let name = "listener.name.external.ssl.keystore.location";
    cluster.expect(set("brokers/1", name, "/keys.p12"));
    let before = cluster.image.kafka_offset();
    cluster.expect(set("brokers/1", name, "/keys.p12"));
    assert_eq!(cluster.image.kafka_offset(), before + 1);
}

#[test]
fn open_ended_secrets_reach_only_brokers() {
    for name in [
        "plugin.token",
        "listener.name.a.ssl.keystore.password",
        "listener.name.a.plain.sasl.jaas.config",
    ] {
        let with = |secret: &str| {
            let (mut cluster, alter) = (serving(), configure("brokers/1", Set, name, secret));
            cluster.expect(Command::AlterConfigs(alter.clone()));
            let image = &cluster.image;
            let described = image.describe(&scope("brokers/1"));
            assert!(!format!("{alter:?} {described:?} {image:?}").contains(secret));
            let expected = [format!("{name}={secret}")];
            assert_eq!(received(&cluster, "brokers/1"), expected);
            (image.state_hash(), alter.fingerprint())
        };
        assert_eq!(with("first-secret"), with("second-secret"));
    }
}

#[test]
fn broker_configs_are_limited_in_number_and_size() {
    for (count, length) in [(256, 1), (32, 32_700)] {
        let (mut cluster, value) = (serving(), "x".repeat(length));
        let mut alter = configure("brokers/1", Set, "p0", &value);
        let more = (1..count).map(|number| edit(Set, &format!("p{number}"), &value));
        alter.edits.extend(more);
        cluster.expect(Command::AlterConfigs(alter));
        cluster.expect_rejection(set("brokers/1", "last", &value), InvalidConfig, "name");
        cluster.expect(unset("brokers/1", "p0"));
        cluster.expect(set("brokers/1", "last", &value));
    }
}

#[test]
fn default_must_not_conflict_with_the_configs_of_any_broker() {
    for (own, default) in [
        (MAX_LAG, (MIN_LAG, "11")),
        ("log.local.retention.ms", ("log.retention.ms", "9")),
    ] {
        let conflicting = || set("brokers/default", default.0, default.1);
        let mut cluster = serving();
        cluster.expect(set("brokers/7", own, "10"));
        cluster.expect_rejection(conflicting(), InvalidConfig, "configs");

        let mut cluster = plain();
        cluster.expect(set("brokers/7", own, "10"));
        cluster.expect(conflicting());
        cluster.expect_rejection(enable(), InvalidConfig, "configs");
        cluster.expect(unset("brokers/7", own));
        cluster.expect(enable());
    }
}

#[test]
fn host_dependent_configs_need_a_broker_unless_they_are_deleted() {
    let image = Cluster::new().image;
    let check =
        |action, name| configure("brokers/1", action, name, "a").check_without_broker(&image);
    for name in [
        "listeners",
        "metricReporters",
        "sasl.jaas.config",
        "listener.name.a.principal.builder.class",
        "num.io.threads",
        "num.replica.fetchers",
        "num.recovery.threads.per.data.dir",
        "listener.name.a.num.network.threads",
    ] {
        assert_eq!(check(Set, name).unwrap_err().code, InvalidConfig);
        assert_eq!(check(Delete, name), Ok(()));
    }
    assert_eq!(check(Set, "listener.name.a.ssl.keystore.location"), Ok(()));
}

/// Enabling Kafka at a random point must give brokers only values that it would itself accept, and
/// no later command may add a problem.
#[test]
fn brokers_receive_only_values_that_kafka_rules_accept() {
    let pool = [&BREAKING[..], &ADDED[..]].concat();
    for seed in 0..50 {
        let (mut rng, mut cluster) = (Rng::new(seed), plain());
        let enabled_at = rng.below(30);
        for step in 0..40 {
            if step == enabled_at {
                cluster.expect(enable());
            }
            let before = config_problems(&cluster.image).count();
            let (owner, name, value) = one_of(&mut rng, &pool);
            let value = one_of(&mut rng, &[value, value, "1", "gzip", "2000000"]);
            let action = one_of(&mut rng, &[Set, Set, Append, Delete]);
            let _ = cluster.run(Command::AlterConfigs(configure(owner, action, name, value)));
            let after = config_problems(&cluster.image).count();
            assert!(step < enabled_at || after <= before, "seed {seed}");
        }
        let mut fresh = serving();
        for (name, value) in topic_configs(&cluster.image, &cluster.topic("orders")) {
            fresh.expect(set("orders", name, &value));
        }
        for row in cluster.image.broker_configs() {
            if let Some(value) = property_value(row) {
                fresh.expect(set(&row.scope.to_string(), &row.name, &value));
            }
        }
    }
}

#[test]
fn rejection_offers_only_values_that_kafka_accepts() {
    let image = serving().image;
    let codecs = "one of producer, gzip, snappy, lz4, zstd, uncompressed";
    for (owner, name, value, valid) in [
        ("orders", "compression.type", "brotli", codecs),
        ("orders", "segment.bytes", "1", "an integer from 1048576 to"),
        ("orders", "compression.gzip.level", "10", "from 1 to 9"),
        ("orders", "remote.storage.enable", "yes", "true or false"),
        ("brokers/default", "compression.type", "brotli", codecs),
        (
            "brokers/1",
            "log.retention.ms",
            "soon",
            "an integer of at least 1",
        ),
    ] {
        let alter = configure(owner, Set, name, value);
        let rejection = alter.check_for(&image).unwrap_err();
        let expected = format!("{name} is '{value}': {name} must be {valid}");
        assert!(rejection.message.starts_with(&expected), "{rejection}");
        let common = Command::AlterConfigs(alter).check().unwrap_err();
        assert_eq!(
            (common.code, &common.field),
            (rejection.code, &rejection.field)
        );
        if owner == "orders" {
            assert_eq!(
                TopicConfigs::parse_for(&image, [(name, value)]),
                Err(rejection)
            );
        }
    }
    // Only `apply` rejects these, so that each operation of a batch still has its own outcome.
    for (owner, name, value) in BREAKING {
        assert_eq!(configure(owner, Set, name, value).check_for(&image), Ok(()));
    }
}
