//! Runs move jobs on the controller. [`dmq_rebalance::jobs`] makes the decisions, this file commits
//! them, and `tasks` asks for them periodically. See `docs/development/move-jobs.md`.
//!
//! Below feature level 8, other nodes may be unable to apply a job's entries. The controller then
//! keeps the jobs in memory, proposes only each write's transaction, and applies the edit itself.
//! If the transaction's outcome is unknown, the edit is dropped. What must be restored after a move
//! is still durable, in forms that a rollback understands. At level 8, the controller converts
//! those forms to records, and replicates the jobs that it had in memory.

mod tasks;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use dmq_api::rest::jobs::MoveEvent;
use dmq_metadata::moves::{JobId, JobSpec, Jobs, MoveJob};
use dmq_metadata::{
    Command, EditMoveJob, FeatureLevel, Image, LogIndex, Principal, Rejection, Reply, Term,
    Transaction,
};
use dmq_rebalance::assessment::{PlanRequest, assess};
use dmq_rebalance::jobs::{self, Observed, Reason};
use dmq_replica::RequestError;
use tokio::sync::{Mutex as AsyncMutex, Notify};

use crate::brokers::{BrokerClient, Snapshot, blocking};
use crate::handle::{CommandRequest, Handle, HandleError};
use crate::ids::now;

const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Below feature level 8, a write must be awaited to the end, or the job in memory misses its edit.
pub struct JobRunner {
    handle: Handle,
    brokers: BrokerClient,
    /// Held from a decision until it is committed, so that each one sees the one before.
    turn: AsyncMutex<()>,
    /// Held while a plan is made and stored. That takes a turn only for each write.
    planner: Arc<AsyncMutex<()>>,
    memory: Mutex<Memory>,
    events: Mutex<VecDeque<MoveEvent>>,
    wake: Notify,
}

/// What is lost when this node stops being the controller.
#[derive(Default)]
struct Memory {
    term: Option<Term>,
    /// The jobs, unless the image has them.
    jobs: Option<Jobs>,
    /// Whether the brokers have had the time to report their disks.
    has_reports: bool,
    /// The job that is getting a new plan, and takes no step meanwhile.
    planning: Option<JobId>,
    /// What each job waits for, and when that was last decided.
    waits: BTreeMap<JobId, (Instant, Result<Reason, String>)>,
}

impl JobRunner {
    pub fn new(handle: Handle, brokers: BrokerClient) -> Self {
        Self {
            handle,
            brokers,
            turn: AsyncMutex::default(),
            planner: Arc::default(),
            memory: Mutex::default(),
            events: Mutex::default(),
            wake: Notify::new(),
        }
    }

    /// Returns the jobs, wherever they are kept.
    pub fn current(&self, image: &Image) -> Jobs {
        let jobs = self.memory().jobs.clone();
        jobs.unwrap_or_else(|| image.jobs().clone())
    }

    /// Whether the jobs are in the log, and so survive a failover.
    pub fn is_durable(&self, image: &Image) -> bool {
        image.feature_level() >= FeatureLevel::MOVE_JOBS && self.memory().jobs.is_none()
    }

    /// Returns what a job waits for, or the error after which it waits to retry.
    pub fn wait_reason(&self, id: JobId) -> Option<Result<Reason, String>> {
        self.memory()
            .waits
            .get(&id)
            .map(|(_, reason)| reason.clone())
    }

    /// Returns the latest reverts and failures, oldest first.
    pub fn events(&self) -> Vec<MoveEvent> {
        lock(&self.events).iter().cloned().collect()
    }

    /// Assesses a plan, and stores it in a new job or in the unfinished one with the same goal.
    pub async fn submit(
        &self,
        mut spec: JobSpec,
        request: PlanRequest,
    ) -> Result<JobId, HandleError> {
        let _planner = self.planner.lock().await;
        // No other controller can commit an entry at this index, even if it knows none of our jobs.
        let owner = spec.owner.clone();
        let new_id = JobId(self.propose(&owner, barrier()).await?.0);
        self.replicate().await;
        if let Some(job) =
            jobs::submitted(&self.current(&self.handle.view().image), spec.submission)
        {
            return Ok(job.id);
        }
        let sizes = self.brokers.fresh_sizes().await;
        let plan = self.decide(sizes, move |it| {
            assess(it.image, it.jobs, it.sizes, &request)
        });
        let plan = plan.await?.map_err(rejected)?;
        spec.throttle = plan.throttle;
        let (turn, budget) = (self.turn.lock().await, self.handle.status().state_budget);
        let writes = self.decide(self.brokers.latest_sizes(), move |it| {
            jobs::submit(new_id, spec, &plan, it, budget)
        });
        let (id, writes) = writes.await?.map_err(rejected)?;
        let level = self.handle.view().image.feature_level();
        for write in &writes {
            if !matches!(write, Command::EditMoveJob(_)) {
                write.check_level(level).map_err(rejected)?;
            }
        }
        self.memory().planning = Some(id);
        drop(turn);
        let stored = self.store(&owner, writes).await;
        self.end_planning();
        stored.map(|()| id)
    }

    /// Commits the commands that `decide` returns between two steps, and returns whether it had any.
    pub async fn write(
        &self,
        account: &Principal,
        decide: impl FnOnce(Observed<'_>) -> Result<Vec<Command>, Rejection> + Send + 'static,
    ) -> Result<bool, HandleError> {
        let _turn = self.turn.lock().await;
        let writes = self
            .decide(self.brokers.latest_sizes(), decide)
            .await?
            .map_err(rejected)?;
        let has_any = !writes.is_empty();
        for write in writes {
            self.commit(account, write).await?;
            self.wake.notify_one();
        }
        Ok(has_any)
    }

    /// Gives one job, or all, a few seconds to take the steps that the current state calls for.
    pub async fn settle(&self, id: Option<JobId>) {
        let started = Instant::now();
        self.wake.notify_one();
        while started.elapsed() < SETTLE_TIMEOUT {
            let is_settled = |job: &MoveJob| {
                id.is_some_and(|id| id != job.id)
                    || self
                        .memory()
                        .waits
                        .get(&job.id)
                        .is_some_and(|it| it.0 >= started)
            };
            if self
                .current(&self.handle.view().image)
                .unfinished()
                .all(is_settled)
            {
                break;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Calls `decide` with the current state, on a blocking thread.
    async fn decide<T: Send + 'static>(
        &self,
        sizes: Snapshot,
        decide: impl FnOnce(Observed<'_>) -> T + Send + 'static,
    ) -> Result<T, HandleError> {
        let (status, view) = (self.handle.status(), self.handle.view());
        let jobs = self.current(&view.image);
        let decided = blocking(move || {
            decide(Observed {
                image: &view.image,
                jobs: &jobs,
                sizes: &sizes,
                now: status.log_time.max(view.image.log_time()),
                is_held: status.is_leadership_frozen,
            })
        });
        decided.await.map_err(HandleError::Internal)
    }

    /// Stores a plan, and lets other jobs and the disk guard act between its entries.
    async fn store(&self, owner: &Principal, writes: Vec<Command>) -> Result<(), HandleError> {
        let term = self.memory().term;
        for write in writes {
            let _turn = self.turn.lock().await;
            if self.memory().term != term {
                return Err(RequestError::LeaderChanged.into());
            }
            self.commit(owner, write).await?;
        }
        Ok(())
    }

    fn end_planning(&self) {
        self.memory().planning = None;
        self.wake.notify_one();
    }

    /// Commits a command, except that it edits a job in memory itself. The caller holds the turn.
    async fn commit(&self, account: &Principal, command: Command) -> Result<(), HandleError> {
        let is_durable = self.is_durable(&self.handle.view().image);
        let (jobs, term) = {
            let memory = self.memory();
            (memory.jobs.clone(), memory.term)
        };
        match command {
            Command::EditMoveJob(write) if !is_durable => {
                let (EditMoveJob { edit, transaction }, mut jobs) =
                    (*write, jobs.unwrap_or_default());
                jobs.apply(&edit, now()).map_err(rejected)?;
                if !transaction.then.is_empty() {
                    self.propose(account, Command::Transaction(transaction))
                        .await?;
                }
                let mut memory = self.memory();
                if term.is_none() || memory.term != term {
                    return Err(RequestError::LeaderChanged.into());
                }
                memory.jobs = Some(jobs);
                Ok(())
            }
            command => self.propose(account, command).await.map(drop),
        }
    }

    /// Fails unless the command has taken effect.
    async fn propose(
        &self,
        account: &Principal,
        command: Command,
    ) -> Result<LogIndex, HandleError> {
        let level = self.handle.view().image.feature_level();
        command.check_level(level).map_err(rejected)?;
        let mut request = CommandRequest::own(command);
        request.principal = account.clone();
        let write = self.handle.propose(request).await;
        // The entry may still commit, so nothing may be decided until a later one has.
        let mut error = write.as_ref().err().cloned();
        while matches!(
            error,
            Some(HandleError::Refused(RequestError::OutcomeUnknown))
        ) {
            tokio::time::sleep(POLL_INTERVAL).await;
            error = self
                .handle
                .propose(CommandRequest::own(barrier()))
                .await
                .err();
        }
        let write = write?;
        match write.outcome.map_err(rejected)? {
            Reply::TransactionDone(done) if !done.holds => Err(outdated()),
            _ => Ok(write.id.index),
        }
    }

    fn memory(&self) -> MutexGuard<'_, Memory> {
        let (mut memory, status) = (lock(&self.memory), self.handle.status());
        let term = status.is_leader().then_some(status.term);
        if memory.term != term {
            *memory = Memory {
                term,
                ..Memory::default()
            };
        }
        memory
    }
}

/// Unlike a no-op, this exists at every level that has reassignments.
fn barrier() -> Command {
    Command::Transaction(Transaction::default())
}

fn rejected(rejection: Rejection) -> HandleError {
    if rejection.is_due_to(dmq_metadata::RejectionCause::StaleJobRevision) {
        return outdated();
    }
    RequestError::Rejected(rejection).into()
}

fn outdated() -> HandleError {
    RequestError::Unavailable("the job or its partitions changed in the meantime".to_owned()).into()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
