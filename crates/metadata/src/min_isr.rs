//! Keeps a partition with fewer replicas than `min.insync.replicas` writable while it is copied.
//!
//! A leader caps the minimum at the partition's number of replicas, and counts a new replica before
//! it is in sync. It would therefore reject writes with `acks=all` for the whole copy. Brokers have
//! no minimum for one partition, so the topic's is lowered to what already applied to that
//! partition, and restored when the copy ends.
//!
//! This module only builds transactions, and `apply` decides nothing by it.

use std::collections::BTreeMap;

use crate::command::{
    AlterConfigs, Comparison, ConfigAction, ConfigEdit, ConfigResource, Operation, Relation,
    Subject, Transaction,
};
use crate::config::MIN_INSYNC_REPLICAS;
use crate::ids::{BrokerId, TopicId};
use crate::image::Image;
use crate::names::Principal;
use crate::partition::Partition;
use crate::property::Property;
use crate::rejection::{Rejection, RejectionCode};
use crate::scope::Scope;
use crate::topic::{Topic, TopicRef};

/// A [`Lowering`] is stored as a config of the user `lowered-min-isr:TOPIC_ID:PREVIOUS`. A
/// transaction can write that together with the topic, and it needs no new feature level. Unlike a
/// topic's configs, it reaches no broker, so Kafka's tools can neither copy nor erase it.
const PREFIX: &str = "lowered-min-isr:";
/// The only config that a user has. It holds the lowered value.
const CONFIG: &str = "controller_mutation_rate";
/// Stands for the previous value of a topic that had none of its own.
const INHERITED: &str = "default";

/// Records that a topic's `min.insync.replicas` was lowered for a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lowering {
    pub topic: TopicId,
    /// The topic's own value before, or `None` if it inherited the cluster's.
    pub previous: Option<u32>,
    pub value: u32,
}

/// For each topic, the fewest replicas that any partition had before the copy that it is making.
type Floors = BTreeMap<TopicId, u32>;

impl Lowering {
    /// Returns the lowering that a property records, if any.
    pub fn of(row: &Property) -> Option<Self> {
        let Scope::User(Some(user)) = &row.scope else {
            return None;
        };
        let (topic, previous) = user.as_str().strip_prefix(PREFIX)?.split_once(':')?;
        let lowering = Self {
            topic: TopicId(topic.parse().ok()?),
            previous: previous.parse().ok(),
            value: row.value.parse().ok()?,
        };
        (lowering.scope()? == row.scope).then_some(lowering)
    }

    fn scope(self) -> Option<Scope> {
        let previous = self.previous.map(|value| value.to_string());
        let previous = previous.as_deref().unwrap_or(INHERITED);
        let user = Principal::parse(&format!("{PREFIX}{}:{previous}", self.topic.0));
        Some(Scope::User(Some(user.ok()?)))
    }

    /// False once a client has changed the topic's value, which is then left as it is.
    fn is_in_effect(self, topic: &Topic) -> bool {
        own_value(topic) == Some(self.value)
    }

    /// Returns the value that the copies in progress need. It is never lower than the recorded one,
    /// because no client has accepted that for a copy that Kafka's tools have started.
    fn needed(self, running: &Floors) -> Option<u32> {
        Some(self.value.max(*running.get(&self.topic)?))
    }

    fn store(self, value: Option<u32>) -> Option<Operation> {
        Some(put(ConfigResource::Scope(self.scope()?), CONFIG, value))
    }
}

/// Returns the lowerings that have not been undone yet.
pub fn lowerings(image: &Image) -> BTreeMap<TopicId, Lowering> {
    let all = image.configs_of_users(PREFIX).filter_map(Lowering::of);
    all.map(|lowering| (lowering.topic, lowering)).collect()
}

/// Returns the `min.insync.replicas` that a topic has once its lowering, if any, is undone.
pub fn configured(image: &Image, topic: &Topic, lowering: Option<&Lowering>) -> u32 {
    let inherited = || {
        let value = image.setting(&Scope::Broker(None), MIN_INSYNC_REPLICAS)?;
        value.parse().ok()
    };
    previous(topic, lowering).or_else(inherited).unwrap_or(1)
}

/// Returns the topics whose minimum is lowered now, each with its configured one.
pub fn lowered(image: &Image) -> BTreeMap<TopicId, u32> {
    let in_effect = lowerings(image).into_iter().filter_map(|(id, lowering)| {
        let minimum = configured(image, image.topic_by_id(id)?, Some(&lowering));
        (image.min_insync_replicas(id) < minimum).then_some((id, minimum))
    });
    in_effect.collect()
}

/// Returns the ISR size that protects a partition as its topic was configured to. The replicas
/// that it is still copying do not count.
pub fn intended(partition: &Partition, configured: u32) -> u32 {
    configured.min(original_count(partition))
}

/// Rejects a transaction for which [`keep_writable`] would lower the minimum of another partition,
/// and so erase its eligible replicas.
///
/// A move that gains replicas passes, because the partitions with more may be the earlier waves of
/// the same increase. Only the client knows that.
pub fn check_others(image: &Image, transaction: &Transaction) -> Result<(), Rejection> {
    let moves = starting(image, transaction);
    let moves = moves.filter(|(partition, target)| target.len() <= original(partition).len());
    let lowerings = lowerings(image);
    for (id, floor) in floors(moves) {
        let Some(topic) = image.topic_by_id(id) else {
            continue;
        };
        let minimum = configured(image, topic, lowerings.get(&id));
        if floor < minimum
            && image
                .partitions_of(id)
                .any(|row| original_count(row) > floor)
        {
            let rule = "the copy would also lower it for partitions with more replicas, which can \
                        then lose records; to accept that, set acceptLowerMinIsr=true, or pass \
                        --accept-lower-min-isr to dmqctl 0.4 or later";
            let code = RejectionCode::InvalidRequest;
            return Err(Rejection::new(code, MIN_INSYNC_REPLICAS, &topic.name, rule));
        }
    }
    Ok(())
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
            let code = RejectionCode::InvalidRequest;
            return Err(Rejection::new(code, MIN_INSYNC_REPLICAS, &topic.name, rule));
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
    matches!(operation, Operation::AlterConfigs(alter @ AlterConfigs {
        resource: ConfigResource::Topic(topic),
        ..
    }) if image.topic(topic).is_some_and(|topic| topic.id == id) && alter.edits_min_isr())
}

/// Returns a transaction for each lowering that is no longer what the copies in progress need.
///
/// A copy can start between this call and the commit of a restoration, and no condition can detect
/// that. The row is therefore kept until a later call has seen the restored value and no such copy.
pub fn due(image: &Image) -> Vec<Transaction> {
    let lowerings = lowerings(image);
    if lowerings.is_empty() {
        return Vec::new();
    }
    let running = running(image);
    let revise = |lowering: Lowering| {
        let topic = image.topic_by_id(lowering.topic);
        // A new lowering of the topic may reuse the row, and must not lose it.
        let forget = Transaction {
            compare: Vec::from_iter(topic.map(|topic| unchanged(image, topic))),
            then: Vec::from_iter(lowering.store(None)),
            otherwise: Vec::new(),
        };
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
    let resource = ConfigResource::Topic(TopicRef::Id(topic.id));
    let mut then = vec![put(resource, MIN_INSYNC_REPLICAS, floor.or(previous))];
    let outdated = old.filter(|old| old.previous != previous);
    then.extend(outdated.and_then(|old| old.store(None)));
    then.extend(floor.and_then(|value| {
        let new = Lowering {
            topic: topic.id,
            previous,
            value,
        };
        new.store(Some(value))
    }));
    Transaction {
        compare: vec![unchanged(image, topic)],
        then,
        otherwise: Vec::new(),
    }
}

fn unchanged(image: &Image, topic: &Topic) -> Comparison {
    Comparison {
        subject: Subject::Setting(TopicRef::Id(topic.id), MIN_INSYNC_REPLICAS.to_owned()),
        relation: Relation::Equal,
        value: image.min_insync_replicas(topic.id).to_string(),
    }
}

fn own_value(topic: &Topic) -> Option<u32> {
    topic.configs.own(MIN_INSYNC_REPLICAS)?.parse().ok()
}

/// Returns the value that a client last gave the topic itself.
fn previous(topic: &Topic, lowering: Option<&Lowering>) -> Option<u32> {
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

fn original(partition: &Partition) -> &[BrokerId] {
    let moving = partition.reassignment.as_ref();
    moving.map_or(&partition.replicas, |moving| &moving.original)
}

fn original_count(partition: &Partition) -> u32 {
    u32::try_from(original(partition).len()).unwrap_or(u32::MAX)
}

fn running(image: &Image) -> Floors {
    floors(image.moving_partitions().map(|row| (&**row, row.target())))
}

/// Each item is a partition with its target.
fn floors<'a>(moves: impl Iterator<Item = (&'a Partition, &'a [BrokerId])>) -> Floors {
    let mut floors = Floors::new();
    for (partition, target) in moves {
        if target.iter().any(|id| !original(partition).contains(id)) {
            let count = original_count(partition);
            let floor = floors.entry(partition.topic_id).or_insert(count);
            *floor = count.min(*floor);
        }
    }
    floors
}

/// Sets a config, or deletes it if there is no value.
fn put(resource: ConfigResource, name: &str, value: Option<u32>) -> Operation {
    let edit = ConfigEdit {
        name: name.to_owned(),
        action: value.map_or(ConfigAction::Delete, |_| ConfigAction::Set),
        value: value.map(|value| value.to_string()).unwrap_or_default(),
    };
    let edits = vec![edit];
    Operation::AlterConfigs(AlterConfigs { resource, edits })
}
