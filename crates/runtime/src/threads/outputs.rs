//! Connects the driver's outputs to the rest of the process: peers, snapshots, status, alarms and
//! shutdown.

use std::sync::Arc;

use dmq_log::{DataDir, FileDisk, SnapshotStore};
use dmq_metadata::{BrokerSession, LogIndex};
use dmq_raft::{MemberId, Message, Role};
use dmq_replica::{
    Alarm, DriverInput, ExitReason, FenceReason, PeerMessage, PinDigest, PinError, QuorumEvent,
    Status,
};
use tokio::sync::{mpsc, watch};

use crate::metrics::Metrics;
use crate::peer::StatusView;
use crate::peer::snapshot_send::{self, SendError};
use crate::peer::{Links, LocalPeer, bootstrap};
use crate::projector::Waiters;
use crate::queue::Sender;
use crate::status::PublishedStatus;

/// The parts of the process that the driver's outputs act on.
pub struct OutputPorts {
    pub links: Arc<Links>,
    pub own: Arc<LocalPeer>,
    /// Stores the pinned digest and the superseded marker.
    pub data_dir: DataDir<FileDisk>,
    pub snapshots: Arc<SnapshotStore<FileDisk>>,
    /// The driver's own queue, which receives the results of background tasks.
    pub driver: Sender<DriverInput>,
    /// Runs background tasks, so that the driver never blocks.
    pub runtime: tokio::runtime::Handle,
    /// Adds addresses and contact times to the driver's status.
    pub view: StatusView,
    pub published: watch::Sender<Arc<PublishedStatus>>,
    /// Index of the latest snapshot, for the projector.
    pub snapshot_index: watch::Sender<LogIndex>,
    pub waiters: Waiters,
    pub metrics: Arc<Metrics>,
    /// Requests process exit.
    pub exits: mpsc::UnboundedSender<ExitReason>,
}

impl OutputPorts {
    /// Queues a message for a peer. Returns `false` if its outbox overflowed.
    pub fn send(&self, to: MemberId, message: PeerMessage) -> bool {
        self.links.send(to.node, message)
    }

    /// Streams the latest snapshot to a peer in the background.
    pub(crate) fn send_snapshot(&self, message: Message) {
        let (to, driver) = (message.to, self.driver.clone());
        let (store, own) = (Arc::clone(&self.snapshots), Arc::clone(&self.own));
        let connection = self.links.connection(to);
        self.runtime.spawn(async move {
            let sent = match connection {
                Some(connection) => snapshot_send::send(connection, store, own, message).await,
                None => Err(SendError::Peer("not connected".to_owned())),
            };
            match &sent {
                Ok(()) => tracing::info!(peer = to.node.0, "snapshot sent"),
                Err(error) => tracing::warn!(peer = to.node.0, %error, "failed to send snapshot"),
            }
            if let Err(error @ (SendError::NoSnapshot(_) | SendError::Read(_))) = &sent {
                let damaged = DriverInput::SnapshotDamaged(error.to_string());
                driver.push_always(damaged);
            }
            let input = DriverInput::SnapshotSent {
                to,
                ok: sent.is_ok(),
            };
            driver.push_always(input);
        });
    }

    /// Asks a voter to pin `digest`.
    pub(crate) fn request_pin(&self, to: MemberId, digest: PinDigest) {
        let (own, driver) = (Arc::clone(&self.own), self.driver.clone());
        let connection = self.links.connection(to);
        self.runtime.spawn(async move {
            let result = bootstrap::request(connection, &own, digest).await;
            driver.push_always(DriverInput::PinReply { from: to, result });
        });
    }

    /// Pins `digest` in this node's data directory.
    pub fn pin(&self, digest: PinDigest) {
        let (data_dir, driver) = (self.data_dir.clone(), self.driver.clone());
        self.runtime.spawn_blocking(move || {
            let result = data_dir.pin(digest).map_err(PinError::from);
            driver.push_always(DriverInput::PinStored { digest, result });
        });
    }

    /// Records in the data directory that this node has yielded to a rival.
    pub(crate) fn mark_superseded(&self, reason: String) {
        let data_dir = self.data_dir.clone();
        self.runtime.spawn_blocking(move || {
            if let Err(error) = data_dir.mark_superseded(&reason) {
                tracing::error!(%error, "failed to mark this node as superseded; do not restart it");
            }
        });
    }

    /// Handles a change of role, term, leader, membership or shutdown state.
    pub fn event(&self, event: &QuorumEvent) {
        let leader = event.leader.map(|leader| leader.0);
        let (role, term, stopping) = (event.role, event.term.0, event.stopping);
        let campaigning = matches!(role, Role::PreCandidate | Role::Candidate);
        self.metrics
            .raft
            .observe_election(campaigning, leader.is_some());
        match role {
            // Repeated failed elections would flood the log, and the metrics already show them.
            Role::PreCandidate | Role::Candidate => {
                tracing::debug!(?role, term, "campaigning");
            }
            _ => tracing::info!(?role, term, leader, stopping, "quorum state changed"),
        }
        if stopping {
            self.waiters.stop();
        }
    }

    pub fn status(&mut self, status: Status) {
        let snapshot = status.snapshot.map_or(LogIndex(0), |id| id.index);
        if *self.snapshot_index.borrow() != snapshot {
            self.snapshot_index.send_replace(snapshot);
        }
        self.metrics.raft.observe_counters(&status.counters);
        self.published
            .send_replace(Arc::new(self.view.update(status)));
    }

    /// Asks the process to exit.
    pub fn exit(&self, reason: ExitReason) {
        drop(self.exits.send(reason));
    }
}

/// Logs that an alarm was raised or cleared.
pub(crate) fn log_alarm(alarm: Alarm) {
    let (name, detail) = (alarm.kind.name(), alarm.detail);
    if alarm.raised {
        tracing::error!(alarm = name, detail, "alarm raised");
    } else {
        tracing::info!(alarm = name, "alarm cleared");
    }
}

pub(crate) fn log_fencing((session, why): (BrokerSession, FenceReason)) {
    let (broker, epoch, reason) = (session.broker_id.0, session.epoch.0, why.name());
    if matches!(
        why,
        FenceReason::ControlledShutdown | FenceReason::Requested
    ) {
        tracing::info!(broker, epoch, reason, "fenced a broker");
    } else {
        tracing::warn!(broker, epoch, reason, "fenced a broker");
    }
}
