//! All text that `apply` puts into an event's evidence. **It is part of the state hash**, so a node
//! with other wording would diverge from its quorum. Never change it, and add no prose: a new fact
//! gets a typed field, and its wording goes in `message`.

mod escape;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use self::escape::quote;
use crate::rows::events::ConfigChange;
use crate::rows::ids::{DirectoryId, TopicId};
use crate::rows::kafka::HoldCause;
use crate::rows::log_ends::Coverage;
use crate::rows::moves::Goal;
use crate::rows::topic::Topic;

pub(super) const EVIDENCE_BYTES_MAX: usize = 2_000;
/// How much of a config's value is quoted.
pub(super) const QUOTED_BYTES_MAX: usize = 100;

/// Comes between the [`config_change`]s of an event.
pub(super) const SEPARATOR: &str = ", ";

/// Distinguishes a deleted topic from others that had its name.
pub(super) fn deleted_topic(topic: TopicId) -> String {
    format!("topic ID {topic}")
}

/// Lists a new topic's own configs, none of which is sensitive.
pub(super) fn topic_configs(topic: &Topic) -> String {
    let setting = |(name, value)| format!("{name}={}", quoted(Some(value)));
    let settings: Vec<String> = topic.configs.iter().map(setting).collect();
    settings.join(", ")
}

/// One of the config changes that share an event.
pub(super) fn config_change(change: &ConfigChange) -> String {
    let escaped = |value: &str| {
        let kept = prefix(value, QUOTED_BYTES_MAX);
        let end = if kept.len() < value.len() { "..." } else { "" };
        format!("\"{}\"{end}", kept.escape_default())
    };
    let [old, new] = [&change.old_value, &change.new_value]
        .map(|value| value.as_deref().map_or_else(|| "null".to_owned(), escaped));
    format!("{}: {old} -> {new}", change.name)
}

pub(super) fn old_quota(value: &str) -> String {
    format!("it was {value}")
}

/// Returns the ID in the form that the directory's `meta.properties` has.
pub(super) fn directory(id: DirectoryId) -> String {
    URL_SAFE_NO_PAD.encode(id.0)
}

/// Returns `None` for a hold that has no event.
pub(super) const fn hold(cause: HoldCause) -> Option<&'static str> {
    match cause {
        HoldCause::Lost => Some("LOST_OFFSET"),
        HoldCause::Foreign => Some("FOREIGN_HISTORY"),
        HoldCause::Dormant => None,
    }
}

pub(super) const fn coverage(coverage: Coverage) -> &'static str {
    match coverage {
        Coverage::Complete => "ALL_LOGS_COMPARED",
        Coverage::Partial => "SOME_LOGS_COMPARED",
        Coverage::Skipped => "NO_LOGS_COMPARED",
    }
}

/// Describes what a job is for, because its events outlast it.
pub(super) fn job_scope(goal: &Goal) -> String {
    let brokers: Vec<String> = goal.brokers.iter().map(ToString::to_string).collect();
    let factor = Some(goal.replication_factor).filter(|factor| *factor > 0);
    let factor = factor.map_or_default(|factor| factor.to_string());
    let parts = [
        ("brokers", brokers.join(", ")),
        ("replication factor", factor),
        ("topics", goal.topics.join(", ")),
        ("except topics", goal.excluded_topics.join(", ")),
    ];
    let parts = parts.iter().filter(|(_, value)| !value.is_empty());
    let parts = parts.map(|(name, value)| format!("{name} {value}"));
    parts.collect::<Vec<_>>().join("; ")
}

pub(super) fn quoted(value: Option<&str>) -> String {
    match value {
        None => "the default".to_owned(),
        Some(value) if value.len() <= QUOTED_BYTES_MAX => quote(value),
        Some(value) => format!("{}...", quote(prefix(value, QUOTED_BYTES_MAX))),
    }
}

/// Control characters would reach terminals, and PostgreSQL rejects NUL.
pub(super) fn one_line(text: &str, bytes_max: usize) -> String {
    let kept = prefix(text, bytes_max);
    let mut line = kept.replace(char::is_control, " ");
    if kept.len() < text.len() {
        line.push_str("...");
    }
    line
}

pub(super) fn prefix(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}

#[cfg(test)]
mod tests {
    use xxhash_rust::xxh3::xxh3_64;

    use super::*;

    #[test]
    fn every_character_is_quoted_as_in_the_release() {
        let alone = |character: char| quoted(Some(character.encode_utf8(&mut [0; 4])));
        let all: String = ('\0'..=char::MAX).map(alone).collect();
        assert_eq!(xxh3_64(all.as_bytes()), 15_226_657_276_479_777_720);
    }
}
