//! Adds imported configs. The source's log has no controller configs, so those that its topics and
//! groups depend on are derived from them.

use super::Builder;
use crate::commands::{AlterConfigs, Command, ConfigAction, ConfigEdit, ConfigResource};
use crate::image::Image;
use crate::rows::config::invalid_name;
use crate::rows::config::lookup::of_level_7;
use crate::rows::property::Property;
use crate::rows::rejection::Rejection;
use crate::rows::scope::Scope;
use crate::rules::config::{Rules, controller};

impl Builder {
    /// Sets all configs of a resource other than a topic. `brokers/default` must come first.
    pub fn set_configs(
        &mut self,
        scope: Scope,
        configs: &[(String, String)],
    ) -> Result<(), Rejection> {
        if !matches!(scope, Scope::Group(_)) {
            return self.alter(scope, configs);
        }
        // The rules across a group's configs depend on the source's defaults, which are unknown.
        for (name, value) in configs {
            let value = self.admit(Some(&scope), name, value)?;
            let (scope, name) = (scope.clone(), name.clone());
            self.put(Property { scope, name, value })?;
        }
        Ok(())
    }

    /// Takes the controller configs that decide what topics and groups may have from a backup. Call
    /// it before adding any row.
    pub fn inherit_controller_configs(&mut self, backup: &Image) -> Result<(), Rejection> {
        let rows = backup.configs_in(&Scope::Broker(None));
        rows.filter(|row| backup.controller_config(&row.name).is_some())
            .try_for_each(|row| self.put(row.clone()))
    }

    /// Returns `name=value` for each controller config that was changed to fit a topic or group.
    pub fn adjusted_configs(&self) -> Vec<String> {
        let value = |name| self.image.controller_config(name).unwrap_or_default();
        let names = self.adjusted.iter();
        names
            .map(|name| format!("{name}={}", value(name)))
            .collect()
    }

    /// Makes the cluster accept a config of a topic or group, and returns its canonical value.
    pub(super) fn admit(
        &mut self,
        scope: Option<&Scope>,
        name: &str,
        value: &str,
    ) -> Result<String, Rejection> {
        let value = canonical(scope, name, value)?;
        if let Some((needed, setting)) = controller::needed_for(&self.image, scope, name, &value) {
            self.alter(Scope::Broker(None), &[(needed.to_owned(), setting)])?;
            self.adjusted.insert(needed);
        }
        Ok(value)
    }

    fn alter(&mut self, scope: Scope, configs: &[(String, String)]) -> Result<(), Rejection> {
        let edit = |(name, value): &(String, String)| ConfigEdit {
            name: name.clone(),
            action: ConfigAction::Set,
            value: value.clone(),
        };
        let command = Command::AlterConfigs(AlterConfigs {
            resource: ConfigResource::Scope(scope),
            edits: configs.iter().map(edit).collect(),
        });
        self.run(command).map(drop)
    }
}

/// Checks that some controller configs would let a resource have this config. `None` selects topics.
///
/// # Errors
/// Returns `INVALID_CONFIG`, without the value if that is sensitive.
pub fn check_config(scope: Option<&Scope>, name: &str, value: &str) -> Result<(), Rejection> {
    canonical(scope, name, value).map(drop)
}

/// Whether a dynamic broker config of this name has no effect in the source, but would have here.
pub fn is_static_in_kraft(name: &str) -> bool {
    of_level_7(name).is_some()
}

fn canonical(scope: Option<&Scope>, name: &str, value: &str) -> Result<String, Rejection> {
    let config = Rules::WIDEST.find(scope, name)?;
    if config.name != name {
        let rule = format!("Kafka ignores it, but here it would set {}", config.name);
        return Err(invalid_name(name, &rule));
    }
    let value = config.spec.canonical(name, value)?;
    config.check_for_kafka(scope, &value).map(|()| value)
}
