//! The controller pushes changes to the brokers of `services.json`. Each broker has tasks of its own, so a slow one delays no other
//! broker and no write. An address from a registration never gets a push.

use std::sync::Arc;
use std::time::Duration;

use dmq_metadata::LogIndex;
use http::header::CONTENT_TYPE;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::files::{Services, StorageService};
use super::updates;
use crate::rest::routes::confirm;
use crate::runtime::handle::Handle;

/// A broker sleeps up to 5 s before it answers `CONTROLLER_CHANGED`.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause after a push that failed.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Changes gather for this long after a push.
const GATHER_PAUSE: Duration = Duration::from_millis(20);
/// The announcement of the controller before this one has ended after this time.
const EARLIER_ANNOUNCEMENT: Duration = Duration::from_secs(6);
/// Largest answer that is read, in bytes.
const ANSWER_BYTES_MAX: usize = 64 * 1024;

/// One broker, and the way to it.
#[derive(Clone)]
struct Target {
    handle: Handle,
    http: reqwest::Client,
    broker: StorageService,
}

/// The broker answers 200 to every push that it can read.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Answer {
    success: bool,
    error_message: Option<String>,
}

/// Pushes in every term of this node as the controller, until the node ends.
pub(super) async fn run(handle: Handle, mut services: watch::Receiver<Arc<Services>>) {
    let builder = dmq_api::client::http_builder()
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none());
    let http = match builder
        .connect_timeout(CONNECT_TIMEOUT)
        .timeout(ANSWER_TIMEOUT)
        .build()
    {
        Ok(http) => http,
        Err(error) => return tracing::error!(%error, "Java brokers get no pushes"),
    };
    let mut status = handle.watch_status();
    while let Ok(term) = status
        .wait_for(|status| status.is_leader())
        .await
        .map(|status| status.term)
    {
        let (mut tasks, brokers) = (JoinSet::new(), services.borrow_and_update().brokers.clone());
        for broker in brokers {
            let target = Target {
                handle: handle.clone(),
                http: http.clone(),
                broker,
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
            goes_on = ended => if !goes_on { return },
            Ok(()) = services.changed() => {}
        }
    }
}

impl Target {
    /// The broker takes the announcement that it finishes last, whatever its term. So a second one follows when all earlier ones are over.
    async fn announce(self) {
        for pause in [Duration::ZERO, EARLIER_ANNOUNCEMENT] {
            sleep(pause).await;
            while self.announce_once().await.is_err() {
                sleep(RETRY_PAUSE).await;
            }
        }
    }

    async fn announce_once(&self) -> Result<(), String> {
        let status = confirm::led(&self.handle)
            .await
            .map_err(|error| error.to_string())?;
        self.send(&updates::controller_changed(&status)).await
    }

    /// After a failure the broker's state is unknown, and the next push is a full snapshot.
    async fn keep_current(self) {
        let (mut status, mut sent, mut has_failed) = (self.handle.watch_status(), None, false);
        let broker = self.broker.id;
        loop {
            match self.push(sent).await {
                Ok(index) => {
                    if std::mem::take(&mut has_failed) {
                        tracing::info!(broker, "the Java broker takes pushes again");
                    }
                    sent = Some(index);
                    sleep(GATHER_PAUSE).await;
                    if status
                        .wait_for(|status| status.applied.index > index)
                        .await
                        .is_err()
                    {
                        return;
                    }
                }
                Err(error) => {
                    if !std::mem::replace(&mut has_failed, true) {
                        tracing::warn!(broker, error, "the Java broker takes no pushes");
                    }
                    sent = None;
                    sleep(RETRY_PAUSE).await;
                }
            }
        }
    }

    /// Brings the broker to the present index, and returns that index.
    async fn push(&self, sent: Option<LogIndex>) -> Result<LogIndex, String> {
        // Brokers take pushes from any node, so a majority confirms this controller first.
        confirm::led(&self.handle)
            .await
            .map_err(|error| error.to_string())?;
        let (view, handle) = (self.handle.view(), self.handle.clone());
        let index = view.last.index;
        if sent.is_none() {
            // A full snapshot is too costly to make for a broker that is down.
            self.send(&updates::of_brokers(&view.image)).await?;
        }
        let bodies = tokio::task::spawn_blocking(move || {
            let updates = updates::since(sent, handle.changes(), &view.image);
            updates
                .iter()
                .map(serde_json::to_vec)
                .collect::<Result<Vec<_>, _>>()
        });
        let bodies = bodies.await.map_err(|error| error.to_string())?;
        for body in bodies.map_err(|error| error.to_string())? {
            self.post(body).await?;
        }
        Ok(index)
    }

    async fn send(&self, update: &impl Serialize) -> Result<(), String> {
        self.post(serde_json::to_vec(update).map_err(|error| error.to_string())?)
            .await
    }

    async fn post(&self, body: Vec<u8>) -> Result<(), String> {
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
        let content = axum::body::Body::from_stream(
            response.map_err(|error| error.to_string())?.bytes_stream(),
        );
        let bytes = axum::body::to_bytes(content, ANSWER_BYTES_MAX)
            .await
            .map_err(|error| error.to_string())?;
        let answer: Answer = serde_json::from_slice(&bytes)
            .map_err(|error| format!("its answer is unreadable: {error}"))?;
        if answer.success {
            return Ok(());
        }
        Err(format!(
            "it refuses: {:?}",
            answer.error_message.unwrap_or_default()
        ))
    }
}
