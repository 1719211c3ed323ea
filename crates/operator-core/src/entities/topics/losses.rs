//! Keeps a spec from discarding records that nobody has asked it to discard.

use std::collections::BTreeMap;

use dmq_api::rest::configs::{Loss, Retention, broker_config_name};
use dmq_crd::DmqTopic;

use super::configs::Configs;
use super::{Topic, Topics, count, replicas};
use crate::entities::{Verdict, reason};

/// How long compaction spares a key's older records, and tombstones, with Kafka's defaults.
const COMPACTION_DELAYS: [(&str, u64); 2] = [
    ("min.compaction.lag.ms", 0),
    ("delete.retention.ms", 86_400_000),
];

type Values = BTreeMap<String, String>;

/// A manifest may be a copied example, or name the wrong topic. So adopting a topic does nothing that
/// cannot be undone, unless the spec confirms that for this very topic.
pub(super) fn check_adoption(
    resource: &DmqTopic,
    wanted: &Configs,
    topic: &Topic,
    all: &Topics,
) -> Result<(), Verdict> {
    let confirmed = resource.spec.confirm_adoption.as_deref();
    if confirmed.is_some_and(|id| id.trim().eq_ignore_ascii_case(&topic.id)) {
        return Ok(());
    }
    let loss = first_loss(&topic.configs, &with(topic, wanted), all);
    let mut effects = Vec::from_iter(loss.map(|loss| describe(loss, topic)));
    if let Some(more) = count(resource.spec.partitions).filter(|it| *it > topic.partitions) {
        effects.push(format!(
            "growing from {} to {more} partitions",
            topic.partitions
        ));
    }
    if replicas::would_lower(resource, topic, all) {
        effects.push(format!("fewer replicas than its {}", topic.replicas.end()));
    }
    if effects.is_empty() {
        return Ok(());
    }
    let message = format!(
        "Topic {} already exists, and this spec would mean {}. Make the spec match the topic, or set \
         spec.confirmAdoption to {}",
        resource.topic_name(),
        effects.join(", and "),
        topic.id
    );
    Err(Verdict::stalled(reason::UNCONFIRMED, message))
}

/// What applying a spec's configs would mean for the topic's records.
#[derive(Debug, Default)]
pub(super) struct Losses {
    /// The configs that stay although the spec lacks them, because the default could discard records.
    /// The API server drops a key whose value is blank.
    pub(super) kept: Vec<String>,
    /// Set if any is kept.
    pub(super) verdict: Option<Verdict>,
    /// Describes how the values that the spec states can discard records.
    pub(super) stated: Option<String>,
}

pub(super) fn of_configs(
    wanted: &Configs,
    unmanaged: &[String],
    topic: &Topic,
    all: &Topics,
) -> Losses {
    let (mut losses, mut configs) = (Losses::default(), with(topic, wanted));
    let own = topic.configs.keys();
    for name in own.filter(|name| !wanted.contains_key(*name) && !unmanaged.contains(name)) {
        let mut reset = configs.clone();
        reset.remove(name);
        let Some(loss) = first_loss(&configs, &reset, all) else {
            configs = reset;
            continue;
        };
        let message = format!(
            "spec.config lacks a value, and the default would mean {}. State {name} in the spec. To \
             inherit it, remove it from the topic with `kubectl dmq configs unset`",
            describe(loss, topic)
        );
        losses.kept.push(name.clone());
        losses
            .verdict
            .get_or_insert(Verdict::stalled(reason::UNCONFIRMED, message));
    }
    losses.stated = first_loss(&topic.configs, &configs, all).map(|loss| describe(loss, topic));
    losses
}

/// Returns the topic's configs once it has the `wanted` ones.
fn with(topic: &Topic, wanted: &Configs) -> Values {
    let wanted = wanted
        .iter()
        .map(|(name, value)| (name.clone(), value.to_string()));
    topic.configs.clone().into_iter().chain(wanted).collect()
}

fn first_loss(old: &Values, new: &Values, all: &Topics) -> Option<Loss> {
    let is_compacted = stated(new, "cleanup.policy", all).is_some_and(|it| it.contains("compact"));
    let is_lowered = |(name, default): &(&str, u64)| {
        let [old, new] = [old, new].map(|own| stated(own, name, all)?.trim().parse().ok());
        is_compacted && new.unwrap_or(*default) < old.unwrap_or(*default)
    };
    let lowered = || COMPACTION_DELAYS.into_iter().find(is_lowered);
    let [old, new] = [old, new].map(|own| Retention::of(|name| stated(own, name, all)));
    old.losses(new)
        .next()
        .or_else(|| Some(Loss::Shorter(lowered()?.0)))
}

fn stated<'a>(own: &'a Values, name: &str, all: &'a Topics) -> Option<&'a str> {
    let inherited = || all.default_configs.get(broker_config_name(name)?);
    own.get(name).or_else(inherited).map(String::as_str)
}

fn describe(loss: Loss, topic: &Topic) -> String {
    let name = loss.config();
    match topic.configs.get(name) {
        Some(value) => format!("{loss} (it has {name}={value})"),
        None => format!("{loss} (it inherits {name})"),
    }
}
