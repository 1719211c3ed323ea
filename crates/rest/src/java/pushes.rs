//! Pushes metadata changes from the controller to the brokers in `services.json`. Each broker has
//! its own tasks, so a slow broker delays neither other brokers nor writes. Pushes are never sent
//! to addresses that are known only from a registration.
//!
//! A response to a push counts as a heartbeat. The brokers send their own heartbeats without a
//! timeout, so those stall for as long as a frozen controller holds the connection open.

use std::sync::Arc;
use std::time::{Duration, Instant};

use dmq_metadata::{BrokerId, Image};
use dmq_replica::View;
use dmq_runtime::handle::Handle;
use http::header::CONTENT_TYPE;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::files::{Services, StorageService};
use super::liveness::{Contact, Contacts, java_broker};
use super::sessions::Sessions;
use super::updates;
use crate::routes::confirm;

/// A broker sleeps for up to 5 s before it responds to `CONTROLLER_CHANGED`.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Maximum time between pushes to a broker.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// Delay after a push, which lets changes accumulate into one batch.
const BATCH_DELAY: Duration = Duration::from_millis(20);
/// Time after which any announcement from the previous controller has completed.
const REANNOUNCE_DELAY: Duration = Duration::from_secs(6);
const RESPONSE_BYTES_MAX: usize = 64 * 1024;

/// Pushes to one broker.
#[derive(Clone)]
struct Target {
    handle: Handle,
    http: reqwest::Client,
    sessions: Arc<Sessions>,
    broker: StorageService,
}

/// A broker's response to a push. The status is 200 for any push that it can parse.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PushResponse {
    success: bool,
    error_message: Option<String>,
    broker_id: Option<u32>,
}

#[derive(Debug, thiserror::Error)]
enum PushError {
    /// The broker applied either all of the push or none of it.
    #[error("{0}")]
    Failed(String),
    /// The broker may have applied part of the push.
    #[error("the broker rejected the push: {0:?}")]
    Rejected(String),
}

fn failed(error: impl std::fmt::Display) -> PushError {
    PushError::Failed(error.to_string())
}

/// Runs the push tasks whenever this node is the controller, until the node shuts down.
pub(super) async fn run(
    handle: Handle,
    mut services: watch::Receiver<Arc<Services>>,
    sessions: Arc<Sessions>,
) {
    let builder = dmq_api::client::http_builder()
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none());
    let http = match builder
        .connect_timeout(CONNECT_TIMEOUT)
        .timeout(RESPONSE_TIMEOUT)
        .build()
    {
        Ok(http) => http,
        Err(error) => {
            return tracing::error!(%error, "failed to create the push client for Java brokers");
        }
    };
    let (mut status, mut last_term) = (handle.watch_status(), None);
    while let Ok(term) = status
        .wait_for(|status| status.is_leader())
        .await
        .map(|status| status.term)
    {
        if last_term.replace(term) != Some(term) {
            *sessions.contacts() = Contacts::new(Instant::now());
        }
        let (mut tasks, brokers) = (JoinSet::new(), services.borrow_and_update().brokers.clone());
        for broker in &brokers {
            let target = Target {
                handle: handle.clone(),
                http: http.clone(),
                sessions: Arc::clone(&sessions),
                broker: broker.clone(),
            };
            tasks.spawn(target.clone().announce());
            tasks.spawn(target.keep_current());
        }
        let ended = async {
            status
                .wait_for(|status| !status.is_leader() || status.term != term)
                .await
                .is_ok()
        };
        tokio::select! {
            is_running = ended => if !is_running { return },
            Ok(()) = services.changed() => {}
        }
        tasks.shutdown().await;
        let listed = Arc::clone(&services.borrow());
        for gone in brokers.iter().filter(|old| !listed.brokers.contains(old)) {
            sessions.contacts().reset(BrokerId(gone.id));
        }
    }
}

impl Target {
    /// Announces this node as the controller. A broker keeps whichever announcement it finishes
    /// processing last, regardless of term, so a second one is sent after all earlier ones have
    /// completed.
    async fn announce(self) {
        for pause in [Duration::ZERO, REANNOUNCE_DELAY] {
            sleep(pause).await;
            while self.announce_once().await.is_err() {
                sleep(RETRY_DELAY).await;
            }
        }
    }

    async fn announce_once(&self) -> Result<(), PushError> {
        let status = confirm::confirmed_leader(&self.handle)
            .await
            .map_err(failed)?;
        self.send(&updates::controller_changed(&status)).await
    }

    /// Pushes every change, and probes the broker when nothing changes.
    async fn keep_current(self) {
        let (mut status, mut probe_at) = (self.handle.watch_status(), Instant::now());
        loop {
            // Brokers accept pushes from any node, so confirm leadership with a majority first.
            if confirm::confirmed_leader(&self.handle).await.is_err() {
                sleep(RETRY_DELAY).await;
                continue;
            }
            let contact = self.sessions.contacts().get(self.id());
            let view = self.handle.view();
            let (index, must_probe) = (view.last.index, Instant::now() >= probe_at);
            match self.push(contact, &view, must_probe).await {
                Ok(false) => {}
                Ok(true) => {
                    probe_at = Instant::now() + PROBE_INTERVAL;
                    self.acknowledged(contact, &view.image).await;
                }
                Err(error) => {
                    self.record_failure(contact, &error);
                    sleep(RETRY_DELAY).await;
                    continue;
                }
            }
            sleep(BATCH_DELAY).await;
            let idle = probe_at.saturating_duration_since(Instant::now());
            let changed = status.wait_for(|status| status.applied.index > index);
            if let Ok(Err(_)) = timeout(idle, changed).await {
                return;
            }
        }
    }

    /// Brings the broker up to `view`, and returns whether anything was sent.
    async fn push(
        &self,
        contact: Contact,
        view: &Arc<View>,
        must_probe: bool,
    ) -> Result<bool, PushError> {
        if contact.is_failing || contact.acknowledged.is_none() {
            // Probe first, because the updates are too expensive to build for a broker that is
            // down.
            self.send(&updates::of_brokers(&view.image)).await?;
        }
        let (view, handle, id) = (Arc::clone(view), self.handle.clone(), self.id());
        let bodies = tokio::task::spawn_blocking(move || {
            let (log, image) = (handle.changes(), &view.image);
            updates::since(contact.acknowledged, log, image, id, must_probe)
                .iter()
                .map(serde_json::to_vec)
                .collect::<Result<Vec<_>, _>>()
        });
        let bodies = bodies.await.map_err(failed)?.map_err(failed)?;
        let has_updates = !bodies.is_empty();
        for body in bodies {
            self.post(body).await?;
        }
        Ok(has_updates)
    }

    /// Records that the broker has the version of `image`, and counts its response as a heartbeat.
    async fn acknowledged(&self, before: Contact, image: &Image) {
        let (id, listed) = (self.id(), &self.broker);
        match self.sessions.contacts().current(id, before.generation) {
            Some(contact) => contact.push_succeeded(image.index()),
            None => return,
        }
        if before.is_failing {
            tracing::info!(
                broker = id.0,
                "metadata pushes to the Java broker have recovered"
            );
        }
        // The response does not prove that a broker registered at a different address is alive.
        if let Some(broker) = java_broker(image, id)
            && (broker.host.as_str(), broker.port) == (listed.host.as_str(), listed.port)
        {
            // A failed heartbeat is retried with the next probe.
            let epoch = Some(broker.epoch);
            let _ = self.sessions.heartbeat(&self.handle, id, epoch).await;
        }
    }

    fn record_failure(&self, before: Contact, error: &PushError) {
        let id = self.id();
        if !before.is_failing {
            tracing::warn!(broker = id.0, %error, "failed to push metadata to the Java broker");
        }
        if let Some(contact) = self.sessions.contacts().current(id, before.generation) {
            contact.push_failed();
            if matches!(error, PushError::Rejected(_)) {
                contact.acknowledged = None;
            }
        }
    }

    fn id(&self) -> BrokerId {
        BrokerId(self.broker.id)
    }

    async fn send(&self, update: &impl Serialize) -> Result<(), PushError> {
        self.post(serde_json::to_vec(update).map_err(failed)?).await
    }

    async fn post(&self, body: Vec<u8>) -> Result<(), PushError> {
        let url = format!("{}/api/v1/storage/metadata", self.broker.url);
        let request = self
            .http
            .post(url)
            .header(CONTENT_TYPE, "application/json")
            .body(body);
        let response = request
            .send()
            .await
            .and_then(reqwest::Response::error_for_status);
        let content = axum::body::Body::from_stream(response.map_err(failed)?.bytes_stream());
        let bytes = axum::body::to_bytes(content, RESPONSE_BYTES_MAX)
            .await
            .map_err(failed)?;
        let reply: PushResponse = serde_json::from_slice(&bytes)
            .map_err(|error| failed(format!("failed to parse the broker's response: {error}")))?;
        if let Some(other) = reply.broker_id.filter(|id| *id != self.broker.id) {
            return Err(failed(format!(
                "a different broker (ID {other}) responded at this broker's address; check \
                 BROKER_ID and services.json"
            )));
        }
        if reply.success {
            return Ok(());
        }
        Err(PushError::Rejected(reply.error_message.unwrap_or_default()))
    }
}
