//! Ends a job that has no moves left: a last plan, the remaining elections, and the clean-up.

use dmq_metadata::moves::{GoalKind, JobState};
use dmq_metadata::{Command, Election, Partition, min_isr, throttle};
use uuid::Uuid;

use super::draft::{Draft, counted, listed, name};
use super::{BATCH_MAX, Reason, Step};

/// How many plans in a row may start no move, and how many may end short of the goal. Two goals
/// could otherwise undo each other's moves forever.
const PLANS_MAX: u32 = 20;

impl Draft<'_> {
    pub(super) fn plan(self) -> Step {
        if self
            .progress
            .fruitless_plans
            .max(self.progress.exhausted_plans)
            < PLANS_MAX
        {
            return Step::Plan;
        }
        self.fail(format!(
            "the goal was not reached after {PLANS_MAX} plans; check whether another job or \
             client is reassigning the same partitions"
        ))
    }

    /// Fails a job whose file was only partly stored. The client's retry counts as a new submission.
    pub(super) fn abandon_load(mut self) -> Step {
        self.edit.spec.insert(self.job.spec.clone()).submission = Uuid::nil();
        self.fail("the plan was not stored completely; submit it again".to_owned())
    }

    /// Returns the error of a drain or demotion whose broker an administrator has put back to work.
    pub(super) fn withdrawal(&self) -> Option<String> {
        let (goal, image) = (&self.job.spec.goal, self.image);
        let is_marked =
            |id| image.is_cordoned(id) || (goal.kind == GoalKind::Demote && image.is_demoted(id));
        let mut brokers = goal.brokers.iter().copied();
        let id = brokers.find(|id| image.broker(*id).is_some() && !is_marked(*id))?;
        Some(format!(
            "broker {id} was uncordoned or registered again, so no more moves were started; run \
             the command again to continue"
        ))
    }

    pub(super) fn conclude(mut self) -> Step {
        if self.job.spec.goal.kind == GoalKind::Demote
            && let Some(error) = self.withdrawal()
        {
            return self.fail(error);
        }
        if self.needs_another_plan() {
            return self.plan();
        }
        let (job, mut led) = (self.job, Vec::new());
        match job.spec.goal.kind {
            GoalKind::Drain | GoalKind::File => {}
            GoalKind::Demote => led = self.demote(),
            _ => self.elect_remaining(),
        }
        let (progress, count) = (&job.progress, led.len() as u64);
        if self.has_changes() && job.state == JobState::Paused {
            Step::Wait(Reason::Paused)
        } else if self.has_changes() {
            self.write()
        } else if count > 0 {
            self.fail(format!(
                "failed to move the leadership of {}, which needs another replica that is in sync \
                 and not cordoned, demoted or on probation:{}",
                counted(count, "partition"),
                listed(&led, count)
            ))
        } else if progress.rejected > 0 {
            let moves = counted(progress.rejected, "move");
            let reasons = listed(&progress.failures, progress.rejected);
            self.fail(format!("the controller rejected {moves}:{reasons}"))
        } else if progress.skipped > 0 {
            let partitions = counted(progress.skipped, "partition");
            let reasons = listed(&progress.failures, 0);
            self.fail(format!("failed to move {partitions}:{reasons}"))
        } else {
            self.finish()
        }
    }

    /// Whether a new plan could get closer to the goal.
    fn needs_another_plan(&self) -> bool {
        let (goal, progress) = (&self.job.spec.goal, &self.progress);
        let has_moved = progress.fruitless_plans == 0;
        let image = self.image;
        let covers = |row: &Partition| goal.covers(image, row);
        let on_brokers = || image.partitions_on_any(&goal.brokers).into_iter();
        match goal.kind {
            GoalKind::File => false,
            // A broker may have returned, and a new plan avoids one that was cordoned.
            _ if progress.skipped + progress.rejected > 0 => has_moved,
            GoalKind::Drain => on_brokers().any(|row| covers(row)),
            GoalKind::Demote => on_brokers().any(|row| {
                let first = row.preferred_leader();
                first.is_some_and(|id| goal.brokers.contains(&id)) && covers(row)
            }),
            GoalKind::ReplicationFactor => image.partitions().any(|row| {
                let counts = [row.original().len(), row.target().len()];
                counts != [goal.replication_factor as usize; 2] && covers(row)
            }),
            // Only the planner can tell whether the cluster is balanced.
            GoalKind::Rebalance | GoalKind::RebalanceLeaders => has_moved && progress.completed > 0,
        }
    }

    /// Runs the elections that no move of this job has led to.
    fn elect_remaining(&mut self) {
        let (job, image) = (self.job, self.image);
        for row in image.imbalanced_partitions() {
            let is_due = row.reassignment.is_none() && job.spec.goal.covers(image, row);
            if is_due && self.elect_preferred(row) {
                self.require(row);
            }
            if self.transaction.then.len() == BATCH_MAX {
                break;
            }
        }
    }

    /// Takes the remaining leaders off the demoted brokers, such as those that stand in for a
    /// preferred replica. Describes the partitions that have no other candidate.
    fn demote(&mut self) -> Vec<String> {
        let (job, image, mut led) = (self.job, self.image, Vec::new());
        let goal = &job.spec.goal;
        for row in image.partitions_on_any(&goal.brokers) {
            let Some(leader) = row
                .leader
                .filter(|id| goal.brokers.contains(id) && goal.covers(image, row))
            else {
                continue;
            };
            let mut replicas = row.replicas.iter().copied();
            match replicas.find(|id| self.can_lead(row, *id) && image.accepts_leadership(*id)) {
                Some(_) if self.transaction.then.len() == BATCH_MAX => break,
                Some(successor) => {
                    self.require(row);
                    self.elect(row, Election::Designated(successor));
                }
                None => led.push(format!(
                    "{} is led by broker {leader}",
                    name(image, row.key())
                )),
            }
        }
        led
    }

    /// Cleans up, and only then marks the job as finished.
    pub(super) fn finish(mut self) -> Step {
        let (job, image) = (self.job, self.image);
        self.edit.discard = job.pending().next().is_some();
        self.progress.skipped += job.discarded_next() as u64;
        if !job.spec.goal.only_reorders() {
            if let Some(restoration) = min_isr::due(image).pop() {
                return Step::Write(Box::new(Command::Transaction(restoration)));
            }
            self.transaction.then = throttle::release(image, Some(job));
        }
        if !self.has_changes() {
            self.edit.state = Some(match job.state {
                JobState::Cancelling => JobState::Cancelled,
                _ if job.progress.error.is_some() => JobState::Failed,
                _ => JobState::Completed,
            });
        }
        self.write()
    }
}
