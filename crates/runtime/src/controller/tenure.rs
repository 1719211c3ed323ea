//! Decides whether this node may act as the controller.

use std::pin::pin;

use dmq_controller::active_term;
use dmq_metadata::events::Evidence;
use dmq_metadata::{Command, Term};
use dmq_replica::{RequestError, Status};

use crate::handle::{CommandRequest, Handle, HandleError};

/// A term in which this node is, or was, the active controller.
#[derive(Clone, Debug)]
pub struct Tenure {
    pub handle: Handle,
    pub term: Term,
}

impl Tenure {
    pub fn current(handle: &Handle) -> Option<Self> {
        Self::at(handle, &handle.status())
    }

    /// Returns the tenure in which a decision from `status` was made.
    pub(super) fn at(handle: &Handle, status: &Status) -> Option<Self> {
        let term = active_term(status)?;
        let handle = handle.clone();
        Some(Self { handle, term })
    }

    /// Starts `task` in each tenure, and drops it when that ends, so no observation outlasts its term.
    pub async fn each<F: Future<Output = ()>>(handle: Handle, task: impl Fn(Self) -> F) {
        let mut statuses = handle.watch_status();
        while statuses
            .wait_for(|it| active_term(it).is_some())
            .await
            .is_ok()
        {
            let Some(tenure) = Self::current(&handle) else {
                continue;
            };
            let term = Some(tenure.term);
            let mut ended = pin!(async {
                drop(statuses.wait_for(|it| active_term(it) != term).await);
            });
            tokio::select! {
                biased;
                () = &mut ended => {}
                () = task(tenure) => ended.await,
            }
            // The last status stays readable after the member has stopped.
            if handle.watch_status().has_changed().is_err() {
                return;
            }
        }
    }

    /// Fails unless the command has taken effect. It is not proposed after the tenure has ended,
    /// because a later one may know better.
    pub async fn commit(&self, command: Command) -> Result<(), HandleError> {
        self.commit_with(command, Vec::new()).await
    }

    /// Like [`Self::commit`], with the evidence for the command's events.
    pub async fn commit_with(
        &self,
        command: Command,
        evidence: Vec<Evidence>,
    ) -> Result<(), HandleError> {
        if active_term(&self.handle.status()) != Some(self.term) {
            return Err(RequestError::LeaderChanged.into());
        }
        let request = CommandRequest {
            evidence,
            ..CommandRequest::own(command)
        };
        let write = self.handle.propose(request).await?;
        write.outcome.map_err(RequestError::Rejected)?;
        Ok(())
    }

    /// Commits commands in order, and none after one that has failed.
    pub async fn commit_all(&self, commands: Vec<Command>) -> Result<(), HandleError> {
        for command in commands {
            self.commit(command).await?;
        }
        Ok(())
    }
}
