//! What the verdict says about jobs, cordons and throttles. Only a copy that cannot finish makes the
//! cluster unhealthy.

use dmq_api::rest::broker_health::BrokerProblem;
use dmq_api::rest::broker_health::FindingKind::Moves;
use dmq_api::rest::jobs::{Job, JobState, JobWait};
use dmq_api::rest::progress::WaitReason;
use dmq_api::rest::sizes::ByteSize;
use dmq_metadata::throttle::{self, Side};
use dmq_metadata::{BrokerId, Image, PartitionKey};

use crate::wording::Wording;

/// A finished job cannot be dismissed, so its failure expires.
const FAILURE_REPORTED_MS: u64 = 24 * 60 * 60 * 1_000;

/// A broker whose throttle is used up by new records, so that its copies cannot catch up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shortfall {
    pub broker: BrokerId,
    pub side: Side,
    /// The throttle, in bytes per second.
    pub rate: u64,
    /// The rate that only keeps pace with the producers.
    pub needed: u64,
    /// The copies that it holds back, of which there is at least one.
    pub partitions: Vec<PartitionKey>,
}

impl Shortfall {
    pub fn describe(&self, image: &Image) -> JobWait {
        let first = self.partitions.first().and_then(|(topic, number)| {
            Some(format!("{}:{number}", image.topic_by_id(*topic)?.name))
        });
        let first = first.unwrap_or_default();
        let copies = match self.partitions.len().saturating_sub(1) {
            0 => format!("the copy of {first}"),
            more => format!("the copies of {first} and {more} more"),
        };
        let id = self.broker;
        let mut row = JobWait::default();
        row.reason = WaitReason::Throttle;
        row.broker_id = Some(id.0);
        row.message = format!(
            "{copies} cannot finish, because broker {id} is throttled to {}/s and needs more than {}/s \
         to keep up with the producers",
            ByteSize::new(self.rate),
            ByteSize::new(self.needed)
        );
        row.remedy = Some(format!(
            "Raise the rate with `jobs throttle`. If another tool has set it, run `configs set brokers \
         {id} {}=RATE`.",
            self.side.rate_config()
        ));
        row
    }

    pub(crate) fn finding(&self, image: &Image) -> BrokerProblem {
        let wait = self.describe(image);
        let mut finding = Moves.finding(wait.message, "reassignments list");
        finding.advice = wait.remedy;
        finding.about("broker", self.broker)
    }
}

/// Reports the jobs that need an administrator. `jobs` has the newest first.
pub(crate) fn warnings(jobs: &[Job], now_ms: u64) -> Vec<BrokerProblem> {
    let current = |(at, job): (usize, &Job)| {
        let is_retried = || (jobs.iter().take(at)).any(|it| it.description == job.description);
        let is_over = job.finished_at_ms.is_some_and(|ended| {
            let is_old = now_ms.saturating_sub(ended) > FAILURE_REPORTED_MS;
            job.state != JobState::Failed || is_old || is_retried()
        });
        if is_over { None } else { warning(job) }
    };
    jobs.iter().enumerate().filter_map(current).collect()
}

fn warning(job: &Job) -> Option<BrokerProblem> {
    let id = job.id;
    let finding = |what: &str| {
        let summary = format!(
            "job {id} ({}) {}",
            job.description,
            what.trim_end_matches(':')
        );
        Moves
            .finding(summary, format!("jobs get {id}"))
            .about("job", id)
    };
    if let Some(error) = &job.error {
        let first_line = error.lines().next().unwrap_or_default();
        return Some(finding(&format!("has failed: {first_line}")));
    }
    if job.stale {
        let stale = finding("predates a restore or recovery");
        return Some(stale.with_advice_after(", so ", "resume or cancel it"));
    }
    job.waiting_for.iter().find_map(|wait| {
        let state = match wait.reason {
            WaitReason::Disk => "needs disk space",
            WaitReason::Throttle | WaitReason::Other => "is stalled",
            _ => return None,
        };
        let mut waiting = finding(&format!("{state}: {}", wait.message));
        waiting.advice.clone_from(&wait.remedy);
        Some(waiting)
    })
}

/// Describes unfinished work, with the command that continues or clears it.
pub(crate) fn notes(mut jobs: Vec<Job>, image: &Image) -> Vec<BrokerProblem> {
    jobs.retain(|job| !job.state.is_finished());
    let mut notes: Vec<_> = jobs.iter().map(of_job).collect();
    for id in image.cordoned_brokers() {
        let drains = |job: &Job| job.plan.brokers.iter().flatten().any(|it| *it == id.0);
        if image.has_live_replicas_on(id) && !jobs.iter().any(drains) {
            let replicas = counted(image.live_partitions_on(id).count() as u64, "replica");
            let summary = format!("Broker {id} is cordoned and still has {replicas}.");
            let advice = format!(
                "To continue a drain, repeat `brokers drain {id}` with the same flags. To lift the \
                 cordon, run `brokers uncordon {id}`."
            );
            notes.push(note(summary, &advice).about("broker", id));
        }
    }
    notes.extend(endangered_deletions(image));
    for id in image.demoted_brokers() {
        let message = format!("Broker {id} is demoted until you run `brokers uncordon {id}`.");
        notes.push(Moves.finding(message, "").about("broker", id));
    }
    if let Some(rate) = throttle::rate(image).filter(|_| jobs.is_empty()) {
        let rate = ByteSize::new(rate);
        let summary = format!("An earlier command has left a throttle of {rate}/s.");
        notes.push(note(summary, "`reassignments wait` removes it."));
    }
    if let Some((first, others)) = throttle::foreign(image).split_first() {
        let more = (!others.is_empty()).then(|| format!(", and {} more", others.len()));
        let more = more.unwrap_or_default();
        let summary = format!("There is a throttle that no job has set ({first}{more}).");
        notes.push(note(summary, "`configs unset` removes it."));
    }
    notes
}

/// A deleted topic has no leader, so nothing replaces a replica that it loses.
fn endangered_deletions(image: &Image) -> Option<BrokerProblem> {
    let cordoned: Vec<_> = image.cordoned_brokers().into_iter().collect();
    let reduced = image
        .deleted_topics()
        .filter(|topic| image.fewest_copies(topic.id) < topic.replication_factor.min(2) as usize);
    let topic = &reduced
        .chain(image.deleted_topics_needing(&cordoned))
        .next()?
        .name;
    let summary = format!(
        "The deleted topic {topic} is down to its last copy, or has it only on cordoned brokers."
    );
    let advice = format!(
        "Nothing repairs or moves it. Run `topics undelete {topic}` to keep its records, or `topics \
         purge {topic}`."
    );
    Some(note(summary, &advice))
}

fn of_job(job: &Job) -> BrokerProblem {
    let id = job.id;
    let left = counted(job.running_moves + job.pending_moves, "move");
    let rate = (job.throttle).map(|it| format!(", throttled to {}/s", ByteSize::new(it)));
    let rate = rate.unwrap_or_default();
    let summary = format!(
        "Job {id} ({}) is {} with {left} left{rate}.",
        job.description, job.state
    );
    let found = if job.state == JobState::Paused {
        note(
            summary,
            &format!("Run `jobs resume {id}` or `jobs cancel {id}`."),
        )
    } else {
        Moves.finding(summary, "")
    };
    found.about("job", id)
}

/// Unlike problems and warnings, notes consist of complete sentences.
fn note(summary: String, advice: &str) -> BrokerProblem {
    Moves.finding(summary, "").with_advice_after(" ", advice)
}

fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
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
            (false, WaitReason::CatchingUp, 0),
            (false, WaitReason::Disk, 1),
            (true, WaitReason::Stale, 1),
        ] {
            let mut job = job("drain", JobState::Running);
            let mut wait = JobWait::default();
            wait.reason = reason;
            job.waiting_for.push(wait);
            job.stale = stale;
            assert_eq!(warnings(&[job], u64::MAX).len(), count, "{reason:?}");
        }
    }

    #[test]
    fn stale_or_paused_job_has_advice() {
        let mut job = job("drain", JobState::Paused);
        job.stale = true;
        let stale = warning(&job).unwrap();
        assert_eq!(
            stale.summary,
            "job 7 (drain) predates a restore or recovery"
        );
        assert_eq!(stale.advice.unwrap(), "resume or cancel it");
        assert_eq!(stale.message, stale.summary + ", so resume or cancel it");
        let paused = of_job(&job);
        let advice = paused.advice.unwrap();
        assert_eq!(advice, "Run `jobs resume 7` or `jobs cancel 7`.");
        assert_eq!(paused.message, format!("{} {advice}", paused.summary));
    }
}
