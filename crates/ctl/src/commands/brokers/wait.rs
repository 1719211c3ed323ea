//! `brokers wait`: polls a broker's restart probes.

use std::time::Duration;

use anyhow::{bail, ensure};
use dmq_api::rest::broker_health::{BrokerPostRestart, BrokerPreRestart};
use serde_json::json;

use crate::commands::wait::{Outcome, until};
use crate::connect::Connection;
use crate::output::{Format, line, print_stderr, suppress_notice};

#[derive(clap::Args)]
#[command(group = clap::ArgGroup::new("condition").required(true))]
pub(crate) struct Command {
    /// Wait until no partition would go offline or below its minimum ISR without this broker.
    #[arg(long, value_name = "ID", group = "condition")]
    safe_to_restart: Option<u32>,
    /// Wait until this broker is online and back in all its ISRs.
    #[arg(long, value_name = "ID", group = "condition")]
    caught_up: Option<u32>,
    /// Ignore the partitions that have too few replicas to stay available during any restart.
    #[arg(long, conflicts_with = "caught_up")]
    accept_downtime: bool,
    /// Fail after this long, such as 10m, instead of waiting indefinitely. With 0, check once.
    #[arg(long, value_name = "DURATION", value_parser = crate::units::duration)]
    max_wait: Option<Duration>,
}

impl Command {
    pub(super) async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        let (id, goal) = match (self.safe_to_restart, self.caught_up) {
            (Some(id), _) => (id, "safe to restart"),
            (None, Some(id)) => (id, "caught up"),
            (None, None) => bail!("pass --safe-to-restart or --caught-up"),
        };
        suppress_notice();
        let mut shown: Vec<String> = Vec::new();
        let check = async || {
            let (reason, warnings) = if self.caught_up.is_some() {
                let path = format!("/brokers/{id}/probe/post-restart");
                let probe: BrokerPostRestart = connection.client.read(&path).await?.body;
                (probe.reason, probe.warnings)
            } else {
                let probe = pre_restart(connection, id, self.accept_downtime).await?;
                (probe.reason, probe.warnings)
            };
            for warning in &warnings {
                if !shown.contains(warning) {
                    print_stderr(&format!("warning: {warning}"));
                }
            }
            shown = warnings;
            Ok(reason.map_or(Outcome::Met, Outcome::Pending))
        };
        let message = until(&format!("broker {id}"), goal, self.max_wait, check).await?;
        format.one(&json!({"id": id, "message": message}), id, || {
            line(&message)
        })
    }
}

async fn pre_restart(
    connection: &Connection,
    id: u32,
    accept_downtime: bool,
) -> anyhow::Result<BrokerPreRestart> {
    let path = format!("/brokers/{id}/probe/pre-restart?acceptDowntime={accept_downtime}");
    let probe = connection.client.read::<BrokerPreRestart>(&path).await?;
    ensure!(
        !probe.body.needs_downtime,
        "broker {id} cannot restart without downtime: {}\nRaise the replication factor above \
         min.insync.replicas, or add --accept-downtime.",
        probe.body.reason.unwrap_or_default()
    );
    Ok(probe.body)
}
