//! Tests of the order and the timing of the scheduler's turns.

use std::time::Duration;

use dmq_metadata::fixtures::{assigned, serving};
use dmq_metadata::moves::{CheckKind, Goal, GoalKind, JobId, JobSpec, JobState};
use dmq_metadata::{BrokerId, Command, Principal, Rejection, RejectionCode};
use dmq_rebalance::assessment::{PlanRequest, assess};
use dmq_rebalance::jobs;
use dmq_rebalance::sizes::{Report, Snapshot, Space};
use dmq_replica::RequestError;

use super::{Action, Notice, Observations, Refresh, Scheduler, WriteError, effect};
use crate::fixtures::Node;

const JOB: JobId = JobId(100);

/// A job that drains broker 1, whose only partition must go to broker 4.
struct Drain {
    node: Node,
    scheduler: Scheduler,
    samples: Snapshot,
    /// The error of every write, if they fail.
    error: Option<RequestError>,
    attempts: usize,
}

impl Drain {
    fn new() -> Self {
        let mut cluster = serving(4);
        cluster.expect(assigned("t", &[&[1, 2, 3]]));
        let mut drain = Self {
            node: Node::controller(cluster),
            scheduler: Scheduler::default(),
            samples: Snapshot::default(),
            error: None,
            attempts: 0,
        };
        let request = PlanRequest::new(Goal {
            kind: GoalKind::Drain,
            brokers: vec![BrokerId(1)],
            ..Goal::default()
        });
        let mut spec = JobSpec::new(Principal::anonymous(), request.goal.clone());
        spec.accepted = CheckKind::ALL.to_vec();
        let seen = super::observe(drain.node.local(), &drain.samples);
        let plan = assess(seen.image, seen.sizes, &request).unwrap();
        for command in jobs::submit(JOB, spec, &plan, seen, None).unwrap().1 {
            drain.commit(command).unwrap();
        }
        drain.attempts = 0;
        drain
    }

    fn commit(&mut self, command: Command) -> Result<(), RequestError> {
        self.attempts += 1;
        self.error.clone().map_or(Ok(()), Err)?;
        effect(self.node.cluster.run(command))
    }

    fn turn(&mut self) -> Action {
        let action = self.scheduler.step(Observations {
            local: self.node.local(),
            sizes: &Snapshot::default(),
            samples: &self.samples,
            may_plan: true,
        });
        while let Some(writes) = self.scheduler.next_writes(self.node.local()) {
            let result = writes
                .commands
                .into_iter()
                .try_for_each(|it| self.commit(it));
            self.scheduler.finish(
                writes.purpose,
                result.map_err(WriteError::Request),
                self.node.local(),
            );
        }
        action
    }

    fn run_for(&mut self, seconds: u64) {
        let end = self.node.now + Duration::from_secs(seconds);
        while self.node.now < end {
            match self.turn() {
                Action::Continue => {}
                Action::Wait(pause) => self.node.now += pause.time,
                Action::Refresh(_) => self.scheduler.refreshed(self.node.now),
                Action::Plan(job) => unreachable!("{job:?} needs no other plan"),
            }
        }
    }

    fn is_moving(&self) -> bool {
        self.node.cluster.partition("t", 0).reassignment.is_some()
    }

    fn fill_target_disk(&mut self) {
        let key = self.node.cluster.partition("t", 0).key();
        let space = Space {
            capacity_bytes: 1 << 40,
            free_bytes: 0,
        };
        let report = Report::new(vec![(key, 1)], Some(space));
        self.samples = [(BrokerId(4), report)].into_iter().collect();
    }
}

#[test]
fn new_controller_starts_no_move_before_the_brokers_have_reported() {
    let mut drain = Drain::new();
    assert!(matches!(drain.turn(), Action::Refresh(Refresh::Fresh)));
    drain.run_for(5);
    assert!(!drain.is_moving());
    drain.scheduler.refreshed(drain.node.now);
    drain.run_for(1);
    assert!(drain.is_moving());
    drain.node.cluster.set_isr("t", 0, &[1, 2, 3, 4]);
    drain.run_for(2);
    let finished = Notice::Finished(JOB, JobState::Completed);
    assert_eq!(drain.scheduler.take_notices(), [finished]);
}

#[test]
fn job_takes_no_step_while_it_is_being_planned() {
    let mut drain = Drain::new();
    drain.scheduler.start_planning(JOB);
    drain.run_for(5);
    assert_eq!(drain.attempts, 0);
    drain.scheduler.end_planning();
    drain.run_for(2);
    assert!(drain.is_moving());
}

#[test]
fn disk_guard_waits_for_a_hold_but_not_for_sizes_or_a_plan() {
    let mut drain = Drain::new();
    drain.run_for(1);
    drain.scheduler = Scheduler::default();
    drain.scheduler.start_planning(JOB);
    assert!(matches!(drain.turn(), Action::Refresh(_)));
    drain.fill_target_disk();
    drain.node.status.is_leadership_frozen = true;
    drain.run_for(2);
    assert!(drain.is_moving());
    drain.node.status.is_leadership_frozen = false;
    drain.run_for(1);
    assert!(!drain.is_moving());
    let notices = drain.scheduler.take_notices();
    assert!(
        matches!(notices[..], [Notice::Reverted(Some(JOB), _)]),
        "{notices:?}"
    );
}

#[test]
fn waiting_job_is_not_polled_but_its_copies_are_guarded() {
    let longest_pause = |drain: &mut Drain| {
        let mut longest = Duration::ZERO;
        for _ in 0..20 {
            match drain.turn() {
                Action::Wait(pause) => {
                    drain.node.now += pause.time;
                    longest = longest.max(pause.time);
                }
                _ => drain.scheduler.refreshed(drain.node.now),
            }
        }
        longest
    };
    let mut drain = Drain::new();
    drain.scheduler.start_planning(JOB);
    assert_eq!(longest_pause(&mut drain), Duration::from_secs(1));
    drain.scheduler.end_planning();
    drain.run_for(2);
    assert_eq!(longest_pause(&mut drain), super::GUARD_INTERVAL);
}

#[test]
fn rejected_step_is_retried_after_a_delay_and_shows_its_error() {
    let mut drain = Drain::new();
    let rejection = Rejection::new(RejectionCode::InvalidRequest, "topic", "t", "no");
    drain.error = Some(RequestError::Rejected(rejection.clone()));
    drain.run_for(9);
    assert_eq!(drain.attempts, 2);
    assert_eq!(drain.scheduler.waits()[&JOB].reason, Err(rejection.message));
}
