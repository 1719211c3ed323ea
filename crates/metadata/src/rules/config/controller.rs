//! The controller configs of feature level 7, and what must hold when they change.
//!
//! Level 6 stores their names as open-ended broker configs. Their values therefore stay out of the
//! state hash, which sees only whether they are set.

use super::{Rules, group_ranges};
use crate::image::Image;
use crate::rows::config::lookup::{is_well_formed, list_of};
use crate::rows::config::table::{GROUP_NAMES, TOPIC_NAMES};
use crate::rows::config::{ADDITIONAL, ConfigKind, REMOTE_STORAGE, TIERED_STORAGE};
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::scope::Scope;

/// The most names in one list. It keeps a topic's row within a snapshot record.
const NAMES_MAX: usize = 64;

/// Checks a change of the configs `changed` on `brokers/default`.
pub(crate) fn check(before: &Image, after: &Image, changed: &[&str]) -> Result<(), Rejection> {
    if before.has_tiered_storage() != after.has_tiered_storage() {
        check_switch(after)?;
    }
    for list in [TOPIC_NAMES, GROUP_NAMES] {
        if changed.contains(&list) {
            check_names(before, after, list)?;
        }
    }
    group_ranges::check(after)
}

/// Returns the controller config, with its new value, that makes the cluster accept a canonical
/// value. Returns `None` if it already does.
pub(crate) fn needed_for(
    image: &Image,
    scope: Option<&Scope>,
    name: &str,
    value: &str,
) -> Option<(&'static str, String)> {
    let list = list_of(scope)?;
    match Rules::of(image).find(scope, name) {
        Err(_) => {
            let names = image.controller_config(list).unwrap_or_default();
            Some((list, ConfigKind::appended(names, name)))
        }
        Ok(config) if (config.spec.name, value) == (REMOTE_STORAGE, "true") => {
            (!image.has_tiered_storage()).then(|| (TIERED_STORAGE, value.to_owned()))
        }
        Ok(config) => {
            group_ranges::violated_bound(config.spec, value).map(|bound| (bound, value.to_owned()))
        }
    }
}

/// A topic's `remote.storage.enable=true` reaches brokers only while the switch is on. Flipping it
/// writes no topic records, so it must not change what brokers are sent.
fn check_switch(after: &Image) -> Result<(), Rejection> {
    let mut topics = after.topics();
    let Some(topic) = topics.find(|it| it.configs.own(REMOTE_STORAGE) == Some("true")) else {
        return Ok(());
    };
    let (name, is_enabled) = (&topic.name, after.has_tiered_storage());
    let rule = if is_enabled {
        format!(
            "topic {name} has {REMOTE_STORAGE}=true from before Kafka was enabled, which brokers \
             have not received; delete that config first"
        )
    } else {
        format!("topic {name} uses tiered storage; disable it on every topic first")
    };
    Err(invalid(TIERED_STORAGE, &is_enabled.to_string(), &rule))
}

fn check_names(before: &Image, after: &Image, list: &str) -> Result<(), Rejection> {
    let names: Vec<&str> = after.controller_list(list).collect();
    let value = after.controller_config(list).unwrap_or_default();
    if names.len() > NAMES_MAX || !names.iter().all(|name| is_well_formed(name)) {
        let rule = format!(
            "must list at most {NAMES_MAX} names, each of up to 255 characters from [A-Za-z0-9._-]"
        );
        return Err(invalid(list, value, &rule));
    }
    for name in before
        .controller_list(list)
        .filter(|it| !names.contains(it))
    {
        if let Some(user) = user_of(after, list, name) {
            let rule = format!("{name} is set on {user}; delete it there first");
            return Err(invalid(list, value, &rule));
        }
    }
    Ok(())
}

/// Returns a resource that has the config `name` only because `list` allows it.
fn user_of(image: &Image, list: &str, name: &str) -> Option<String> {
    let is_additional = |scope: Option<&Scope>| {
        list_of(scope) == Some(list)
            && (Rules::widest_at(image.feature_level()).find(scope, name))
                .is_ok_and(|it| it.spec == ADDITIONAL)
    };
    if is_additional(None) {
        let topic = image.topics().find(|it| it.configs.own(name).is_some())?;
        return Some(format!("topics/{}", topic.name));
    }
    let mut rows = image.properties();
    let row = rows.find(|row| row.name == name && is_additional(Some(&row.scope)))?;
    Some(row.scope.to_string())
}

fn invalid(name: &str, value: &str, rule: &str) -> Rejection {
    Rejection::new(RejectionCode::InvalidConfig, name, value, rule)
}
