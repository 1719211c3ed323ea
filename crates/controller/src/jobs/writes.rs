//! The scheduler's writes, and what their outcomes mean.

use std::fmt;

use dmq_metadata::events::Evidence;
use dmq_metadata::moves::JobId;
use dmq_metadata::{Command, Outcome, Principal, Rejection, RejectionCause, Reply, Transaction};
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

/// Returns a command that changes nothing. An entry whose outcome is unknown may still commit, so
/// nothing may be decided until a later one has. Unlike a no-op, this adds no Kafka record.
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
