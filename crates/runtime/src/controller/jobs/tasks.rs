//! The runner's loops: the jobs' steps, the disk guard, and the change to feature level 8.

use std::sync::Arc;
use std::time::{Duration, Instant};

use dmq_api::rest::jobs::MoveEvent;
use dmq_metadata::moves::{JobId, JobState, Move, MoveJob, check_budget};
use dmq_metadata::undo::Reconciler;
use dmq_metadata::{Command, EditMoveJob, FeatureLevel, Image, Principal, Transaction};
use dmq_rebalance::disks::{Overflow, overflowing};
use dmq_rebalance::jobs::{self, Observed, Step};
use dmq_replica::RequestError;
use tokio::sync::OwnedMutexGuard;
use tokio::time::{sleep, timeout};

use super::{JobRunner, POLL_INTERVAL, lock};
use crate::brokers::{Snapshot, uptime};
use crate::handle::HandleError;
use crate::ids::now;

/// How often decisions are repeated while the image stays the same, because sizes and time change.
const TICK: Duration = Duration::from_secs(1);
/// The shortest time between two rounds while there is no job.
const IDLE_INTERVAL: Duration = Duration::from_millis(100);
/// A fraction of the time between two samples of the copies.
const GUARD_INTERVAL: Duration = Duration::from_millis(250);
/// Keeps a lasting rejection from filling the log.
const RETRY_DELAY: Duration = Duration::from_secs(5);
const EVENTS_MAX: usize = 100;

impl JobRunner {
    /// Runs forever, on every node.
    pub async fn run(self: Arc<Self>) {
        tokio::join!(self.take_steps(), self.guard_disks(), self.watch_level());
    }

    async fn take_steps(self: &Arc<Self>) {
        let (mut statuses, mut reconciler) = (self.handle.watch_status(), Reconciler::default());
        // When a job, or the reconciler, may write again after a rejection.
        let mut delayed: Vec<(Option<JobId>, Instant)> = Vec::new();
        loop {
            let status = self.handle.status();
            let (mut due, started) = (self.prepare_round().await, Instant::now());
            let interval = if due.is_empty() {
                IDLE_INTERVAL
            } else {
                POLL_INTERVAL
            };
            due.push(None);
            delayed.retain(|(_, until)| *until > started);
            due.retain(|id| status.is_caught_up_leader() && delayed.iter().all(|it| it.0 != *id));
            let mut has_written = false;
            for id in due {
                let outcome = match id {
                    Some(id) => self.step(id).await,
                    None => self.reconcile(&mut reconciler).await,
                };
                match outcome {
                    Ok(wrote) => has_written |= wrote,
                    Err(error) if self.report(id, &error) => {
                        delayed.push((id, started + RETRY_DELAY));
                    }
                    Err(_) => {}
                }
            }
            let changed = async {
                // Large jobs that only wait must not take a whole core under a stream of writes.
                sleep((started.elapsed() * 4).clamp(interval, TICK)).await;
                drop(timeout(TICK, statuses.wait_for(|it| it.applied != status.applied)).await);
            };
            if !has_written {
                tokio::select! {
                    () = changed => {}
                    () = self.wake.notified() => {}
                }
            }
        }
    }

    /// Returns the unfinished jobs, once the brokers' reports are recent enough for moves to start.
    async fn prepare_round(&self) -> Vec<Option<JobId>> {
        let view = self.handle.view();
        let jobs = self.current(&view.image);
        // A new controller has no reports, and a job that accepts unknown sizes would not wait.
        if jobs.unfinished().next().is_some()
            && !std::mem::replace(&mut self.memory().has_reports, true)
        {
            self.brokers.fresh_sizes().await;
        }
        if jobs
            .unfinished()
            .any(|it| it.state == JobState::Running && !it.is_stale && it.pending_count() > 0)
        {
            self.brokers.refresh_for_starts(&view.image).await;
        }
        jobs.unfinished().map(|job| Some(job.id)).collect()
    }

    /// Takes a job's next step, and returns whether that was a write.
    async fn step(self: &Arc<Self>, id: JobId) -> Result<bool, HandleError> {
        let _turn = self.turn.lock().await;
        let (is_planning, started) = (self.memory().planning == Some(id), Instant::now());
        let decided = self.decide(self.brokers.latest_sizes(), move |it| {
            let job = it
                .jobs
                .get(id)
                .filter(|job| !is_planning && !job.state.is_finished())?;
            Some((job.clone(), jobs::next_step(job, it)))
        });
        match decided.await? {
            Some((job, Step::Write(command))) => {
                self.memory().waits.remove(&id);
                if let Err(error) = self.commit(&job.spec.owner, *command).await {
                    self.fail_if_lasting(id, error).await?;
                }
                self.report_end(id);
                return Ok(true);
            }
            Some((_, Step::Wait(reason))) => {
                self.memory().waits.insert(id, (started, Ok(reason)));
            }
            Some((job, Step::Plan)) => {
                if let Ok(planner) = Arc::clone(&self.planner).try_lock_owned() {
                    self.memory().planning = Some(id);
                    tokio::spawn(Arc::clone(self).plan_again(job, planner));
                }
            }
            None => {}
        }
        Ok(false)
    }

    async fn plan_again(self: Arc<Self>, job: MoveJob, _planner: OwnedMutexGuard<()>) {
        let (id, owner) = (job.id, job.spec.owner.clone());
        let sizes = self.brokers.fresh_sizes().await;
        let writes = self.decide(sizes, move |it| jobs::plan_again(&job, it));
        let mut outcome = async { self.store(&owner, writes.await?).await }.await;
        if let Err(error) = outcome {
            let _turn = self.turn.lock().await;
            outcome = self.fail_if_lasting(id, error).await;
        }
        if let Err(error) = outcome {
            self.report(Some(id), &error);
            sleep(TICK).await;
        }
        self.end_planning();
    }

    /// Fails the job if no retry can get past `error`, and otherwise returns it.
    async fn fail_if_lasting(&self, id: JobId, error: HandleError) -> Result<(), HandleError> {
        let current = self.current(&self.handle.view().image);
        if let HandleError::Refused(RequestError::Rejected(rejection)) = &error
            && let Some(job) = current.get(id)
            && let Some(command) = jobs::rejected(job, rejection)
        {
            return self.commit(&job.spec.owner, command).await;
        }
        Err(error)
    }

    /// Restores the throttles and minimums that no copy needs, and returns whether there were any.
    async fn reconcile(&self, reconciler: &mut Reconciler) -> Result<bool, HandleError> {
        let (_turn, mut taken) = (self.turn.lock().await, std::mem::take(reconciler));
        let decided = self.decide(Snapshot::default(), move |it| {
            (taken.due(it.image, it.jobs, uptime()), taken)
        });
        let (due, next) = decided.await?;
        *reconciler = next;
        let (mut outcome, account) = (Ok(!due.is_empty()), Principal::controller());
        for transaction in due {
            outcome = self
                .commit(&account, Command::Transaction(transaction))
                .await
                .and(outcome);
        }
        outcome
    }

    /// Reverts the copies that are about to fill a disk, including those of other tools.
    async fn guard_disks(&self) {
        while self.brokers.is_enabled() {
            sleep(GUARD_INTERVAL).await;
            let moving = self.handle.view().image.counts().moving_partitions;
            if moving == 0 || !self.handle.status().is_caught_up_leader() {
                continue;
            }
            // One turn for all reverts, so that no step delays them or changes what they assume.
            let _turn = self.turn.lock().await;
            let found = self.decide(self.brokers.samples(), |it| {
                (
                    overflowing(it.image, it.sizes, |key| it.jobs.running(key).is_some()),
                    it.image.clone(),
                )
            });
            let Ok((overflows, image)) = found.await else {
                continue;
            };
            for overflow in overflows {
                let job = self
                    .current(&image)
                    .running(overflow.partition)
                    .map(|it| it.id);
                if let Err(error) = self.revert(job, overflow, image.clone()).await {
                    self.report(job, &error);
                }
            }
        }
    }

    /// The revert is conditional on the partition as it was in `image`, where it was found safe.
    async fn revert(
        &self,
        job: Option<JobId>,
        overflow: Overflow,
        image: Image,
    ) -> Result<(), HandleError> {
        let (topic, partition) = overflow.partition;
        let topic = image.topic_by_id(topic).map_or("", |it| it.name.as_str());
        let message = format!("reverted the move of {topic}:{partition}: {overflow}");
        let writes = self.decide(Snapshot::default(), move |it| {
            if it.is_held {
                return Err(RequestError::BrokersHeld);
            }
            Ok(jobs::revert(
                &overflow,
                Observed {
                    image: &image,
                    ..it
                },
            ))
        });
        for write in writes.await?? {
            self.commit(&Principal::controller(), write).await?;
        }
        self.record(job, message);
        Ok(())
    }

    async fn watch_level(&self) {
        loop {
            sleep(TICK).await;
            let _planner = self.planner.lock().await;
            self.replicate().await;
        }
    }

    /// Moves the jobs from memory to the log, once the feature level and the state budget allow it.
    /// The caller holds the planner.
    pub(super) async fn replicate(&self) {
        let level = self.handle.view().image.feature_level();
        if level < FeatureLevel::MOVE_JOBS || self.memory().jobs.is_none() {
            return;
        }
        let (_turn, budget) = (self.turn.lock().await, self.handle.status().state_budget);
        let fitting = self.decide(Snapshot::default(), move |it| {
            let pending = it.jobs.iter().flat_map(MoveJob::pending);
            let moves: Vec<Move> = pending.map(|(_, it)| it.clone()).collect();
            check_budget(it.image, JobId::default(), &moves, budget)
                .map(|()| it.jobs.iter().cloned().collect::<Vec<_>>())
        });
        let Ok(Ok(jobs)) = fitting.await else {
            return;
        };
        for job in jobs {
            for edit in job.replicate() {
                let transaction = Transaction::default();
                let command = Command::EditMoveJob(Box::new(EditMoveJob { edit, transaction }));
                if let Err(error) = self.propose(&job.spec.owner, command).await {
                    let message = format!(
                        "failed to replicate job {}; submit it again: {error}",
                        job.id
                    );
                    self.record(Some(job.id), message);
                    break;
                }
            }
        }
        self.memory().jobs = None;
    }

    fn report_end(&self, id: JobId) {
        let jobs = self.current(&self.handle.view().image);
        match jobs.get(id).map(|job| (job.state, &job.progress.error)) {
            Some((JobState::Failed, Some(error))) => {
                self.record(Some(id), format!("job {id} failed: {error}"));
            }
            Some((state, _)) if state.is_finished() => {
                tracing::info!(
                    job = id.0,
                    state = state.as_str(),
                    "a move job has finished"
                );
            }
            _ => {}
        }
    }

    fn record(&self, job: Option<JobId>, message: String) {
        let (job, mut event) = (job.map(|id| id.0), MoveEvent::default());
        tracing::warn!(job, "{}", message.replace('\n', " "));
        (event.timestamp, event.job_id, event.message) = (now().0, job, message);
        let mut events = lock(&self.events);
        if events.len() == EVENTS_MAX {
            events.pop_front();
        }
        events.push_back(event);
    }

    /// Reports a failed write unless it is due to a failover, a hold or a conflict. Returns whether it did.
    fn report(&self, job: Option<JobId>, error: &HandleError) -> bool {
        let is_unexpected = matches!(
            error,
            HandleError::Internal(_)
                | HandleError::Refused(RequestError::Rejected(_) | RequestError::TooLarge { .. })
        );
        if is_unexpected {
            let wait = (Instant::now(), Err(error.to_string()));
            self.memory().waits.extend(job.map(|id| (id, wait)));
            let job = job.map(|id| id.0);
            tracing::warn!(job, %error, "failed to advance or clean up replica moves; retrying");
        }
        is_unexpected
    }
}
