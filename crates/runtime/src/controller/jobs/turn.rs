//! Exclusive use of the scheduler, and the writes that it covers.

use dmq_controller::LocalState;
use dmq_controller::jobs::{Notice, Purpose, Scheduler, WriteError, Writes, barrier, effect};
use dmq_metadata::events::Evidence;
use dmq_metadata::{Command, LogIndex, Principal, Term};
use dmq_replica::RequestError;
use tokio::sync::OwnedMutexGuard;

use super::{JobRunner, POLL_INTERVAL};
use crate::brokers::blocking;
use crate::controller::Moment;
use crate::handle::{CommandRequest, Handle, HandleError};

#[derive(Default)]
pub(super) struct TermScheduler {
    /// `None` if this node does not lead.
    term: Option<Term>,
    scheduler: Scheduler,
}

pub(super) struct Turn<'a> {
    runner: &'a JobRunner,
    state: OwnedMutexGuard<TermScheduler>,
}

impl<'a> Turn<'a> {
    pub(super) fn new(runner: &'a JobRunner, mut state: OwnedMutexGuard<TermScheduler>) -> Self {
        let term = runner.led_term();
        if state.term != term {
            let scheduler = Scheduler::default();
            *state = TermScheduler { term, scheduler };
        }
        Self { runner, state }
    }

    pub(super) fn term(&self) -> Option<Term> {
        self.state.term
    }

    pub(super) fn scheduler(&mut self) -> &mut Scheduler {
        &mut self.state.scheduler
    }

    /// Calls the scheduler with the current state, on a blocking thread.
    pub(super) async fn decide<T: Send + 'static>(
        self,
        decide: impl FnOnce(&mut Scheduler, LocalState<'_>) -> T + Send + 'static,
    ) -> Result<(Self, T), HandleError> {
        let Self { runner, mut state } = self;
        let moment = Moment::of(&runner.handle);
        let decided = blocking(move || (decide(&mut state.scheduler, moment.local()), state));
        let (decision, state) = decided.await.map_err(HandleError::Internal)?;
        Ok((Self { runner, state }, decision))
    }

    /// Commits all that the scheduler has decided, and returns whether any of it has succeeded.
    pub(super) async fn commit_backlog(&mut self) -> bool {
        let handle = &self.runner.handle;
        let mut has_written = false;
        while let Some(writes) = self.next_writes() {
            let committed = async {
                for command in writes.commands {
                    propose(handle, &writes.account, &writes.evidence, command).await?;
                }
                Ok(())
            };
            let result = committed.await;
            has_written |= result.is_ok();
            self.finish(writes.purpose, result);
        }
        has_written
    }

    pub(super) fn finish(&mut self, purpose: Purpose, result: Result<(), HandleError>) {
        let result = result.map_err(|error| match error {
            HandleError::Refused(error) => WriteError::Request(error),
            HandleError::Internal(error) => WriteError::Internal(error),
            other => WriteError::Request(RequestError::Unavailable(other.to_string())),
        });
        let moment = Moment::of(&self.runner.handle);
        self.scheduler().finish(purpose, result, moment.local());
    }

    fn next_writes(&mut self) -> Option<Writes> {
        let moment = Moment::of(&self.runner.handle);
        let writes = self.scheduler().next_writes(moment.local());
        self.publish();
        writes
    }

    fn publish(&mut self) {
        self.scheduler().take_notices().into_iter().for_each(log);
        self.runner.published.send_modify(|published| {
            published.term = self.state.term;
            published.waits.clone_from(self.state.scheduler.waits());
        });
    }
}

/// Fails unless the command has taken effect. Once it returns, the command can no longer commit
/// while this node leads.
pub(super) async fn propose(
    handle: &Handle,
    account: &Principal,
    evidence: &[Evidence],
    command: Command,
) -> Result<LogIndex, HandleError> {
    let mut request = CommandRequest::own(command);
    request.principal = account.clone();
    request.evidence = evidence.to_vec();
    let write = handle.propose(request).await;
    let mut error = write.as_ref().err().cloned();
    while matches!(
        error,
        Some(HandleError::Refused(RequestError::OutcomeUnknown))
    ) {
        tokio::time::sleep(POLL_INTERVAL).await;
        error = handle.propose(CommandRequest::own(barrier())).await.err();
    }
    let write = write?;
    effect(write.outcome)?;
    Ok(write.id.index)
}

fn log(notice: Notice) {
    match notice {
        Notice::Finished(job, state) => {
            let (job, state) = (job.0, state.as_str());
            tracing::info!(job, state, "a move job has finished");
        }
        Notice::Retrying(job, error) => {
            let job = job.map(|id| id.0);
            tracing::warn!(job, %error, "failed to advance or clean up replica moves; retrying");
        }
        Notice::Failed(job, message) => {
            tracing::warn!(job = job.0, "{}", message.replace('\n', " "));
        }
        Notice::Reverted(job, message) => tracing::warn!(job = job.map(|id| id.0), "{message}"),
    }
}
