//! Validates a topic's configs.

use super::Rules;
use crate::image::Image;
use crate::rows::config::topic::TopicConfigs;
use crate::rows::config::{ConfigSpec, LEVEL_7, NamedConfig};
use crate::rows::ids::FeatureLevel;
use crate::rows::rejection::Rejection;

impl TopicConfigs {
    /// Parses topic configs by the rules of feature level 6, whichever cluster they are for. If a
    /// name appears twice, the last value wins.
    ///
    /// # Errors
    /// Returns `INVALID_CONFIG` for the first unknown name or invalid value.
    pub fn parse<'a>(
        pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<Self, Rejection> {
        Self::parse_by(pairs, |name, value| {
            let config = Rules::LEVEL_6.find(None, name)?;
            Ok((config, config.spec.canonical(name, value)?))
        })
    }

    /// Parses the configs of a request to create a topic in this cluster.
    ///
    /// # Errors
    /// Returns `INVALID_CONFIG` for the first unknown name or invalid value.
    pub fn parse_for<'a>(
        image: &Image,
        pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<Self, Rejection> {
        Self::parse_by(pairs, |name, value| {
            Rules::of(image).parse(None, name, value)
        })
    }

    fn parse_by<'a>(
        pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
        parse: impl Fn(&'a str, &'a str) -> Result<(NamedConfig<'a>, String), Rejection>,
    ) -> Result<Self, Rejection> {
        let mut configs = Self::default();
        for (name, value) in pairs {
            let (config, value) = parse(name, value)?;
            configs.put(config.name, Some(value));
        }
        Ok(configs)
    }

    /// Checks each config against all rules of the cluster, and returns the form to store.
    pub(crate) fn validated(&self, image: &Image) -> Result<Self, Rejection> {
        let rules = Rules::of(image);
        Self::parse_by(self.iter(), |name, value| {
            let (config, value) = rules.parse(None, name, value)?;
            if image.serves_kafka() {
                rules.check_for_kafka(config, None, &value)?;
            }
            Ok((config, value))
        })
    }

    /// Returns the lowest feature level that supports all of these configs. An older release would
    /// fail to decode, or would rewrite, whatever [`Self::parse`] does not leave unchanged.
    pub(crate) fn since(&self) -> FeatureLevel {
        if Self::parse(self.iter()).as_ref() != Ok(self) {
            return LEVEL_7;
        }
        let specs = self
            .iter()
            .filter_map(|(name, _)| ConfigSpec::of_topic(name));
        let levels = specs.map(|spec| spec.since);
        levels.max().unwrap_or(FeatureLevel::ZERO)
    }
}
