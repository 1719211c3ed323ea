//! The `rebalance` subcommand.

use dmq_api::rest::plans::{PlanGoal, PlanRequest};

use crate::commands::topic_lookup;
use crate::connect::Connection;
use crate::moves;
use crate::output::Format;

#[derive(clap::Args)]
pub(crate) struct Rebalance {
    /// Move only the replicas of this topic. Can be repeated.
    #[arg(long = "topic", value_name = "NAME", value_delimiter = ',')]
    #[arg(value_parser = topic_lookup::name)]
    topics: Vec<String>,
    #[command(flatten)]
    flags: moves::Flags,
}

impl Rebalance {
    pub(crate) async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        // Moves in progress are listed by name, but the flag also accepts an ID.
        let mut topics = self.topics;
        for name in topics.iter_mut().filter(|name| name.starts_with("id:")) {
            *name = topic_lookup::latest(connection, name).await?.topic_name;
        }
        let request = PlanRequest {
            goal: PlanGoal::Rebalance,
            brokers: None,
            topics: Some(topics).filter(|topics| !topics.is_empty()),
            replication_factor: None,
        };
        moves::run(connection, request, &self.flags, format).await
    }
}
