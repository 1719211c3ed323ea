//! Collects the actions of a plan in their order, and the first problem of each kind.

use dmq_crd::Reason;
use dmq_crd::status::Replacement;

use super::blocked::Blocked;
use super::types::{Action, Plan, Report, Requeue, Stage};
use super::view::View;
use crate::observed::Problem;

/// A plan that is not complete yet.
pub(super) struct PlanBuilder {
    actions: Vec<Action>,
    report: Report,
    /// The next pass begins no later than this.
    latest: Requeue,
}

impl PlanBuilder {
    /// A plan without actions.
    pub(super) fn new(view: &View<'_>) -> Self {
        let report = Report {
            updated: view.updated_pods(),
            ..Report::default()
        };
        Self {
            actions: Vec::new(),
            report,
            latest: if view.has_silent_member() {
                Requeue::Soon
            } else {
                Requeue::Idle
            },
        }
    }

    /// Adds an action after the others.
    pub(super) fn act(&mut self, action: Action) {
        self.actions.push(action);
    }

    /// The next pass begins no later than this, however the plan ends.
    pub(super) fn look_again(&mut self, when: Requeue) {
        self.latest = self.latest.min(when);
    }

    /// A human is needed. The first problem counts, because later steps only see its consequences.
    pub(super) fn stall(&mut self, reason: Reason, message: impl Into<String>) {
        let problem = || Problem::new(reason, message);
        self.report.stalled.get_or_insert_with(problem);
    }

    /// Why the operator waits, or what it does. The first problem counts.
    pub(super) fn wait(&mut self, reason: Reason, message: impl Into<String>) {
        let problem = || Problem::new(reason, message);
        self.report.progress.get_or_insert_with(problem);
    }

    /// Something is missing that a user may still create, such as a Secret. A human is called only after the deadline.
    pub(super) fn wait_then_stall(&mut self, view: &View<'_>, problem: Problem) {
        if view.is_overdue() {
            self.stall(problem.reason, problem.message);
        } else {
            self.wait(problem.reason, problem.message);
        }
    }

    /// A change of the spec is refused.
    pub(super) fn reject(&mut self, problem: Problem) {
        self.report.rejected.push(problem);
    }

    /// A new pod template waits, and everything else goes on.
    pub(super) fn postpone(&mut self, why: Problem) {
        self.report.postponed = Some(why);
    }

    /// Why the next step is not done. A refused request stands beside the reason why a member is down.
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

    /// Writes down which member is to be replaced.
    pub(super) fn note_replacement(&mut self, replacement: Replacement) {
        self.report.replacement = Some(replacement);
    }

    /// Whether the last action is disruptive.
    pub(super) fn is_disruptive(&self) -> bool {
        self.actions.last().is_some_and(Action::is_disruptive)
    }

    /// The same for a replacement without a request.
    pub(super) fn note_automatic_replacement(&mut self, replacement: Replacement) {
        self.report.automatic_replacement = Some(replacement);
    }

    /// Whether a human is needed.
    pub(super) fn is_stalled(&self) -> bool {
        self.report.stalled.is_some()
    }

    /// Whether the operator waits for something.
    pub(super) fn is_waiting(&self) -> bool {
        self.report.progress.is_some()
    }

    /// The plan. While a member is silent the next pass always begins soon.
    pub(super) fn finish(mut self, stage: Stage, requeue: Requeue) -> Plan {
        self.report.stage = stage;
        Plan {
            actions: self.actions,
            report: self.report,
            requeue: requeue.min(self.latest),
        }
    }
}
