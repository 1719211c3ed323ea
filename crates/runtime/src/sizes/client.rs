//! The controller's connections to Kafka brokers.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use dmq_api::files::text;
use dmq_kafka::client::log_dirs::{self, Version};
use dmq_kafka::client::log_ends::Inquiry;
use dmq_kafka::client::{ClientError, Login, Opening, RESPONSE_BYTES_MAX, Step};
use dmq_metadata::longest_log::SHORT_WAIT;
use dmq_metadata::{Broker, Listener};
use dmq_settings::table::{
    KAFKA_SIZES_LISTENER, KAFKA_SIZES_SASL_PASSWORD_FILE, KAFKA_SIZES_SECURITY_PROTOCOL,
};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::Report;
use super::source::{Connection, Question, Source, Stream, blocking};
use crate::config::{SizesConfig, authority, file_watcher, without_brackets};
use crate::net::tls::kafka::client as tls;

/// Covers connecting, logging in and the response.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(15);
const OPENING_BYTES_MAX: u32 = 64 << 10;
const PASSWORD_BYTES_MAX: u32 = 16 << 10;

/// Asks brokers on the configured listener.
pub(super) struct Client {
    config: Arc<SizesConfig>,
    core: OneCore,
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

/// Checks that the certificates and the password are usable. Blocks while it reads them.
pub fn check_files(config: &SizesConfig) -> Result<(), String> {
    read_files(config).map(drop)
}

#[async_trait]
impl Source for Client {
    async fn ask(
        &self,
        connection: &mut Option<Connection>,
        question: Question,
    ) -> Result<Report, String> {
        let listener = listener(&self.config, &question.broker)?;
        let fetched = timeout(TIMEOUT, self.fetch(connection, listener, &question)).await;
        let fetched =
            fetched.unwrap_or_else(|_| Err(format!("timed out after {TIMEOUT:?}").into()));
        let (version, response) = fetched.map_err(|failure| self.explain_at(listener, failure))?;
        let decode = move || {
            let read = log_dirs::read(version, &response, &question.image, question.broker.id);
            let found = read.map_err(|error| error.to_string());
            found.map(|found| match &question.only {
                Some(keys) => Report::sample(found, &question.image, question.broker.id, keys),
                None => Report::of(found, &question.image, question.broker.id),
            })
        };
        self.core.run(decode).await?
    }
}

impl Client {
    pub(super) fn new(config: &SizesConfig) -> Self {
        Self {
            config: Arc::new(config.clone()),
            core: OneCore::new(),
        }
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
        let listener = listener(&self.config, broker)?;
        let exchanges = async {
            let mut connection = match kept.take() {
                Some(connection) => connection,
                None => within(SHORT_WAIT, Box::pin(self.connect(listener))).await?,
            };
            for inquiry in inquiries {
                while let Some(request) = inquiry.request()? {
                    let response = exchange(&mut connection.stream, &request, RESPONSE_BYTES_MAX);
                    inquiry.receive(&within(SHORT_WAIT, response).await?)?;
                }
            }
            *kept = Some(connection);
            Ok::<(), Failure>(())
        };
        let done = within(wait, Box::pin(exchanges)).await;
        done.map_err(|failure| self.explain_at(listener, failure))
    }

    /// Leaves a connection in `kept` only after a complete exchange.
    async fn fetch(
        &self,
        kept: &mut Option<Connection>,
        listener: &Listener,
        question: &Question,
    ) -> Result<(Version, Vec<u8>), Failure> {
        loop {
            let (mut connection, is_new) = match kept.take() {
                Some(connection) => (connection, false),
                None => (self.connect(listener).await?, true),
            };
            let version = connection.version;
            let request = log_dirs::request(version, &question.image, question.only.as_deref())?;
            match exchange(&mut connection.stream, &request, RESPONSE_BYTES_MAX).await {
                Ok(response) => {
                    *kept = Some(connection);
                    return Ok((version, response));
                }
                // A broker closes idle connections, and those whose SASL session has expired.
                Err(Failure::Io(_)) if !is_new => {}
                Err(failure) => return Err(failure),
            }
        }
    }

    async fn connect(&self, listener: &Listener) -> Result<Connection, Failure> {
        let config = Arc::clone(&self.config);
        let (tls, login) = self.core.run(move || read_files(&config)).await??;
        let host = without_brackets(listener.host.as_str());
        let socket = TcpStream::connect((host, listener.port)).await;
        let socket = socket.map_err(|error| {
            format!("failed to connect ({error}); check that the nodes can reach this listener")
        })?;
        socket.set_nodelay(true)?;
        let mut stream: Box<dyn Stream> = match tls {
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
                Step::Ready(version) => return Ok(Connection { stream, version }),
            };
            let response = exchange(&mut stream, &request, OPENING_BYTES_MAX).await?;
            step = self.core.run(move || opening.receive(&response)).await??;
        }
    }

    fn explain_at(&self, listener: &Listener, failure: Failure) -> String {
        let address = authority(without_brackets(listener.host.as_str()), listener.port);
        format!("{address}: {}", self.explain(failure))
    }

    fn explain(&self, failure: Failure) -> String {
        match (failure, &self.config.tls) {
            (Failure::Other(reason), _) => reason,
            (Failure::Io(error), None) => format!("the connection was lost ({})", error.kind()),
            // A broker that rejects a client certificate may close before its alert is read.
            (Failure::Io(error), Some(config)) => {
                tls::explain(&error, config).unwrap_or_else(|| {
                    let (kind, fix) = (error.kind(), tls::CLIENT_CERTIFICATE_FIX);
                    format!("the connection was lost ({kind}); {fix}")
                })
            }
        }
    }
}

async fn within<T>(
    wait: Duration,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let done = timeout(wait, work).await;
    done.unwrap_or_else(|_| Err("timed out".to_owned().into()))
}

/// A registration chooses the address, but never the protocol.
fn listener<'a>(config: &SizesConfig, broker: &'a Broker) -> Result<&'a Listener, String> {
    let (name, expected) = (&config.listener, config.protocol());
    let Some(listener) = broker.listeners.iter().find(|it| it.name == *name) else {
        let names: Vec<&str> = broker.listeners.iter().map(|it| it.name.as_str()).collect();
        return Err(format!(
            "the broker has no listener {name}; set `{KAFKA_SIZES_LISTENER}` to one of {}",
            names.join(", ")
        ));
    };
    let found = &listener.security_protocol;
    if found.as_str() != expected {
        return Err(format!(
            "the listener {name} uses {found}, but the nodes expect {expected}; if the broker is \
             right, set `{KAFKA_SIZES_SECURITY_PROTOCOL}: {found}`"
        ));
    }
    Ok(listener)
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

fn read_files(config: &SizesConfig) -> Result<(Option<ClientConfig>, Option<Login>), String> {
    let tls = config.tls.as_ref().map(tls::load).transpose();
    let login = config.login.as_ref().map(|login| {
        password(&login.password_file).map(|password| Login {
            mechanism: login.mechanism,
            user: login.user.clone(),
            password,
            nonce: format!("{:032x}", rand::random::<u128>()),
        })
    });
    Ok((tls.map_err(|error| error.to_string())?, login.transpose()?))
}

fn password(file: &Path) -> Result<String, String> {
    let unusable = |reason: &str| {
        let file = file.display();
        format!("cannot use `{KAFKA_SIZES_SASL_PASSWORD_FILE}` ({file}): {reason}")
    };
    let bytes = file_watcher::read(file, PASSWORD_BYTES_MAX).map_err(|error| error.to_string());
    let content = bytes.and_then(|bytes| text::decode(&bytes));
    let content = content.map_err(|reason| unusable(&reason))?;
    match content.trim_end_matches(['\r', '\n']) {
        "" => Err(unusable("the file contains no password")),
        lines if lines.contains('\n') => Err(unusable("the file has more than one line")),
        password => Ok(password.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{BrokerTls, TlsFile};
    use crate::sizes::fixture::Cluster;

    #[test]
    fn registration_cannot_choose_the_protocol() {
        let cluster = Cluster::new();
        let broker = cluster.image.brokers().next().unwrap();
        let mut config = SizesConfig {
            listener: "BROKER".parse().unwrap(),
            interval: Duration::ZERO,
            election_wait: Duration::ZERO,
            tls: None,
            login: None,
        };
        assert_eq!(listener(&config, broker).unwrap().port, 9092);
        config.tls = Some(BrokerTls {
            authorities: TlsFile {
                setting: "",
                path: "ca.pem".into(),
            },
            identity: None,
            verifies_hostname: true,
        });
        let error = listener(&config, broker).unwrap_err();
        assert!(error.contains("uses PLAINTEXT, but the nodes expect SSL"));
        config.listener = "CLIENT".parse().unwrap();
        let error = listener(&config, broker).unwrap_err();
        assert!(error.ends_with("`kafka.sizes.listener` to one of BROKER"));
    }

    #[tokio::test]
    async fn response_must_be_complete_and_within_the_limit() {
        let receive = async |bytes: &[u8]| {
            let mut stream = tokio::io::join(bytes, tokio::io::sink());
            exchange(&mut stream, b"request", 2).await
        };
        assert!(matches!(receive(b"\0\0\0\x02abc").await, Ok(body) if body == b"ab"));
        assert!(matches!(receive(b"\0\0\0\x02a").await, Err(Failure::Io(_))));
        let large = receive(b"\0\0\0\x03abc").await;
        assert!(matches!(large, Err(Failure::Other(text)) if text.ends_with("the limit is 2")));
    }

    #[tokio::test]
    async fn abandoned_work_keeps_the_core_until_it_is_done() {
        let (core, (finish, finished)) = (OneCore::new(), std::sync::mpsc::channel::<()>());
        let mut first = Box::pin(core.run(move || finished.recv()));
        assert!(futures::poll!(&mut first).is_pending());
        drop(first);
        assert_eq!(core.0.available_permits(), 0);
        drop(finish);
        assert_eq!(core.run(|| 7).await, Ok(7));
    }

    #[test]
    fn password_file_is_read_as_editors_save_it() {
        let read = |content: &[u8]| {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, content).unwrap();
            password(file.path())
        };
        assert_eq!(read("\u{feff} s é\r\n".as_bytes()).unwrap(), " s é");
        assert_eq!(read(b"\xff\xfes\0\n\0").unwrap(), "s");
        for (content, cause) in [
            (&b"\n"[..], "no password"),
            (b"secret\nsecret", "more than one line"),
            (b"secret\xe9", "UTF-8"),
        ] {
            let error = read(content).unwrap_err();
            assert!(
                error.contains(cause) && !error.contains("secret"),
                "{error}"
            );
        }
    }
}
