//! The `rebalance` subcommand.

use dmq_api::rest::plans::Goal;

use crate::connect::Connection;
use crate::moves::{Flags, Submission, Topics};
use crate::output::Format;

#[derive(clap::Args)]
pub(crate) struct Rebalance {
    #[command(flatten)]
    topics: Topics,
    /// Even out only the leaders, which copies nothing.
    #[arg(long, conflicts_with_all = ["throttle", "no_throttle", "max_disk_percent"])]
    leaders_only: bool,
    #[command(flatten)]
    flags: Flags,
}

impl Rebalance {
    pub(crate) async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        let goal = if self.leaders_only {
            Goal::RebalanceLeaders
        } else {
            Goal::Rebalance
        };
        let spec = self.topics.spec(connection, goal).await?;
        Box::pin(Submission::new(connection, &self.flags, spec).run(format)).await
    }
}
