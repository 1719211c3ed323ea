//! Resolves the name in a request to a config. Names in the tables have alternative spellings.
//! Open-ended broker configs do not, because only the broker knows what they mean.

use super::table::{
    CLIENT_METRICS_CONFIGS, CLUSTER_CONFIGS, GROUP_CONFIGS, GROUP_NAMES, KAFKA_BROKER_CONFIGS,
    KAFKA_CLUSTER_CONFIGS, KAFKA_TOPIC_CONFIGS, LEVEL_7_CLUSTER_CONFIGS, OPEN_ENDED, TOPIC_NAMES,
};
use super::{
    ConfigKind, ConfigSpec, LEVEL_7, MIN_INSYNC_REPLICAS, NAME_LENGTH_MAX, TOPIC_CONFIGS,
    UNCLEAN_LEADER_ELECTION, invalid_name, unknown,
};
use crate::rows::rejection::Rejection;
use crate::rows::scope::Scope;

/// The paths of the log directories in which a broker places no new replicas.
pub(crate) const CORDONED_DIRS: &str = "cordoned.log.dirs";

/// Below feature level 7, it is an open-ended config that can never be stored. It therefore has no
/// row in a table, which would change the meaning of its other spellings at those levels.
pub(crate) const CORDONED_DIRS_SPEC: ConfigSpec = ConfigSpec {
    name: CORDONED_DIRS,
    broker_name: "",
    kind: ConfigKind::List,
    default: "",
    since: LEVEL_7,
};

/// A config and the name under which it is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NamedConfig<'a> {
    /// Differs from `spec.name` for an open-ended broker config or an additional name.
    pub(crate) name: &'a str,
    pub(crate) spec: ConfigSpec,
    /// Whether the config exists only in clusters that serve Kafka.
    pub(crate) needs_kafka: bool,
}

impl<'a> NamedConfig<'a> {
    /// Looks up a config of level 6 in `scope`, or a topic config if `scope` is `None`. For those
    /// of a particular cluster, use `Rules::find`.
    pub(crate) fn find(scope: Option<&Scope>, name: &'a str) -> Result<Self, Rejection> {
        let Some(scope) = scope else {
            let spec = ConfigSpec::of_topic(name).ok_or_else(|| unknown_in(None, name, ""))?;
            return Ok(Self::listed(spec, KAFKA_TOPIC_CONFIGS.contains(&spec)));
        };
        let config =
            Self::in_scope(scope, name).ok_or_else(|| unknown_in(Some(scope), name, ""))?;
        let is_cluster_wide = config.is_controller_only()
            || [MIN_INSYNC_REPLICAS, UNCLEAN_LEADER_ELECTION].contains(&config.name);
        if matches!(scope, Scope::Broker(Some(_))) && is_cluster_wide {
            return Err(cluster_wide(name));
        }
        Ok(config)
    }

    /// Like [`Self::find`], but also finds cluster-wide configs in the scope of one broker.
    pub(crate) fn in_scope(scope: &Scope, name: &'a str) -> Option<Self> {
        let common = ConfigSpec::of_scope(scope).map(|spec| Self::listed(spec, false));
        let added = ConfigSpec::added_by_kafka(Some(scope)).map(|spec| Self::listed(spec, true));
        let listed = common.chain(added).find(|known| known.spec.is_named(name));
        listed.or_else(|| Self::open_ended(scope, name))
    }

    pub(crate) fn listed(spec: ConfigSpec, needs_kafka: bool) -> Self {
        Self {
            name: spec.name,
            spec,
            needs_kafka,
        }
    }

    /// A config with a listener prefix has the type of the config that it overrides.
    fn open_ended(scope: &Scope, name: &'a str) -> Option<Self> {
        if !is_well_formed(name) || !matches!(scope, Scope::Broker(_)) {
            return None;
        }
        let overridden = without_listener(name).and_then(|base| {
            let added = ConfigSpec::added_by_kafka(Some(scope));
            let mut all = ConfigSpec::of_scope(scope).chain(added);
            all.find(|spec| spec.name == base)
        });
        let own = (name == CORDONED_DIRS).then_some(CORDONED_DIRS_SPEC);
        Some(Self {
            name,
            spec: own.or(overridden).unwrap_or(OPEN_ENDED),
            needs_kafka: true,
        })
    }

    /// Whether only the controller uses the config.
    pub(crate) fn is_controller_only(&self) -> bool {
        let mut all = CLUSTER_CONFIGS.iter().chain(KAFKA_CLUSTER_CONFIGS);
        all.any(|spec| spec.name == self.name) || LEVEL_7_CLUSTER_CONFIGS.contains(&self.spec)
    }

    /// Checks that the config exists in a cluster that does not serve Kafka.
    pub(crate) fn check_without_kafka(&self, scope: Option<&Scope>) -> Result<(), Rejection> {
        if !self.needs_kafka {
            Ok(())
        } else if self.spec == OPEN_ENDED {
            Err(unknown_in(scope, self.name, ""))
        } else {
            let rule = "this config requires a cluster that serves Kafka";
            Err(invalid_name(self.name, rule))
        }
    }
}

impl ConfigSpec {
    /// Returns the additional configs that a scope has in a cluster that serves Kafka. `None`
    /// selects topics.
    pub(crate) fn added_by_kafka(scope: Option<&Scope>) -> impl Iterator<Item = Self> + use<> {
        Self::of_tables(match scope {
            None => [&[], KAFKA_TOPIC_CONFIGS, &[]],
            Some(Scope::Broker(_)) => [
                KAFKA_TOPIC_CONFIGS,
                KAFKA_BROKER_CONFIGS,
                KAFKA_CLUSTER_CONFIGS,
            ],
            Some(Scope::Group(_)) => [&[], GROUP_CONFIGS, &[]],
            Some(Scope::ClientMetrics(_)) => [&[], CLIENT_METRICS_CONFIGS, &[]],
            Some(_) => [&[]; 3],
        })
    }
}

/// Returns what follows `listener.name.LISTENER.`, if the name has that prefix.
pub(super) fn without_listener(name: &str) -> Option<&str> {
    let (_, base) = name.strip_prefix("listener.name.")?.split_once('.')?;
    Some(base)
}

/// Whether a config that is not in the tables may have this name.
pub(crate) fn is_well_formed(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    (1..=NAME_LENGTH_MAX).contains(&name.len()) && name.bytes().all(is_allowed)
}

pub(crate) fn cluster_wide(name: &str) -> Rejection {
    invalid_name(
        name,
        "this config is cluster-wide; set it on brokers/default",
    )
}

pub(crate) fn unknown_in(scope: Option<&Scope>, name: &str, advice: &str) -> Rejection {
    match scope {
        None => unknown(name, advice, TOPIC_CONFIGS.iter().copied()),
        Some(Scope::Group(_) | Scope::ClientMetrics(_)) => {
            unknown(name, advice, ConfigSpec::added_by_kafka(scope))
        }
        Some(scope) => unknown(name, advice, ConfigSpec::of_scope(scope)),
    }
}

/// Looks up a controller config that level 7 adds.
pub(crate) fn of_level_7(name: &str) -> Option<ConfigSpec> {
    let mut all = LEVEL_7_CLUSTER_CONFIGS.iter().copied();
    all.find(|spec| spec.is_named(name))
}

/// Returns the config that lists the additional names of a resource. `None` selects topics.
pub(crate) fn list_of(scope: Option<&Scope>) -> Option<&'static str> {
    match scope {
        None => Some(TOPIC_NAMES),
        Some(Scope::Group(_)) => Some(GROUP_NAMES),
        Some(_) => None,
    }
}
