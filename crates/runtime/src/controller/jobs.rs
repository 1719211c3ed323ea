//! Gives the [`Scheduler`] its turns, commits its writes, and serves the requests that change jobs.

mod turn;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dmq_controller::jobs::{
    Action, Observations, Pause, Purpose, Refresh, Wait, barrier, observe, rejected,
};
use dmq_metadata::moves::{JobId, JobSpec, MoveJob};
use dmq_metadata::{Command, Principal, Rejection, Term};
use dmq_rebalance::assessment::{PlanRequest, assess};
use dmq_rebalance::jobs::{self, Observed, Reason};
use dmq_replica::RequestError;
use tokio::sync::{Mutex, Notify, OwnedMutexGuard, watch};
use tokio::task::JoinSet;
use tokio::time::sleep;

use self::turn::{TermScheduler, Turn};
use super::{Moment, Tenure};
use crate::brokers::{BrokerClient, Snapshot, blocking, uptime};
use crate::handle::{Handle, HandleError};

const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const SHORT_PAUSE: Pause = Pause {
    time: POLL_INTERVAL,
    ends_on_change: false,
};
/// The backoff after a plan that was not stored.
const BACKOFF: Duration = Duration::from_secs(1);

pub struct JobRunner {
    handle: Handle,
    brokers: BrokerClient,
    /// Locked from a decision until it is committed.
    scheduler: Arc<Mutex<TermScheduler>>,
    /// Locked while a plan is made and stored.
    planner: Arc<Mutex<()>>,
    published: watch::Sender<Published>,
    wake: Notify,
}

/// What requests read without waiting for a turn.
#[derive(Default)]
struct Published {
    /// The term in which the waits were decided.
    term: Option<Term>,
    waits: BTreeMap<JobId, Wait>,
}

impl JobRunner {
    pub fn new(handle: Handle, brokers: BrokerClient) -> Self {
        Self {
            handle,
            brokers,
            scheduler: Arc::default(),
            planner: Arc::default(),
            published: watch::Sender::default(),
            wake: Notify::new(),
        }
    }

    /// Runs forever, on every node.
    pub async fn run(self: Arc<Self>) {
        let handle = self.handle.clone();
        Tenure::each(handle, move |tenure| {
            Arc::clone(&self).schedule(tenure.term)
        })
        .await;
    }

    /// Returns what a job waits for, or the error after which it waits to retry.
    pub fn wait_reason(&self, id: JobId) -> Option<Result<Reason, String>> {
        self.wait(id).map(|wait| wait.reason)
    }

    /// Assesses a plan, and stores it in a new job or in the unfinished one with the same goal.
    pub async fn submit(
        &self,
        mut spec: JobSpec,
        request: PlanRequest,
    ) -> Result<JobId, HandleError> {
        let _planner = self.planner.lock().await;
        let owner = spec.owner.clone();
        // No other controller can commit an entry at this index, so the ID is unique.
        let new_id = JobId(turn::propose(&self.handle, &owner, &[], barrier()).await?.0);
        if let Some(job) = jobs::submitted(self.handle.view().image.jobs(), spec.submission) {
            return Ok(job.id);
        }
        let sizes = self.brokers.fresh_sizes().await;
        let plan = self.observe(sizes, move |it| assess(it.image, it.sizes, &request));
        let plan = plan.await?.map_err(rejected)?;
        spec.throttle = plan.throttle;
        let mut turn = self.turn().await;
        let budget = self.handle.status().state_budget;
        let writes = self.observe(self.brokers.latest_sizes(), move |it| {
            jobs::submit(new_id, spec, &plan, it, budget)
        });
        let (id, writes) = writes.await?.map_err(rejected)?;
        turn.scheduler().start_planning(id);
        let term = turn.term();
        drop(turn);
        let stored = self.store(term, &owner, writes).await;
        self.end_planning().await;
        stored.map(|()| id)
    }

    /// Commits the commands that `decide` returns between two steps, and returns whether it had any.
    pub async fn write(
        &self,
        account: &Principal,
        decide: impl FnOnce(Observed<'_>) -> Result<Vec<Command>, Rejection> + Send + 'static,
    ) -> Result<bool, HandleError> {
        let _turn = self.turn().await;
        let writes = self.observe(self.brokers.latest_sizes(), decide).await?;
        let writes = writes.map_err(rejected)?;
        let has_any = !writes.is_empty();
        for write in writes {
            turn::propose(&self.handle, account, &[], write).await?;
            self.wake.notify_one();
        }
        Ok(has_any)
    }

    /// Gives one job, or all, a few seconds to take the steps that the current state calls for.
    pub async fn settle(&self, id: Option<JobId>) {
        let started = uptime();
        self.wake.notify_one();
        let has_waited = |id| self.wait(id).is_some_and(|wait| wait.decided_at >= started);
        let is_settled = || {
            let view = self.handle.view();
            let mut unfinished = view.image.jobs().unfinished();
            unfinished.all(|job| id.is_some_and(|id| id != job.id) || has_waited(job.id))
        };
        while !is_settled() && uptime() < started + SETTLE_TIMEOUT {
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn schedule(self: Arc<Self>, term: Term) {
        let mut refreshes = JoinSet::new();
        let mut statuses = self.handle.watch_status();
        loop {
            let applied = self.handle.status().applied;
            let pause = match self.step(term, &mut refreshes).await {
                Ok(None) => continue,
                Ok(Some(pause)) => pause,
                Err(error) => {
                    self.turn()
                        .await
                        .scheduler()
                        .recover(error.to_string(), uptime());
                    SHORT_PAUSE
                }
            };
            let changed = async { statuses.wait_for(|it| it.applied != applied).await.is_ok() };
            tokio::select! {
                () = sleep(pause.time) => {}
                true = changed, if pause.ends_on_change => {}
                () = self.wake.notified() => self.turn().await.scheduler().wake(),
                Some(_) = refreshes.join_next() => self.turn().await.scheduler().refreshed(uptime()),
            }
        }
    }

    /// Takes one of the scheduler's turns, and returns how long to wait for the next.
    async fn step(
        self: &Arc<Self>,
        term: Term,
        refreshes: &mut JoinSet<()>,
    ) -> Result<Option<Pause>, HandleError> {
        let turn = self.turn().await;
        if turn.term() != Some(term) {
            return Ok(Some(SHORT_PAUSE));
        }
        let planner = Arc::clone(&self.planner).try_lock_owned().ok();
        let may_plan = planner.is_some();
        let sizes = self.brokers.latest_sizes();
        let samples = self.brokers.samples();
        let stepped = turn.decide(move |scheduler, local| {
            scheduler.step(Observations {
                local,
                sizes: &sizes,
                samples: &samples,
                may_plan,
            })
        });
        let (mut turn, action) = stepped.await?;
        turn.commit_backlog().await;
        match action {
            Action::Continue => {}
            Action::Wait(pause) => return Ok(Some(pause)),
            Action::Refresh(refresh) => drop(refreshes.spawn(Arc::clone(self).refresh(refresh))),
            Action::Plan(job) => drop(tokio::spawn(Arc::clone(self).plan(term, *job, planner))),
        }
        Ok(None)
    }

    async fn refresh(self: Arc<Self>, refresh: Refresh) {
        match refresh {
            Refresh::Fresh => drop(self.brokers.fresh_sizes().await),
            Refresh::Recent => {
                let view = self.handle.view();
                self.brokers.refresh_for_starts(&view.image).await;
            }
        }
    }

    async fn plan(
        self: Arc<Self>,
        term: Term,
        job: MoveJob,
        _planner: Option<OwnedMutexGuard<()>>,
    ) {
        let purpose = Purpose::Plan(job.id);
        let account = Principal::controller();
        let sizes = self.brokers.fresh_sizes().await;
        let writes = self.observe(sizes, move |it| jobs::plan_again(&job, it));
        let stored = async { self.store(Some(term), &account, writes.await?).await };
        if let Err(error) = stored.await {
            let mut turn = self.turn().await;
            turn.finish(purpose, Err(error));
            let has_failed_job = turn.commit_backlog().await;
            drop(turn);
            if !has_failed_job {
                sleep(BACKOFF).await;
            }
        }
        self.end_planning().await;
    }

    /// Stores a plan, and lets other jobs and the disk guard act between its entries.
    async fn store(
        &self,
        term: Option<Term>,
        account: &Principal,
        writes: Vec<Command>,
    ) -> Result<(), HandleError> {
        for write in writes {
            let turn = self.turn().await;
            if turn.term() != term {
                return Err(RequestError::LeaderChanged.into());
            }
            turn::propose(&self.handle, account, &[], write).await?;
        }
        Ok(())
    }

    async fn end_planning(&self) {
        self.turn().await.scheduler().end_planning();
        self.wake.notify_one();
    }

    /// Calls `decide` with the current state, on a blocking thread.
    async fn observe<T: Send + 'static>(
        &self,
        sizes: Snapshot,
        decide: impl FnOnce(Observed<'_>) -> T + Send + 'static,
    ) -> Result<T, HandleError> {
        let moment = Moment::of(&self.handle);
        let decided = blocking(move || decide(observe(moment.local(), &sizes)));
        decided.await.map_err(HandleError::Internal)
    }

    async fn turn(&self) -> Turn<'_> {
        Turn::new(self, Arc::clone(&self.scheduler).lock_owned().await)
    }

    fn wait(&self, id: JobId) -> Option<Wait> {
        let (term, published) = (self.led_term(), self.published.borrow());
        published
            .waits
            .get(&id)
            .filter(|_| published.term == term)
            .cloned()
    }

    fn led_term(&self) -> Option<Term> {
        let status = self.handle.status();
        status.is_leader().then_some(status.term)
    }
}
