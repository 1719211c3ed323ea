//! Connects to the REST ports of other nodes, using TLS if it is enabled on this node. Only
//! permissive mode falls back to plaintext.

use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use dmq_api::certificates::describe;
use dmq_runtime::net::tls::{PortTls, is_plain_text, nodes_named};
use dmq_runtime::tls::HttpTls;
use futures::future::BoxFuture;
use http::Uri;
use hyper_util::client::legacy::connect::{Connected, Connection, HttpConnector};
use hyper_util::rt::TokioIo;
use rustls::client::verify_server_name;
use rustls::pki_types::ServerName;
use rustls::server::ParsedCertificate;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tower::{Service, ServiceExt as _};

use super::tls::Stream;

/// If the TLS handshake takes longer than this, the next address is tried.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);

/// Opens connections for the HTTP client.
#[derive(Clone)]
pub(super) struct Connector {
    pub(super) tcp: HttpConnector,
    pub(super) tls: HttpTls,
}

impl Connector {
    async fn connect(self, uri: Uri) -> io::Result<Box<dyn Stream>> {
        let socket = self.open(&uri).await?;
        let Some(port) = &self.tls.0 else {
            return Ok(Box::new(socket));
        };
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let host = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let client_config = port.client_config().ok_or(io::ErrorKind::Unsupported)?;
        let handshake = TlsConnector::from(Arc::new(client_config)).connect(host.clone(), socket);
        match timeout(HANDSHAKE_TIMEOUT, handshake).await? {
            Ok(stream) => {
                check_names(port, &stream, &host)?;
                Ok(Box::new(stream))
            }
            Err(error) if is_plain_text(&error) && !port.config.is_required => {
                Ok(Box::new(self.open(&uri).await?))
            }
            Err(error) if !is_plain_text(&error) && port.config.files.authorities.is_none() => {
                let fix = "set `tls.server.ca-file` to the CA of the other nodes' certificates";
                Err(io::Error::other(format!("{}; {fix}", describe(&error))))
            }
            Err(error) => Err(io::Error::new(error.kind(), describe(&error))),
        }
    }

    async fn open(&self, uri: &Uri) -> io::Result<TcpStream> {
        let opened = self.tcp.clone().oneshot(uri.clone()).await;
        opened.map(TokioIo::into_inner).map_err(io::Error::other)
    }
}

/// Checks that the server's certificate identifies a node of this cluster or matches `host`.
fn check_names(
    port: &PortTls,
    stream: &TlsStream<TcpStream>,
    host: &ServerName<'_>,
) -> io::Result<()> {
    let leaf = stream
        .get_ref()
        .1
        .peer_certificates()
        .and_then(<[_]>::first);
    let leaf = leaf.ok_or(io::ErrorKind::InvalidData)?;
    if nodes_named(&port.own.cluster, leaf).is_ok() {
        return Ok(());
    }
    let parsed = ParsedCertificate::try_from(leaf).map_err(io::Error::other)?;
    verify_server_name(&parsed, host).map_err(io::Error::other)
}

impl Service<Uri> for Connector {
    type Response = TokioIo<Box<dyn Stream>>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let connecting = self.clone().connect(uri);
        Box::pin(async { connecting.await.map(TokioIo::new) })
    }
}

impl Connection for Box<dyn Stream> {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}
