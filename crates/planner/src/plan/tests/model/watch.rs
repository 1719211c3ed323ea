//! Counts what the planner does, and checks what it must never do.

use std::collections::{BTreeMap, BTreeSet};

use dmq_crd::Reason;
use dmq_crd::names::annotation;

use super::World;
use crate::observed::{Identity, Observed};
use crate::plan::tests::scene::Says as _;
use crate::plan::{Action, Plan, Requeue, Stage, plan};

/// What the planner did in one world.
#[derive(Clone, Debug, Default)]
pub(in crate::plan::tests) struct Watch {
    /// Voters that are down because the planner deleted their pod, until they are back.
    pub(in crate::plan::tests) stopped_by_planner: BTreeSet<i32>,
    /// How often the planner deleted the pod of an ordinal.
    pub(in crate::plan::tests) restarts: BTreeMap<i32, u32>,
    pub(in crate::plan::tests) transfers: u32,
    /// How often pods were told of new addresses.
    pub(in crate::plan::tests) tellings: u32,
    pub(in crate::plan::tests) elections: u32,
    /// The identity that the operator created. It stays here if a user deletes the ConfigMap.
    pub(in crate::plan::tests) identity: Option<Identity>,
    /// Nothing has changed since the observation of the present pass.
    pub(in crate::plan::tests) is_fresh: bool,
    /// A volume is gone.
    pub(in crate::plan::tests) data_was_lost: bool,
    /// The first thing that the planner must not do and did.
    pub(in crate::plan::tests) violation: Option<String>,
}

/// Counts over all worlds.
#[derive(Clone, Debug, Default)]
pub(in crate::plan::tests) struct Log {
    pub(in crate::plan::tests) fired: BTreeMap<String, u64>,
}

impl Log {
    pub(super) fn note(&mut self, plan: &Plan) {
        for action in &plan.actions {
            self.count(format!("action {}", name(action)));
        }
        let report = &plan.report;
        self.count(format!("stage {:?}", report.stage));
        self.count(format!("requeue {:?}", plan.requeue));
        for (kind, said) in [("stalled", &report.stalled), ("progress", &report.progress)] {
            if let Some(problem) = said {
                self.count(format!("{kind} {}", problem.reason));
            }
        }
        for problem in &report.rejected {
            self.count(format!("rejected {}", problem.reason));
        }
    }

    /// What becomes of the operation in the status.
    pub(super) fn note_operation(&mut self, seen: &Observed, made: &Plan) {
        let status = seen.cluster.status.as_ref();
        let Some(recorded) = status.and_then(|status| status.operation.as_ref()) else {
            return;
        };
        for action in &made.actions {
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

    /// Adds another log.
    pub(in crate::plan::tests) fn add(&mut self, other: &Log) {
        for (what, count) in &other.fired {
            *self.fired.entry(what.clone()).or_default() += count;
        }
    }
}

/// The action's name.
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
    pub(super) fn complain(&mut self, what: String) {
        self.watch.violation.get_or_insert(what);
    }

    /// Checks every plan.
    pub(super) fn check_plan(&mut self, observed: &Observed, made: &Plan) {
        if plan(observed) != *made {
            self.complain("the same observation gave two plans".to_owned());
        }
        let disruptive = made
            .actions
            .iter()
            .filter(|action| action.is_disruptive())
            .count();
        let last = made.actions.last().is_some_and(Action::is_disruptive);
        if disruptive > 1 || disruptive == 1 && !last {
            self.complain(format!(
                "more than one disruptive action, or not the last: {:?}",
                made.actions
            ));
        }
        if matches!(made.report.stage, Stage::Deleting | Stage::Suspended)
            && !made.actions.is_empty()
        {
            self.complain(format!(
                "{:?} does something: {:?}",
                made.report.stage, made.actions
            ));
        }
        let is_preview = observed.cluster.annotation(annotation::PLAN_ONLY).is_some();
        if is_preview && !made.actions.is_empty() {
            self.complain(format!(
                "acts although only the plan is asked for: {made:?}"
            ));
        }
        self.check_report(made);
        let ended = made.ends_operation();
        if disruptive == 1 && ended {
            self.complain("ends one operation and begins another in one pass".to_owned());
        }
        let quiet = matches!(made.report.stage, Stage::Steady) && made.report.progress.is_none();
        if quiet && !ended && made.report.stalled.is_none() {
            self.check_quiet(observed, made);
        }
        let blind = observed.leader.is_none()
            && self.config().is_some()
            && self.voting().len() > 1
            && !observed.cluster.spec.hibernate
            // A quorum that hibernated wakes.
            && observed.stateful_set.as_ref().is_none_or(|set| set.replicas > 0);
        if disruptive == 1
            && blind
            && self
                .cluster
                .status
                .as_ref()
                .is_some_and(|known| known.term > Some(0))
        {
            self.complain(format!("acts without a controller: {:?}", made.actions));
        }
    }

    /// A stage that needs a human says why, and the manual explains every reason for a human.
    fn check_report(&mut self, made: &Plan) {
        let report = &made.report;
        let needs_human = matches!(
            report.stage,
            Stage::Invalid
                | Stage::Blocked
                | Stage::DataLost
                | Stage::QuorumLost
                | Stage::RollPaused
        );
        if needs_human && report.stalled.is_none() {
            self.complain(format!("{:?} without a reason", report.stage));
        }
        for problem in report.stalled.iter().chain(&report.rejected) {
            if !Reason::STALLED.contains(&problem.reason) {
                self.complain(format!("{} calls a human", problem.reason));
            }
        }
    }

    /// A plan that reports nothing means that everything is in place.
    fn check_quiet(&mut self, observed: &Observed, made: &Plan) {
        let writes: Vec<String> = made
            .actions
            .iter()
            .map(name)
            .filter(|name| {
                ![
                    "ApplyChildren",
                    "ApplyStatefulSet",
                    "LabelController",
                    "UnlabelController",
                    "CreateToken",
                    "TellAddresses",
                ]
                .contains(&name.as_str())
            })
            .collect();
        if !writes.is_empty() {
            self.complain(format!("steady, but writes {writes:?}"));
        }
        let replicas = crate::plan::replicas(observed);
        let leader = observed.leader.iter();
        let voters = leader.flat_map(|leader| &leader.quorum.voters);
        let mut contacts = voters.map(|voter| voter.last_contact_ms);
        let heard = (0..replicas).all(|ordinal| observed.members.contains_key(&ordinal))
            && contacts.all(|contact| contact.is_some_and(|silent| silent <= 1_000));
        if (made.requeue == Requeue::Idle) != heard {
            self.complain(
                "steady, but the next pass comes too early, or too late for a silent member"
                    .to_owned(),
            );
        }
        let present = (0..replicas).all(|ordinal| {
            observed
                .pods
                .get(&ordinal)
                .is_some_and(|pod| pod.ready && !pod.terminating)
        });
        if !present || made.report.updated != replicas || observed.leader.is_none() {
            self.complain(format!(
                "calls itself steady while members are missing or outdated: {made:?}"
            ));
        }
    }

    /// Checks the deletion of a pod against the real state of the world, not against the observation.
    pub(super) fn check_deletion(&mut self, ordinal: i32, fresh: bool) {
        let led = self
            .cluster
            .status
            .as_ref()
            .is_some_and(|known| known.term.is_some());
        if self.config().is_none() || !led && !self.up(ordinal) {
            // There was no leader yet, and the node does not run.
            return;
        }
        let others: Vec<i32> = self
            .watch
            .stopped_by_planner
            .iter()
            .copied()
            .filter(|other| *other != ordinal)
            .collect();
        if self.up(ordinal) && self.electors().contains(&ordinal) && !others.is_empty() {
            self.complain(format!(
                "stops voter {ordinal} while {others:?} are down because the planner stopped them"
            ));
        }
        let voting = self.voting();
        if !fresh || voting.len() == 1 || !voting.contains(&ordinal) {
            return;
        }
        let staying = voting
            .iter()
            .filter(|other| **other != ordinal && self.holds(**other))
            .count();
        if staying < self.majority() {
            self.complain(format!(
                "stops voter {ordinal}, {staying} caught-up voters stay"
            ));
        }
        let operation = self
            .cluster
            .status
            .as_ref()
            .and_then(|status| status.operation.clone());
        let given_up =
            operation.is_some_and(|operation| operation.reason.contains("could not be moved"));
        if self.leader == Some(ordinal) && !given_up {
            self.complain(format!("stops the leader {ordinal}"));
        }
        if self.doomed_claims.contains(&ordinal) {
            self.complain(format!("stops {ordinal}, whose claim is being deleted"));
        }
    }

    /// Removes the voters that are back.
    pub(super) fn note_recoveries(&mut self) {
        let back: Vec<i32> = self
            .watch
            .stopped_by_planner
            .iter()
            .copied()
            .filter(|ordinal| {
                // A leader is up, even if its pod is not Ready yet.
                let ready = self
                    .pods
                    .get(ordinal)
                    .is_some_and(|pod| pod.ready_since.is_some());
                self.holds(*ordinal) && (ready || self.leader == Some(*ordinal))
            })
            .collect();
        for ordinal in back {
            self.watch.stopped_by_planner.remove(&ordinal);
        }
    }
}
