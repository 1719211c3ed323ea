//! Chooses one of a broker's listeners, and opens a connection on it.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use dmq_controller::elections::SHORT_WAIT;
use dmq_kafka::client::{ClientError, IdentityCheck, Opening, Step, discovery};
use dmq_metadata::{Broker, BrokerId, Listener, ListenerName};
use dmq_settings::table::{KAFKA_BROKERS_LISTENER, KAFKA_BROKERS_SECURITY_PROTOCOL};
use futures::stream::{FuturesUnordered, StreamExt as _};
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsConnector;

use super::{Client, Failure, RequestError, exchange, has_tls, within};
use crate::brokers::credentials::read_files;
use crate::brokers::lock;
use crate::brokers::source::{Connection, Stream};
use crate::config::{BrokersConfig, without_brackets};

/// How long a listener has before the next one is tried too.
const HEAD_START: Duration = Duration::from_secs(1);
/// `DescribeCluster` lists all brokers.
const OPENING_BYTES_MAX: u32 = 1 << 20;

impl Client {
    /// Makes the connection's listener the first choice for its broker.
    pub(super) fn prove(&self, broker: BrokerId, connection: Connection) -> Connection {
        lock(&self.proven).insert(broker, connection.listener.name.clone());
        connection
    }

    /// Connects to a listener that has not denied the request yet. Each can give the controller
    /// another principal.
    pub(super) async fn move_on(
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
    pub(super) async fn connect(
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
                // An administrator has named this listener, so a missing ACL must not end the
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
}

/// Returns the listeners to try. A registration never chooses the protocol of a named one.
pub(super) fn listeners<'a>(
    config: &BrokersConfig,
    broker: &'a Broker,
) -> Result<Vec<&'a Listener>, String> {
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
