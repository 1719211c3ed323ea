//! The stored events, and which one to drop when they exceed a fixed size.

use std::ops::RangeBounds;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};

use crate::rows::events::{Event, EventId, EventKind, EventSubject};
use crate::rows::ids::LogIndex;
use crate::rows::names::Principal;

/// The most that all events may count. Each kind's equal share is larger than any two events, so no
/// kind ever loses its latest one.
pub const HISTORY_BYTES_MAX: usize = 12 << 20;
/// What an event counts, apart from the fields that can be long. It covers the message, whose
/// length must not matter because it depends on the release.
const EVENT_BYTES: usize = 1_024;
/// What a related subject counts, apart from a topic's name.
const RELATED_BYTES: usize = 16;
/// An account with less than this of a kind is not flooding it. Without a minimum, accounts that are
/// long gone would keep their few events for ever.
const FLOOD_BYTES_MIN: usize = 64 << 10;

const LAST_ID: EventId = EventId {
    index: LogIndex(u64::MAX),
    position: u32::MAX,
};

/// An account's events of one kind.
type Share = (Principal, EventKind);

/// The stored events. It is cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct History {
    events: OrdMap<EventId, Arc<Event>>,
    by_kind: OrdSet<(EventKind, EventId)>,
    /// What the events of each kind count, in the order of [`EventKind::ALL`].
    bytes: [usize; EventKind::ALL.len()],
    by_share: OrdSet<(Share, EventId)>,
    /// What the events of each share count. None is 0.
    share_bytes: OrdMap<Share, usize>,
}

impl Default for History {
    fn default() -> Self {
        Self {
            events: OrdMap::new(),
            by_kind: OrdSet::new(),
            bytes: [0; EventKind::ALL.len()],
            by_share: OrdSet::new(),
            share_bytes: OrdMap::new(),
        }
    }
}

impl History {
    /// Iterates over the events with these IDs, oldest first.
    pub fn range(
        &self,
        ids: impl RangeBounds<EventId>,
    ) -> impl DoubleEndedIterator<Item = &Arc<Event>> {
        self.events.range(ids).map(|(_, event)| event)
    }

    pub fn oldest(&self, kind: EventKind) -> Option<&Event> {
        self.of_kind(kind, self.by_kind.get_next(&(kind, EventId::default())))
    }

    pub fn latest(&self, kind: EventKind) -> Option<&Event> {
        self.of_kind(kind, self.by_kind.get_prev(&(kind, LAST_ID)))
    }

    pub fn newest_first(&self, kind: EventKind) -> impl Iterator<Item = &Arc<Event>> {
        let keys = (kind, EventId::default())..=(kind, LAST_ID);
        let keys = self.by_kind.range(keys).rev();
        keys.filter_map(|(_, id)| self.events.get(id))
    }

    pub fn bytes(&self) -> usize {
        self.bytes.iter().sum()
    }

    fn of_kind(&self, kind: EventKind, key: Option<&(EventKind, EventId)>) -> Option<&Event> {
        let (_, id) = key.filter(|(found, _)| *found == kind)?;
        self.events.get(id).map(Arc::as_ref)
    }

    /// Returns the event that it replaces.
    pub(crate) fn insert(&mut self, event: Arc<Event>) -> Option<Arc<Event>> {
        let replaced = self.remove(event.id);
        let (share, bytes) = ((event.actor.account(), event.kind), size(&event));
        self.bytes[event.kind as usize] += bytes;
        self.by_kind.insert((event.kind, event.id));
        *self.share_bytes.entry(share.clone()).or_default() += bytes;
        self.by_share.insert((share, event.id));
        self.events.insert(event.id, event);
        replaced
    }

    pub(crate) fn remove(&mut self, id: EventId) -> Option<Arc<Event>> {
        self.events.get(&id)?;
        let event = self.events.remove(&id)?;
        let (share, bytes) = ((event.actor.account(), event.kind), size(&event));
        self.bytes[event.kind as usize] -= bytes;
        self.by_kind.remove(&(event.kind, id));
        match self.share_bytes.get_mut(&share) {
            Some(total) if *total > bytes => *total -= bytes,
            _ => drop(self.share_bytes.remove(&share)),
        }
        self.by_share.remove(&(share, id));
        Some(event)
    }

    /// Returns the event to drop if actors are ignored.
    pub(crate) fn oldest_of_largest_kind(&self) -> Option<EventId> {
        Some(self.oldest(self.largest_kind()?.1)?.id)
    }

    /// Returns the event to drop from a full history. A flood is the account or the kind that takes
    /// the most space. An account loses an event of its largest kind, and a kind one of its largest
    /// account.
    pub(crate) fn oldest_of_flood(&self) -> Option<EventId> {
        let (kind_bytes, kind) = self.largest_kind()?;
        let shares = self.share_bytes.iter();
        let shares: Vec<(usize, &Share)> = shares.map(|(share, bytes)| (*bytes, share)).collect();
        let accounts = shares.chunk_by(|(_, one), (_, other)| one.0 == other.0);
        let total = |shares: &[(usize, &Share)]| shares.iter().map(|it| it.0).sum::<usize>();
        let of_account = accounts
            .max_by_key(|shares| total(shares))
            .filter(|shares| total(shares) >= kind_bytes)
            .and_then(|shares| shares.iter().max());
        let of_kind = shares
            .iter()
            .filter(|(bytes, share)| share.1 == kind && *bytes >= FLOOD_BYTES_MIN)
            .max();
        let mut floods = of_account.into_iter().chain(of_kind);
        let found = floods.find_map(|(_, share)| self.oldest_to_spare(share));
        found.or_else(|| self.oldest_of_largest_kind())
    }

    /// The latest event of a kind must stay, because the next one continues its ordinal.
    fn oldest_to_spare(&self, share: &Share) -> Option<EventId> {
        let first = (share.clone(), EventId::default());
        let (_, id) = self.by_share.get_next(&first)?;
        (self.latest(share.1)?.id != *id).then_some(*id)
    }

    fn largest_kind(&self) -> Option<(usize, EventKind)> {
        let kinds = EventKind::ALL.iter().copied();
        self.bytes.iter().copied().zip(kinds).max()
    }
}

/// Returns what an event counts towards [`HISTORY_BYTES_MAX`].
pub(crate) fn size(event: &Event) -> usize {
    let config = event.config.iter().map(|config| {
        let values = config.old_value.iter().chain(&config.new_value);
        config.name.len() + values.map(String::len).sum::<usize>()
    });
    let related = event.related.iter().map(|subject| match subject {
        EventSubject::Topic(name) => RELATED_BYTES + name.as_str().len(),
        _ => RELATED_BYTES,
    });
    let settings = event.topic.iter().flat_map(|topic| topic.configs.iter());
    let settings = settings.map(|(name, value)| RELATED_BYTES + name.len() + value.len());
    let lists: usize = config.chain(related).chain(settings).sum();
    EVENT_BYTES + event.actor.as_str().len() + event.evidence.len() + lists
}
