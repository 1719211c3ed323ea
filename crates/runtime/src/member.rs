//! The implementation behind [`Handle`](crate::handle::Handle). Each call either sends a
//! message to the driver or reads published state; all decisions are left to the driver.

mod deadlines;
mod snapshot_file;

use std::sync::Arc;
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use async_trait::async_trait;
use dmq_log::{Disk, SnapshotInfo, SnapshotStore};
use dmq_metadata::LogIndex;
use dmq_raft::EntryId;
use dmq_replica::{
    Ack, CommittedWrite, DriverInput, Heartbeat, HeartbeatOutcome, InitializeRequest, Membership,
    MembershipRequest, Proposal, ReadRequest, Reply, RequestError, StateHashAt, TransferOutcome,
    TransferRequest, View,
};
use tokio::sync::watch;

pub use self::deadlines::Deadlines;
use self::deadlines::{DRIVER_GRACE, read_timeout_error};
use crate::call::{DRIVER_QUEUE_MAX, call};
use crate::change_buffer::ChangeLog;
use crate::config::Config;
use crate::handle::{CommandRequest, HandleError, Member, SnapshotFile};
use crate::metrics::Metrics;
use crate::projector::Waiters;
use crate::queue::Sender;
use crate::status::PublishedStatus;
use crate::threads::{HashRing, LastProgress, STUCK_AFTER};

/// Timeout for initialisation, which waits for the voters to pin. The driver normally gives up
/// first.
const INITIALIZE_TIMEOUT: Duration = Duration::from_secs(15);
/// Backstop for a stuck driver. A transfer normally completes or aborts within one election
/// timeout.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(30);
/// Backstop for a stuck driver, which normally times out a membership change itself.
const MEMBERSHIP_TIMEOUT: Duration = Duration::from_mins(1);
/// Backstop for a stuck driver, which normally times out a heartbeat after 5 s.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(6);
/// Long enough to write a snapshot of a large image.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_mins(2);

/// The [`Member`] implementation backed by the node's threads.
pub struct RunningMember<D: Disk> {
    pub driver: Sender<DriverInput>,
    /// The same queue with a separate bound, so that admin requests cannot crowd out brokers.
    pub brokers: Sender<DriverInput>,
    /// The latest view published by the applier.
    pub view: Arc<ArcSwap<View>>,
    /// The latest status published by the driver.
    pub status: watch::Receiver<Arc<PublishedStatus>>,
    pub hashes: Arc<HashRing>,
    pub changes: Arc<ChangeLog>,
    pub snapshots: Arc<SnapshotStore<D>>,
    pub metrics: Arc<Metrics>,
    pub waiters: Waiters,
    /// Default timeouts for requests that do not specify one.
    pub deadlines: Deadlines,
    /// When the driver last completed a turn.
    pub driver_progress: Arc<LastProgress>,
    /// When the log writer last completed a batch.
    pub log_progress: Arc<LastProgress>,
}

impl<D: Disk> RunningMember<D> {
    /// Creates a member that sends requests to `driver` and reads its status from `status`.
    pub fn new(
        member: &dmq_replica::Member<D>,
        driver: Sender<DriverInput>,
        status: watch::Receiver<Arc<PublishedStatus>>,
        config: &Config,
    ) -> Self {
        Self {
            brokers: driver.with_own_quota(DRIVER_QUEUE_MAX),
            driver,
            view: Arc::new(ArcSwap::from_pointee(member.view.clone())),
            status,
            hashes: Arc::new(HashRing::starting_at(&member.view)),
            changes: Arc::new(ChangeLog::new(
                member.view.last.index,
                config.server.kept_changes,
            )),
            snapshots: Arc::new(member.snapshots.clone()),
            metrics: Arc::default(),
            waiters: Waiters::default(),
            deadlines: Deadlines::of_election(config.raft.election_timeout),
            driver_progress: Arc::default(),
            log_progress: Arc::default(),
        }
    }

    /// Sends a request to the driver and waits for the reply. Returns the error from `on_timeout`
    /// if `timeout` expires.
    async fn call_driver<T: Send + 'static>(
        &self,
        queue: &Sender<DriverInput>,
        timeout: Duration,
        on_timeout: impl FnOnce() -> RequestError,
        build: impl FnOnce(Reply<T>) -> DriverInput,
    ) -> Result<T, HandleError> {
        match tokio::time::timeout(timeout, call(queue, build)).await {
            Ok(result) => result.map_err(|error| self.with_address(error)),
            Err(_) => Err(on_timeout().into()),
        }
    }

    /// Takes a snapshot of the applied state and returns its position once it is durable.
    async fn snapshot(&self) -> Result<EntryId, HandleError> {
        let on_timeout = || RequestError::Unavailable("timed out taking a snapshot".to_owned());
        self.call_driver(
            &self.driver,
            SNAPSHOT_TIMEOUT,
            on_timeout,
            DriverInput::TakeSnapshot,
        )
        .await
    }

    /// Adds the controller's URL, which the driver does not know, to a `NotController` error.
    fn with_address(&self, error: RequestError) -> HandleError {
        let RequestError::NotController { leader } = error else {
            return error.into();
        };
        let status = self.status.borrow();
        let url = status.leader_url.clone();
        let url = url.filter(|_| status.leader_node() == leader);
        HandleError::NotController { leader, url }
    }

    /// Waits until the image is as recent as the request requires.
    async fn wait_to_read(&self, request: ReadRequest) -> Result<(), HandleError> {
        let wait = request.wait.unwrap_or(self.deadlines.read);
        // The driver normally times out the read with a precise error; this covers a stuck driver.
        let on_timeout = || read_timeout_error(request, self.view.load().last.index);
        let request = ReadRequest {
            wait: Some(wait),
            ..request
        };
        let build = |reply| DriverInput::Read(request, reply);
        let stuck = wait.saturating_add(DRIVER_GRACE);
        self.call_driver(&self.driver, stuck, on_timeout, build)
            .await
            .map(drop)
    }
}

#[async_trait]
impl<D: Disk> Member for RunningMember<D> {
    async fn propose(&self, request: CommandRequest) -> Result<CommittedWrite, HandleError> {
        let (ack, timeout) = (request.ack, request.timeout);
        let weight = request.command.admin_weight(&self.view.load().image);
        let envelope = request.into_envelope(rand::random());
        let build = |reply| {
            DriverInput::Propose(
                Proposal {
                    envelope,
                    ack,
                    weight,
                },
                reply,
            )
        };
        let _waiting = (ack == Ack::Projected).then(|| self.waiters.enter());
        let started = Instant::now();
        let timeout = timeout.unwrap_or(self.deadlines.write);
        let on_timeout = || RequestError::OutcomeUnknown;
        let queue = if weight == 0 {
            &self.brokers
        } else {
            &self.driver
        };
        let write = self.call_driver(queue, timeout, on_timeout, build).await?;
        self.metrics
            .raft
            .propose
            .observe(started.elapsed().as_secs_f64());
        Ok(write)
    }

    async fn read(&self, request: ReadRequest) -> Result<Arc<View>, HandleError> {
        self.status.borrow().check_in_service()?;
        let applied = self.view.load().last.index;
        if request.linearizable || request.min_index.is_some_and(|index| applied < index) {
            self.wait_to_read(request).await?;
        }
        // Read the status before the view, so that the view is at least as recent as the status.
        if !request.linearizable && !self.status.borrow().readable {
            return Err(HandleError::NotReady);
        }
        Ok(self.view())
    }

    fn view(&self) -> Arc<View> {
        self.view.load_full()
    }

    fn changes(&self) -> &ChangeLog {
        &self.changes
    }

    async fn initialize(&self, request: InitializeRequest) -> Result<(), HandleError> {
        let on_timeout = || RequestError::Undecided("initialisation timed out".to_owned());
        let build = |reply| DriverInput::Initialize(request, reply);
        self.call_driver(&self.driver, INITIALIZE_TIMEOUT, on_timeout, build)
            .await
    }

    async fn transfer(&self, request: TransferRequest) -> Result<TransferOutcome, HandleError> {
        let on_timeout = || RequestError::Undecided("the leadership transfer timed out".to_owned());
        let build = |reply| DriverInput::Transfer(request, reply);
        self.call_driver(&self.driver, TRANSFER_TIMEOUT, on_timeout, build)
            .await
    }

    async fn change_membership(
        &self,
        request: MembershipRequest,
    ) -> Result<Membership, HandleError> {
        let on_timeout = || RequestError::Undecided("the membership change timed out".to_owned());
        let build = |reply| DriverInput::ChangeMembership(request, reply);
        self.call_driver(&self.driver, MEMBERSHIP_TIMEOUT, on_timeout, build)
            .await
    }

    async fn heartbeat(&self, heartbeat: Heartbeat) -> Result<HeartbeatOutcome, HandleError> {
        let on_timeout = || RequestError::NoQuorum;
        let build = |reply| DriverInput::Heartbeat(heartbeat, reply);
        self.call_driver(&self.brokers, HEARTBEAT_TIMEOUT, on_timeout, build)
            .await
    }

    async fn take_snapshot(&self) -> Result<SnapshotInfo, HandleError> {
        let last = self.snapshot().await?;
        let mut files = self.snapshots().await?.into_iter();
        let taken = files.find(|file| file.meta.last == last);
        let last = last.index;
        taken.ok_or_else(|| internal(&format!("snapshot {last} no longer exists")))
    }

    /// Runs on a blocking thread, because it reads each file's metadata from disk.
    async fn snapshots(&self) -> Result<Vec<SnapshotInfo>, HandleError> {
        let store = Arc::clone(&self.snapshots);
        let listed = tokio::task::spawn_blocking(move || store.list()).await;
        listed
            .map_err(|error| internal(&error))?
            .map_err(|error| internal(&error))
    }

    async fn snapshot_file(&self, fresh: bool) -> Result<SnapshotFile, HandleError> {
        snapshot_file::open(self, fresh).await
    }

    async fn state_hash(
        &self,
        index: Option<LogIndex>,
        timeout: Option<Duration>,
    ) -> Result<StateHashAt, HandleError> {
        // Take the default index and its hash from the same view, because installing a snapshot in
        // between would clear all earlier hashes.
        if index.is_none() && !self.status.borrow().readable {
            return Err(HandleError::NotReady);
        }
        let mut view = self.view();
        let wanted = index.unwrap_or(view.last.index);
        if view.last.index < wanted {
            let request = ReadRequest {
                linearizable: false,
                min_index: Some(wanted),
                wait: timeout,
            };
            self.wait_to_read(request).await?;
            view = self.view();
        }
        let (hash, level) = if view.last.index == wanted {
            (view.image.state_hash(), view.image.feature_level())
        } else {
            self.hashes.at(wanted).ok_or_else(|| not_kept(wanted))?
        };
        Ok(StateHashAt {
            index: wanted,
            hash,
            level,
        })
    }

    async fn liveness(&self) -> Result<(), String> {
        let stuck = |what: &str, beat: &LastProgress| {
            let age = beat.age();
            (age > STUCK_AFTER).then(|| format!("the {what} has made no progress for {age:?}"))
        };
        let stuck =
            stuck("driver", &self.driver_progress).or_else(|| stuck("log", &self.log_progress));
        stuck.map_or(Ok(()), Err)
    }
}

fn internal(error: &dyn std::fmt::Display) -> HandleError {
    HandleError::Internal(error.to_string())
}

fn not_kept(wanted: LogIndex) -> HandleError {
    let detail = "hashes are kept only for recent entries applied since startup".to_owned();
    HandleError::Compacted { wanted, detail }
}
