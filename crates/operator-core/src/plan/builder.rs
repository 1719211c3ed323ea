//! Collects a plan's actions in order, along with the first problem of each kind.

use dmq_crd::Reason;
use dmq_crd::status::Replacement;

use super::blocked::Blocked;
use super::types::{Action, Plan, Report, Requeue, Stage};
use super::view::View;
use crate::observed::Problem;

pub(super) struct PlanBuilder {
    actions: Vec<Action>,
    report: Report,
    /// Upper bound on the requeue delay.
    latest: Requeue,
}

impl PlanBuilder {
    pub(super) fn new(view: &View<'_>) -> Self {
        let report = Report {
            updated: view.updated_pods(),
            ..Report::default()
        };
        Self {
            actions: Vec::new(),
            report,
            latest: if view.has_unresponsive_member() {
                Requeue::Soon
            } else {
                Requeue::Idle
            },
        }
    }

    pub(super) fn act(&mut self, action: Action) {
        self.actions.push(action);
    }

    /// Caps the requeue delay, regardless of the value later passed to [`Self::finish`].
    pub(super) fn requeue_by(&mut self, when: Requeue) {
        self.latest = self.latest.min(when);
    }

    /// Reports a problem that requires manual intervention. The first one wins, because later steps
    /// only see its consequences.
    pub(super) fn stall(&mut self, reason: Reason, message: impl Into<String>) {
        let problem = || Problem::new(reason, message);
        self.report.stalled.get_or_insert_with(problem);
    }

    /// Reports what the operator is doing or waiting for. The first report wins.
    pub(super) fn wait(&mut self, reason: Reason, message: impl Into<String>) {
        let problem = || Problem::new(reason, message);
        self.report.progress.get_or_insert_with(problem);
    }

    /// Reports something missing that the user may still create, such as a Secret. The plan stalls
    /// only after the progress deadline.
    pub(super) fn wait_then_stall(&mut self, view: &View<'_>, problem: Problem) {
        if view.is_overdue() {
            self.stall(problem.reason, problem.message);
        } else {
            self.wait(problem.reason, problem.message);
        }
    }

    /// Reports a rejected spec change.
    pub(super) fn reject(&mut self, problem: Problem) {
        self.report.rejected.push(problem);
    }

    /// Reports that a new pod template is postponed. Everything else proceeds.
    pub(super) fn postpone(&mut self, why: Problem) {
        self.report.postponed = Some(why);
    }

    /// Reports why the next step is blocked. A rejected request is reported separately, so that it
    /// appears alongside the reason a member is down.
    pub(super) fn blocked(&mut self, blocked: Blocked) {
        match blocked {
            Blocked::Wait(why) => self.wait(why.reason, why.message),
            Blocked::Stop(why)
                if matches!(why.reason, Reason::ScaleRejected | Reason::ReplaceRejected) =>
            {
                self.reject(why);
            }
            Blocked::Stop(why) => self.stall(why.reason, why.message),
        }
    }

    /// Records the member that the user asked to replace.
    pub(super) fn record_replacement(&mut self, replacement: Replacement) {
        self.report.replacement = Some(replacement);
    }

    /// Whether the last action is disruptive.
    pub(super) fn is_disruptive(&self) -> bool {
        self.actions.last().is_some_and(Action::is_disruptive)
    }

    /// Records the member that the operator is replacing automatically.
    pub(super) fn record_automatic_replacement(&mut self, replacement: Replacement) {
        self.report.automatic_replacement = Some(replacement);
    }

    /// Whether manual intervention is required.
    pub(super) fn is_stalled(&self) -> bool {
        self.report.stalled.is_some()
    }

    /// Whether the operator is waiting for something.
    pub(super) fn is_waiting(&self) -> bool {
        self.report.progress.is_some()
    }

    /// Builds the plan. While a member is unresponsive, it always requeues soon.
    pub(super) fn finish(mut self, stage: Stage, requeue: Requeue) -> Plan {
        self.report.stage = stage;
        Plan {
            actions: self.actions,
            report: self.report,
            requeue: requeue.min(self.latest),
        }
    }
}
