//! Kafka's rules for configs that are valid individually but conflict with each other.

use std::collections::BTreeSet;

use crate::image::Image;
use crate::rows::config::REMOTE_STORAGE;
use crate::rows::ids::FeatureLevel;
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::scope::Scope;
use crate::rows::topic::Topic;

const MIN_LAG: &str = "min.compaction.lag.ms";
const MAX_LAG: &str = "max.compaction.lag.ms";
const COPY_DISABLE: &str = "remote.log.copy.disable";
const DELETE_ON_DISABLE: &str = "remote.log.delete.on.disable";
const CLEANUP_POLICY: &str = "cleanup.policy";
const RETENTIONS: [(&str, &str); 2] = [
    ("local.retention.bytes", "retention.bytes"),
    ("local.retention.ms", "retention.ms"),
];
/// In the same order as [`RETENTIONS`].
const COPY_LAGS: [&str; 2] = ["remote.copy.lag.bytes", "remote.copy.lag.ms"];
const BROKER_LAGS: (&str, &str) = (
    "log.cleaner.min.compaction.lag.ms",
    "log.cleaner.max.compaction.lag.ms",
);
const BROKER_RETENTIONS: [(&str, &str); 2] = [
    ("log.local.retention.bytes", "log.retention.bytes"),
    ("log.local.retention.ms", "log.retention.ms"),
];
/// The retention value that means "no limit".
const UNLIMITED: i64 = -1;
/// The local retention that means "the same as the total retention".
const AS_TOTAL: i64 = -2;

/// A violated rule and the configs involved.
struct Conflict {
    names: Vec<&'static str>,
    rule: String,
}

/// Checks a topic's effective configs after those in `changed` were set or deleted.
pub(crate) fn check_topic<'a>(
    changed: &[&str],
    effective: impl Fn(&str) -> Option<&'a str>,
) -> Result<(), Rejection> {
    let mut conflicts = Vec::from_iter(compaction_lag(MIN_LAG, MAX_LAG, &effective));
    if effective(REMOTE_STORAGE) == Some("true") {
        conflicts.extend(compacted_remote_storage(&effective));
        let retentions = RETENTIONS.into_iter();
        let found =
            retentions.filter_map(|(local, total)| local_retention(local, total, &effective));
        conflicts.extend(found.map(|mut conflict| {
            conflict.names.push(REMOTE_STORAGE);
            conflict.rule.insert_str(0, "with remote storage, ");
            conflict
        }));
    }
    reject_new(&conflicts, changed, &effective)
}

/// Checks the further rules of a cluster that has tiered storage. `old` is `None` for a new topic.
pub(crate) fn check_tiered(
    image: &Image,
    old: Option<&Topic>,
    new: &Topic,
    changed: &[&str],
) -> Result<(), Rejection> {
    let is_tiered = |topic: &Topic| topic.configs.own(REMOTE_STORAGE) == Some("true");
    if !(is_tiered(new) || old.is_some_and(is_tiered)) || !image.has_tiered_storage() {
        return Ok(());
    }
    let effective = |name: &str| image.topic_setting(new, name);
    let mut conflicts = Vec::new();
    if is_tiered(new) {
        for (lag, (local, total)) in COPY_LAGS.into_iter().zip(RETENTIONS) {
            conflicts.extend(copy_lag(lag, local, total, &effective));
            conflicts.extend(disabled_copy(local, total, &effective));
            if image.feature_level() >= FeatureLevel::INHERITED_RETENTION {
                conflicts.extend(inherited_retention(local, total, new));
            }
        }
    } else if effective(DELETE_ON_DISABLE) != Some("true") {
        conflicts.push(Conflict {
            names: vec![REMOTE_STORAGE],
            rule: format!(
                "disabling tiered storage deletes the topic's remote data, so it requires \
                 {DELETE_ON_DISABLE}=true; to keep that data readable, set {COPY_DISABLE}=true \
                 instead"
            ),
        });
    }
    reject_new(&conflicts, changed, &effective)
}

/// Checks the effective configs of a broker, or the cluster defaults.
pub(crate) fn check_broker<'a>(
    changed: &[&str],
    effective: impl Fn(&str) -> Option<&'a str>,
) -> Result<(), Rejection> {
    let conflict = compaction_lag(BROKER_LAGS.0, BROKER_LAGS.1, &effective);
    reject_new(conflict.as_slice(), changed, &effective)
}

/// Checks the effective configs of every Kafka broker. A conflict makes a broker fail to start, or
/// ignore all of its dynamic configs, including `min.insync.replicas`.
pub(crate) fn check_kafka_brokers(image: &Image) -> Result<(), Rejection> {
    let scopes: BTreeSet<&Scope> = image.broker_configs().map(|row| &row.scope).collect();
    scopes
        .into_iter()
        .try_for_each(|scope| check_kafka_broker(image, scope))
}

/// Checks the effective configs of one Kafka broker, or the cluster defaults.
pub(crate) fn check_kafka_broker(image: &Image, scope: &Scope) -> Result<(), Rejection> {
    let effective = |name: &str| image.setting(scope, name);
    let conflict = compaction_lag(BROKER_LAGS.0, BROKER_LAGS.1, &effective).or_else(|| {
        let mut retentions = BROKER_RETENTIONS.into_iter();
        retentions.find_map(|(local, total)| local_retention(local, total, &effective))
    });
    conflict.map_or(Ok(()), |conflict| {
        let rule = format!("the configs of {scope} conflict: {}", conflict.rule);
        let name = conflict.names.first().copied().unwrap_or_default();
        Err(crate::rows::config::invalid_name(name, &rule))
    })
}

/// Rejects the first conflict that involves a changed config. Conflicts stored before level 6 do
/// not block unrelated changes.
fn reject_new<'a>(
    conflicts: &[Conflict],
    changed: &[&str],
    effective: &impl Fn(&str) -> Option<&'a str>,
) -> Result<(), Rejection> {
    for conflict in conflicts {
        if let Some(name) = conflict.names.iter().find(|name| changed.contains(name)) {
            let (code, value) = (RejectionCode::InvalidConfig, effective(name));
            return Err(Rejection::new(
                code,
                name,
                value.unwrap_or_default(),
                &conflict.rule,
            ));
        }
    }
    Ok(())
}

fn compaction_lag<'a>(
    min_name: &'static str,
    max_name: &'static str,
    effective: &impl Fn(&str) -> Option<&'a str>,
) -> Option<Conflict> {
    let (min, max) = (number(effective(min_name))?, number(effective(max_name))?);
    (min > max).then(|| Conflict {
        names: vec![min_name, max_name],
        rule: format!("{min_name} ({min}) must not exceed {max_name} ({max})"),
    })
}

fn compacted_remote_storage<'a>(effective: &impl Fn(&str) -> Option<&'a str>) -> Option<Conflict> {
    let policy = effective(CLEANUP_POLICY)?;
    policy.contains("compact").then(|| Conflict {
        names: vec![REMOTE_STORAGE, CLEANUP_POLICY],
        rule: format!("remote storage requires {CLEANUP_POLICY}=delete, but it is {policy}"),
    })
}

fn local_retention<'a>(
    local_name: &'static str,
    total_name: &'static str,
    effective: &impl Fn(&str) -> Option<&'a str>,
) -> Option<Conflict> {
    let (local, total) = (
        number(effective(local_name))?,
        number(effective(total_name))?,
    );
    (total > UNLIMITED && (local == UNLIMITED || local > total)).then(|| Conflict {
        names: vec![local_name, total_name],
        rule: format!(
            "{local_name} ({local}) must not be unlimited or exceed {total_name} ({total})"
        ),
    })
}

fn copy_lag<'a>(
    lag_name: &'static str,
    local_name: &'static str,
    total_name: &'static str,
    effective: &impl Fn(&str) -> Option<&'a str>,
) -> Option<Conflict> {
    let lag = number(effective(lag_name))?;
    let local = number(effective(local_name)).filter(|local| *local != AS_TOTAL);
    let local = local.or_else(|| number(effective(total_name)))?;
    (local >= 0 && lag > local).then(|| Conflict {
        names: vec![lag_name, local_name, total_name, REMOTE_STORAGE],
        rule: format!("{lag_name} ({lag}) must not exceed the effective {local_name} ({local})"),
    })
}

/// Brokers then ignore the local retention, so a lower one would not keep their disks from filling.
fn disabled_copy<'a>(
    local_name: &'static str,
    total_name: &'static str,
    effective: &impl Fn(&str) -> Option<&'a str>,
) -> Option<Conflict> {
    let (local, total) = (
        number(effective(local_name))?,
        number(effective(total_name))?,
    );
    let is_disabled = effective(COPY_DISABLE) == Some("true");
    (is_disabled && local != AS_TOTAL && local != total).then(|| Conflict {
        names: vec![COPY_DISABLE, local_name, total_name, REMOTE_STORAGE],
        rule: format!(
            "with {COPY_DISABLE}=true, {local_name} ({local}) must be {AS_TOTAL} or equal \
             {total_name} ({total})"
        ),
    })
}

/// A broker checks [`disabled_copy`] with the defaults in its own file, and ignores the topic's
/// configs if that fails. Only values on the topic are known to pass on every broker.
fn inherited_retention(
    local_name: &'static str,
    total_name: &'static str,
    topic: &Topic,
) -> Option<Conflict> {
    let configs = &topic.configs;
    let is_explicit = number(configs.own(local_name))
        .is_some_and(|local| local == AS_TOTAL || configs.own(total_name).is_some());
    (configs.own(COPY_DISABLE) == Some("true") && !is_explicit).then(|| Conflict {
        names: vec![COPY_DISABLE, local_name, total_name, REMOTE_STORAGE],
        rule: format!(
            "with {COPY_DISABLE}=true, {local_name} must be {AS_TOTAL} or equal {total_name} on \
             the topic itself, because the brokers' files may have other defaults; set \
             local.retention.ms={AS_TOTAL} and local.retention.bytes={AS_TOTAL}"
        ),
    })
}

fn number(value: Option<&str>) -> Option<i64> {
    value?.parse().ok()
}
