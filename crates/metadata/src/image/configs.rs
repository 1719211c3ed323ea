//! Resolves effective config values and their sources.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Image;
use crate::rows::config::lookup::list_of;
use crate::rows::config::table::LEVEL_7_CLUSTER_CONFIGS;
use crate::rows::config::{
    ADDITIONAL, ConfigSpec, DEFAULT_REPLICATION_FACTOR, LEVEL_7, MIN_INSYNC_REPLICAS,
    NUM_PARTITIONS, NamedConfig, TIERED_STORAGE, TOPIC_CONFIGS, UNCLEAN_LEADER_ELECTION,
};
use crate::rows::controller::{ControllerRegistration, FIELDS};
use crate::rows::ids::{BrokerId, DirectoryId, FeatureLevel, NodeId, TopicId};
use crate::rows::kafka::Registration;
use crate::rows::moves::Jobs;
use crate::rows::names::Principal;
use crate::rows::property::Property;
use crate::rows::scope::Scope;
use crate::rows::topic::Topic;

/// The source of a config value. The precedence is the same as in Kafka.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigSource {
    /// Set directly on the topic, broker or user.
    Own,
    /// Set as the default for all brokers or all users.
    Defaults,
    /// The built-in default.
    BuiltIn,
}

/// A config and its values, with sensitive values redacted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedConfig<'a> {
    /// The name to show. It differs from `spec.name` for an open-ended broker config or an
    /// additional name.
    pub name: &'a str,
    pub spec: ConfigSpec,
    /// The value from each source, in order of precedence. Sensitive values are `None`.
    pub values: Vec<(ConfigSource, Option<&'a str>)>,
}

/// A config value and its source.
type Layer<'a> = (ConfigSource, &'a str);

impl Image {
    /// Iterates over all properties, ordered by scope and name.
    pub fn properties(&self) -> impl Iterator<Item = &Arc<Property>> {
        let (kafka, split) = (&self.kafka, Scope::Acls.key(""));
        let before = self.properties.range(..split.clone()).map(|(_, row)| row);
        before
            .chain(kafka.acls.rows())
            .chain(kafka.quotas.rows())
            .chain(kafka.credentials.rows())
            .chain(kafka.tokens.rows())
            .chain(self.properties.range(split..).map(|(_, row)| row))
    }

    /// Returns the value set directly in `scope`, ignoring defaults.
    pub(crate) fn property(&self, scope: &Scope, name: &str) -> Option<&str> {
        // Kafka's tables are empty too, because enabling Kafka writes other properties.
        if self.properties.is_empty() {
            return None;
        }
        Some(&self.property_row(&scope.key(name))?.value)
    }

    /// Iterates over the values set directly in `scope`, in name order. ACLs, quotas, credentials
    /// and tokens are not configs, and have their own accessors.
    pub fn configs_in<'a>(&'a self, scope: &Scope) -> impl Iterator<Item = &'a Property> + use<'a> {
        let scope = scope.clone();
        let rows = self.properties.range(scope.key("")..);
        rows.map(|(_, row)| &**row)
            .take_while(move |row| row.scope == scope)
    }

    /// Iterates over the cluster-wide defaults, and then over the configs of each broker.
    pub fn broker_configs(&self) -> impl Iterator<Item = &Property> {
        let rows = self.properties.values().map(|row| &**row);
        rows.take_while(|row| matches!(row.scope, Scope::Broker(_)))
    }

    /// Iterates over the configs of the users whose names start with `prefix`.
    pub(crate) fn configs_of_users<'a>(
        &'a self,
        prefix: &'a str,
    ) -> impl Iterator<Item = &'a Property> {
        let first = Scope::User(Principal::parse(prefix).ok()).key("");
        let rows = self.properties.range(first..).map(|(_, row)| &**row);
        rows.take_while(move |row| {
            matches!(&row.scope, Scope::User(Some(user)) if user.as_str().starts_with(prefix))
        })
    }

    /// Returns the move jobs. There are none below feature level 8.
    pub fn jobs(&self) -> &Jobs {
        &self.jobs
    }

    /// Iterates over the enabled feature flags in name order.
    pub fn flags(&self) -> impl Iterator<Item = &str> {
        let last_scope = self.properties.range(Scope::Flags.key("")..);
        last_scope.map(|(key, _)| key.name.as_str())
    }

    /// Whether the broker is cordoned, so that it gets no new replicas.
    pub fn is_cordoned(&self, broker: BrokerId) -> bool {
        let name = broker.to_string();
        self.property(&Scope::Cordons, &name).is_some()
    }

    /// Whether the broker may get new replicas. It may not if it is cordoned, or if all its log
    /// directories are.
    pub fn accepts_replicas(&self, broker: BrokerId) -> bool {
        let kafka = self.broker(broker).and_then(|row| row.kafka.as_deref());
        !self.is_cordoned(broker) && !kafka.is_some_and(Registration::is_fully_cordoned)
    }

    /// Returns the cordoned brokers, all of which are registered.
    pub fn cordoned_brokers(&self) -> BTreeSet<BrokerId> {
        self.brokers_in(&Scope::Cordons)
    }

    /// Whether the broker is demoted, so that it gets new replicas only as a follower.
    pub fn is_demoted(&self, broker: BrokerId) -> bool {
        let name = broker.to_string();
        self.property(&Scope::Demotions, &name).is_some()
    }

    /// Whether a job may move leadership to the broker.
    pub fn accepts_leadership(&self, broker: BrokerId) -> bool {
        !self.is_cordoned(broker) && !self.is_demoted(broker) && self.quarantine(broker).is_none()
    }

    /// Returns the demoted brokers, all of which are registered.
    pub fn demoted_brokers(&self) -> BTreeSet<BrokerId> {
        self.brokers_in(&Scope::Demotions)
    }

    fn brokers_in(&self, scope: &Scope) -> BTreeSet<BrokerId> {
        let rows = self.configs_in(scope);
        rows.filter_map(|row| row.name.parse().ok().map(BrokerId))
            .collect()
    }

    /// Iterates over the nodes that have a [registration](ControllerRegistration), in ID order.
    pub fn controllers(&self) -> impl Iterator<Item = NodeId> {
        let first = Scope::Controller(NodeId(0)).key("");
        self.properties
            .range(first..)
            .filter_map(|(key, _)| match key.scope {
                Scope::Controller(node) if key.name == FIELDS[0] => Some(node),
                _ => None,
            })
    }

    /// Returns the effective value of a topic config, or `None` if the name is unknown.
    pub fn topic_setting<'a>(&'a self, topic: &'a Topic, name: &str) -> Option<&'a str> {
        let mut spec = ConfigSpec::of_topic(name)?;
        if self.serves_kafka() {
            spec = spec.for_kafka();
        } else if TOPIC_CONFIGS
            .binary_search_by_key(&spec.name, |known| known.name)
            .is_err()
        {
            return None;
        }
        let first = self.topic_layers(topic, spec.name, spec).next();
        first.map(|(_, value)| value)
    }

    /// Returns the effective value of a config in `scope`, or `None` if the name is unknown or
    /// open-ended, or the value is sensitive.
    pub fn setting(&self, scope: &Scope, name: &str) -> Option<&str> {
        let spec = self.specs(scope).find(|spec| spec.name == name)?;
        let (_, value) = self.layers(scope, name, spec).next()?;
        (!spec.is_sensitive()).then_some(value)
    }

    /// Whether topics may use tiered storage.
    pub fn has_tiered_storage(&self) -> bool {
        self.controller_config(TIERED_STORAGE) == Some("true")
    }

    /// Returns the effective value of a controller config of level 7, if the cluster has it.
    pub(crate) fn controller_config(&self, name: &str) -> Option<&str> {
        let spec = controller_specs(self).iter().find(|it| it.name == name)?;
        Some(
            self.property(&Scope::Broker(None), name)
                .unwrap_or(spec.default),
        )
    }

    /// Iterates over the items of a controller config that is a list.
    pub(crate) fn controller_list<'a>(
        &'a self,
        name: &str,
    ) -> impl Iterator<Item = &'a str> + use<'a> {
        let list = self.controller_config(name).unwrap_or_default();
        list.split_terminator(',')
    }

    /// Iterates over the names that an administrator has allowed for a resource, and that are not
    /// built in. `None` selects topics.
    pub(crate) fn additional_names<'a>(
        &'a self,
        scope: Option<&Scope>,
    ) -> impl Iterator<Item = &'a str> {
        let names = self.controller_list(list_of(scope).unwrap_or_default());
        names.filter(move |name| !ConfigSpec::is_known(scope, name))
    }

    /// Describes every config of a topic, sorted by name. An internal one is included if it is set.
    pub fn describe_topic<'a>(&'a self, topic: &'a Topic) -> Vec<DescribedConfig<'a>> {
        let specs = self.with_kafka(TOPIC_CONFIGS.iter().copied(), None);
        let later = ConfigSpec::later_topic_configs(self.feature_level());
        let later =
            later.filter(|it| !it.default.is_empty() || topic.configs.own(it.name).is_some());
        let listed = specs.chain(later).map(|spec| (spec.name, spec));
        let additional = self.additional_names(None).map(|name| (name, ADDITIONAL));
        let describe = |(name, spec)| described(name, spec, self.topic_layers(topic, name, spec));
        let mut all: Vec<_> = listed.chain(additional).map(describe).collect();
        all.sort_by_key(|config| config.name);
        all.dedup_by_key(|config| config.name);
        all
    }

    /// Describes every config of a scope, sorted by name. Open-ended broker configs are included if
    /// they are set.
    pub fn describe(&self, scope: &Scope) -> Vec<DescribedConfig<'_>> {
        let listed = self.specs(scope).map(|spec| (spec.name, spec));
        let mut specs: BTreeMap<&str, ConfigSpec> = listed.collect();
        specs.extend(
            self.additional_names(Some(scope))
                .map(|name| (name, ADDITIONAL)),
        );
        if matches!(scope, Scope::Broker(_)) {
            let defaults = self.configs_in(&Scope::Broker(None));
            for row in self.configs_in(scope).chain(defaults) {
                if let Some(config) = NamedConfig::in_scope(scope, &row.name) {
                    specs.entry(config.name).or_insert(config.spec);
                }
            }
        }
        specs
            .into_iter()
            .map(|(name, spec)| described(name, spec, self.layers(scope, name, spec)))
            .collect()
    }

    /// Returns the number of partitions for a Kafka request that does not specify one.
    pub fn default_partitions(&self) -> u32 {
        self.default_count(NUM_PARTITIONS)
    }

    /// Returns the replication factor for a Kafka request that does not specify one.
    pub fn default_replication_factor(&self) -> u32 {
        self.default_count(DEFAULT_REPLICATION_FACTOR)
    }

    pub(crate) fn default_count(&self, name: &str) -> u32 {
        let value = self.property(&Scope::Broker(None), name);
        value.and_then(|value| value.parse().ok()).unwrap_or(1)
    }

    /// Returns the definitions of the configs that `scope` has in this cluster.
    fn specs(&self, scope: &Scope) -> impl Iterator<Item = ConfigSpec> + use<> {
        let of_level_7 = matches!(scope, Scope::Broker(_)).then(|| controller_specs(self));
        let older = self.with_kafka(ConfigSpec::of_scope(scope), Some(scope));
        older.chain(of_level_7.into_iter().flatten().copied())
    }

    /// Adds Kafka's configs, ranges and defaults to `common` if the cluster serves Kafka.
    fn with_kafka<I: Iterator<Item = ConfigSpec>>(
        &self,
        common: I,
        scope: Option<&Scope>,
    ) -> impl Iterator<Item = ConfigSpec> + use<I> {
        let serves_kafka = self.serves_kafka();
        let added = serves_kafka.then(|| ConfigSpec::added_by_kafka(scope));
        let all = common.chain(added.into_iter().flatten());
        all.map(move |spec| if serves_kafka { spec.for_kafka() } else { spec })
    }

    /// Returns the topic's effective `min.insync.replicas`, which is at least 1.
    pub fn min_insync_replicas(&self, topic: TopicId) -> u32 {
        let value = self.setting_of(topic, MIN_INSYNC_REPLICAS);
        value.and_then(|value| value.parse().ok()).unwrap_or(1)
    }

    /// Whether unclean leader election is enabled for the topic.
    pub fn allows_unclean(&self, topic: TopicId) -> bool {
        self.setting_of(topic, UNCLEAN_LEADER_ELECTION) == Some("true")
    }

    /// Whether the topic is compacted, as far as the quorum's configs show.
    pub fn is_compacted(&self, topic: TopicId) -> bool {
        let policy = self.setting_of(topic, "cleanup.policy");
        policy.is_some_and(|policy| policy.contains("compact"))
    }

    fn setting_of(&self, topic: TopicId, name: &str) -> Option<&str> {
        self.topic_setting(self.topic_by_id(topic)?, name)
    }

    fn topic_layers<'a>(
        &'a self,
        topic: &'a Topic,
        name: &str,
        spec: ConfigSpec,
    ) -> impl Iterator<Item = Layer<'a>> + use<'a> {
        let defaults = self.property(&Scope::Broker(None), spec.broker_name);
        layers(topic.configs.own(name), defaults, spec)
    }

    pub(crate) fn layers<'a>(
        &'a self,
        scope: &Scope,
        name: &str,
        spec: ConfigSpec,
    ) -> impl Iterator<Item = Layer<'a>> + use<'a> {
        let of_all = match scope {
            Scope::Broker(_) => Scope::Broker(None),
            Scope::User(_) => Scope::User(None),
            _ => return layers(self.property(scope, name), None, spec),
        };
        let own = self.property(scope, name).filter(|_| *scope != of_all);
        layers(own, self.property(&of_all, name), spec)
    }
}

fn layers<'a>(
    own: Option<&'a str>,
    defaults: Option<&'a str>,
    spec: ConfigSpec,
) -> impl Iterator<Item = Layer<'a>> {
    let all = [
        (ConfigSource::Own, own),
        (ConfigSource::Defaults, defaults),
        (ConfigSource::BuiltIn, Some(spec.default)),
    ];
    all.into_iter()
        .filter_map(|(source, value)| Some((source, value?)))
}

fn described<'a>(
    name: &'a str,
    spec: ConfigSpec,
    layers: impl Iterator<Item = Layer<'a>>,
) -> DescribedConfig<'a> {
    let shown = |(source, value)| (source, (!spec.is_sensitive()).then_some(value));
    DescribedConfig {
        name,
        spec,
        values: layers.map(shown).collect(),
    }
}

impl ControllerRegistration {
    /// Reads a node's registration from the image.
    pub fn of(image: &Image, node: NodeId) -> Option<Self> {
        let scope = Scope::Controller(node);
        let [directory_id, url, level_min, level_max] =
            FIELDS.map(|name| image.property(&scope, name));
        Some(Self {
            directory_id: DirectoryId(directory_id?.parse().ok()?),
            url: url?.to_owned(),
            level_min: FeatureLevel(level_min?.parse().ok()?),
            level_max: FeatureLevel(level_max?.parse().ok()?),
        })
    }
}

/// Returns the controller configs of level 7 that the cluster has.
pub(crate) fn controller_specs(image: &Image) -> &'static [ConfigSpec] {
    if image.feature_level() < LEVEL_7 {
        &[]
    } else if image.serves_kafka() {
        LEVEL_7_CLUSTER_CONFIGS
    } else {
        &LEVEL_7_CLUSTER_CONFIGS[..1]
    }
}
