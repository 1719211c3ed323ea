//! Periodic partition leader elections, as in Kafka. The controller moves leadership back to
//! preferred replicas, and runs the unclean elections that no broker's return has triggered.

use std::mem;
use std::time::Duration;

use dmq_metadata::{Command, Operation, balance};

use crate::{LocalState, batches};

/// The time between steps.
pub const TICK: Duration = Duration::from_secs(1);
/// How often offline partitions are checked for an unclean election.
const UNCLEAN_INTERVAL: Duration = Duration::from_secs(5);
/// The most elections per round, which bounds memory use.
const ELECTIONS_MAX: usize = 100_000;

/// The memory of the active controller during one term.
#[derive(Debug)]
pub struct Balancer {
    preferred_at: Duration,
    unclean_at: Duration,
    /// The number of quarantines at the last step.
    quarantines: usize,
}

/// Elections of one kind.
#[derive(Debug)]
pub struct ElectionRound {
    /// `preferred` or `unclean`.
    pub kind: &'static str,
    pub partitions: usize,
    pub commands: Vec<Command>,
}

impl Balancer {
    /// A new controller waits a full interval before its first round.
    pub fn new(now: Duration) -> Self {
        Self {
            preferred_at: now,
            unclean_at: now,
            quarantines: 0,
        }
    }

    /// Runs once per [`TICK`].
    pub fn step(&mut self, local: LocalState<'_>) -> Vec<ElectionRound> {
        let LocalState { now, image, status } = local;
        let mut rounds = Vec::new();
        if status.is_leadership_frozen {
            *self = Self::new(now);
            return rounds;
        }
        if now >= self.unclean_at + UNCLEAN_INTERVAL {
            self.unclean_at = now;
            rounds.extend(round("unclean", balance::unclean_elections(image)));
        }
        // A broker that has passed its probation is in sync, so it need not wait for the interval.
        let quarantines = image.quarantines().count();
        let has_released = quarantines < mem::replace(&mut self.quarantines, quarantines);
        let elapsed = now.saturating_sub(self.preferred_at).as_secs();
        if balance::interval_seconds(image).is_some_and(|it| has_released || elapsed >= it) {
            self.preferred_at = now;
            rounds.extend(round("preferred", balance::elections(image)));
        }
        rounds
    }
}

fn round(kind: &'static str, elections: impl Iterator<Item = Operation>) -> Option<ElectionRound> {
    let elections: Vec<Operation> = elections.take(ELECTIONS_MAX).collect();
    (!elections.is_empty()).then(|| ElectionRound {
        kind,
        partitions: elections.len(),
        commands: batches(&elections),
    })
}

#[cfg(test)]
mod tests {
    use dmq_metadata::fixtures::{assigned, serving};
    use dmq_metadata::{BrokerId, SetQuarantine};

    use super::*;
    use crate::fixtures::Node;

    /// Broker 1 is in sync again, but has lost the leadership of `t`.
    fn imbalanced() -> Node {
        let mut cluster = serving(3);
        cluster.expect(assigned("t", &[&[1, 2, 3]]));
        cluster.fence(1);
        cluster.unfence(1);
        cluster.set_isr("t", 0, &[1, 2, 3]);
        Node::controller(cluster)
    }

    fn leader_after(balancer: &mut Balancer, node: &mut Node, second: u64) -> Option<BrokerId> {
        node.now = Duration::from_secs(second);
        for round in balancer.step(node.local()) {
            node.commit_all(round.commands);
        }
        node.cluster.partition("t", 0).leader
    }

    #[test]
    fn preferred_leader_returns_a_full_interval_after_a_hold() {
        let mut node = imbalanced();
        let mut balancer = Balancer::new(Duration::ZERO);
        node.status.is_leadership_frozen = true;
        assert_eq!(
            leader_after(&mut balancer, &mut node, 400),
            Some(BrokerId(2))
        );
        node.status.is_leadership_frozen = false;
        assert_eq!(
            leader_after(&mut balancer, &mut node, 699),
            Some(BrokerId(2))
        );
        assert_eq!(
            leader_after(&mut balancer, &mut node, 700),
            Some(BrokerId(1))
        );
    }

    #[test]
    fn release_of_a_broker_starts_a_round_at_once() {
        let mut node = imbalanced();
        let mut balancer = Balancer::new(Duration::ZERO);
        node.cluster.expect(SetQuarantine::manual(BrokerId(3), ""));
        assert_eq!(leader_after(&mut balancer, &mut node, 1), Some(BrokerId(2)));
        node.cluster.expect(SetQuarantine::release(BrokerId(3)));
        assert_eq!(leader_after(&mut balancer, &mut node, 2), Some(BrokerId(1)));
    }
}
