//! State shared by all clients.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::history::History;
use super::topics::Topics;
use crate::load::{Endpoint, Meter};

#[derive(Debug)]
pub(super) struct Shared {
    pub(super) meter: Arc<Meter>,
    nodes: Mutex<Vec<Endpoint>>,
    topics: Mutex<Topics>,
    history: Mutex<History>,
    /// Next unused number in this run.
    fresh: AtomicU64,
}

impl Shared {
    pub(super) fn new() -> Self {
        Self {
            meter: Arc::default(),
            nodes: Mutex::default(),
            topics: Mutex::new(Topics::new()),
            history: Mutex::default(),
            fresh: AtomicU64::new(1_000),
        }
    }

    /// Returns a number that is unique within this run.
    pub(super) fn fresh(&self) -> u64 {
        self.fresh.fetch_add(1, Ordering::Relaxed)
    }

    pub(super) fn nodes(&self) -> MutexGuard<'_, Vec<Endpoint>> {
        self.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn topics(&self) -> MutexGuard<'_, Topics> {
        self.topics.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
