//! Describes move jobs completely enough that clients only have to render them.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use dmq_api::rest::jobs::{Job, JobState, JobWait, LIMIT_MAX};
use dmq_api::rest::progress::WaitReason;
use dmq_metadata::moves::{self, Goal, GoalKind, JobId, MoveJob};
use dmq_metadata::{Image, Partition, throttle};
use dmq_rebalance::disks::DiskWait;
use dmq_rebalance::jobs::Reason;
use dmq_runtime::brokers::Snapshot;

use crate::routes::plans::to_spec;
use crate::routes::progress::{MOVES_MAX, describe, group_waits};
use crate::state::App;

const PENDING_BYTES_TTL: Duration = Duration::from_secs(5);

/// The mean size of each large job's pending moves, because watchers poll too often to sum them.
#[derive(Default)]
pub(crate) struct PendingBytes(Mutex<BTreeMap<JobId, (Instant, Option<u64>)>>);

impl PendingBytes {
    fn of(&self, job: &MoveJob, image: &Image, sizes: &Snapshot) -> Option<u64> {
        let sum = || {
            job.pending().try_fold(0_u64, |sum, (_, it)| {
                let partition = image
                    .partition(it.partition.0, it.partition.1)
                    .filter(|_| it.copies());
                let bytes = partition.map_or(Some(0), |it| sizes.partition_bytes(it))?;
                Some(sum.saturating_add(bytes.saturating_mul(it.added().count() as u64)))
            })
        };
        let count = job.pending_count() as u64;
        if count <= MOVES_MAX as u64 {
            return sum();
        }
        let mut means = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        means.retain(|_, (at, _)| at.elapsed() < PENDING_BYTES_TTL);
        let (_, mean) = *means
            .entry(job.id)
            .or_insert_with(|| (Instant::now(), sum().map(|it| it / count)));
        mean.map(|it| it.saturating_mul(count))
    }
}

/// Returns all jobs, newest first, without what takes a scan of their moves.
pub(crate) fn rows(app: &App, image: &Image) -> Vec<Job> {
    image
        .jobs()
        .iter()
        .rev()
        .map(|job| summary(app, image, job))
        .collect()
}

/// Adds the bytes, the running moves and their waits, without waiting for any broker.
pub(super) fn row(app: &App, image: &Image, job: &MoveJob) -> Job {
    let mut row = summary(app, image, job);
    if !job.state.is_finished() {
        add_moves(&mut row, app, image, job);
    }
    row
}

fn summary(app: &App, image: &Image, job: &MoveJob) -> Job {
    let (spec, progress, mut row) = (&job.spec, &job.progress, Job::default());
    (row.id, row.owner) = (job.id.0, spec.owner.to_string());
    (row.description, row.plan) = (description(&spec.goal), to_spec(spec));
    (row.state, row.stale) = (state(job), job.is_stale);
    row.durable = true;
    row.incarnation = app.handle.status().identity.incarnation.to_string();
    row.wave_size = spec.limits.wave_size.try_into().unwrap_or(LIMIT_MAX);
    row.per_broker = spec.limits.per_broker.try_into().unwrap_or(LIMIT_MAX);
    row.submitted_at_ms = job.created_at.0.unsigned_abs();
    (row.completed_moves, row.failed_moves) =
        (progress.completed, progress.rejected + progress.skipped);
    (row.running_moves, row.pending_moves) =
        (job.running().len() as u64, job.pending_count() as u64);
    (row.warnings, row.error) = (progress.warnings.clone(), progress.error.clone());
    if job.state.is_finished() {
        let bytes = (progress.completed_bytes > 0).then_some(progress.completed_bytes);
        (row.copy.bytes, row.copy.copied_bytes, row.throttle) = (bytes, bytes, spec.throttle);
        row.finished_at_ms = Some(job.updated_at.0.unsigned_abs());
    } else {
        row.throttle = throttle::rate_of_job(image, job);
        let reason = job
            .is_stale
            .then_some(Ok(Reason::Stale))
            .or_else(|| app.jobs.wait_reason(job.id));
        row.waiting_for.extend(reason.and_then(to_wait));
    }
    row
}

pub(crate) fn state(job: &MoveJob) -> JobState {
    match job.state {
        moves::JobState::Completed => JobState::Completed,
        moves::JobState::Cancelled => JobState::Cancelled,
        moves::JobState::Failed => JobState::Failed,
        moves::JobState::Running if !job.is_stale && job.is_loading => JobState::Loading,
        moves::JobState::Running if !job.is_stale => JobState::Running,
        moves::JobState::Cancelling if !job.is_stale => JobState::Cancelling,
        _ => JobState::Paused,
    }
}

fn add_moves(row: &mut Job, app: &App, image: &Image, job: &MoveJob) {
    let copies = &app.brokers.latest_copies();
    let partitions = job
        .running()
        .filter_map(|it| image.partition(it.partition.0, it.partition.1));
    let moving = partitions.filter(|it| it.reassignment.is_some());
    let moving: Vec<&Partition> = moving.map(|it| &**it).collect();
    let pending = app.pending_bytes.of(job, image, &copies.sizes);
    row.copy = copies.sum(image, &moving, job.progress.completed_bytes, pending);
    if row.state != JobState::Running && row.pending_moves > 0 {
        row.copy.remaining_ms = None;
    }
    row.unknown_reason = copies.sizes.unknown_reason().map(str::to_owned);
    row.waiting_for.extend(group_waits(image, copies, &moving));
    let first = moving.into_iter().take(MOVES_MAX);
    row.moves = first
        .map(|it| describe(image, copies, it, Some(job)))
        .collect();
}

fn to_wait(reason: Result<Reason, String>) -> Option<JobWait> {
    let mut row = JobWait::default();
    let reason = match reason {
        Ok(reason) => reason,
        Err(error) => {
            row.message = format!("its next step failed, and will be retried: {error}");
            return Some(row);
        }
    };
    (row.reason, row.broker_id) = match &reason {
        Reason::Copies | Reason::Paused => return None,
        Reason::Stale => (WaitReason::Stale, None),
        Reason::Held => (WaitReason::Held, None),
        Reason::OtherJob { .. } => (WaitReason::OtherJob, None),
        Reason::Quarantined { broker, .. } => (WaitReason::Quarantined, Some(broker.0)),
        Reason::Unthrottled { broker, .. } => (WaitReason::Throttle, Some(broker.0)),
        Reason::Backoff { .. } => (WaitReason::Disk, None),
        Reason::Disk { wait, .. } => match wait {
            DiskWait::Full { broker, .. } => (WaitReason::Disk, Some(broker.0)),
            DiskWait::UnknownSpace(broker) => (WaitReason::Sizes, Some(broker.0)),
            DiskWait::UnknownSize => (WaitReason::Sizes, None),
        },
    };
    row.message = reason.to_string();
    Some(row)
}

fn description(goal: &Goal) -> String {
    let ids: Vec<String> = goal.brokers.iter().map(ToString::to_string).collect();
    let brokers = if ids.len() == 1 { "broker" } else { "brokers" };
    let mut text = match goal.kind {
        GoalKind::Drain => format!("drain {brokers} {}", ids.join(", ")),
        GoalKind::Demote => format!("demote {brokers} {}", ids.join(", ")),
        GoalKind::Rebalance => "rebalance".to_owned(),
        GoalKind::RebalanceLeaders => "rebalance leaders".to_owned(),
        GoalKind::ReplicationFactor => format!("replication factor {}", goal.replication_factor),
        GoalKind::File => format!("plan file {:08x}", goal.digest >> 96),
    };
    for (word, topics) in [("for", &goal.topics), ("except", &goal.excluded_topics)] {
        text = match topics.as_slice() {
            [] => text,
            [topic] => format!("{text} {word} {topic}"),
            [topic, others @ ..] => format!("{text} {word} {topic} and {} more", others.len()),
        };
    }
    text
}
