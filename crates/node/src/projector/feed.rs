//! The feed between applier and projector: the one fills it, the other empties it.
//!
//! The applier puts its changes in itself. So it never waits for the database, which may hold the projector's thread for
//! as long as it likes, and the feed bounds its memory meanwhile.

use std::sync::{Arc, Mutex, PoisonError};

use dmq_replica::{DriverInput, FeedInput, ProjectorFeed};
use tokio::sync::Notify;

use crate::runtime::queue::Sender;

/// The applier's end. Dropping it ends the projector.
pub struct FeedInlet(Arc<Shared>);

/// The projector's end.
pub struct FeedOutlet {
    shared: Arc<Shared>,
    driver: Sender<DriverInput>,
}

struct Shared {
    feed: Mutex<ProjectorFeed>,
    filled: Notify,
    closed: Notify,
}

/// Both ends. `driver` is told where the database stands, and how it is.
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
    /// Hands over what was applied.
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
    /// Does something with the feed, and tells the driver if that changed position or health.
    pub(super) fn with<T>(&self, act: impl FnOnce(&mut ProjectorFeed) -> T) -> T {
        let (done, report) = self.shared.with(|feed| (act(feed), feed.report()));
        if let Some(report) = report {
            self.driver.push_always(DriverInput::Projection(report));
        }
        done
    }

    /// Ends when the applier has put something in since the last call.
    pub(super) async fn filled(&self) {
        self.shared.filled.notified().await;
    }

    /// Ends when the applier has ended.
    pub(super) async fn closed(&self) {
        self.shared.closed.notified().await;
    }
}

impl Shared {
    /// After a panic the feed is stopped, which any state allows.
    fn with<T>(&self, act: impl FnOnce(&mut ProjectorFeed) -> T) -> T {
        act(&mut self.feed.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
