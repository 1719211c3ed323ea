//! Turns a submission, a new plan or an administrator's request into writes.
//!
//! Several writes must be committed in order, and none after one that has failed.

use std::collections::BTreeSet;

use dmq_metadata::moves::{
    CheckKind, EDIT_MOVES_MAX, GoalKind, JobEdit, JobId, JobSpec, JobState, Jobs, Move, MoveJob,
    Progress, check_budget,
};
use dmq_metadata::{
    Command, DemoteBroker, Image, PartitionKey, Rejection, RejectionCause, RejectionCode,
    SetCordon, Transaction, throttle,
};
use uuid::Uuid;

use super::Observed;
use super::draft::{Draft, command, counted, listed};
use crate::assessment::{Assessment, PlanRequest, assess};

/// Returns the job that has this submission already, so that a retry must change nothing.
pub fn submitted(jobs: &Jobs, submission: Uuid) -> Option<&MoveJob> {
    let job = jobs.iter().rfind(|it| it.spec.submission == submission);
    job.filter(|it| !it.is_loading || it.is_stale || it.state != JobState::Running)
}

/// Resumes the job that has the same goal, or creates one with `new_id`.
pub fn submit(
    new_id: JobId,
    spec: JobSpec,
    plan: &Assessment,
    observed: Observed<'_>,
    budget: Option<u64>,
) -> Result<(JobId, Vec<Command>), Rejection> {
    let (image, jobs) = (observed.image, observed.image.jobs());
    check_accepted(&spec, plan)?;
    let earlier = jobs.iter().rfind(|it| it.spec.goal == spec.goal);
    let resumed = earlier.filter(|it| matches!(it.state, JobState::Running | JobState::Paused));
    let id = resumed.map_or(new_id, |it| it.id);
    let moves = pending(&spec, resumed, plan, image);
    check_budget(image, id, &moves, budget)?;
    let mut progress = Progress::default();
    if let Some(job) = resumed {
        progress.completed = job.progress.completed;
        progress.completed_bytes = job.progress.completed_bytes;
        progress.grown.clone_from(&job.progress.grown);
    }
    // A job that copies nothing leaves the rate of the others alone.
    let copies = moves.iter().any(Move::copies)
        || plan.reached.iter().any(|row| row.reassignment.is_some())
        || image
            .moving_partitions()
            .any(|row| spec.goal.covers(image, row));
    let change = match spec.throttle {
        Some(_) if !copies => Transaction::default(),
        rate => change_throttle(image, resumed, rate),
    };
    let cordons = cordons(&spec, image);
    let first = JobEdit {
        id,
        spec: Some(spec),
        settle: abandoned(resumed, image),
        state: Some(JobState::Running),
        progress: Some(with_plan(progress, plan, observed)),
        ..JobEdit::default()
    };
    let mut writes = load(jobs, first, &moves, cordons);
    if let Some(Command::EditMoveJob(first)) = writes.first_mut() {
        first.transaction = change;
    }
    Ok((id, writes))
}

/// Plans the rest of a job's goal, which can take seconds.
pub fn plan_again(job: &MoveJob, observed: Observed<'_>) -> Vec<Command> {
    let (image, jobs) = (observed.image, observed.image.jobs());
    let mut draft = Draft::new(job, observed);
    let verifies_balance =
        job.spec.goal.kind == GoalKind::Rebalance && !job.is_loading && job.pending_count() == 0;
    let mut spec = job.spec.clone();
    if verifies_balance && !job.progress.lacks_sizes {
        // A plan that only counts replicas would undo what the job has achieved.
        spec.accepted.retain(|it| *it != CheckKind::UnknownSizes);
    }
    let plan = assess(image, observed.sizes, &PlanRequest::again(job));
    let plan = match plan.and_then(|plan| check_accepted(&spec, &plan).map(|()| plan)) {
        Ok(plan) => plan,
        Err(Rejection { message, .. }) => {
            draft.progress.error = Some(format!("failed to plan the remaining moves: {message}"));
            return vec![draft.into_command()];
        }
    };
    // A connection that the controller has found by itself raises no check when it fails.
    let had_sizes = job.progress.completed_bytes > 0 && !job.progress.lacks_sizes;
    if verifies_balance
        && had_sizes
        && !plan.moves.is_empty()
        && let Some(reason) = &plan.unknown_reason
    {
        draft.progress.error = Some(format!("failed to verify the balance: {reason}"));
        return vec![draft.into_command()];
    }
    if !plan.moves.is_empty() {
        let left = counted(plan.moves.len() as u64, "partition");
        draft.note(format!("Planned again: {left} left to reassign."));
        for warning in plan
            .warnings
            .iter()
            .chain(plan.checks.iter().map(|it| &it.1))
        {
            draft.note(format!("warning: {warning}"));
        }
    }
    draft.progress.fruitless_plans += 1;
    draft.progress.exhausted_plans += u32::from(job.pending_count() == 0);
    draft.edit.progress = Some(with_plan(draft.progress, &plan, observed));
    // An interrupted submission may not have got as far as its cordons.
    let cordons = if job.is_loading {
        cordons(&job.spec, image)
    } else {
        Vec::new()
    };
    // A rebalance that is done does not wait for the moves that others keep starting.
    let moves = if verifies_balance && plan.moves.is_empty() {
        Vec::new()
    } else {
        pending(&job.spec, Some(job), &plan, image)
    };
    load(jobs, draft.edit, &moves, cordons)
}

/// Pauses, resumes or cancels a job, whatever step it is taking.
pub fn set_state(job: &MoveJob, state: JobState, image: &Image) -> Command {
    let plans_again =
        job.is_stale && state == JobState::Running && job.spec.goal.kind != GoalKind::File;
    let edit = JobEdit {
        revision: None,
        state: Some(state),
        is_loading: plans_again.then_some(true),
        settle: abandoned(plans_again.then_some(job), image),
        ..job.edit()
    };
    command(edit, Transaction::default())
}

pub fn set_throttle(job: &MoveJob, rate: Option<u64>, observed: Observed<'_>) -> Command {
    let mut draft = Draft::new(job, observed);
    draft.edit.spec.insert(job.spec.clone()).throttle = rate;
    draft.progress.is_throttled &= rate.is_some();
    draft.transaction = change_throttle(observed.image, Some(job), rate);
    draft.into_command()
}

/// Fails a job whose write exceeded a limit. Any other rejection is due to a concurrent change,
/// which the next step sees.
pub fn rejected(job: &MoveJob, rejection: &Rejection) -> Option<Command> {
    use RejectionCode::{InvalidConfig, InvalidPartitions};
    let is_lasting = matches!(rejection.code, InvalidConfig | InvalidPartitions)
        || rejection.is_due_to(RejectionCause::StateBudget);
    (is_lasting && job.progress.error.is_none()).then(|| {
        let mut edit = job.edit();
        let error = format!("failed to start the moves: {}", rejection.message);
        edit.progress.insert(job.progress.clone()).error = Some(error);
        command(edit, Transaction::default())
    })
}

/// Returns the moves of a stale job that a recovery has abandoned. They must not count as another
/// client's cancellation.
fn abandoned(job: Option<&MoveJob>, image: &Image) -> Vec<PartitionKey> {
    let stale = job.into_iter().filter(|it| it.is_stale);
    stale
        .flat_map(MoveJob::running)
        .filter(|it| is_abandoned(it, image))
        .map(|it| it.partition)
        .take(EDIT_MOVES_MAX)
        .collect()
}

fn is_abandoned(running: &Move, image: &Image) -> bool {
    let row = image.partition(running.partition.0, running.partition.1);
    row.is_none_or(|row| row.target() != running.to)
}

fn check_accepted(spec: &JobSpec, plan: &Assessment) -> Result<(), Rejection> {
    let others = plan
        .checks
        .iter()
        .filter(|(kind, _)| !spec.accepted.contains(kind))
        .filter(|(kind, _)| *kind == CheckKind::Throttle || !plan.moves.is_empty());
    let others: Vec<String> = others.map(|(_, text)| text.clone()).collect();
    if others.is_empty() {
        return Ok(());
    }
    Err(Rejection {
        code: RejectionCode::InvalidRequest,
        message: format!(
            "the new plan has a check that was not confirmed:{}",
            listed(&others, 0)
        ),
        field: Some("acceptedChecks".to_owned()),
        cause: None,
    })
}

fn with_plan(progress: Progress, plan: &Assessment, observed: Observed<'_>) -> Progress {
    let unknown = [CheckKind::UnknownSizes, CheckKind::UnknownFreeSpace];
    Progress {
        lacks_sizes: plan.checks.iter().any(|it| unknown.contains(&it.0)),
        active_at: observed.now,
        rejected: 0,
        skipped: plan.skipped,
        failures: plan.skip_reasons.clone(),
        ..progress
    }
}

/// A plan treats the moves in progress as done. They become pending moves that change nothing, so
/// that the job adopts or awaits them. So do the entries of a file that only lack their election.
fn pending(spec: &JobSpec, job: Option<&MoveJob>, plan: &Assessment, image: &Image) -> Vec<Move> {
    let mut known: BTreeSet<_> = plan.moves.iter().map(|it| it.partition.key()).collect();
    let is_stale = job.is_some_and(|it| it.is_stale);
    known.extend(
        job.into_iter()
            .flat_map(MoveJob::running)
            .filter(|it| !(is_stale && is_abandoned(it, image)))
            .map(|it| it.partition),
    );
    let covered = (image.moving_partitions())
        .filter(|row| !spec.goal.only_reorders() && spec.goal.covers(image, row));
    let open = (covered.chain(&plan.reached))
        .filter(|row| row.reassignment.is_some() || !row.has_preferred_leader())
        .filter(|row| !known.contains(&row.key()))
        .map(|row| (row, row.target()));
    open.chain(
        plan.moves
            .iter()
            .map(|it| (&it.partition, it.to.as_slice())),
    )
    .map(|(row, to)| Move::new(row.key(), row.target().to_vec(), to.to_vec()))
    .collect()
}

/// Unregistered brokers get no new replicas anyway, and cannot be cordoned.
fn cordons(spec: &JobSpec, image: &Image) -> Vec<Command> {
    let registered = spec
        .goal
        .brokers
        .iter()
        .filter(|id| image.broker(**id).is_some());
    let commands = registered.map(|&broker_id| match spec.goal.kind {
        GoalKind::Demote => Command::DemoteBroker(DemoteBroker { broker_id }),
        _ => Command::SetCordon(SetCordon {
            broker_id,
            cordoned: true,
        }),
    });
    commands.collect()
}

/// The cordons are the last part of the load, so a rejected plan sets none and no job lacks them.
fn load(jobs: &Jobs, first: JobEdit, moves: &[Move], cordons: Vec<Command>) -> Vec<Command> {
    let mut edits = jobs.load(first, moves);
    let end = edits
        .last_mut()
        .filter(|_| !cordons.is_empty())
        .map(|last| JobEdit {
            id: last.id,
            is_loading: last.is_loading.replace(true),
            ..JobEdit::default()
        });
    let write = |edit| command(edit, Transaction::default());
    (edits
        .into_iter()
        .map(write)
        .chain(cordons)
        .chain(end.map(write)))
    .collect()
}

fn change_throttle(image: &Image, job: Option<&MoveJob>, rate: Option<u64>) -> Transaction {
    let Some(rate) = rate else {
        let throttled = job.filter(|it| it.spec.throttle.is_some());
        return throttle::withdraw(image, throttled.into_iter().flat_map(MoveJob::running));
    };
    Transaction {
        then: throttle::replace_rate(image, rate),
        ..Transaction::default()
    }
}
