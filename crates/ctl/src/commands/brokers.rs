//! The `brokers` subcommand.

use clap::Subcommand;
use dmq_api::rest::brokers::BrokerResponse;

use crate::connect::Connection;
use crate::output::{Format, or_dash, time};
use crate::table::Table;

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List registered brokers.
    List,
    /// Describe a broker.
    Get {
        /// Broker ID.
        id: u32,
    },
}

impl Command {
    pub(crate) async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        match self {
            Self::List => {
                let brokers: Vec<BrokerResponse> = connection.read("/brokers").await?;
                format.list(&brokers, &table(&brokers), "brokers")
            }
            Self::Get { id } => {
                let broker = connection.read(&format!("/brokers/{id}")).await?;
                format.list(&broker, &table(std::slice::from_ref(&broker)), "brokers")
            }
        }
    }
}

fn table(brokers: &[BrokerResponse]) -> Table {
    let rows = brokers.iter().map(|broker| {
        let state = match (broker.fenced, broker.shutting_down) {
            (true, _) => "Fenced",
            (false, true) => "Stopping",
            (false, false) => "Online",
        };
        vec![
            broker.id.to_string(),
            state.to_owned(),
            broker.address.clone(),
            or_dash(broker.rack.as_ref()),
            broker.broker_epoch.to_string(),
            time(broker.registered_at),
        ]
    });
    Table::new("ID STATE ADDRESS RACK", "EPOCH REGISTERED", rows)
}
