//! The driver's pending requests, except for bootstrap, transfer and snapshot requests.

use super::admin_queue::AdminQueue;
use super::heartbeats::Heartbeats;
use super::membership::MemberChanges;
use super::proposals::PendingProposal;
use super::reads::Reads;
use super::writes::Writes;
use crate::Settings;

/// Pending requests, grouped by what they are waiting for.
#[derive(Debug)]
pub(super) struct Requests {
    /// Admin commands waiting for earlier ones to be applied.
    pub(super) admin: AdminQueue<PendingProposal>,
    /// Commands waiting for the next group.
    pub(super) arrived: Vec<PendingProposal>,
    /// Commands waiting for a controller or a feature level.
    pub(super) deferred: Vec<PendingProposal>,
    /// Commands that have been appended to the log.
    pub(super) writes: Writes,
    pub(super) reads: Reads,
    pub(super) heartbeats: Heartbeats,
    pub(super) changes: MemberChanges,
    /// Whether the runtime has no open requests left.
    pub(super) is_drained: bool,
}

impl Requests {
    pub(super) fn new(settings: &Settings) -> Self {
        Self {
            admin: AdminQueue::new(settings.admin_weight_max),
            arrived: Vec::new(),
            deferred: Vec::new(),
            writes: Writes::default(),
            reads: Reads::new(settings),
            heartbeats: Heartbeats::default(),
            changes: MemberChanges::default(),
            is_drained: false,
        }
    }

    pub(super) fn len(&self) -> usize {
        let commands =
            self.admin.len() + self.arrived.len() + self.deferred.len() + self.writes.len();
        commands + self.reads.len() + self.heartbeats.len() + self.changes.len()
    }
}
