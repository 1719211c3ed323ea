//! Keeps the entries of a job's moves in the topics' lists, which other tools write too.
//!
//! Only new replicas are listed, as followers. A listed leader would count what it sends to the ISR
//! against its rate, and would then starve every replica that is out of sync, new or not.
//!
//! Each write is conditional on the lists that it was decided for.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    LISTS, Pairs, SIDES, STEP_MAX, Side, Throttles, can_limit, format_list, involved, is_copy,
    is_moving, lists_of, new_replicas, parse_list, rates_of, set_lists, set_rate,
};
use crate::commands::proposals::undo::edit;
use crate::commands::{
    AlterConfigs, Comparison, ConfigResource, Operation, Relation, Subject, Transaction, replay,
};
use crate::image::Image;
use crate::rows::ids::{BrokerId, TopicId};
use crate::rows::moves::Move;
use crate::rows::partition::PartitionKey;
use crate::rows::topic::TopicRef;

/// Returns what must share a transaction with the start of the moves, to throttle them at the shared
/// rate, or at `rate` if there is none. It does not rely on what is set now, because a client may
/// delete that first.
pub fn start(image: &Image, rate: u64, moves: &[Move]) -> Transaction {
    let needed = new_replicas(image, moves);
    let mut write = Write::new(image);
    // No condition can test a rate, but `apply` spares that of a user.
    write.set_rates(involved(&needed), rate);
    for (topic, entries) in &needed {
        if !write.replace(*topic, &partitions(entries), entries) {
            write.require_lists(*topic);
        }
    }
    write.transaction
}

/// Returns the next step in throttling moves that are in progress.
pub fn cover<'a>(
    image: &Image,
    rate: u64,
    moves: impl IntoIterator<Item = &'a Move>,
) -> Transaction {
    let needed = limitable(image, moves);
    let mut write = Write::new(image);
    let brokers = involved(&needed).into_iter();
    write.set_rates(
        brokers.filter(|id| lacks_rate(image, *id)).take(STEP_MAX),
        rate,
    );
    for (topic, entries) in &needed {
        if write.has_room() {
            write.replace(*topic, &partitions(entries), entries);
        }
    }
    write.transaction
}

/// Whether [`cover`] has nothing to add.
pub fn is_covered<'a>(image: &Image, moves: impl IntoIterator<Item = &'a Move>) -> bool {
    let needed = limitable(image, moves);
    let is_listed = |(topic, entries): (&TopicId, &Pairs)| {
        parse_list(Side::Follower.list(image, *topic)).is_none_or(|it| entries.is_subset(&it))
    };
    needed.iter().all(is_listed) && !involved(&needed).iter().any(|id| lacks_rate(image, *id))
}

/// Removes the entries of a throttled job's moves that have ended. If another client has redirected
/// one, the entries that its copy needs stay.
pub fn settle(image: &Image, moves: &[PartitionKey]) -> Transaction {
    let mut ended = BTreeMap::<TopicId, BTreeSet<u32>>::new();
    for (topic, number) in moves {
        let numbers = ended.entry(*topic).or_default();
        numbers.extend((!is_moving(image, *topic, number.0)).then_some(number.0));
    }
    let mut write = Write::new(image);
    for (topic, numbers) in &ended {
        write.replace(*topic, numbers, &Pairs::new());
    }
    write.transaction
}

/// Lets the moves of a job without a throttle copy at full speed, unless a user has listed them.
pub fn lift<'a>(image: &Image, moves: impl IntoIterator<Item = &'a Move>) -> Transaction {
    remove(image, moves, |topic| lists_of(image, topic).is_some())
}

/// Removes the entries that [`lift`] would take for a user's, as their job gives up its throttle.
pub fn withdraw<'a>(image: &Image, moves: impl IntoIterator<Item = &'a Move>) -> Transaction {
    remove(image, moves, |topic| lists_of(image, topic).is_none())
}

fn remove<'a>(
    image: &Image,
    moves: impl IntoIterator<Item = &'a Move>,
    selects: impl Fn(TopicId) -> bool,
) -> Transaction {
    let mut write = Write::new(image);
    for (topic, entries) in new_replicas(image, moves) {
        if write.has_room() && selects(topic) {
            write.replace(topic, &partitions(&entries), &Pairs::new());
        }
    }
    write.transaction
}

/// Returns the copies in progress, except those whose only limit may be a user's on their leader.
fn limitable<'a>(
    image: &Image,
    moves: impl IntoIterator<Item = &'a Move>,
) -> BTreeMap<TopicId, Pairs> {
    let is_limitable = |it: &&Move| it.added().all(|id| can_limit(image, id));
    let mut copies = new_replicas(image, moves.into_iter().filter(is_limitable));
    // A move that is being reverted has lost some of its new replicas.
    for (topic, entries) in &mut copies {
        entries.retain(|pair| is_copy(image, *topic, *pair));
    }
    copies
}

fn lacks_rate(image: &Image, id: BrokerId) -> bool {
    rates_of(image, id).is_some_and(|rates| rates.contains(&None))
}

fn partitions(entries: &Pairs) -> BTreeSet<u32> {
    entries.iter().map(|pair| pair.0).collect()
}

struct Write<'a> {
    own: Throttles<'a>,
    transaction: Transaction,
}

impl<'a> Write<'a> {
    fn new(image: &'a Image) -> Self {
        Self {
            own: Throttles::of(image),
            transaction: Transaction::default(),
        }
    }

    fn has_room(&self) -> bool {
        self.transaction.then.len() < STEP_MAX
    }

    fn set_rates(&mut self, brokers: impl IntoIterator<Item = BrokerId>, rate: u64) {
        let rate = self.own.rate().or(Some(rate));
        for id in brokers {
            self.transaction.then.push(set_rate(id, rate));
        }
    }

    /// Replaces all entries of some partitions with `entries`, and returns whether a list changes.
    fn replace(&mut self, topic: TopicId, numbers: &BTreeSet<u32>, entries: &Pairs) -> bool {
        let image = self.own.image;
        let own_lists = lists_of(image, topic);
        let is_own = own_lists.is_some();
        // `None` is the wildcard, which needs no entries.
        let parse = || SIDES.map(|side| parse_list(side.list(image, topic)));
        let before = own_lists.map_or_else(parse, |lists| lists.map(Some));
        let mut after = before.clone();
        for list in after.iter_mut().flatten() {
            list.retain(|pair| !numbers.contains(&pair.0) && pair.0 != replay::MARKER);
        }
        if let [leaders, Some(followers)] = &mut after {
            // Other tools list leaders too, and do so before they start a move. An idle entry
            // without any is therefore an old one of ours, which a client has written back.
            let others = leaders.as_ref().map_or_default(partitions);
            followers.retain(|pair| others.contains(&pair.0) || is_copy(image, topic, *pair));
            followers.extend(entries);
        }
        if after == before {
            return false;
        }
        self.require_lists(topic);
        self.transaction.then.push(if is_own {
            set_lists(topic, &after.map(Option::unwrap_or_default))
        } else {
            set_user_lists(topic, after)
        });
        true
    }

    fn require_lists(&mut self, topic: TopicId) {
        for (side, name) in SIDES.into_iter().zip(LISTS) {
            self.transaction.compare.push(Comparison {
                subject: Subject::Setting(TopicRef::Id(topic), name.to_owned()),
                relation: Relation::Equal,
                value: side.list(self.own.image, topic).to_owned(),
            });
        }
    }
}

/// Writes no record, so that the user's entries are never cleaned up.
fn set_user_lists(topic: TopicId, lists: [Option<Pairs>; 2]) -> Operation {
    let edits = LISTS.into_iter().zip(lists).filter_map(|(name, list)| {
        let text = format_list(&list?);
        Some(edit(name, (!text.is_empty()).then_some(text)))
    });
    Operation::AlterConfigs(AlterConfigs {
        resource: ConfigResource::Topic(TopicRef::Id(topic)),
        edits: edits.collect(),
    })
}
