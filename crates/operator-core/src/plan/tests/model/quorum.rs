//! Models elections and replication, to the extent that the operator can observe them.

use super::World;

/// A voter within this many entries of the leader counts as caught up.
pub(super) const CAUGHT_UP: u64 = 1_000;
/// Entries per second that a lagging member catches up by.
const CATCH_UP_RATE: u64 = 800;

impl World {
    /// Whether the node is running. It keeps responding, voting and replicating while its pod
    /// terminates.
    pub(super) fn up(&self, ordinal: i32) -> bool {
        self.pods
            .get(&ordinal)
            .is_some_and(|pod| pod.up_since.is_some())
    }

    pub(super) fn stopping(&self, ordinal: i32) -> bool {
        self.pods
            .get(&ordinal)
            .is_some_and(|pod| pod.stopping_since.is_some())
    }

    pub(super) fn lag(&self, ordinal: i32) -> u64 {
        self.disks.get(&ordinal).map_or(self.commit, |disk| {
            self.commit - disk.matched.min(self.commit)
        })
    }

    /// Whether the node is a caught-up voter that is not shutting down.
    pub(super) fn is_healthy_voter(&self, ordinal: i32) -> bool {
        self.votes(ordinal) && !self.stopping(ordinal) && self.lag(ordinal) <= CAUGHT_UP
    }

    pub(super) fn majority(&self) -> usize {
        self.voting().len() / 2 + 1
    }

    pub(super) fn replicate(&mut self) {
        if self.configs.is_empty() {
            return;
        }
        if self.leader.is_some_and(|leader| !self.votes(leader)) || !self.has_quorum() {
            self.leader = None;
        }
        self.transfer_if_stopping();
        self.elect();
        if self.leader.is_some() {
            self.settle_members();
        }
        let Some(leader) = self.leader else { return };
        let voting = self.voting().into_iter();
        let stored = voting.filter(|voter| self.votes(*voter) && self.lag(*voter) == 0);
        if stored.count() >= self.majority() {
            self.commit += 1;
        }
        let reaches = self.pods.get(&leader).map_or(0, |pod| pod.book);
        for ordinal in self.following() {
            let (follows, leads) = (self.follows(ordinal), self.leader == Some(ordinal));
            let (commit, config) = (self.commit, self.membership());
            if let Some(disk) = self.disks.get_mut(&ordinal)
                && follows
                && ordinal < reaches
            {
                disk.config = config;
                disk.matched = if leads {
                    commit
                } else {
                    commit.min(disk.matched + CATCH_UP_RATE)
                };
            }
        }
    }

    fn transfer_if_stopping(&mut self) {
        let Some(leader) = self.leader else { return };
        if !self.stopping(leader) {
            return;
        }
        let next = self
            .voting()
            .into_iter()
            .find(|ordinal| *ordinal != leader && self.is_healthy_voter(*ordinal));
        if let Some(next) = next {
            self.lead(next);
        }
    }

    /// Elects a voter with a complete log after two seconds without a leader.
    fn elect(&mut self) {
        if self.leader.is_some() || !self.has_quorum() {
            self.electing = 0;
            return;
        }
        self.electing += 1;
        if self.electing < 2 {
            return;
        }
        let newest = self.commit;
        let able: Vec<i32> = self
            .voting()
            .into_iter()
            .filter(|ordinal| self.votes(*ordinal) && !self.stopping(*ordinal))
            .filter(|ordinal| self.disks[ordinal].matched >= newest)
            .collect();
        if able.is_empty() {
            return;
        }
        let lot = usize::try_from(self.term).expect("in range") % able.len();
        self.lead(able[lot]);
    }

    /// Makes this node the leader of the next term.
    pub(in crate::plan::tests) fn lead(&mut self, ordinal: i32) {
        self.leader = Some(ordinal);
        self.term += 1;
        self.electing = 0;
        self.checker.elections += 1;
        let (commit, config) = (self.commit, self.membership());
        if let Some(disk) = self.disks.get_mut(&ordinal) {
            disk.config = config;
            disk.matched = commit;
        }
    }

    /// Moves leadership without the operator requesting it.
    pub(in crate::plan::tests) fn change_leader(&mut self) {
        let Some(leader) = self.leader else { return };
        let next = self
            .voting()
            .into_iter()
            .rfind(|ordinal| *ordinal != leader && self.is_healthy_voter(*ordinal));
        if let Some(next) = next {
            self.lead(next);
        }
    }

    /// Makes a follower lag far behind, provided the others form a caught-up majority.
    pub(in crate::plan::tests) fn fall_behind(&mut self, ordinal: i32) {
        let others = self
            .voting()
            .into_iter()
            .filter(|other| *other != ordinal && self.votes(*other) && self.lag(*other) == 0)
            .count();
        if self.leader.is_none() || self.leader == Some(ordinal) || others < self.majority() {
            return;
        }
        self.commit += 3_000;
        for other in self.voting() {
            let commit = self.commit;
            let keeps_up = other != ordinal && self.votes(other);
            if let Some(disk) = self.disks.get_mut(&other)
                && keeps_up
            {
                disk.matched = commit;
            }
        }
    }
}
