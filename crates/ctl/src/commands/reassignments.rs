//! The `reassignments` subcommand.

mod cancel;
mod list;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use clap::Subcommand;
use dmq_api::rest::jobs::JobState;
use dmq_api::rest::plans::{Goal, PlanSpec};
use dmq_api::rest::progress::MoveProgress;

use self::cancel::Cancel;
use super::{check, jobs};
use crate::connect::Connection;
use crate::hints::has_code;
use crate::moves::flags::throttle_flag;
use crate::moves::progress::{Progress, per_second};
use crate::moves::replicas::Key;
use crate::moves::{Flags, Submission, file};
use crate::output::{Format, counted, line, print_stderr, suppress_notice};
use crate::signals::until_signal;
use crate::sizes::sizes_unknown;
use crate::units;

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List the partitions that are moving, and the unfinished jobs.
    #[command(alias = "describe")]
    List,
    /// Wait until no partition is moving and no job is running.
    Wait {
        /// Fail if the moves take longer than this, such as 30m. They continue. With 0, check once.
        #[arg(long, value_name = "DURATION", value_parser = units::duration)]
        max_wait: Option<Duration>,
    },
    /// Return moving partitions to their original replicas. This also ends the job that started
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
            Self::Wait { max_wait } => Box::pin(wait(connection, max_wait, format)).await,
            Self::Cancel(cancel) => Box::pin(cancel.run(connection, format)).await,
            Self::Execute {
                file,
                ignore_log_dirs,
                flags,
            } => {
                suppress_notice();
                // Standard input can block, and `kubectl dmq` must still react to Ctrl-C.
                let read = move || file::read(&file, ignore_log_dirs);
                let mut spec = PlanSpec::default();
                spec.goal = Goal::Assignments;
                spec.assignments = Some(tokio::task::spawn_blocking(read).await??);
                Box::pin(Submission::new(connection, &flags, spec).run(format)).await
            }
        }
    }
}

async fn wait(
    connection: &Connection,
    max_wait: Option<Duration>,
    format: Format,
) -> anyhow::Result<()> {
    let outcome = until_signal(Box::pin(until_none_moves(connection, max_wait))).await;
    let seen = outcome.inspect_err(|_| {
        print_stderr(
            "The moves continue. Run `reassignments list` to see them, `reassignments wait` to \
             wait again, or `reassignments cancel --all` to revert them.",
        );
    })?;
    release_throttles(connection, None).await?;
    print_unfinished(connection).await;
    print(&seen, "ended; none is in progress", format)
}

/// Returns the partitions that were seen moving.
async fn until_none_moves(
    connection: &Connection,
    max_wait: Option<Duration>,
) -> anyhow::Result<BTreeSet<Key>> {
    let (mut progress, mut seen) = (Progress::start(), BTreeSet::new());
    loop {
        // In this order, a job cannot start a move unnoticed.
        let state = async {
            let jobs = jobs::list(connection).await?;
            anyhow::Ok((jobs, connection.client.all_progress().await?.body))
        };
        if let Some((mut jobs, mut all)) = progress.tolerate(state.await)? {
            jobs.retain(|job| !job.state.is_finished() && job.state != JobState::Paused);
            if jobs.is_empty() && all.moves.is_empty() {
                return Ok(seen);
            }
            if let Some(reason) = &all.unknown_reason {
                progress.print_once(&sizes_unknown(reason));
            }
            seen.extend(all.moves.iter().map(key));
            let running = all.moves.len() as u64;
            let pending = jobs.iter().map(|job| job.pending_moves).sum();
            let idle = jobs.into_iter().filter(|job| job.running_moves == 0);
            all.waiting_for.extend(idle.flat_map(|job| job.waiting_for));
            let counts = [seen.len() as u64 - running, running, pending];
            progress.show(counts, &all.copy, &all.waiting_for);
        }
        progress.next_poll(max_wait).await?;
    }
}

/// Removes the throttles that no move needs. Names their rate, or else the one that a cancelled job
/// has `removed`, because a new command will not inherit it.
async fn release_throttles(connection: &Connection, removed: Option<u64>) -> anyhow::Result<()> {
    let released = Box::pin(connection.client.release_throttles()).await;
    let released = match released.map_err(anyhow::Error::from) {
        // A reader may wait too. The controller then removes them by itself.
        Err(error) if has_code(&error, "FORBIDDEN") => None,
        released => released?.body.rate,
    };
    if let Some(rate) = released.or(removed) {
        print_stderr(&format!(
            "Removed the throttle of {}. To resume an unfinished command at that rate, give it {}.",
            per_second(rate),
            throttle_flag(rate)
        ));
    }
    Ok(())
}

/// A paused or failed job has work left although nothing moves.
async fn print_unfinished(connection: &Connection) {
    match Box::pin(check::notes(connection)).await {
        Ok(notes) => print_stderr(&notes.join("\n")),
        Err(error) => print_stderr(&format!("warning: the jobs were not checked: {error}")),
    }
}

fn key(moving: &MoveProgress) -> Key {
    Key::new(&moving.topic_name, moving.partition_id)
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
