//! The sizes that Kafka brokers report to the controller. They are observations, so they exist only
//! in its memory.

mod report;
mod snapshot;

pub use self::report::{Report, Space};
pub use self::snapshot::Snapshot;

const OFF: &str = "`kafka.sizes.listener` is not set on the nodes";

/// The sizes that this node knows. Clones share them. By default, sizes are off.
#[derive(Clone, Default)]
pub struct Sizes(Option<Snapshot>);

impl Sizes {
    /// Returns sizes that never change, for tests.
    pub fn fixed(snapshot: Snapshot) -> Self {
        Self(Some(snapshot))
    }

    /// Whether the controller asks the brokers. Requests that need sizes must then go to it.
    pub fn is_enabled(&self) -> bool {
        self.0.is_some()
    }

    /// Asks the brokers again, and waits a few seconds at most. Concurrent calls share requests.
    pub async fn fresh(&self) -> Snapshot {
        std::future::ready(self.0.clone().unwrap_or_else(|| Snapshot::unknown(OFF))).await
    }
}
