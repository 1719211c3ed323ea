//! Words the messages of events as an administrator would say them. They are not hashed, so any
//! release may change them.

use super::actions::{Action, LeaderChanges, sentence};
use super::frozen::quoted;
use crate::rows::broker::Broker;
use crate::rows::events::{ConfigChange, EventKind, EventSubject};
use crate::rows::ids::{BrokerId, WallTime};
use crate::rows::kafka::DelegationToken;
use crate::rows::moves::{Goal, GoalKind, JobState, MoveJob};
use crate::rows::names::Principal;
use crate::rows::scope::Scope;

/// Each unit with its size in milliseconds.
const TIME_UNITS: [(u64, &str); 5] = [
    (86_400_000, "d"),
    (3_600_000, "h"),
    (60_000, "min"),
    (1_000, "s"),
    (1, "ms"),
];

pub(super) fn of(action: &Action) -> String {
    if let Some(message) = &action.message {
        return message.clone();
    }
    if let Some(change) = &action.config {
        return config(&action.subject, change);
    }
    let name = action.names.first();
    let partitions = || counted(action.partitions, "partition");
    match action.kind {
        EventKind::TopicCreated => format!("created topic {name} with {}", partitions()),
        EventKind::TopicDeleted => format!("deleted topic {name} with {}", partitions()),
        EventKind::PartitionsAdded => format!("expanded topic {name} to {}", partitions()),
        EventKind::DirectoryFailed => format!("broker {name} lost a log directory"),
        EventKind::BrokerShuttingDown => format!("broker {name} is shutting down"),
        EventKind::BrokerOnProbation => format!("put broker {name} on probation"),
        EventKind::BrokerReleased => format!("released broker {name} from quarantine"),
        EventKind::BrokerHeld => format!("stopped sending metadata to broker {name}"),
        kind => sentence(kind, &action.names),
    }
}

pub(super) fn registration(old: Option<&Broker>, new: &Broker, sender: &Principal) -> String {
    let what = match old {
        None => "joined",
        Some(old) if old.epoch == new.epoch => "updated its registration",
        Some(_) => "restarted",
    };
    let login = match sender.as_str() {
        "anonymous" | "User:ANONYMOUS" | "controller" => String::new(),
        name => format!(", logged in as {name}"),
    };
    let (id, address, epoch) = (new.id, new.address(), new.epoch);
    format!("broker {id} {what} at {address} with epoch {epoch}{login}")
}

/// Adds what has happened to a broker's partitions.
pub(super) fn with_leaders(message: &str, changes: LeaderChanges) -> String {
    let parts = [
        (changes.moved, "leader", "moved"),
        (changes.offline, "partition", "went offline"),
        (changes.online, "partition", "came back online"),
    ];
    let parts = parts.iter().filter(|(count, ..)| *count > 0);
    let parts = parts.map(|(count, noun, verb)| format!("{} {verb}", counted(*count, noun)));
    format!("{message} ({})", parts.collect::<Vec<_>>().join(", "))
}

pub(super) fn with_delay(deletion: &str, delay_ms: u64) -> String {
    format!("{deletion}, which can be undone for {}", duration(delay_ms))
}

fn config(subject: &EventSubject, change: &ConfigChange) -> String {
    let name = change.name.escape_debug();
    let value = |value: &Option<String>| {
        let with_unit = value.as_ref().and_then(|it| quantity(&change.name, it));
        with_unit.unwrap_or_else(|| quoted(value.as_deref()))
    };
    let (old, new) = (value(&change.old_value), value(&change.new_value));
    format!("changed {name} of {} from {old} to {new}", owner(subject))
}

pub(super) fn secret(subject: &EventSubject, name: &str, is_set: bool) -> String {
    let verb = if is_set { "set" } else { "removed" };
    let name = name.escape_debug();
    format!("{verb} the secret {name} of {}", owner(subject))
}

pub(super) fn configs(subject: &EventSubject, count: usize) -> String {
    format!("changed {} of {}", counted(count, "config"), owner(subject))
}

fn owner(subject: &EventSubject) -> String {
    match subject {
        EventSubject::Topic(name) => format!("topic {name}"),
        EventSubject::Scope(Scope::Broker(Some(id))) => format!("broker {id}"),
        EventSubject::Scope(Scope::Broker(None)) => "all brokers".to_owned(),
        other => other.to_string().escape_debug().to_string(),
    }
}

/// Returns the value with the unit that the config's name implies.
fn quantity(name: &str, value: &str) -> Option<String> {
    let number = value.parse().ok()?;
    match name.rsplit('.').next()? {
        "ms" => Some(duration(number)),
        "bytes" => Some(size(number)),
        "rate" if name.contains(".throttled.") => Some(format!("{}/s", size(number))),
        _ => None,
    }
}

/// It is exact, so that different values never look the same.
fn duration(milliseconds: u64) -> String {
    let mut rest = milliseconds;
    let parts = TIME_UNITS.iter().filter_map(|(size, unit)| {
        let count = rest / size;
        rest %= size;
        (count > 0).then(|| format!("{count} {unit}"))
    });
    let parts: Vec<String> = parts.collect();
    match parts.len() {
        1 | 2 => parts.join(" "),
        _ => format!("{milliseconds} ms"),
    }
}

/// Keeps the two largest units, but no milliseconds after seconds.
fn rounded_duration(milliseconds: u64) -> String {
    let mut units = TIME_UNITS.iter().skip_while(|it| it.0 > milliseconds);
    let step = units.nth(1).map_or(1, |unit| unit.0.max(1_000));
    duration(milliseconds / step * step)
}

/// Uses the largest unit that divides it, so it is exact too.
fn size(bytes: u64) -> String {
    let units = [
        (1 << 40, "TiB"),
        (1_000_000_000_000, "TB"),
        (1 << 30, "GiB"),
        (1_000_000_000, "GB"),
        (1 << 20, "MiB"),
        (1_000_000, "MB"),
        (1 << 10, "KiB"),
        (1_000, "kB"),
    ];
    let divides = |(size, _): &(u64, &str)| bytes > 0 && bytes.is_multiple_of(*size);
    let (size, unit) = units.into_iter().find(divides).unwrap_or((1, "B"));
    format!("{} {unit}", bytes / size)
}

/// `first` is the first of `topics`, which share the event.
pub(super) fn offline(first: &str, topics: usize, partitions: usize) -> String {
    let partitions = counted(partitions, "partition");
    format!("{partitions} of {} went offline", listed(first, topics))
}

/// `longest` is the longest of their outages in milliseconds, if all are known.
pub(super) fn online(first: &str, topics: usize, longest: Option<u64>) -> String {
    let (verb, bound) = if topics == 1 {
        ("is", "")
    } else {
        ("are", "up to ")
    };
    let after = longest.map(|it| format!(" after {bound}{}", rounded_duration(it)));
    let after = after.unwrap_or_default();
    format!("{} {verb} back online{after}", listed(first, topics))
}

fn listed(first: &str, topics: usize) -> String {
    match topics {
        1 => format!("topic {first}"),
        _ => format!("{topics} topics, such as {first},"),
    }
}

pub(super) fn job(old: Option<&MoveJob>, new: &MoveJob) -> String {
    let work = work(&new.spec.goal);
    let speed = match new.spec.throttle {
        Some(rate) => format!("at up to {}/s", size(rate)),
        None => "at full speed".to_owned(),
    };
    let text = match (old, new.state) {
        (_, JobState::Completed) => format!("finished {work}"),
        (_, JobState::Cancelled) => format!("cancelled {work}"),
        (_, JobState::Failed) => format!("failed while {work}"),
        (None, JobState::Running) if new.spec.throttle.is_none() => format!("started {work}"),
        (None, JobState::Running) => format!("started {work} {speed}"),
        (Some(old), state) if old.state == state && old.is_stale == new.is_stale => {
            if old.spec.throttle == new.spec.throttle {
                format!("changed the limits for {work}")
            } else {
                format!("now {work} {speed}")
            }
        }
        (_, JobState::Running) => format!("resumed {work}"),
        (_, JobState::Paused) => format!("paused {work}"),
        (_, JobState::Cancelling) => format!("asked to stop {work}"),
    };
    format!("{text} (job {})", new.id)
}

fn work(goal: &Goal) -> String {
    let ids: Vec<String> = goal.brokers.iter().map(ToString::to_string).collect();
    let plural = if ids.len() == 1 { "" } else { "s" };
    let brokers = format!("broker{plural} {}", ids.join(", "));
    match goal.kind {
        GoalKind::Drain => format!("draining {brokers}"),
        GoalKind::Demote => format!("demoting {brokers}"),
        GoalKind::Rebalance => "rebalancing replicas".to_owned(),
        GoalKind::RebalanceLeaders => "rebalancing leaders".to_owned(),
        GoalKind::ReplicationFactor => {
            let factor = goal.replication_factor;
            format!("changing the replication factor to {factor}")
        }
        GoalKind::File => "running a reassignment plan".to_owned(),
    }
}

pub(super) fn token(token: &DelegationToken, is_new: bool, now: WallTime) -> String {
    let left = u64::try_from(token.expires_at.0.saturating_sub(now.0)).unwrap_or(0);
    // The entry's time is slightly later than the one from which the expiry was computed.
    let left = rounded_duration(left.next_multiple_of(1_000));
    if is_new {
        format!("created delegation token {token}, which expires in {left}")
    } else {
        format!("set delegation token {token} to expire in {left}")
    }
}

pub(super) fn rebuild(has_backup: bool) -> String {
    let missing = if has_backup {
        "the changes since the backup"
    } else {
        "all earlier changes"
    };
    format!(
        "the rebuild kept the metadata up to this time, but dropped all move jobs and quarantines, \
         and the events of {missing}"
    )
}

pub(super) fn dropped_job(job: &MoveJob) -> String {
    let (id, work) = (job.id, work(&job.spec.goal));
    format!(
        "the rebuild dropped job {id}, which was {work}; submit it again unless it had finished"
    )
}

pub(super) fn dropped_quarantine(broker: BrokerId) -> String {
    format!("the rebuild dropped the quarantine of broker {broker}")
}

fn counted(count: usize, noun: &str) -> String {
    let plural = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{plural}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantities_have_units_and_stay_exact() {
        for (name, value, expected) in [
            ("retention.ms", "604800000", Some("7 d")),
            ("retention.ms", "5400000", Some("1 h 30 min")),
            ("retention.ms", "3661000", Some("3661000 ms")),
            ("retention.ms", "0", Some("0 ms")),
            ("retention.ms", "-1", None),
            ("segment.bytes", "1073741824", Some("1 GiB")),
            ("max.message.bytes", "1048588", Some("1048588 B")),
            (
                "leader.replication.throttled.rate",
                "50000000",
                Some("50 MB/s"),
            ),
            ("min.insync.replicas", "2", None),
        ] {
            assert_eq!(quantity(name, value).as_deref(), expected, "{value}");
        }
    }

    #[test]
    fn outage_is_rounded_to_two_units() {
        for (milliseconds, expected) in [
            (0, "0 ms"),
            (412, "412 ms"),
            (9_412, "9 s"),
            (61_412, "1 min 1 s"),
            (3_723_412, "1 h 2 min"),
        ] {
            let expected = format!("topic a is back online after {expected}");
            assert_eq!(online("a", 1, Some(milliseconds)), expected);
        }
    }
}
