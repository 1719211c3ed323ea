//! Automatic leadership transfer when the controller cannot write its log or its database is
//! lagging. The controller stays if no other voter is healthier.

use dmq_metadata::Principal;
use dmq_raft::{MemberId, NodeId, PeerStatus};

use super::Driver;
use crate::{AlarmKind, ProjectionHealth};

/// The backoff after a failed transfer, as a multiple of the transfer timeout. It is long because
/// writes are held during each attempt.
const RETRY_FACTOR: u64 = 10;

/// Why this controller should give up leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reason {
    /// The log disk is full.
    Full,
    /// The log disk is stalled.
    Stalled,
    /// The database is lagging.
    Lagging,
}

/// Rate limits for automatic transfers.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct TransferLimits {
    /// The reason for the transfer in progress.
    running: Option<Reason>,
    /// The earliest tick for any transfer.
    next: u64,
    /// The earliest tick for a transfer caused by a stalled disk.
    next_by_disk: u64,
    /// The earliest tick for a transfer caused by a lagging database.
    next_by_database: u64,
}

impl TransferLimits {
    fn allows(&self, reason: Reason, now: u64) -> bool {
        let next = match reason {
            Reason::Full => 0,
            Reason::Stalled => self.next_by_disk,
            Reason::Lagging => self.next_by_database,
        };
        now >= next.max(self.next)
    }

    /// Starts the cooldown if leadership was lost through an automatic transfer.
    pub(super) fn leadership_lost(&mut self, now: u64, cooldown: u64) {
        match self.running.take() {
            Some(Reason::Stalled) => self.next_by_disk = now + cooldown,
            Some(Reason::Lagging) => self.next_by_database = now + cooldown,
            Some(Reason::Full) | None => {}
        }
    }

    pub(super) fn aborted(&mut self) {
        self.running = None;
    }

    /// Starts the database cooldown when leadership is transferred to this member. The previous
    /// controller's database may have been lagging, and leadership must not keep moving for that
    /// reason.
    pub(super) fn chosen(&mut self, now: u64, cooldown: u64) {
        self.next_by_database = now + cooldown;
    }
}

impl Driver {
    /// Checks the log's write latency once per tick.
    pub(super) fn watch_disk(&mut self) {
        let disk = &mut self.log.disk;
        disk.watch_latency(self.now, self.settings.projected_wait_ticks);
        let before = disk.is_stalled();
        let stalled = disk.check(self.now, self.settings.stall_ticks);
        if stalled != before {
            let text = "a log write is not completing: the disk is stalled or extremely slow";
            let detail = stalled.then(|| text.to_owned());
            self.out.alarm(AlarmKind::DiskStalled, detail);
            self.disk_changed();
        }
    }

    /// Records that the log disk has filled up, or has space again.
    pub(super) fn set_full(&mut self, full: bool) {
        self.log.disk.set_full(full);
        let text = "the log disk is full; this node cannot be the controller until space is freed";
        let detail = full.then(|| text.to_owned());
        self.out.alarm(AlarmKind::NoSpace, detail);
        self.disk_changed();
    }

    fn disk_changed(&mut self) {
        self.update_campaigning();
        self.reports.record_log(self.log.disk.is_blocked());
        self.transfer_if_unfit();
    }

    /// Transfers leadership if this controller is unhealthy and another voter is healthy.
    pub(super) fn transfer_if_unfit(&mut self) {
        let busy = self.transfer.is_running() || self.shutdown.has_begun();
        if !self.core.leads() || busy || self.image.is_stopped() {
            return;
        }
        let Some(reason) = self.unfit() else { return };
        if !self.transfer.limits.allows(reason, self.now) {
            return;
        }
        if let Some(to) = self.healthier_voter(reason) {
            let longest = u64::from(self.settings.raft.transfer_ticks);
            let limits = &mut self.transfer.limits;
            limits.next = self.now + RETRY_FACTOR * longest;
            limits.running = Some(reason);
            let because = match reason {
                Reason::Full => ", because its log disk is full",
                Reason::Stalled => ", because its log disk has stalled",
                Reason::Lagging => ", because its database is lagging",
            };
            self.record_transfer(Principal::controller(), to, because);
            self.start_transfer(Some(to), None);
            if !self.transfer.is_running() {
                self.transfer.limits.aborted();
            }
        }
    }

    fn unfit(&self) -> Option<Reason> {
        if self.log.disk.is_full() {
            return Some(Reason::Full);
        }
        if self.log.disk.is_stalled() {
            return Some(Reason::Stalled);
        }
        // A rebuild is expected to take a while, and responses do not wait for it.
        let copies = *self.database.health() == ProjectionHealth::Rebuilding;
        let lags = !copies && self.database_lags();
        lags.then_some(Reason::Lagging)
    }

    /// Picks a healthier voter. If this member cannot write, the eligible voters must form a
    /// majority without it, or they could neither elect a controller nor commit anything.
    fn healthier_voter(&self, reason: Reason) -> Option<NodeId> {
        let mut eligible = self.eligible_voters();
        if reason == Reason::Lagging {
            eligible.retain(|peer| self.reports.projection_healthy(&peer.member));
            return self.successor_of(&eligible);
        }
        let is_eligible = |member: &MemberId| eligible.iter().any(|peer| peer.member == *member);
        let majority = self.core.configuration().has_quorum(is_eligible);
        self.successor_of(&eligible).filter(|_| majority)
    }

    /// Picks the best target for a transfer, regardless of its reason.
    pub(super) fn best_successor(&self) -> Option<NodeId> {
        self.successor_of(&self.eligible_voters())
    }

    /// Picks the voter with the longest log. Voters whose image is far behind come last, because
    /// they would not take over.
    fn successor_of(&self, eligible: &[PeerStatus]) -> Option<NodeId> {
        let ready = |peer: &PeerStatus| !self.reports.holds_back(&peer.member);
        // Ties go to the lowest id.
        let best = eligible
            .iter()
            .rev()
            .max_by_key(|peer| (ready(peer), peer.matched));
        best.map(|peer| peer.member.node)
    }

    /// Returns the other voters that are responsive, are not shutting down and can write their log.
    fn eligible_voters(&self) -> Vec<PeerStatus> {
        let voters = &self.core.configuration().voters;
        let is_eligible = |peer: &PeerStatus| {
            voters.contains(&peer.member)
                && !peer.stopping
                && peer.silent_ticks < self.settings.raft.election_ticks
                && !self.reports.log_blocked(&peer.member)
        };
        let peers = self.core.raft.status().peers;
        peers.into_iter().filter(is_eligible).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COOLDOWN: u64 = 1_000;

    #[test]
    fn leadership_transfers_are_rate_limited_unless_the_disk_is_full() {
        let mut limits = TransferLimits::default();
        let reasons = [Reason::Full, Reason::Stalled, Reason::Lagging];
        for reason in reasons {
            assert!(limits.allows(reason, 0));
            limits.running = Some(reason);
            limits.leadership_lost(10, COOLDOWN);
        }
        let allowed =
            |limits: &TransferLimits, now| reasons.map(|reason| limits.allows(reason, now));
        assert_eq!(allowed(&limits, 1_009), [true, false, false]);
        assert_eq!(allowed(&limits, 1_010), [true, true, true]);
        limits.leadership_lost(1_010, COOLDOWN);
        assert_eq!(
            allowed(&limits, 1_010),
            [true, true, true],
            "losing leadership for another reason starts no cooldown"
        );
        limits.chosen(1_010, COOLDOWN);
        assert_eq!(allowed(&limits, 1_010), [true, true, false]);
    }
}
