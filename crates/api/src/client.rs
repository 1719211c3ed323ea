//! A typed REST client that discovers the controller and retries requests when it is safe to.

mod backup;
mod calls;
mod changes;
mod download;
mod error;
mod events;
mod kafka;
mod plans;
mod quarantine;
mod retry;
mod rows;
mod setup;
mod sizes;
mod tls;
mod transport;

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Method};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;
use uuid::Uuid;

pub use self::backup::{BackupError, BackupFile, VerifiedBackup};
pub use self::changes::{ChangePosition, ChangeStream};
pub use self::download::{SnapshotDownload, SnapshotHead};
pub use self::error::ClientError;
pub use self::events::{EventStream, SILENCE_MAX, SseParser};
use self::retry::{Backoff, Failure, Step, rejected};
pub use self::setup::{SetupError, TlsFlags, address, as_secure_as, normalize_address};
pub use self::tls::{http_builder, trusting};
use self::transport::transport;
use crate::rest::{MEDIA_TYPE, PREFIX, header};

/// Default deadline for a request, including retries.
const DEADLINE_DEFAULT: Duration = Duration::from_secs(30);
/// Timeout for one attempt. Longer than the server takes to report an unknown outcome.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(12);
/// Interval and timeout of the liveness probes sent while a request is pending.
const PROBE_INTERVAL: Duration = Duration::from_millis(1_500);

/// A client for one quorum. It holds a connection pool, so share it by reference.
#[derive(Debug)]
pub struct Client {
    http: reqwest::Client,
    nodes: Vec<String>,
    token: Option<HeaderValue>,
    key: Option<HeaderValue>,
    on_behalf_of: Option<HeaderValue>,
    follows: bool,
    /// The URLs to use instead of those that the nodes advertise, by node ID.
    preferred: BTreeMap<u32, String>,
    deadline: Duration,
    controller: Mutex<Option<String>>,
}

/// A successful response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer<T> {
    /// The decoded body.
    pub body: T,
    /// The metadata index that a read reflects, or at which a write was committed.
    pub index: Option<u64>,
    /// Term of the entry at that index.
    pub term: Option<u64>,
    /// The last index in the controller's SQL projection at the time of the response.
    pub projected_index: Option<u64>,
}

/// A request that can be sent to any node.
#[derive(Clone, Debug)]
struct Call {
    method: Method,
    path: String,
    body: Option<Bytes>,
    key: Option<HeaderValue>,
    /// Marks a slow call that is safe to retry, and sets the timeout of each attempt.
    slow_read: Option<Duration>,
}

impl Client {
    /// Creates a client from bootstrap URLs such as `http://localhost:8080`.
    ///
    /// # Errors
    /// [`ClientError::InvalidAddress`] if the list is empty, or if a URL is not `http://host:port`
    /// or `https://host:port`.
    pub fn new<I: IntoIterator<Item = S>, S: Into<String>>(nodes: I) -> Result<Self, ClientError> {
        let nodes: Vec<String> = nodes
            .into_iter()
            .map(|node| address(&node.into()))
            .collect::<Result<_, _>>()?;
        if nodes.is_empty() {
            return Err(ClientError::InvalidAddress("no address given".to_owned()));
        }
        let http = transport(http_builder()).map_err(ClientError::Transport)?;
        let controller = Mutex::default();
        Ok(Self {
            http,
            nodes,
            token: None,
            key: None,
            on_behalf_of: None,
            follows: true,
            preferred: BTreeMap::new(),
            deadline: DEADLINE_DEFAULT,
            controller,
        })
    }

    /// Sets the TLS config for `https://` URLs. See [`trusting`].
    pub fn with_tls(self, tls: rustls::ClientConfig) -> Result<Self, ClientError> {
        self.with_http(http_builder().tls_backend_preconfigured(tls))
    }

    /// Replaces the HTTP client with one built from a customised [`http_builder`].
    pub fn with_http(mut self, builder: reqwest::ClientBuilder) -> Result<Self, ClientError> {
        self.http = transport(builder).map_err(ClientError::Transport)?;
        Ok(self)
    }

    /// Sets the bearer token.
    ///
    /// # Errors
    /// [`ClientError::InvalidToken`] if the token is not a valid header value.
    pub fn with_token(mut self, token: &str) -> Result<Self, ClientError> {
        let bytes = format!("Bearer {}", token.trim()).into_bytes();
        let mut value = HeaderValue::try_from(bytes).map_err(|_| ClientError::InvalidToken)?;
        value.set_sensitive(true);
        self.token = Some(value);
        Ok(self)
    }

    /// Sets the deadline for each request, including retries.
    #[must_use]
    pub fn with_deadline(mut self, deadline: Duration) -> Self {
        self.deadline = deadline;
        self
    }

    /// Replaces the bootstrap URLs, keeping open connections.
    #[must_use]
    pub fn with_nodes(mut self, first: &str, others: &[String]) -> Self {
        self.nodes = vec![first.to_owned()];
        self.nodes
            .extend(others.iter().filter(|node| *node != first).cloned());
        self
    }

    /// Ignores the controller URLs that nodes return. Use this through a tunnel, where those URLs
    /// may resolve to a different host.
    #[must_use]
    pub fn without_following(mut self) -> Self {
        self.follows = false;
        self
    }

    /// Sets the URLs, by node ID, at which to reach a controller instead of its advertised one.
    #[must_use]
    pub fn with_preferred_urls(mut self, urls: BTreeMap<u32, String>) -> Self {
        self.preferred = urls;
        self
    }

    /// Sets the `Idempotency-Key` for a single write, so that another process can retry it.
    #[must_use]
    pub fn with_key(mut self, key: Option<HeaderValue>) -> Self {
        self.key = key;
        self
    }

    /// Returns a client on the same connections, whose changes the event history attributes to
    /// `origin` as well as to the caller. This requires the admin role.
    #[must_use]
    pub fn on_behalf_of(&self, origin: HeaderValue) -> Self {
        Self {
            http: self.http.clone(),
            nodes: self.nodes.clone(),
            token: self.token.clone(),
            key: None,
            on_behalf_of: Some(origin),
            preferred: self.preferred.clone(),
            controller: Mutex::default(),
            ..*self
        }
    }

    /// Reads a path under `/api/v1/metadata` from the first node that responds.
    pub async fn read<T: DeserializeOwned>(&self, path: &str) -> Result<Answer<T>, ClientError> {
        let call = Call::new(Method::GET, path, None);
        self.until_deadline(&call, Target::Any)
            .await
            .and_then(Raw::decode)
    }

    /// Sends a write under `/api/v1/metadata` to the controller, retrying until the deadline. All
    /// attempts share one `Idempotency-Key`, so the write is applied at most once.
    pub async fn write<B: Serialize, T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<&B>,
    ) -> Result<Answer<T>, ClientError> {
        self.submit(method, path, body).await?.decode()
    }

    async fn submit<B: Serialize>(
        &self,
        method: Method,
        path: &str,
        body: Option<&B>,
    ) -> Result<Raw, ClientError> {
        let body = body
            .map(serde_json::to_vec)
            .transpose()
            .map_err(ClientError::Encode)?;
        let mut call = Call::new(method, path, body.map(Bytes::from));
        let random = || HeaderValue::from_str(&Uuid::new_v4().to_string()).ok();
        call.key = self.key.clone().or_else(random);
        self.until_deadline(&call, Target::Controller).await
    }

    /// Sends a GET request to one specific node, without retries.
    pub async fn ask<T: DeserializeOwned>(
        &self,
        node: &str,
        path: &str,
    ) -> Result<Answer<T>, ClientError> {
        let raw = self
            .attempt(node, &Call::new(Method::GET, path, None), ATTEMPT_TIMEOUT)
            .await;
        raw.map_err(Failure::into_error).and_then(Raw::decode)
    }

    /// Retries until the call succeeds, fails permanently or reaches the deadline.
    async fn until_deadline(&self, call: &Call, target: Target) -> Result<Raw, ClientError> {
        let ends = Instant::now() + self.deadline;
        let mut backoff = Backoff::new();
        let mut round = 0;
        loop {
            let node = self.choose(target, round);
            let left = ends.saturating_duration_since(Instant::now());
            let timeout = call.slow_read.unwrap_or_else(|| left.min(ATTEMPT_TIMEOUT));
            let can_fail_over = call.is_idempotent() && self.nodes.len() > 1;
            let ended = tokio::select! {
                ended = self.attempt(&node, call, timeout) => ended,
                silence = self.until_unresponsive(&node), if can_fail_over => Err(silence),
            };
            let failure = match ended {
                Ok(raw) => return Ok(raw),
                Err(failure) => failure,
            };
            let delay = match retry::next_step(&failure, call.is_idempotent()) {
                Step::Stop => return Err(failure.into_error()),
                Step::Wait(wait) => wait.max(backoff.longer()),
                Step::Follow(leader) if self.follows => {
                    let leader = failure
                        .preferred_url(&self.preferred, &node)
                        .unwrap_or(leader);
                    self.set_controller(Some(as_secure_as(&node, leader)));
                    backoff.short()
                }
                Step::Follow(_) | Step::NextNode => {
                    self.set_controller(None);
                    round += 1;
                    backoff.longer()
                }
            };
            if Instant::now() + delay >= ends {
                return Err(ClientError::Deadline {
                    last: Box::new(failure.into_error()),
                });
            }
            tokio::time::sleep(delay).await;
        }
    }

    /// Resolves when the node fails a liveness probe. A frozen process keeps its connections open.
    async fn until_unresponsive(&self, node: &str) -> Failure {
        let probe = Call::new(Method::GET, "/controller", None);
        loop {
            tokio::time::sleep(PROBE_INTERVAL).await;
            if let Err(silence @ Failure::Transport(_)) =
                self.attempt(node, &probe, PROBE_INTERVAL).await
            {
                return silence;
            }
        }
    }

    /// Picks the cached controller if the call needs it, and otherwise rotates through the nodes.
    fn choose(&self, target: Target, round: usize) -> String {
        let known = self
            .controller
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        let round_robin = || {
            self.nodes
                .get(round % self.nodes.len())
                .cloned()
                .unwrap_or_default()
        };
        known
            .filter(|_| target == Target::Controller)
            .unwrap_or_else(round_robin)
    }

    fn set_controller(&self, controller: Option<String>) {
        *self
            .controller
            .lock()
            .unwrap_or_else(PoisonError::into_inner) = controller;
    }

    async fn attempt(&self, node: &str, call: &Call, time: Duration) -> Result<Raw, Failure> {
        let url = format!("{node}{PREFIX}{}", call.path);
        let mut request = self.http.request(call.method.clone(), url).timeout(time);
        request = request.header(http::header::ACCEPT, MEDIA_TYPE);
        if let Some(body) = &call.body {
            let json = HeaderValue::from_static("application/json");
            request = request.header(CONTENT_TYPE, json).body(body.clone());
        }
        if let Some(key) = &call.key {
            request = request.header(header::IDEMPOTENCY_KEY, key.clone());
        }
        if let Some(origin) = &self.on_behalf_of {
            request = request.header(header::ON_BEHALF_OF, origin.clone());
        }
        if let Some(token) = &self.token {
            request = request.header(AUTHORIZATION, token.clone());
        }
        let response = request.send().await.map_err(Failure::Transport)?;
        if !response.status().is_success() {
            return Err(rejected(response).await);
        }
        let headers = response.headers().clone();
        let body = response.bytes().await.map_err(Failure::Transport)?;
        Ok(Raw { headers, body })
    }
}

/// Which nodes can serve a request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Target {
    Any,
    Controller,
}

impl Call {
    fn new(method: Method, path: &str, body: Option<Bytes>) -> Self {
        Self {
            method,
            path: path.to_owned(),
            body,
            key: None,
            slow_read: None,
        }
    }

    /// Whether the call is safe to retry after an unknown outcome.
    fn is_idempotent(&self) -> bool {
        self.method == Method::GET || self.key.is_some() || self.slow_read.is_some()
    }
}

struct Raw {
    headers: HeaderMap,
    body: Bytes,
}

impl Raw {
    fn decode<T: DeserializeOwned>(self) -> Result<Answer<T>, ClientError> {
        let body = serde_json::from_slice(&self.body).map_err(ClientError::Decode)?;
        Ok(self.with(body))
    }

    fn without_body(&self) -> Answer<()> {
        self.with(())
    }

    fn with<T>(&self, body: T) -> Answer<T> {
        let number = |name| self.headers.get(name)?.to_str().ok()?.parse().ok();
        Answer {
            body,
            index: number(header::METADATA_INDEX),
            term: number(header::METADATA_TERM),
            projected_index: number(header::METADATA_PROJECTED_INDEX),
        }
    }
}

#[cfg(test)]
mod tests;
