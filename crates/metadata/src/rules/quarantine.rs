//! Quarantines, which keep a broker from leading and out of the ISRs although its session is alive.
//!
//! A quarantine is independent of the session, so `apply` knows whether the broker could still
//! serve. Starting one takes no partition offline: the broker is not removed from the partitions that
//! are [exempt](is_exempt), and leads those for which it is the only clean candidate. The others
//! have one in-sync replica fewer, so they tolerate one failure or restart fewer.
//!
//! An automatic quarantine also leaves the broker its [transaction coordinators](keeps_coordinators),
//! until the controller repeats the request. A safe one leaves it [more](crate::kept_leaders).

use std::sync::Arc;

use super::directories::is_offline;
use super::election::{elect, revise};
use super::eligibility::minimum_isr;
use super::kept_leaders;
use super::longest_log::candidates;
use super::restart::StopImpact;
use crate::image::Image;
use crate::rows::broker::Broker;
use crate::rows::changes::Change;
use crate::rows::ids::{BrokerId, FeatureLevel, WallTime};
use crate::rows::names::TopicName;
use crate::rows::partition::{Partition, PartitionKey};
pub use crate::rows::quarantine::{Origin, Quarantine, Stage};

/// The topic whose leaders are Kafka's transaction coordinators.
pub const TRANSACTION_STATE: &str = "__transaction_state";
pub const REASON_BYTES_MAX: usize = 512;
/// The most replicas that count as [stragglers](MissedIsrs::has_only_stragglers).
const STRAGGLERS_MAX: usize = 10;
/// A broken link in a cluster of three affects a third of a broker's replicas, and must not pass.
const IN_SYNC_PER_STRAGGLER: usize = 3;

/// What a broker's quarantine means for its partitions. The lists are sorted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Assessment {
    pub leaders_moved: u32,
    /// Includes `leaders_moved`.
    pub isrs_left: u32,
    /// The broker stays in the ISR, because these are exempt, have no other clean candidate, or keep
    /// their transaction coordinator or their leader.
    pub kept: Vec<PartitionKey>,
    /// These would fall below their minimum ISR.
    pub below_minimum: Vec<PartitionKey>,
    /// Too few other replicas are available to reach the minimum ISR of a partition that is not
    /// exempt, or none is available for an offline one that allows unclean elections.
    pub needed: Vec<PartitionKey>,
    /// These are below their minimum ISR until available followers catch up, as is normal just
    /// after the election of an eligible replica. None of them is exempt.
    pub lagging: Vec<PartitionKey>,
    /// These are exempt, and below their minimum ISR until the broker rejoins it.
    pub blocked: Vec<PartitionKey>,
}

impl Assessment {
    /// Whether the controller may quarantine the broker by itself.
    pub fn can_be_spared(&self) -> bool {
        self.below_minimum.is_empty() && self.needed.is_empty()
    }

    fn add(&mut self, image: &Image, old: &Partition, broker: BrokerId) {
        let revised = evict(image, old, broker);
        let row = revised.as_deref().unwrap_or(old);
        let (key, minimum) = (row.key(), minimum_isr(image, row));
        let is_kept = row.is_in_sync(broker);
        if is_kept {
            self.kept.push(key);
        } else {
            self.isrs_left += u32::from(old.is_in_sync(broker));
            self.leaders_moved += u32::from(old.leader == Some(broker));
        }
        if row.isr.len() >= minimum + usize::from(is_kept) {
            return;
        }
        if (row.isr.len() + 1..=old.isr.len()).contains(&minimum) {
            self.below_minimum.push(key);
        }
        // A replica that is being added may need hours to catch up.
        let can_help = |id: BrokerId| {
            (row.has_committed_records(id) || row.original().contains(&id))
                && !is_offline(image, row, id)
        };
        if !can_help(broker) {
            return;
        }
        let others = row.replicas.iter().filter(|id| image.is_active(**id));
        if is_exempt(image, row) {
            self.blocked.extend((!is_kept).then_some(key));
        } else if others.filter(|id| can_help(**id)).count() < minimum {
            self.needed.push(key);
        } else if !is_kept {
            self.lagging.push(key);
        }
    }
}

/// Assesses a quarantine that also moves the broker's transaction coordinators. This visits all its
/// partitions.
pub fn assess(image: &Image, broker: BrokerId) -> Assessment {
    assess_as(image, broker, Origin::Manual)
}

/// Assesses a broker's current or possible quarantine of the given origin.
pub fn assess_as(image: &Image, broker: BrokerId, origin: Origin) -> Assessment {
    let keeps_leaders = origin == Origin::Automatic && kept_leaders::keeps_leaders(image, broker);
    assess_in(
        &assuming_quarantine(image, broker, origin, keeps_leaders),
        broker,
    )
}

/// Assesses the controller's repeated request, which adds only the transaction coordinators to the
/// broker's current quarantine.
pub fn assess_repeated(image: &Image, broker: BrokerId) -> Assessment {
    let keeps_leaders = kept_leaders::keeps_leaders(image, broker);
    assess_in(
        &assuming_quarantine(image, broker, Origin::Manual, keeps_leaders),
        broker,
    )
}

fn assess_in(image: &Image, broker: BrokerId) -> Assessment {
    let mut assessment = Assessment::default();
    for partition in image.live_partitions_on(broker) {
        if partition.leader.is_some() {
            assessment.add(image, partition, broker);
        } else if image.allows_unclean(partition.topic_id)
            && !is_offline(image, partition, broker)
            && candidates(image, partition).next().is_none()
        {
            // The topic puts availability first, and would have a leader without the quarantine.
            assessment.needed.push(partition.key());
        }
    }
    assessment
}

/// The ISRs that a broker has yet to rejoin.
#[derive(Debug, Default)]
pub struct MissedIsrs<'a> {
    pub partitions: Vec<&'a Partition>,
    /// The number of ISRs that it shares with other brokers.
    shared: usize,
}

impl<'a> MissedIsrs<'a> {
    /// Visits all the broker's partitions.
    pub fn of(image: &'a Image, broker: BrokerId) -> Self {
        let mut found = Self::default();
        let rows = image.partitions_on(broker, None);
        for row in rows.filter(|row| row.leader.is_some()) {
            if row.is_in_sync(broker) {
                found.shared += usize::from(row.isr.len() > 1);
            // No amount of waiting brings back an offline replica, and a move can take days.
            } else if row.original().contains(&broker) && !is_offline(image, row, broker) {
                found.partitions.push(row);
            }
        }
        found
    }

    /// Whether they are so few that the fault lies with those partitions, and not with the broker.
    pub fn has_only_stragglers(&self) -> bool {
        self.partitions.len() <= STRAGGLERS_MAX.min(self.shared / IN_SYNC_PER_STRAGGLER)
    }
}

/// Whether `stopping` is needed for a minimum ISR that a broker in automatic quarantine, or on
/// probation, has yet to rejoin. Its shutdown would then stop writes because of that quarantine.
pub fn awaits_replica(image: &Image, stopping: BrokerId) -> bool {
    let mut absent = image.quarantines().filter(|(id, it)| {
        it.origin == Origin::Automatic && *id != stopping && image.is_running(*id)
    });
    absent.any(|(id, _)| {
        image.live_partitions_on(id).any(|row| {
            let minimum = image.min_insync_replicas(row.topic_id);
            row.stop_impact(stopping, minimum) == StopImpact::Premature
                && row.is_missing_from_isr(id)
                && !is_offline(image, row, id)
        })
    })
}

/// Whether the partition can never spare a replica, so that quarantines leave its ISR alone.
pub fn is_exempt(image: &Image, partition: &Partition) -> bool {
    partition.original().len() <= image.min_insync_replicas(partition.topic_id) as usize
}

/// Whether the broker must leave the partition to the other replicas, if one of them can lead. A
/// replica that is being added is never exempt, or the move would complete onto a sick broker.
pub(crate) fn applies(image: &Image, partition: &Partition, broker: BrokerId) -> bool {
    let stays = || {
        (is_exempt(image, partition) && partition.original().contains(&broker))
            || keeps_coordinator(image, partition, broker)
            || kept_leaders::is_kept(image, partition, broker)
    };
    image.is_quarantined(broker) && !stays()
}

/// Whether an automatic quarantine has left the broker a partition of [`TRANSACTION_STATE`] to lead.
/// A broker that cannot apply metadata would not learn of a successor, and would go on responding to
/// producers from outdated state.
pub fn keeps_coordinators(image: &Image, broker: BrokerId) -> bool {
    let name = TopicName::parse(TRANSACTION_STATE).ok();
    let topic = name.and_then(|name| image.topic_by_name(&name));
    let mut partitions = topic
        .into_iter()
        .flat_map(|topic| image.partitions_of(topic.id));
    partitions.any(|partition| keeps_coordinator(image, partition, broker))
}

fn keeps_coordinator(image: &Image, partition: &Partition, broker: BrokerId) -> bool {
    let is_automatic = |stored: &Quarantine| {
        (stored.stage, stored.origin) == (Stage::Quarantined, Origin::Automatic)
    };
    let topic = || image.topic_by_id(partition.topic_id);
    image.feature_level() >= FeatureLevel::KEPT_COORDINATORS
        && partition.leader == Some(broker)
        && image.quarantine(broker).is_some_and(is_automatic)
        && topic().is_some_and(|topic| topic.name.as_str() == TRANSACTION_STATE)
}

/// Whether the broker must not be elected even uncleanly. Its quarantine may be why it lacks records
/// that another replica has.
pub(crate) fn is_barred(image: &Image, partition: &Partition, broker: BrokerId) -> bool {
    image.is_quarantined(broker)
        && partition.has_clean_replica()
        && !partition.has_committed_records(broker)
}

/// Returns a copy of the image in which elections treat the broker as quarantined.
pub(crate) fn assuming_quarantine(
    image: &Image,
    broker: BrokerId,
    origin: Origin,
    keeps_leaders: bool,
) -> Image {
    let mut copy = image.clone();
    if let Some(old) = image.broker(broker) {
        let mut row = Broker::clone(old);
        row.quarantine = Some(Box::new(Quarantine {
            stage: Stage::Quarantined,
            origin,
            reason: String::new(),
            since: WallTime(0),
            strikes: 0,
            keeps_partitions: false,
            keeps_leaders,
        }));
        copy.put_broker(&Arc::new(row));
    }
    copy
}

/// Returns the partition without a broker that `image` has quarantined, or `None` if nothing changes.
pub(crate) fn evict(image: &Image, old: &Partition, broker: BrokerId) -> Option<Arc<Partition>> {
    if !serves(old, broker) {
        return None;
    }
    revise(image, old, elect(image, old, |id| image.is_running(id)))
}

pub(crate) fn serves(partition: &Partition, broker: BrokerId) -> bool {
    partition.leader.is_some() && partition.is_in_sync(broker)
}

/// Sets [`Quarantine::keeps_partitions`] for the brokers that `changes` put back into an ISR.
pub(crate) fn mark_kept(image: &Image, changes: &mut Vec<Change>) {
    for old in image.quarantined_brokers() {
        let is_kept = |it: &Change| matches!(it, Change::PutPartition(row) if serves(row, old.id));
        if !old.appears_fenced() || !changes.iter().any(is_kept) {
            continue;
        }
        let is_row = |it: &Change| matches!(it, Change::PutBroker(row) if row.id == old.id);
        if !changes.iter().any(is_row) {
            changes.insert(0, Change::PutBroker(Arc::clone(old)));
        }
        if let Some(Change::PutBroker(row)) = changes.iter_mut().find(|it| is_row(it))
            && let Some(quarantine) = &mut Arc::make_mut(row).quarantine
        {
            quarantine.keeps_partitions = true;
        }
    }
}
