//! The `jobs` subcommand.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Context as _;
use clap::Subcommand;
use dmq_api::rest::jobs::{Job, JobRequest, JobState, JobUpdate, JobWait};

use super::events;
use crate::connect::Connection;
use crate::moves::Watch;
use crate::moves::progress::{describe, per_second};
use crate::output::{Format, counted, key_values, line, or_dash, print_stderr, time};
use crate::sizes::{age_cell, bytes_cell};
use crate::table::Table;
use crate::units;

#[derive(Subcommand)]
pub(crate) enum Command {
    /// List the unfinished jobs and the latest finished ones, newest first.
    List,
    /// Describe a job, with its progress and what it waits for.
    #[command(visible_alias = "describe")]
    Get(Id),
    /// Show a job's progress until it ends, and fail unless it completes. Ctrl-C leaves it running.
    Wait {
        #[command(flatten)]
        job: Id,
        /// Fail if the job takes longer than this, such as 30m. It continues. With 0, check once.
        #[arg(long, value_name = "DURATION", value_parser = units::duration)]
        max_wait: Option<Duration>,
    },
    /// Start no more of a job's moves. Those in progress continue with their throttle.
    Pause(Id),
    /// Continue a paused job.
    Resume(Id),
    /// End a job and revert its moves in progress. Moves that have completed are not undone.
    Cancel(Id),
    /// Change a job's throttle. All throttled jobs share one rate.
    Throttle {
        #[command(flatten)]
        job: Id,
        /// Bytes per second per broker, for example 50MB.
        #[arg(value_parser = units::rate, required_unless_present = "no_throttle")]
        rate: Option<u64>,
        /// Copy at full speed.
        #[arg(long, conflicts_with = "rate")]
        no_throttle: bool,
    },
}

#[derive(clap::Args)]
pub(crate) struct Id {
    /// Job ID.
    id: u64,
}

impl Command {
    pub(crate) async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        let jobs = list(connection).await?;
        let find = |Id { id }| {
            let job = jobs.iter().find(|job| job.id == id);
            job.with_context(|| format!("job {id} does not exist; see `jobs list`"))
        };
        let job = match self {
            Self::List => return format.list(&jobs, &table(&jobs), "jobs"),
            Self::Get(job) => {
                let job = Box::pin(connection.client.job(find(job)?.id)).await?.body;
                format.one(&job, job.id, || show(&job))?;
                return events::print_recent(connection, &format!("job={}", job.id), format).await;
            }
            Self::Wait { job, max_wait } => {
                Box::pin(Watch::wait(connection, find(job)?.clone(), max_wait)).await?
            }
            Self::Pause(job) => set_state(connection, find(job)?.id, JobState::Paused).await?,
            Self::Resume(job) => set_state(connection, find(job)?.id, JobState::Running).await?,
            Self::Cancel(job) => set_state(connection, find(job)?.id, JobState::Cancelled).await?,
            Self::Throttle {
                job,
                rate,
                no_throttle,
            } => {
                let mut change = JobUpdate::default();
                (change.throttle, change.no_throttle) = (rate, no_throttle);
                update(connection, find(job)?.id, &change).await?
            }
        };
        let rate = job.throttle.filter(|_| !job.state.is_finished());
        let rate = rate.map(|it| format!(", throttled to {}", per_second(it)));
        format.one(&job, job.id, || {
            line(&format!(
                "job {} {}{}",
                job.id,
                job.state,
                rate.unwrap_or_default()
            ))
        })
    }
}

pub(crate) async fn list(connection: &Connection) -> anyhow::Result<Vec<Job>> {
    Ok(Box::pin(connection.client.jobs()).await?.body.jobs)
}

pub(crate) async fn submit(connection: &Connection, request: &JobRequest) -> anyhow::Result<Job> {
    let submitted = Box::pin(connection.client.submit_job(request)).await;
    Ok(submitted.context("failed to submit the job")?.body)
}

pub(crate) async fn set_state(
    connection: &Connection,
    id: u64,
    state: JobState,
) -> anyhow::Result<Job> {
    let mut change = JobUpdate::default();
    change.state = Some(state);
    update(connection, id, &change).await
}

async fn update(connection: &Connection, id: u64, change: &JobUpdate) -> anyhow::Result<Job> {
    let updated = Box::pin(connection.client.update_job(id, change)).await;
    Ok(updated
        .with_context(|| format!("failed to change job {id}"))?
        .body)
}

fn table(jobs: &[Job]) -> Table {
    let rows = jobs.iter().map(|job| {
        let left = job.running_moves + job.pending_moves + job.failed_moves;
        vec![
            job.id.to_string(),
            job.state.to_string(),
            job.description.clone(),
            job.completed_moves.to_string(),
            or_dash((!job.state.is_finished()).then_some(left)),
            age_cell(job.copy.remaining_ms),
            or_dash(job.waiting_for.first().map(|it| &it.message)),
            job.owner.clone(),
            bytes_cell(job.throttle),
            time(job.submitted_at_ms.cast_signed()),
            or_dash(job.finished_at_ms.map(|at| time(at.cast_signed()))),
        ]
    });
    Table::new(
        "ID STATE GOAL DONE LEFT TIME-LEFT WAITING-FOR OWNER THROTTLE SUBMITTED FINISHED",
        "",
        rows,
    )
}

pub(crate) fn counts(job: &Job) -> String {
    let done = counted(job.completed_moves, "move");
    if job.state.is_finished() {
        return match job.failed_moves {
            0 => format!("{done} done"),
            left => format!("{done} done and {left} not done"),
        };
    }
    let (running, left) = (job.running_moves, job.pending_moves + job.failed_moves);
    format!("{done} done, {running} in progress and {left} not started")
}

fn show(job: &Job) -> anyhow::Result<()> {
    let mut rows = vec![
        ("ID", job.id.to_string()),
        ("Goal", job.description.clone()),
        ("State", job.state.to_string()),
        ("Owner", job.owner.clone()),
        ("Submitted", time(job.submitted_at_ms.cast_signed())),
        (
            "Finished",
            or_dash(job.finished_at_ms.map(|at| time(at.cast_signed()))),
        ),
        ("Progress", counts(job)),
        ("Copied", or_dash(describe(&job.copy))),
        ("Throttle", or_dash(job.throttle.map(per_second))),
    ];
    rows.extend(
        job.waiting_for
            .iter()
            .map(|it| ("Waiting", it.message.clone())),
    );
    rows.extend(job.warnings.iter().map(|it| ("Event", it.clone())));
    let error = job.error.as_deref().unwrap_or_default();
    rows.extend(error.lines().map(|it| ("Error", it.to_owned())));
    key_values(&rows)?;
    print_remedies(&job.waiting_for);
    Ok(())
}

pub(super) fn print_remedies(waits: &[JobWait]) {
    let remedies: BTreeSet<&str> = waits.iter().filter_map(|it| it.remedy.as_deref()).collect();
    remedies.into_iter().for_each(print_stderr);
}
