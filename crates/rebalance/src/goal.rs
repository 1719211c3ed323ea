//! What each goal allows a partition to do.

use crate::brokers::{Brokers, Slot};
use crate::cluster::Row;
use crate::partitions::Choice;
use crate::{PlanError, SkipReason};

/// What a plan should achieve. No goal adds a replica to an offline, cordoned or drained broker. A
/// cordoned broker becomes a preferred leader only if the old one must go and no open broker can.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Goal {
    /// Moves every replica off these brokers, and no other working replica. They need not be
    /// registered. An ID without replicas is not an error, so a finished drain can be repeated.
    Drain(Vec<u32>),
    /// Replaces failed replicas, repairs rack spread, and evens out replicas, topics, bytes and
    /// preferred leaders.
    Rebalance,
    /// Only adds or only removes working replicas, until each partition has this many.
    ReplicationFactor(u32),
    /// Evens out preferred leaders among the in-sync replicas, and copies nothing.
    RebalanceLeaders,
    /// Puts these brokers last in their partitions' replicas, and copies nothing.
    Demote(Vec<u32>),
}

/// A selected partition.
pub(crate) struct Subject<'a> {
    pub(crate) index: usize,
    pub(crate) row: Row,
    pub(crate) replicas: &'a [Slot],
    pub(crate) isr: &'a [u32],
    pub(crate) failed: &'a [u32],
}

impl Subject<'_> {
    fn has_failed(&self, brokers: &Brokers, slot: Slot) -> bool {
        self.failed.contains(&brokers.get(slot).id)
    }

    /// Whether a replica could take over from a demoted broker right now.
    fn can_succeed(&self, brokers: &Brokers, slot: Slot) -> bool {
        let broker = brokers.get(slot);
        broker.is_online && !broker.only_follows && self.isr.contains(&broker.id)
    }

    /// Whether a demoted broker leads or would lead, unless the preferred leader changes.
    fn needs_successor(&self, brokers: &Brokers) -> bool {
        let mut demoted = self.replicas.iter().map(|slot| brokers.get(*slot));
        let leads = demoted.any(|it| it.is_demoted && self.row.leader == Some(it.id));
        self.replicas.first().is_some_and(|first| {
            brokers.get(*first).is_demoted || (leads && !self.can_succeed(brokers, *first))
        })
    }
}

/// Whether a partition takes part in a plan.
pub(crate) enum Verdict {
    Unaffected,
    Skip(SkipReason),
    Choose,
}

impl Goal {
    pub(crate) fn check(&self) -> Result<(), PlanError> {
        match self {
            Self::Drain(ids) if ids.is_empty() => Err(PlanError::NothingToDrain),
            Self::ReplicationFactor(0) => Err(PlanError::ZeroReplicationFactor),
            _ => Ok(()),
        }
    }

    pub(crate) fn drained(&self) -> &[u32] {
        match self {
            Self::Drain(ids) => ids,
            _ => &[],
        }
    }

    pub(crate) fn demoted(&self) -> &[u32] {
        match self {
            Self::Demote(ids) => ids,
            _ => &[],
        }
    }

    pub(crate) fn only_reorders(&self) -> bool {
        matches!(self, Self::RebalanceLeaders | Self::Demote(_))
    }

    pub(crate) fn rebalances(&self) -> bool {
        matches!(self, Self::Rebalance | Self::RebalanceLeaders)
    }

    /// Writes the partition's choice of replicas under this goal to `choice`.
    pub(crate) fn describe(&self, brokers: &Brokers, subject: &Subject<'_>, choice: &mut Choice) {
        let replicas = subject.replicas;
        choice.reset(match self {
            Self::ReplicationFactor(factor) => *factor as usize,
            _ => replicas.len(),
        });
        if *self == Self::Rebalance && subject.failed.is_empty() {
            choice.options.extend(replicas);
            choice.homes = replicas.len();
            choice.is_open = true;
        } else if choice.size < replicas.len() {
            shrink(brokers, subject, choice);
        } else {
            let stays = |slot: &&Slot| !brokers.get(**slot).is_drained;
            choice.fixed.extend(replicas.iter().filter(stays));
            choice.is_open = true;
            let is_affected = *self == Self::Rebalance || choice.fixed.len() < choice.size;
            if is_affected && !subject.failed.is_empty() {
                replace_failed(brokers, subject, choice);
            }
        }
        // A single replica is the leader.
        let only_follows = |slot: &Slot| brokers.get(*slot).only_follows;
        let may_lead = |slot: Slot| !only_follows(&slot) && !choice.barred.contains(&slot);
        if choice.size == 1 && choice.is_open && brokers.open().any(may_lead) {
            let others = brokers.open().filter(|slot| !replicas.contains(slot));
            choice.barred.extend(others.filter(only_follows));
        }
    }

    /// Decides whether a partition can make its `choice`, given the number of open brokers.
    pub(crate) fn judge(
        &self,
        brokers: &Brokers,
        open: usize,
        subject: &Subject<'_>,
        choice: &Choice,
    ) -> Result<Verdict, PlanError> {
        let (partition, min_insync) = (subject.index, subject.row.min_insync);
        if self.only_reorders() {
            return Ok(self.judge_reordering(brokers, subject));
        }
        let is_unchanged =
            choice.size == subject.replicas.len() && choice.fixed.len() == choice.size;
        if is_unchanged && (*self != Self::Rebalance || subject.failed.is_empty()) {
            return Ok(Verdict::Unaffected);
        }
        if let Self::ReplicationFactor(factor) = *self
            && choice.size < subject.replicas.len()
            && factor < min_insync
        {
            return Err(PlanError::BelowMinInsync {
                partition,
                factor,
                min_insync,
            });
        }
        let listed = || {
            choice
                .fixed
                .iter()
                .chain(&choice.options)
                .map(|slot| brokers.get(*slot))
        };
        let available = open + listed().filter(|broker| !broker.is_open).count();
        if available < choice.size {
            return Err(PlanError::TooFewBrokers {
                partition,
                needed: choice.size,
                available,
            });
        }
        if subject.row.leader.is_none() {
            return Ok(Verdict::Skip(SkipReason::NoLeader));
        }
        if let Some(broker) = listed().find(|broker| !broker.is_registered) {
            return Ok(Verdict::Skip(SkipReason::UnregisteredBroker(broker.id)));
        }
        // Moving a working replica instead would repair nothing, and could not complete.
        let kept = listed().find(|broker| subject.failed.contains(&broker.id));
        let is_working = |slot: &&Slot| !subject.has_failed(brokers, **slot);
        let mut working = subject.replicas.iter().filter(is_working);
        if let Some(broker) = kept
            && (is_unchanged || working.any(|slot| brokers.get(*slot).is_drained))
        {
            return Ok(Verdict::Skip(SkipReason::OfflineDirectory(broker.id)));
        }
        // An outage is no reason to evacuate a broker. Moving the partition's other replicas would
        // stall, because a reassignment does not complete while that would shrink the ISR.
        let only_balances = *self == Self::Rebalance && subject.failed.is_empty();
        let offline = listed().find(|broker| only_balances && !broker.is_online);
        Ok(offline.map_or(Verdict::Choose, |broker| {
            Verdict::Skip(SkipReason::OfflineBroker(broker.id))
        }))
    }

    /// A reordering takes effect at once, so an offline follower does not hold it up.
    fn judge_reordering(&self, brokers: &Brokers, subject: &Subject<'_>) -> Verdict {
        let replicas = || subject.replicas.iter().map(|slot| brokers.get(*slot));
        let needs_successor = subject.needs_successor(brokers);
        let is_affected = match self {
            Self::Demote(_) => needs_successor || !replicas().is_sorted_by_key(|it| it.is_demoted),
            _ => subject.replicas.len() > 1,
        };
        let can_succeed = |slot: &Slot| subject.can_succeed(brokers, *slot);
        let offline = replicas().next().filter(|first| !first.is_online);
        if !is_affected {
            Verdict::Unaffected
        } else if subject.row.leader.is_none() {
            Verdict::Skip(SkipReason::NoLeader)
        } else if let Some(broker) = replicas().find(|broker| !broker.is_registered) {
            Verdict::Skip(SkipReason::UnregisteredBroker(broker.id))
        } else if needs_successor && !subject.replicas.iter().any(can_succeed) {
            Verdict::Skip(SkipReason::NoSuccessor)
        } else if let Some(broker) = offline.filter(|_| self.rebalances()) {
            Verdict::Skip(SkipReason::OfflineBroker(broker.id))
        } else {
            Verdict::Choose
        }
    }

    /// Lists the brokers that may become the preferred leader of `target`, in its order. The list
    /// stays empty if there is nothing to choose.
    pub(crate) fn list_leaders(
        &self,
        brokers: &Brokers,
        subject: &Subject<'_>,
        target: &[Slot],
        options: &mut Vec<Slot>,
    ) {
        let kept = (target.first()).filter(|first| subject.replicas.first() == Some(first));
        if kept.is_some() && !self.rebalances() && !subject.needs_successor(brokers) {
            return;
        }
        let is_fit = |slot: &&Slot| {
            if self.only_reorders() {
                subject.can_succeed(brokers, **slot)
            } else {
                brokers.get(**slot).is_online && !subject.has_failed(brokers, **slot)
            }
        };
        let may_stay = kept.filter(|_| self.rebalances());
        let may_lead = |slot: &&Slot| !brokers.get(**slot).only_follows && is_fit(slot);
        let is_open = |slot: &&Slot| brokers.get(**slot).is_open && may_lead(slot);
        options.extend((target.iter()).filter(|slot| may_stay == Some(slot) || is_open(slot)));
        if options.is_empty() {
            options.extend(target.iter().filter(may_lead));
        }
        if options.is_empty() {
            options.extend(target.iter().filter(is_fit));
        }
    }
}

/// Gives up as many failed replicas as there are spare brokers to replace them.
fn replace_failed(brokers: &Brokers, subject: &Subject<'_>, choice: &mut Choice) {
    let unused = brokers
        .open()
        .filter(|slot| !subject.replicas.contains(slot));
    let spare = unused
        .count()
        .saturating_sub(choice.size - choice.fixed.len());
    let failed = choice
        .fixed
        .iter()
        .filter(|slot| subject.has_failed(brokers, **slot));
    choice.barred.extend(failed.take(spare));
    choice.fixed.retain(|slot| !choice.barred.contains(slot));
}

/// How much a replica is worth keeping, from most to least.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Health {
    Leader,
    InSync,
    InSyncButOffline,
    Lagging,
    Offline,
    Failed,
    Unregistered,
}

/// Keeps the healthiest replicas. Racks and load only decide among equally healthy ones.
fn shrink(brokers: &Brokers, subject: &Subject<'_>, choice: &mut Choice) {
    let health = |slot: &Slot| {
        let broker = brokers.get(*slot);
        match (subject.isr.contains(&broker.id), broker.is_online) {
            _ if !broker.is_registered => Health::Unregistered,
            _ if subject.has_failed(brokers, *slot) => Health::Failed,
            _ if subject.row.leader == Some(broker.id) => Health::Leader,
            (true, true) => Health::InSync,
            (true, false) => Health::InSyncButOffline,
            (false, true) => Health::Lagging,
            (false, false) => Health::Offline,
        }
    };
    choice.options.extend(subject.replicas);
    choice.options.sort_by_key(health);
    let worst = health(&choice.options[choice.size - 1]);
    choice.options.retain(|slot| health(slot) <= worst);
    let better = choice.options.partition_point(|slot| health(slot) < worst);
    choice.fixed.extend(choice.options.drain(..better));
}
