//! Tracks whether any request is waiting for the projector. If none is, the projector writes larger
//! batches less often.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use tokio::sync::Notify;

/// Counts the requests that are waiting for the database. Clones share the count.
#[derive(Clone, Debug, Default)]
pub struct Waiters(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    waiting: AtomicUsize,
    /// Set during shutdown, so that the remaining changes are flushed promptly.
    stopping: AtomicBool,
    arrived: Notify,
}

/// Guard that counts as one waiting request until it is dropped.
#[derive(Debug)]
pub struct Waiting(Waiters);

impl Waiters {
    /// Registers a waiting request.
    pub fn enter(&self) -> Waiting {
        if self.0.waiting.fetch_add(1, Ordering::AcqRel) == 0 {
            self.0.arrived.notify_one();
        }
        Waiting(self.clone())
    }

    /// Disables batching delays for the rest of the process's life.
    pub fn stop(&self) {
        self.0.stopping.store(true, Ordering::Release);
        self.0.arrived.notify_one();
    }

    /// Whether a request is waiting or the node is shutting down.
    pub(super) fn is_urgent(&self) -> bool {
        self.0.waiting.load(Ordering::Acquire) > 0 || self.0.stopping.load(Ordering::Acquire)
    }

    /// Resolves once demand has become urgent since the last call.
    pub(super) async fn arrived(&self) {
        self.0.arrived.notified().await;
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        (self.0).0.waiting.fetch_sub(1, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn projection_is_urgent_while_a_request_waits() {
        let waiters = Waiters::default();
        assert!(!waiters.is_urgent());
        let (first, second) = (waiters.enter(), waiters.enter());
        waiters.arrived().await;
        drop(first);
        assert!(waiters.is_urgent());
        drop(second);
        assert!(!waiters.is_urgent());
    }

    #[tokio::test]
    async fn projection_is_urgent_during_shutdown() {
        let waiters = Waiters::default();
        waiters.stop();
        waiters.arrived().await;
        assert!(waiters.is_urgent());
    }
}
