//! Keeps a partition with fewer replicas than `min.insync.replicas` writable while it is copied.
//!
//! A leader caps the minimum at the partition's number of replicas, and counts a new replica before
//! it is in sync. It would therefore reject writes with `acks=all` for the whole copy. Brokers have
//! no minimum for one partition, so the topic's is lowered to what already applied to that
//! partition, and restored when the copy ends.

mod guard;

use std::collections::{BTreeMap, BTreeSet};

pub use self::guard::{Guard, WEAKENS, check_others};
use super::throttle;
use super::undo::edit;
use crate::commands::{
    AlterConfigs, Comparison, Operation, Relation, Subject, Transaction, replay,
};
use crate::image::Image;
use crate::rows::config::MIN_INSYNC_REPLICAS;
use crate::rows::ids::{BrokerId, TopicId};
use crate::rows::partition::Partition;
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::scope::Scope;
use crate::rows::topic::{Topic, TopicRef};
pub use crate::rows::undo::Lowering;
use crate::rows::undo::Undo;

/// For each topic, the fewest replicas that any partition had before the copy that it is making.
type Floors = BTreeMap<TopicId, u32>;

impl Lowering {
    pub(crate) fn recorded(image: &Image, topic: TopicId) -> Option<Self> {
        let any = Undo::MinIsr(Self {
            topic,
            ..Self::default()
        });
        Self::from_record(any.stored(image)?)
    }

    fn from_record(undo: Undo) -> Option<Self> {
        match undo {
            Undo::MinIsr(lowering) => Some(lowering),
            _ => None,
        }
    }

    /// False once a client has changed the topic's value, which is then left as it is.
    pub(crate) fn is_in_effect(self, topic: &Topic) -> bool {
        own_value(topic) == Some(self.value)
    }

    /// Returns the value that the copies in progress need. It is never lower than the recorded one,
    /// because no client has accepted that for a copy that Kafka's tools have started.
    fn needed(self, running: &Floors) -> Option<u32> {
        Some(self.value.max(*running.get(&self.topic)?))
    }

    fn store(self, is_kept: bool) -> Operation {
        Undo::MinIsr(self).write(Vec::new(), is_kept)
    }
}

/// Returns the lowerings that have not been undone yet.
pub fn lowerings(image: &Image) -> BTreeMap<TopicId, Lowering> {
    let all = replay::lowerings(image).chain(Undo::all(image).filter_map(Lowering::from_record));
    all.map(|lowering| (lowering.topic, lowering)).collect()
}

/// Returns the `min.insync.replicas` that a topic has once its lowering, if any, is undone.
pub fn configured(image: &Image, topic: &Topic, lowering: Option<&Lowering>) -> u32 {
    previous(topic, lowering).unwrap_or_else(|| inherited(image))
}

fn inherited(image: &Image) -> u32 {
    let value = image.setting(&Scope::Broker(None), MIN_INSYNC_REPLICAS);
    value.and_then(|value| value.parse().ok()).unwrap_or(1)
}

/// Returns the configured minimum of each topic with a lowering that has not been undone.
pub(crate) fn configured_where_lowered(image: &Image) -> BTreeMap<TopicId, u32> {
    let minimums = lowerings(image).into_iter().filter_map(|(id, lowering)| {
        Some((
            id,
            configured(image, image.topic_by_id(id)?, Some(&lowering)),
        ))
    });
    minimums.collect()
}

/// Returns the topics whose minimum is lowered now, each with its configured one.
pub fn lowered(image: &Image) -> BTreeMap<TopicId, u32> {
    let mut minimums = configured_where_lowered(image);
    minimums.retain(|id, minimum| image.min_insync_replicas(*id) < *minimum);
    minimums
}

/// Returns the ISR size that protects a partition as its topic was configured to. The replicas
/// that it is still copying do not count.
pub fn intended(partition: &Partition, configured: u32) -> u32 {
    configured.min(original_count(partition))
}

/// The copies in a broker's metadata log, as their topic and the number of replicas before them.
pub type PastCopies = BTreeSet<(TopicId, u32)>;

/// Returns the topics of a rebuilt image whose minimum a move may have lowered. Brokers see the
/// value, but not the record of the previous one.
pub fn possibly_lowered<'a>(
    image: &'a Image,
    backup: Option<&Image>,
    past: &PastCopies,
) -> Vec<&'a Topic> {
    let known = lowerings(image);
    let is_suspect = |topic: &&Topic| {
        let (id, Some(value)) = (topic.id, own_value(topic)) else {
            return false;
        };
        let backup = backup.filter(|it| it.topic_by_id(id).is_some());
        let fits =
            |state: &Image| (state.partitions_of(id)).any(|row| original_count(row) == value);
        let has_moved = || {
            throttle::has_lists(topic)
                || (image.partitions_of(id)).any(|row| row.reassignment.is_some())
                || backup.is_some_and(|it| it.min_insync_replicas(id) > value)
        };
        let is_known = known.get(&id).is_some_and(|it| it.is_in_effect(topic));
        backup.is_some_and(|it| Undo::UnverifiedMinIsr(id).stored(it).is_some())
            || (!is_known && past.contains(&(id, value)))
            || (!is_known && (fits(image) || backup.is_some_and(fits)) && has_moved())
    };
    image.topics().map(|it| &**it).filter(is_suspect).collect()
}

/// Returns the topics that a rebuild found [`possibly_lowered`], until a client edits their minimum.
pub fn unverified(image: &Image) -> Vec<&Topic> {
    let topics = unverified_ids(image).filter_map(|id| image.topic_by_id(id));
    topics.map(|topic| &**topic).collect()
}

fn unverified_ids(image: &Image) -> impl Iterator<Item = TopicId> {
    Undo::all(image).filter_map(|undo| match undo {
        Undo::UnverifiedMinIsr(id) => Some(id),
        _ => None,
    })
}

/// Rejects a client's edit of a moving topic's minimum if it cannot be kept.
pub(crate) fn check_edit(
    image: &Image,
    topic: &Topic,
    lowering: Option<Lowering>,
    alter: &AlterConfigs,
) -> Result<(), Rejection> {
    let given = alter.edit_of(MIN_INSYNC_REPLICAS);
    let given = given.and_then(|edit| edit.value.trim().parse::<u32>().ok());
    let value = given.unwrap_or_else(|| inherited(image));
    let current = image.min_insync_replicas(topic.id);
    let blocks = |row: &Partition| copies(row, &row.replicas) && original_count(row) < value;
    let effect = if lowering.is_some_and(|it| given == Some(it.value)) {
        // A client that writes back what it has read would make the lowering permanent.
        "has lowered it to this value only until its copy ends"
    } else if value > current && image.partitions_of(topic.id).any(|row| blocks(row)) {
        "is copying a partition with fewer replicas, which would then reject writes with acks=all"
    } else {
        return Ok(());
    };
    let name = &topic.name;
    let rule = format!("a move of topic {name} {effect}; wait for the move, or cancel it");
    let code = RejectionCode::InvalidConfig;
    Err(Rejection::new(code, MIN_INSYNC_REPLICAS, value, &rule))
}

/// Checks a client's edit of a minimum against the copies of jobs, for which `apply` may have no
/// record. The copies of other tools are treated as in KRaft.
pub(crate) fn admit_edit(image: &Image, alter: &AlterConfigs) -> Result<(), Rejection> {
    let moving = image.moving_partitions();
    let moving = moving.filter(|row| image.jobs().running(row.key()).is_some());
    let mut topics: BTreeMap<_, _> = moving.map(|row| (row.topic_id, None)).collect();
    topics.extend(replay::lowerings(image).map(|it| (it.topic, Some(it))));
    let is_default = alter.resource.scope() == Some(&Scope::Broker(None));
    for (id, lowering) in topics {
        if let Some(topic) = alter.topic(image).filter(|it| it.id == id) {
            check_edit(image, topic, lowering, alter)?;
        } else if let Some(topic) = image.topic_by_id(id)
            && is_default
            && own_value(topic).is_none()
        {
            check_edit(image, topic, None, alter)?;
        }
    }
    Ok(())
}

fn reject(topic: &Topic, rule: &str) -> Rejection {
    let code = RejectionCode::InvalidRequest;
    Rejection::new(code, MIN_INSYNC_REPLICAS, &topic.name, rule)
}

/// Extends a transaction so that the reassignments in its `then` branch block no writes. The added
/// conditions fail if the minimum of such a topic is no longer the one in `image`.
///
/// # Errors
/// Fails if the transaction also edits that minimum, because the edit would be lost.
pub fn keep_writable(image: &Image, transaction: &mut Transaction) -> Result<(), Rejection> {
    let starting = floors(starting(image, transaction));
    let (running, lowerings) = (running(image), lowerings(image));
    for (id, floor) in starting {
        let (Some(topic), lowering) = (image.topic_by_id(id), lowerings.get(&id)) else {
            continue;
        };
        // Without Kafka, a topic's own minimum cannot be set above its replica count again.
        let can_restore = image.serves_kafka() || previous(topic, lowering).is_none();
        if !can_restore || floor >= configured(image, topic, lowering) {
            continue;
        }
        if transaction
            .then
            .iter()
            .any(|it| edits_minimum(image, it, id))
        {
            let rule = "cannot be changed in the transaction that lowers it for a copy";
            return Err(reject(topic, rule));
        }
        let other = lowering.and_then(|lowering| lowering.needed(&running));
        let floor = other.map_or(floor, |other| floor.min(other));
        let change = change(image, topic, lowering, Some(floor));
        transaction.compare.extend(change.compare);
        transaction.then.extend(change.then);
    }
    Ok(())
}

fn edits_minimum(image: &Image, operation: &Operation, id: TopicId) -> bool {
    matches!(operation, Operation::AlterConfigs(alter)
        if alter.topic(image).is_some_and(|topic| topic.id == id) && alter.edits_min_isr())
}

/// Returns a transaction for each lowering that is no longer what the copies in progress need, or
/// that is still stored as it was below level 8.
///
/// A copy can start between this call and the commit of a restoration, and no condition can detect
/// that. The row is therefore kept until a later call has seen the restored value and no such copy.
pub fn due(image: &Image) -> Vec<Transaction> {
    let deleted = unverified_ids(image).filter(|id| image.topic_by_id(*id).is_none());
    let mut due: Vec<Transaction> = deleted
        .map(|id| {
            let forget = Undo::UnverifiedMinIsr(id).write(Vec::new(), false);
            if_unchanged(image, id, [forget])
        })
        .collect();
    for old in replay::lowerings(image) {
        let new = Lowering::recorded(image, old.topic).unwrap_or(old);
        let convert = [replay::delete(old), Some(new.store(true))];
        due.push(if_unchanged(
            image,
            old.topic,
            convert.into_iter().flatten(),
        ));
    }
    let lowerings = lowerings(image);
    if lowerings.is_empty() || !due.is_empty() {
        return due;
    }
    let running = running(image);
    let revise = |lowering: Lowering| {
        let topic = image.topic_by_id(lowering.topic);
        // A new lowering of the topic may reuse the row, and must not lose it.
        let forget = if_unchanged(image, lowering.topic, [lowering.store(false)]);
        let Some(topic) = topic else {
            return Some(forget);
        };
        let minimum = configured(image, topic, Some(&lowering));
        let floor = lowering.needed(&running).filter(|it| *it < minimum);
        let change = || change(image, topic, Some(&lowering), floor);
        if lowering.is_in_effect(topic) {
            (floor != Some(lowering.value)).then(change)
        } else if floor.is_some() && own_value(topic) == lowering.previous {
            Some(change())
        } else {
            Some(forget)
        }
    };
    lowerings.into_values().filter_map(revise).collect()
}

/// Lowers the topic's minimum to `floor`, or restores it if that is `None`.
fn change(image: &Image, topic: &Topic, old: Option<&Lowering>, floor: Option<u32>) -> Transaction {
    let previous = previous(topic, old);
    let new = Lowering {
        topic: topic.id,
        previous,
        value: floor.unwrap_or_else(|| image.min_insync_replicas(topic.id)),
    };
    let edits = vec![edit(MIN_INSYNC_REPLICAS, floor.or(previous))];
    if_unchanged(image, topic.id, [Undo::MinIsr(new).write(edits, true)])
}

/// Makes the operations conditional on the topic's current minimum, unless the topic is gone.
fn if_unchanged(
    image: &Image,
    id: TopicId,
    then: impl IntoIterator<Item = Operation>,
) -> Transaction {
    let unchanged = image.topic_by_id(id).map(|_| Comparison {
        subject: Subject::Setting(TopicRef::Id(id), MIN_INSYNC_REPLICAS.to_owned()),
        relation: Relation::Equal,
        value: image.min_insync_replicas(id).to_string(),
    });
    Transaction {
        compare: Vec::from_iter(unchanged),
        then: Vec::from_iter(then),
        otherwise: Vec::new(),
    }
}

fn own_value(topic: &Topic) -> Option<u32> {
    topic.configs.own(MIN_INSYNC_REPLICAS)?.parse().ok()
}

/// Returns the value that a client last gave the topic itself.
pub(crate) fn previous(topic: &Topic, lowering: Option<&Lowering>) -> Option<u32> {
    match lowering {
        Some(lowering) if lowering.is_in_effect(topic) => lowering.previous,
        _ => own_value(topic),
    }
}

fn starting<'a>(
    image: &'a Image,
    transaction: &'a Transaction,
) -> impl Iterator<Item = (&'a Partition, &'a [BrokerId])> {
    transaction.then.iter().filter_map(move |operation| {
        let Operation::AlterReassignment(alter) = operation else {
            return None;
        };
        let partition = image.partition(image.topic(&alter.topic)?.id, alter.partition_id)?;
        Some((&**partition, alter.target.as_slice()))
    })
}

fn original_count(partition: &Partition) -> u32 {
    u32::try_from(partition.original().len()).unwrap_or(u32::MAX)
}

fn copies(partition: &Partition, target: &[BrokerId]) -> bool {
    target.iter().any(|id| !partition.original().contains(id))
}

/// A reverted move counts while it has a new replica, which may be the only one in sync.
fn running(image: &Image) -> Floors {
    floors(
        image
            .moving_partitions()
            .map(|row| (&**row, &row.replicas[..])),
    )
}

/// Each item is a partition with its target.
fn floors<'a>(moves: impl Iterator<Item = (&'a Partition, &'a [BrokerId])>) -> Floors {
    let mut floors = Floors::new();
    for (partition, target) in moves {
        if copies(partition, target) {
            let count = original_count(partition);
            let floor = floors.entry(partition.topic_id).or_insert(count);
            *floor = count.min(*floor);
        }
    }
    floors
}
