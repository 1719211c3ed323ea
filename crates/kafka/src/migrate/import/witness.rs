//! Corrects the configs in a broker's checkpoint with another broker's copy of the same log.
//!
//! If a Kafka 4.0 broker applies a topic's creation and deletion together, it keeps the topic's
//! configs, which would pass to the next topic of that name. Later releases leave out the configs
//! that they do not know, except for those of brokers.

use dmq_metadata::kafka::METADATA_VERSION;
use dmq_metadata::{BrokerId, ConfigSpec};

use super::problems::printable;
use super::replay::Replay;
use super::state::{BROKER, TOPIC};

impl Replay {
    /// Returns the highest `metadata.version` that a broker supports, which identifies its release.
    pub fn release_of(&self, broker: BrokerId) -> Option<i16> {
        let mut features = self.state.brokers.get(&broker)?.features.iter();
        Some(features.find(|it| it.name == METADATA_VERSION)?.max)
    }

    /// Returns the offset from which the state comes from the log, and not from a checkpoint.
    pub fn log_start(&self) -> u64 {
        self.log_start
    }

    /// Drops the topic configs that `other` lacks although its broker must know them, and names them.
    pub fn drop_topic_configs_missing_from(&mut self, other: &Self) -> Vec<String> {
        let mut dropped = Vec::new();
        self.state.configs.retain(|resource, configs| {
            let theirs = other.state.configs.get(resource);
            let stale = configs.extract_if(.., |config| {
                resource.0 == TOPIC
                    && ConfigSpec::is_in_every_kafka(&config.0)
                    && !theirs.is_some_and(|theirs| theirs.contains(config))
            });
            dropped.extend(stale.map(|(name, _)| describe(&resource.1, &name)));
            !configs.is_empty()
        });
        dropped
    }

    /// Adds the configs of `other`, which must not be ahead, that this copy's broker may have left
    /// out of its checkpoint, and names them.
    pub fn add_unknown_configs_from(&mut self, other: &Self) -> Vec<String> {
        let mut added = Vec::new();
        for (resource, theirs) in &other.state.configs {
            let [own_id, their_id] =
                [&self.state, &other.state].map(|state| state.topic_ids.get(&resource.1).copied());
            let is_same_topic = own_id.is_some() && own_id == their_id;
            for (name, value) in theirs {
                let may_be_unknown = match resource.0 {
                    BROKER => false,
                    TOPIC => is_same_topic && !ConfigSpec::is_in_every_kafka(name),
                    _ => true,
                };
                if !may_be_unknown
                    || self
                        .deleted_configs
                        .contains(&(resource.clone(), name.clone()))
                {
                    continue;
                }
                let own = self.state.configs.entry(resource.clone()).or_default();
                if own.iter().all(|(known, _)| known != name) {
                    own.push((name.clone(), value.clone()));
                    added.push(describe(&resource.1, name));
                }
            }
        }
        added
    }
}

fn describe(resource: &str, name: &str) -> String {
    printable(&format!("{name} of {resource}"))
}
