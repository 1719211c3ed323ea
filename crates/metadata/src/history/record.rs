//! Stores actions as events, and makes room for them.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::actions::Action;
use super::frozen::{self, EVIDENCE_BYTES_MAX, QUOTED_BYTES_MAX, one_line};
use super::message;
use super::replay;
use crate::image::Image;
use crate::image::history::{HISTORY_BYTES_MAX, History, size};
use crate::rows::changes::Change;
use crate::rows::events::{ConfigChange, Event, EventId, EventKind, EventSubject};
use crate::rows::ids::{BrokerId, FeatureLevel, LogIndex, WallTime};
use crate::rows::names::Principal;

const MESSAGE_BYTES_MAX: usize = 500;
/// If the events of an entry count more, its config changes share an event for each resource.
const SEPARATE_BYTES_MAX: usize = HISTORY_BYTES_MAX / 8;
/// An entry displaces its own events only if they count more than this.
const ROOM_BYTES_MAX: usize = HISTORY_BYTES_MAX / 3;

/// Chooses the event that a full history drops.
type NextToDrop = fn(&History) -> Option<EventId>;

/// Stores the actions of the entry that is being applied, and appends the changes to `rows`.
pub(crate) fn record(
    image: &mut Image,
    time: WallTime,
    actions: &[Action],
    rows: &mut Vec<Change>,
) {
    let level = image.feature_level();
    if level < FeatureLevel::EVENTS || actions.is_empty() {
        return;
    }
    let mut events: Vec<Arc<Event>> = actions.iter().map(|it| event(it, time)).collect();
    if level < FeatureLevel::FAIR_HISTORY {
        return replay::record_at_level_9(image, events, rows);
    }
    let bytes = |events: &[Arc<Event>]| events.iter().map(|event| size(event)).sum::<usize>();
    if bytes(&events) > SEPARATE_BYTES_MAX {
        events = merge_configs(events);
    }
    let room = bytes(&events).min(ROOM_BYTES_MAX);
    trim(
        image,
        HISTORY_BYTES_MAX - room,
        History::oldest_of_flood,
        rows,
    );
    append(image, events, History::oldest_of_flood, rows);
}

/// Stores the events of the entry that is being applied, and trims the history after each one.
pub(super) fn append(
    image: &mut Image,
    events: Vec<Arc<Event>>,
    next_to_drop: NextToDrop,
    rows: &mut Vec<Change>,
) {
    let index = image.index();
    for (position, event) in (0..).zip(events) {
        let event = insert(image, EventId { index, position }, event);
        rows.push(Change::PutEvent(event));
        trim(image, HISTORY_BYTES_MAX, next_to_drop, rows);
    }
}

fn trim(image: &mut Image, bytes_max: usize, next_to_drop: NextToDrop, rows: &mut Vec<Change>) {
    while image.history().bytes() > bytes_max
        && let Some(id) = next_to_drop(image.history())
    {
        image.delete_event(id);
        rows.push(Change::DeleteEvent(id));
    }
}

/// Ends the history of a rebuilt image with the rebuild, and with the quarantines and the backup's
/// jobs that it has dropped. The next entry with an event trims the history.
pub(crate) fn record_rebuild(
    image: &mut Image,
    time: WallTime,
    quarantined: impl IntoIterator<Item = BrokerId>,
    backup: Option<&Image>,
) {
    let action = |kind, subject, message| Action {
        message: Some(message),
        ..Action::new(kind, subject, Principal::controller())
    };
    let (kind, text) = (EventKind::StateRebuilt, message::rebuild(backup.is_some()));
    let mut actions = vec![action(kind, EventSubject::Cluster, text)];
    for id in quarantined {
        let (subject, text) = (EventSubject::broker(id), message::dropped_quarantine(id));
        actions.push(action(EventKind::BrokerReleased, subject, text));
    }
    for job in backup.iter().flat_map(|backup| backup.jobs().unfinished()) {
        let (subject, text) = (EventSubject::Job(job.id), message::dropped_job(job));
        let dropped = actions.push_mut(action(EventKind::JobInterrupted, subject, text));
        dropped.relate_to(job);
    }
    // The last index of the generation comes after every event that a reader may have seen.
    let index = LogIndex(image.index().0 | u64::from(u32::MAX));
    let first = EventId { index, position: 0 };
    let earlier = image.history().range(first..).next_back();
    let first_position = earlier.map_or(0, |event| event.id.position + 1);
    for (position, action) in (first_position..).zip(&actions) {
        insert(image, EventId { index, position }, event(action, time));
    }
}

/// Its ID and ordinal are set when it is inserted.
fn event(action: &Action, time: WallTime) -> Arc<Event> {
    Arc::new(Event {
        id: EventId::default(),
        time,
        kind: action.kind,
        ordinal: 0,
        subject: action.subject.clone(),
        related: action.related.clone(),
        job: action.job,
        actor: action.actor.clone(),
        message: one_line(&message::of(action), MESSAGE_BYTES_MAX),
        evidence: one_line(&action.evidence, EVIDENCE_BYTES_MAX),
        config: action.config.clone(),
        topic: action.topic.clone(),
    })
}

fn insert(image: &mut Image, id: EventId, mut event: Arc<Event>) -> Arc<Event> {
    let previous = image.history().latest(event.kind);
    let numbered = Arc::make_mut(&mut event);
    numbered.id = id;
    numbered.ordinal = previous.map_or(0, |previous| previous.ordinal + 1);
    image.put_event(&event);
    event
}

/// Lists the config changes of each resource in the evidence of as few events as hold them all.
fn merge_configs(events: Vec<Arc<Event>>) -> Vec<Arc<Event>> {
    let mut groups: Vec<Vec<Arc<Event>>> = Vec::new();
    let mut positions = BTreeMap::new();
    for event in events {
        let has_values = event.config.is_some() && event.kind != EventKind::SecretChanged;
        let position = if has_values {
            let key = (event.kind, event.subject.clone());
            *positions.entry(key).or_insert(groups.len())
        } else {
            // A later change must stay after a deletion or creation of its topic.
            for kind in [EventKind::ConfigChanged, EventKind::ThrottleChanged] {
                positions.remove(&(kind, event.subject.clone()));
            }
            groups.len()
        };
        match groups.get_mut(position) {
            Some(group) => group.push(event),
            None => groups.push(vec![event]),
        }
    }
    groups.into_iter().flat_map(merge).collect()
}

fn merge(group: Vec<Arc<Event>>) -> Vec<Arc<Event>> {
    let is_short = |change: &ConfigChange| {
        let mut values = change.old_value.iter().chain(&change.new_value);
        values.all(|value| value.len() <= QUOTED_BYTES_MAX)
    };
    if matches!(&group[..], [only] if only.config.as_ref().is_none_or(is_short)) {
        return group;
    }
    let mut lists: Vec<Vec<String>> = Vec::new();
    let mut room = 0;
    for change in group.iter().filter_map(|event| event.config.as_ref()) {
        let item = frozen::config_change(change);
        let bytes = item.len() + frozen::SEPARATOR.len();
        match lists.last_mut() {
            Some(list) if bytes <= room => list.push(item),
            _ => {
                lists.push(vec![item]);
                room = EVIDENCE_BYTES_MAX;
            }
        }
        room = room.saturating_sub(bytes);
    }
    let merged = |list: &Vec<String>| {
        let first = group.first()?;
        let text = message::configs(&first.subject, list.len());
        Some(Arc::new(Event {
            message: one_line(&text, MESSAGE_BYTES_MAX),
            evidence: one_line(&list.join(frozen::SEPARATOR), EVIDENCE_BYTES_MAX),
            config: None,
            ..Event::clone(first)
        }))
    };
    lists.iter().filter_map(merged).collect()
}
