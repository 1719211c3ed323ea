//! Serves the metadata log: long polls for records, and a shared snapshot.

use std::time::{Duration, Instant};

use dmq_kafka::auth::Client;
use dmq_kafka::messages::{FetchRequest, FetchSnapshotRequest, FetchSnapshotResponse};
use dmq_kafka::{Encoded, FrameError, Responder, Snapshot, fetch, snapshot};
use dmq_metadata::DirectoryId;
use tokio::sync::Mutex;
use tokio::task::{JoinError, spawn_blocking};

use super::positions::{FetchState, Fetched};
use super::quorum;
use super::service::Service;

/// A snapshot is dropped once no broker has used it for this long.
const SNAPSHOT_IDLE: Duration = Duration::from_secs(15);
/// Keeps a broker that may not read a snapshot from retrying 50 times per second.
const DENIAL_DELAY: Duration = Duration::from_millis(500);

/// The snapshot that was last offered, and when it was last used. The lock is held while a snapshot
/// is encoded, so that brokers that arrive together share the work.
#[derive(Default)]
pub(super) struct SnapshotCache(Mutex<Option<(Snapshot, Instant)>>);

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

    async fn offer(&self, plan: fetch::Plan, responder: Responder) -> Result<Encoded, JoinError> {
        let mut kept = self.0.lock().await;
        let old = kept.take();
        let (snapshot, response) = spawn_blocking(move || {
            let snapshot = plan.snapshot(old.as_ref().map(|(snapshot, _)| snapshot));
            let response = responder.encode(&plan.response(snapshot.as_ref()));
            (snapshot, response)
        })
        .await?;
        *kept = snapshot.map(|snapshot| (snapshot, Instant::now()));
        Ok(response)
    }
}

impl Service {
    pub(super) async fn fetch(
        &self,
        request: &FetchRequest,
        responder: Responder,
        client: &Client,
    ) -> Encoded {
        let (mut watcher, started) = (self.watch(), tokio::time::Instant::now());
        let plan = loop {
            let plan = self.plan_fetch(request, responder, client);
            match plan.wait() {
                Some(wait) if watcher.changed_before(started + wait).await => {}
                _ => break plan,
            }
        };
        let encoded = if plan.needs_snapshot() {
            self.kafka.snapshots.offer(plan, responder).await
        } else if plan.is_large() {
            spawn_blocking(move || responder.encode(&plan.response(None))).await
        } else {
            Ok(responder.encode(&plan.response(None)))
        };
        encoded.map_err(|error| FrameError::Unencodable(error.to_string()))?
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
    ) -> fetch::Plan {
        let (status, version) = (self.handle.status(), responder.version());
        let applied = self.kafka.applied();
        let quorum = quorum::of(&status, &applied.view);
        let context = self.context(&applied.view, &quorum, client);
        if responder.authorize(&context.access).is_err() {
            return fetch::denied(request, version);
        }
        let mut plan = fetch::plan(request, version, &context, &applied.log);
        let broker = u32::try_from(plan.replica).ok();
        if broker.is_some_and(|broker| self.kafka.positions().is_foreign(broker, plan.offset)) {
            plan.hold();
        }
        let state = if plan.is_held() {
            if context.image.is_lost_offset(plan.offset) {
                FetchState::Lost
            } else {
                FetchState::Foreign
            }
        } else if !plan.is_served() {
            return plan;
        } else if plan.offset == applied.log.end_offset() {
            FetchState::CaughtUp
        } else {
            FetchState::Behind
        };
        drop(applied);
        let mut partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
        if let (Some(broker), Some(partition)) = (broker, partitions.next()) {
            let fetched = Fetched {
                directory: DirectoryId(partition.replica_directory_id),
                offset: plan.offset,
                state,
                at: Instant::now(),
            };
            self.kafka.positions().record(broker, fetched);
        }
        plan
    }
}
