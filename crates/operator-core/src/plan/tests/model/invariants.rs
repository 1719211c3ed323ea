//! Counts the operator's actions and checks its safety invariants.

use std::collections::{BTreeMap, BTreeSet};

use dmq_crd::Reason;
use dmq_crd::names::annotation;

use super::World;
use crate::observed::{Identity, Observed};
use crate::plan::tests::fixture::PlanExt as _;
use crate::plan::{Action, Plan, Requeue, Stage, plan};

/// A record of the operator's behaviour in one world.
#[derive(Clone, Debug, Default)]
pub(in crate::plan::tests) struct Checker {
    /// Voters whose pods the operator deleted and that are not back yet.
    pub(in crate::plan::tests) stopped_by_operator: BTreeSet<i32>,
    /// How many times the operator deleted each ordinal's pod.
    pub(in crate::plan::tests) restarts: BTreeMap<i32, u32>,
    pub(in crate::plan::tests) transfers: u32,
    /// How many times pods were notified of new addresses.
    pub(in crate::plan::tests) notifications: u32,
    pub(in crate::plan::tests) elections: u32,
    /// The identity that the operator created. Kept even if the user deletes the ConfigMap.
    pub(in crate::plan::tests) identity: Option<Identity>,
    /// Whether nothing has changed since the current reconcile observed the world.
    pub(in crate::plan::tests) is_fresh: bool,
    /// Whether the current reconcile saw no controller.
    pub(in crate::plan::tests) saw_no_leader: bool,
    /// Whether any volume has been lost.
    pub(in crate::plan::tests) data_was_lost: bool,
    /// The first invariant that the operator violated.
    pub(in crate::plan::tests) violation: Option<String>,
}

/// Coverage counters across all worlds.
#[derive(Clone, Debug, Default)]
pub(in crate::plan::tests) struct Log {
    pub(in crate::plan::tests) fired: BTreeMap<String, u64>,
}

impl Log {
    pub(super) fn record(&mut self, plan: &Plan) {
        for action in &plan.actions {
            self.count(format!("action {}", name(action)));
        }
        let report = &plan.report;
        self.count(format!("stage {:?}", report.stage));
        self.count(format!("requeue {:?}", plan.requeue));
        for (kind, reported) in [("stalled", &report.stalled), ("progress", &report.progress)] {
            if let Some(problem) = reported {
                self.count(format!("{kind} {}", problem.reason));
            }
        }
        for problem in &report.rejected {
            self.count(format!("rejected {}", problem.reason));
        }
    }

    /// Counts how the operation in the status ends or is superseded.
    pub(super) fn record_operation(&mut self, observed: &Observed, planned: &Plan) {
        let status = observed.cluster.status.as_ref();
        let Some(recorded) = status.and_then(|status| status.operation.as_ref()) else {
            return;
        };
        for action in &planned.actions {
            match action {
                Action::EndOperation(why) => {
                    self.count(format!("operation {:?} ends: {why}", recorded.type_));
                }
                Action::BeginOperation(next) if next.type_ != recorded.type_ => {
                    let (old, new) = (recorded.type_, next.type_);
                    self.count(format!("operation {old:?} gives way to {new:?}"));
                }
                _ => {}
            }
        }
    }

    fn count(&mut self, what: String) {
        *self.fired.entry(what).or_default() += 1;
    }

    /// Merges another log into this one.
    pub(in crate::plan::tests) fn add(&mut self, other: &Log) {
        for (what, count) in &other.fired {
            *self.fired.entry(what.clone()).or_default() += count;
        }
    }
}

/// Returns the name of the action's variant.
pub(super) fn name(action: &Action) -> String {
    let text = match action {
        Action::ChangeMembers { change, .. } => format!("{change:?}"),
        _ => format!("{action:?}"),
    };
    text.split([' ', '(', '{'])
        .next()
        .unwrap_or_default()
        .to_owned()
}

impl World {
    pub(super) fn record_violation(&mut self, what: String) {
        self.checker.violation.get_or_insert(what);
    }

    /// Checks the invariants that apply to every plan.
    pub(super) fn check_plan(&mut self, observed: &Observed, planned: &Plan) {
        if plan(observed) != *planned {
            self.record_violation("the same observation produced two different plans".to_owned());
        }
        let disruptive = planned
            .actions
            .iter()
            .filter(|action| action.is_disruptive())
            .count();
        let last = planned.actions.last().is_some_and(Action::is_disruptive);
        if disruptive > 1 || disruptive == 1 && !last {
            self.record_violation(format!(
                "a disruptive action was not the last action: {:?}",
                planned.actions
            ));
        }
        if matches!(planned.report.stage, Stage::Deleting | Stage::Suspended)
            && !planned.actions.is_empty()
        {
            self.record_violation(format!(
                "stage {:?} planned actions: {:?}",
                planned.report.stage, planned.actions
            ));
        }
        let is_preview = observed.cluster.annotation(annotation::PLAN_ONLY).is_some();
        if is_preview && !planned.actions.is_empty() {
            self.record_violation(format!("planned actions in plan-only mode: {planned:?}"));
        }
        self.check_report(planned);
        self.check_data_loss(planned);
        let ended = planned.ends_operation();
        if disruptive == 1 && ended {
            self.record_violation("ended and started an operation in one reconcile".to_owned());
        }
        let quiet =
            matches!(planned.report.stage, Stage::Steady) && planned.report.progress.is_none();
        if quiet && !ended && planned.report.stalled.is_none() {
            self.check_quiet(observed, planned);
        }
        let blind = observed.leader.is_none()
            && self.config().is_some()
            && self.voting().len() > 1
            && !observed.cluster.spec.hibernate
            // Resuming from hibernation needs no controller.
            && observed.stateful_set.as_ref().is_none_or(|set| set.replicas > 0);
        self.checker.saw_no_leader = observed.leader.is_none();
        // A stale deletion fails its precondition if the node has started since.
        let is_down = |pod| !self.checker.is_fresh || !self.up(super::operator::ordinal(pod));
        if disruptive == 1
            && blind
            && !planned.deletes().is_some_and(is_down)
            && self
                .cluster
                .status
                .as_ref()
                .is_some_and(|known| known.term > Some(0))
        {
            self.record_violation(format!("acted without a controller: {:?}", planned.actions));
        }
    }

    /// Checks that a stage needing manual intervention reports a reason, and that the reason is a
    /// documented one.
    fn check_report(&mut self, planned: &Plan) {
        let report = &planned.report;
        let needs_human = matches!(
            report.stage,
            Stage::Invalid
                | Stage::Blocked
                | Stage::DataLost
                | Stage::QuorumLost
                | Stage::RollPaused
        );
        if needs_human && report.stalled.is_none() {
            self.record_violation(format!("stage {:?} reported no reason", report.stage));
        }
        for problem in report.stalled.iter().chain(&report.rejected) {
            if !Reason::STALLED.contains(&problem.reason) {
                self.record_violation(format!("{} is not in Reason::STALLED", problem.reason));
            }
        }
    }

    /// Checks that no volume holds data when the operator offers the command that deletes them all.
    fn check_data_loss(&mut self, planned: &Plan) {
        if planned.report.stage != Stage::DataLost || !self.checker.is_fresh {
            return;
        }
        let mut disks = self.disks.iter();
        if disks.any(|(ordinal, disk)| disk.config > 0 && !self.doomed_claims.contains(ordinal)) {
            self.record_violation("reported DataLost although a volume holds data".to_owned());
        }
    }

    /// Checks that a plan reporting nothing really has nothing left to do.
    fn check_quiet(&mut self, observed: &Observed, planned: &Plan) {
        let writes: Vec<String> = planned
            .actions
            .iter()
            .map(name)
            .filter(|name| {
                ![
                    "ApplyOwnedResources",
                    "ApplyStatefulSet",
                    "LabelController",
                    "UnlabelController",
                    "MarkUnready",
                    "CreateToken",
                    "RefreshAddresses",
                ]
                .contains(&name.as_str())
            })
            .collect();
        if !writes.is_empty() {
            self.record_violation(format!("reported Steady but planned {writes:?}"));
        }
        let replicas = crate::plan::replicas(observed);
        let leader = observed.leader.iter();
        let voters = leader.flat_map(|leader| &leader.quorum.voters);
        let mut contacts = voters.map(|voter| voter.last_contact_ms);
        let heard = (0..replicas).all(|ordinal| observed.members.contains_key(&ordinal))
            && contacts.all(|contact| contact.is_some_and(|silent| silent <= 1_000));
        if (planned.requeue == Requeue::Idle) != heard {
            self.record_violation(
                "reported Steady with the wrong requeue delay for the members' responsiveness"
                    .to_owned(),
            );
        }
        let present = (0..replicas).all(|ordinal| {
            observed
                .pods
                .get(&ordinal)
                .is_some_and(|pod| pod.ready && !pod.terminating)
        });
        if !present || planned.report.updated != replicas || observed.leader.is_none() {
            self.record_violation(format!(
                "reported Steady with missing or outdated members: {planned:?}"
            ));
        }
    }

    /// Checks a pod deletion against the actual state of the world rather than the observation.
    pub(super) fn check_deletion(&mut self, ordinal: i32, fresh: bool) {
        let led = self
            .cluster
            .status
            .as_ref()
            .is_some_and(|known| known.term.is_some());
        if self.config().is_none() || !led && !self.up(ordinal) {
            // There has never been a leader, and the node is not running.
            return;
        }
        let others: Vec<i32> = self
            .checker
            .stopped_by_operator
            .iter()
            .copied()
            .filter(|other| *other != ordinal)
            .collect();
        if self.up(ordinal) && self.electors().contains(&ordinal) && !others.is_empty() {
            self.record_violation(format!(
                "stopped voter {ordinal} while {others:?} were still down after the operator \
                 stopped them"
            ));
        }
        let voting = self.voting();
        if !fresh || voting.len() == 1 || !voting.contains(&ordinal) {
            return;
        }
        let staying = voting
            .iter()
            .filter(|other| **other != ordinal && self.is_healthy_voter(**other))
            .count();
        // Without a controller, a node that is not running is restarted to regain a majority.
        let is_repair = self.checker.saw_no_leader && !self.up(ordinal);
        if staying < self.majority() && !is_repair {
            self.record_violation(format!(
                "stopped voter {ordinal}, leaving {staying} caught-up voters"
            ));
        }
        let operation = self
            .cluster
            .status
            .as_ref()
            .and_then(|status| status.operation.clone());
        let given_up =
            operation.is_some_and(|operation| operation.reason.contains("transfer failed"));
        if self.leader == Some(ordinal) && !given_up {
            self.record_violation(format!("stopped leader {ordinal}"));
        }
        if self.doomed_claims.contains(&ordinal) {
            self.record_violation(format!("stopped pod {ordinal}, whose PVC is terminating"));
        }
    }

    /// Removes voters that have recovered from `stopped_by_operator`.
    pub(super) fn record_recoveries(&mut self) {
        let back: Vec<i32> = self
            .checker
            .stopped_by_operator
            .iter()
            .copied()
            .filter(|ordinal| {
                // A leader counts as up even if its pod is not Ready yet.
                let ready = self
                    .pods
                    .get(ordinal)
                    .is_some_and(|pod| pod.ready_since.is_some());
                self.is_healthy_voter(*ordinal) && (ready || self.leader == Some(*ordinal))
            })
            .collect();
        for ordinal in back {
            self.checker.stopped_by_operator.remove(&ordinal);
        }
    }
}
