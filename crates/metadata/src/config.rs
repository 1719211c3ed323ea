//! The configs of topics, brokers and other resources: their names, valid values and defaults.

pub(crate) mod conflicts;
mod kafka_rules;
mod kind;
mod lookup;
mod syntax;
mod table;

pub use self::kind::ConfigKind;
pub(crate) use self::lookup::NamedConfig;
use self::table::{
    BROKER_CONFIGS, CLIENT_METRICS_CONFIGS, CLUSTER_CONFIGS, GROUP_CONFIGS, KAFKA_TOPIC_CONFIGS,
    OF_LEVEL_1, USER_CONFIGS,
};
pub use self::table::{DEFAULT_REPLICATION_FACTOR, MIN_INSYNC_REPLICAS};
pub(crate) use self::table::{NUM_PARTITIONS, TOPIC_CONFIGS, UNCLEAN_LEADER_ELECTION};
use crate::ids::FeatureLevel;
use crate::rejection::{Rejection, RejectionCode};
use crate::scope::Scope;
use crate::wire::{DecodeError, Wire, malformed, message};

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
}

/// The maximum length of a config name in a request. The name is echoed in rejections, which may be
/// stored in idempotency records.
const NAME_LENGTH_MAX: usize = 255;

/// A topic's config overrides. All names are known and all values are valid.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicConfigs(
    /// Sorted by name. A map would allocate 450 bytes for its first entry, which is more than the
    /// rest of the topic.
    Vec<(&'static str, String)>,
);

impl ConfigSpec {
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

    /// Whether `name` is a config of this kind of resource. `None` selects topics.
    pub fn is_known(scope: Option<&Scope>, name: &str) -> bool {
        match scope {
            None => Self::of_topic(name).is_some(),
            Some(scope) => NamedConfig::in_scope(scope, name).is_some(),
        }
    }

    /// Whether only the controller uses the config `name` of `scope`, so that no broker gets it.
    pub fn is_controller_only(scope: &Scope, name: &str) -> bool {
        NamedConfig::in_scope(scope, name).is_some_and(|config| config.is_controller_only())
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
        let rule = format!("{} must be {valid}", self.name);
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

impl TopicConfigs {
    /// Parses and validates topic configs. If a name appears twice, the last value wins.
    ///
    /// # Errors
    /// Returns `INVALID_CONFIG` for the first unknown name or invalid value.
    pub fn parse<'a>(
        pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<Self, Rejection> {
        Self::parse_by(pairs, ConfigSpec::canonical)
    }

    /// Like [`Self::parse`], for a cluster that serves Kafka. It accepts the same values, but a
    /// rejection states Kafka's rule.
    ///
    /// # Errors
    /// Returns `INVALID_CONFIG` for the first unknown name or invalid value.
    pub fn parse_with_kafka<'a>(
        pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<Self, Rejection> {
        Self::parse_by(pairs, ConfigSpec::canonical_with_kafka)
    }

    fn parse_by<'a>(
        pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
        canonical: impl Fn(&ConfigSpec, &str, &str) -> Result<String, Rejection>,
    ) -> Result<Self, Rejection> {
        let mut configs = Self::default();
        for (name, value) in pairs {
            let spec = ConfigSpec::find(None, name)?;
            configs.put(spec.name, Some(canonical(&spec, name, value)?));
        }
        Ok(configs)
    }

    /// Iterates over the overrides in name order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&'static str, &str)> {
        self.0.iter().map(|(name, value)| (*name, value.as_str()))
    }

    /// Returns the topic's override, if any. Use [`crate::Image::topic_setting`] for the effective
    /// value.
    pub fn own(&self, name: &str) -> Option<&str> {
        let setting = self.iter().find(|(known, _)| *known == name);
        setting.map(|(_, value)| value)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Checks that `min.insync.replicas` does not exceed `replicas`, since every write with
    /// `acks=all` would then fail.
    ///
    /// # Errors
    /// Returns `INVALID_CONFIG` if it does.
    pub fn check_min_insync(&self, replicas: usize) -> Result<(), Rejection> {
        let wanted = self
            .own(MIN_INSYNC_REPLICAS)
            .and_then(|value| value.parse().ok());
        let Some(wanted) = wanted.filter(|wanted: &usize| *wanted > replicas) else {
            return Ok(());
        };
        let rule = format!("must not exceed the topic's replication factor ({replicas})");
        Err(Rejection::new(
            RejectionCode::InvalidConfig,
            MIN_INSYNC_REPLICAS,
            wanted,
            &rule,
        ))
    }

    /// Checks that all of these configs exist in a cluster that does not serve Kafka.
    ///
    /// # Errors
    /// Returns `INVALID_CONFIG` for the first that does not.
    pub fn check_without_kafka(&self) -> Result<(), Rejection> {
        self.iter()
            .try_for_each(|(name, _)| NamedConfig::find(None, name)?.check_without_kafka(None))
    }

    /// Checks that Kafka brokers accept all of these values.
    pub(crate) fn check_for_kafka(&self) -> Result<(), Rejection> {
        self.iter().try_for_each(|(name, value)| {
            NamedConfig::find(None, name)?.check_for_kafka(None, value)
        })
    }

    /// Sets an already validated value, or removes the override if `value` is `None`.
    pub(crate) fn put(&mut self, name: &'static str, value: Option<String>) {
        self.0.retain(|(known, _)| *known != name);
        if let Some(value) = value {
            let position = self.0.partition_point(|(known, _)| *known < name);
            self.0.reserve_exact(1);
            self.0.insert(position, (name, value));
        }
    }

    /// Returns the lowest feature level that supports all of these configs.
    pub(crate) fn since(&self) -> FeatureLevel {
        if self.0.iter().all(|(name, _)| OF_LEVEL_1.contains(name)) {
            FeatureLevel::ZERO
        } else if self.check_without_kafka().is_ok() {
            FeatureLevel::CONTROLLER_WORK
        } else {
            FeatureLevel::DATA_PROTECTION
        }
    }
}

impl Wire for TopicConfigs {
    type Message = Vec<message::Config>;

    fn to_message(&self) -> Self::Message {
        let config = |(name, value): (&str, &str)| message::Config {
            name: name.to_owned(),
            value: value.to_owned(),
        };
        self.iter().map(config).collect()
    }

    fn from_message(message: Self::Message) -> Result<Self, DecodeError> {
        let pairs = message.iter().map(|config| (&*config.name, &*config.value));
        Self::parse(pairs).map_err(|rejection| malformed("topic configs", rejection.message))
    }
}

/// Builds the rejection for an unknown config. The full list is too long for a message, so it
/// suggests configs that share a word with `name`.
fn unknown(name: &str, known: impl Iterator<Item = ConfigSpec>) -> Rejection {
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
        [] => "unknown config; see docs/reference/topic-configs.md".to_owned(),
        names => format!(
            "unknown config; similar configs include {}",
            names.join(", ")
        ),
    };
    invalid_name(name, &rule)
}

/// Builds a rejection that concerns a config's name rather than its value.
pub(crate) fn invalid_name(name: &str, rule: &str) -> Rejection {
    Rejection::new(RejectionCode::InvalidConfig, "configs", name, rule)
}
