//! Jobs in memory, and the staging through which every write must pass while they are supported.
//!
//! Below feature level 8, other nodes may be unable to apply a job's entries. The controller then
//! keeps the jobs in memory, proposes only each write's transaction, and applies the edit itself.
//! If the transaction's outcome is unknown, the edit is dropped. What must be restored after a move
//! is still durable, in forms that a rollback understands. At level 8, the controller converts
//! those forms to records, and replicates the jobs that it had in memory.

use std::time::Duration;

use dmq_metadata::moves::{JobId, Jobs, Move, MoveJob, check_budget};
use dmq_metadata::{Command, EditMoveJob, FeatureLevel, Image, Transaction, WallTime};
use dmq_replica::RequestError;

use super::{Pending, Purpose, Scheduler, Writes, rejected};
use crate::LocalState;

/// How often jobs in memory are checked for whether the log can take them.
const REPLICATION_INTERVAL: Duration = Duration::from_secs(1);

/// A command that is ready to be proposed.
#[derive(Debug)]
pub struct Staged {
    /// `None` if it only edits a job in memory.
    pub proposal: Option<Command>,
    /// The jobs in memory once the proposal has taken effect.
    jobs: Option<Jobs>,
}

impl Staged {
    /// Whether the command is lost unless the scheduler's term is still the node's.
    pub fn edits_memory(&self) -> bool {
        self.jobs.is_some()
    }

    fn in_log(command: Command) -> Self {
        Self {
            proposal: Some(command),
            jobs: None,
        }
    }

    fn in_memory(write: EditMoveJob, mut jobs: Jobs, now: WallTime) -> Result<Self, RequestError> {
        let EditMoveJob { edit, transaction } = write;
        jobs.apply(&edit, now).map_err(rejected)?;
        Ok(Self {
            proposal: (!transaction.then.is_empty()).then_some(Command::Transaction(transaction)),
            jobs: Some(jobs),
        })
    }
}

impl Scheduler {
    /// Returns what to propose for a command. Pass it to [`Self::confirm`] once that has taken effect.
    pub fn stage(
        &self,
        command: Command,
        image: &Image,
        now: WallTime,
    ) -> Result<Staged, RequestError> {
        let is_replicating = matches!(self.backlog.back(), Some(Pending::EndOfReplication));
        match command {
            Command::EditMoveJob(write) if !is_replicating && !self.board.is_durable(image) => {
                Staged::in_memory(
                    *write,
                    self.board.in_memory.clone().unwrap_or_default(),
                    now,
                )
            }
            command => Ok(Staged::in_log(command)),
        }
    }

    pub fn confirm(&mut self, staged: Staged) {
        if let Some(jobs) = staged.jobs {
            self.board.in_memory = Some(jobs);
        }
    }

    /// Moves the jobs from memory to the log in this turn, if the feature level and the state budget
    /// allow it. No plan may be partly stored.
    pub fn replicate(&mut self, local: LocalState<'_>) {
        self.next_replication = local.now + REPLICATION_INTERVAL;
        let has_level = local.image.feature_level() >= FeatureLevel::MOVE_JOBS;
        let Some(jobs) = self.board.in_memory.as_ref().filter(|_| has_level) else {
            return;
        };
        let pending = jobs.iter().flat_map(MoveJob::pending);
        let moves: Vec<Move> = pending.map(|(_, it)| it.clone()).collect();
        let budget = local.status.state_budget;
        if check_budget(local.image, JobId::default(), &moves, budget).is_err() {
            return;
        }
        let command = |edit| {
            let transaction = Transaction::default();
            Command::EditMoveJob(Box::new(EditMoveJob { edit, transaction }))
        };
        for job in jobs.iter() {
            self.backlog.push_back(Pending::Writes(Writes {
                account: job.spec.owner.clone(),
                evidence: Vec::new(),
                commands: job.replicate().into_iter().map(command).collect(),
                purpose: Purpose::Replication(job.id),
            }));
        }
        self.backlog.push_back(Pending::EndOfReplication);
    }
}
