//! Pure backup logic: scheduling, retention, the health condition, and the next step for each
//! backup.

use std::time::Duration;

use dmq_crd::backup::{BackupPhase, BackupSettings};
use dmq_crd::names::annotation;
use dmq_crd::{DmqMetadataBackup, DmqMetadataCluster, Reason};
use dmq_operator_core::schedule::Schedule;
use jiff::Timestamp;
use kube::ResourceExt as _;

use super::ownership::Origin;

/// A failing backup is retried for this long.
const RETRY_TIMEOUT: Duration = Duration::from_mins(5);
/// Overall timeout for a backup. It also covers a backup that crashes the operator on every
/// attempt.
const BACKUP_TIMEOUT: Duration = Duration::from_hours(1);

/// The actions that a quorum's backup schedule currently requires.
#[derive(Debug, PartialEq)]
pub struct Plan<'a> {
    /// The scheduled time of the backup to create, if one is due.
    pub create: Option<Timestamp>,
    /// Backups that exceed the retention limit. They are deleted along with their files.
    pub delete: Vec<&'a DmqMetadataBackup>,
    pub health: Health,
    /// When the next backup is due.
    pub next: Option<Timestamp>,
}

/// The `BackupHealthy` condition, without timestamps.
#[derive(Debug, PartialEq)]
pub struct Health {
    /// `True`, `False` or `Unknown`.
    pub status: &'static str,
    pub reason: Reason,
    pub message: String,
}

/// The next step for one backup.
#[derive(Debug, PartialEq)]
pub enum Step {
    /// The backup has finished.
    Nothing,
    /// The backup cannot start yet, for the given reason.
    Wait(String),
    /// Mark the backup as failed, with the given reason.
    GiveUp(String),
    /// Start or retry the backup. Holds the start time of the first attempt.
    Begin(Timestamp),
}

/// Plans the scheduled backups of a quorum. Returns `None` if it has no schedule. Retention and
/// health consider only the backups that `origin` owns.
pub fn plan<'a>(
    cluster: &DmqMetadataCluster,
    origin: Option<&Origin>,
    backups: &'a [DmqMetadataBackup],
    now: Timestamp,
) -> Option<Plan<'a>> {
    let settings = cluster.spec.backup.as_ref()?;
    let line = settings.schedule.as_deref()?;
    let schedule = Schedule::parse(line).map_err(|error| format!("is invalid: {error}"));
    let schedule = schedule.and_then(|schedule| match schedule.next(now) {
        Some(next) => Ok((schedule, next)),
        None => Err("never fires".to_owned()),
    });
    let (schedule, next) = match schedule {
        Ok(found) => found,
        Err(why) => return Some(invalid_schedule(line, &why)),
    };
    let scheduled = scheduled(backups);
    let is_suspended = paused_by(cluster).is_some();
    let covered = scheduled.first().map(|(due, _)| *due);
    let covered = covered.or(cluster.creation_timestamp().map(|time| time.0))?;
    // Only the most recent missed run is caught up; earlier ones are skipped.
    let missed = schedule.last(now).filter(|due| *due > covered);
    let running = scheduled.iter().find(|(_, backup)| !backup.is_finished());
    let create = missed.filter(|_| !is_suspended && running.is_none());
    let late = late(cluster, missed.filter(|_| create.is_none()), running, now);
    let mut own = scheduled;
    own.retain(|(_, backup)| origin.is_some_and(|origin| origin.owns(backup)));
    let delete = if is_suspended {
        Vec::new()
    } else {
        past_retention(&own, settings)
    };
    Some(Plan {
        create,
        delete,
        health: health(&own, late, &outlook(cluster, next)),
        next: Some(next),
    })
}

fn invalid_schedule<'a>(line: &str, why: &str) -> Plan<'a> {
    let message = format!(
        "spec.backup.schedule is '{line}', which {why}. Use a cron expression with five fields: \
         minute, hour, day of month, month and day of week."
    );
    Plan {
        create: None,
        delete: Vec::new(),
        health: Health::new("False", Reason::InvalidSpec, message),
        next: None,
    }
}

/// A scheduled backup and the time it was due.
type ScheduledBackup<'a> = (Timestamp, &'a DmqMetadataBackup);

/// Returns the scheduled backups, newest first.
fn scheduled(backups: &[DmqMetadataBackup]) -> Vec<ScheduledBackup<'_>> {
    let due = |backup: &DmqMetadataBackup| {
        let due = backup.annotations().get(annotation::SCHEDULED_FOR)?;
        due.parse().ok()
    };
    let mut scheduled: Vec<ScheduledBackup<'_>> = backups
        .iter()
        .filter_map(|backup| Some((due(backup)?, backup)))
        .collect();
    scheduled.sort_by_key(|(due, _)| std::cmp::Reverse(*due));
    scheduled
}

/// Returns the backups that exceed the retention limit. Completed and failed backups are counted
/// separately, so that failures never displace a usable backup.
fn past_retention<'a>(
    scheduled: &[ScheduledBackup<'a>],
    settings: &BackupSettings,
) -> Vec<&'a DmqMetadataBackup> {
    // Always keep the latest completed backup.
    let kept = usize::try_from(settings.retention).unwrap_or(1).max(1);
    let past = |phase: BackupPhase| {
        let ended = scheduled.iter().map(|(_, backup)| *backup);
        ended
            .filter(move |backup| backup.phase() == phase)
            .skip(kept)
    };
    past(BackupPhase::Completed)
        .chain(past(BackupPhase::Failed))
        .collect()
}

/// Returns the spec field that pauses backups, if any. A hibernated quorum has no pods to back up.
fn paused_by(cluster: &DmqMetadataCluster) -> Option<&'static str> {
    if cluster.spec.hibernate {
        return Some("spec.hibernate");
    }
    cluster.spec.suspend.then_some("spec.suspend")
}

/// Explains why a backup is overdue, if one is. `missed` is a scheduled time with no backup, and
/// `running` is an unfinished backup.
fn late(
    cluster: &DmqMetadataCluster,
    missed: Option<Timestamp>,
    running: Option<&ScheduledBackup<'_>>,
    now: Timestamp,
) -> Option<String> {
    let is_late = |since: Timestamp| now >= since + BACKUP_TIMEOUT;
    if cluster.spec.hibernate {
        return None;
    }
    if let Some(due) = missed.filter(|due| is_late(*due) && cluster.spec.suspend) {
        return Some(format!(
            "The backup due at {due} has not started because spec.suspend is set."
        ));
    }
    let (_, backup) = running?;
    let since = backup.creation_timestamp()?.0;
    is_late(since).then(|| {
        let name = backup.name_any();
        format!("Backup {name} was created at {since} and has not finished.")
    })
}

/// Says when to expect the next backup.
fn outlook(cluster: &DmqMetadataCluster, next: Timestamp) -> String {
    match paused_by(cluster) {
        Some(field) => format!("Backups are paused while {field} is set."),
        None => format!("The next backup is due at {next}."),
    }
}

fn health(scheduled: &[ScheduledBackup<'_>], late: Option<String>, next: &str) -> Health {
    let ended = |backup: &DmqMetadataBackup| {
        let status = backup.status.as_ref();
        let at = status.and_then(|status| status.completed_at.as_ref());
        at.map_or_else(String::new, |at| format!(" at {}", at.0))
    };
    let mut backups = scheduled.iter().map(|(_, backup)| *backup);
    let last = backups.clone().find(|backup| backup.is_finished());
    let success = backups.find(|backup| backup.phase() == BackupPhase::Completed);
    let success = match success {
        Some(backup) => format!("Backup {} completed{}.", backup.name_any(), ended(backup)),
        None => "No scheduled backup has completed yet.".to_owned(),
    };
    if let Some(late) = late {
        let message = format!("{late} {success} {next}");
        return Health::new("False", Reason::BackupOverdue, message);
    }
    match last {
        Some(backup) if backup.phase() == BackupPhase::Failed => {
            let status = backup.status.as_ref();
            let error = status.and_then(|status| status.error.as_deref());
            let (name, error) = (backup.name_any(), error.unwrap_or("unknown error"));
            let message = format!("Backup {name} failed: {error}. {success} {next}");
            Health::new("False", Reason::BackupFailed, message)
        }
        Some(_) => Health::new("True", Reason::BackupCompleted, format!("{success} {next}")),
        None => Health::new(
            "Unknown",
            Reason::BackupScheduled,
            format!("{success} {next}"),
        ),
    }
}

impl Health {
    fn new(status: &'static str, reason: Reason, message: String) -> Self {
        Self {
            status,
            reason,
            message,
        }
    }

    /// Adds a problem and makes the condition `False`. A condition that is already `False` keeps
    /// its reason. Either way, the message leads with the cause that the reason names.
    pub(super) fn with_problem(health: Option<Self>, reason: Reason, problem: &str) -> Self {
        let Some(health) = health else {
            return Self::new("False", reason, problem.to_owned());
        };
        let (reason, message) = match health.status {
            "False" => (health.reason, format!("{} {problem}", health.message)),
            _ => (reason, format!("{problem} {}", health.message)),
        };
        Self::new("False", reason, message)
    }
}

/// Decides the next step for a backup. `cluster` is its quorum, if that exists.
pub fn step(
    backup: &DmqMetadataBackup,
    cluster: Option<&DmqMetadataCluster>,
    now: Timestamp,
) -> Step {
    if backup.is_finished() {
        return Step::Nothing;
    }
    let status = backup.status.as_ref();
    let began = status.and_then(|status| status.started_at.as_ref());
    if let Some(cluster) = cluster
        && let Some(field) =
            paused_by(cluster).filter(|_| began.is_none() || cluster.spec.hibernate)
    {
        return Step::Wait(format!(
            "waiting until {field} is false on the DmqMetadataCluster"
        ));
    }
    let Some(began) = began else {
        return Step::Begin(now);
    };
    let began = began.0;
    match status.and_then(|status| status.error.clone()) {
        Some(error) if now >= began + RETRY_TIMEOUT => Step::GiveUp(error),
        None if time_left(began, now).is_zero() => Step::GiveUp(timed_out()),
        _ => Step::Begin(began),
    }
}

/// Returns how much longer a backup that started at `began` may run.
pub(super) fn time_left(began: Timestamp, now: Timestamp) -> Duration {
    Duration::try_from((began + BACKUP_TIMEOUT).duration_since(now)).unwrap_or_default()
}

/// Returns the error of a backup that has no time left.
pub(super) fn timed_out() -> String {
    let minutes = BACKUP_TIMEOUT.as_secs() / 60;
    format!("the backup did not finish within {minutes} minutes")
}

#[cfg(test)]
mod tests;
