//! Validates and evaluates a single config edit.

use std::fmt;

use super::{AlterConfigs, ConfigAction, ConfigEdit, ConfigResource};
use crate::commands::decision::repeated;
use crate::commands::proposals::min_isr::{self, Lowering};
use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::config::{
    ConfigKind, ConfigSpec, MIN_INSYNC_REPLICAS, NamedConfig, invalid_name, may_be_sensitive,
};
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::scope::Scope;
use crate::rows::topic::Topic;
use crate::rules::config::Rules;
use crate::rules::policies::{Policies, Version};

impl AlterConfigs {
    /// Checks the names and values against the rules of this cluster. Call it before
    /// [`crate::Command::check`], which accepts whatever some cluster does.
    ///
    /// # Errors
    /// Returns `INVALID_CONFIG` for the first unknown name or invalid value.
    pub fn check_for(&self, image: &Image) -> Result<(), Rejection> {
        let rules = Rules::of(image);
        for edit in &self.edits {
            if edit.action != ConfigAction::Delete {
                rules.parse(self.resource.scope(), &edit.name, &edit.value)?;
            }
        }
        if !image.serves_kafka() {
            self.check_without_kafka(image)?;
        }
        self.check_by(rules)?;
        if self.edits_min_isr() {
            min_isr::admit_edit(image, self)?;
        }
        Ok(())
    }

    /// Checks the changes of a client's edit. The controller's own edits are undone after their move.
    pub(super) fn check_policies(
        &self,
        image: &Image,
        changes: &[Change],
    ) -> Result<(), Rejection> {
        let policies = Policies::of(image);
        if let Some(topic) = self.topic(image) {
            let lowering = Lowering::recorded(image, topic.id);
            let before = Version {
                image,
                topic,
                configured_min_isr: lowering.map(|it| min_isr::configured(image, topic, Some(&it))),
            };
            let after = Version {
                image,
                topic: match changes.first() {
                    Some(Change::PutTopic(edited)) => edited,
                    _ => topic,
                },
                // An edit of the minimum ends its lowering.
                configured_min_isr: before.configured_min_isr.filter(|_| !self.edits_min_isr()),
            };
            return policies.matching(&topic.name).check_configs(before, after);
        }
        if matches!(self.resource.scope(), Some(Scope::Broker(_))) && !policies.all().is_empty() {
            let names: Vec<&str> = self
                .edits
                .iter()
                .filter_map(|edit| self.setting_of(edit))
                .collect();
            let after = super::with_changes(image, changes)?;
            let [old, new] = [image, &after].map(min_isr::configured_where_lowered);
            policies.check_inheritance((image, &old), (&after, &new), &names)?;
        }
        Ok(())
    }

    /// Returns the resource if it is a topic that exists.
    pub(crate) fn topic<'a>(&self, image: &'a Image) -> Option<&'a Topic> {
        match &self.resource {
            ConfigResource::Topic(topic) => image.topic(topic).map(|topic| &**topic),
            ConfigResource::Scope(_) => None,
        }
    }

    /// Returns the edit of a config, in any spelling.
    pub(crate) fn edit_of(&self, name: &str) -> Option<&ConfigEdit> {
        (self.edits.iter()).find(|edit| self.setting_of(edit) == Some(name))
    }

    pub(crate) fn edits_min_isr(&self) -> bool {
        self.edit_of(MIN_INSYNC_REPLICAS).is_some()
    }

    /// Checks that all edited configs exist in a cluster that does not serve Kafka.
    pub(super) fn check_without_kafka(&self, image: &Image) -> Result<(), Rejection> {
        let (rules, scope) = (Rules::of(image), self.resource.scope());
        self.edits
            .iter()
            .try_for_each(|edit| rules.find(scope, &edit.name)?.check_without_kafka(scope))
    }

    pub(super) fn check_by(&self, rules: Rules<'_>) -> Result<(), Rejection> {
        let scope = self.resource.scope();
        let names = self
            .edits
            .iter()
            .map(|edit| Ok(edit.check(rules, scope)?.name));
        let names: Vec<&str> = names.collect::<Result<_, Rejection>>()?;
        repeated(names).map_or(Ok(()), |name| {
            let rule = "the config appears more than once in the request";
            Err(invalid_name(name, rule))
        })
    }
}

impl ConfigEdit {
    fn check(&self, rules: Rules<'_>, scope: Option<&Scope>) -> Result<NamedConfig<'_>, Rejection> {
        let config = rules.find(scope, &self.name)?;
        let spec = config.spec;
        match self.action {
            ConfigAction::Delete => Ok(config),
            ConfigAction::Append | ConfigAction::Subtract if !spec.kind.is_list() => {
                let rule = "append and subtract are only supported for list configs";
                Err(Rejection::new(
                    RejectionCode::InvalidConfig,
                    "configs",
                    &self.name,
                    rule,
                ))
            }
            _ => spec.canonical(&self.name, &self.value).map(|_| config),
        }
    }

    /// Returns the resource's override after the edit, or `None` if the edit deletes it.
    pub(super) fn result(
        &self,
        spec: ConfigSpec,
        effective: Option<&str>,
    ) -> Result<Option<String>, Rejection> {
        let given = || spec.canonical(&self.name, &self.value);
        let list = effective.unwrap_or_default();
        let value = match self.action {
            ConfigAction::Delete => return Ok(None),
            ConfigAction::Set => given()?,
            ConfigAction::Append => ConfigKind::appended(list, &given()?),
            ConfigAction::Subtract => ConfigKind::subtracted(list, &given()?),
        };
        spec.canonical(&self.name, &value).map(Some)
    }
}

/// Redacts sensitive values, because `log dump` prints commands.
impl fmt::Debug for ConfigEdit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = if may_be_sensitive(&self.name) {
            "(hidden)"
        } else {
            &self.value
        };
        write!(f, "{:?} {} {value:?}", self.action, self.name)
    }
}
