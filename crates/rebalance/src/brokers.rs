//! Numbers the brokers and racks densely, so that the solver can use arrays.

use std::collections::BTreeMap;

use crate::{Broker, Cluster, MAX_BROKERS, PlanError};

/// A broker's position in [`Brokers`]. It is small because millions of them are stored.
pub(crate) type Slot = u16;

#[derive(Clone, Copy, Debug)]
#[allow(
    clippy::struct_excessive_bools,
    reason = "the solver tests each flag on its own"
)]
pub(crate) struct Info {
    pub(crate) id: u32,
    pub(crate) rack: usize,
    pub(crate) has_rack: bool,
    pub(crate) is_registered: bool,
    pub(crate) is_online: bool,
    pub(crate) is_drained: bool,
    /// Whether this plan demotes the broker.
    pub(crate) is_demoted: bool,
    /// Whether this plan or an earlier one has demoted it.
    pub(crate) only_follows: bool,
    /// Whether the broker may get new replicas.
    pub(crate) is_open: bool,
    pub(crate) headroom: Option<i64>,
}

/// Every broker that is registered or holds a replica, sorted by ID.
pub(crate) struct Brokers {
    all: Vec<Info>,
    pub(crate) racks: usize,
}

impl Brokers {
    pub(crate) fn new(
        cluster: &Cluster,
        drained: &[u32],
        demoted: &[u32],
    ) -> Result<Self, PlanError> {
        let registered = cluster.brokers.iter();
        let mut by_id: BTreeMap<u32, Option<&Broker>> =
            registered.map(|broker| (broker.id, Some(broker))).collect();
        for id in cluster.replicas.iter().flatten() {
            by_id.entry(*id).or_default();
        }
        if by_id.len() > MAX_BROKERS {
            return Err(PlanError::TooManyBrokers { count: by_id.len() });
        }
        let mut racks = BTreeMap::new();
        let mut all = Vec::new();
        for (id, broker) in by_id {
            let next = racks.len();
            let rack = broker.and_then(|broker| broker.rack.as_deref());
            let (is_drained, is_demoted) = (drained.contains(&id), demoted.contains(&id));
            all.push(Info {
                id,
                rack: *racks.entry(rack).or_insert(next),
                has_rack: rack.is_some(),
                is_registered: broker.is_some(),
                is_online: broker.is_some_and(|broker| broker.is_online),
                is_drained,
                is_demoted,
                only_follows: is_demoted || broker.is_some_and(|broker| broker.is_demoted),
                headroom: broker.and_then(|broker| broker.headroom),
                is_open: !is_drained
                    && !is_demoted
                    && broker.is_some_and(|broker| broker.is_online && !broker.is_cordoned),
            });
        }
        let racks = racks.len();
        Ok(Self { all, racks })
    }

    pub(crate) fn len(&self) -> usize {
        self.all.len()
    }

    pub(crate) fn get(&self, slot: Slot) -> &Info {
        &self.all[usize::from(slot)]
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (Slot, &Info)> {
        (0..=Slot::MAX).zip(&self.all)
    }

    pub(crate) fn open(&self) -> impl Iterator<Item = Slot> {
        let open = self.iter().filter(|(_, info)| info.is_open);
        open.map(|(slot, _)| slot)
    }

    /// Returns the open brokers of each rack that has any.
    pub(crate) fn open_racks(&self) -> Vec<Vec<Slot>> {
        let mut racks = vec![Vec::new(); self.racks];
        for slot in self.open() {
            racks[self.get(slot).rack].push(slot);
        }
        racks.retain(|rack| !rack.is_empty());
        racks
    }

    /// Whether replacing the member `from` with `to` leaves the rack spread as it is.
    pub(crate) fn keeps_spread(&self, members: &[Slot], from: Slot, to: Slot) -> bool {
        self.get(from).rack == self.get(to).rack
            || self.in_rack_of(from, members) == self.in_rack_of(to, members) + 1
    }

    /// Returns the slot of a broker that is registered or holds a replica.
    pub(crate) fn slot(&self, id: u32) -> Slot {
        let position = self.all.partition_point(|broker| broker.id < id);
        Slot::try_from(position).unwrap_or(Slot::MAX)
    }

    /// Counts the brokers in `slots` that share a rack with `slot`.
    pub(crate) fn in_rack_of(&self, slot: Slot, slots: &[Slot]) -> usize {
        let rack = self.get(slot).rack;
        let others = slots.iter();
        others
            .filter(|other| self.get(**other).rack == rack)
            .count()
    }

    /// Counts the distinct racks of `slots`. The rack of an unregistered broker is unknown.
    pub(crate) fn racks_of(&self, slots: &[Slot]) -> usize {
        let known = || {
            slots
                .iter()
                .map(|slot| self.get(*slot))
                .filter(|info| info.is_registered)
        };
        let is_first =
            |(at, info): &(usize, &Info)| known().take(*at).all(|other| other.rack != info.rack);
        known().enumerate().filter(is_first).count()
    }
}
