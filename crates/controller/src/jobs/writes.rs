//! The scheduler's writes, and what their outcomes mean.
//!
//! Below feature level 8, other nodes may be unable to apply a job's entries. The controller then
//! keeps the jobs in memory, proposes only each write's transaction, and applies the edit itself.
//! If the transaction's outcome is unknown, the edit is dropped. What must be restored after a move
//! is still durable, in forms that a rollback understands. At level 8, the controller converts
//! those forms to records, and replicates the jobs that it had in memory.

use std::fmt;

use dmq_metadata::events::Evidence;
use dmq_metadata::moves::{JobId, Jobs};
use dmq_metadata::{
    Command, EditMoveJob, Outcome, Principal, Rejection, RejectionCause, Reply, Transaction,
    WallTime,
};
use dmq_replica::RequestError;

/// Commands to commit in order, and none after one that has failed.
#[derive(Debug)]
pub struct Writes {
    pub account: Principal,
    pub evidence: Vec<Evidence>,
    pub commands: Vec<Command>,
    pub purpose: Purpose,
}

#[derive(Debug)]
pub enum Purpose {
    Step(JobId),
    /// Stores a job's new plan. The caller has its own backoff for that.
    Plan(JobId),
    /// Fails a job whose step can never succeed.
    Failure(JobId),
    CleanUp,
    /// Reverts a copy, which may be a job's. It has the message for users.
    Revert(Option<JobId>, String),
    /// Moves a job from memory to the log.
    Replication(JobId),
}

/// A command that is ready to be proposed.
#[derive(Debug)]
pub struct Staged {
    /// `None` if it only edits a job in memory.
    pub proposal: Option<Command>,
    /// The jobs in memory once the proposal has taken effect.
    pub(super) jobs: Option<Jobs>,
}

/// Why a write has not taken effect.
#[derive(Debug)]
pub enum WriteError {
    Request(RequestError),
    /// A bug or a disk failure.
    Internal(String),
}

impl WriteError {
    /// Whether it has another cause than a failover, a hold or a conflict.
    pub(super) fn is_unexpected(&self) -> bool {
        matches!(
            self,
            Self::Internal(_)
                | Self::Request(RequestError::Rejected(_) | RequestError::TooLarge { .. })
        )
    }
}

impl fmt::Display for WriteError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Request(error) => error.fmt(f),
            Self::Internal(error) => error.fmt(f),
        }
    }
}

impl Writes {
    pub(super) fn one(command: Command, purpose: Purpose) -> Self {
        Self {
            account: Principal::controller(),
            evidence: Vec::new(),
            commands: vec![command],
            purpose,
        }
    }
}

impl Staged {
    /// Whether the command is lost unless the scheduler's term is still the node's.
    pub fn edits_memory(&self) -> bool {
        self.jobs.is_some()
    }

    pub(super) fn in_log(command: Command) -> Self {
        Self {
            proposal: Some(command),
            jobs: None,
        }
    }

    pub(super) fn in_memory(
        write: EditMoveJob,
        mut jobs: Jobs,
        now: WallTime,
    ) -> Result<Self, RequestError> {
        let EditMoveJob { edit, transaction } = write;
        jobs.apply(&edit, now).map_err(rejected)?;
        Ok(Self {
            proposal: (!transaction.then.is_empty()).then_some(Command::Transaction(transaction)),
            jobs: Some(jobs),
        })
    }
}

/// Returns a command that changes nothing. An entry whose outcome is unknown may still commit, so
/// nothing may be decided until a later one has. Unlike a no-op, this exists at every level that has
/// reassignments.
pub fn barrier() -> Command {
    Command::Transaction(Transaction::default())
}

/// Fails unless a committed command has taken effect.
pub fn effect(outcome: Outcome) -> Result<(), RequestError> {
    match outcome.map_err(rejected)? {
        Reply::TransactionDone(done) if !done.holds => Err(outdated()),
        _ => Ok(()),
    }
}

/// Returns the error for a rejection. A conflict is temporary, because the next decision sees it.
pub fn rejected(rejection: Rejection) -> RequestError {
    if rejection.is_due_to(RejectionCause::StaleJobRevision) {
        return outdated();
    }
    RequestError::Rejected(rejection)
}

fn outdated() -> RequestError {
    RequestError::Unavailable("the job or its partitions changed in the meantime".to_owned())
}
