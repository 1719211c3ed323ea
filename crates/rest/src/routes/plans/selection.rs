//! Resolves the topics of a plan request. The result agrees with `PlanSpec::selects`, but names are
//! looked up instead of compared, IDs work too, and an entry that matches nothing is an error.

use std::collections::BTreeSet;

use dmq_api::rest::planning::{PlanSpec, matches};
use dmq_api::status::Code;
use dmq_metadata::{Image, TopicId};

use crate::error::ApiError;
use crate::routes::topics::topic_ref;

/// Each pattern can take a scan of all topics.
const PATTERNS_MAX: usize = 100;
const PATTERN_LENGTH_MAX: usize = 255;

const SYNTAX: &str = "in a pattern, * matches any text, and regular expressions are not supported";

pub(super) struct Selection {
    /// `None` for all topics.
    included: Option<BTreeSet<TopicId>>,
    excluded: BTreeSet<TopicId>,
}

impl Selection {
    pub(super) fn contains(&self, topic: TopicId) -> bool {
        let is_included = self.included.as_ref().is_none_or(|it| it.contains(&topic));
        is_included && !self.excluded.contains(&topic)
    }
}

pub(super) fn select(image: &Image, request: &PlanSpec) -> Result<Selection, ApiError> {
    let included = request.topics.as_ref();
    let included = (included.map(|entries| resolve(image, "topics", entries))).transpose()?;
    let entries = request.excluded_topics.as_deref().unwrap_or_default();
    let excluded = resolve(image, "excludedTopics", entries)?;
    if included.as_ref().is_some_and(|it| it.is_subset(&excluded)) {
        let rule = "this excludes every selected topic";
        return Err(ApiError::invalid("excludedTopics", entries.join(","), rule));
    }
    Ok(Selection { included, excluded })
}

fn resolve(image: &Image, field: &str, entries: &[String]) -> Result<BTreeSet<TopicId>, ApiError> {
    let patterns = entries.iter().filter(|entry| entry.contains('*')).count();
    if patterns > PATTERNS_MAX {
        let rule = format!("list at most {PATTERNS_MAX} patterns");
        return Err(ApiError::invalid(field, patterns, &rule));
    }
    let mut ids = Vec::new();
    for entry in entries {
        let unknown =
            |rule: &str| ApiError::of_field(Code::UnknownTopicOrPartition, field, entry, rule);
        let Some((prefix, _)) = entry.split_once('*') else {
            let name =
                topic_ref(entry).map_err(|_| unknown(&format!("no such topic; {SYNTAX}")))?;
            let topic = image.topic(&name).ok_or_else(|| unknown("no such topic"))?;
            ids.push(topic.id);
            continue;
        };
        if entry.len() > PATTERN_LENGTH_MAX {
            let rule = format!("a pattern can have at most {PATTERN_LENGTH_MAX} characters");
            return Err(ApiError::invalid(field, entry, &rule));
        }
        let found = ids.len();
        let topics = image.topics_with_prefix(prefix, None);
        let topics = topics.filter(|topic| matches(entry, topic.name.as_str()));
        ids.extend(topics.map(|topic| topic.id));
        if ids.len() == found {
            return Err(unknown(&format!("no topic matches; {SYNTAX}")));
        }
        // Overlapping patterns must not multiply the memory.
        ids.sort();
        ids.dedup();
    }
    Ok(ids.into_iter().collect())
}
