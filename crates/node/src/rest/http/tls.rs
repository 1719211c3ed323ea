//! TLS for the HTTP ports. The first byte of a connection distinguishes TLS from plaintext.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use dmq_api::accounts::certificate_name;
use dmq_api::rest::security::TlsResponse;
use dmq_api::status::Code;
use rustls::pki_types::CertificateDer;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use super::parse_errors::document;
use crate::config::{Config, Reloads, TlsConfig};
use crate::identity::NodeIdentity;
use crate::net::tls::{HANDSHAKE, Keys, Material, PortTls, TlsFileError, TlsFiles, nodes_named};
use crate::peer::PeerTls;
use crate::rest::auth::ClientCertificate;

/// Measured from the first byte of the handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a rejected client has to read the error response.
const REJECTION_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of bytes drained from a rejected client. Closing with unread data would reset the
/// connection before the error response arrives.
const DRAIN_BYTES_MAX: u64 = 1 << 20;
/// ALPN protocol names.
const PROTOCOLS: [&[u8]; 2] = [b"http/1.1", b"http/1.0"];

/// The TLS state of all of a node's ports, shared between clones. The default is plaintext.
#[derive(Clone, Default)]
pub struct NodeTls {
    pub peers: PeerTls,
    pub(in crate::rest) server: HttpTls,
    pub(in crate::rest) management: HttpTls,
    /// `None` if the Kafka listener is disabled or uses plaintext.
    pub(crate) kafka: Option<Arc<PortTls>>,
}

/// The TLS state of one HTTP port, or `None` if TLS is disabled.
#[derive(Clone, Default)]
pub(in crate::rest) struct HttpTls(pub(in crate::rest) Option<Arc<PortTls>>);

/// A plaintext or TLS connection.
pub(in crate::rest) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

impl NodeTls {
    /// Loads the certificates and keys of all ports.
    ///
    /// # Errors
    /// Fails if a file is unreadable or invalid. The error names the file and its config key.
    pub fn new(config: &Config, own: &NodeIdentity) -> Result<Self, TlsFileError> {
        let kafka_keys = match &config.kafka {
            Some(kafka) if !kafka.sasl_mechanisms.is_empty() => kafka_sasl_keys,
            _ => kafka_keys,
        };
        Ok(Self {
            peers: PeerTls::new(config.peer_tls.as_ref(), own)?,
            server: HttpTls::server(config.server_tls.as_ref(), own)?,
            management: HttpTls::management(config.management_tls.as_ref(), own)?,
            kafka: PortTls::open(config.kafka_tls(), own, kafka_keys)?,
        })
    }

    /// Returns the name and certificate validity period of each TLS port.
    pub(crate) fn validities(&self) -> impl Iterator<Item = (&'static str, Range<u64>)> {
        let ports = [
            ("peers", &self.peers.0),
            ("server", &self.server.0),
            ("management", &self.management.0),
            ("kafka", &self.kafka),
        ];
        ports
            .into_iter()
            .filter_map(|(name, tls)| Some((name, tls.as_ref()?.validity()?)))
    }

    /// Describes each loaded certificate that expires soon. `now` is a Unix time in seconds.
    pub(crate) fn expiring(&self, now: u64) -> Vec<String> {
        let ports = [
            &self.peers.0,
            &self.server.0,
            &self.management.0,
            &self.kafka,
        ];
        let ports = ports.into_iter().flatten();
        ports.flat_map(|port| port.expiring(now)).collect()
    }

    /// Watches the files and reloads them when they change. Open connections are unaffected.
    pub async fn follow(self, reloads: Reloads) {
        let kafka = async {
            if let Some(port) = &self.kafka {
                port.follow("tls.kafka", reloads.clone()).await;
            }
        };
        tokio::join!(
            kafka,
            self.peers.follow(reloads.clone()),
            self.server.follow("tls.server", reloads.clone()),
            self.management.follow("tls.management", reloads.clone())
        );
    }
}

impl HttpTls {
    pub(in crate::rest) fn server(
        config: Option<&TlsConfig>,
        own: &NodeIdentity,
    ) -> Result<Self, TlsFileError> {
        PortTls::open(config, own, server_keys).map(Self)
    }

    pub(in crate::rest) fn management(
        config: Option<&TlsConfig>,
        own: &NodeIdentity,
    ) -> Result<Self, TlsFileError> {
        PortTls::open(config, own, management_keys).map(Self)
    }

    /// Returns the TLS mode and the fingerprints of the loaded certificates.
    pub(in crate::rest) fn report(&self) -> TlsResponse {
        self.0.as_deref().map(PortTls::report).unwrap_or_default()
    }

    /// Detects the protocol and performs the TLS handshake if needed. Waits up to `idle` for the
    /// first byte, because a client's pool may open connections ahead of time.
    ///
    /// # Errors
    /// Fails if the client is rejected, disconnects or times out, or if the handshake fails.
    pub(in crate::rest) async fn accept(
        &self,
        socket: TcpStream,
        idle: Duration,
    ) -> io::Result<(Box<dyn Stream>, Option<ClientCertificate>)> {
        let mut first = [0];
        if timeout(idle, socket.peek(&mut first)).await?? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let port = match (&self.0, first[0] == HANDSHAKE) {
            (Some(port), true) => port,
            (None, true) => {
                return Err(reject(
                    socket,
                    Code::MalformedRequest,
                    "TLS is not enabled on this port; use http://",
                )
                .await);
            }
            (Some(port), false) if port.config.is_required => {
                return Err(reject(
                    socket,
                    Code::TlsRequired,
                    "this port requires TLS; use https://",
                )
                .await);
            }
            (_, false) => return Ok((Box::new(socket), None)),
        };
        let handshake = TlsAcceptor::from(port.server_config()).accept(socket);
        let stream = timeout(HANDSHAKE_TIMEOUT.min(idle), Box::pin(handshake)).await??;
        let leaf = stream
            .get_ref()
            .1
            .peer_certificates()
            .and_then(<[_]>::first);
        let certificate = leaf.and_then(|leaf| client_certificate(&port.own, leaf));
        Ok((Box::new(stream), certificate))
    }

    async fn follow(self, what: &'static str, reloads: Reloads) {
        if let Some(port) = self.0 {
            port.follow(what, reloads).await;
        }
    }
}

/// Sends the client a plaintext error response, and returns the reason as an error.
async fn reject(mut socket: TcpStream, code: Code, reason: &'static str) -> io::Error {
    let responding = async {
        socket.write_all(&document(code, reason)).await?;
        socket.shutdown().await?;
        tokio::io::copy(&mut socket.take(DRAIN_BYTES_MAX), &mut tokio::io::sink()).await
    };
    // Ignore errors, since the client may already have disconnected.
    drop(timeout(REJECTION_TIMEOUT, responding).await);
    io::Error::other(reason)
}

fn client_certificate(own: &NodeIdentity, leaf: &CertificateDer<'_>) -> Option<ClientCertificate> {
    let parsed = webpki::EndEntityCert::try_from(leaf).ok()?;
    let names = parsed.valid_uri_names().chain(parsed.valid_dns_names());
    // Names are joined with spaces, so one that contains a space would be read as two.
    let names: Vec<String> = names
        .filter(|name| name.bytes().all(|byte| byte.is_ascii_graphic()))
        .map(certificate_name)
        .collect();
    Some(ClientCertificate {
        names: names.join(" ").into(),
        is_node: nodes_named(&own.cluster, leaf).is_ok(),
    })
}

/// Builds the TLS configs for the REST port. With a CA file, client certificates are optional. When
/// forwarding, this node presents its certificate only if the controller would accept it as a node
/// certificate.
fn server_keys(
    files: &TlsFiles,
    own: &NodeIdentity,
    material: &Material,
) -> Result<Keys, TlsFileError> {
    let members = files.members(material)?;
    let has_ca = files.authorities.is_some();
    let client_verifier = optional_client_verifier(files, material)?;
    let is_node = has_ca
        && nodes_named(&own.cluster, &material.chain[0]).is_ok()
        && members.check(&material.chain).is_ok();
    Ok(Keys {
        fault: members.check_as_server(&material.chain).err(),
        server_config: files.server_config(material, client_verifier, &PROTOCOLS)?,
        client_config: Some(files.client_config(members, is_node.then_some(material))?),
    })
}

fn management_keys(
    files: &TlsFiles,
    _own: &NodeIdentity,
    material: &Material,
) -> Result<Keys, TlsFileError> {
    inbound_keys(files, material, &PROTOCOLS)
}

fn kafka_keys(
    files: &TlsFiles,
    _own: &NodeIdentity,
    material: &Material,
) -> Result<Keys, TlsFileError> {
    inbound_keys(files, material, &[])
}

/// With SASL, a client can log in instead of presenting a certificate.
fn kafka_sasl_keys(
    files: &TlsFiles,
    _own: &NodeIdentity,
    material: &Material,
) -> Result<Keys, TlsFileError> {
    let client_verifier = optional_client_verifier(files, material)?;
    Ok(Keys {
        server_config: files.server_config(material, client_verifier, &[])?,
        client_config: None,
        fault: None,
    })
}

/// With a CA file, verifies the certificates of the clients that present one.
fn optional_client_verifier(
    files: &TlsFiles,
    material: &Material,
) -> Result<Arc<dyn ClientCertVerifier>, TlsFileError> {
    if files.authorities.is_none() {
        return Ok(WebPkiClientVerifier::no_client_auth());
    }
    WebPkiClientVerifier::builder(Arc::clone(&material.authorities))
        .allow_unauthenticated()
        .build()
        .map_err(|error| files.untrusted(error))
}

/// Builds the TLS config for a port that nodes never connect to. With a CA file, client
/// certificates are required.
fn inbound_keys(
    files: &TlsFiles,
    material: &Material,
    protocols: &[&[u8]],
) -> Result<Keys, TlsFileError> {
    let client_verifier = match files.authorities {
        Some(_) => files.members(material)?.client_verifier(),
        None => WebPkiClientVerifier::no_client_auth(),
    };
    Ok(Keys {
        server_config: files.server_config(material, client_verifier, protocols)?,
        client_config: None,
        fault: None,
    })
}
