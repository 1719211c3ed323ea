//! The settings in force, and where each value comes from.

use std::sync::Arc;

use super::Image;
use crate::config::{ConfigSpec, MIN_INSYNC_REPLICAS, TOPIC_CONFIGS, UNCLEAN_LEADER_ELECTION};
use crate::controller::{ControllerRegistration, FIELDS};
use crate::ids::{DirectoryId, FeatureLevel, NodeId, TopicId};
use crate::property::Property;
use crate::scope::Scope;
use crate::topic::Topic;

/// Where a value comes from. Kafka has the same levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigSource {
    /// The topic, broker or user has the value itself.
    Own,
    /// The defaults of all brokers, or of all users.
    Defaults,
    /// The table of settings.
    BuiltIn,
}

/// A setting as people may see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedConfig<'a> {
    /// The row of the table.
    pub spec: ConfigSpec,
    /// Every value that is set, the one in force first. A sensitive value is `None`.
    pub values: Vec<(ConfigSource, Option<&'a str>)>,
}

/// A value with its source.
type Layer<'a> = (ConfigSource, &'a str);

impl Image {
    /// All settings of brokers and users, all registrations of controllers and all flags, sorted by scope and name.
    pub fn properties(&self) -> impl Iterator<Item = &Arc<Property>> {
        self.properties.values()
    }

    /// The value that is set in exactly this scope.
    pub(crate) fn property(&self, scope: &Scope, name: &str) -> Option<&str> {
        if self.properties.is_empty() {
            return None;
        }
        Some(&self.properties.get(&scope.key(name))?.value)
    }

    /// The feature flags that are on, sorted by name.
    pub fn flags(&self) -> impl Iterator<Item = &str> {
        let last_scope = self.properties.range(Scope::Flags.key("")..);
        last_scope.map(|(key, _)| key.name.as_str())
    }

    /// The nodes that have a [registration](ControllerRegistration), sorted.
    pub fn controllers(&self) -> impl Iterator<Item = NodeId> {
        let first = Scope::Controller(NodeId(0)).key("");
        self.properties
            .range(first..)
            .filter_map(|(key, _)| match key.scope {
                Scope::Controller(node) if key.name == FIELDS[0] => Some(node),
                _ => None,
            })
    }

    /// The value in force for a topic; `None` for an unknown name.
    pub fn topic_setting<'a>(&'a self, topic: &'a Topic, name: &str) -> Option<&'a str> {
        let first = self.topic_layers(topic, ConfigSpec::of_topic(name)?).next();
        first.map(|(_, value)| value)
    }

    /// The value in force for a broker or a user; `None` for an unknown name and for a sensitive value.
    pub fn setting(&self, scope: &Scope, name: &str) -> Option<&str> {
        let spec = ConfigSpec::of_scope(scope).find(|spec| spec.name == name)?;
        described(spec, self.layers(scope, spec)).values.first()?.1
    }

    /// Every setting of a topic, sorted by name.
    pub fn describe_topic<'a>(&'a self, topic: &'a Topic) -> Vec<DescribedConfig<'a>> {
        let describe = |spec: &ConfigSpec| described(*spec, self.topic_layers(topic, *spec));
        TOPIC_CONFIGS.iter().map(describe).collect()
    }

    /// Every setting of a broker or a user, sorted by name.
    pub fn describe(&self, scope: &Scope) -> Vec<DescribedConfig<'_>> {
        let describe = |spec: ConfigSpec| described(spec, self.layers(scope, spec));
        let mut all: Vec<_> = ConfigSpec::of_scope(scope).map(describe).collect();
        all.sort_by_key(|config| config.spec.name);
        all
    }

    /// How many in-sync replicas a write with `acks=all` needs. Range: 1 and up.
    pub fn min_insync_replicas(&self, topic: TopicId) -> u32 {
        let value = self.setting_of(topic, MIN_INSYNC_REPLICAS);
        value.and_then(|value| value.parse().ok()).unwrap_or(1)
    }

    /// Whether a replica that is not in sync may become leader if no in-sync replica can.
    pub(crate) fn allows_unclean(&self, topic: TopicId) -> bool {
        self.setting_of(topic, UNCLEAN_LEADER_ELECTION) == Some("true")
    }

    fn setting_of(&self, topic: TopicId, name: &str) -> Option<&str> {
        self.topic_setting(self.topic_by_id(topic)?, name)
    }

    fn topic_layers<'a>(
        &'a self,
        topic: &'a Topic,
        spec: ConfigSpec,
    ) -> impl Iterator<Item = Layer<'a>> {
        let defaults = self.property(&Scope::Broker(None), spec.broker_name);
        layers(topic.configs.own(spec.name), defaults, spec)
    }

    pub(crate) fn layers(
        &self,
        scope: &Scope,
        spec: ConfigSpec,
    ) -> impl Iterator<Item = Layer<'_>> + use<'_> {
        let of_all = match scope {
            Scope::Broker(_) => Scope::Broker(None),
            Scope::User(_) | Scope::Controller(_) | Scope::Flags => Scope::User(None),
        };
        let own = self.property(scope, spec.name).filter(|_| *scope != of_all);
        layers(own, self.property(&of_all, spec.name), spec)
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

fn described<'a>(spec: ConfigSpec, layers: impl Iterator<Item = Layer<'a>>) -> DescribedConfig<'a> {
    let shown = |(source, value)| (source, (!spec.is_sensitive()).then_some(value));
    DescribedConfig {
        spec,
        values: layers.map(shown).collect(),
    }
}

impl ControllerRegistration {
    /// The registration of a node.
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
