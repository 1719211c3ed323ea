//! `reassignments cancel`: returns moving partitions to their original replicas.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{bail, ensure};
use clap::ArgGroup;
use dmq_api::rest::batch::{BatchResponse, CancelReassignmentsRequest, PartitionItem};
use dmq_api::rest::jobs::{Job, JobState};
use dmq_api::rest::plans::{Goal, PlanSpec};
use dmq_api::rest::progress::{MoveProgress, Wait, WaitReason};
use http::Method;

use super::{key, print, release_throttles};
use crate::commands::{jobs, topic_lookup};
use crate::connect::Connection;
use crate::hints::has_code;
use crate::moves::Topics;
use crate::moves::flags::is_pattern;
use crate::moves::replicas::Key;
use crate::output::{Format, counted, listed, print_stderr};

/// How often `cancel` looks for moves that started while it was cancelling the others.
const PASSES_MAX: usize = 10;
const BATCH_MAX: usize = 500;
/// How often and how long it checks for the heartbeats that complete its cancellations.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const POLLS_MAX: usize = 40;

#[derive(clap::Args)]
#[command(
    group = ArgGroup::new("moves").args(["included", "broker", "all"]).required(true).multiple(true)
)]
pub(crate) struct Cancel {
    #[command(flatten)]
    topics: Topics,
    /// Cancel only the reassignment of this partition of the topic.
    #[arg(long, value_name = "N", requires = "included", conflicts_with = "all")]
    partition: Option<u32>,
    /// Cancel the moves that copy to this broker or wait for it. Moves away from it continue.
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    broker: Vec<u32>,
    /// Cancel all reassignments and all unfinished jobs.
    #[arg(long, conflicts_with_all = ["included", "broker"])]
    all: bool,
}

struct Filter {
    topics: PlanSpec,
    partition: Option<u32>,
    brokers: Vec<u32>,
}

/// The partitions that the command has dealt with.
#[derive(Default)]
struct Attempts {
    tried: BTreeSet<Key>,
    cancelled: BTreeSet<Key>,
    failures: Vec<String>,
}

impl Cancel {
    pub(super) async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        let mut jobs = jobs::list(connection).await?;
        jobs.retain(|job| self.all && self.topics.excluded.is_empty() && !job.state.is_finished());
        let (filter, mut attempts) = (self.filter(connection).await?, Attempts::default());
        for job in &jobs {
            attempts.cancel_job(connection, job).await?;
        }
        let mut leaving = 0;
        for _ in 0..PASSES_MAX {
            let mut moves = connection.client.all_progress().await?.body.moves;
            moves.retain(|it| filter.selects(it) && !attempts.tried.contains(&key(it)));
            let others = moves.extract_if(.., |it| !filter.selects_broker(it));
            leaving = others
                .filter(|it| filter.has_any(&it.removing_replicas))
                .count();
            if moves.is_empty() {
                break;
            }
            for batch in moves.chunks(BATCH_MAX) {
                attempts.cancel_moves(connection, batch).await?;
            }
        }
        let is_reverting = attempts.await_removals(connection).await?;
        release_throttles(connection, jobs.iter().find_map(|job| job.throttle)).await?;
        let (cancelled, failures) = (attempts.cancelled, attempts.failures);
        if leaving > 0 {
            print_stderr(&format!(
                "Left {} away from the broker in progress. Use --topic or --all to cancel those.",
                counted(leaving, "move")
            ));
        } else if cancelled.is_empty() && failures.is_empty() && jobs.is_empty() {
            print_stderr("No such move is in progress. To stop a job, see `jobs list`.");
        }
        if is_reverting {
            print_stderr(
                "Some partitions keep a new replica until enough original ones are in sync. Run \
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

    async fn filter(self, connection: &Connection) -> anyhow::Result<Filter> {
        let topics = self.topics.spec(connection, Goal::default()).await?;
        if let Some(number) = self.partition {
            let name = match topics.topics.as_deref() {
                Some([name]) if !is_pattern(name) => name,
                _ => bail!("--partition needs exactly one --topic, which cannot be a pattern"),
            };
            let count = topic_lookup::latest(connection, name).await?.num_partitions;
            ensure!(
                number < count,
                "topic {name} has only {}, numbered from 0",
                counted(count, "partition")
            );
        }
        if !self.broker.is_empty() {
            let load = connection.client.load().await?.body.brokers;
            for id in &self.broker {
                ensure!(
                    load.iter().any(|broker| broker.id == *id),
                    "broker {id} is not registered and has no replicas; see `brokers list`"
                );
            }
        }
        Ok(Filter {
            topics,
            partition: self.partition,
            brokers: self.broker,
        })
    }
}

impl Attempts {
    /// Waits for the cancelled moves that need only a heartbeat. Returns whether any move is left.
    async fn await_removals(&self, connection: &Connection) -> anyhow::Result<bool> {
        for _ in 0..POLLS_MAX {
            let mut moves = connection.client.all_progress().await?.body.moves;
            moves.retain(|moving| self.cancelled.contains(&key(moving)));
            let mut waits = moves.iter().flat_map(|moving| &moving.waiting_for);
            if !waits.any(|wait| is_for_heartbeat(*wait)) {
                return Ok(!moves.is_empty());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(true)
    }

    async fn cancel_job(&mut self, connection: &Connection, job: &Job) -> anyhow::Result<()> {
        let left = match jobs::set_state(connection, job.id, JobState::Cancelled).await {
            // It has just finished.
            Err(error) if has_code(&error, "CONFLICT") => return Ok(()),
            cancelled => cancelled?.moves,
        };
        print_stderr(&format!("Cancelled job {} ({}).", job.id, job.description));
        for moving in &job.moves {
            // A move that the job has not reverted is tried again, which reports the reason.
            let is_same = |it: &MoveProgress| {
                it.target_replicas == moving.target_replicas && key(it) == key(moving)
            };
            if !left.iter().any(is_same) {
                self.tried.insert(key(moving));
                self.cancelled.insert(key(moving));
            }
        }
        Ok(())
    }

    async fn cancel_moves(
        &mut self,
        connection: &Connection,
        moves: &[MoveProgress],
    ) -> anyhow::Result<()> {
        let items = moves.iter().map(|it| PartitionItem {
            topic_name: it.topic_name.clone(),
            partition_id: it.partition_id,
        });
        let (path, partitions) = ("/reassignments?ack=applied", items.collect());
        let request = CancelReassignmentsRequest { partitions };
        let sent = connection
            .client
            .write(Method::DELETE, path, Some(&request));
        let response: BatchResponse = Box::pin(sent).await?.body;
        for (key, result) in moves.iter().map(key).zip(response.results) {
            match result.error {
                None => self.cancelled.extend([key.clone()]),
                // The move has just completed, or its topic was deleted.
                Some(it) if it.code == "NO_REASSIGNMENT_IN_PROGRESS" || it.status == 404 => {}
                Some(error) => self.failures.push(format!("{key}: {}", error.detail)),
            }
            self.tried.insert(key);
        }
        Ok(())
    }
}

impl Filter {
    fn selects(&self, moving: &MoveProgress) -> bool {
        self.topics.selects(&moving.topic_name)
            && self.partition.is_none_or(|it| it == moving.partition_id)
    }

    /// A move away from a broker that has died restores the partition's replicas, so it must go on.
    fn selects_broker(&self, moving: &MoveProgress) -> bool {
        self.brokers.is_empty()
            || self.has_any(&moving.adding_replicas)
            || (moving.waiting_for.iter())
                .any(|wait| !is_for_heartbeat(*wait) && self.brokers.contains(&wait.broker_id))
    }

    fn has_any(&self, replicas: &[u32]) -> bool {
        replicas.iter().any(|id| self.brokers.contains(id))
    }
}

/// Such a move is ready, and any of several brokers can complete it.
fn is_for_heartbeat(wait: Wait) -> bool {
    wait.reason == WaitReason::Unconfirmed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broker_does_not_select_a_move_that_it_could_merely_confirm() {
        let filter = Filter {
            topics: PlanSpec::default(),
            partition: None,
            brokers: vec![1],
        };
        for (reason, is_selected) in [
            (WaitReason::OutOfSync, true),
            (WaitReason::Unconfirmed, false),
        ] {
            let mut wait = Wait::default();
            (wait.reason, wait.broker_id) = (reason, 1);
            let mut moving = MoveProgress::default();
            moving.waiting_for.push(wait);
            assert_eq!(filter.selects_broker(&moving), is_selected);
        }
    }
}
