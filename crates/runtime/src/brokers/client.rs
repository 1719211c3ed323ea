//! The controller's connections to Kafka brokers.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use dmq_controller::elections::SHORT_WAIT;
use dmq_kafka::client::log_dirs::{self, Version};
use dmq_kafka::client::log_ends::Inquiry;
use dmq_kafka::client::{ClientError, IdentityCheck, Opening, RESPONSE_BYTES_MAX, Step, discovery};
use dmq_metadata::{Broker, BrokerId, ClusterId, Listener};
use dmq_settings::table::{KAFKA_BROKERS_LISTENER, KAFKA_BROKERS_SECURITY_PROTOCOL};
use futures::stream::{FuturesUnordered, StreamExt as _};
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsConnector;

use super::Report;
use super::credentials::read_files;
use super::source::{Connection, Question, Source, Stream, blocking};
use crate::config::{BrokersConfig, authority, without_brackets};
use crate::net::tls::kafka::client as tls;

/// Covers connecting, logging in and the response.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(15);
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
}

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
        let (version, response) = self.fetch(connection, &question).await?;
        let decode = move || {
            let read = log_dirs::read(version, &response, &question.image, question.broker.id);
            let found = read.map_err(|error| error.to_string());
            found.map(|found| match &question.only {
                Some(keys) => Report::sample(found, &question.image, question.broker.id, keys),
                None => Report::of(found, &question.image, question.broker.id),
            })
        };
        let report = self.core.run(decode).await?;
        if report.is_err() {
            // On a new connection, a preferred listener may give the controller more rights.
            *connection = None;
        }
        report
    }
}

impl Client {
    pub(super) fn new(config: &BrokersConfig, cluster: ClusterId) -> Self {
        Self {
            config: Arc::new(config.clone()),
            cluster,
            core: OneCore::new(),
            unconfirmed: Mutex::default(),
        }
    }

    pub(super) fn is_unconfirmed(&self, broker: BrokerId) -> bool {
        self.unconfirmed().contains(&broker)
    }

    /// Runs the inquiries on `kept` or a new connection, which is kept only if they succeed. After a
    /// failure, they keep what they have found. Only a responsive broker gets all of `wait`.
    pub(super) async fn inquire(
        &self,
        broker: &Broker,
        kept: &mut Option<Connection>,
        inquiries: &mut [Inquiry],
        wait: Duration,
    ) -> Result<(), String> {
        let started = Instant::now();
        let mut connection = match kept.take() {
            Some(connection) => connection,
            None => self.connect(broker, wait.min(SHORT_WAIT)).await?,
        };
        let exchanges = async {
            for inquiry in &mut *inquiries {
                while let Some(request) = inquiry.request()? {
                    let response = exchange(&mut connection.stream, &request, RESPONSE_BYTES_MAX);
                    inquiry.receive(&within(SHORT_WAIT, response).await?)?;
                }
            }
            Ok::<(), Failure>(())
        };
        let mut done = within(wait.saturating_sub(started.elapsed()), Box::pin(exchanges)).await;
        // A broker ignores a throttled connection for a while, which looks like a timeout.
        if inquiries.iter().any(Inquiry::is_throttled) {
            done = Err(ClientError::Throttled.into());
        }
        done.map_err(|failure| self.explain(&connection.listener, failure))?;
        *kept = Some(connection);
        Ok(())
    }

    /// Leaves a connection in `kept` only after a complete exchange.
    async fn fetch(
        &self,
        kept: &mut Option<Connection>,
        question: &Question,
    ) -> Result<(Version, Vec<u8>), String> {
        let started = Instant::now();
        let left = || TIMEOUT.saturating_sub(started.elapsed());
        loop {
            let (mut connection, is_new) = match kept.take() {
                Some(connection) => (connection, false),
                None => (self.connect(&question.broker, left()).await?, true),
            };
            let version = connection.version;
            let request = log_dirs::request(version, &question.image, question.only.as_deref());
            let request = request.map_err(|error| error.to_string())?;
            let response = exchange(&mut connection.stream, &request, RESPONSE_BYTES_MAX);
            match within(left(), response).await {
                Ok(response) => {
                    *kept = Some(connection);
                    return Ok((version, response));
                }
                // A broker closes idle connections, and those whose SASL session has expired.
                Err(Failure::Io(_)) if !is_new => {}
                Err(failure) => return Err(self.explain(&connection.listener, failure)),
            }
        }
    }

    /// Returns the first connection on which the broker confirms its identity. The attempts overlap,
    /// so that a listener behind a firewall does not use up `wait`.
    async fn connect(&self, broker: &Broker, wait: Duration) -> Result<Connection, String> {
        let mut attempts = FuturesUnordered::new();
        for (rank, listener) in (0..).zip(listeners(&self.config, broker)?) {
            let attempt = async move {
                if rank > 0 {
                    sleep(HEAD_START * rank).await;
                }
                let mut connection = self.open(listener).await?;
                self.identify(&mut connection, broker.id).await?;
                Ok(connection)
            };
            attempts.push(async move { (listener, within(wait, Box::pin(attempt)).await) });
        }
        // Sorted, so that the same failures give the same message, which is logged only once.
        let mut errors = BTreeSet::new();
        while let Some((listener, outcome)) = attempts.next().await {
            match outcome {
                Ok(connection) => return Ok(connection),
                Err(failure) => errors.insert(self.explain(listener, failure)),
            };
        }
        Err(Vec::from_iter(errors).join(". "))
    }

    async fn identify(&self, connection: &mut Connection, broker: BrokerId) -> Result<(), Failure> {
        let mut check = IdentityCheck::new(&self.cluster, broker);
        while let Some(request) = check.request()? {
            let response = exchange(&mut connection.stream, &request, OPENING_BYTES_MAX).await?;
            match check.receive(&response) {
                // The ACLs that 0.4.0 asked for lack this right, and an upgrade must not end the
                // comparison of logs.
                Err(ClientError::IdentityDenied) if !self.config.is_automatic() => {
                    self.unconfirmed().insert(broker);
                    return Ok(());
                }
                outcome => outcome?,
            }
        }
        self.unconfirmed().remove(&broker);
        Ok(())
    }

    async fn open(&self, listener: &Listener) -> Result<Connection, Failure> {
        let config = Arc::clone(&self.config);
        let (tls, login) = self.core.run(move || read_files(&config)).await??;
        let host = without_brackets(listener.host.as_str());
        let socket = TcpStream::connect((host, listener.port)).await;
        let socket = socket.map_err(|error| {
            format!("failed to connect ({error}); check that the nodes can reach this listener")
        })?;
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

    fn unconfirmed(&self) -> MutexGuard<'_, BTreeSet<BrokerId>> {
        self.unconfirmed
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn explain(&self, listener: &Listener, failure: Failure) -> String {
        let address = authority(without_brackets(listener.host.as_str()), listener.port);
        let reason = match (
            failure,
            self.config.tls.as_ref().filter(|_| has_tls(listener)),
        ) {
            (Failure::Other(reason), _) => reason,
            (Failure::Io(error), None) => format!("the connection was lost ({})", error.kind()),
            // A broker that rejects a client certificate may close before its alert is read.
            (Failure::Io(error), Some(config)) => {
                tls::explain(&error, config).unwrap_or_else(|| {
                    let (kind, fix) = (error.kind(), tls::CLIENT_CERTIFICATE_FIX);
                    format!("the connection was lost ({kind}); {fix}")
                })
            }
        };
        format!("{address}: {reason}")
    }
}

fn has_tls(listener: &Listener) -> bool {
    listener.security_protocol.as_str().ends_with("SSL")
}

async fn within<T>(
    wait: Duration,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let done = timeout(wait, work).await;
    done.unwrap_or_else(|_| Err("timed out".to_owned().into()))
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
