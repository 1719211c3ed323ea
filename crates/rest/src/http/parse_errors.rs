//! Adds problem documents to HTTP parse errors, which never reach a handler. Hyper responds to an
//! unparsable request with an empty body and offers no way to customise that, so this stream
//! wrapper recognises the response and replaces it. It also closes connections whose client has
//! stopped reading.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use dmq_api::problem::{self, Problem};
use dmq_api::status::Code;
use dmq_runtime::net::connection_limit::Activity;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

/// A stream wrapper that replaces hyper's empty error responses and enforces a write timeout.
pub(super) struct ProblemStream<S> {
    inner: S,
    /// The unwritten remainder of the replacement response.
    document: Option<Bytes>,
    /// How long a write may block on the client.
    write_timeout: Duration,
    /// The timer for the currently blocked write, if any.
    stalled: Option<Pin<Box<Sleep>>>,
    /// Updated on every successful write.
    activity: Arc<Activity>,
}

impl<S: Unpin> ProblemStream<S> {
    pub(super) fn new(inner: S, write_timeout: Duration, activity: Arc<Activity>) -> Self {
        Self {
            inner,
            document: None,
            write_timeout,
            stalled: None,
            activity,
        }
    }

    /// Polls `write`, and fails if it has been blocked for longer than the write timeout.
    fn poll_with_timeout<T>(
        &mut self,
        cx: &mut Context<'_>,
        write: impl FnOnce(Pin<&mut S>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let written = write(Pin::new(&mut self.inner), cx);
        if written.is_ready() {
            self.stalled = None;
            return written;
        }
        let end = self
            .stalled
            .get_or_insert_with(|| Box::pin(sleep(self.write_timeout)));
        ready!(end.as_mut().poll(cx));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

/// Returns a replacement if `written` is one of hyper's own error responses.
///
/// Handlers never send an error with an empty body. `tests/connections.rs` triggers each of these
/// responses.
fn replacement(written: &[u8]) -> Option<Vec<u8>> {
    let (code, detail) = match written.get(..12)? {
        b"HTTP/1.1 400" => (
            Code::MalformedRequest,
            "the request line or a header is not valid HTTP/1.1",
        ),
        b"HTTP/1.1 414" => (Code::UriTooLong, "the URI is too long"),
        b"HTTP/1.1 431" => (
            Code::HeadersTooLarge,
            "the request headers are too large or too numerous",
        ),
        _ => return None,
    };
    let head = std::str::from_utf8(written).ok()?;
    let ends_there = head.ends_with("\r\n\r\n") && head.matches("\r\n\r\n").count() == 1;
    (ends_there && head.contains("\r\ncontent-length: 0\r\n")).then(|| document(code, detail))
}

/// Builds a raw HTTP response with a problem document and `Connection: close`.
pub(super) fn document(code: Code, detail: &str) -> Vec<u8> {
    let row = code.row();
    let problem = serde_json::to_string(&Problem::new(code, detail)).unwrap_or_default();
    let body = problem + "\n";
    format!(
        "HTTP/1.1 {} {}\r\ncontent-type: {}\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}",
        row.status.as_u16(),
        row.status.canonical_reason().unwrap_or("Error"),
        problem::CONTENT_TYPE,
        body.len(),
    )
    .into_bytes()
}

impl<S: AsyncRead + Unpin> AsyncRead for ProblemStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ProblemStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        written: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.document.is_none() {
            match replacement(written) {
                None => {
                    let count = ready!(
                        self.poll_with_timeout(cx, |inner, cx| inner.poll_write(cx, written))
                    )?;
                    self.activity.record();
                    return Poll::Ready(Ok(count));
                }
                Some(document) => self.document = Some(document.into()),
            }
        }
        while let Some(rest) = self.document.clone() {
            let count =
                ready!(self.poll_with_timeout(cx, |inner, cx| inner.poll_write(cx, &rest)))?;
            self.document = Some(rest.slice(count..)).filter(|rest| !rest.is_empty());
        }
        Poll::Ready(Ok(written.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_with_timeout(cx, AsyncWrite::poll_flush)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_with_timeout(cx, AsyncWrite::poll_shutdown)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    /// An error response as hyper writes it.
    const BARE: &[u8] = b"HTTP/1.1 431 Request Header Fields Too Large\r\nconnection: close\r\n\
        content-length: 0\r\ndate: Mon, 23 Nov 2026 04:00:00 GMT\r\n\r\n";

    fn activity() -> Arc<Activity> {
        Arc::new(Activity::new(tokio::time::Instant::now(), Arc::default()))
    }

    #[tokio::test]
    async fn bodyless_error_becomes_a_problem_document_despite_partial_writes() {
        let (ours, mut theirs) = tokio::io::duplex(16);
        let writer = tokio::spawn(async move {
            let mut wire = ProblemStream::new(ours, Duration::from_mins(1), activity());
            wire.write_all(BARE).await.unwrap();
            wire.shutdown().await.unwrap();
        });
        let mut text = String::new();
        theirs.read_to_string(&mut text).await.unwrap();
        writer.await.unwrap();

        let (head, body) = text.split_once("\r\n\r\n").unwrap();
        assert!(
            head.starts_with("HTTP/1.1 431 Request Header Fields Too Large\r\n"),
            "{head}"
        );
        assert!(
            head.contains("content-type: application/problem+json"),
            "{head}"
        );
        assert!(
            head.contains(&format!("content-length: {}\r\n", body.len())),
            "{head}"
        );
        let problem: Problem = serde_json::from_str(body).unwrap();
        assert_eq!(problem.code, "HEADERS_TOO_LARGE");
    }

    #[tokio::test]
    async fn write_times_out_if_the_client_stops_reading() {
        for response in [&[0; 64], BARE] {
            let (ours, _theirs) = tokio::io::duplex(16);
            let mut wire = ProblemStream::new(ours, Duration::from_millis(10), activity());
            let error = wire.write_all(response).await.unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        }
    }

    #[test]
    fn handler_responses_pass_through_unchanged() {
        for passing in [
            &b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n"[..],
            b"HTTP/1.1 400 Bad Request\r\ncontent-length: 2\r\n\r\n{}",
            b"HTTP/1.1 400 Bad Request\r\ncontent-length: 30\r\n\r\nx\r\ncontent-length: 0\r\n\r\n",
            b"",
        ] {
            assert_eq!(
                replacement(passing),
                None,
                "{}",
                String::from_utf8_lossy(passing)
            );
        }
    }
}
