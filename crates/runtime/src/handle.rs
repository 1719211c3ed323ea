//! The interface through which the front ends and the controller's tasks use a running member.
//!
//! A [`Handle`] is cheap to clone and exposes no channels that a handler could misuse. The server
//! implements [`Member`] on top of its threads; tests implement it on a plain image.

mod error;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use dmq_log::SnapshotInfo;
use dmq_metadata::events::Evidence;
use dmq_metadata::{Command, Envelope, Idempotency, Image, LogIndex, LogTime, Outcome, Principal};
use dmq_replica::{
    Ack, CommittedWrite, Heartbeat, HeartbeatOutcome, InitializeRequest, Membership,
    MembershipRequest, ReadRequest, StateHashAt, TransferOutcome, TransferRequest, View,
};
use futures::stream::BoxStream;
use tokio::sync::watch;

pub use self::error::HandleError;
use crate::change_buffer::ChangeLog;
use crate::ids::{new_request_id, now};
use crate::status::PublishedStatus;

/// A command to propose. The controller adds the request ID, log time and random seed.
#[derive(Clone, Debug)]
pub struct CommandRequest {
    pub command: Command,
    /// The caller's identity, which is part of the deduplication key.
    pub principal: Principal,
    /// Whether the caller is an administrator, and so may use the reserved idempotency records.
    pub is_admin: bool,
    /// The idempotency key and request fingerprint, if the caller wants retries to be deduplicated.
    pub idempotency: Option<Idempotency>,
    /// How far the write must progress before it is acknowledged.
    pub ack: Ack,
    /// How long to wait before reporting an unknown outcome. Defaults to 10 s or five election
    /// timeouts, whichever is longer.
    pub timeout: Option<Duration>,
    /// Why the controller has decided on the command, for its events.
    pub evidence: Vec<Evidence>,
}

impl CommandRequest {
    /// Creates a request that the controller issues on its own behalf.
    pub fn own(command: Command) -> Self {
        Self {
            command,
            principal: Principal::controller(),
            is_admin: false,
            idempotency: None,
            ack: Ack::Applied,
            timeout: None,
            evidence: Vec::new(),
        }
    }

    /// The driver adds the log time and the state budget.
    pub(crate) fn into_envelope(self, seed: u64) -> Envelope {
        Envelope {
            request_id: new_request_id(),
            principal: self.principal,
            idempotency: self.idempotency,
            log_time: LogTime::default(),
            wall_clock: now(),
            seed,
            is_admin: self.is_admin,
            state_budget: None,
            evidence: self.evidence,
            command: self.command,
        }
    }
}

/// An open snapshot file. It remains readable even if the node deletes the file.
pub struct SnapshotFile {
    pub info: SnapshotInfo,
    /// SHA-256 of the file in hex, as printed by `sha256sum`.
    pub sha256: String,
    pub content: BoxStream<'static, Result<Bytes, String>>,
}

/// The operations of a member. Methods can be called from any task and never block the thread.
///
/// The member enforces deadlines: a method returns no later than when the term changes, the wait
/// for an election is abandoned, or the request's own `timeout` expires.
#[async_trait]
pub trait Member: Send + Sync + 'static {
    /// Appends a command to the log and waits for its outcome. A rejection by the state machine is
    /// a committed outcome, not an error.
    async fn propose(&self, request: CommandRequest) -> Result<CommittedWrite, HandleError>;

    /// Returns a view that is at least as recent as the request requires. Fails with
    /// [`HandleError::NotReady`] until the node knows what has been committed. The wait defaults to
    /// 5 s or three election timeouts, whichever is longer.
    async fn read(&self, request: ReadRequest) -> Result<Arc<View>, HandleError>;

    /// Returns the current local view immediately, without contacting other nodes.
    fn view(&self) -> Arc<View>;

    /// Returns the buffer of recent changes, which is at least as up to date as [`Self::view`].
    fn changes(&self) -> &ChangeLog;

    /// Bootstraps an empty quorum with `request.voters`. Repeating the same request is safe.
    async fn initialize(&self, request: InitializeRequest) -> Result<(), HandleError>;

    /// Transfers leadership to `request.to`, or by default to the most suitable voter.
    async fn transfer(&self, request: TransferRequest) -> Result<TransferOutcome, HandleError>;

    /// Changes the voters or observers. Returns once the new configuration is committed and any
    /// joint consensus has ended.
    async fn change_membership(
        &self,
        request: MembershipRequest,
    ) -> Result<Membership, HandleError>;

    /// Renews a broker's session. If the heartbeat fences, unfences or shuts down the broker, this
    /// returns once that change is applied.
    async fn heartbeat(&self, heartbeat: Heartbeat) -> Result<HeartbeatOutcome, HandleError>;

    /// Takes a snapshot and returns once it is durable.
    async fn take_snapshot(&self) -> Result<SnapshotInfo, HandleError>;

    /// Lists this node's durable snapshots, newest first.
    async fn snapshots(&self) -> Result<Vec<SnapshotInfo>, HandleError>;

    /// Opens the latest intact snapshot, taking one if there is none. With `fresh`, the snapshot
    /// covers everything applied so far.
    async fn snapshot_file(&self, fresh: bool) -> Result<SnapshotFile, HandleError>;

    /// Returns the state hash at `index`, or of the current image, waiting until `index` is
    /// applied. Fails with [`HandleError::Compacted`] if that hash is no longer retained.
    async fn state_hash(
        &self,
        index: Option<LogIndex>,
        timeout: Option<Duration>,
    ) -> Result<StateHashAt, HandleError>;

    /// Checks that the event loop and the log writer are making progress. The error describes which
    /// one has stalled.
    async fn liveness(&self) -> Result<(), String>;
}

/// Handle to a running member. Clones refer to the same member.
#[derive(Clone)]
pub struct Handle {
    member: Arc<dyn Member>,
    status: watch::Receiver<Arc<PublishedStatus>>,
}

impl Handle {
    /// Creates a handle for `member`. `status` receives the statuses that the member publishes.
    pub fn new(member: Arc<dyn Member>, status: watch::Receiver<Arc<PublishedStatus>>) -> Self {
        Self { member, status }
    }

    /// Evaluates a command as if it were the entry after `image`, without writing anything.
    pub fn preview(&self, image: &Image, request: CommandRequest) -> Outcome {
        let envelope = Envelope {
            idempotency: None,
            log_time: image.log_time(),
            state_budget: self.status().state_budget,
            ..request.into_envelope(0)
        };
        dmq_metadata::preview(image, &envelope)
    }

    /// Returns the most recently published status.
    pub fn status(&self) -> Arc<PublishedStatus> {
        Arc::clone(&self.status.borrow())
    }

    /// Subscribes to status updates. A slow receiver sees only the latest.
    pub fn watch_status(&self) -> watch::Receiver<Arc<PublishedStatus>> {
        self.status.clone()
    }
}

impl std::ops::Deref for Handle {
    type Target = dyn Member;

    fn deref(&self) -> &Self::Target {
        &*self.member
    }
}

impl std::fmt::Debug for Handle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Handle")
            .field("status", &self.status())
            .finish_non_exhaustive()
    }
}
