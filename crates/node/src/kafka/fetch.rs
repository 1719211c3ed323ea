//! Serves the metadata log: long polls for records, and a shared snapshot.

use std::sync::Arc;
use std::time::{Duration, Instant};

use dmq_controller::holds::Review;
use dmq_kafka::auth::Client;
use dmq_kafka::messages::{FetchRequest, FetchSnapshotRequest, FetchSnapshotResponse};
use dmq_kafka::{
    Body, Encoded, Failure, FrameError, Responder, ResponseError, Snapshot, fetch, snapshot,
};
use dmq_metadata::BrokerId;
use dmq_runtime::brokers::uptime;
use dmq_runtime::controller::Presence;
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;

use super::service::Service;
use super::{Kafka, quorum};

/// A snapshot is dropped once no broker has used it for this long.
const SNAPSHOT_IDLE: Duration = Duration::from_secs(15);
/// Keeps a broker that may not read a snapshot from retrying 50 times per second.
const DENIAL_DELAY: Duration = Duration::from_millis(500);
/// How long a response waits for its broker to fetch the change. The broker then retries.
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a response that is still being sent is checked for bytes that the log has dropped.
const DROPPED_INTERVAL: Duration = Duration::from_secs(1);

/// The snapshot that was last offered, and when it was last used. The lock is held while a snapshot
/// is encoded, so that brokers that arrive together share the work.
#[derive(Default)]
pub(super) struct SnapshotCache(Arc<Mutex<Option<(Snapshot, Instant)>>>);

impl SnapshotCache {
    pub(super) fn drop_if_idle(&self) {
        if let Ok(mut kept) = self.0.try_lock() {
            kept.take_if(|(_, used)| used.elapsed() >= SNAPSHOT_IDLE);
        }
    }

    async fn current(&self) -> Option<Snapshot> {
        let mut kept = self.0.lock().await;
        let (snapshot, used) = kept.as_mut()?;
        *used = Instant::now();
        Some(snapshot.clone())
    }

    async fn offer(&self, plan: fetch::Plan, responder: Responder) -> Encoded {
        // The thread holds the lock, so that its work is kept even if the connection is closed.
        let mut kept = Arc::clone(&self.0).lock_owned().await;
        let offered = spawn_blocking(move || {
            let snapshot = plan.snapshot(kept.as_ref().map(|(snapshot, _)| snapshot));
            let response = plan.encode(responder, snapshot.as_ref());
            *kept = snapshot.map(|snapshot| (snapshot, Instant::now()));
            response
        });
        let offered = offered.await;
        offered.map_err(|error| FrameError::Unencodable(error.to_string()))?
    }
}

/// Returns the offset at which a request reads the log, or at which its snapshot ends.
pub(super) fn offset_of(request: &Body) -> Option<u64> {
    let offset = match request {
        Body::Fetch(it) => it.topics.first()?.partitions.first()?.fetch_offset,
        Body::FetchSnapshot(it) => {
            it.topics
                .first()?
                .partitions
                .first()?
                .snapshot_id
                .end_offset
        }
        _ => return None,
    };
    offset.try_into().ok()
}

impl Kafka {
    /// Resolves once the log no longer continues from `offset`. A response shares its bytes with the
    /// log or the snapshot, so from then on a slow reader would be all that keeps them in memory.
    pub(super) async fn dropped(&self, offset: Option<u64>) {
        let Some(offset) = offset else {
            return std::future::pending().await;
        };
        loop {
            tokio::time::sleep(DROPPED_INTERVAL).await;
            if offset < self.applied().log.start_offset() {
                return;
            }
        }
    }
}

impl Service {
    /// Waits until a broker has fetched everything that this node has applied by now.
    pub(super) async fn fetched_by(&self, broker: BrokerId) -> Result<(), Failure> {
        let end = self.handle.view().image.kafka_offset();
        let mut fetches = self.kafka.fetches.subscribe();
        let has_fetched = |(): &()| self.kafka.positions().served_offset(broker.0) >= Some(end);
        let waited = tokio::time::timeout(FETCH_TIMEOUT, fetches.wait_for(has_fetched)).await;
        waited.map(drop).map_err(|_| {
            let message = "the change is committed, but the broker has not fetched it";
            Failure::new(ResponseError::RequestTimedOut, message)
        })
    }

    pub(super) async fn fetch(
        &self,
        request: &FetchRequest,
        responder: Responder,
        client: &Client,
        presence: &Presence<'_>,
    ) -> Encoded {
        let (mut watcher, started) = (self.watch(), tokio::time::Instant::now());
        let plan = loop {
            let plan = self.plan_fetch(request, responder, client, presence);
            match plan.wait() {
                Some(wait) if watcher.changed_before(started + wait).await => {}
                _ => break plan,
            }
        };
        if plan.needs_snapshot() {
            self.kafka.snapshots.offer(plan, responder).await
        } else if plan.is_large() {
            let workers = &self.lanes.urgent.workers;
            workers.run(move || plan.encode(responder, None)).await?
        } else {
            plan.encode(responder, None)
        }
    }

    pub(super) async fn fetch_snapshot(
        &self,
        request: &FetchSnapshotRequest,
        responder: Responder,
        client: &Client,
    ) -> FetchSnapshotResponse {
        let allowed = responder.authorize(&self.access(&self.kafka.view(), client));
        if allowed.is_err() {
            tokio::time::sleep(DENIAL_DELAY).await;
            return FetchSnapshotResponse::default().with_error_code(fetch::DENIED.code());
        }
        let kept = self.kafka.snapshots.current().await;
        let (view, quorum) = self.state();
        snapshot::read(
            request,
            &self.context(&view, &quorum, client),
            kept.as_ref(),
        )
    }

    /// Plans the response, and records the broker's position unless the client is denied.
    fn plan_fetch(
        &self,
        request: &FetchRequest,
        responder: Responder,
        client: &Client,
        presence: &Presence<'_>,
    ) -> fetch::Plan {
        let (status, version) = (self.handle.status(), responder.version());
        let applied = self.kafka.applied();
        let quorum = quorum::of(&status, &applied.view);
        let context = self.context(&applied.view, &quorum, client);
        if responder.authorize(&context.access).is_err() {
            return fetch::denied(request, version);
        }
        let mut plan = fetch::plan(request, version, &context, &applied.log);
        let Some((broker, _)) = plan.sender() else {
            return plan;
        };
        presence.identify(broker);
        let mut positions = self.kafka.positions();
        let review = positions.review(&mut plan, context.image, quorum.term, uptime());
        drop(positions);
        drop(applied);
        if review != Review::Ignored {
            self.kafka.fetches.send_replace(());
        }
        // The upkeep reports every other change.
        if review == Review::NewlyHeld {
            self.kafka.report_held_brokers();
        }
        plan
    }
}
