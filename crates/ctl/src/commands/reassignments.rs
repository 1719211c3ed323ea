//! The `reassignments` subcommand.

mod cancel;
mod list;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use clap::Subcommand;

use self::cancel::Cancel;
use crate::connect::Connection;
use crate::moves::api::{Api, Partitions};
use crate::moves::limit::removal_note;
use crate::moves::progress::Progress;
use crate::moves::replicas::Key;
use crate::moves::{Flags, Job, file};
use crate::output::{Format, counted, line, print_stderr, suppress_notice};
use crate::signals::until_signal;
use crate::units;

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List the partitions that are moving, and any unfinished drain or leftover throttle.
    #[command(alias = "describe")]
    List,
    /// Wait until no partition is moving, and then remove any throttle that dmqctl set.
    Wait {
        /// Fail if the moves take longer than this, such as 30m. They continue. With 0, check once.
        #[arg(long, value_name = "DURATION", value_parser = units::duration)]
        max_wait: Option<Duration>,
    },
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
        flags: Flags,
    },
}

impl Command {
    pub(crate) async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        match self {
            Self::List => Box::pin(list::run(connection, format)).await,
            Self::Wait { max_wait } => Box::pin(wait(Api::new(connection), max_wait, format)).await,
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
                let job = Job::new(Api::new(connection), &flags);
                Box::pin(job.run_file(&assignments, format)).await
            }
        }
    }
}

async fn wait(api: Api<'_>, max_wait: Option<Duration>, format: Format) -> anyhow::Result<()> {
    suppress_notice();
    let outcome = until_signal(Box::pin(until_none_moves(api, max_wait))).await;
    if outcome.is_err() {
        print_stderr(
            "The moves continue. Run `reassignments list` to see them, `reassignments wait` to \
             wait again, or `reassignments cancel --all` to revert them.",
        );
    }
    print(&outcome?, "ended; none is in progress", format)
}

/// Removes the throttles at the end, and returns the partitions that were seen moving.
async fn until_none_moves(
    api: Api<'_>,
    max_wait: Option<Duration>,
) -> anyhow::Result<BTreeSet<Key>> {
    let (mut progress, mut seen) = (Progress::start(), BTreeSet::new());
    let mut previous = Partitions::new();
    loop {
        let state = async { anyhow::Ok((api.moving().await?, api.brokers().await?)) };
        if let Some((moving, brokers)) = progress.tolerate(state.await)? {
            if moving.is_empty() {
                if let Some(rate) = api.release_throttles().await? {
                    progress.print(&removal_note(rate));
                }
                return Ok(seen);
            }
            seen.extend(moving.keys().cloned());
            let counts = (seen.len() - moving.len(), seen.len());
            for key in previous.keys().filter(|key| !moving.contains_key(key)) {
                progress.meter.complete(key);
            }
            for key in moving.keys() {
                progress.meter.start(key);
            }
            progress.measure(api).await;
            progress.show(counts, moving.iter(), &brokers);
            previous = moving;
        }
        progress.ensure_within(max_wait)?;
        progress.pause().await;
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
