//! Configs as Kafka brokers see them. A value from before Kafka was enabled may break Kafka's
//! rules. It stays in the image, but is translated or withheld here.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use crate::image::Image;
use crate::rows::config::{NamedConfig, REMOTE_STORAGE};
use crate::rows::ids::FeatureLevel;
use crate::rows::property::Property;
use crate::rows::rejection::Rejection;
use crate::rows::scope::Scope;
use crate::rows::topic::Topic;
use crate::rules::config::Rules;
use crate::rules::deletion;

/// Returns the topic's overrides that brokers receive, sorted by name.
pub fn topic_configs<'a>(image: &Image, topic: &'a Topic) -> Vec<(&'a str, String)> {
    sent_configs(topic, image.has_tiered_storage())
}

/// Like [`topic_configs`], given all that it needs to know about the cluster.
pub(super) fn sent_configs(topic: &Topic, has_tiered_storage: bool) -> Vec<(&str, String)> {
    let own = topic.configs.iter();
    let own = own
        .filter(|config| has_tiered_storage || *config != (REMOTE_STORAGE, "true"))
        .filter_map(|(name, value)| Some((name, sent(Rules::WIDEST, None, name, value)?)));
    let all: BTreeMap<_, _> = own
        .chain(deletion::overrides(topic).iter().copied())
        .collect();
    let owned = all
        .into_iter()
        .map(|(name, value)| (name, value.to_owned()));
    owned.collect()
}

/// Returns the value that brokers receive for a config at the highest feature level, or `None` if
/// it is withheld. The value may be sensitive.
pub fn property_value(property: &Property) -> Option<String> {
    property_value_at(FeatureLevel::MAX, property)
}

/// Like [`property_value`], at any level. Level 6 sends the names that later became controller
/// configs, so records must be encoded with this.
pub fn property_value_at(level: FeatureLevel, property: &Property) -> Option<String> {
    let Property { scope, name, value } = property;
    match scope {
        Scope::Broker(_) => {
            sent(Rules::widest_at(level), Some(scope), name, value).map(str::to_owned)
        }
        // The other scopes that brokers read have always followed Kafka's rules.
        _ => Some(value.clone()),
    }
}

/// Describes each stored value that is translated or withheld because it breaks Kafka's rules.
/// Sensitive values are redacted.
pub fn config_problems(image: &Image) -> impl Iterator<Item = String> {
    let rules = Rules::of(image);
    let of_topics = image.topics().flat_map(move |topic| {
        topic.configs.iter().filter_map(move |(name, value)| {
            let problem = problem(rules, None, name, value)?;
            Some(format!("topics/{}: {problem}", topic.name))
        })
    });
    let of_brokers = image.broker_configs().filter_map(move |row| {
        let problem = problem(rules, Some(&row.scope), &row.name, &row.value)?;
        Some(format!("{}: {problem}", row.scope))
    });
    of_brokers.chain(of_topics)
}

fn sent<'a>(
    rules: Rules<'_>,
    scope: Option<&Scope>,
    name: &str,
    value: &'a str,
) -> Option<&'a str> {
    match validated(rules, scope, name, value) {
        // A broker would ignore a controller config, and log an error each time it reads one.
        Ok(config) => (scope.is_none() || !config.is_controller_only()).then_some(value),
        Err(_) => equivalent(name, value),
    }
}

fn problem(rules: Rules<'_>, scope: Option<&Scope>, name: &str, value: &str) -> Option<String> {
    let reason = validated(rules, scope, name, value).err()?.message;
    Some(match equivalent(name, value) {
        Some(value) => format!("brokers receive {name}={value}, because {reason}"),
        None => format!("{name} is withheld from brokers, because {reason}"),
    })
}

fn validated<'a>(
    rules: Rules<'_>,
    scope: Option<&Scope>,
    name: &'a str,
    value: &str,
) -> Result<NamedConfig<'a>, Rejection> {
    let config = rules.find(scope, name)?;
    rules.check_for_kafka(config, scope, value).map(|()| config)
}

/// Returns Kafka's equivalent of a value that it does not accept.
fn equivalent(name: &str, value: &str) -> Option<&'static str> {
    (name == "compression.type" && value == "none").then_some("producer")
}
