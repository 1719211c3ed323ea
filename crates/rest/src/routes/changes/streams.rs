//! Limits, wakes and closes the open change streams.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dmq_api::problem::Problem;
use dmq_api::status::Code;
use dmq_runtime::handle::Handle;
use dmq_runtime::status::PublishedStatus;
use futures::Stream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{Instant, sleep, timeout_at};

use super::cursor::{Cursor, FillOutcome};
use super::encodings::Encodings;
use super::history::{CONFIRM_TIMEOUT, Position, locate};
use crate::error::ApiError;

/// How often an idle stream sends a `progress` event.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// Minimum delay between wake-ups, so that changes are delivered in batches.
const BATCH_DELAY: Duration = Duration::from_millis(10);
/// Additional delay per reader. With many readers, batches get larger and most of the CPU stays
/// available for other requests.
const BATCH_DELAY_PER_READER: Duration = Duration::from_micros(100);
/// Maximum number of readers that can work through a backlog at once. The rest wait outside the
/// runtime's run queue, so a heartbeat never queues behind all of them.
const ACTIVE_READERS_MAX: usize = 16;
/// Size of the shared JSON cache, enough for about 60,000 partitions.
const ENCODED_BYTES_MAX: usize = 16 * 1024 * 1024;

/// State shared by all of a node's change streams.
#[derive(Debug)]
pub(crate) struct Streams {
    /// Notified to wake the readers. Set to `true` when the node shuts down.
    closed: watch::Sender<bool>,
    slots: Arc<Semaphore>,
    readers_max: usize,
    encodings: Arc<Encodings>,
    run_permits: Arc<Semaphore>,
}

/// The state of one stream.
struct Reader {
    handle: Handle,
    cursor: Cursor,
    encodings: Arc<Encodings>,
    run_permits: Arc<Semaphore>,
    closed: watch::Receiver<bool>,
    progress_at: Instant,
    /// When to next check with the controller, if the position is ahead of this node.
    locate_at: Instant,
    _slot: OwnedSemaphorePermit,
}

impl Streams {
    /// Limits streams to three quarters of `connections`, leaving the rest for writes and
    /// heartbeats.
    pub(crate) fn new(connections: usize) -> Self {
        let readers_max = connections / 4 * 3;
        Self {
            closed: watch::Sender::new(false),
            slots: Arc::new(Semaphore::new(readers_max)),
            readers_max,
            encodings: Arc::new(Encodings::new(ENCODED_BYTES_MAX)),
            run_permits: Arc::new(Semaphore::new(ACTIVE_READERS_MAX)),
        }
    }

    /// Returns the number of open streams.
    pub(crate) fn readers(&self) -> usize {
        self.closed.receiver_count()
    }

    /// Returns the total number of rows encoded for all streams.
    #[cfg(test)]
    pub(crate) fn encoded_rows(&self) -> usize {
        self.encodings.encoded_rows()
    }

    /// Wakes the readers whenever entries are applied, until the node shuts down. Waking many
    /// readers is slow, so it is done here rather than in the applier.
    pub(crate) async fn follow(self: Arc<Self>, mut status: watch::Receiver<Arc<PublishedStatus>>) {
        let mut notified = status.borrow().applied;
        loop {
            // While the node is out of service, keep waking readers until they have all closed.
            let must_close =
                |status: &PublishedStatus| status.out_of_service().is_some() && self.readers() > 0;
            let moved = status
                .wait_for(|status| {
                    status.stopping || status.applied != notified || must_close(status)
                })
                .await;
            let Ok((false, applied)) = moved.map(|status| (status.stopping, status.applied)) else {
                return self.close();
            };
            notified = applied;
            self.closed.send_modify(|_| ());
            sleep(
                BATCH_DELAY
                    + BATCH_DELAY_PER_READER * u32::try_from(self.readers()).unwrap_or(u32::MAX),
            )
            .await;
        }
    }

    /// Closes all streams, letting each finish its current event.
    pub(crate) fn close(&self) {
        self.closed.send_replace(true);
    }

    /// Opens a stream and returns its body. A chunk is only produced when the connection can accept
    /// it.
    pub(super) fn open(
        &self,
        handle: Handle,
        cursor: Cursor,
    ) -> Result<impl Stream<Item = Result<Bytes, Infallible>> + use<>, ApiError> {
        let slot = Arc::clone(&self.slots).try_acquire_owned().map_err(|_| {
            let detail = format!(
                "too many open change streams (the limit is {})",
                self.readers_max
            );
            ApiError::new(Code::Overloaded, detail)
        })?;
        let reader = Reader {
            handle,
            cursor,
            encodings: Arc::clone(&self.encodings),
            run_permits: Arc::clone(&self.run_permits),
            closed: self.closed.subscribe(),
            progress_at: Instant::now(),
            locate_at: Instant::now(),
            _slot: slot,
        };
        Ok(futures::stream::unfold(Some(reader), |reader| async {
            let mut reader = reader?;
            let (chunk, has_more) = reader.next_chunk().await;
            Some((Ok(chunk.into()), has_more.then_some(reader)))
        }))
    }
}

impl Reader {
    /// Waits for the next chunk. Also returns whether the stream continues after it.
    async fn next_chunk(&mut self) -> (Vec<u8>, bool) {
        let mut chunk = Vec::new();
        loop {
            let outcome = self.fill(&mut chunk).await;
            if !chunk.is_empty() {
                return (chunk, outcome != FillOutcome::Ended);
            }
            let wake_at = match outcome {
                FillOutcome::Full | FillOutcome::Ended => continue,
                FillOutcome::CaughtUp => self.progress_at,
                FillOutcome::Ahead if Instant::now() < self.locate_at => self.locate_at,
                FillOutcome::Ahead => {
                    let index = self.cursor.position();
                    let position = locate(&self.handle, index, Some(CONFIRM_TIMEOUT)).await;
                    if let Position::BeyondLog(problem) = position {
                        self.cursor.end(problem, &mut chunk);
                        return (chunk, false);
                    }
                    self.locate_at = Instant::now() + PROGRESS_INTERVAL;
                    continue;
                }
            };
            if matches!(timeout_at(wake_at, self.closed.changed()).await, Ok(Err(_))) {
                return (chunk, false);
            }
        }
    }

    /// Appends any pending events. The permit is released before the chunk is sent, so a stalled
    /// client never holds one.
    async fn fill(&mut self, chunk: &mut Vec<u8>) -> FillOutcome {
        // The semaphore is never closed.
        let _permit = self.run_permits.acquire().await;
        if *self.closed.borrow_and_update() && self.cursor.is_between_events() {
            let problem = Problem::new(
                Code::Stopping,
                "this node is shutting down; resume the stream on another node",
            );
            self.cursor.end(problem, chunk);
            return FillOutcome::Ended;
        }
        if let Some(reason) = self.handle.status().out_of_service()
            && self.cursor.is_between_events()
        {
            self.cursor.end(Problem::new(Code::NotReady, reason), chunk);
            return FillOutcome::Ended;
        }
        let controller = self.handle.status().leader_node().map(|leader| leader.0);
        let outcome = self
            .cursor
            .fill(self.handle.changes(), &self.encodings, controller, chunk);
        if outcome == FillOutcome::CaughtUp && Instant::now() >= self.progress_at {
            self.cursor.progress(controller, chunk);
            self.progress_at = Instant::now() + PROGRESS_INTERVAL;
        }
        if outcome == FillOutcome::Full {
            tokio::task::yield_now().await;
        }
        outcome
    }
}
