//! The configs that are set on a topic.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::{ConfigSpec, MIN_INSYNC_REPLICAS};
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::wire::{DecodeError, Wire, message};

/// A topic's config overrides.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicConfigs(
    /// Sorted by name. A map would allocate 450 bytes for its first entry, which is more than the
    /// rest of the topic.
    Vec<(Cow<'static, str>, String)>,
);

impl TopicConfigs {
    /// Takes stored configs as they are. Validating them would make a topic unreadable once a later
    /// release has its own rule for an additional name.
    pub fn from_stored(pairs: impl IntoIterator<Item = (String, String)>) -> Self {
        let sorted: BTreeMap<String, String> = pairs.into_iter().collect();
        let mut configs = Vec::with_capacity(sorted.len());
        configs.extend(
            sorted
                .into_iter()
                .map(|(name, value)| (shared(&name), value)),
        );
        Self(configs)
    }

    /// Iterates over the overrides in name order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (&**name, value.as_str()))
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

    /// Sets an already validated value, or removes the override if `value` is `None`.
    pub(crate) fn put(&mut self, name: &str, value: Option<String>) {
        self.0.retain(|(known, _)| known != name);
        if let Some(value) = value {
            let position = self.0.partition_point(|(known, _)| &**known < name);
            self.0.reserve_exact(1);
            self.0.insert(position, (shared(name), value));
        }
    }
}

/// Avoids an allocation for each built-in name.
fn shared(name: &str) -> Cow<'static, str> {
    let spec = ConfigSpec::of_topic(name).filter(|spec| spec.name == name);
    spec.map_or_else(|| name.to_owned().into(), |spec| spec.name.into())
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
        let pairs = message
            .into_iter()
            .map(|config| (config.name, config.value));
        Ok(Self::from_stored(pairs))
    }
}
