//! Looks after the moves in progress, whatever the state of their job.

use std::collections::BTreeMap;

use dmq_metadata::moves::{EDIT_PAGES_MAX, GoalKind, JobState, Move, Slot};
use dmq_metadata::{
    BrokerId, Command, Image, LogTime, Operation, Partition, TopicId, Transaction, min_isr,
    throttle,
};

use super::draft::{Draft, counted, listed, name, reassignment, unchanged};
use super::{BACKOFF_MS, BATCH_MAX, Observed};
use crate::disks::Overflow;

/// How often a move may be reverted before it is set aside.
const REVERTS_MAX: u32 = 3;

/// Returns the writes that revert a copy that is about to fill a disk, if its partition is still `row`.
///
/// Its job first records the backoff, so that it cannot mistake the revert for another client's.
pub fn revert(overflow: &Overflow, row: &Partition, observed: Observed<'_>) -> Vec<Command> {
    let (key, mut writes) = (row.key(), Vec::new());
    if let Some(job) = observed.image.jobs().running(key)
        && let Some(running) = job.running_move(key)
    {
        let mut draft = Draft::new(job, observed);
        draft.edit.run.push(Move {
            not_before: observed.now.after_ms(BACKOFF_MS),
            ..running.clone()
        });
        if running.reverts + 1 >= REVERTS_MAX && !job.progress.avoided.contains(&overflow.broker) {
            draft.progress.avoided.push(overflow.broker);
        }
        let partition = name(observed.image, key);
        draft.note(format!(
            "warning: reverted the move of {partition}: {overflow}"
        ));
        writes.push(draft.into_command());
    }
    writes.push(Command::Transaction(Transaction {
        compare: vec![unchanged(row)],
        then: vec![Operation::AlterReassignment(reassignment(row, &[]))],
        otherwise: Vec::new(),
    }));
    writes
}

impl Draft<'_> {
    /// Records what became of the running moves. A new order, as from a demotion, is the same move.
    pub(super) fn settle(&mut self) {
        let (job, image, mut changed) = (self.job, self.image, Vec::new());
        let is_cancelling = job.state == JobState::Cancelling;
        for running in job.running() {
            if self.edit.settle.len() + self.edit.run.len() == BATCH_MAX {
                break;
            }
            let key = running.partition;
            let Some(row) = self.partition(key) else {
                self.note_deleted(key);
                self.edit.settle.push(key);
                continue;
            };
            let is_on_course = is_same_set(row.target(), &running.to);
            let has_backoff = running.not_before > LogTime(0);
            let is_own_revert =
                (is_cancelling || has_backoff) && is_same_set(row.target(), &running.from);
            if row.reassignment.is_some() && (is_on_course || is_own_revert) {
                if is_on_course && has_backoff && running.not_before <= self.observed.now {
                    // The revert did not take effect, and is no longer needed.
                    self.run(running, row);
                }
                continue;
            }
            self.edit.settle.push(key);
            if is_on_course {
                self.require(row);
                self.complete(running, row);
            } else if is_own_revert && !is_cancelling {
                self.retry(running);
            } else {
                self.progress.skipped += 1;
                changed.extend((!is_cancelling).then(|| name(image, key)));
            }
        }
        // Starting them again would override that client.
        if !changed.is_empty() {
            let count = changed.len() as u64;
            self.progress.error.get_or_insert(format!(
                "another client cancelled or changed {}, so no more were started:{}",
                counted(count, "move"),
                listed(&changed, count)
            ));
        }
        if job.spec.throttle.is_some() && !self.edit.settle.is_empty() {
            self.prepend(throttle::settle(image, &self.edit.settle));
        }
        let has_settled = |topic: TopicId| self.edit.settle.iter().any(|key| key.0 == topic);
        (self.progress.grown).retain(|topic| !(has_settled(*topic) && is_even(image, *topic)));
    }

    fn retry(&mut self, reverted: &Move) {
        let reverts = reverted.reverts + 1;
        if reverts < REVERTS_MAX {
            self.edit.append.push(Move {
                reverts,
                ..reverted.clone()
            });
        } else {
            let reason = format!("its copy was about to fill a disk {reverts} times");
            self.set_aside(reverted.partition, &reason);
        }
    }

    /// Takes over the pending moves that are in progress without a job. Another client has started
    /// them.
    pub(super) fn adopt(&mut self) {
        let (job, image) = (self.job, self.image);
        let moving = image.moving_partitions().map(|row| (row.key(), row));
        let free: BTreeMap<_, _> = moving
            .filter(|(key, _)| image.jobs().running(*key).is_none())
            .collect();
        if free.is_empty() || job.spec.goal.only_reorders() {
            return;
        }
        // A drain or rebalance may adopt an increase too, but that does not make it its own.
        let may_grow = matches!(
            job.spec.goal.kind,
            GoalKind::ReplicationFactor | GoalKind::File
        );
        let mut guard = min_isr::Guard::new(image, &[]);
        for (slot, planned) in job.pending() {
            if let Some(row) = free.get(&planned.partition)
                && row.target() == planned.to
            {
                if !self.can_take(slot) {
                    break;
                }
                self.edit.take.push(slot);
                self.run(planned, row);
                self.progress.is_throttled = false;
                if may_grow && guard.lowers(row, &planned.to) && !guard.weakens(row, &planned.to) {
                    self.record_growth(row, &planned.to);
                }
            }
        }
    }

    /// Whether the write has room for another pending move.
    pub(super) fn can_take(&self, slot: Slot) -> bool {
        let is_near = |first: &Slot| ((slot.page - first.page) as usize) < EDIT_PAGES_MAX;
        self.edit.take.len() < BATCH_MAX && self.edit.take.first().is_none_or(is_near)
    }

    /// Reverts the moves of a cancelled job. It waits for those that cannot be reverted.
    pub(super) fn cancel(&mut self) {
        let job = self.job;
        for running in job
            .running()
            .take_while(|_| job.state == JobState::Cancelling)
        {
            if self.transaction.then.len() < BATCH_MAX
                && let Some(row) = self.partition(running.partition)
                && !is_same_set(row.target(), row.original())
                && reassignment(row, &[]).preview(self.image, row).is_ok()
            {
                self.reassign(row, &[]);
            }
        }
    }

    /// Lowers the minimum for a copy that was taken over, or that started just before it was raised.
    pub(super) fn keep_writable(&mut self) {
        let (job, image) = (self.job, self.image);
        let mut guard = min_isr::Guard::new(image, &job.progress.grown);
        for running in job.running() {
            if let Some(row) = self.partition(running.partition)
                && row.original().len() < image.min_insync_replicas(row.topic_id) as usize
                && guard.lowers(row, row.target())
                && (job.spec.accepts_lower_min_isr || !guard.weakens(row, row.target()))
            {
                let mut start = Self::new(job, self.observed);
                start.reassign(row, row.target());
                let mut write = start.transaction;
                if min_isr::keep_writable(image, &mut write).is_ok() && write.then.len() > 1 {
                    // The move has started already, so only the lowering is written.
                    write.then.remove(0);
                    self.transaction = write;
                    return;
                }
            }
        }
    }

    /// Gives the running moves the job's throttle.
    pub(super) fn throttle(&mut self) {
        let (job, image) = (self.job, self.image);
        self.transaction = match job.spec.throttle {
            Some(rate) => throttle::cover(image, rate, job.running()),
            None => throttle::lift(image, job.running()),
        };
        let count = self.transaction.then.len();
        if count > 0 {
            if job.progress.is_throttled && !throttle::is_covered(image, job.running()) {
                self.note(format!(
                    "warning: another client removed the throttle of these moves, so it was set \
                     again. To lift it, change the throttle of job {}.",
                    job.id
                ));
            }
            self.progress.is_throttled = job.spec.throttle.is_some() && count < throttle::STEP_MAX;
        } else if job.spec.throttle.is_some()
            && let Some(first) = throttle::conflicts(image, job.running()).first()
        {
            self.note(format!(
                "warning: another client has set a throttle on {first}, which applies instead of \
                 the job's until it is removed."
            ));
            if self.progress.warnings != job.progress.warnings {
                self.edit.progress = Some(self.progress.clone());
            }
        }
    }
}

fn is_same_set(brokers: &[BrokerId], others: &[BrokerId]) -> bool {
    brokers.len() == others.len() && brokers.iter().all(|id| others.contains(id))
}

/// Whether all of a topic's partitions have the same number of replicas, and keep it.
fn is_even(image: &Image, topic: TopicId) -> bool {
    let rows = image.partitions_of(topic);
    let mut counts = rows.flat_map(|row| [row.original().len(), row.target().len()]);
    let first = counts.next();
    counts.all(|count| Some(count) == first)
}
