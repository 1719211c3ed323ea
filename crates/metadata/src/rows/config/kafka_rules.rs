//! The rules for single configs in a cluster that serves Kafka. They are those of the strictest
//! supported broker, because a broker parses stored values again at every start.

use super::ConfigKind::{Integer, Replicas, Word};
use super::lookup::{CORDONED_DIRS, NamedConfig, without_listener};
use super::table::{DELETE_TOPIC, THREADS_MAX};
use super::{ConfigSpec, invalid_name, syntax};
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::scope::Scope;

const INT: i64 = i32::MAX as i64;
const CODECS: &[&str] = &["producer", "gzip", "snappy", "lz4", "zstd", "uncompressed"];

/// The connection limits, which may have a listener prefix on `brokers/default` too.
const LISTENER_LIMITS: [&str; 3] = [
    "max.connection.creation.rate",
    "max.connections",
    "num.network.threads",
];

/// Common configs that a broker reads only from its file. It ignores the others too, but a complete
/// list would block those that later versions make dynamic.
const READ_ONLY: [&str; 11] = [
    "advertised.listeners",
    "auto.create.topics.enable",
    "broker.id",
    "broker.rack",
    "log.dir",
    "log.dirs",
    "log.retention.hours",
    "log.retention.minutes",
    "log.roll.hours",
    "log.roll.jitter.hours",
    "node.id",
];

/// Prefixes of the configs whose valid values depend on the broker's host, heap or own file.
const HOST_DEPENDENT: [&str; 11] = [
    "config.providers",
    "listener.security.protocol.map",
    "listeners",
    "log.cleaner.dedupe.",
    "log.cleaner.io.",
    "log.remote.",
    "max.connections.per.ip.overrides",
    "metric.reporters",
    "principal.builder.",
    "sasl.",
    "ssl.",
];

impl ConfigSpec {
    /// Returns the definition with Kafka's range and default. The range is never wider than before.
    pub(crate) fn for_kafka(mut self) -> Self {
        match self.name {
            "compression.type" => (self.kind, self.default) = (Word(CODECS), "producer"),
            "segment.bytes" | "log.segment.bytes" => self.kind = Integer(1 << 20, INT),
            // A broker cannot create a time index that has no room for one entry.
            "segment.index.bytes" | "log.index.size.max.bytes" => self.kind = Integer(12, INT),
            // Each thread needs more than 1 MiB of a buffer that has 128 MiB by default.
            "log.cleaner.threads" => self.kind = Integer(1, 127),
            "max.connections.per.ip" => self.kind = Integer(1, INT),
            "background.threads"
            | "num.io.threads"
            | "num.network.threads"
            | "num.replica.fetchers" => self.kind = Integer(1, THREADS_MAX),
            _ => {}
        }
        self
    }

    /// Like [`Self::canonical`], but a rejection offers only values that Kafka accepts too.
    pub(crate) fn canonical_with_kafka(
        &self,
        field: &str,
        value: &str,
    ) -> Result<String, Rejection> {
        self.kind.canonical(value).ok_or_else(|| {
            let valid = match self.name {
                "compression.gzip.level" => "from 1 to 9, or -1 for the default".to_owned(),
                "log.retention.ms" => "an integer of at least 1, or -1 for no limit".to_owned(),
                _ => self.for_kafka().kind.rule(),
            };
            self.invalid_value(field, value, &valid)
        })
    }

    /// Checks a canonical value against Kafka's rules. `field` is the name to report.
    pub(crate) fn check_for_kafka(&self, field: &str, value: &str) -> Result<(), Rejection> {
        self.for_kafka().canonical(field, value)?;
        let rule = match (self.name, value) {
            ("compression.gzip.level", "0") => "must be from 1 to 9, or -1 for the default",
            ("log.retention.ms", "0") => "must be at least 1, or -1 for no limit",
            ("share.auto.offset.reset", _) if !syntax::is_offset_reset(value) => {
                "must be earliest, latest or by_duration:PnDTnHnMn.nS"
            }
            ("match", _) if !syntax::is_client_match(value) => {
                "must be a list of selector=pattern pairs, such as client_id=shop-.*; see \
                 docs/reference/topic-configs.md"
            }
            _ if self.kind == Replicas && !syntax::has_int_replicas(value) => {
                "partition and broker IDs must not exceed 2147483647"
            }
            _ => return Ok(()),
        };
        let code = RejectionCode::InvalidConfig;
        Err(Rejection::new(code, field, value, rule))
    }
}

impl NamedConfig<'_> {
    /// Checks that brokers accept the canonical `value` for this config in `scope`.
    pub(crate) fn check_for_kafka(
        &self,
        scope: Option<&Scope>,
        value: &str,
    ) -> Result<(), Rejection> {
        if let Some(Scope::Broker(broker)) = scope
            && !self.is_controller_only()
        {
            check_broker_name(self.name, broker.is_none())?;
        }
        self.spec.check_for_kafka(self.name, value)
    }

    /// Whether only the broker can tell if a value would prevent it from starting. A broker applies
    /// these configs at startup without validating them. It always validates those with a listener
    /// prefix, but loads the classes and runs the commands that they name.
    pub(crate) fn needs_broker_validation(&self) -> bool {
        let has_prefix = |prefix: &&str| self.name.starts_with(*prefix);
        let last_word = self.name.rsplit('.').next();
        // A broker that cannot resize a pool also ignores the cluster-wide `min.insync.replicas`.
        let is_pool_size = matches!(last_word, Some("threads" | "fetchers"))
            || self.name == "num.recovery.threads.per.data.dir";
        is_pool_size
            || HOST_DEPENDENT.iter().any(has_prefix)
            || matches!(last_word, Some("class" | "cmd"))
    }
}

fn check_broker_name(name: &str, is_default: bool) -> Result<(), Rejection> {
    let rule = if READ_ONLY.contains(&name) {
        "brokers cannot change this config dynamically; set it in their configuration files"
    } else if name == DELETE_TOPIC {
        "only the controller uses this config; set it on brokers/default, which requires feature \
         level 7"
    } else if is_key_store(name) {
        "this config must be set for one listener; prefix it with listener.name.LISTENER."
    } else if is_default && is_per_broker(name) {
        "this config cannot be cluster-wide; set it on each broker"
    } else {
        return Ok(());
    };
    Err(invalid_name(name, rule))
}

fn is_key_store(name: &str) -> bool {
    name == "ssl.key.password"
        || name.starts_with("ssl.keystore.")
        || name.starts_with("ssl.truststore.")
}

fn is_per_broker(name: &str) -> bool {
    if let Some(base) = without_listener(name) {
        return !LISTENER_LIMITS.contains(&base);
    }
    name == CORDONED_DIRS
        || name.starts_with("ssl.")
        || name.starts_with("sasl.")
        || matches!(
            name,
            "listeners" | "listener.security.protocol.map" | "principal.builder.class"
        )
}
