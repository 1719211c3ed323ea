//! What the controller knows about jobs beyond the image.

use std::collections::BTreeMap;
use std::time::Duration;

use dmq_metadata::moves::{JobId, Jobs};
use dmq_metadata::{FeatureLevel, Image};
use dmq_rebalance::jobs::{Observed, Reason};
use dmq_rebalance::sizes::Snapshot;

use crate::LocalState;

/// The part of the scheduler's memory that requests and plans read between turns.
#[derive(Clone, Debug, Default)]
pub struct Board {
    /// The jobs, unless the image has them.
    pub(super) in_memory: Option<Jobs>,
    pub waits: BTreeMap<JobId, Wait>,
}

/// Why a job has taken no step.
#[derive(Clone, Debug)]
pub struct Wait {
    /// What it waits for, or the error after which it waits to retry.
    pub reason: Result<Reason, String>,
    pub decided_at: Duration,
}

impl Board {
    /// Returns the jobs, wherever they are kept.
    pub fn jobs<'a>(&'a self, image: &'a Image) -> &'a Jobs {
        self.in_memory.as_ref().unwrap_or_else(|| image.jobs())
    }

    /// Whether the jobs are in the log, and so survive a failover.
    pub fn is_durable(&self, image: &Image) -> bool {
        image.feature_level() >= FeatureLevel::MOVE_JOBS && self.in_memory.is_none()
    }

    pub fn observe<'a>(&'a self, local: LocalState<'a>, sizes: &'a Snapshot) -> Observed<'a> {
        Observed {
            image: local.image,
            jobs: self.jobs(local.image),
            sizes,
            now: local.status.log_time.max(local.image.log_time()),
            is_held: local.status.is_leadership_frozen,
        }
    }

    pub(super) fn wait(&mut self, id: JobId, reason: Result<Reason, String>, now: Duration) {
        let decided_at = now;
        self.waits.insert(id, Wait { reason, decided_at });
    }
}
