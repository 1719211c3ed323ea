//! Gives the job scheduler of one node its turns, as `runtime` does.

use std::collections::VecDeque;
use std::time::Duration;

use dmq_controller::LocalState;
use dmq_controller::jobs::{Action, Notice, Observations, Purpose, Scheduler, WriteError, barrier};
use dmq_ids::{Rng, Term};
use dmq_metadata::Command;
use dmq_metadata::moves::JobId;
use dmq_rebalance::jobs::{self, Observed};
use dmq_rebalance::sizes::Snapshot;
use dmq_replica::RequestError;

/// The runner of one term, which has at most one write in flight.
#[derive(Debug, Default)]
pub(super) struct Runner {
    pub(super) term: Term,
    scheduler: Scheduler,
    /// The rest of the writes that the scheduler has returned.
    turn: Option<(Purpose, VecDeque<Command>)>,
    /// The rest of a plan, which is stored between the turns.
    plan: Option<(JobId, VecDeque<Command>)>,
    in_flight: Option<Source>,
    /// Whether the last write may still commit.
    needs_barrier: bool,
    /// When the brokers will have reported the sizes that a round waits for.
    refreshed_at: Option<Duration>,
}

#[derive(Clone, Copy, Debug)]
enum Source {
    Turn,
    Plan,
    Barrier,
}

impl Runner {
    pub(super) fn new(term: Term) -> Self {
        Self {
            term,
            ..Self::default()
        }
    }

    /// Lets a client submit a job, if no turn or plan is in progress.
    pub(super) fn submit(
        &mut self,
        local: LocalState<'_>,
        sizes: &Snapshot,
        submission: impl FnOnce(Observed<'_>) -> Option<(JobId, Vec<Command>)>,
    ) {
        let is_idle = self.in_flight.is_none() && !self.needs_barrier && self.turn.is_none();
        if is_idle
            && self.plan.is_none()
            && let Some((id, writes)) = submission(dmq_controller::jobs::observe(local, sizes))
        {
            self.scheduler.start_planning(id);
            self.plan = Some((id, writes.into()));
        }
    }

    /// Returns the next command to propose.
    pub(super) fn poll(
        &mut self,
        local: LocalState<'_>,
        sizes: &Snapshot,
        rng: &mut Rng,
    ) -> Option<Command> {
        if self.in_flight.is_some() {
            return None;
        }
        let (source, command) = if self.needs_barrier {
            (Source::Barrier, barrier())
        } else {
            self.next_write(local, sizes, rng)?
        };
        self.in_flight = Some(source);
        Some(command)
    }

    pub(super) fn on_response(&mut self, result: Result<(), RequestError>, local: LocalState<'_>) {
        self.needs_barrier = matches!(result, Err(RequestError::OutcomeUnknown));
        let failed = match self.in_flight.take().filter(|_| result.is_err()) {
            Some(Source::Turn) => self.turn.take().map(|(purpose, _)| purpose),
            Some(Source::Plan) => self.end_plan().map(Purpose::Plan),
            Some(Source::Barrier) | None => None,
        };
        if let Some(purpose) = failed {
            self.scheduler
                .finish(purpose, result.map_err(WriteError::Request), local);
        }
    }

    pub(super) fn take_notices(&mut self) -> Vec<Notice> {
        self.scheduler.take_notices()
    }

    fn next_write(
        &mut self,
        local: LocalState<'_>,
        sizes: &Snapshot,
        rng: &mut Rng,
    ) -> Option<(Source, Command)> {
        loop {
            if let Some((purpose, mut commands)) = self.turn.take() {
                if let Some(command) = commands.pop_front() {
                    self.turn = Some((purpose, commands));
                    return Some((Source::Turn, command));
                }
                self.scheduler.finish(purpose, Ok(()), local);
            }
            if let Some(writes) = self.scheduler.next_writes(local) {
                self.turn = Some((writes.purpose, writes.commands.into()));
                continue;
            }
            if let Some((_, commands)) = self.plan.as_mut().filter(|_| rng.once_in(2)) {
                match commands.pop_front() {
                    Some(command) => return Some((Source::Plan, command)),
                    None => drop(self.end_plan()),
                }
            }
            if self.refreshed_at.take_if(|at| *at <= local.now).is_some() {
                self.scheduler.refreshed(local.now);
            }
            let seen = Observations {
                local,
                sizes,
                samples: sizes,
                may_plan: self.plan.is_none(),
            };
            match self.scheduler.step(seen) {
                Action::Continue => {}
                Action::Wait(_) => return None,
                Action::Refresh(_) => {
                    let seconds = if rng.once_in(50) { 3 } else { 0 };
                    self.refreshed_at = Some(local.now + Duration::from_secs(seconds));
                }
                Action::Plan(job) => {
                    let observed = dmq_controller::jobs::observe(local, sizes);
                    self.plan = Some((job.id, jobs::plan_again(&job, observed).into()));
                }
            }
        }
    }

    fn end_plan(&mut self) -> Option<JobId> {
        self.scheduler.end_planning();
        self.scheduler.wake();
        self.plan.take().map(|(id, _)| id)
    }
}
