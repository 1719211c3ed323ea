//! All configs with their Kafka names, types, ranges and defaults. Existing rows must never change,
//! and adding one requires a new feature level. A new topic config is one row of
//! [`LATER_TOPIC_CONFIGS`].

use super::ConfigKind::{Boolean, Integer, List, Password, Ratio, Replicas, Text, Word, Words};
use super::ConfigSpec;
use crate::rows::ids::FeatureLevel;

/// The config for the number of in-sync replicas that a write with `acks=all` requires.
pub const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";
pub(crate) const UNCLEAN_LEADER_ELECTION: &str = "unclean.leader.election.enable";
pub(crate) const REMOTE_STORAGE: &str = "remote.storage.enable";

const INT: i64 = i32::MAX as i64;
const LONG: i64 = i64::MAX;
const NO_LIMIT: &str = "9223372036854775807";
const CODECS: &[&str] = &[
    "none",
    "producer",
    "gzip",
    "snappy",
    "lz4",
    "zstd",
    "uncompressed",
];

/// Builds a config table. Each row is `name, kind, default;`. A topic config may add the name of its
/// broker equivalent as a fourth column, and `=> LEVEL` if its level is not the table's.
macro_rules! table {
    (since $level:literal: $($name:expr, $kind:expr, $default:expr $(, $broker_name:literal)? $(=> $own:literal)?;)*) => {
        &[$(ConfigSpec {
            name: $name,
            broker_name: concat!($($broker_name)?),
            kind: $kind,
            default: $default,
            since: FeatureLevel([$($own,)? $level][0]),
        },)*]
    };
}

/// All topic configs, sorted by name. The default for `compression.type` and the range of
/// `segment.bytes` follow the DMQ brokers.
pub(crate) const TOPIC_CONFIGS: &[ConfigSpec] = table! { since 4:
    "cleanup.policy", Words(&["compact", "delete"]), "delete", "log.cleanup.policy" => 1;
    "compression.type", Word(CODECS), "none", "compression.type" => 1;
    "delete.retention.ms", Integer(0, LONG), "86400000", "log.cleaner.delete.retention.ms";
    "file.delete.delay.ms", Integer(0, LONG), "60000", "log.segment.delete.delay.ms";
    "flush.messages", Integer(1, LONG), NO_LIMIT, "log.flush.interval.messages";
    "flush.ms", Integer(0, LONG), NO_LIMIT, "log.flush.interval.ms";
    "follower.replication.throttled.replicas", Replicas, "";
    "index.interval.bytes", Integer(0, INT), "4096", "log.index.interval.bytes";
    "leader.replication.throttled.replicas", Replicas, "";
    "local.retention.bytes", Integer(-2, LONG), "-2", "log.local.retention.bytes";
    "local.retention.ms", Integer(-2, LONG), "-2", "log.local.retention.ms";
    "max.compaction.lag.ms", Integer(1, LONG), NO_LIMIT, "log.cleaner.max.compaction.lag.ms";
    "max.message.bytes", Integer(0, INT), "1048588", "message.max.bytes" => 1;
    "message.timestamp.after.max.ms", Integer(0, LONG), "3600000", "log.message.timestamp.after.max.ms";
    "message.timestamp.before.max.ms", Integer(0, LONG), NO_LIMIT, "log.message.timestamp.before.max.ms";
    "message.timestamp.type", Word(&["CreateTime", "LogAppendTime"]), "CreateTime", "log.message.timestamp.type";
    "min.cleanable.dirty.ratio", Ratio, "0.5", "log.cleaner.min.cleanable.ratio";
    "min.compaction.lag.ms", Integer(0, LONG), "0", "log.cleaner.min.compaction.lag.ms";
    MIN_INSYNC_REPLICAS, Integer(1, INT), "1", "min.insync.replicas" => 1;
    "preallocate", Boolean, "false", "log.preallocate";
    REMOTE_STORAGE, Boolean, "false";
    "retention.bytes", Integer(-1, LONG), "-1", "log.retention.bytes" => 1;
    "retention.ms", Integer(-1, LONG), "604800000", "log.retention.ms" => 1;
    "segment.bytes", Integer(14, INT), "1073741824", "log.segment.bytes" => 1;
    "segment.index.bytes", Integer(4, INT), "10485760", "log.index.size.max.bytes";
    "segment.jitter.ms", Integer(0, LONG), "0", "log.roll.jitter.ms";
    "segment.ms", Integer(1, LONG), "604800000", "log.roll.ms";
    UNCLEAN_LEADER_ELECTION, Boolean, "false", "unclean.leader.election.enable" => 1;
};

/// Broker configs that have no topic equivalent.
pub(super) const BROKER_CONFIGS: &[ConfigSpec] = table! { since 4:
    "background.threads", Integer(1, INT), "10";
    "follower.replication.throttled.rate", Integer(0, LONG), NO_LIMIT;
    "leader.replication.throttled.rate", Integer(0, LONG), NO_LIMIT;
    "log.cleaner.threads", Integer(0, INT), "1";
    "max.connections", Integer(0, INT), "2147483647";
    "max.connections.per.ip", Integer(0, INT), "2147483647";
    "num.io.threads", Integer(1, INT), "8";
    "num.network.threads", Integer(1, INT), "3";
    "num.replica.fetchers", Integer(1, INT), "1";
    "sasl.enabled.mechanisms", List, "GSSAPI";
    "sasl.jaas.config", Password, "";
    "ssl.cipher.suites", List, "";
    "ssl.client.auth", Word(&["required", "requested", "none"]), "none";
    "ssl.enabled.protocols", List, "TLSv1.2,TLSv1.3";
    "ssl.key.password", Password, "";
    "ssl.keystore.key", Password, "";
    "ssl.keystore.location", Text, "";
    "ssl.keystore.password", Password, "";
    "ssl.keystore.type", Text, "JKS";
    "ssl.truststore.location", Text, "";
    "ssl.truststore.password", Password, "";
    "ssl.truststore.type", Text, "JKS";
};

/// Controller configs. They can only be set on `brokers/default`.
pub(super) const CLUSTER_CONFIGS: &[ConfigSpec] = table! { since 4:
    "auto.leader.rebalance.enable", Boolean, "true";
    "leader.imbalance.check.interval.seconds", Integer(1, LONG), "300";
};

pub(super) const USER_CONFIGS: &[ConfigSpec] = table! { since 4:
    "controller_mutation_rate", Integer(1, INT), "";
};

// The remaining tables apply only to clusters that serve Kafka. A broker ignores names that its
// version does not know.

/// The most threads that a pool may have. A broker that cannot create its threads fails to start.
pub(super) const THREADS_MAX: i64 = 1_024;
pub(crate) const NUM_PARTITIONS: &str = "num.partitions";
/// The config for the replica count of a Kafka topic that is created without one.
pub const DEFAULT_REPLICATION_FACTOR: &str = "default.replication.factor";

pub(super) const KAFKA_TOPIC_CONFIGS: &[ConfigSpec] = table! { since 6:
    "compression.gzip.level", Integer(-1, 9), "-1", "compression.gzip.level";
    "compression.lz4.level", Integer(1, 17), "9", "compression.lz4.level";
    "compression.zstd.level", Integer(-131_072, 22), "3", "compression.zstd.level";
    "errors.deadletterqueue.group.enable", Boolean, "false";
    "max.decompressed.message.bytes", Integer(1, INT - 8), "2147483639", "max.decompressed.message.bytes";
    "remote.copy.lag.bytes", Integer(-1, LONG), "-1", "log.remote.copy.lag.bytes";
    "remote.copy.lag.ms", Integer(-1, LONG), "0", "log.remote.copy.lag.ms";
    "remote.log.copy.disable", Boolean, "false";
    "remote.log.delete.on.disable", Boolean, "false";
};

/// Broker configs that are known not to be secrets. Any other name is accepted as [`OPEN_ENDED`].
pub(super) const KAFKA_BROKER_CONFIGS: &[ConfigSpec] = table! { since 6:
    "listener.security.protocol.map", Text, "";
    "listeners", List, "";
    "log.cleaner.backoff.ms", Integer(0, LONG), "15000";
    "log.cleaner.dedupe.buffer.size", Integer(1, LONG), "134217728";
    "log.cleaner.io.buffer.load.factor", Ratio, "0.9";
    "log.cleaner.io.buffer.size", Integer(0, INT), "524288";
    "log.cleaner.io.max.bytes.per.second", Text, "";
    "max.connection.creation.rate", Integer(0, INT), "2147483647";
    "max.connections.per.ip.overrides", Text, "";
    "metric.reporters", List, "org.apache.kafka.common.metrics.JmxReporter";
    "num.recovery.threads.per.data.dir", Integer(1, THREADS_MAX), "2";
    "producer.id.expiration.ms", Integer(1, INT), "86400000";
    "replica.alter.log.dirs.io.max.bytes.per.second", Integer(0, LONG), NO_LIMIT;
    "ssl.endpoint.identification.algorithm", Text, "https";
    "ssl.protocol", Text, "TLSv1.3";
    "transaction.partition.verification.enable", Boolean, "true";
};

/// Any other broker config. It may belong to a plugin and hold a secret, so it is always redacted.
pub(crate) const OPEN_ENDED: ConfigSpec = ConfigSpec {
    name: "the value",
    broker_name: "",
    kind: Password,
    default: "",
    since: FeatureLevel::DATA_PROTECTION,
};

pub(super) const KAFKA_CLUSTER_CONFIGS: &[ConfigSpec] = table! { since 6:
    DEFAULT_REPLICATION_FACTOR, Integer(1, 32_767), "1";
    NUM_PARTITIONS, Integer(1, 10_000), "1";
};

/// The ranges are those of Kafka's own controller with default settings. From level 7, controller
/// configs replace them.
pub(super) const GROUP_CONFIGS: &[ConfigSpec] = table! { since 6:
    "consumer.assignment.interval.ms", Integer(0, 15_000), "1000";
    "consumer.assignor.offload.enable", Boolean, "true";
    "consumer.heartbeat.interval.ms", Integer(5_000, 15_000), "5000";
    "consumer.session.timeout.ms", Integer(45_000, 60_000), "45000";
    "errors.deadletterqueue.copy.record.enable", Boolean, "false";
    "errors.deadletterqueue.topic.name", Text, "";
    "share.assignment.interval.ms", Integer(0, 15_000), "1000";
    "share.assignor.offload.enable", Boolean, "true";
    "share.auto.offset.reset", Text, "latest";
    "share.delivery.count.limit", Integer(2, 10), "5";
    "share.heartbeat.interval.ms", Integer(5_000, 15_000), "5000";
    "share.isolation.level", Word(&["read_committed", "read_uncommitted"]), "read_uncommitted";
    "share.partition.max.record.locks", Integer(100, 4_000), "2000";
    "share.record.lock.duration.ms", Integer(15_000, 60_000), "30000";
    "share.renew.acknowledge.enable", Boolean, "true";
    "share.session.timeout.ms", Integer(45_000, 60_000), "45000";
    "streams.acceptable.recovery.lag", Integer(0, LONG), "10000";
    "streams.assignment.interval.ms", Integer(0, 15_000), "1000";
    "streams.assignor.name", Text, "";
    "streams.assignor.offload.enable", Boolean, "true";
    "streams.heartbeat.interval.ms", Integer(5_000, 15_000), "5000";
    "streams.initial.rebalance.delay.ms", Integer(0, INT), "3000";
    "streams.num.standby.replicas", Integer(0, 2), "0";
    "streams.num.warmup.replicas", Integer(0, 20), "2";
    "streams.rack.aware.assignment.tags", List, "";
    "streams.session.timeout.ms", Integer(45_000, 60_000), "45000";
    "streams.task.offset.interval.ms", Integer(15_000, INT), "60000";
};

pub(super) const CLIENT_METRICS_CONFIGS: &[ConfigSpec] = table! { since 6:
    "interval.ms", Integer(100, 3_600_000), "300000";
    "match", List, "";
    "metrics", List, "";
};

// The remaining configs require level 7.

pub(crate) const DELETE_TOPIC: &str = "delete.topic.enable";
pub(crate) const TIERED_STORAGE: &str = "remote.log.storage.system.enable";
pub(crate) const TOPIC_NAMES: &str = "additional.topic.config.names";
pub(crate) const GROUP_NAMES: &str = "additional.group.config.names";

/// Controller configs. All but the first require Kafka. Below level 7, their names are open-ended
/// broker configs.
pub(crate) const LEVEL_7_CLUSTER_CONFIGS: &[ConfigSpec] = table! { since 7:
    DELETE_TOPIC, Boolean, "true";
    TIERED_STORAGE, Boolean, "false";
    TOPIC_NAMES, List, "";
    GROUP_NAMES, List, "";
    "group.consumer.heartbeat.interval.ms", Integer(1, INT), "5000";
    "group.consumer.min.heartbeat.interval.ms", Integer(1, INT), "5000";
    "group.consumer.max.heartbeat.interval.ms", Integer(1, INT), "15000";
    "group.consumer.session.timeout.ms", Integer(1, INT), "45000";
    "group.consumer.min.session.timeout.ms", Integer(1, INT), "45000";
    "group.consumer.max.session.timeout.ms", Integer(1, INT), "60000";
    "group.consumer.min.assignment.interval.ms", Integer(0, INT), "0";
    "group.consumer.max.assignment.interval.ms", Integer(0, INT), "15000";
    "group.share.heartbeat.interval.ms", Integer(1, INT), "5000";
    "group.share.min.heartbeat.interval.ms", Integer(1, INT), "5000";
    "group.share.max.heartbeat.interval.ms", Integer(1, INT), "15000";
    "group.share.session.timeout.ms", Integer(1, INT), "45000";
    "group.share.min.session.timeout.ms", Integer(1, INT), "45000";
    "group.share.max.session.timeout.ms", Integer(1, INT), "60000";
    "group.share.min.assignment.interval.ms", Integer(0, INT), "0";
    "group.share.max.assignment.interval.ms", Integer(0, INT), "15000";
    "group.share.min.delivery.count.limit", Integer(2, 5), "2";
    "group.share.max.delivery.count.limit", Integer(5, 25), "10";
    "group.share.min.partition.max.record.locks", Integer(100, 2_000), "100";
    "group.share.max.partition.max.record.locks", Integer(2_000, 10_000), "4000";
    "group.share.min.record.lock.duration.ms", Integer(1_000, 30_000), "15000";
    "group.share.max.record.lock.duration.ms", Integer(30_000, 3_600_000), "60000";
    "group.streams.heartbeat.interval.ms", Integer(1, INT), "5000";
    "group.streams.min.heartbeat.interval.ms", Integer(1, INT), "5000";
    "group.streams.max.heartbeat.interval.ms", Integer(1, INT), "15000";
    "group.streams.session.timeout.ms", Integer(1, INT), "45000";
    "group.streams.min.session.timeout.ms", Integer(1, INT), "45000";
    "group.streams.max.session.timeout.ms", Integer(1, INT), "60000";
    "group.streams.min.assignment.interval.ms", Integer(0, INT), "0";
    "group.streams.max.assignment.interval.ms", Integer(0, INT), "15000";
    "group.streams.max.standby.replicas", Integer(0, INT), "2";
    "group.streams.max.warmup.replicas", Integer(0, INT), "20";
    "group.streams.min.task.offset.interval.ms", Integer(1, INT), "15000";
};

/// The topic configs from after level 6. Below its level, such a name is like any other that is not
/// built in, so a command that has it requires only level 7. It has no alternative spellings, and one
/// without a default is described only where it is set.
pub(super) const LATER_TOPIC_CONFIGS: &[ConfigSpec] = table! { since 7:
    // Replaces `segment.bytes` without its minimum. Kafka's tests use it, and 4.0 brokers ignore it.
    "internal.segment.bytes", Integer(1, INT), "";
};

/// A topic or group config whose name an administrator has allowed.
pub(crate) const ADDITIONAL: ConfigSpec = ConfigSpec {
    kind: Text,
    ..OPEN_ENDED
};
