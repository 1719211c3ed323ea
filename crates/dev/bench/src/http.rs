//! A minimal HTTP/1.1 client that keeps per-request overhead low.

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

/// A loopback port to connect to, with or without TLS.
#[derive(Clone, Copy)]
pub(crate) struct Endpoint<'a> {
    pub(crate) port: u16,
    /// `None` for plaintext.
    pub(crate) tls: Option<&'a TlsConnector>,
}

impl From<u16> for Endpoint<'_> {
    fn from(port: u16) -> Self {
        Self { port, tls: None }
    }
}

/// A keep-alive connection to a loopback port.
pub(crate) struct Connection {
    sender: SendRequest<Full<Bytes>>,
    host: String,
}

/// A fully buffered response.
pub(crate) struct Response {
    pub(crate) status: StatusCode,
    /// The `X-Metadata-Index` and `X-Metadata-Projected-Index` headers, if both are present.
    pub(crate) indexes: Option<(u64, u64)>,
    pub(crate) body: Bytes,
}

impl Response {
    /// Parses the body as JSON. Fails on a non-2xx status, with the body in the error message.
    pub(crate) fn json(&self) -> anyhow::Result<serde_json::Value> {
        let text = String::from_utf8_lossy(&self.body);
        ensure!(self.status.is_success(), "{}: {text}", self.status);
        serde_json::from_slice(&self.body).with_context(|| text.into_owned())
    }
}

impl Connection {
    /// Connects and spawns a task that drives the connection until it closes.
    pub(crate) async fn open(Endpoint { port, tls }: Endpoint<'_>) -> anyhow::Result<Self> {
        let stream = TcpStream::connect(("127.0.0.1", port)).await?;
        stream.set_nodelay(true)?;
        match tls {
            Some(tls) => {
                Self::over(tls.connect("localhost".try_into()?, stream).await?, port).await
            }
            None => Self::over(stream, port).await,
        }
    }

    async fn over(
        stream: impl AsyncRead + AsyncWrite + Unpin + 'static,
        port: u16,
    ) -> anyhow::Result<Self> {
        let (sender, connection) = handshake(TokioIo::new(stream)).await?;
        tokio::task::spawn_local(connection);
        Ok(Self {
            sender,
            host: format!("127.0.0.1:{port}"),
        })
    }

    /// Sends a request and reads the full response. `Content-Type` is omitted if the body is empty.
    pub(crate) async fn send(
        &mut self,
        method: Method,
        path: &str,
        body: impl Into<Bytes>,
    ) -> anyhow::Result<Response> {
        let body = body.into();
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header(http::header::HOST, &self.host);
        if !body.is_empty() {
            request = request.header(http::header::CONTENT_TYPE, "application/json");
        }
        self.sender.ready().await?;
        let response = self
            .sender
            .send_request(request.body(Full::new(body))?)
            .await?;
        let status = response.status();
        let indexes = indexes(response.headers());
        let body = response.into_body().collect().await?.to_bytes();
        Ok(Response {
            status,
            indexes,
            body,
        })
    }
}

fn indexes(headers: &http::HeaderMap) -> Option<(u64, u64)> {
    let number = |name: &str| headers.get(name)?.to_str().ok()?.parse().ok();
    Some((
        number("x-metadata-index")?,
        number("x-metadata-projected-index")?,
    ))
}

/// Sends one request on a new connection. Used outside the throughput measurements.
pub(crate) async fn request_once(
    port: u16,
    method: Method,
    path: &str,
    body: impl Into<Bytes>,
) -> anyhow::Result<Response> {
    Connection::open(port.into())
        .await?
        .send(method, path, body)
        .await
}
