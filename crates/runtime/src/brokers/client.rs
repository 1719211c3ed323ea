//! The controller's connections to Kafka brokers.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use dmq_controller::elections::SHORT_WAIT;
use dmq_kafka::client::log_dirs::{self, Version};
use dmq_kafka::client::log_ends::Inquiry;
use dmq_kafka::client::{ClientError, IdentityCheck, Opening, RESPONSE_BYTES_MAX, Step, discovery};
use dmq_metadata::{Broker, BrokerId, ClusterId, Listener, ListenerName};
use dmq_settings::table::{KAFKA_BROKERS_LISTENER, KAFKA_BROKERS_SECURITY_PROTOCOL};
use futures::stream::{FuturesUnordered, StreamExt as _};
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsConnector;

use super::credentials::read_files;
use super::source::{Connection, Question, Source, Stream, blocking};
use super::{Report, lock};
use crate::config::{BrokersConfig, authority, without_brackets};
use crate::net::tls::kafka::client as tls;

/// Covers connecting, logging in and the response.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(15);
pub(super) const TIMED_OUT: &str = "timed out";
/// How long a listener has before the next one is tried too.
const HEAD_START: Duration = Duration::from_secs(1);
/// `DescribeCluster` lists all brokers.
const OPENING_BYTES_MAX: u32 = 1 << 20;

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

    /// Makes the connection's listener the first choice for its broker.
    fn prove(&self, broker: BrokerId, connection: Connection) -> Connection {
        lock(&self.proven).insert(broker, connection.listener.name.clone());
        connection
    }

    /// Connects to a listener that has not denied the request yet. Each can give the controller
    /// another principal.
    async fn move_on(
        &self,
        broker: &Broker,
        denied: &Listener,
        denying: &mut Vec<ListenerName>,
    ) -> Option<Connection> {
        denying.push(denied.name.clone());
        self.connect(broker, denying, SHORT_WAIT).await.ok()
    }

    /// Returns the first connection on which the broker confirms its identity. The attempts overlap,
    /// so that a listener behind a firewall does not use up `wait`.
    async fn connect(
        &self,
        broker: &Broker,
        excluded: &[ListenerName],
        wait: Duration,
    ) -> Result<Connection, RequestError> {
        let mut listeners = listeners(&self.config, broker).map_err(|reason| RequestError {
            reason,
            is_slow: false,
        })?;
        listeners.retain(|listener| !excluded.contains(&listener.name));
        let proven = lock(&self.proven).get(&broker.id).cloned();
        listeners.sort_by_key(|listener| Some(&listener.name) != proven.as_ref());
        let mut attempts = FuturesUnordered::new();
        for (rank, listener) in (0..).zip(listeners) {
            let attempt = Box::pin(self.attempt(broker.id, listener, HEAD_START * rank, wait));
            attempts.push(async move { (listener, attempt.await) });
        }
        // Sorted, so that the same failures give the same message, which is logged only once.
        let mut reasons = BTreeSet::new();
        let mut is_slow = false;
        while let Some((listener, outcome)) = attempts.next().await {
            let error = match outcome {
                Ok(connection) => return Ok(connection),
                Err(failure) => self.explain(listener, failure),
            };
            is_slow |= error.is_slow;
            reasons.insert(error.reason);
        }
        let reason = Vec::from_iter(reasons).join(". ");
        Err(RequestError { reason, is_slow })
    }

    /// A timeout counts as slowness only once the broker has accepted the connection.
    async fn attempt(
        &self,
        broker: BrokerId,
        listener: &Listener,
        delay: Duration,
        wait: Duration,
    ) -> Result<Connection, Failure> {
        let started = Instant::now();
        let dial = async {
            if !delay.is_zero() {
                sleep(delay).await;
            }
            TcpStream::connect((without_brackets(listener.host.as_str()), listener.port)).await
        };
        let socket = timeout(wait, dial).await;
        let socket = socket.unwrap_or_else(|elapsed| Err(elapsed.into()));
        let socket = socket.map_err(|error| {
            format!("failed to connect ({error}); check that the nodes can reach this listener")
        })?;
        let opening = async {
            let mut connection = self.open(listener, socket).await?;
            self.identify(&mut connection, broker).await?;
            Ok(connection)
        };
        within(wait.saturating_sub(started.elapsed()), opening).await
    }

    async fn identify(&self, connection: &mut Connection, broker: BrokerId) -> Result<(), Failure> {
        let mut check = IdentityCheck::new(&self.cluster, broker);
        while let Some(request) = check.request()? {
            let response = exchange(&mut connection.stream, &request, OPENING_BYTES_MAX).await?;
            match check.receive(&response) {
                // The ACLs that 0.4.0 asked for lack this right, and an upgrade must not end the
                // comparison of logs.
                Err(ClientError::IdentityDenied) if !self.config.is_automatic() => {
                    lock(&self.unconfirmed).insert(broker);
                    return Ok(());
                }
                outcome => outcome?,
            }
        }
        lock(&self.unconfirmed).remove(&broker);
        Ok(())
    }

    async fn open(&self, listener: &Listener, socket: TcpStream) -> Result<Connection, Failure> {
        let config = Arc::clone(&self.config);
        let (tls, login) = self.core.run(move || read_files(&config)).await??;
        let host = without_brackets(listener.host.as_str());
        socket.set_nodelay(true)?;
        let mut stream: Box<dyn Stream> = match tls.filter(|_| has_tls(listener)) {
            Some(tls) => {
                let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
                let connector = TlsConnector::from(Arc::new(tls));
                Box::new(connector.connect(name, socket).await?)
            }
            None => Box::new(socket),
        };
        let mut step = Opening::start(login)?;
        loop {
            let (request, opening) = match step {
                Step::Send(request, opening) => (request, opening),
                Step::Ready(version) => {
                    return Ok(Connection {
                        stream,
                        version,
                        listener: listener.clone(),
                    });
                }
            };
            let response = exchange(&mut stream, &request, OPENING_BYTES_MAX).await?;
            step = self.core.run(move || opening.receive(&response)).await??;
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
        let response = exchange(&mut connection.stream, &request, RESPONSE_BYTES_MAX);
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

/// Returns the listeners to try. A registration never chooses the protocol of a named one.
fn listeners<'a>(config: &BrokersConfig, broker: &'a Broker) -> Result<Vec<&'a Listener>, String> {
    if broker.fenced || broker.kafka.is_none() {
        return Err("the broker is not an online Kafka broker".to_owned());
    }
    let Some(name) = &config.listener else {
        let found = discovery::listeners(broker, config.tls.is_some());
        if found.is_empty() {
            return Err(format!(
                "each of the broker's listeners needs credentials; set `{KAFKA_BROKERS_LISTENER}`"
            ));
        }
        return Ok(found);
    };
    let expected = config.protocol();
    let Some(listener) = broker.listeners.iter().find(|it| it.name == *name) else {
        let names: Vec<&str> = broker.listeners.iter().map(|it| it.name.as_str()).collect();
        return Err(format!(
            "the broker has no listener {name}; set `{KAFKA_BROKERS_LISTENER}` to one of {}",
            names.join(", ")
        ));
    };
    let found = &listener.security_protocol;
    if found.as_str() != expected {
        return Err(format!(
            "the listener {name} uses {found}, but the nodes expect {expected}; if the broker is \
             right, set `{KAFKA_BROKERS_SECURITY_PROTOCOL}: {found}`"
        ));
    }
    Ok(vec![listener])
}

/// Sends a frame, and returns the response without its length prefix.
async fn exchange(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    request: &[u8],
    bytes_max: u32,
) -> Result<Vec<u8>, Failure> {
    stream.write_all(request).await?;
    stream.flush().await?;
    let length = stream.read_u32().await?;
    if length > bytes_max {
        return Err(
            format!("the response is {length} bytes long; the limit is {bytes_max}").into(),
        );
    }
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
