//! A plaintext connection that sends one Kafka request at a time.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use kafka_protocol::messages::{RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::wait::WAIT_TIMEOUT;

/// A connection to a broker or a controller. It does not negotiate versions, retry or hide errors.
#[derive(Debug)]
pub struct Connection {
    stream: TcpStream,
    correlation_id: i32,
    timeout: Duration,
}

impl Connection {
    /// Connects to a local port.
    pub async fn open(port: u16) -> anyhow::Result<Self> {
        Self::open_at((Ipv4Addr::LOCALHOST, port).into(), WAIT_TIMEOUT).await
    }

    /// Connects to any address. `timeout` limits the wait for each response.
    pub async fn open_at(address: SocketAddr, timeout: Duration) -> anyhow::Result<Self> {
        let stream = TcpStream::connect(address).await;
        let stream = stream.with_context(|| format!("failed to connect to {address}"))?;
        stream.set_nodelay(true)?;
        Ok(Self {
            stream,
            correlation_id: 0,
            timeout,
        })
    }

    /// Returns the port that it is connected to.
    pub(super) fn port(&self) -> anyhow::Result<u16> {
        Ok(self.stream.peer_addr()?.port())
    }

    /// Sends a request in the given version, and returns the response.
    pub async fn send<R: Request>(
        &mut self,
        request: &R,
        version: i16,
    ) -> anyhow::Result<R::Response> {
        self.correlation_id += 1;
        let frame = Self::frame(request, version, self.correlation_id)?;
        let what = || format!("no response to API key {}, version {version}", R::KEY);
        let frame = tokio::time::timeout(self.timeout, self.exchange(&frame)).await;
        let frame = frame.with_context(what)?.with_context(what)?;
        // Decoding from `Bytes` does not copy the records.
        let mut bytes = Bytes::from(frame);
        let header_version = <R::Response as HeaderVersion>::header_version(version);
        let header = ResponseHeader::decode(&mut bytes, header_version)?;
        ensure!(
            header.correlation_id == self.correlation_id,
            "the response belongs to another request"
        );
        let response = <R::Response as Decodable>::decode(&mut bytes, version)?;
        ensure!(bytes.is_empty(), "the response has trailing bytes");
        Ok(response)
    }

    /// Encodes a request with its length prefix.
    pub fn frame<R: Request>(
        request: &R,
        version: i16,
        correlation_id: i32,
    ) -> anyhow::Result<Vec<u8>> {
        let mut bytes = Vec::<u8>::new();
        RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(correlation_id)
            .with_client_id(Some(StrBytes::from_static_str("dmq-test")))
            .encode(&mut bytes, R::header_version(version))?;
        request.encode(&mut bytes, version)?;
        let length = i32::try_from(bytes.len())?.to_be_bytes();
        Ok([length.as_slice(), &bytes].concat())
    }

    /// Sends a frame without waiting for its response.
    pub async fn write(&mut self, frame: &[u8]) -> anyhow::Result<()> {
        Ok(self.stream.write_all(frame).await?)
    }

    /// Reads a response without keeping it, and returns its size.
    pub async fn skip_response(&mut self) -> anyhow::Result<u64> {
        let length = u64::try_from(self.stream.read_i32().await?)?;
        let mut response = (&mut self.stream).take(length);
        let read = tokio::io::copy(&mut response, &mut tokio::io::sink()).await?;
        ensure!(read == length, "the response is truncated");
        Ok(length)
    }

    async fn exchange(&mut self, request: &[u8]) -> anyhow::Result<Vec<u8>> {
        self.write(request).await?;
        let mut response = vec![0; usize::try_from(self.stream.read_i32().await?)?];
        self.stream.read_exact(&mut response).await?;
        Ok(response)
    }
}
