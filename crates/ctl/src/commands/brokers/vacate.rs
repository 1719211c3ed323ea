//! `brokers drain` and `brokers demote`, which take the replicas or the leaders off brokers.

use dmq_api::rest::plans::Goal;

use crate::connect::Connection;
use crate::moves::{Flags, Submission, Topics};
use crate::output::Format;

#[derive(clap::Args)]
pub(crate) struct Selection {
    /// Broker IDs.
    #[arg(value_name = "ID", required = true, value_delimiter = ',')]
    ids: Vec<u32>,
    #[command(flatten)]
    topics: Topics,
}

impl Selection {
    pub(super) async fn run(
        mut self,
        connection: &Connection,
        goal: Goal,
        flags: Flags,
        format: Format,
    ) -> anyhow::Result<()> {
        self.ids.sort_unstable();
        self.ids.dedup();
        let mut spec = self.topics.spec(connection, goal).await?;
        spec.brokers = Some(self.ids);
        Box::pin(Submission::new(connection, &flags, spec).run(format)).await
    }
}
