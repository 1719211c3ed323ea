//! Replica placement for new partitions, following the rules of Kafka's `StripedReplicaPlacer`. A
//! partition's replicas are on distinct brokers and spread across racks, unfenced brokers are
//! preferred, a fenced broker is never the leader, and the starting point is random.
//!
//! Brokers are arranged in a ring that alternates between racks. Leaders are assigned round-robin,
//! so leader counts differ by at most one. Followers are the brokers with the fewest replicas so
//! far. Ties go to the broker that is furthest from its next turn as leader, which keeps replica
//! counts balanced at the end of each round. The ring is shuffled after each round, so that a
//! leader's partitions get different followers.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use dmq_ids::Rng;

use crate::rows::ids::BrokerId;
use crate::rows::names::Rack;
use crate::rows::rejection::{Rejection, RejectionCause, RejectionCode};

/// A broker that can be assigned replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Candidate {
    pub(crate) id: BrokerId,
    /// Brokers without a rack are treated as a single rack.
    pub(crate) rack: Option<Rack>,
    /// A fenced broker can be a follower but not a leader.
    pub(crate) fenced: bool,
    /// A demoted broker comes last, and leads only if no other can.
    pub(crate) demoted: bool,
}

/// Returns the replicas of each partition, with the leader first. `candidates` must be sorted by
/// ID.
///
/// # Errors
/// Returns `INVALID_REPLICATION_FACTOR` if there are too few brokers or all are fenced.
pub(crate) fn place(
    seed: u64,
    candidates: &[Candidate],
    partitions: u32,
    replication_factor: u32,
) -> Result<Vec<Vec<BrokerId>>, Rejection> {
    check_brokers(candidates, replication_factor)?;
    let mut placer = Placer::new(seed, candidates);
    let demoted = candidates.iter().filter(|broker| broker.demoted);
    let demoted: Vec<BrokerId> = demoted.map(|broker| broker.id).collect();
    let next = |_| {
        let mut replicas = placer.place(replication_factor);
        replicas[1..].sort_by_key(|id| demoted.contains(id));
        replicas
    };
    Ok((0..partitions).map(next).collect())
}

fn check_brokers(candidates: &[Candidate], replication_factor: u32) -> Result<(), Rejection> {
    let reject = |rule: &str| {
        let code = RejectionCode::InvalidReplicationFactor;
        Rejection::new(code, "replicationFactor", replication_factor, rule)
    };
    if (candidates.len() as u64) < u64::from(replication_factor) {
        let rule = format!("only {} broker(s) are registered", candidates.len());
        Err(reject(&rule))
    } else if candidates.iter().all(|broker| broker.fenced) {
        let rule = "all brokers are fenced, so no leader can be elected";
        Err(reject(rule).due_to(RejectionCause::FencedBrokers))
    } else {
        Ok(())
    }
}

/// The placement state for one command.
struct Placer {
    random: Rng,
    racks: Vec<Vec<Slot>>,
    ring: Vec<Slot>,
    /// The ring position of the next leader.
    next: usize,
}

/// A broker in the ring.
#[derive(Clone, Copy)]
struct Slot {
    id: BrokerId,
    rack: usize,
    fenced: bool,
    may_lead: bool,
    /// The number of replicas assigned so far.
    replicas: u32,
}

impl Placer {
    fn new(seed: u64, candidates: &[Candidate]) -> Self {
        let mut by_rack: BTreeMap<Option<&Rack>, Vec<&Candidate>> = BTreeMap::new();
        for broker in candidates {
            by_rack
                .entry(broker.rack.as_ref())
                .or_default()
                .push(broker);
        }
        let needs_demoted = candidates.iter().all(|it| it.fenced || it.demoted);
        let slot = |rack: usize, broker: &Candidate| Slot {
            id: broker.id,
            rack,
            fenced: broker.fenced,
            may_lead: !broker.fenced && (needs_demoted || !broker.demoted),
            replicas: 0,
        };
        let racks = by_rack.into_values().enumerate();
        let racks = racks.map(|(rack, brokers)| {
            brokers
                .into_iter()
                .map(|broker| slot(rack, broker))
                .collect()
        });
        let mut placer = Self {
            random: Rng::new(seed),
            racks: racks.collect(),
            ring: Vec::new(),
            next: 0,
        };
        placer.shuffle();
        placer
    }

    /// Chooses the replicas for the next partition.
    fn place(&mut self, replication_factor: u32) -> Vec<BrokerId> {
        let leader = self.next_leader();
        let mut used_racks = vec![0_u32; self.racks.len()];
        let mut replicas = vec![self.take(leader, &mut used_racks)];
        for _ in 1..replication_factor {
            if let Some(follower) = self.best_follower(leader, &replicas, &used_racks) {
                replicas.push(self.take(follower, &mut used_racks));
            }
        }
        replicas
    }

    /// Returns the position of the next leader, starting a new round at the end of the ring.
    fn next_leader(&mut self) -> usize {
        loop {
            if self.next == self.ring.len() {
                self.collect_racks();
                self.shuffle();
            }
            let position = self.next;
            self.next += 1;
            if self.ring[position].may_lead {
                return position;
            }
        }
    }

    /// Returns the position of the best follower. It scans backwards from the leader, so that ties
    /// go to the broker furthest from its next turn as leader. This is the hot path, because it
    /// visits every broker for each new partition.
    fn best_follower(
        &self,
        leader: usize,
        replicas: &[BrokerId],
        used_racks: &[u32],
    ) -> Option<usize> {
        let mut best = None;
        for part in [0..leader, leader + 1..self.ring.len()] {
            for at in part.rev() {
                let slot = &self.ring[at];
                let load = (used_racks[slot.rack], slot.fenced, slot.replicas);
                let is_better = best.is_none_or(|(least, _)| load < least);
                if is_better && !replicas.contains(&slot.id) {
                    best = Some((load, at));
                }
            }
        }
        best.map(|(_, at)| at)
    }

    fn take(&mut self, position: usize, used_racks: &mut [u32]) -> BrokerId {
        let slot = &mut self.ring[position];
        slot.replicas += 1;
        used_racks[slot.rack] += 1;
        slot.id
    }

    /// Moves the brokers from the ring back into their racks.
    fn collect_racks(&mut self) {
        self.racks.iter_mut().for_each(Vec::clear);
        for slot in self.ring.drain(..) {
            self.racks[slot.rack].push(slot);
        }
    }

    /// Builds a new ring by shuffling the racks and their brokers, then taking one broker from each
    /// rack in turn.
    fn shuffle(&mut self) {
        let mut racks = self.racks.clone();
        shuffle(&mut self.random, &mut racks);
        for rack in &mut racks {
            shuffle(&mut self.random, rack);
        }
        let longest = racks.iter().map(Vec::len).max().unwrap_or(0);
        let turn = |turn: usize| racks.iter().filter_map(move |rack| rack.get(turn).copied());
        self.ring = (0..longest).flat_map(turn).collect();
        self.next = 0;
    }
}

/// Performs a Fisher-Yates shuffle.
fn shuffle<T>(random: &mut Rng, items: &mut [T]) {
    for last in (1..items.len()).rev() {
        items.swap(last, random.below(last + 1));
    }
}
