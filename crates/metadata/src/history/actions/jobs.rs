//! Actions on move jobs. Progress is not one.

use super::Collector;
use crate::history::{frozen, message};
use crate::rows::events::{EventKind, EventSubject};
use crate::rows::moves::{Goal, JobState, MoveJob};
use crate::rows::property::Property;

impl Collector<'_> {
    pub(super) fn put_job(&mut self, row: &Property) {
        let Some(new) = MoveJob::from_header(row) else {
            return;
        };
        let old = self.before.jobs().get(new.id);
        let is_same = |old: &MoveJob| {
            old.spec == new.spec && old.state == new.state && old.is_stale == new.is_stale
        };
        let kind = match (old, new.state) {
            (Some(old), _) if is_same(old) => return,
            (_, JobState::Failed) => EventKind::JobFailed,
            (_, JobState::Completed | JobState::Cancelled) => EventKind::JobFinished,
            (None, _) => EventKind::JobSubmitted,
            (Some(_), _) => EventKind::JobChanged,
        };
        let (id, goal, owner) = (new.id, new.spec.goal.kind, new.spec.owner.as_str());
        let throttle = new.spec.throttle.map(|rate| format!(", {rate} bytes/s"));
        let throttle = throttle.unwrap_or_default();
        let state = new.state.as_str();
        let name = format!("{id} ({goal:?} by {owner:?}{throttle}) to {state}");
        let is_fair = self.is_fair();
        let action = self.add(kind, EventSubject::Job(id), name);
        action.job = Some(id);
        action.message = Some(message::job(old, &new));
        if is_fair {
            action.relate_to(&new);
        }
        match kind {
            // The message and the related subjects have the rest of the goal.
            EventKind::JobSubmitted if is_fair => {
                action.evidence = frozen::job_scope(&Goal {
                    brokers: Vec::new(),
                    replication_factor: 0,
                    ..new.spec.goal
                });
            }
            EventKind::JobSubmitted => action.evidence = frozen::job_scope(&new.spec.goal),
            EventKind::JobFailed => action.evidence = new.progress.error.unwrap_or_default(),
            _ => {}
        }
    }
}
