//! Builds one write of a job: a transaction, and the edit that records it.

use dmq_metadata::moves::{DETAILS_MAX, JobEdit, Move, MoveJob, Progress};
use dmq_metadata::{
    AlterReassignment, BrokerId, Command, Comparison, EditMoveJob, Election, Image, LogTime,
    Operation, Partition, PartitionKey, Relation, Subject, TopicRef, Transaction, UpdateLeader,
};

use super::{Observed, Step};

pub(super) struct Draft<'a> {
    pub(super) job: &'a MoveJob,
    pub(super) image: &'a Image,
    pub(super) observed: Observed<'a>,
    pub(super) edit: JobEdit,
    pub(super) progress: Progress,
    pub(super) transaction: Transaction,
}

impl<'a> Draft<'a> {
    pub(super) fn new(job: &'a MoveJob, observed: Observed<'a>) -> Self {
        Self {
            job,
            image: observed.image,
            observed,
            edit: job.edit(),
            progress: job.progress.clone(),
            transaction: Transaction::default(),
        }
    }

    pub(super) fn has_changes(&self) -> bool {
        !self.transaction.then.is_empty() || self.edit != self.job.edit()
    }

    pub(super) fn into_command(mut self) -> Command {
        self.progress.active_at = self.observed.now;
        self.edit.progress = Some(self.progress);
        command(self.edit, self.transaction)
    }

    pub(super) fn write(self) -> Step {
        Step::Write(Box::new(self.into_command()))
    }

    /// Makes the job start no more moves, and fail once the running ones have ended.
    pub(super) fn fail(mut self, error: String) -> Step {
        self.progress.error = Some(error);
        self.write()
    }

    pub(super) fn partition(&self, (topic, number): PartitionKey) -> Option<&'a Partition> {
        let row = self.image.partition(topic, number)?;
        self.image.is_live(row).then_some(row)
    }

    /// Keeps a message for the clients that watch the job.
    pub(super) fn note(&mut self, text: String) {
        let notes = &mut self.progress.warnings;
        if !notes.contains(&text) {
            notes.push(text);
            notes.drain(..notes.len().saturating_sub(DETAILS_MAX));
        }
    }

    pub(super) fn note_deleted(&mut self, (topic, _): PartitionKey) {
        self.note(match self.image.history().deleted_topic(topic) {
            Some(name) => format!("Skipping topic {name}, which was deleted."),
            None => format!("Skipping the topic with ID {topic}, which was deleted."),
        });
    }

    pub(super) fn set_aside(&mut self, key: PartitionKey, reason: &str) {
        let failure = format!("{}: {reason}", name(self.image, key));
        if self.progress.rejected == 0 {
            self.note(format!(
                "warning: the controller rejected the move of {failure}"
            ));
        }
        self.progress.rejected += 1;
        self.progress.failures.push(failure);
    }

    /// Makes the write conditional on the partition being as it is now.
    pub(super) fn require(&mut self, row: &Partition) {
        self.transaction.compare.push(unchanged(row));
    }

    /// Adds the conditions of `first` to the write, and runs its operations before the others.
    pub(super) fn prepend(&mut self, first: Transaction) {
        self.transaction.compare.extend(first.compare);
        self.transaction.then.splice(..0, first.then);
    }

    pub(super) fn reassign(&mut self, row: &Partition, target: &[BrokerId]) {
        self.require(row);
        let alter = reassignment(row, target);
        self.transaction
            .then
            .push(Operation::AlterReassignment(alter));
    }

    /// Records a move as running, which takes it from any other job.
    pub(super) fn run(&mut self, planned: &Move, row: &Partition) {
        self.progress.fruitless_plans = 0;
        self.edit.run.push(Move {
            // A move that replaces an unfinished one still copies from the original replicas.
            from: row.original().to_vec(),
            not_before: LogTime(0),
            ..planned.clone()
        });
    }

    /// Remembers that the job's own increase makes a topic uneven. One that passed only by consent
    /// may have been uneven before.
    pub(super) fn record_growth(&mut self, row: &Partition, to: &[BrokerId]) {
        let grows = to.len() > row.original().len() && !self.job.spec.accepts_lower_min_isr;
        if grows && !self.progress.grown.contains(&row.topic_id) {
            self.progress.grown.push(row.topic_id);
        }
    }

    pub(super) fn complete(&mut self, done: &Move, row: &Partition) {
        let bytes = self.observed.sizes.partition_bytes(row).unwrap_or(0);
        self.progress.fruitless_plans = 0;
        self.progress.completed += u64::from(done.from != done.to);
        self.progress.completed_bytes += bytes * done.added().count() as u64;
        self.elect_preferred(row);
    }

    /// Elects the first replica if that is needed and possible, and returns whether it did.
    pub(super) fn elect_preferred(&mut self, row: &Partition) -> bool {
        let Some(id) = row.preferred_leader().filter(|id| self.can_lead(row, *id)) else {
            return false;
        };
        if self.image.accepts_leadership(id) {
            self.elect(row, Election::Preferred);
            return true;
        }
        let state = if self.image.is_cordoned(id) {
            "cordoned"
        } else if self.image.is_demoted(id) {
            "demoted"
        } else {
            "on probation"
        };
        self.note(format!(
            "Broker {id} is {state}, so it is not elected as a leader."
        ));
        false
    }

    /// Whether the broker could take over from the partition's leader.
    pub(super) fn can_lead(&self, row: &Partition, id: BrokerId) -> bool {
        row.leader.is_some_and(|it| it != id)
            && row.is_in_sync(id)
            && self.image.is_active(id)
            && !self.image.has_gap(row, id)
    }

    pub(super) fn elect(&mut self, row: &Partition, election: Election) {
        let update = UpdateLeader {
            topic: TopicRef::Id(row.topic_id),
            partition_id: row.partition_id,
            election,
            leader_epoch: None,
            partition_epoch: None,
        };
        self.transaction.then.push(Operation::UpdateLeader(update));
    }
}

pub(super) fn command(edit: JobEdit, transaction: Transaction) -> Command {
    Command::EditMoveJob(Box::new(EditMoveJob { edit, transaction }))
}

pub(super) fn unchanged(row: &Partition) -> Comparison {
    Comparison {
        subject: Subject::PartitionEpoch(TopicRef::Id(row.topic_id), row.partition_id),
        relation: Relation::Equal,
        value: row.partition_epoch.to_string(),
    }
}

/// An empty target reverts the reassignment.
pub(crate) fn reassignment(row: &Partition, target: &[BrokerId]) -> AlterReassignment {
    AlterReassignment {
        topic: TopicRef::Id(row.topic_id),
        partition_id: row.partition_id,
        target: target.to_vec(),
    }
}

/// Formats each item on an indented line, and counts those of `total` that are left out.
pub(crate) fn listed(items: &[String], total: u64) -> String {
    let shown = &items[..items.len().min(DETAILS_MAX)];
    match total.saturating_sub(shown.len() as u64) {
        0 => format!("\n  {}", shown.join("\n  ")),
        more => format!("\n  {}\n  and {more} more", shown.join("\n  ")),
    }
}

pub(crate) fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

pub(crate) fn name(image: &Image, (topic, number): PartitionKey) -> String {
    let topic = image.topic_by_id(topic).map_or("", |it| it.name.as_str());
    format!("{topic}:{number}")
}
