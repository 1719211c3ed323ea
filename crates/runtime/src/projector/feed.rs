//! The feed that carries changes from the applier to the projector.
//!
//! The applier writes to the feed directly, so it never waits for the database, however long that
//! blocks the projector's thread. The feed bounds its own memory use in the meantime.

use std::sync::{Arc, Mutex, PoisonError};

use dmq_replica::{DriverInput, FeedInput, ProjectorFeed};
use tokio::sync::Notify;

use crate::queue::Sender;

/// The applier's end of the feed. Dropping it stops the projector.
pub struct FeedInlet(Arc<Shared>);

/// The projector's end of the feed.
pub struct FeedOutlet {
    shared: Arc<Shared>,
    driver: Sender<DriverInput>,
}

struct Shared {
    feed: Mutex<ProjectorFeed>,
    filled: Notify,
    closed: Notify,
}

/// Creates both ends of the feed. Changes in the database's position and health are reported to
/// `driver`.
pub fn feed(feed: ProjectorFeed, driver: Sender<DriverInput>) -> (FeedInlet, FeedOutlet) {
    let shared = Arc::new(Shared {
        feed: Mutex::new(feed),
        filled: Notify::new(),
        closed: Notify::new(),
    });
    (
        FeedInlet(Arc::clone(&shared)),
        FeedOutlet { shared, driver },
    )
}

impl FeedInlet {
    /// Adds applied changes and wakes the projector.
    pub fn push(&self, input: FeedInput) {
        self.0.with(|feed| feed.handle(input));
        self.0.filled.notify_one();
    }
}

impl Drop for FeedInlet {
    fn drop(&mut self) {
        self.0.closed.notify_one();
    }
}

impl FeedOutlet {
    /// Runs `act` on the feed, and notifies the driver if the position or health changed.
    pub(super) fn with<T>(&self, act: impl FnOnce(&mut ProjectorFeed) -> T) -> T {
        let (done, report) = self.shared.with(|feed| (act(feed), feed.report()));
        if let Some(report) = report {
            self.driver.push_always(DriverInput::Projection(report));
        }
        done
    }

    /// Resolves once the applier has pushed something since the last call.
    pub(super) async fn filled(&self) {
        self.shared.filled.notified().await;
    }

    /// Resolves when the applier has exited.
    pub(super) async fn closed(&self) {
        self.shared.closed.notified().await;
    }
}

impl Shared {
    /// Runs `act` under the lock. Poisoning is ignored, because after a panic the feed is only
    /// stopped, which is valid in any state.
    fn with<T>(&self, act: impl FnOnce(&mut ProjectorFeed) -> T) -> T {
        act(&mut self.feed.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
