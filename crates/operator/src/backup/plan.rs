//! Decides about backups: which one is due, which ones go, how those of a quorum are, and how a single one goes on. Pure functions.

use std::time::Duration;

use dmq_crd::backup::{BackupPhase, BackupSettings};
use dmq_crd::names::annotation;
use dmq_crd::{DmqMetadataBackup, DmqMetadataCluster, Reason};
use dmq_planner::schedule::Schedule;
use jiff::Timestamp;
use kube::ResourceExt as _;

/// A backup that fails for this long is given up.
const PATIENCE: Duration = Duration::from_mins(5);
/// A backup that did not end within this time is given up, also if each operator died over it.
const LONGEST: Duration = Duration::from_hours(1);

/// What the schedule of a quorum asks for now.
#[derive(Debug, PartialEq)]
pub struct Plan<'a> {
    /// The time for which a backup is to be made.
    pub create: Option<Timestamp>,
    /// Backups past the retention: they go with their files.
    pub delete: Vec<&'a DmqMetadataBackup>,
    /// The condition `BackupHealthy`.
    pub health: Health,
    /// When the next backup is due.
    pub next: Option<Timestamp>,
}

/// The condition `BackupHealthy` without its times.
#[derive(Debug, PartialEq)]
pub struct Health {
    /// `True`, `False` or `Unknown`.
    pub status: &'static str,
    /// Why, in one word.
    pub reason: Reason,
    /// Why, for people.
    pub message: String,
}

/// What to do about one backup.
#[derive(Debug, PartialEq)]
pub enum Step {
    /// It has ended.
    Nothing,
    /// It may not begin yet, for this reason.
    Wait(String),
    /// It is given up, for this reason.
    GiveUp(String),
    /// It begins, or begins again. It began first at this time.
    Begin(Timestamp),
}

/// The plan for a quorum and all of its backups. `None`: it has no schedule.
pub fn plan<'a>(
    cluster: &DmqMetadataCluster,
    backups: &'a [DmqMetadataBackup],
    now: Timestamp,
) -> Option<Plan<'a>> {
    let settings = cluster.spec.backup.as_ref()?;
    let line = settings.schedule.as_deref()?;
    let schedule = Schedule::parse(line).map_err(|error| format!("cannot be read: {error}"));
    let schedule = schedule.and_then(|schedule| match schedule.next(now) {
        Some(next) => Ok((schedule, next)),
        None => Err("never comes".to_owned()),
    });
    let (schedule, next) = match schedule {
        Ok(found) => found,
        Err(why) => return Some(refused(line, &why)),
    };
    let made = made(backups);
    let is_suspended = pause(cluster).is_some();
    let covered = made.first().map(|(due, _)| *due);
    let covered = covered.or(cluster.creation_timestamp().map(|time| time.0))?;
    // Only the last time counts: whatever was missed before it is not made up.
    let missed = schedule.last(now).filter(|due| *due > covered);
    let running = made.iter().find(|(_, backup)| !backup.is_finished());
    let create = missed.filter(|_| !is_suspended && running.is_none());
    let late = late(cluster, missed.filter(|_| create.is_none()), running, now);
    let delete = if is_suspended {
        Vec::new()
    } else {
        past_retention(&made, settings)
    };
    Some(Plan {
        create,
        delete,
        health: health(&made, late, next),
        next: Some(next),
    })
}

fn refused<'a>(line: &str, why: &str) -> Plan<'a> {
    let message = format!(
        "spec.backup.schedule is '{line}', which {why}. Write a cron line of minute, hour, day of month, month and day of week."
    );
    Plan {
        create: None,
        delete: Vec::new(),
        health: Health::new("False", Reason::InvalidSpec, message),
        next: None,
    }
}

/// A backup that the schedule made, with the time for which it was due.
type Made<'a> = (Timestamp, &'a DmqMetadataBackup);

/// The backups that the schedule made, the last one first.
fn made(backups: &[DmqMetadataBackup]) -> Vec<Made<'_>> {
    let due = |backup: &DmqMetadataBackup| {
        let due = backup.annotations().get(annotation::SCHEDULED_FOR)?;
        due.parse().ok()
    };
    let mut made: Vec<Made<'_>> = backups
        .iter()
        .filter_map(|backup| Some((due(backup)?, backup)))
        .collect();
    made.sort_by_key(|(due, _)| std::cmp::Reverse(*due));
    made
}

/// Completed and failed backups are counted apart, so that failures never push out a backup that can be used.
fn past_retention<'a>(made: &[Made<'a>], settings: &BackupSettings) -> Vec<&'a DmqMetadataBackup> {
    // The last completed one stays in any case.
    let kept = usize::try_from(settings.retention).unwrap_or(1).max(1);
    let past = |phase: BackupPhase| {
        let ended = made.iter().map(|(_, backup)| *backup);
        ended
            .filter(move |backup| backup.phase() == phase)
            .skip(kept)
    };
    past(BackupPhase::Completed)
        .chain(past(BackupPhase::Failed))
        .collect()
}

/// The field of the spec by which a user stopped backups. A quorum that hibernates cannot be asked for one.
fn pause(cluster: &DmqMetadataCluster) -> Option<&'static str> {
    if cluster.spec.hibernate {
        return Some("spec.hibernate");
    }
    cluster.spec.suspend.then_some("spec.suspend")
}

/// Why a backup is late. `missed` is due and not made, `running` has not ended.
fn late(
    cluster: &DmqMetadataCluster,
    missed: Option<Timestamp>,
    running: Option<&Made<'_>>,
    now: Timestamp,
) -> Option<String> {
    let is_late = |since: Timestamp| now >= since + LONGEST;
    if cluster.spec.hibernate {
        return None;
    }
    if let Some(due) = missed.filter(|due| is_late(*due) && cluster.spec.suspend) {
        return Some(format!(
            "The backup that was due at {due} is not made while spec.suspend is set."
        ));
    }
    let (_, backup) = running?;
    let since = backup.creation_timestamp()?.0;
    is_late(since).then(|| {
        let name = backup.name_any();
        format!("Backup {name} was made at {since} and has not ended.")
    })
}

fn health(made: &[Made<'_>], late: Option<String>, next: Timestamp) -> Health {
    let ended = |backup: &DmqMetadataBackup| {
        let status = backup.status.as_ref();
        let at = status.and_then(|status| status.completed_at.as_ref());
        at.map_or_else(String::new, |at| format!(" at {}", at.0))
    };
    let mut backups = made.iter().map(|(_, backup)| *backup);
    let last = backups.clone().find(|backup| backup.is_finished());
    let success = backups.find(|backup| backup.phase() == BackupPhase::Completed);
    let success = match success {
        Some(backup) => format!(
            "Backup {} was completed{}.",
            backup.name_any(),
            ended(backup)
        ),
        None => "No backup of the schedule has been completed yet.".to_owned(),
    };
    let next = format!("The next one is due at {next}.");
    if let Some(late) = late {
        let message = format!("{late} {success} {next}");
        return Health::new("False", Reason::BackupOverdue, message);
    }
    match last {
        Some(backup) if backup.phase() == BackupPhase::Failed => {
            let status = backup.status.as_ref();
            let error = status.and_then(|status| status.error.as_deref());
            let (name, error) = (backup.name_any(), error.unwrap_or("no reason is known"));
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
}

/// How one backup goes on. `cluster`: its quorum, if it exists.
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
        && let Some(field) = pause(cluster).filter(|_| began.is_none() || cluster.spec.hibernate)
    {
        return Step::Wait(format!("it begins when {field} of its quorum is false"));
    }
    let Some(began) = began else {
        return Step::Begin(now);
    };
    let began = began.0;
    match status.and_then(|status| status.error.clone()) {
        Some(error) if now >= began + PATIENCE => Step::GiveUp(error),
        None if now >= began + LONGEST => Step::GiveUp(format!(
            "it did not end within {} minutes",
            LONGEST.as_secs() / 60
        )),
        _ => Step::Begin(began),
    }
}

#[cfg(test)]
mod tests;
