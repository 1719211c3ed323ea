//! Configs and features.

use anyhow::ensure;
use dmq_ids::SeededRng;
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::{
    AlterConfigsRequest, IncrementalAlterConfigsRequest, UpdateFeaturesRequest,
    alter_configs_request,
};

use super::side::{Observation, Side, text};
use super::state::{BROKER, TOPIC};
use super::{pick, pick_case, topics};

const CLIENT_METRICS: i8 = 16;
const GROUP: i8 = 32;

const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

const UPGRADE: i8 = 1;
const DOWNGRADE: i8 = 2;

const MIN_ISR: &str = "min.insync.replicas";
/// Stands for the name of a random topic.
const ANY: &str = "*";

/// A case, a resource type and name, and an operation with its config and value.
type Edit = (
    &'static str,
    i8,
    &'static str,
    i8,
    &'static str,
    &'static str,
);

/// Edits that both controllers accept or both reject.
#[rustfmt::skip]
const EDITS: &[Edit] = &[
    ("valid", TOPIC, ANY, SET, "retention.ms", "1000"),
    ("valid", TOPIC, ANY, DELETE, "retention.ms", ""),
    ("valid", TOPIC, ANY, DELETE, "no.such.config", ""),
    ("valid", TOPIC, ANY, SET, "compression.type", "zstd"),
    ("valid", TOPIC, ANY, SET, "compression.lz4.level", "12"),
    ("valid", TOPIC, ANY, SET, "retention.bytes", "-2"),
    ("valid", TOPIC, ANY, SET, "min.cleanable.dirty.ratio", "0.50"),
    ("valid", TOPIC, ANY, SET, "internal.segment.bytes", "100"),
    ("valid", TOPIC, ANY, SET, "cleanup.policy", "delete,compact"),
    ("valid", TOPIC, ANY, APPEND, "cleanup.policy", "compact"),
    ("valid", TOPIC, ANY, SUBTRACT, "cleanup.policy", "delete"),
    ("valid", TOPIC, ANY, APPEND, "leader.replication.throttled.replicas", "0:1,1:2"),
    ("valid", TOPIC, ANY, SUBTRACT, "leader.replication.throttled.replicas", "0:1"),
    ("valid", TOPIC, ANY, SET, "unclean.leader.election.enable", "true"),
    ("valid", TOPIC, ANY, DELETE, "unclean.leader.election.enable", ""),
    ("minimum ISR", TOPIC, ANY, SET, MIN_ISR, "1"),
    ("minimum ISR", TOPIC, ANY, SET, MIN_ISR, "3"),
    ("minimum ISR", TOPIC, ANY, DELETE, MIN_ISR, ""),
    ("minimum ISR", BROKER, "", SET, MIN_ISR, "1"),
    ("minimum ISR", BROKER, "", SET, MIN_ISR, "2"),
    ("valid", BROKER, "", SET, "log.retention.ms", "60000"),
    ("valid", BROKER, "1", SET, "max.connections", "900"),
    ("valid", BROKER, "1", DELETE, "replica.alter.log.dirs.io.max.bytes.per.second", ""),
    ("valid", GROUP, "g", SET, "consumer.session.timeout.ms", "50000"),
    ("valid", CLIENT_METRICS, "m", SET, "interval.ms", "5000"),
    ("invalid", TOPIC, ANY, SET, "retention.ms", "soon"),
    ("invalid", TOPIC, ANY, SET, "segment.bytes", "100"),
    ("invalid", TOPIC, ANY, SET, "compression.type", "none"),
    ("invalid", TOPIC, ANY, SET, "remote.storage.enable", "true"),
    ("invalid", TOPIC, ANY, SET, "no.such.config", "1"),
    ("invalid", TOPIC, ANY, APPEND, "retention.ms", "1"),
    ("invalid", BROKER, "", DELETE, MIN_ISR, ""),
    ("invalid", GROUP, "g", SET, "consumer.session.timeout.ms", "1"),
    ("invalid", GROUP, "g", SET, "errors.deadletterqueue.topic.name", "__a"),
    ("invalid resource", TOPIC, topics::UNKNOWN, SET, "retention.ms", "1"),
    ("invalid resource", TOPIC, "", SET, "retention.ms", "1"),
    ("invalid resource", TOPIC, "a b", SET, "retention.ms", "1"),
    ("invalid resource", BROKER, "77", SET, "max.connections", "900"),
    ("invalid resource", BROKER, "one", SET, "max.connections", "900"),
    ("invalid resource", GROUP, "", SET, "consumer.session.timeout.ms", "50000"),
    ("invalid resource", 3, "a", SET, "retention.ms", "1"),
];

/// Edits on which the controllers may disagree. They are only validated.
#[rustfmt::skip]
const DISPUTED_EDITS: &[Edit] = &[
    ("alternative spelling", TOPIC, ANY, SET, "retentionMs", "1"),
    ("alternative spelling", TOPIC, ANY, SET, "compression.type", "GZIP"),
    ("unsafe broker config", BROKER, "", SET, "max.connections", "many"),
    ("unsafe broker config", BROKER, "", SET, "metric.reporters", "com.example.Missing"),
    ("controller config", BROKER, "9001", SET, "max.connections", "900"),
    ("invalid subscription", CLIENT_METRICS, "m", SET, "interval.ms", "1"),
];

fn resource(
    kind: i8,
    name: &str,
    operation: i8,
    config: &str,
    value: &str,
) -> AlterConfigsResource {
    let config = AlterableConfig::default()
        .with_name(text(config))
        .with_config_operation(operation)
        .with_value(Some(text(value)));
    AlterConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(text(name))
        .with_configs(vec![config])
}

/// Whether a partition has eligible replicas, in one topic or, if the name is empty, in any.
///
/// A change of `min.insync.replicas` is then only validated. KRaft would clear those replicas but
/// leave them in its index by broker. Once the topic is deleted, every attempt to register or
/// unregister such a broker throws an exception and makes the controller resign.
fn has_eligible_replicas(side: &Side, only: &str) -> bool {
    let topics = side.state.topics.iter();
    let topics = topics.filter(|(name, _)| only.is_empty() || name.as_str() == only);
    let mut partitions = topics.flat_map(|(_, topic)| topic.partitions.values());
    partitions.any(|partition| !partition.eligible.is_empty())
}

pub(super) async fn alter(side: &mut Side, rng: &mut SeededRng) -> anyhow::Result<Observation> {
    let is_disputed = rng.once_in(6);
    let edits = if is_disputed { DISPUTED_EDITS } else { EDITS };
    let (case, kind, name, operation, config, value) = pick(rng, edits);
    let (topic, _) = topics::existing(side, rng);
    let is_topic = name == ANY;
    let name = if is_topic { topic.as_str() } else { name };
    if is_topic && operation == SET && !is_disputed && rng.once_in(4) {
        return replace(side, name, config, value).await;
    }
    let breaks_kraft = config == MIN_ISR && has_eligible_replicas(side, name);
    let copies = if rng.once_in(20) { 2 } else { 1 };
    let request = IncrementalAlterConfigsRequest::default()
        .with_resources(vec![resource(kind, name, operation, config, value); copies])
        .with_validate_only(is_disputed || breaks_kraft || rng.once_in(10));
    let response = side.send(&request, pick(rng, &[0, 1])).await?;
    let mut observed = Observation::new("IncrementalAlterConfigs", case);
    for result in response.responses {
        let item = format!("{} {}", result.resource_type, result.resource_name);
        observed.error(&item, result.error_code);
    }
    Ok(observed)
}

async fn replace(
    side: &mut Side,
    topic: &str,
    name: &str,
    value: &str,
) -> anyhow::Result<Observation> {
    let key = (TOPIC, topic.to_owned(), MIN_ISR.to_owned());
    let changes_min_isr = name == MIN_ISR || side.state.configs.contains_key(&key);
    let config = alter_configs_request::AlterableConfig::default()
        .with_name(text(name))
        .with_value(Some(text(value)));
    let resource = alter_configs_request::AlterConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(text(topic))
        .with_configs(vec![config]);
    let request = AlterConfigsRequest::default()
        .with_resources(vec![resource])
        .with_validate_only(changes_min_isr && has_eligible_replicas(side, topic));
    let case = if changes_min_isr {
        "minimum ISR"
    } else {
        "valid"
    };
    let mut observed = Observation::new("AlterConfigs", case);
    for result in side.send(&request, 2).await?.responses {
        observed.error(&result.resource_name, result.error_code);
    }
    Ok(observed)
}

fn feature_update(name: &str, level: i16, upgrade_type: i8) -> UpdateFeaturesRequest {
    let key = FeatureUpdateKey::default()
        .with_feature(text(name))
        .with_max_version_level(level)
        .with_upgrade_type(upgrade_type);
    UpdateFeaturesRequest::default().with_feature_updates(vec![key])
}

pub(super) async fn update_feature(
    side: &mut Side,
    rng: &mut SeededRng,
) -> anyhow::Result<Observation> {
    let name = pick(
        rng,
        &["group.version", "transaction.version", "share.version"],
    );
    let (level, upgrade_type) = (pick(rng, &[0, 1]), pick(rng, &[UPGRADE, DOWNGRADE]));
    let cases = [
        ("valid", name, level, upgrade_type),
        ("unsupported level", name, pick(rng, &[-1, 9]), upgrade_type),
        ("unknown type", name, level, 0),
        ("unknown feature", "no.such.version", 1, UPGRADE),
        (
            "metadata upgrade",
            "metadata.version",
            pick(rng, &[25, 27, 28]),
            UPGRADE,
        ),
        ("metadata downgrade", "metadata.version", 24, DOWNGRADE),
        (
            "disabling eligible replicas",
            "eligible.leader.replicas.version",
            0,
            DOWNGRADE,
        ),
    ];
    let (case, name, level, upgrade_type) = pick_case(rng, &cases);
    // The other cases could not be undone for the next sequence.
    let request = feature_update(name, level, upgrade_type).with_validate_only(case != "valid");
    let response = side.send(&request, pick(rng, &[1, 2])).await?;
    let mut observed = Observation::new("UpdateFeatures", case);
    observed.error("", response.error_code);
    for result in response.results {
        observed.field(&result.feature, "results", &result.error_code);
    }
    Ok(observed)
}

/// Restores the initial configs and features. No topic or broker may exist.
pub(super) async fn reset(side: &mut Side) -> anyhow::Result<()> {
    // KRaft keeps the configs of an unregistered broker, but does not let them be changed.
    let stored = side.state.configs.clone().into_keys();
    for (kind, name, config) in stored.filter(|(kind, name, _)| *kind != BROKER || name.is_empty())
    {
        let operation = if config == MIN_ISR { SET } else { DELETE };
        apply(side, resource(kind, &name, operation, &config, "2")).await?;
    }
    for (name, level) in [
        ("group.version", 1),
        ("transaction.version", 2),
        ("share.version", 0),
    ] {
        let upgrade_type = if level == 0 { DOWNGRADE } else { UPGRADE };
        let code = side
            .send(&feature_update(name, level, upgrade_type), 2)
            .await?
            .error_code;
        ensure!(code == 0, "failed to reset {name}: error {code}");
    }
    Ok(())
}

/// Raises `metadata.version`, which cannot be undone. No broker may be registered.
pub(super) async fn upgrade(side: &mut Side, level: i16) -> anyhow::Result<()> {
    let request = feature_update("metadata.version", level, UPGRADE);
    let response = side.send(&request, 2).await?;
    ensure!(response.error_code == 0, "failed to upgrade: {response:?}");
    Ok(())
}

/// Only for our node. A KRaft controller reads the equivalent from its file.
pub(super) async fn disable_periodic_elections(side: &mut Side) -> anyhow::Result<()> {
    let config = "leader.imbalance.check.interval.seconds";
    apply(side, resource(BROKER, "", SET, config, "3600")).await
}

async fn apply(side: &mut Side, resource: AlterConfigsResource) -> anyhow::Result<()> {
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    let results = side.send(&request, 1).await?.responses;
    let is_applied = results.iter().all(|result| result.error_code == 0);
    ensure!(is_applied, "failed to change a config: {results:?}");
    Ok(())
}
