//! The configs of topics, brokers and other resources: their names, valid values and defaults.

pub(crate) mod group_bounds;
mod kafka_rules;
mod kind;
pub(crate) mod lookup;
mod syntax;
pub(crate) mod table;
pub(crate) mod topic;

pub use self::kind::ConfigKind;
pub(crate) use self::lookup::NamedConfig;
use self::lookup::of_level_7;
pub(crate) use self::table::{
    ADDITIONAL, DELETE_TOPIC, NUM_PARTITIONS, REMOTE_STORAGE, TIERED_STORAGE, TOPIC_CONFIGS,
    UNCLEAN_LEADER_ELECTION,
};
use self::table::{
    BROKER_CONFIGS, CLIENT_METRICS_CONFIGS, CLUSTER_CONFIGS, GROUP_CONFIGS, KAFKA_CLUSTER_CONFIGS,
    KAFKA_TOPIC_CONFIGS, LATER_TOPIC_CONFIGS, LEVEL_7_CLUSTER_CONFIGS, USER_CONFIGS,
};
pub use self::table::{DEFAULT_REPLICATION_FACTOR, MIN_INSYNC_REPLICAS};
pub use self::topic::TopicConfigs;
use super::ids::FeatureLevel;
use super::rejection::{Rejection, RejectionCode};
use super::scope::Scope;

/// The definition of a config.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConfigSpec {
    /// The Kafka config name, for example `retention.ms`.
    pub name: &'static str,
    /// The broker config that provides the default for this topic config, for example
    /// `log.retention.ms`. Empty if there is none.
    pub broker_name: &'static str,
    /// The type and range of valid values.
    pub kind: ConfigKind,
    /// The built-in default. Empty if there is none.
    pub default: &'static str,
    /// The feature level that has added it.
    pub since: FeatureLevel,
}

/// The maximum length of a config name in a request. The name is echoed in rejections, which may be
/// stored in idempotency records.
const NAME_LENGTH_MAX: usize = 255;

pub(crate) const LEVEL_7: FeatureLevel = FeatureLevel::STORED_HOLDS;

impl ConfigSpec {
    /// Whether Kafka 4.0, and so every supported broker, knows this topic config.
    pub fn is_in_every_kafka(name: &str) -> bool {
        TOPIC_CONFIGS.iter().any(|spec| spec.name == name)
            || matches!(
                name,
                "compression.gzip.level"
                    | "compression.lz4.level"
                    | "compression.zstd.level"
                    | "remote.log.copy.disable"
                    | "remote.log.delete.on.disable"
            )
    }

    /// Looks up a topic config by name. Alternative spellings are accepted, such as `retentionMs`
    /// for `retention.ms`.
    pub fn of_topic(name: &str) -> Option<Self> {
        match TOPIC_CONFIGS.binary_search_by_key(&name, |spec| spec.name) {
            Ok(position) => Some(TOPIC_CONFIGS[position]),
            Err(_) => TOPIC_CONFIGS
                .iter()
                .chain(KAFKA_TOPIC_CONFIGS)
                .copied()
                .find(|spec| spec.is_named(name)),
        }
    }

    /// Returns the topic configs from after level 6 that a cluster at `level` has.
    pub fn later_topic_configs(level: FeatureLevel) -> impl Iterator<Item = Self> {
        let all = LATER_TOPIC_CONFIGS.iter().copied();
        all.filter(move |spec| spec.since <= level)
    }

    /// Returns every controller config. They are set on `brokers/default`, and no broker gets them.
    pub fn controller_configs() -> impl Iterator<Item = Self> {
        let tables = [
            CLUSTER_CONFIGS,
            KAFKA_CLUSTER_CONFIGS,
            LEVEL_7_CLUSTER_CONFIGS,
        ];
        tables.into_iter().flatten().copied()
    }

    /// Returns the configs that a scope has in every cluster.
    pub(crate) fn of_scope(scope: &Scope) -> impl Iterator<Item = Self> + use<> {
        Self::of_tables(match scope {
            Scope::Broker(_) => [TOPIC_CONFIGS, BROKER_CONFIGS, CLUSTER_CONFIGS],
            Scope::User(_) => [&[], USER_CONFIGS, &[]],
            _ => [&[]; 3],
        })
    }

    /// Joins three tables. The first has topic configs, which appear under their broker names.
    fn of_tables(tables: [&'static [Self]; 3]) -> impl Iterator<Item = Self> + use<> {
        let [of_topics, own, of_cluster] = tables;
        let renamed = of_topics.iter().map(|spec| Self {
            name: spec.broker_name,
            ..*spec
        });
        let renamed = renamed.filter(|spec| !spec.name.is_empty());
        renamed.chain(own.iter().chain(of_cluster).copied())
    }

    /// Looks up a config in `scope`, or a topic config if `scope` is `None`. This includes the
    /// configs that require Kafka. For an open-ended broker config, the result has another name.
    ///
    /// # Errors
    /// Returns `INVALID_CONFIG` on field `configs` if the config is unknown or cannot be set in
    /// this scope.
    pub fn find(scope: Option<&Scope>, name: &str) -> Result<Self, Rejection> {
        NamedConfig::find(scope, name).map(|config| config.spec)
    }

    /// Whether `name` is a built-in config of this kind of resource. `None` selects topics.
    pub fn is_known(scope: Option<&Scope>, name: &str) -> bool {
        match scope {
            None => Self::of_topic(name).is_some(),
            Some(scope) => NamedConfig::in_scope(scope, name).is_some(),
        }
    }

    /// Whether only the controller uses the config `name` of `scope`, so that no broker gets it.
    pub fn is_controller_only(scope: &Scope, name: &str) -> bool {
        matches!(scope, Scope::Broker(_))
            && Self::controller_configs().any(|spec| spec.is_named(name))
    }

    /// Whether the value must be redacted.
    pub fn is_sensitive(&self) -> bool {
        self.kind == ConfigKind::Password
    }

    /// Validates a value and returns its canonical form. `field` is the config's name as given in
    /// the request.
    ///
    /// # Errors
    /// Returns `INVALID_CONFIG` if the value is invalid.
    pub fn canonical(&self, field: &str, value: &str) -> Result<String, Rejection> {
        let canonical = self.kind.canonical(value);
        canonical.ok_or_else(|| self.invalid_value(field, value, &self.kind.rule()))
    }

    /// Builds the rejection of a value. `valid` describes the values that would be accepted.
    fn invalid_value(&self, field: &str, value: &str, valid: &str) -> Rejection {
        let advice = group_bounds::advice(self.name).unwrap_or_default();
        let rule = format!("{} must be {valid}{advice}", self.name);
        let value = if self.is_sensitive() {
            "(hidden)"
        } else {
            value
        };
        Rejection::new(RejectionCode::InvalidConfig, field, value, &rule)
    }

    /// Whether `name` refers to this config, ignoring dots, underscores and case.
    fn is_named(&self, name: &str) -> bool {
        fn letters(text: &str) -> impl Iterator<Item = u8> {
            let letters = text.bytes().filter(|byte| !b"._".contains(byte));
            letters.map(|byte| byte.to_ascii_lowercase())
        }
        name.len() <= NAME_LENGTH_MAX && letters(self.name).eq(letters(name))
    }
}

/// Whether the value of the broker config `name` must be redacted.
pub(crate) fn is_sensitive(name: &str) -> bool {
    is_unhashed(name) && of_level_7(name).is_none()
}

/// Whether the state hash excludes the value of the broker config `name`. It must do so for the
/// controller configs of level 7, because level 6 can store their names as sensitive configs.
pub(crate) fn is_unhashed(name: &str) -> bool {
    NamedConfig::in_scope(&Scope::Broker(None), name)
        .is_none_or(|config| config.spec.is_sensitive())
}

/// Whether the value of the config `name` must be redacted when its resource is not known.
pub(crate) fn may_be_sensitive(name: &str) -> bool {
    let mut others = [USER_CONFIGS, GROUP_CONFIGS, CLIENT_METRICS_CONFIGS]
        .into_iter()
        .flatten();
    ConfigSpec::of_topic(name).is_none()
        && !others.any(|spec| spec.is_named(name))
        && is_sensitive(name)
}

/// Builds the rejection for an unknown config. The full list is too long for a message, so it
/// suggests configs that share a word with `name`. `advice` is inserted before them.
fn unknown(name: &str, advice: &str, known: impl Iterator<Item = ConfigSpec>) -> Rejection {
    let words: Vec<&str> = name
        .split(['.', '_', '-'])
        .filter(|word| word.len() > 3)
        .take(8)
        .collect();
    let is_similar = |known: &&str| words.iter().any(|word| known.contains(word));
    let similar: Vec<&str> = known
        .map(|spec| spec.name)
        .filter(is_similar)
        .take(8)
        .collect();
    let rule = match similar.as_slice() {
        [] => format!("unknown config{advice}; see docs/reference/topic-configs.md"),
        names => format!(
            "unknown config{advice}; similar configs include {}",
            names.join(", ")
        ),
    };
    invalid_name(name, &rule)
}

/// Builds a rejection that concerns a config's name rather than its value.
pub(crate) fn invalid_name(name: &str, rule: &str) -> Rejection {
    Rejection::new(RejectionCode::InvalidConfig, "configs", name, rule)
}
