//! Decides which replication throttle configs to set and remove.
//!
//! A value is ours if it has an [`Undo`] record or a mark. Any other is a user's, and never changes.
//! A broker has one rate for all its throttled replicas, so all jobs share one rate.

mod choice;

use std::collections::{BTreeMap, BTreeSet};

pub use self::choice::{Choice, Resolved, resolve};
use crate::command::Operation;
use crate::ids::{BrokerId, PartitionId, TopicId};
use crate::image::Image;
use crate::moves::{JobState, Jobs, Move, MoveJob};
use crate::scope::Scope;
use crate::topic::Topic;
use crate::undo::{Undo, edit, has_records, legacy};

/// A topic's configs for the replicas that are throttled as leaders and as followers.
pub const LISTS: [&str; 2] = [
    "leader.replication.throttled.replicas",
    "follower.replication.throttled.replicas",
];
/// A broker's configs for the two rates.
pub const RATES: [&str; 2] = [
    "leader.replication.throttled.rate",
    "follower.replication.throttled.rate",
];
/// The most operations in one step of a clean-up or conversion.
const STEP_MAX: usize = 250;

/// Pairs of a partition and a broker.
pub(crate) type Pairs = BTreeSet<(u32, u32)>;
pub(crate) type ListsByTopic = BTreeMap<TopicId, [Pairs; 2]>;

/// Returns the shared rate, if one is in effect.
pub fn rate(image: &Image) -> Option<u64> {
    Throttles::of(image).rate()
}

/// Throttles the moves at the shared rate, or at `rate` if there is none.
pub fn cover<'a>(
    image: &Image,
    rate: u64,
    moves: impl IntoIterator<Item = &'a Move>,
) -> Vec<Operation> {
    let (own, needed) = (Throttles::of(image), needed_lists(image, moves));
    let rate = own.rate().unwrap_or(rate);
    let mut brokers = involved(&needed);
    brokers.retain(|id| rates_of(image, *id).is_some_and(|rates| rates.contains(&None)));
    let set_rate = |id| own.set_rate(id, Some(rate));
    let mut operations: Vec<Operation> = brokers.into_iter().map(set_rate).collect();
    for (id, needs) in needed {
        if let Some(lists) = lists_of(image, id)
            && !(needs.iter().zip(&lists)).all(|(needs, list)| needs.is_subset(list))
        {
            let kept = in_use(image, id, &lists);
            operations.push(own.set_lists(id, &[0, 1].map(|side| &kept[side] | &needs[side])));
        }
    }
    operations
}

/// Replaces the shared rate, if one is in effect.
pub fn replace_rate(image: &Image, rate: u64) -> Vec<Operation> {
    let own = Throttles::of(image);
    let others = own.rates.iter().filter(|(_, it)| it[0] != Some(rate));
    others
        .map(|(id, _)| own.set_rate(*id, Some(rate)))
        .collect()
}

/// Lets the moves copy at full speed.
pub fn lift<'a>(image: &Image, moves: impl IntoIterator<Item = &'a Move>) -> Vec<Operation> {
    let own = Throttles::of(image);
    let lifted = needed_lists(image, moves).into_iter();
    let lifted = lifted.filter_map(|(id, [leaders, _])| {
        let partitions: BTreeSet<u32> = leaders.iter().map(|pair| pair.0).collect();
        let lists = lists_of(image, id)?;
        let kept = filtered(&lists, |partition| !partitions.contains(&partition));
        (kept != lists).then(|| own.set_lists(id, &kept))
    });
    lifted.collect()
}

/// Returns the next step in removing what no copy needs. If the rate of a job that is `ending`
/// would remain, it gives way to the lowest rate of the other jobs.
pub fn release(image: &Image, jobs: &Jobs, ending: Option<&MoveJob>) -> Vec<Operation> {
    let own = Throttles::of(image);
    let others = || (jobs.unfinished()).filter(|job| ending.is_none_or(|it| it.id != job.id));
    let operations = own.prune(&own_lists(image), others().any(holds_rate), true);
    // Two jobs that end together would otherwise hand the rate back and forth.
    let remaining = others().filter(|job| job.running().len() + job.pending_count() > 0);
    if operations.is_empty()
        && ending.is_some_and(|job| job.spec.throttle == own.rate())
        && let Some(rate) = remaining.filter_map(|job| job.spec.throttle).min()
    {
        return replace_rate(image, rate);
    }
    operations
}

/// Records marked values, and removes recorded ones that no copy needs. It scans no topics, so it
/// can run often.
pub(crate) fn due(image: &Image, jobs: &Jobs) -> Vec<Operation> {
    if !has_records(image) {
        return Vec::new();
    }
    let own = Throttles::of(image);
    if !own.has_marks {
        let lists = lists_among(image, recorded_topics(image));
        return own.prune(&lists, jobs.unfinished().any(holds_rate), false);
    }
    let mut topics: BTreeSet<_> = image.moving_partitions().map(|it| it.topic_id).collect();
    topics.retain(|id| image.topic_by_id(*id).is_some_and(|it| has_lists(it)));
    (topics.into_iter().map(Undo::ThrottledReplicas))
        .chain(own.rates.keys().copied().map(Undo::ThrottledRate))
        .filter(|undo| undo.stored(image).is_none() && !is_foreign(image, *undo))
        .map(|undo| undo.write(image, Vec::new(), true))
        .take(STEP_MAX)
        .collect()
}

/// Names the topics and brokers that have a throttle which is not ours.
pub fn foreign(image: &Image) -> Vec<String> {
    foreign_among(image, throttled_topics(image), throttled_brokers(image))
}

/// Like [`foreign`], for the topics and brokers that the moves need to be throttled.
pub fn conflicts<'a>(image: &Image, moves: impl IntoIterator<Item = &'a Move>) -> Vec<String> {
    let needed = needed_lists(image, moves);
    foreign_among(image, needed.keys().copied(), involved(&needed))
}

fn foreign_among(
    image: &Image,
    topics: impl Iterator<Item = TopicId>,
    mut brokers: BTreeSet<BrokerId>,
) -> Vec<String> {
    let topics = topics.filter(|id| lists_of(image, *id).is_none());
    let topics = topics.filter_map(|id| Some(format!("topic {}", image.topic_by_id(id)?.name)));
    brokers.retain(|id| rates_of(image, *id).is_none());
    let brokers = brokers.iter().map(|id| format!("broker {id}"));
    topics.chain(brokers).collect()
}

/// Whether the record is for a throttle that a user has set.
pub(crate) fn is_foreign(image: &Image, undo: Undo) -> bool {
    match undo {
        Undo::ThrottledReplicas(id) => lists_of(image, id).is_none(),
        Undo::ThrottledRate(id) => rates_of(image, id).is_none(),
        Undo::MinIsr(_) | Undo::UnverifiedMinIsr(_) => false,
    }
}

/// A running job keeps the rate in effect between its waves.
fn holds_rate(job: &MoveJob) -> bool {
    job.state == JobState::Running && !job.is_stale && job.spec.throttle.is_some()
}

/// Our rates, and the form in which values are written.
struct Throttles<'a> {
    image: &'a Image,
    rates: BTreeMap<BrokerId, [Option<u64>; 2]>,
    /// A throttle that has marks keeps them, because `dmqctl` 0.3.0 may be using it.
    has_marks: bool,
}

impl<'a> Throttles<'a> {
    fn of(image: &'a Image) -> Self {
        let brokers = throttled_brokers(image).into_iter();
        let rates = brokers.filter_map(|id| Some((id, rates_of(image, id)?)));
        let rates: BTreeMap<_, _> = rates.collect();
        Self {
            image,
            has_marks: !has_records(image) || rates.values().copied().any(legacy::is_marked),
            rates,
        }
    }

    fn rate(&self) -> Option<u64> {
        self.rates.values().filter_map(|rates| rates[0]).min()
    }

    /// Unless it `shortens` them, lists are not rewritten for every move that completes.
    fn prune(&self, all: &ListsByTopic, mut keeps_rate: bool, shortens: bool) -> Vec<Operation> {
        let mut operations = Vec::new();
        for (id, lists) in all {
            let kept = in_use(self.image, *id, lists);
            let is_unused = kept.iter().all(Pairs::is_empty);
            keeps_rate |= !is_unused;
            if is_unused || (shortens && kept != *lists) {
                operations.push(self.set_lists(*id, &kept));
            }
        }
        if !keeps_rate {
            operations.extend(self.rates.keys().map(|id| self.set_rate(*id, None)));
        }
        operations.truncate(STEP_MAX);
        operations
    }

    fn set_rate(&self, id: BrokerId, rate: Option<u64>) -> Operation {
        let follower = rate.map(|rate| rate.saturating_add(self.has_marks.into()));
        let edits = vec![edit(RATES[0], rate), edit(RATES[1], follower)];
        Undo::ThrottledRate(id).write(self.image, edits, rate.is_some())
    }

    fn set_lists(&self, id: TopicId, lists: &[Pairs; 2]) -> Operation {
        let is_kept = !lists.iter().all(Pairs::is_empty);
        let edits = (LISTS.iter().zip(lists))
            .map(|(name, list)| edit(name, is_kept.then(|| format_list(list, self.has_marks))));
        Undo::ThrottledReplicas(id).write(self.image, edits.collect(), is_kept)
    }
}

/// As in Kafka, every existing replica is throttled as a leader, and every new one as a follower.
fn needed_lists<'a>(image: &Image, moves: impl IntoIterator<Item = &'a Move>) -> ListsByTopic {
    let mut needed = ListsByTopic::new();
    for step in moves {
        let (topic, number) = step.partition;
        let Some(sources) = image.partition(topic, number).map(|row| row.original()) else {
            continue;
        };
        for added in step.to.iter().filter(|id| !sources.contains(id)) {
            let [leaders, followers] = needed.entry(topic).or_default();
            leaders.extend(sources.iter().map(|id| (number.0, id.0)));
            followers.insert((number.0, added.0));
        }
    }
    needed
}

fn involved(lists: &ListsByTopic) -> BTreeSet<BrokerId> {
    let pairs = lists.values().flatten().flatten();
    pairs.map(|pair| BrokerId(pair.1)).collect()
}

/// Returns the entries of the partitions that any job or client is moving.
fn in_use(image: &Image, topic: TopicId, lists: &[Pairs; 2]) -> [Pairs; 2] {
    filtered(lists, |number| is_moving(image, topic, number))
}

fn is_moving(image: &Image, topic: TopicId, number: u32) -> bool {
    let partition = image.partition(topic, PartitionId(number));
    partition.is_some_and(|row| row.reassignment.is_some())
}

pub(crate) fn lists_only_moves(image: &Image, topic: TopicId, list: &str) -> bool {
    parse_list(list).is_some_and(|pairs| pairs.iter().all(|it| is_moving(image, topic, it.0)))
}

fn filtered(lists: &[Pairs; 2], keeps: impl Fn(u32) -> bool) -> [Pairs; 2] {
    (lists.each_ref()).map(|list| list.iter().copied().filter(|it| keeps(it.0)).collect())
}

/// Whether any replica of the topic is listed as throttled.
pub fn has_lists(topic: &Topic) -> bool {
    let mut lists = LISTS.iter().filter_map(|name| topic.configs.own(name));
    lists.any(|list| !list.is_empty())
}

fn throttled_topics(image: &Image) -> impl Iterator<Item = TopicId> {
    image.topics().filter(|it| has_lists(it)).map(|it| it.id)
}

fn recorded_topics(image: &Image) -> impl Iterator<Item = TopicId> {
    Undo::all(image).filter_map(|undo| match undo {
        Undo::ThrottledReplicas(id) => Some(id),
        _ => None,
    })
}

/// Returns the brokers that have a rate, or a record of one.
fn throttled_brokers(image: &Image) -> BTreeSet<BrokerId> {
    let set = image.broker_configs().filter_map(|row| match row.scope {
        Scope::Broker(id) if RATES.contains(&row.name.as_str()) => id,
        _ => None,
    });
    let recorded = Undo::all(image).filter_map(|undo| match undo {
        Undo::ThrottledRate(id) => Some(id),
        _ => None,
    });
    set.chain(recorded).collect()
}

pub(crate) fn own_lists(image: &Image) -> ListsByTopic {
    lists_among(image, throttled_topics(image).chain(recorded_topics(image)))
}

fn lists_among(image: &Image, topics: impl Iterator<Item = TopicId>) -> ListsByTopic {
    let lists = topics.filter_map(|id| Some((id, lists_of(image, id)?)));
    lists.collect()
}

/// Returns the topic's lists, or `None` if they are a user's.
fn lists_of(image: &Image, id: TopicId) -> Option<[Pairs; 2]> {
    let [leaders, followers] = LISTS.map(|name| {
        let list = image.topic_by_id(id).and_then(|it| it.configs.own(name));
        let list = list.unwrap_or_default();
        let mut pairs = parse_list(list)?;
        pairs.retain(|it| it.0 != legacy::MARKER);
        let is_recorded = || Undo::ThrottledReplicas(id).stored(image).is_some();
        (list.is_empty() || is_recorded() || format_list(&pairs, true) == list).then_some(pairs)
    });
    Some([leaders?, followers?])
}

fn parse_list(list: &str) -> Option<Pairs> {
    let pair = |item: &str| {
        let (partition, broker) = item.split_once(':')?;
        Some((partition.parse::<u32>().ok()?, broker.parse::<u32>().ok()?))
    };
    list.split_terminator(',').map(pair).collect()
}

fn format_list(pairs: &Pairs, is_marked: bool) -> String {
    let mark = is_marked.then(|| legacy::mark(pairs));
    let all = pairs.iter().chain(&mark);
    let all: Vec<String> = all.map(|(number, id)| format!("{number}:{id}")).collect();
    all.join(",")
}

/// Returns the broker's rates, or `None` if they are a user's.
fn rates_of(image: &Image, id: BrokerId) -> Option<[Option<u64>; 2]> {
    let scope = Scope::Broker(Some(id));
    let rates = RATES.map(|name| image.property(&scope, name)?.parse::<u64>().ok());
    let is_recorded = Undo::ThrottledRate(id).stored(image).is_some();
    (rates == [None, None] || is_recorded || legacy::is_marked(rates)).then_some(rates)
}
