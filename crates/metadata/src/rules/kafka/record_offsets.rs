//! Counts the Kafka records of an entry, and assigns their offsets.

use std::sync::Arc;

use imbl::OrdMap;

use super::configs::sent_configs;
use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::ids::{TopicId, WallTime};
use crate::rows::kafka::record_offsets::{Span, TopicEdit, has_records, is_transaction};
use crate::rows::topic::Topic;

/// The records that begin and end a transaction.
const TRANSACTION_MARKERS: usize = 2;

/// What the records of an entry depend on, from before the entry.
pub(crate) struct Before {
    topics: OrdMap<TopicId, Arc<Topic>>,
    has_tiered_storage: bool,
    has_placeholder: bool,
}

impl Before {
    /// Returns `None` unless the cluster serves Kafka.
    pub(crate) fn of(image: &Image) -> Option<Self> {
        image.serves_kafka().then(|| Self {
            topics: image.topic_rows().clone(),
            has_tiered_storage: image.has_tiered_storage(),
            has_placeholder: image.has_placeholder_broker(),
        })
    }
}

impl Span {
    /// Returns the span of an entry, or `None` if it has no records. `image` already has its rows.
    pub(crate) fn of(
        before: Before,
        image: &Image,
        timestamp: WallTime,
        rows: &[Change],
        repeated: Vec<Change>,
        is_noop: bool,
    ) -> Option<Self> {
        let (start, mut topics) = (image.kafka_offset(), before.topics);
        let tiered = (before.has_tiered_storage, image.has_tiered_storage());
        let placeholder = Some(image.has_placeholder_broker());
        let placeholder = placeholder.filter(|exists| *exists != before.has_placeholder);
        let mut records =
            usize::from(is_noop) + usize::from(placeholder.is_some()) + repeated.len();
        let mut edits = Vec::new();
        for row in rows {
            records += match row {
                Change::PutTopic(new) => {
                    let old = topics.insert(new.id, Arc::clone(new));
                    let edit = TopicEdit::between(old.as_deref(), new, tiered);
                    let count = usize::from(edit.is_new) + edit.configs.len();
                    edits.push(edit);
                    count
                }
                Change::DeleteTopic(id) => {
                    topics.remove(id);
                    1
                }
                other => usize::from(has_records(other)),
            };
        }
        if is_transaction(records, &repeated) {
            records += TRANSACTION_MARKERS;
        }
        (records > 0).then_some(Self {
            offsets: start..start.saturating_add(records as u64),
            timestamp,
            topics: edits,
            repeated,
            placeholder,
        })
    }
}

impl TopicEdit {
    fn between(old: Option<&Topic>, new: &Topic, tiered: (bool, bool)) -> Self {
        let before = old.map(|old| sent_configs(old, tiered.0));
        let (before, after) = (before.unwrap_or_default(), sent_configs(new, tiered.1));
        let removed = before
            .iter()
            .filter(|(name, _)| after.iter().all(|(kept, _)| kept != name))
            .map(|(name, _)| ((*name).to_owned(), None));
        let set = after
            .iter()
            .filter(|config| !before.contains(config))
            .map(|(name, value)| ((*name).to_owned(), Some(value.clone())));
        let mut configs: Vec<_> = removed.chain(set).collect();
        configs.sort();
        Self {
            is_new: old.is_none(),
            configs,
        }
    }
}
