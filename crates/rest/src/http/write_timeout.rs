//! Closes connections whose client has stopped reading, for which hyper has no timeout.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use dmq_runtime::net::connection_limit::Activity;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

/// A stream whose writes fail once they have been blocked for too long.
pub(super) struct WriteTimeout<S> {
    inner: S,
    timeout: Duration,
    /// The timer for the currently blocked write, if any.
    stalled: Option<Pin<Box<Sleep>>>,
    /// Updated on every successful write.
    activity: Arc<Activity>,
}

impl<S: Unpin> WriteTimeout<S> {
    pub(super) fn new(inner: S, timeout: Duration, activity: Arc<Activity>) -> Self {
        Self {
            inner,
            timeout,
            stalled: None,
            activity,
        }
    }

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
            .get_or_insert_with(|| Box::pin(sleep(self.timeout)));
        ready!(end.as_mut().poll(cx));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for WriteTimeout<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for WriteTimeout<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let count = ready!(self.poll_with_timeout(cx, |inner, cx| inner.poll_write(cx, bytes)))?;
        self.activity.record();
        Poll::Ready(Ok(count))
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
    use tokio::io::AsyncWriteExt;

    use super::*;

    #[tokio::test]
    async fn write_times_out_if_the_client_stops_reading() {
        let (ours, _theirs) = tokio::io::duplex(16);
        let activity = Activity::new(tokio::time::Instant::now(), Arc::default());
        let mut wire = WriteTimeout::new(ours, Duration::from_millis(10), Arc::new(activity));
        let error = wire.write_all(&[0; 64]).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }
}
