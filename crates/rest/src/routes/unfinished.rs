//! What the verdict says about jobs, cordons and throttles. Only a copy that cannot finish makes the
//! cluster unhealthy.

use dmq_api::rest::broker_health::BrokerProblem;
use dmq_api::rest::broker_health::FindingKind::Moves;
use dmq_api::rest::jobs::{Job, JobState};
use dmq_api::rest::progress::WaitReason;
use dmq_api::rest::sizes::ByteSize;
use dmq_metadata::{Image, throttle};
use dmq_runtime::brokers::Copies;

use super::progress::describe_shortfall;

/// A finished job cannot be dismissed, so its failure expires.
const FAILURE_REPORTED_MS: u64 = 24 * 60 * 60 * 1_000;

/// Reports the copies that their throttle keeps from finishing.
pub(super) fn starved_copies(image: &Image, copies: &Copies) -> Vec<BrokerProblem> {
    let problems = copies.shortfalls(image).into_iter().map(|it| {
        let message = describe_shortfall(image, &it).message;
        Moves
            .finding(message, "reassignments list")
            .about("broker", it.broker)
    });
    problems.collect()
}

/// Reports the jobs that need an administrator. `jobs` has the newest first.
pub(super) fn warnings(jobs: &[Job], now_ms: u64) -> Vec<BrokerProblem> {
    let warning = |(at, job): (usize, &Job)| {
        let is_retried = || (jobs.iter().take(at)).any(|it| it.description == job.description);
        let is_over = job.finished_at_ms.is_some_and(|ended| {
            let is_old = now_ms.saturating_sub(ended) > FAILURE_REPORTED_MS;
            job.state != JobState::Failed || is_old || is_retried()
        });
        let what = match &job.error {
            _ if is_over => return None,
            Some(error) => format!("has failed: {}", error.lines().next().unwrap_or_default()),
            None if job.stale => {
                "predates a restore or recovery, so resume or cancel it".to_owned()
            }
            None => job.waiting_for.iter().find_map(|it| match it.reason {
                WaitReason::Disk => Some(format!("needs disk space: {}", it.message)),
                WaitReason::Throttle | WaitReason::Other => {
                    Some(format!("is stalled: {}", it.message))
                }
                _ => None,
            })?,
        };
        let id = job.id;
        let message = format!(
            "job {id} ({}) {}",
            job.description,
            what.trim_end_matches(':')
        );
        Some(
            Moves
                .finding(message, format!("jobs get {id}"))
                .about("job", id),
        )
    };
    jobs.iter().enumerate().filter_map(warning).collect()
}

/// Describes unfinished work, with the command that continues or clears it.
pub(super) fn notes(mut jobs: Vec<Job>, image: &Image) -> Vec<BrokerProblem> {
    jobs.retain(|job| !job.state.is_finished());
    let mut notes: Vec<_> = jobs.iter().map(of_job).collect();
    for id in image.cordoned_brokers() {
        let drains = |job: &Job| job.plan.brokers.iter().flatten().any(|it| *it == id.0);
        if image.has_replicas_on(id) && !jobs.iter().any(drains) {
            let replicas = counted(image.partitions_on_any(&[id]).len() as u64, "replica");
            let message = format!(
                "Broker {id} is cordoned and still has {replicas}. To continue a drain, repeat \
                 `brokers drain {id}` with the same flags. To lift the cordon, run `brokers \
                 uncordon {id}`."
            );
            notes.push(Moves.finding(message, "").about("broker", id));
        }
    }
    for id in image.demoted_brokers() {
        let message = format!("Broker {id} is demoted until you run `brokers uncordon {id}`.");
        notes.push(Moves.finding(message, "").about("broker", id));
    }
    if let Some(rate) = throttle::rate(image).filter(|_| jobs.is_empty()) {
        let message = format!(
            "An earlier command has left a throttle of {}/s. `reassignments wait` removes it.",
            ByteSize::new(rate)
        );
        notes.push(Moves.finding(message, ""));
    }
    if let Some((first, others)) = throttle::foreign(image).split_first() {
        let more = (!others.is_empty()).then(|| format!(", and {} more", others.len()));
        let message = format!(
            "There is a throttle that no job has set ({first}{}). `configs unset` removes it.",
            more.unwrap_or_default()
        );
        notes.push(Moves.finding(message, ""));
    }
    notes
}

fn of_job(job: &Job) -> BrokerProblem {
    let (id, goal, state) = (job.id, &job.description, job.state);
    let left = counted(job.running_moves + job.pending_moves, "move");
    let rate = (job.throttle).map(|it| format!(", throttled to {}/s", ByteSize::new(it)));
    let advice = (state == JobState::Paused)
        .then(|| format!(" Run `jobs resume {id}` or `jobs cancel {id}`."));
    let (rate, advice) = (rate.unwrap_or_default(), advice.unwrap_or_default());
    let message = format!("Job {id} ({goal}) is {state} with {left} left{rate}.{advice}");
    Moves.finding(message, "").about("job", id)
}

fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn job(description: &str, state: JobState) -> Job {
        let mut job = Job::default();
        (job.id, job.description, job.state) = (7, description.to_owned(), state);
        job.finished_at_ms = state.is_finished().then_some(0);
        job
    }

    #[test]
    fn failure_is_reported_until_it_expires_or_its_goal_is_retried() {
        let mut failed = job("rebalance", JobState::Failed);
        failed.error = Some("no room:\n  a:0".to_owned());
        let mut jobs = [job("drain", JobState::Completed), failed];
        let found = warnings(&jobs, FAILURE_REPORTED_MS).remove(0);
        assert_eq!(found.message, "job 7 (rebalance) has failed: no room");
        assert_eq!(found.subject.as_deref(), Some("job/7"));
        assert!(warnings(&jobs, FAILURE_REPORTED_MS + 1).is_empty());
        jobs[0] = job("rebalance", JobState::Running);
        assert!(warnings(&jobs, 0).is_empty());
    }

    #[test]
    fn unfinished_job_is_a_warning_only_if_it_is_stale_or_lacks_space() {
        for (stale, reason, count) in [
            (false, "CATCHING_UP", 0),
            (false, "DISK", 1),
            (true, "STALE", 1),
        ] {
            let mut job = job("drain", JobState::Running);
            let waits = json!([{"reason": reason, "message": ""}]);
            (job.stale, job.waiting_for) = (stale, serde_json::from_value(waits).unwrap());
            assert_eq!(warnings(&[job], u64::MAX).len(), count, "{reason}");
        }
    }
}
