//! Decides which replication throttle configs to set and remove.
//!
//! A value is ours if it has an [`Undo`] record or a mark. Any other is a user's. A user's rate never
//! changes, and in a user's lists a job edits only the `entries` that look like its own.
//! A broker has one rate for all its throttled replicas, so all jobs share one rate.

mod choice;
mod entries;
mod limits;

use std::collections::{BTreeMap, BTreeSet};

pub use self::choice::{Choice, Resolved, resolve};
pub use self::entries::{cover, is_covered, lift, settle, start, withdraw};
pub use self::limits::Limits;
use super::undo::edit;
use crate::commands::{Operation, replay};
use crate::image::Image;
use crate::rows::ids::{BrokerId, PartitionId, TopicId};
use crate::rows::moves::{JobState, Move, MoveJob};
use crate::rows::partition::PartitionKey;
use crate::rows::scope::Scope;
use crate::rows::topic::Topic;
use crate::rows::undo::Undo;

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
/// The most operations in one step of a repair, clean-up or conversion.
pub const STEP_MAX: usize = 250;

const SIDES: [Side; 2] = [Side::Leader, Side::Follower];
/// Kafka's default rate.
const NO_LIMIT: u64 = i64::MAX.unsigned_abs();

/// Pairs of a partition and a broker.
pub(crate) type Pairs = BTreeSet<(u32, u32)>;
type ListsByTopic = BTreeMap<TopicId, [Pairs; 2]>;

/// Returns the shared rate, if one is in effect.
pub fn rate(image: &Image) -> Option<u64> {
    Throttles::of(image).rate()
}

/// Returns the highest rate at which a broker receives the job's copies, or `None` for full speed.
pub fn rate_of_job(image: &Image, job: &MoveJob) -> Option<u64> {
    let shared = job.spec.throttle.map(|own| rate(image).unwrap_or(own))?;
    let brokers = involved(&new_replicas(image, job.running()));
    let rates = brokers.into_iter().map(|id| match rates_of(image, id) {
        Some(_) => shared,
        None => Side::Follower.rate(image, id).unwrap_or(NO_LIMIT),
    });
    rates.max().or(Some(shared)).filter(|it| *it != NO_LIMIT)
}

/// Whether a copy to the broker can be throttled. A user's rates may leave followers unlimited.
pub fn can_limit(image: &Image, id: BrokerId) -> bool {
    rates_of(image, id).is_some() || Side::Follower.rate(image, id).is_some()
}

/// The end of a fetch at which a throttle applies, in the order of [`LISTS`] and [`RATES`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Side {
    Leader,
    Follower,
}

impl Side {
    pub const fn rate_config(self) -> &'static str {
        RATES[self as usize]
    }

    /// Returns the broker's limit, whether a job or a user has set it.
    pub fn rate(self, image: &Image, id: BrokerId) -> Option<u64> {
        let value = |id| image.property(&Scope::Broker(id), self.rate_config());
        let rate = value(Some(id)).or_else(|| value(None))?;
        rate.parse().ok().filter(|it| *it != NO_LIMIT)
    }

    /// Whether that limit applies to the broker's replica of the partition.
    pub fn lists(self, image: &Image, (topic, number): PartitionKey, id: BrokerId) -> bool {
        let entry = format!("{number}:{id}");
        let mut entries = self.list(image, topic).split(',');
        entries.any(|it| it == "*" || it == entry)
    }

    fn list(self, image: &Image, id: TopicId) -> &str {
        let topic = image.topic_by_id(id);
        let list = topic.and_then(|it| it.configs.own(LISTS[self as usize]));
        list.unwrap_or_default()
    }
}

/// Replaces the shared rate, if one is in effect.
pub fn replace_rate(image: &Image, rate: u64) -> Vec<Operation> {
    let own = Throttles::of(image);
    let others = own.rates.iter().filter(|(_, it)| it[0] != Some(rate));
    others.map(|(id, _)| set_rate(*id, Some(rate))).collect()
}

/// Returns the next step in removing what no copy needs. If the rate of a job that is `ending`
/// would remain, it gives way to the lowest rate of the other jobs.
pub fn release(image: &Image, ending: Option<&MoveJob>) -> Vec<Operation> {
    let (own, jobs) = (Throttles::of(image), image.jobs());
    let others = || (jobs.unfinished()).filter(|job| ending.is_none_or(|it| it.id != job.id));
    let operations = own.prune(&own_lists(image), others().any(holds_rate));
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

/// Removes the recorded values that no copy needs. It scans no topics, so it can run often.
pub(crate) fn due(image: &Image) -> Vec<Operation> {
    let lists = lists_among(image, recorded_topics(image));
    Throttles::of(image).prune(&lists, image.jobs().unfinished().any(holds_rate))
}

/// Returns the next step in replacing the marks of an older release with records.
pub(crate) fn convert_marks(image: &Image) -> Vec<Operation> {
    let is_marked = |id: TopicId| {
        let lists = SIDES
            .iter()
            .filter_map(|side| parse_list(side.list(image, id)));
        lists.flatten().any(|pair| pair.0 == replay::MARKER)
    };
    let lists = own_lists(image)
        .into_iter()
        .filter(|(id, _)| is_marked(*id));
    let rates = Throttles::of(image).rates.into_iter();
    let rates = rates.filter(|(_, rates)| replay::is_marked(*rates));
    lists
        .map(|(id, lists)| set_lists(id, &lists))
        .chain(rates.map(|(id, [leader, _])| set_rate(id, leader)))
        .take(STEP_MAX)
        .collect()
}

/// Names the topics and brokers that have a throttle which is not ours.
pub fn foreign(image: &Image) -> Vec<String> {
    foreign_among(image, throttled_topics(image), throttled_brokers(image))
}

/// Names the brokers that receive the moves at a user's rate.
pub fn conflicts<'a>(image: &Image, moves: impl IntoIterator<Item = &'a Move>) -> Vec<String> {
    let brokers = involved(&new_replicas(image, moves));
    foreign_among(image, std::iter::empty(), brokers)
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

/// A running job keeps the rate in effect between its waves, and any other until its copies end.
fn holds_rate(job: &MoveJob) -> bool {
    let needs_it = job.state == JobState::Running || job.running().len() > 0;
    needs_it && !job.is_stale && job.spec.throttle.is_some()
}

/// Our rates.
struct Throttles<'a> {
    image: &'a Image,
    rates: BTreeMap<BrokerId, [Option<u64>; 2]>,
}

impl<'a> Throttles<'a> {
    fn of(image: &'a Image) -> Self {
        let brokers = throttled_brokers(image).into_iter();
        let rates = brokers.filter_map(|id| Some((id, rates_of(image, id)?)));
        let rates = rates.collect();
        Self { image, rates }
    }

    fn rate(&self) -> Option<u64> {
        self.rates.values().filter_map(|rates| rates[0]).min()
    }

    fn prune(&self, all: &ListsByTopic, mut keeps_rate: bool) -> Vec<Operation> {
        let mut operations = Vec::new();
        for (id, lists) in all {
            let kept = in_use(self.image, *id, lists);
            let is_unused = kept.iter().all(Pairs::is_empty);
            keeps_rate |= !is_unused;
            if is_unused || kept != *lists {
                operations.push(set_lists(*id, &kept));
            }
        }
        if !keeps_rate {
            operations.extend(self.rates.keys().map(|id| set_rate(*id, None)));
        }
        operations.truncate(STEP_MAX);
        operations
    }
}

fn set_rate(id: BrokerId, rate: Option<u64>) -> Operation {
    let edits = RATES.map(|name| edit(name, rate));
    Undo::ThrottledRate(id).write(edits.into(), rate.is_some())
}

fn set_lists(id: TopicId, lists: &[Pairs; 2]) -> Operation {
    let edits = LISTS.iter().zip(lists);
    let edits = edits.map(|(name, list)| edit(name, (!list.is_empty()).then(|| format_list(list))));
    let is_kept = !lists.iter().all(Pairs::is_empty);
    Undo::ThrottledReplicas(id).write(edits.collect(), is_kept)
}

/// Returns the replicas that the moves add, by topic.
fn new_replicas<'a>(
    image: &Image,
    moves: impl IntoIterator<Item = &'a Move>,
) -> BTreeMap<TopicId, Pairs> {
    let mut all = BTreeMap::<TopicId, Pairs>::new();
    for step in moves {
        let (topic, number) = step.partition;
        let Some(sources) = image.partition(topic, number).map(|row| row.original()) else {
            continue;
        };
        for added in step.to.iter().filter(|id| !sources.contains(id)) {
            all.entry(topic).or_default().insert((number.0, added.0));
        }
    }
    all
}

fn involved(replicas: &BTreeMap<TopicId, Pairs>) -> BTreeSet<BrokerId> {
    let pairs = replicas.values().flatten();
    pairs.map(|pair| BrokerId(pair.1)).collect()
}

/// Returns the entries for the copies that any job or client is making.
fn in_use(image: &Image, topic: TopicId, lists: &[Pairs; 2]) -> [Pairs; 2] {
    let [mut leaders, mut followers] = lists.clone();
    leaders.retain(|pair| is_moving(image, topic, pair.0));
    followers.retain(|pair| is_copy(image, topic, *pair));
    [leaders, followers]
}

fn is_copy(image: &Image, topic: TopicId, (number, id): (u32, u32)) -> bool {
    let id = BrokerId(id);
    let partition = image.partition(topic, PartitionId(number));
    partition.is_some_and(|row| row.is_replica(id) && !row.original().contains(&id))
}

fn is_moving(image: &Image, topic: TopicId, number: u32) -> bool {
    let partition = image.partition(topic, PartitionId(number));
    partition.is_some_and(|row| row.reassignment.is_some())
}

pub(crate) fn lists_only_moves(image: &Image, topic: TopicId, list: &str) -> bool {
    parse_list(list).is_some_and(|pairs| pairs.iter().all(|it| is_moving(image, topic, it.0)))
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

fn own_lists(image: &Image) -> ListsByTopic {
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
        pairs.retain(|it| it.0 != replay::MARKER);
        let is_recorded = || Undo::ThrottledReplicas(id).stored(image).is_some();
        let is_marked = || format_list(pairs.iter().chain([&replay::mark(&pairs)])) == list;
        (list.is_empty() || is_recorded() || is_marked()).then_some(pairs)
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

fn format_list<'a>(pairs: impl IntoIterator<Item = &'a (u32, u32)>) -> String {
    let entries = pairs
        .into_iter()
        .map(|(number, id)| format!("{number}:{id}"));
    entries.collect::<Vec<_>>().join(",")
}

/// Returns the broker's rates, or `None` if they are a user's.
fn rates_of(image: &Image, id: BrokerId) -> Option<[Option<u64>; 2]> {
    let scope = Scope::Broker(Some(id));
    let rates = RATES.map(|name| image.property(&scope, name)?.parse::<u64>().ok());
    let is_recorded = Undo::ThrottledRate(id).stored(image).is_some();
    (rates == [None, None] || is_recorded || replay::is_marked(rates)).then_some(rates)
}
