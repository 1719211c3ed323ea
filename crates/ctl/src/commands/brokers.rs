//! The `brokers` subcommand.

mod fake;
mod quarantine;
mod vacate;
mod wait;

use anyhow::{Context as _, ensure};
use clap::Subcommand;
use dmq_api::rest::broker_health::{BrokerHealth, LogDirectory};
use dmq_api::rest::brokers::{BrokerResponse, ListenerBody};
use dmq_api::rest::plans::{BrokerLoad, Goal, LoadResponse};
use dmq_api::rest::quarantine::{BrokerQuarantine, QuarantineStage};
use dmq_api::rest::sizes::BrokerSize;
use serde::Serialize;
use serde_json::json;

use crate::commands::events;
use crate::connect::Connection;
use crate::moves;
use crate::output::{Format, counted, line, or_dash, print_stderr, time};
use crate::sizes::{OfBrokers, age_cell, bytes_cell, note};
use crate::table::Table;

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List registered brokers, with their replicas, leaders and disk usage.
    List,
    /// Describe a broker, with its listeners, replicas, leaders and disk usage.
    #[command(alias = "describe")]
    Get {
        /// Broker ID.
        id: u32,
    },
    /// Wait until a broker is safe to restart, or has caught up after a restart.
    Wait(wait::Command),
    /// Cordon brokers and move all their replicas to other brokers. Run it again to resume.
    Drain {
        #[command(flatten)]
        brokers: vacate::Selection,
        #[command(flatten)]
        flags: moves::Flags,
    },
    /// Move leadership away from brokers until they are uncordoned. They keep their replicas.
    Demote {
        #[command(flatten)]
        brokers: vacate::Selection,
        #[command(flatten)]
        flags: moves::PlanFlags,
    },
    /// Stop placing new replicas on a broker. It keeps the ones that it has.
    Cordon {
        /// Broker ID.
        id: u32,
    },
    /// End a broker's cordon or demotion.
    Uncordon {
        /// Broker ID.
        id: u32,
    },
    /// Remove a sick broker from leadership and ISRs until it is released.
    Quarantine(quarantine::Command),
    /// End a broker's quarantine or probation.
    Release {
        /// Broker ID.
        id: u32,
    },
    /// Remove a broker's registration. Drain and stop the broker first.
    Unregister {
        /// Broker ID.
        id: u32,
        /// Unregister the broker even if it is live and has replicas, or holds the only copy of a
        /// partition, which loses that partition's records.
        #[arg(long)]
        force: bool,
    },
    /// Run three fake brokers until interrupted, to try out a quorum that has no brokers.
    Fake,
}

/// A broker in the JSON and YAML output.
#[derive(Serialize)]
struct Row {
    #[serde(flatten)]
    broker: BrokerResponse,
    /// Omitted if the broker was unregistered between the two reads.
    #[serde(flatten)]
    usage: Option<Usage>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    demoted: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    quarantine: Option<BrokerQuarantine>,
    size: BrokerSize,
    #[serde(rename = "logDirectories", skip_serializing_if = "Vec::is_empty")]
    directories: Vec<LogDirectory>,
}

#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "camelCase")]
struct Usage {
    cordoned: bool,
    replicas: u64,
    leaders: u64,
    preferred_leaders: u64,
    only_copies: u64,
}

impl Command {
    pub(crate) async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        match self {
            Self::List => Box::pin(list(connection, format)).await,
            Self::Get { id } => Box::pin(get(connection, id, format)).await,
            Self::Wait(command) => Box::pin(command.run(connection, format)).await,
            Self::Drain { brokers, flags } => {
                Box::pin(brokers.run(connection, Goal::Drain, flags, format)).await
            }
            Self::Demote { brokers, flags } => {
                Box::pin(brokers.run(connection, Goal::Demote, flags.into(), format)).await
            }
            Self::Cordon { id } => cordon(connection, id, true, format).await,
            Self::Uncordon { id } => cordon(connection, id, false, format).await,
            Self::Quarantine(command) => Box::pin(command.run(connection, format)).await,
            Self::Release { id } => Box::pin(quarantine::release(connection, id, format)).await,
            Self::Unregister { id, force } => {
                Box::pin(unregister(connection, id, force, format)).await
            }
            Self::Fake => Box::pin(fake::run(connection)).await,
        }
    }
}

impl Row {
    fn new(
        broker: BrokerResponse,
        load: &[BrokerLoad],
        sizes: &OfBrokers,
        health: &BrokerHealth,
    ) -> Self {
        let own = load.iter().find(|load| load.id == broker.id);
        let usage = own.map(|load| Usage {
            cordoned: load.cordoned,
            replicas: load.replicas,
            leaders: load.leaders,
            preferred_leaders: load.preferred_leaders,
            only_copies: load.only_copies,
        });
        let size = sizes.of(broker.id);
        let directories = health
            .log_directories
            .iter()
            .filter(|it| it.broker_id == broker.id);
        let directories = directories.cloned().collect();
        let mut quarantines = health.quarantines.iter();
        Self {
            demoted: health.demoted_brokers.contains(&broker.id),
            quarantine: quarantines.find(|it| it.broker_id == broker.id).cloned(),
            broker,
            usage,
            size,
            directories,
        }
    }
}

/// Read this after the sizes, which refreshes the log directories.
async fn health(connection: &Connection) -> BrokerHealth {
    let health = connection.read::<BrokerHealth>("/broker-health").await;
    health.unwrap_or_else(|error| {
        print_stderr(&format!(
            "warning: the log directories and quarantines were not checked: {error:#}"
        ));
        BrokerHealth::default()
    })
}

async fn list(connection: &Connection, format: Format) -> anyhow::Result<()> {
    let brokers: Vec<BrokerResponse> = connection.read("/brokers").await?;
    let load: LoadResponse = connection.read("/load").await?;
    let sizes = OfBrokers::read(connection, format).await;
    let health = health(connection).await;
    let rows = brokers
        .into_iter()
        .map(|broker| Row::new(broker, &load.brokers, &sizes, &health));
    let rows: Vec<Row> = rows.collect();
    format.list(&rows, &table(&rows, format), "brokers")?;
    if matches!(format, Format::Table | Format::Wide) {
        for directory in health.log_directories.iter().filter(|it| it.is_offline) {
            let (name, id) = (directory.name(), directory.broker_id);
            print_stderr(&format!("Log directory {name} of broker {id} is offline."));
        }
        quarantine::warn(&health, None);
    }
    explain_sizes(&rows, &sizes, format);
    Ok(())
}

async fn get(connection: &Connection, id: u32, format: Format) -> anyhow::Result<()> {
    let broker = connection.read(&format!("/brokers/{id}")).await?;
    let sizes = OfBrokers::read(connection, format).await;
    let health = health(connection).await;
    let load: LoadResponse = connection.read("/load").await?;
    let row = Row::new(broker, &load.brokers, &sizes, &health);
    format.list(&row, &table(std::slice::from_ref(&row), format), "brokers")?;
    if matches!(format, Format::Table | Format::Wide) && !row.broker.listeners.is_empty() {
        line("")?;
        format.table(&listeners(&row.broker.listeners))?;
    }
    if matches!(format, Format::Table | Format::Wide) && !row.directories.is_empty() {
        line("")?;
        format.table(&directory_table(&row.directories))?;
    }
    if matches!(format, Format::Table | Format::Wide) {
        if let Some(stored) = &row.quarantine {
            line("")?;
            quarantine::describe(stored)?;
        }
        events::print_recent(connection, &format!("broker={id}"), format).await?;
        quarantine::warn(&health, Some(id));
    }
    explain_sizes(&[row], &sizes, format);
    Ok(())
}

fn explain_sizes(rows: &[Row], sizes: &OfBrokers, format: Format) {
    if rows.is_empty() || sizes.explain(format) {
        return;
    }
    for Row { size, .. } in rows {
        if let Some(error) = &size.error {
            let state = size.age_ms.map_or_else(
                || "unknown".to_owned(),
                |age| format!("{} old", age_cell(Some(age))),
            );
            note(
                format,
                &format!("The size of broker {} is {state}: {error}", size.id),
            );
        }
    }
}

async fn cordon(
    connection: &Connection,
    id: u32,
    is_cordoned: bool,
    format: Format,
) -> anyhow::Result<()> {
    let client = &connection.client;
    let (verb, outcome) = if is_cordoned {
        ("cordon", Box::pin(client.cordon_broker(id)).await)
    } else {
        ("uncordon", Box::pin(client.uncordon_broker(id)).await)
    };
    outcome.with_context(|| format!("failed to {verb} broker {id}"))?;
    format.one(&json!({"id": id, "cordoned": is_cordoned}), id, || {
        line(&format!("broker {id} {verb}ed"))
    })
}

async fn unregister(
    connection: &Connection,
    id: u32,
    force: bool,
    format: Format,
) -> anyhow::Result<()> {
    let load = connection.client.load().await?.body.brokers;
    let broker = (load.iter().find(|it| it.id == id && it.registered))
        .with_context(|| format!("broker {id} is not registered; see `brokers list`"))?;
    ensure!(
        force || broker.only_copies == 0,
        "broker {id} holds the only complete copy of {}, whose records would be \
         lost\nRun `brokers drain {id}` first, and purge any deleted topic that it leaves behind. Add \
         --force if its data is gone for good.",
        counted(broker.only_copies, "partition")
    );
    let is_in_use = !broker.fenced && broker.replicas > 0;
    ensure!(
        force || !is_in_use,
        "broker {id} is live and has {}, which would stop serving clients\nRun `brokers drain \
         {id}` and stop the broker first, or add --force.",
        counted(broker.replicas, "replica")
    );
    // Nodes of 0.6.0 reject the parameter, so it is sent only if --force is both given and needed.
    let unregistered = connection.client.unregister_broker(id, is_in_use).await;
    unregistered.with_context(|| format!("failed to unregister broker {id}"))?;
    if broker.replicas > 0 {
        print_stderr(&format!(
            "warning: broker {id} is still assigned {}. Run `brokers drain {id}` to \
             replace them. Do not give its ID to an empty broker while `partitions list --broker \
             {id} --offline` lists a partition: it could become the leader without the data.",
            counted(broker.replicas, "replica")
        ));
    }
    if !broker.fenced {
        print_stderr(&format!(
            "warning: broker {id} is still running. Stop it, or it may register again."
        ));
    }
    format.one(&json!({"id": id, "registered": false}), id, || {
        line(&format!("broker {id} unregistered"))
    })
}

fn table(rows: &[Row], format: Format) -> Table {
    let is_wide = format == Format::Wide;
    let rows = rows.iter().map(|row| {
        let Row {
            broker,
            usage,
            demoted,
            quarantine,
            size,
            directories,
        } = row;
        let restriction = quarantine.as_ref().map(|it| it.stage);
        let state = match (broker.fenced, broker.shutting_down) {
            (true, _) => "Fenced",
            (false, true) => "Stopping",
            (false, false) if restriction == Some(QuarantineStage::Quarantined) => "Quarantined",
            (false, false) if directories.iter().any(|it| it.is_offline) => "Degraded",
            (false, false) if restriction == Some(QuarantineStage::Probation) => "Probation",
            (false, false) => "Online",
        };
        let mut cells = vec![
            broker.id.to_string(),
            state.to_owned(),
            broker.address.clone(),
            or_dash(broker.rack.as_ref()),
        ];
        if is_wide {
            cells.extend([broker.broker_epoch.to_string(), time(broker.registered_at)]);
        }
        cells.extend([
            or_dash(usage.map(|it| match (it.cordoned, demoted) {
                (true, _) => "yes",
                (false, true) => "demoted",
                (false, false) => "no",
            })),
            or_dash(usage.map(|it| it.replicas)),
            or_dash(usage.map(|it| it.leaders)),
            bytes_cell(size.bytes),
            bytes_cell(size.free_bytes),
            bytes_cell(size.capacity_bytes),
            age_cell(size.age_ms),
        ]);
        cells
    });
    // Scripts may rely on the positions of the wide columns, so they precede the newer ones.
    let wide = if is_wide { "EPOCH REGISTERED" } else { "" };
    let columns = format!("ID STATE ADDRESS RACK {wide} CORDONED REPLICAS LEADERS SIZE FREE");
    Table::new(&columns, "CAPACITY SIZE-AGE", rows)
}

fn listeners(listeners: &[ListenerBody]) -> Table {
    let rows = listeners.iter().map(|listener| {
        vec![
            listener.name.clone(),
            listener.host.clone(),
            listener.port.to_string(),
            or_dash(listener.security_protocol.as_ref()),
        ]
    });
    Table::new("LISTENER HOST PORT PROTOCOL", "", rows)
}

fn directory_table(directories: &[LogDirectory]) -> Table {
    let rows = directories.iter().map(|it| {
        let state = if it.is_offline { "Offline" } else { "Online" };
        vec![
            or_dash(it.path.as_ref()),
            or_dash(it.id.as_ref()),
            state.to_owned(),
            or_dash(it.percent_used.map(|used| format!("{used}%"))),
            it.offline_replicas.to_string(),
        ]
    });
    Table::new(
        "LOG-DIRECTORY ID STATE DISK-USED OFFLINE-REPLICAS",
        "",
        rows,
    )
}
