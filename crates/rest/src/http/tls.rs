//! TLS for the HTTP ports. The first byte of a connection distinguishes TLS from plaintext.

use std::io;
use std::time::Duration;

use dmq_api::problem::{self, Problem};
use dmq_api::status::Code;
use dmq_files::accounts::certificate_name;
use dmq_runtime::identity::NodeIdentity;
use dmq_runtime::net::tls::{HANDSHAKE, nodes_named};
use dmq_runtime::tls::HttpTls;
use rustls::pki_types::CertificateDer;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use crate::auth::ClientCertificate;

/// Measured from the first byte of the handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a rejected client has to read the error response.
const REJECTION_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of bytes drained from a rejected client. Closing with unread data would reset the
/// connection before the error response arrives.
const DRAIN_BYTES_MAX: u64 = 1 << 20;
/// A plaintext or TLS connection.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// Detects the protocol and performs the TLS handshake if needed. Waits up to `idle` for the
/// first byte, because a client's pool may open connections ahead of time.
///
/// # Errors
/// Fails if the client is rejected, disconnects or times out, or if the handshake fails.
pub(crate) async fn accept(
    tls: &HttpTls,
    socket: TcpStream,
    idle: Duration,
) -> io::Result<(Box<dyn Stream>, Option<ClientCertificate>)> {
    let mut first = [0];
    if timeout(idle, socket.peek(&mut first)).await?? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    let port = match (&tls.0, first[0] == HANDSHAKE) {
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

/// Builds a raw HTTP response with a problem document and `Connection: close`.
fn document(code: Code, detail: &str) -> Vec<u8> {
    let status = code.row().status;
    let body = serde_json::to_string(&Problem::new(code, detail)).unwrap_or_default() + "\n";
    format!(
        "HTTP/1.1 {status}\r\ncontent-type: {}\r\ncontent-length: {}\r\n\
         connection: close\r\n\r\n{body}",
        problem::CONTENT_TYPE,
        body.len(),
    )
    .into_bytes()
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
