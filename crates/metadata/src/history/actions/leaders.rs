//! What an entry does to the leaders of partitions: how many a broker's action moves, and which
//! topics go offline or return.

use std::collections::{BTreeMap, BTreeSet};

use super::{Action, Collector, RELATED_MAX};
use crate::history::message;
use crate::rows::changes::Change;
use crate::rows::events::{EventKind, EventSubject};
use crate::rows::ids::{BrokerId, TopicId, WallTime};
use crate::rows::names::Principal;
use crate::rows::partition::PartitionKey;
use crate::rows::scope::Scope;
use crate::rows::topic::Topic;

/// An outage of more topics than this is grouped.
const SEPARATE_TOPICS_MAX: usize = 10;

/// Counts the partitions that a broker stops or starts leading.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LeaderChanges {
    pub moved: usize,
    pub offline: usize,
    pub online: usize,
}

impl Collector<'_> {
    pub(super) fn collect_leaders(&mut self) {
        let mut by_broker = BTreeMap::<BrokerId, LeaderChanges>::new();
        // Whether each partition that goes offline or returns is offline afterwards.
        let mut flipped = BTreeMap::new();
        for row in self.rows {
            let Change::PutPartition(new) = row else {
                continue;
            };
            let Some(old) = self.before.partition(new.topic_id, new.partition_id) else {
                continue;
            };
            // A deletion is no outage, but an undelete can start one.
            if self.topic(new.topic_id).is_some_and(Topic::is_deleted) {
                continue;
            }
            let was_offline = old.leader.is_none() && self.before.is_live(old);
            if was_offline == new.leader.is_none() {
                flipped.remove(&new.key());
            } else {
                flipped.insert(new.key(), new.leader.is_none());
            }
            match (old.leader, new.leader) {
                (Some(from), Some(to)) if from != to => {
                    by_broker.entry(from).or_default().moved += 1;
                }
                (Some(from), None) => by_broker.entry(from).or_default().offline += 1,
                (None, Some(to)) => by_broker.entry(to).or_default().online += 1,
                _ => {}
            }
        }
        for action in &mut self.actions {
            if let EventSubject::Scope(Scope::Broker(Some(id))) = action.subject
                && let Some(changes) = by_broker.remove(&id)
            {
                action.message = Some(message::with_leaders(&message::of(action), changes));
            }
        }
        if self.is_fair() && !flipped.is_empty() {
            self.collect_outages(&flipped);
        }
    }

    /// A topic's outage lasts while any of its partitions is offline.
    fn collect_outages(&mut self, flipped: &BTreeMap<PartitionKey, bool>) {
        let mut counts = BTreeMap::new();
        for (&(topic, _), is_offline) in flipped {
            let (_, after) = counts.entry(topic).or_insert_with(|| {
                let before = self.before.offline_count(topic);
                (before, before)
            });
            *after = if *is_offline { *after + 1 } else { *after - 1 };
        }
        for row in self.rows {
            if let Change::DeleteTopic(id) = row {
                counts.remove(id);
            }
        }
        let (mut offline, mut online) = (Vec::new(), Vec::new());
        for (topic, count) in counts {
            match count {
                (0, after) => offline.extend(self.outage(EventKind::TopicOffline, topic, after)),
                (before, 0) => online.extend(self.outage(EventKind::TopicOnline, topic, before)),
                _ => {}
            }
        }
        let starts = self.outage_starts(&online);
        let now = self.envelope.wall_clock;
        self.add_outages(&offline, |shared, group| {
            message::offline(shared.names.first(), group.len(), shared.partitions)
        });
        self.add_outages(&online, |shared, group| {
            // The clocks of successive controllers may differ.
            let length = |topic: &Action| {
                let start = starts.get(&topic.subject)?;
                u64::try_from(now.0.checked_sub(start.0)?).ok()
            };
            let longest = (group.iter()).try_fold(0, |most, topic| Some(length(topic)?.max(most)));
            message::online(shared.names.first(), group.len(), longest)
        });
    }

    fn outage(&self, kind: EventKind, topic: TopicId, partitions: usize) -> Option<Action> {
        let name = &self.topic(topic)?.name;
        let subject = EventSubject::Topic(name.clone());
        let mut action = Action::new(kind, subject, Principal::controller());
        action.names.push(|| name.to_string());
        action.partitions = partitions;
        Some(action)
    }

    fn add_outages(&mut self, topics: &[Action], describe: impl Fn(&Action, &[Action]) -> String) {
        let is_large = topics.len() > SEPARATE_TOPICS_MAX;
        for group in topics.chunks(if is_large { RELATED_MAX } else { 1 }) {
            let shared = match group {
                [only] => Some(only.clone()),
                _ => Action::shared(group),
            };
            self.actions.extend(shared.map(|shared| Action {
                message: Some(describe(&shared, group)),
                ..shared
            }));
        }
    }

    /// Finds when each of these topics went offline. An event from before a restore or rebuild may
    /// belong to another outage.
    fn outage_starts(&self, topics: &[Action]) -> BTreeMap<EventSubject, WallTime> {
        let mut wanted: BTreeSet<&EventSubject> = topics.iter().map(|it| &it.subject).collect();
        let mut starts = BTreeMap::new();
        let generation = self.before.index().0 >> 32;
        for event in self.before.history().newest_first(EventKind::TopicOffline) {
            if wanted.is_empty() || event.id.index.0 >> 32 != generation {
                break;
            }
            let subjects = event.related.iter().chain([&event.subject]);
            let found = subjects.filter(|subject| wanted.remove(subject));
            starts.extend(found.map(|subject| (subject.clone(), event.time)));
        }
        starts
    }
}
