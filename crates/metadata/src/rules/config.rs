//! Which names and values a cluster accepts. Up to feature level 6, only the tables decide that.
//! From level 7, the controller configs do too.
//!
//! A command that level 6 would reject before it reaches the log, or would decode differently,
//! requires level 7.

pub(crate) mod conflicts;
pub(crate) mod controller;
pub(crate) mod cordoned_dirs;
pub(crate) mod group_ranges;
#[cfg(test)]
mod tests;
mod topic;

use crate::image::Image;
use crate::rows::config::ConfigKind::{Decimal, Integer, OrderedWords, Ratio, Words};
use crate::rows::config::lookup::{
    CORDONED_DIRS_SPEC, cluster_wide, is_well_formed, list_of, of_level_7, unknown_in,
};
use crate::rows::config::table::OPEN_ENDED;
use crate::rows::config::{
    ADDITIONAL, ConfigSpec, DELETE_TOPIC, LEVEL_7, NamedConfig, REMOTE_STORAGE, TIERED_STORAGE,
};
use crate::rows::ids::FeatureLevel;
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::scope::Scope;

/// The configs for which Kafka takes every negative value as "no limit".
const SIGNED: [&str; 3] = ["log.retention.bytes", "log.retention.ms", "retention.bytes"];

/// The rules for single configs.
#[derive(Clone, Copy)]
pub(crate) struct Rules<'a> {
    level: FeatureLevel,
    /// If `None`, the rules accept whatever some cluster at this level does.
    cluster: Option<&'a Image>,
}

impl<'a> Rules<'a> {
    pub(crate) const LEVEL_6: Self = Self::widest_at(FeatureLevel::DATA_PROTECTION);
    /// A later level only gives a type to a topic config for which this one accepts any text. What
    /// these rules decide is therefore the same in every release.
    pub(crate) const WIDEST: Self = Self::widest_at(LEVEL_7);

    pub(crate) const fn widest_at(level: FeatureLevel) -> Self {
        Self {
            level,
            cluster: None,
        }
    }

    pub(crate) fn of(image: &'a Image) -> Self {
        Self {
            level: image.feature_level(),
            cluster: Some(image),
        }
    }

    /// Looks up a config in `scope`, or a topic config if `scope` is `None`.
    pub(crate) fn find<'n>(
        self,
        scope: Option<&Scope>,
        name: &'n str,
    ) -> Result<NamedConfig<'n>, Rejection> {
        if let Some(Scope::Broker(broker)) = scope
            && self.level >= LEVEL_7
            && let Some(spec) = of_level_7(name)
        {
            return match broker {
                None => Ok(NamedConfig::listed(spec, spec.name != DELETE_TOPIC)),
                Some(_) => Err(cluster_wide(name)),
            };
        }
        if let Some(list) = list_of(scope)
            && !ConfigSpec::is_known(scope, name)
        {
            return self.unlisted(scope, name, list);
        }
        let mut config = NamedConfig::find(scope, name)?;
        config.spec = self.adjusted(config.spec);
        Ok(config)
    }

    /// Looks up a config, and returns it with the canonical form of `value`. A rejection offers
    /// only values that this cluster accepts.
    pub(crate) fn parse<'n>(
        self,
        scope: Option<&Scope>,
        name: &'n str,
        value: &str,
    ) -> Result<(NamedConfig<'n>, String), Rejection> {
        let config = self.find(scope, name)?;
        if self.serves_kafka() {
            return Ok((config, config.spec.canonical_with_kafka(name, value)?));
        }
        config.check_without_kafka(scope)?;
        Ok((config, config.spec.canonical(name, value)?))
    }

    /// Checks that Kafka brokers accept a canonical value.
    pub(crate) fn check_for_kafka(
        self,
        config: NamedConfig<'_>,
        scope: Option<&Scope>,
        value: &str,
    ) -> Result<(), Rejection> {
        let is_tiered = (config.spec.name, value) == (REMOTE_STORAGE, "true");
        if is_tiered && !self.cluster.is_none_or(Image::has_tiered_storage) {
            let rule = format!(
                "tiered storage is disabled; once every broker has it, set {TIERED_STORAGE}=true \
                 on brokers/default{}",
                self.level_note()
            );
            let code = RejectionCode::InvalidConfig;
            return Err(Rejection::new(code, REMOTE_STORAGE, value, &rule));
        }
        config.check_for_kafka(scope, value)
    }

    /// Returns the definition with the type and range that apply under these rules.
    pub(super) fn adjusted(self, spec: ConfigSpec) -> ConfigSpec {
        if self.level < LEVEL_7 && spec == CORDONED_DIRS_SPEC {
            return OPEN_ENDED;
        }
        let kind = match spec.kind {
            kind if self.level < LEVEL_7 => kind,
            Words(words) => OrderedWords {
                words,
                may_be_empty: self.serves_kafka(),
            },
            Ratio => Decimal,
            Integer(_, max) if SIGNED.contains(&spec.name) && self.serves_kafka() => {
                Integer(i64::MIN, max)
            }
            kind => group_ranges::kind(self.cluster, spec).unwrap_or(kind),
        };
        ConfigSpec { kind, ..spec }
    }

    /// Finds a topic or group config that is not in the tables. `list` is the controller config
    /// that allows such names.
    fn unlisted<'n>(
        self,
        scope: Option<&Scope>,
        name: &'n str,
        list: &str,
    ) -> Result<NamedConfig<'n>, Rejection> {
        let is_allowed = |image: &Image| image.additional_names(scope).any(|it| it == name);
        if self.level >= LEVEL_7 {
            let mut later = ConfigSpec::later_topic_configs(self.level);
            if let Some(spec) = later.find(|spec| scope.is_none() && spec.name == name) {
                return Ok(NamedConfig::listed(spec, true));
            }
            if is_well_formed(name) && self.cluster.is_none_or(is_allowed) {
                let config = NamedConfig::listed(ADDITIONAL, true);
                return Ok(NamedConfig { name, ..config });
            }
        }
        let advice =
            (self.cluster.is_some_and(Image::serves_kafka) && is_well_formed(name)).then(|| {
                let note = self.level_note();
                format!(
                    "; if your brokers support it, append it to {list} on brokers/default{note}"
                )
            });
        Err(unknown_in(scope, name, &advice.unwrap_or_default()))
    }

    fn level_note(self) -> String {
        let note = || format!(", which requires feature level {LEVEL_7}");
        (self.level < LEVEL_7).then(note).unwrap_or_default()
    }

    fn serves_kafka(self) -> bool {
        self.cluster.is_none_or(Image::serves_kafka)
    }
}

impl ConfigSpec {
    /// Returns the form in which a transaction compares a value, so that the order of a list and
    /// the spelling of a number do not matter.
    ///
    /// # Errors
    /// Returns `INVALID_CONFIG` if no cluster accepts the value.
    pub fn comparable(&self, field: &str, value: &str) -> Result<String, Rejection> {
        self.canonical(field, value)
            .or_else(|_| Rules::WIDEST.adjusted(*self).canonical(field, value))
    }
}

impl Image {
    /// Whether `name` is a config of this kind of resource in this cluster. `None` selects topics.
    pub fn knows_config(&self, scope: Option<&Scope>, name: &str) -> bool {
        ConfigSpec::is_known(scope, name) || Rules::of(self).find(scope, name).is_ok()
    }
}
