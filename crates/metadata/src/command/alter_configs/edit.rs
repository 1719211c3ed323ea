//! Validates and evaluates a single config edit.

use std::fmt;

use super::{AlterConfigs, ConfigAction, ConfigEdit};
use crate::config::{ConfigKind, ConfigSpec, NamedConfig, may_be_sensitive};
use crate::rejection::{Rejection, RejectionCode};
use crate::scope::Scope;

impl AlterConfigs {
    /// Checks the values for a cluster that serves Kafka. It rejects nothing that
    /// [`crate::Command::check`] accepts, but states Kafka's rule, so call it first.
    ///
    /// # Errors
    /// Returns `INVALID_CONFIG` for the first unknown name or invalid value.
    pub fn check_with_kafka(&self) -> Result<(), Rejection> {
        for edit in &self.edits {
            let spec = ConfigSpec::find(self.resource.scope(), &edit.name)?;
            if edit.action == ConfigAction::Set {
                spec.canonical_with_kafka(&edit.name, &edit.value)?;
            }
        }
        Ok(())
    }
}

impl ConfigEdit {
    pub(super) fn check(&self, scope: Option<&Scope>) -> Result<NamedConfig<'_>, Rejection> {
        let config = NamedConfig::find(scope, &self.name)?;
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
