//! Changes a topic's replication factor with a job.

use dmq_api::rest::jobs::{Job, JobRequest, JobState};
use dmq_api::rest::plans::{Goal, Plan, PlanSpec};
use dmq_crd::topic::ReplicasJob;
use dmq_crd::{DmqTopic, DmqTopicStatus};

use super::{Topic, Topics, count};
use crate::entities::{Entity as _, Verdict, reason};

/// In bytes per second and broker, unless other jobs already have a rate.
const THROTTLE: u64 = 50 << 20;
/// Nobody is there to confirm a check, so a job starts only despite these. The disk guard still
/// protects a broker whose sizes are unknown at the start.
const ACCEPTED_CHECKS: [&str; 3] = ["MIXED_RACKS", "UNKNOWN_SIZES", "UNKNOWN_FREE_SPACE"];
/// These follow from a lower replication factor.
const ACCEPTED_WHEN_LOWERING: [&str; 2] = ["FEWER_REPLICAS", "FEWER_RACKS"];

#[derive(Debug, PartialEq, Eq)]
pub enum ReplicasStep {
    /// Preview the plan of this job, and pass it to [`job_request`].
    Start(JobRequest),
    /// Cancel the resource's own job, because the spec has changed.
    Cancel(u64),
}

/// Whether the spec asks for fewer replicas than the topic has, and no job is lowering them already.
pub(super) fn would_lower(resource: &DmqTopic, topic: &Topic, all: &Topics) -> bool {
    let job = unfinished_job(resource.topic_name(), all);
    count(resource.spec.replicas).is_some_and(|wanted| {
        wanted < *topic.replicas.end()
            && job.is_none_or(|it| it.plan.replication_factor != Some(wanted))
    })
}

/// Returns the next step, `None` if the topic has its replicas, or why there is no step yet.
pub(super) fn next(
    resource: &DmqTopic,
    topic: &Topic,
    all: &Topics,
    status: &mut DmqTopicStatus,
) -> Result<Option<ReplicasStep>, Verdict> {
    let (name, last) = (resource.topic_name(), status.job.take());
    let Some(wanted) = count(resource.spec.replicas) else {
        return Ok(None);
    };
    if let Some(job) = unfinished_job(name, all) {
        let is_own = job.owner.ends_with(&format!("/{}", resource.origin()));
        if job.plan.replication_factor == Some(wanted) {
            record_job(status, job);
        } else if is_own && job.state != JobState::Cancelling {
            return Ok(Some(ReplicasStep::Cancel(job.id)));
        }
        return Err(progress(job));
    }
    if topic.replicas == (wanted..=wanted) {
        return Ok(None);
    }
    if let Some(last) = last.filter(|it| it.replicas == i64::from(wanted)) {
        let job = all.jobs.iter().find(|it| it.id.cast_signed() == last.id);
        if job.is_none_or(|it| it.state != JobState::Completed) {
            status.job = Some(last);
            return Err(stopped(last.id, job));
        }
    }
    if topic.is_reassigning {
        let message = "The replication factor changes once the topic's reassignments have ended";
        return Err(Verdict::reconciling(reason::CHANGING_REPLICAS, message));
    }
    Ok(Some(ReplicasStep::Start(new_job(
        resource, wanted, topic, all,
    ))))
}

fn unfinished_job<'a>(topic: &str, all: &'a Topics) -> Option<&'a Job> {
    let mut unfinished = all.jobs.iter().filter(|it| !it.state.is_finished());
    unfinished.find(|it| it.plan.goal == Goal::ReplicationFactor && it.plan.selects(topic))
}

fn new_job(resource: &DmqTopic, wanted: u32, topic: &Topic, all: &Topics) -> JobRequest {
    let mut others = all.jobs.iter().filter(|it| !it.state.is_finished());
    let mut plan = PlanSpec::default();
    plan.goal = Goal::ReplicationFactor;
    plan.topics = Some(vec![resource.topic_name().to_owned()]);
    plan.replication_factor = Some(wanted);
    plan.max_disk_percent = (resource.spec.max_disk_percent).and_then(|it| it.try_into().ok());
    plan.accept_lower_min_isr = Some(false);
    // All jobs share one rate, so a rate of its own would change theirs.
    plan.throttle = others.all(|it| it.throttle.is_none()).then_some(THROTTLE);
    let mut accepted = Vec::from(ACCEPTED_CHECKS.map(str::to_owned));
    if wanted < *topic.replicas.end() {
        accepted.extend(ACCEPTED_WHEN_LOWERING.map(str::to_owned));
    }
    let mut request = JobRequest::default();
    (request.plan, request.accepted_checks) = (plan, Some(accepted));
    request
}

/// Returns the job to submit, unless its preview shows that it could not finish or would do harm.
pub fn job_request(mut request: JobRequest, preview: Plan) -> Result<JobRequest, Verdict> {
    let accepted = request.accepted_checks.as_deref().unwrap_or_default();
    if preview.skipped > 0 || preview.check_kinds.iter().any(|it| !accepted.contains(it)) {
        let message = format!("The job cannot start yet: {}", preview.warnings.join("; "));
        return Err(Verdict::reconciling(reason::WAITING_FOR_BROKERS, message));
    }
    request.moves = Some(preview.moves);
    Ok(request)
}

pub fn record_job(status: &mut DmqTopicStatus, job: &Job) {
    let mut recorded = ReplicasJob::default();
    recorded.id = job.id.cast_signed();
    recorded.replicas = job.plan.replication_factor.unwrap_or_default().into();
    status.job = Some(recorded);
}

/// Describes how far a job has come.
pub fn progress(job: &Job) -> Verdict {
    let moves = job.completed_moves + job.running_moves + job.pending_moves + job.failed_moves;
    let mut parts = vec![format!(
        "Job {} ({}) is {}: {} of {moves} partitions are done",
        job.id, job.description, job.state, job.completed_moves
    )];
    let bytes = job.copy.copied_bytes.zip(job.copy.bytes);
    let percent = bytes.and_then(|(copied, all)| copied.saturating_mul(100).checked_div(all));
    parts.extend(percent.map(|it| format!("{it}% is copied")));
    parts.extend(job.waiting_for.first().map(|it| it.message.clone()));
    Verdict::reconciling(reason::CHANGING_REPLICAS, parts.join("; "))
}

/// Repeating the job would overrule whoever cancelled it, or fail again.
fn stopped(id: i64, job: Option<&Job>) -> Verdict {
    let outcome = match job.map(|it| (it.state, &it.error)) {
        Some((JobState::Cancelled, _)) => "was cancelled".to_owned(),
        Some((_, Some(error))) => format!("has failed: {error}"),
        _ => "has ended early".to_owned(),
    };
    let message = format!(
        "Job {id} {outcome}. To try again, run `kubectl dmq topics alter` with \
         --replication-factor. To give up, change spec.replicas"
    );
    Verdict::stalled(reason::JOB_STOPPED, message)
}
