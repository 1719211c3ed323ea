//! The ranges of group configs, which controller configs set from feature level 7, and Kafka's
//! rules across them.

use crate::image::Image;
use crate::rows::config::ConfigKind::{self, Integer};
use crate::rows::config::ConfigSpec;
use crate::rows::config::group_bounds::{RANGES, bounds};
use crate::rows::config::lookup::of_level_7;
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::scope::Scope;

const PROTOCOLS: [&str; 3] = ["consumer", "share", "streams"];
const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";

/// Returns the range of a group config in a cluster, or the widest one that any cluster can have.
pub(super) fn kind(cluster: Option<&Image>, spec: ConfigSpec) -> Option<ConfigKind> {
    let ((min, max), (low, high)) = (bounds(spec.name)?, limits(spec)?);
    let possible = |bound| match cluster {
        Some(image) => number(image, bound).map(|value| (value, value)),
        None => limits(of_level_7(bound)?),
    };
    Some(Integer(
        possible(min).map_or(low, |(low, _)| low),
        possible(max).map_or(high, |(_, high)| high),
    ))
}

/// Returns the controller config that excludes `value` from the range of `spec`.
pub(super) fn violated_bound(spec: ConfigSpec, value: &str) -> Option<&'static str> {
    let ((min, max), (low, high)) = (bounds(spec.name)?, limits(spec)?);
    let value: i64 = value.parse().ok()?;
    (value < low)
        .then_some(min)
        .or((value > high).then_some(max))
}

/// Checks the controller configs against each other, as KRaft does when it starts.
pub(super) fn check(image: &Image) -> Result<(), Rejection> {
    for (name, min, max) in RANGES {
        let default = format!("group.{name}");
        for (lower, upper) in [(min, max), (min, &*default), (&*default, max)] {
            if let (Some(low), Some(high)) = (number(image, lower), number(image, upper))
                && low > high
            {
                let rule = format!("must not exceed {upper} ({high})");
                return Err(invalid(lower, low, &rule));
            }
        }
    }
    PROTOCOLS.iter().try_for_each(|protocol| {
        check_session(&format!("group.{protocol}"), |name| number(image, name))
    })
}

/// Checks a group's configs after those in `changed` were set or deleted.
pub(crate) fn check_group(image: &Image, group: &Scope, changed: &[&str]) -> Result<(), Rejection> {
    let effective = |name: &str| match image.property(group, name) {
        Some(own) => own.parse().ok(),
        None => number(image, &format!("group.{name}")),
    };
    for protocol in PROTOCOLS {
        if (timing(protocol).iter()).any(|name| changed.contains(&name.as_str())) {
            check_session(protocol, effective)?;
        }
    }
    match image.property(group, DEAD_LETTER_TOPIC) {
        Some(topic) if topic.starts_with("__") && changed.contains(&DEAD_LETTER_TOPIC) => {
            let rule = "names that start with __ are reserved for internal topics";
            Err(invalid(DEAD_LETTER_TOPIC, topic, rule))
        }
        _ => Ok(()),
    }
}

/// Members would be expelled between two heartbeats unless the session is longer.
fn check_session(prefix: &str, value: impl Fn(&str) -> Option<i64>) -> Result<(), Rejection> {
    let [session, heartbeat] = timing(prefix);
    match (value(&session), value(&heartbeat)) {
        (Some(timeout), Some(interval)) if timeout <= interval => {
            let rule = format!("must be greater than {heartbeat} ({interval})");
            Err(invalid(&session, timeout, &rule))
        }
        _ => Ok(()),
    }
}

fn timing(prefix: &str) -> [String; 2] {
    ["session.timeout.ms", "heartbeat.interval.ms"].map(|name| format!("{prefix}.{name}"))
}

fn limits(spec: ConfigSpec) -> Option<(i64, i64)> {
    match spec.kind {
        Integer(low, high) => Some((low, high)),
        _ => None,
    }
}

/// Returns the effective value of a controller config, or `None` if there is no such config.
fn number(image: &Image, name: &str) -> Option<i64> {
    image.controller_config(name)?.parse().ok()
}

fn invalid(name: &str, value: impl std::fmt::Display, rule: &str) -> Rejection {
    Rejection::new(RejectionCode::InvalidConfig, name, value, rule)
}
