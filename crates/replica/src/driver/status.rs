//! Builds the member's status on request, and quorum events on change.

use std::sync::Arc;

use super::Driver;
use crate::status::out_of_service;
use crate::{QuorumEvent, Status};

impl Driver {
    /// Returns the member's current status. Cheap enough to call on every tick.
    pub fn status(&self) -> Status {
        let raft = self.core.raft.status();
        let (index, configuration) = raft.configuration;
        let rows = self.reports.rows(&configuration);
        let is_in_service = out_of_service(self.out.alarms()).is_none();
        Status {
            identity: self.identity.clone(),
            role: raft.role,
            term: raft.term,
            vote: raft.vote,
            leader: raft.leader,
            commit: raft.commit,
            last: raft.last,
            durable: raft.durable,
            start: raft.start,
            applied: self.image.applied(),
            projected: self.database.index(),
            projection: self.database.health().clone(),
            projection_lags: self.database_lags(),
            configuration: (index, Arc::new(configuration)),
            committed_membership_index: raft.committed_configuration_index,
            log_time: self.image.clock.at(self.now),
            feature_level: self.image.feature_level(),
            state_budget: self.state_budget(),
            snapshot: self.snapshots.newest(),
            ready: is_in_service && self.image.readiness.is_ready(),
            readable: is_in_service && self.image.readiness.is_readable(),
            no_space: self.log.disk.is_full(),
            stopping: self.shutdown.has_begun(),
            transferring: raft.transferring,
            peers: raft.peers,
            rows,
            alarms: self.out.alarms().clone(),
            claim: self.claim(),
            held_brokers: if self.core.leads() {
                self.all_held_brokers()
            } else {
                Vec::new()
            },
            is_leadership_frozen: self.is_leadership_frozen(),
            starting_brokers: self.starting_brokers(),
            is_shutdown_delayed: self.is_shutdown_delayed(),
            waiting: self.waiting(),
            counters: self.out.counters,
        }
    }

    /// Returns the number of pending requests, excluding bootstrap, transfer and snapshot requests.
    pub(super) fn waiting(&self) -> usize {
        self.requests.len() + self.database.waiting()
    }

    /// Emits a quorum event if any of its fields changed.
    pub(super) fn publish(&mut self) {
        self.out.event(QuorumEvent {
            role: self.core.role(),
            term: self.core.term(),
            leader: self.core.leader_node(),
            membership_index: self.core.raft.configuration().0,
            incarnation: self.identity.incarnation,
            stopping: self.shutdown.has_begun(),
        });
    }
}
