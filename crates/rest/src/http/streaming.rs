//! Streams large responses in chunks, with backpressure, so that they are never held in memory in
//! full.

use std::io::{self, BufWriter, Write};
use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use dmq_replica::RequestError;
use flate2::Compression;
use flate2::write::GzEncoder;
use futures::Stream;
use http::header::{ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_TYPE, VARY};
use http::{HeaderMap, HeaderValue};
use serde::Serialize;
use tokio::sync::{Semaphore, mpsc};

use crate::error::ApiError;

/// Chunk size. A response also holds one queued chunk, plus whatever hyper buffers.
const CHUNK_BYTES: usize = 64 * 1024;
/// A client that reads no chunk for this long is disconnected, because its response keeps an old
/// state in memory.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);
/// The writer yields to other tasks after this many values.
const VALUES_PER_YIELD: usize = 128;
/// Maximum number of concurrent streamed responses.
const RESPONSES_MAX: usize = 64;

static PERMITS: Semaphore = Semaphore::const_new(RESPONSES_MAX);

/// The client disconnected or is reading too slowly.
#[derive(Debug)]
pub(crate) struct Disconnected;

/// Writes a JSON document or a file to the client in chunks.
pub(crate) struct ChunkWriter {
    written: Encoder,
    values: usize,
    reader: mpsc::Sender<Chunk>,
    send_timeout: Duration,
}

/// If the channel closes without `End`, the client sees a truncated response.
enum Chunk {
    Data(Bytes),
    End,
}

/// Buffers the output. Gzip is fed whole chunks, because compressing a few bytes at a time is
/// expensive.
enum Encoder {
    Plain(Vec<u8>),
    Gzip(BufWriter<GzEncoder<Vec<u8>>>),
}

/// Returns 200 with the JSON that `write` produces, compressed if the client accepts gzip.
pub(crate) fn json<F>(
    headers: &HeaderMap,
    write: impl FnOnce(ChunkWriter) -> F,
) -> Result<Response, ApiError>
where
    F: Future<Output = Result<ChunkWriter, Disconnected>> + Send + 'static,
{
    json_within(SEND_TIMEOUT, headers, write)
}

/// Like [`json`], with a custom timeout for each chunk.
fn json_within<F>(
    send_timeout: Duration,
    headers: &HeaderMap,
    write: impl FnOnce(ChunkWriter) -> F,
) -> Result<Response, ApiError>
where
    F: Future<Output = Result<ChunkWriter, Disconnected>> + Send + 'static,
{
    let gzip = accepts_gzip(headers);
    let mut response = streamed(send_timeout, gzip, write)?;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(VARY, HeaderValue::from_static("accept-encoding"));
    if gzip {
        headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    Ok(response)
}

/// Returns 200 with the bytes that `write` produces.
pub(crate) fn file<F>(write: impl FnOnce(ChunkWriter) -> F) -> Result<Response, ApiError>
where
    F: Future<Output = Result<ChunkWriter, Disconnected>> + Send + 'static,
{
    streamed(SEND_TIMEOUT, false, write)
}

fn streamed<F>(
    send_timeout: Duration,
    gzip: bool,
    write: impl FnOnce(ChunkWriter) -> F,
) -> Result<Response, ApiError>
where
    F: Future<Output = Result<ChunkWriter, Disconnected>> + Send + 'static,
{
    let permit = PERMITS
        .try_acquire()
        .map_err(|_| ApiError::from(RequestError::Overloaded))?;
    let (reader, chunks) = mpsc::channel(1);
    let writing = write(ChunkWriter {
        written: Encoder::new(gzip),
        values: 0,
        reader,
        send_timeout,
    });
    tokio::spawn(async move {
        if let Ok(chunks) = writing.await {
            // The client may already have disconnected.
            let _ = chunks.finish().await;
        }
        drop(permit);
    });
    Ok(Response::new(Body::from_stream(body(chunks))))
}

/// Whether `Accept-Encoding` lists `gzip` with a non-zero weight.
fn accepts_gzip(headers: &HeaderMap) -> bool {
    let mut codings = headers
        .get_all(ACCEPT_ENCODING)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|list| list.split(','));
    let is_wanted_gzip = |coding: &str| {
        let mut parts = coding.split(';').map(str::trim);
        let name = parts.next().unwrap_or_default();
        let is_gzip = name.eq_ignore_ascii_case("gzip") || name.eq_ignore_ascii_case("x-gzip");
        let weight = parts.find_map(|part| part.strip_prefix("q=")?.parse::<f32>().ok());
        is_gzip && weight.is_none_or(|weight| weight > 0.0)
    };
    codings.any(is_wanted_gzip)
}

impl ChunkWriter {
    /// Appends a value as JSON.
    pub(crate) async fn value<T: Serialize + Sync>(
        &mut self,
        value: &T,
    ) -> Result<(), Disconnected> {
        if let Err(error) = serde_json::to_writer(&mut self.written, value) {
            tracing::error!(%error, "failed to serialise a streamed response");
            return Err(Disconnected);
        }
        self.values += 1;
        if self.values.is_multiple_of(VALUES_PER_YIELD) {
            tokio::task::yield_now().await;
        }
        self.send_full().await
    }

    /// Sends raw bytes, bypassing the encoder.
    pub(crate) async fn bytes(&mut self, bytes: Bytes) -> Result<(), Disconnected> {
        self.send(Chunk::Data(bytes)).await
    }

    /// Appends JSON that is already serialised.
    pub(crate) async fn text(&mut self, text: &str) -> Result<(), Disconnected> {
        self.written
            .write_all(text.as_bytes())
            .map_err(|_| Disconnected)?;
        self.send_full().await
    }

    /// Appends comma-separated values.
    pub(crate) async fn list<T: Serialize + Sync + Send>(
        &mut self,
        values: impl Iterator<Item = T> + Send,
    ) -> Result<(), Disconnected> {
        let mut comma = "";
        for value in values {
            self.text(comma).await?;
            self.value(&value).await?;
            comma = ",";
        }
        Ok(())
    }

    async fn send_full(&mut self) -> Result<(), Disconnected> {
        if self.written.buffer().len() < CHUNK_BYTES {
            return Ok(());
        }
        let chunk = std::mem::take(self.written.buffer());
        self.send(Chunk::Data(chunk.into())).await
    }

    async fn send(&self, chunk: Chunk) -> Result<(), Disconnected> {
        let sent = self.reader.send_timeout(chunk, self.send_timeout).await;
        sent.map_err(|_| Disconnected)
    }

    async fn finish(mut self) -> Result<(), Disconnected> {
        let written = std::mem::replace(&mut self.written, Encoder::Plain(Vec::new()));
        let last = written.finish().map_err(|_| Disconnected)?;
        self.send(Chunk::Data(last.into())).await?;
        self.send(Chunk::End).await
    }
}

impl Encoder {
    fn new(gzip: bool) -> Self {
        if gzip {
            let encoder = GzEncoder::new(Vec::new(), Compression::fast());
            Self::Gzip(BufWriter::with_capacity(CHUNK_BYTES, encoder))
        } else {
            Self::Plain(Vec::new())
        }
    }

    /// Returns the output that is ready to be sent.
    fn buffer(&mut self) -> &mut Vec<u8> {
        match self {
            Self::Plain(buffer) => buffer,
            Self::Gzip(encoder) => encoder.get_mut().get_mut(),
        }
    }

    /// Finishes encoding and returns the remaining output.
    fn finish(self) -> io::Result<Vec<u8>> {
        match self {
            Self::Plain(buffer) => Ok(buffer),
            Self::Gzip(encoder) => encoder
                .into_inner()
                .map_err(io::IntoInnerError::into_error)?
                .finish(),
        }
    }
}

impl Write for Encoder {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Plain(buffer) => buffer.write(bytes),
            Self::Gzip(encoder) => encoder.write(bytes),
        }
    }

    /// Does nothing. No client is waiting for buffered data, and flushing would only hurt
    /// compression.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Turns the chunks into a body stream, which ends with an error if the response is incomplete.
fn body(chunks: mpsc::Receiver<Chunk>) -> impl Stream<Item = io::Result<Bytes>> {
    futures::stream::unfold(Some(chunks), |chunks| async {
        let mut chunks = chunks?;
        match chunks.recv().await {
            Some(Chunk::Data(data)) => Some((Ok(data), Some(chunks))),
            Some(Chunk::End) => None,
            None => Some((Err(io::Error::other("the response was aborted")), None)),
        }
    })
}

/// Serialises `document` and splits it at the empty array `list`, returning the JSON before and
/// after the items.
pub(crate) fn around<T: Serialize>(list: &str, document: &T) -> [String; 2] {
    // Serialising structs of strings, numbers and lists cannot fail.
    around_text(list, &serde_json::to_string(document).unwrap_or_default())
}

pub(crate) fn around_text(list: &str, json: &str) -> [String; 2] {
    let (head, tail) = json
        .split_once(&format!("\"{list}\":[]"))
        .unwrap_or((json, ""));
    [format!("{head}\"{list}\":["), format!("]{tail}")]
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;

    use super::*;

    fn accept_encoding(accepted: &str) -> HeaderMap {
        HeaderMap::from_iter([(ACCEPT_ENCODING, HeaderValue::from_str(accepted).unwrap())])
    }

    #[test]
    fn gzip_is_used_only_if_accepted() {
        for wanted in ["gzip", "deflate, GZIP;q=0.5", "br,gzip ; q=1"] {
            assert!(accepts_gzip(&accept_encoding(wanted)), "{wanted}");
        }
        for unwanted in ["", "identity", "gzip;q=0", "br, gzip; q=0.0", "*"] {
            assert!(!accepts_gzip(&accept_encoding(unwanted)), "{unwanted}");
        }
        assert!(!accepts_gzip(&HeaderMap::new()));
    }

    #[tokio::test]
    async fn incomplete_response_ends_with_an_error() {
        let broken = json(&HeaderMap::new(), async |mut chunks: ChunkWriter| {
            chunks.text("[1,").await?;
            Err(Disconnected)
        });
        assert!(broken.unwrap().into_body().collect().await.is_err());
    }

    #[tokio::test]
    async fn stalled_client_is_disconnected() {
        let send_timeout = Duration::from_millis(1);
        let endless = json_within(
            send_timeout,
            &HeaderMap::new(),
            async |mut chunks: ChunkWriter| {
                let value = "x".repeat(CHUNK_BYTES);
                loop {
                    chunks.value(&value).await?;
                }
            },
        );
        let mut body = endless.unwrap().into_body();
        while body.frame().await.unwrap().is_ok() {
            tokio::time::sleep(send_timeout * 10).await;
        }
    }
}
