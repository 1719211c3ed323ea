//! The ranges of group configs, which controller configs set from feature level 7, and Kafka's
//! rules across them.

use super::ConfigKind::{self, Integer};
use super::{ConfigSpec, controller};
use crate::image::Image;
use crate::rejection::{Rejection, RejectionCode};
use crate::scope::Scope;

/// A group config, and the controller configs for its minimum and maximum. An empty name means that
/// the bound is fixed.
#[rustfmt::skip]
const RANGES: [(&str, &str, &str); 15] = [
    ("consumer.assignment.interval.ms", "group.consumer.min.assignment.interval.ms", "group.consumer.max.assignment.interval.ms"),
    ("consumer.heartbeat.interval.ms", "group.consumer.min.heartbeat.interval.ms", "group.consumer.max.heartbeat.interval.ms"),
    ("consumer.session.timeout.ms", "group.consumer.min.session.timeout.ms", "group.consumer.max.session.timeout.ms"),
    ("share.assignment.interval.ms", "group.share.min.assignment.interval.ms", "group.share.max.assignment.interval.ms"),
    ("share.delivery.count.limit", "group.share.min.delivery.count.limit", "group.share.max.delivery.count.limit"),
    ("share.heartbeat.interval.ms", "group.share.min.heartbeat.interval.ms", "group.share.max.heartbeat.interval.ms"),
    ("share.partition.max.record.locks", "group.share.min.partition.max.record.locks", "group.share.max.partition.max.record.locks"),
    ("share.record.lock.duration.ms", "group.share.min.record.lock.duration.ms", "group.share.max.record.lock.duration.ms"),
    ("share.session.timeout.ms", "group.share.min.session.timeout.ms", "group.share.max.session.timeout.ms"),
    ("streams.assignment.interval.ms", "group.streams.min.assignment.interval.ms", "group.streams.max.assignment.interval.ms"),
    ("streams.heartbeat.interval.ms", "group.streams.min.heartbeat.interval.ms", "group.streams.max.heartbeat.interval.ms"),
    ("streams.session.timeout.ms", "group.streams.min.session.timeout.ms", "group.streams.max.session.timeout.ms"),
    ("streams.num.standby.replicas", "", "group.streams.max.standby.replicas"),
    ("streams.num.warmup.replicas", "", "group.streams.max.warmup.replicas"),
    ("streams.task.offset.interval.ms", "group.streams.min.task.offset.interval.ms", ""),
];

const PROTOCOLS: [&str; 3] = ["consumer", "share", "streams"];
const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";

/// Returns the range of a group config in a cluster, or the widest one that any cluster can have.
pub(super) fn kind(cluster: Option<&Image>, spec: ConfigSpec) -> Option<ConfigKind> {
    let ((min, max), (low, high)) = (bounds(spec.name)?, limits(spec)?);
    let possible = |bound| match cluster {
        Some(image) => number(image, bound).map(|value| (value, value)),
        None => limits(controller::of_level_7(bound)?),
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

/// Returns what to append to the rejection of a value of `name`.
pub(super) fn advice(name: &str) -> Option<String> {
    let bounds = <[&str; 2]>::from(bounds(name)?);
    let bounds: Vec<&str> = bounds.into_iter().filter(|it| !it.is_empty()).collect();
    Some(format!(
        "; to change this range, set {} on brokers/default, which needs the quorum's feature \
         level 7",
        bounds.join(" and ")
    ))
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

fn bounds(name: &str) -> Option<(&'static str, &'static str)> {
    let (_, min, max) = RANGES.iter().find(|(known, ..)| *known == name)?;
    Some((min, max))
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
