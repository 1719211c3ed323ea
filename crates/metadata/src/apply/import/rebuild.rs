//! Completes an image that is rebuilt from a broker's copy of our own log. See
//! `docs/development/kafka-rebuild.md`.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Builder, Origin};
use crate::commands::proposals::min_isr::{self, PastCopies};
use crate::history;
use crate::image::Image;
use crate::rows::broker::Broker;
use crate::rows::changes::Change;
use crate::rows::config::REMOTE_STORAGE;
use crate::rows::ids::{BrokerId, DirectoryId, FeatureLevel, PARTITION_EPOCH_GAP};
use crate::rows::kafka::{Hold, HoldCause};
use crate::rows::partition::Partition;
use crate::rows::property::Property;
use crate::rows::rejection::Rejection;
use crate::rows::scope::Scope;
use crate::rows::topic::Topic;
use crate::rows::undo::Undo;
use crate::rules::deletion;
use crate::rules::kafka::configs::{property_value_at, topic_configs};
use crate::rules::kafka::{holds, lost_offsets};

/// How the brokers' copies relate to the state that is rebuilt, and what the nodes can store of that.
#[derive(Clone, Debug, Default)]
pub struct Lineage {
    /// The brokers whose copies the state continues.
    pub included: Vec<BrokerId>,
    /// The offsets at which those copies end that are from earlier generations.
    pub ancestors: Vec<u64>,
    /// The brokers of the histories that the user has rejected, with the ends of their copies.
    pub abandoned: Vec<(BrokerId, u64)>,
    /// The highest feature level of the nodes, if they run the previous release.
    pub level_max: Option<FeatureLevel>,
}

impl Builder {
    /// Like [`Self::new`], for rows that a quorum has accepted before. The origin's epoch may be in
    /// a later generation than its offset.
    pub fn for_rebuild(origin: &Origin, id_base: i32) -> Result<Self, Rejection> {
        let mut builder = Self::new(origin, id_base)?;
        let skipped = origin.generation() - (origin.end_offset >> 40);
        let gap = skipped.saturating_mul(PARTITION_EPOCH_GAP.into());
        builder.epoch_gap = u32::try_from(gap).unwrap_or(u32::MAX);
        builder.is_rebuild = true;
        Ok(builder)
    }

    /// Takes from a backup what brokers are never sent. Call it after all rows have been added.
    pub fn inherit(&mut self, backup: &Image) -> Result<(), Rejection> {
        let image = &self.image;
        let properties = backup
            .properties()
            .filter(|row| is_inherited(image, backup, row));
        let groups = backup.groups();
        let groups = groups.filter(|group| image.broker(group.leader).is_some());
        let brokers = backup.brokers().filter_map(|old| broker(image, old));
        let topics = backup.topics().filter_map(|old| topic(image, backup, old));
        let moves = backup.moving_partitions();
        let moves = moves.filter_map(|old| reassignment(image, old));
        let changes: Vec<Change> = (properties.cloned().map(Change::PutProperty))
            .chain(groups.cloned().map(Change::PutGroup))
            .chain(brokers.map(|row| Change::PutBroker(Arc::new(row))))
            .chain(topics.map(|row| Change::PutTopic(Arc::new(row))))
            .chain(moves.map(|row| Change::PutPartition(Arc::new(row))))
            .collect();
        self.image.update(&changes)?;
        // Flags come last, because they depend on the features that the brokers have inherited.
        let is_supported = |flag: &str| self.image.brokers().all(|it| it.supports_flag(flag));
        let flags = backup.configs_in(&Scope::Flags);
        let flags = flags.filter(|row| is_supported(&row.name));
        let flags = flags.map(|row| Change::PutProperty(Arc::new(row.clone())));
        let flags: Vec<Change> = flags.collect();
        Ok(self.image.update(&flags)?)
    }

    /// Holds every broker that is not known to be behind the state. Call it last.
    pub fn hold(
        &mut self,
        lineage: &Lineage,
        backup: Option<&Image>,
        past: &PastCopies,
    ) -> Result<(), Rejection> {
        self.level_max = lineage.level_max.unwrap_or(self.level_max);
        let (end, ancestors) = (self.end_offset, &lineage.ancestors);
        let ends: Vec<u64> = lineage.abandoned.iter().map(|it| it.1).collect();
        let lost = lost_offsets::of_rebuild(end, backup, ancestors, &ends);
        self.image.update(lost.as_slice())?;
        let abandoned = lost_offsets::abandon(end, &ends);
        self.image.update(abandoned.as_slice())?;
        self.record_minimums(backup, past)?;
        if self.level_max >= FeatureLevel::DELAYED_DELETION {
            self.resume_deletions(backup)?;
        }
        if self.level_max < FeatureLevel::TOPIC_POLICIES {
            let policies = self.image.configs_in(&Scope::TopicPolicies);
            let deletions: Vec<_> = policies
                .map(|row| Change::DeleteProperty(row.key()))
                .collect();
            self.image.update(&deletions)?;
        }
        // The next incarnation must start after every event, so those of a later one stay behind.
        let is_earlier = |backup: &&Image| backup.index().0 >> 32 <= self.index.0 >> 32;
        let backup = backup.filter(is_earlier);
        for event in backup
            .into_iter()
            .flat_map(|backup| backup.history().range(..))
        {
            self.image.put_event(event);
        }
        let mut quarantined = self.clear_quarantine_flags()?;
        let brokers = backup.into_iter().flat_map(Image::brokers);
        let known = brokers.filter(|it| it.quarantine.is_some()).map(|it| it.id);
        quarantined.extend(known.filter(|id| self.image.broker(*id).is_some()));
        history::record_rebuild(&mut self.image, self.time, quarantined, backup);
        self.hold_missing(lineage)
    }

    fn resume_deletions(&mut self, backup: Option<&Image>) -> Result<(), Rejection> {
        let image = &self.image;
        let topics = image
            .topics()
            .filter(|topic| deletion::has_configs_of_deletion(topic));
        let changes = topics.map(|topic| {
            let backed_up = backup.and_then(|backup| backup.topic_by_id(topic.id));
            deletion::rebuilt(image, topic, backed_up.map(AsRef::as_ref))
        });
        let changes: Vec<Change> = changes.collect();
        Ok(self.image.update(&changes)?)
    }

    /// A broker that is shutting down is in no ISR, so one that is has the flag from a quarantine.
    /// The next election would otherwise take its partitions offline. Returns those brokers.
    fn clear_quarantine_flags(&mut self) -> Result<BTreeSet<BrokerId>, Rejection> {
        let image = &self.image;
        let is_in_sync = |id: BrokerId| {
            let mut rows = image.partitions_on_any(&[id]).into_iter();
            rows.any(|row| row.leader.is_some() && row.is_in_sync(id))
        };
        let flagged: Vec<_> = image
            .brokers()
            .filter(|it| it.shutdown_index.is_some() && is_in_sync(it.id))
            .collect();
        let ids = flagged.iter().map(|broker| broker.id).collect();
        let cleared = flagged.into_iter().map(|old| Broker {
            shutdown_index: None,
            ..Broker::clone(old)
        });
        let changes: Vec<Change> = cleared.map(Arc::new).map(Change::PutBroker).collect();
        self.image.update(&changes)?;
        Ok(ids)
    }

    /// Takes the lowerings that are still in effect from the backup, and marks the other minimums
    /// that a move may have lowered.
    fn record_minimums(
        &mut self,
        backup: Option<&Image>,
        past: &PastCopies,
    ) -> Result<(), Rejection> {
        let put = |undo: Undo| Change::PutProperty(Arc::new(undo.row()));
        for (id, lowering) in backup.map_or_default(min_isr::lowerings) {
            let topic = self.image.topic_by_id(id);
            if topic.is_some_and(|topic| lowering.is_in_effect(topic)) {
                self.image.update(&[put(Undo::MinIsr(lowering))])?;
            }
        }
        let topics = min_isr::possibly_lowered(&self.image, backup, past).into_iter();
        let marks: Vec<Change> = topics
            .map(|it| put(Undo::UnverifiedMinIsr(it.id)))
            .collect();
        Ok(self.image.update(&marks)?)
    }

    /// Holds the unfenced brokers whose copies are not included, until they fetch or the recovery is
    /// confirmed. One of them may be a leader that alone has seen an ISR shrink.
    fn hold_missing(&mut self, lineage: &Lineage) -> Result<(), Rejection> {
        let image = &self.image;
        let missing = image.brokers().filter(|broker| {
            !broker.fenced
                && !lineage.included.contains(&broker.id)
                && image.has_replicas_on(broker.id)
        });
        let end_of = |id| {
            let known = lineage.abandoned.iter().find(|it| it.0 == id);
            known.map_or(self.end_offset.saturating_add(1), |it| it.1)
        };
        let hold = |broker: &Arc<Broker>| Hold {
            broker: broker.id,
            directory: DirectoryId::from_u128(0),
            offset: end_of(broker.id),
            cause: HoldCause::Lost,
        };
        let change = holds::put(image, &missing.map(hold).collect::<Vec<_>>());
        Ok(self.image.update(change.as_slice())?)
    }
}

fn is_inherited(image: &Image, backup: &Image, row: &Property) -> bool {
    match &row.scope {
        Scope::Broker(_) => {
            property_value_at(backup.feature_level(), row).is_none()
                && image.property(&row.scope, &row.name).is_none()
        }
        Scope::User(_) | Scope::TopicPolicies => true,
        Scope::Cordons | Scope::Demotions => {
            (row.name.parse()).is_ok_and(|id| image.broker(BrokerId(id)).is_some())
        }
        // Flags come later, the nodes register again, and brokers have the rest.
        // The backup's jobs are out of date.
        Scope::Flags
        | Scope::MoveJobs
        | Scope::Undo
        | Scope::Controller(_)
        | Scope::Group(_)
        | Scope::ClientMetrics(_)
        | Scope::Acls
        | Scope::ClientQuotas
        | Scope::ScramCredentials
        | Scope::DelegationTokens
        | Scope::Kafka
        | Scope::KafkaFeatures => false,
    }
}

fn broker(image: &Image, old: &Broker) -> Option<Broker> {
    let new = image.broker(old.id).filter(|new| new.epoch == old.epoch)?;
    let mut row = Broker {
        registered_at: old.registered_at,
        features: old.features.clone(),
        ..Broker::clone(new)
    };
    // A record does not say which address is the main one, and may list it as one more listener.
    if old.listeners.iter().all(|it| new.listeners.contains(it))
        && (new.listeners.iter()).any(|it| (&it.host, it.port) == (&old.host, old.port))
        && old.kafka.is_none()
    {
        (row.host, row.port) = (old.host.clone(), old.port);
        row.listeners.clone_from(&old.listeners);
    }
    Some(row)
}

fn topic(image: &Image, backup: &Image, old: &Topic) -> Option<Topic> {
    let mut row = Topic {
        created_at: old.created_at,
        created_index: old.created_index,
        ..Topic::clone(image.topic_by_id(old.id)?)
    };
    let sent = topic_configs(backup, old);
    for (name, value) in old.configs.iter() {
        // With tiered storage, this value would no longer be withheld.
        let is_withheld = sent.iter().all(|(known, _)| *known != name)
            && !(name == REMOTE_STORAGE && image.has_tiered_storage());
        if is_withheld && row.configs.own(name).is_none() {
            row.configs.put(name, Some(value.to_owned()));
        }
    }
    Some(row)
}

/// Restores the replicas that a cancellation returns to, if the same move is still running.
fn reassignment(image: &Image, old: &Partition) -> Option<Partition> {
    let new = image.partition(old.topic_id, old.partition_id)?;
    let (before, now) = (old.reassignment.as_ref()?, new.reassignment.as_ref()?);
    let is_same = before.target == now.target
        && before.adding() == now.adding()
        && before.original.iter().all(|id| new.is_replica(*id));
    is_same.then(|| Partition {
        reassignment: Some(before.clone()),
        ..Partition::clone(new)
    })
}
