//! Follows a job until it ends, and pauses it if the command that submitted it is interrupted.

use std::time::Duration;

use anyhow::{Context as _, bail};
use dmq_api::rest::jobs::{Job, JobRequest, JobState};
use dmq_api::rest::plans::{Goal, Plan};

use super::progress::{Progress, per_second};
use crate::commands::jobs;
use crate::connect::Connection;
use crate::hints::explain;
use crate::output::{joined, listed, print_stderr};
use crate::signals::until_signal;

/// A job that this command submits or waits for.
#[derive(Default)]
pub(crate) struct Watch {
    /// `None` if the command only waits, and so does not pause the job.
    request: Option<JobRequest>,
    /// The job as last seen. `None` until the submission is confirmed.
    job: Option<Job>,
}

impl Watch {
    /// Submits a job, and returns it once it has completed.
    pub(super) async fn submit(
        connection: &Connection,
        request: JobRequest,
        plan: &Plan,
        max_wait: Option<Duration>,
    ) -> anyhow::Result<Job> {
        let watch = Self {
            request: Some(request),
            ..Self::default()
        };
        let mut progress = Progress::start();
        progress.printed = plan
            .warnings
            .iter()
            .map(|it| format!("warning: {it}"))
            .collect();
        watch.run(connection, progress, max_wait).await
    }

    /// Returns an existing job once it has completed.
    pub(crate) async fn wait(
        connection: &Connection,
        job: Job,
        max_wait: Option<Duration>,
    ) -> anyhow::Result<Job> {
        let watch = Self {
            job: Some(job),
            ..Self::default()
        };
        watch.run(connection, Progress::start(), max_wait).await
    }

    async fn run(
        mut self,
        connection: &Connection,
        mut progress: Progress,
        max_wait: Option<Duration>,
    ) -> anyhow::Result<Job> {
        // The outer error is a signal or `--max-wait`.
        let outcome = until_signal(Box::pin(async {
            loop {
                let polled = Box::pin(self.poll(connection, &mut progress)).await;
                if let Some(end) = progress.tolerate(polled).map(Option::flatten).transpose() {
                    return Ok(end);
                }
                progress.next_poll(max_wait).await?;
            }
        }))
        .await;
        // Clear the bar before printing.
        drop(progress);
        if outcome.is_err() && self.request.is_some() {
            match until_signal(self.pause(connection)).await {
                Ok(job) => self.job = Some(job),
                Err(error) => print_stderr(&format!(
                    "warning: the pause is not confirmed, so check `jobs list`: {}",
                    explain(&error)
                )),
            }
        }
        outcome.flatten().inspect_err(|_| self.advise())
    }

    async fn pause(&self, connection: &Connection) -> anyhow::Result<Job> {
        // A submission that was cut short may still take effect, so this completes it.
        let job = self.fetch(connection).await?;
        if !matches!(job.state, JobState::Loading | JobState::Running) {
            return Ok(job);
        }
        jobs::set_state(connection, job.id, JobState::Paused).await
    }

    /// Shows the job's progress. Returns the job if it has completed, and fails if it will not.
    async fn poll(
        &mut self,
        connection: &Connection,
        progress: &mut Progress,
    ) -> anyhow::Result<Option<Job>> {
        let job = self.fetch(connection).await?;
        let (id, is_finished) = (job.id, job.state.is_finished());
        match self.job.replace(job.clone()) {
            None if !is_finished => {
                progress.print(&format!("Job {id} is running. Ctrl-C pauses it."));
            }
            Some(last) if !is_finished && last.throttle != job.throttle => {
                let rate = |it: Option<u64>| it.map_or_else(|| "none".to_owned(), per_second);
                let (from, to) = (rate(last.throttle), rate(job.throttle));
                progress.print(&format!(
                    "warning: another command changed the throttle from {from} to {to}."
                ));
            }
            _ => {}
        }
        for text in &job.warnings {
            progress.print_once(text);
        }
        match (job.state, &job.error) {
            (JobState::Completed, _) => return Ok(Some(job)),
            (JobState::Cancelling | JobState::Cancelled, _) => {
                bail!("another client cancelled job {id}")
            }
            // Without copies, the job is about to clean up, which is worth waiting for.
            (_, Some(error)) if is_finished || job.running_moves > 0 => bail!("{error}"),
            _ if job.stale => bail!("job {id} is paused, because the quorum was restored"),
            (JobState::Loading | JobState::Running, _) => {}
            (state, _) => bail!("job {id} is {state}"),
        }
        let counts = [job.completed_moves, job.running_moves, job.pending_moves];
        progress.show(counts, &job.copy, &job.waiting_for);
        Ok(None)
    }

    /// Reads the job, or submits it. Repeating a submission changes nothing.
    async fn fetch(&self, connection: &Connection) -> anyhow::Result<Job> {
        if let Some(job) = &self.job {
            return Ok(Box::pin(connection.client.job(job.id)).await?.body);
        }
        jobs::submit(
            connection,
            self.request.as_ref().context("there is no job")?,
        )
        .await
    }

    /// Describes the state in which the command leaves its job.
    fn advise(&self) {
        let Some(job) = &self.job else {
            return;
        };
        let (id, state) = (job.id, job.state);
        print_stderr(&format!("Job {id} ({state}) has {}.", jobs::counts(job)));
        print_stderr(&listed(job.moves.iter().map(|it| {
            let replicas = joined(&it.target_replicas);
            format!("{}:{} to {replicas}", it.topic_name, it.partition_id)
        })));
        if state == JobState::Paused {
            print_stderr(&format!(
                "Its moves in progress continue, unless you run `jobs cancel {id}`. Run `jobs \
                 resume {id}` or the same command again to resume."
            ));
        } else if !state.is_finished() {
            print_stderr(&format!(
                "It continues without this command; see `jobs get {id}`."
            ));
        }
        let status = if job.plan.goal == Goal::Demote {
            "demoted"
        } else {
            "cordoned"
        };
        for broker in job.plan.brokers.iter().flatten() {
            print_stderr(&format!(
                "Broker {broker} stays {status} until you run `brokers uncordon {broker}`."
            ));
        }
    }
}
