//! Looks up brokers, their sessions and their quarantines.

use std::sync::Arc;

use super::{Brokers, Image};
use crate::rows::broker::Broker;
use crate::rows::ids::BrokerId;
use crate::rows::quarantine::{Quarantine, Stage};

impl Image {
    pub fn broker(&self, id: BrokerId) -> Option<&Arc<Broker>> {
        self.brokers.get(&id)
    }

    /// Iterates over all brokers in ID order.
    pub fn brokers(&self) -> impl Iterator<Item = &Arc<Broker>> {
        self.brokers.values()
    }

    /// Returns the broker map, which callers can clone and keep without retaining the rest of the
    /// image.
    pub fn broker_rows(&self) -> &Brokers {
        &self.brokers
    }

    /// Whether the broker is registered, and not fenced, shutting down or quarantined.
    pub fn is_active(&self, broker: BrokerId) -> bool {
        self.broker(broker).is_some_and(|broker| broker.is_active())
    }

    /// Returns the IDs of the active brokers in ascending order.
    pub fn active_brokers(&self) -> Vec<BrokerId> {
        let active = self.brokers().filter(|broker| broker.is_active());
        active.map(|broker| broker.id).collect()
    }

    /// Whether the broker is registered, and neither fenced nor shutting down.
    pub fn is_running(&self, broker: BrokerId) -> bool {
        self.broker(broker)
            .is_some_and(|broker| broker.is_running())
    }

    pub fn quarantine(&self, broker: BrokerId) -> Option<&Quarantine> {
        self.indexes.quarantines.get(&broker)?.quarantine.as_deref()
    }

    /// Iterates over the quarantines and probations in broker ID order.
    pub fn quarantines(&self) -> impl Iterator<Item = (BrokerId, &Quarantine)> {
        let brokers = self.indexes.quarantines.values();
        brokers.filter_map(|broker| Some((broker.id, broker.quarantine.as_deref()?)))
    }

    /// Whether the broker is quarantined, and not merely on probation.
    pub fn is_quarantined(&self, broker: BrokerId) -> bool {
        self.stage(broker) == Some(Stage::Quarantined)
    }

    pub(crate) fn quarantined_brokers(&self) -> impl Iterator<Item = &Arc<Broker>> {
        let brokers = self.indexes.quarantines.values();
        brokers.filter(|broker| broker.is_quarantined())
    }

    pub(crate) fn stage(&self, broker: BrokerId) -> Option<Stage> {
        self.quarantine(broker).map(|it| it.stage)
    }

    /// Returns the first candidate, passing over those on probation or in quarantine if possible.
    pub(crate) fn first_choice(
        &self,
        mut candidates: impl Iterator<Item = BrokerId>,
    ) -> Option<BrokerId> {
        if self.indexes.quarantines.is_empty() {
            return candidates.next();
        }
        candidates.min_by_key(|id| self.stage(*id))
    }
}
