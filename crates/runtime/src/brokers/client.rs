//! The controller's connections to Kafka brokers.

mod connect;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use dmq_kafka::client::log_dirs::{self, Version};
use dmq_kafka::client::log_ends::Inquiry;
use dmq_kafka::client::{ClientError, RESPONSE_BYTES_MAX};
use dmq_metadata::{Broker, BrokerId, ClusterId, Listener, ListenerName};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};

use super::source::{Connection, Question, Source, blocking};
use super::{Report, lock};
use crate::config::{BrokersConfig, authority, without_brackets};
use crate::net::tls::kafka::client as tls;

/// Covers connecting, logging in and the response.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(15);
pub(super) const TIMED_OUT: &str = "timed out";

/// Asks brokers on the configured listener, or on one that it finds.
pub(super) struct Client {
    pub(super) config: Arc<BrokersConfig>,
    cluster: ClusterId,
    core: OneCore,
    /// The brokers that are used although they denied the latest check of their ID.
    unconfirmed: Mutex<BTreeSet<BrokerId>>,
    /// The listener on which each broker last denied nothing. It outlasts the broker's restarts.
    proven: Mutex<BTreeMap<BrokerId, ListenerName>>,
}

/// Why a broker did not serve a request.
#[derive(Debug)]
pub(super) struct RequestError {
    /// Names the cause and the fix.
    pub(super) reason: String,
    /// Whether the broker has accepted a connection, and may only need more time.
    pub(super) is_slow: bool,
}

/// Sees an inquiry after each response, and can end it.
type Observer<'a> = &'a (dyn Fn(&mut Inquiry) -> Result<(), ClientError> + Sync);

/// Runs logins and decoding one at a time. After a failover, all brokers need them at once, and
/// would otherwise take every core from Raft.
struct OneCore(Arc<Semaphore>);

impl OneCore {
    fn new() -> Self {
        Self(Arc::new(Semaphore::new(1)))
    }

    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, String> {
        let permit = Arc::clone(&self.0).acquire_owned().await;
        blocking(move || {
            // Hold the permit until the work is done, even if the request times out.
            let _permit = permit;
            work()
        })
        .await
    }
}

enum Failure {
    Io(io::Error),
    Slow(String),
    Other(String),
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        Self::Other(error.to_string())
    }
}

impl From<String> for Failure {
    fn from(reason: String) -> Self {
        Self::Other(reason)
    }
}

#[async_trait]
impl Source for Client {
    async fn ask(
        &self,
        connection: &mut Option<Connection>,
        question: Question,
    ) -> Result<Report, String> {
        let question = Arc::new(question);
        let mut denying = Vec::new();
        loop {
            let fetched = self.fetch(connection, &question).await;
            let (used, response) = fetched.map_err(|error| error.reason)?;
            let version = used.version;
            let asked = Arc::clone(&question);
            let report = (self.core)
                .run(move || decode(version, &response, &asked))
                .await?;
            *connection = match report {
                Ok(report) => {
                    *connection = Some(self.prove(question.broker.id, used));
                    return Ok(report);
                }
                Err(ClientError::Denied) => {
                    let next = self
                        .move_on(&question.broker, &used.listener, &mut denying)
                        .await;
                    Some(next.ok_or_else(|| ClientError::Denied.to_string())?)
                }
                Err(error) => return Err(error.to_string()),
            };
        }
    }
}

fn decode(version: Version, response: &[u8], question: &Question) -> Result<Report, ClientError> {
    let Question {
        image,
        broker,
        only,
    } = question;
    let found = log_dirs::read(version, response, image, broker.id)?;
    Ok(match only {
        Some(keys) => Report::sample(found, image, broker.id, keys),
        None => Report::of(found, image, broker.id),
    })
}

impl Client {
    pub(super) fn new(config: &BrokersConfig, cluster: ClusterId) -> Self {
        Self {
            config: Arc::new(config.clone()),
            cluster,
            core: OneCore::new(),
            unconfirmed: Mutex::default(),
            proven: Mutex::default(),
        }
    }

    pub(super) fn is_unconfirmed(&self, broker: BrokerId) -> bool {
        lock(&self.unconfirmed).contains(&broker)
    }

    /// Runs the inquiry on `kept` or a new connection, which is kept only if it succeeds. After a
    /// failure, the inquiry can continue where it stopped. `timeout` applies to each request.
    ///
    /// A topic ends up as denied only if every listener that the controller can use denies it.
    pub(super) async fn inquire(
        &self,
        broker: &Broker,
        kept: &mut Option<Connection>,
        inquiry: &mut Inquiry,
        timeout: Duration,
        observer: Observer<'_>,
    ) -> Result<(), RequestError> {
        let mut connection = match kept.take() {
            Some(connection) => connection,
            None => self.connect(broker, &[], timeout).await?,
        };
        let mut denying = Vec::new();
        loop {
            let done = complete(&mut connection, inquiry, timeout, observer).await;
            done.map_err(|failure| self.explain(&connection.listener, failure))?;
            if inquiry.denied.is_empty() {
                *kept = Some(self.prove(broker.id, connection));
                return Ok(());
            }
            let Some(next) = self
                .move_on(broker, &connection.listener, &mut denying)
                .await
            else {
                *kept = Some(connection);
                return Ok(());
            };
            connection = next;
            inquiry.retry_denied();
        }
    }

    /// Sends one request on a connection of its own. Other requests report why a connection fails.
    pub(super) async fn ask_once(&self, broker: &Broker, request: &[u8]) -> Option<Vec<u8>> {
        let mut connection = self.connect(broker, &[], TIMEOUT).await.ok()?;
        let response = exchange(&mut connection.stream, request, RESPONSE_BYTES_MAX);
        within(TIMEOUT, response).await.ok()
    }

    /// Sends one request on an open connection. The caller limits the time.
    pub(super) async fn ask_on(
        &self,
        connection: &mut Connection,
        request: &[u8],
    ) -> Result<Vec<u8>, String> {
        let response = exchange(&mut connection.stream, request, RESPONSE_BYTES_MAX).await;
        response.map_err(|failure| self.explain(&connection.listener, failure).reason)
    }

    /// Takes the connection out of `kept`, and returns the one that has had a complete exchange.
    async fn fetch(
        &self,
        kept: &mut Option<Connection>,
        question: &Question,
    ) -> Result<(Connection, Vec<u8>), RequestError> {
        let started = Instant::now();
        let left = || TIMEOUT.saturating_sub(started.elapsed());
        loop {
            let (mut connection, is_new) = match kept.take() {
                Some(connection) => (connection, false),
                None => (self.connect(&question.broker, &[], left()).await?, true),
            };
            let only = question.only.as_deref();
            let request = log_dirs::request(connection.version, &question.image, only);
            let response =
                async { exchange(&mut connection.stream, &request?, RESPONSE_BYTES_MAX).await };
            match within(left(), response).await {
                Ok(response) => return Ok((connection, response)),
                // A broker closes idle connections, and those whose SASL session has expired.
                Err(Failure::Io(_)) if !is_new => {}
                Err(failure) => return Err(self.explain(&connection.listener, failure)),
            }
        }
    }

    fn explain(&self, listener: &Listener, failure: Failure) -> RequestError {
        let is_slow = matches!(failure, Failure::Slow(_));
        let address = authority(without_brackets(listener.host.as_str()), listener.port);
        let reason = match (
            failure,
            self.config.tls.as_ref().filter(|_| has_tls(listener)),
        ) {
            (Failure::Slow(reason) | Failure::Other(reason), _) => reason,
            (Failure::Io(error), None) => format!("the connection was lost ({})", error.kind()),
            // A broker that rejects a client certificate may close before its alert is read.
            (Failure::Io(error), Some(config)) => {
                tls::explain(&error, config).unwrap_or_else(|| {
                    let (kind, fix) = (error.kind(), tls::CLIENT_CERTIFICATE_FIX);
                    format!("the connection was lost ({kind}); {fix}")
                })
            }
        };
        let reason = format!("{address}: {reason}");
        RequestError { reason, is_slow }
    }
}

async fn complete(
    connection: &mut Connection,
    inquiry: &mut Inquiry,
    timeout: Duration,
    observer: Observer<'_>,
) -> Result<(), Failure> {
    while let Some(request) = inquiry.request()? {
        let is_throttled = !inquiry.backoff().is_zero();
        if is_throttled {
            sleep(inquiry.backoff()).await;
        }
        let stream = &mut connection.stream;
        let response = async {
            if inquiry.expects_records() {
                exchange_start(stream, &request, RESPONSE_BYTES_MAX).await
            } else {
                exchange(stream, &request, RESPONSE_BYTES_MAX).await
            }
        };
        match within(timeout, response).await {
            // A broker ignores a throttled connection for a while, which looks like a timeout.
            Err(Failure::Slow(_)) if is_throttled => {
                return Err(Failure::Slow(ClientError::Throttled.to_string()));
            }
            response => inquiry.receive(&response?)?,
        }
        observer(inquiry)?;
    }
    Ok(())
}

fn has_tls(listener: &Listener) -> bool {
    listener.security_protocol.as_str().ends_with("SSL")
}

async fn within<T>(
    wait: Duration,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let done = timeout(wait, work).await;
    done.unwrap_or_else(|_| Err(Failure::Slow(TIMED_OUT.to_owned())))
}

/// Sends a frame, and returns the response without its length prefix.
async fn exchange(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    request: &[u8],
    bytes_max: u32,
) -> Result<Vec<u8>, Failure> {
    let length = send(stream, request).await?;
    if length > bytes_max {
        return Err(
            format!("the response is {length} bytes long; the limit is {bytes_max}").into(),
        );
    }
    receive(stream, length).await
}

/// Like [`exchange`], but discards what exceeds the limit, because a batch can have any size.
async fn exchange_start(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    request: &[u8],
    bytes_max: u32,
) -> Result<Vec<u8>, Failure> {
    let length = send(stream, request).await?;
    let response = receive(stream, length.min(bytes_max)).await?;
    let mut rest = stream.take(length.saturating_sub(bytes_max).into());
    tokio::io::copy(&mut rest, &mut tokio::io::sink()).await?;
    Ok(response)
}

/// Returns the length of the response.
async fn send(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    request: &[u8],
) -> io::Result<u32> {
    stream.write_all(request).await?;
    stream.flush().await?;
    stream.read_u32().await
}

async fn receive(stream: &mut (impl AsyncRead + Unpin), length: u32) -> Result<Vec<u8>, Failure> {
    // The buffer grows with the bytes that arrive, not with the declared length.
    let mut response = Vec::new();
    let received = stream
        .take(length.into())
        .read_to_end(&mut response)
        .await?;
    if received < length as usize {
        return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
    }
    Ok(response)
}

#[cfg(test)]
mod tests;
