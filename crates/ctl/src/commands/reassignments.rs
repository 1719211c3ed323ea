//! The `reassignments` subcommand.

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::ensure;
use clap::Subcommand;
use dmq_api::rest::brokers::BrokerResponse;
use dmq_api::rest::health::PartitionStatus;
use serde::Serialize;

use crate::commands::{partitions, topic_lookup};
use crate::connect::Connection;
use crate::moves::api::Api;
use crate::moves::blockers::{self, Brokers, JAVA_HINT, Wait};
use crate::moves::progress::Progress;
use crate::moves::replicas::{Key, target, without};
use crate::moves::{self, file};
use crate::output::{
    Format, counted, joined, line, listed, or_dash, print_stderr, suppress_notice,
};
use crate::signals::until_signal;
use crate::table::Table;

/// How often `cancel` looks for moves that started while it was cancelling the others.
const CANCEL_PASSES_MAX: usize = 10;

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List the partitions that are moving, and what each one waits for.
    List,
    /// Wait until no partition is moving, and then remove any throttle that dmqctl set.
    Wait,
    /// Return moving partitions to their original replicas. This also stops the dmqctl that started
    /// the moves. Moves that have completed are not undone.
    Cancel(Cancel),
    /// Execute a plan in the JSON format of kafka-reassign-partitions. Run it again to resume.
    Execute {
        /// The plan, or - for standard input.
        file: PathBuf,
        /// Accept a plan that names log directories, and let the brokers choose them instead.
        #[arg(long)]
        ignore_log_dirs: bool,
        #[command(flatten)]
        flags: moves::Flags,
    },
}

#[derive(clap::Args)]
pub(crate) struct Cancel {
    /// Cancel the reassignments of this topic.
    #[arg(long, value_parser = topic_lookup::name, required_unless_present = "all")]
    topic: Option<String>,
    /// Cancel only the reassignment of this partition of the topic.
    #[arg(long, value_name = "N", requires = "topic", conflicts_with = "all")]
    partition: Option<u32>,
    /// Cancel all reassignments.
    #[arg(long, conflicts_with = "topic")]
    all: bool,
}

/// A moving partition in the JSON and YAML output.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Row {
    #[serde(flatten)]
    status: PartitionStatus,
    waiting_for: Vec<Wait>,
}

impl Command {
    pub(crate) async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        match self {
            Self::List => Box::pin(list(connection, format)).await,
            Self::Wait => Box::pin(wait(Api::new(connection), format)).await,
            Self::Cancel(cancel) => Box::pin(cancel.run(Api::new(connection), format)).await,
            Self::Execute {
                file,
                ignore_log_dirs,
                flags,
            } => {
                suppress_notice();
                // Standard input can block, and `kubectl dmq` must still react to Ctrl-C.
                let read = move || file::read(&file, ignore_log_dirs);
                let assignments = tokio::task::spawn_blocking(read).await??;
                moves::run_file(connection, &assignments, &flags, format).await
            }
        }
    }
}

async fn list(connection: &Connection, format: Format) -> anyhow::Result<()> {
    let moving = partitions::list(connection, "reassigning=true").await?;
    let brokers: Vec<BrokerResponse> = connection.read("/brokers").await?;
    let brokers: Brokers = brokers.into_iter().map(|it| (it.id, it)).collect();
    let explain = |status: PartitionStatus| Row {
        waiting_for: blockers::of(&status.row.partition, &brokers),
        status,
    };
    let rows: Vec<Row> = moving.into_iter().map(explain).collect();
    format.list(&rows, &table(&rows), "reassignments")?;
    let mut waits = rows.iter().flat_map(|row| &row.waiting_for);
    if waits.any(|wait| wait.may_need_rejoin(&brokers)) {
        print_stderr(JAVA_HINT);
    }
    Ok(())
}

fn table(rows: &[Row]) -> Table {
    let rows = rows.iter().map(|row| {
        let partition = &row.status.row.partition;
        let adding = &partition.adding_replicas;
        let in_sync = adding.len() - without(adding, &partition.isr).len();
        vec![
            row.status.row.topic_name.clone(),
            partition.partition_id.to_string(),
            joined(adding),
            joined(&partition.removing_replicas),
            format!("{in_sync}/{}", adding.len()),
            joined(&row.waiting_for),
            or_dash(partition.leader_id),
            joined(target(partition)),
            joined(&partition.isr),
        ]
    });
    let columns = "TOPIC PARTITION ADDING REMOVING PROGRESS WAITING-FOR";
    Table::new(columns, "LEADER TARGET ISR", rows).named_by(2)
}

async fn wait(api: Api<'_>, format: Format) -> anyhow::Result<()> {
    suppress_notice();
    let outcome = until_signal(Box::pin(until_none_moves(api))).await;
    if outcome.is_err() {
        print_stderr(
            "The moves continue. Run `reassignments list` to see them, `reassignments wait` to \
             wait again, or `reassignments cancel --all` to revert them.",
        );
    }
    print(&outcome?, "ended; none is in progress", format)
}

/// Removes the throttles at the end, and returns the partitions that were seen moving.
async fn until_none_moves(api: Api<'_>) -> anyhow::Result<BTreeSet<Key>> {
    let (mut progress, mut seen) = (Progress::start(), BTreeSet::new());
    loop {
        let state = async { anyhow::Ok((api.moving().await?, api.brokers().await?)) };
        if let Some((moving, brokers)) = progress.tolerate(state.await)? {
            if moving.is_empty() {
                api.release_throttles().await?;
                return Ok(seen);
            }
            seen.extend(moving.keys().cloned());
            let counts = (seen.len() - moving.len(), seen.len());
            progress.show(counts, moving.iter(), &brokers);
        }
        progress.pause().await;
    }
}

impl Cancel {
    async fn run(mut self, api: Api<'_>, format: Format) -> anyhow::Result<()> {
        if let Some(name) = &mut self.topic {
            // Moves are listed by name, but the flag also accepts an ID.
            let topic = api.topic(name).await?;
            *name = topic.topic_name;
            let count = topic.num_partitions;
            ensure!(
                self.partition.is_none_or(|number| number < count),
                "topic {name} has only {}, numbered from 0",
                counted(count as usize, "partition")
            );
        }
        let (mut tried, mut cancelled, mut failures) =
            (BTreeSet::new(), BTreeSet::new(), Vec::new());
        let mut reverting = 0;
        for _ in 0..CANCEL_PASSES_MAX {
            let mut keys: Vec<Key> = api.moving().await?.into_keys().collect();
            reverting = keys.iter().filter(|key| cancelled.contains(*key)).count();
            keys.retain(|key| self.selects(key) && tried.insert(key.clone()));
            if keys.is_empty() {
                break;
            }
            let errors = api.cancel(&keys).await?;
            for (key, error) in keys.into_iter().zip(errors) {
                match error {
                    None => {
                        cancelled.insert(key);
                    }
                    // The move has just completed, or its topic was deleted.
                    Some(it) if it.code == "NO_REASSIGNMENT_IN_PROGRESS" || it.status == 404 => {}
                    Some(error) => failures.push(format!("{key}: {}", error.detail)),
                }
            }
        }
        api.release_throttles().await?;
        if cancelled.is_empty() && failures.is_empty() {
            print_stderr(
                "No such move is in progress. A dmqctl that is between two moves keeps running, so \
                 stop it with Ctrl-C.",
            );
        }
        if reverting > 0 {
            print_stderr(
                "Some partitions keep a new replica until their original ones are in sync. Run \
                 `reassignments wait` to wait for that.",
            );
        }
        ensure!(
            failures.is_empty(),
            "cancelled {}, but failed to cancel these:\n{}",
            counted(cancelled.len(), "reassignment"),
            listed(failures)
        );
        print(&cancelled, "cancelled", format)
    }

    fn selects(&self, key: &Key) -> bool {
        self.all
            || (self.topic.as_ref() == Some(&key.topic)
                && self.partition.is_none_or(|number| number == key.partition))
    }
}

fn print(keys: &BTreeSet<Key>, outcome: &str, format: Format) -> anyhow::Result<()> {
    if format == Format::Name {
        return keys.iter().try_for_each(|key| line(&key.to_string()));
    }
    let row = |key: &Key| serde_json::json!({"topicName": key.topic, "partitionId": key.partition});
    let rows: Vec<_> = keys.iter().map(row).collect();
    format.one(&rows, "", || {
        line(&format!(
            "{} {outcome}",
            counted(keys.len(), "reassignment")
        ))
    })
}
