//! Groups the messages queued on one outbox lane into batches for sending.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::sync::Arc;

use dmq_raft::{Entry, LogIndex, MemberId, Message, MessageBody};
use dmq_replica::{DriverInput, PeerMessage};
use futures::{Stream, StreamExt, stream};

use super::convert::message_to_proto;
use super::outbox::{Lane, Outbox};
use super::proto;
use super::report::report_to_proto;
use crate::queue::Sender;

/// A batch is complete once its entries reach this size.
const BATCH_BYTES: usize = 1 << 20;

/// Fills in an append with entries read from the log when they were not in the driver's cache.
/// Returns `None` if the entries have since been compacted or truncated.
pub type Filler = Arc<dyn Fn(Message, &RangeInclusive<LogIndex>) -> Option<Message> + Send + Sync>;

/// Produces the batches of one lane until the session ends.
pub(super) struct LaneBatches {
    pub(super) outbox: Arc<Outbox>,
    pub(super) filler: Filler,
    /// Notified when the entries for an append are no longer in the log.
    pub(super) driver: Sender<DriverInput>,
    /// The recipient.
    pub(super) member: MemberId,
    pub(super) lane: Lane,
    /// Sequence number of the connection.
    pub(super) session: u64,
    /// Messages taken from the lane but not yet added to a batch.
    pub(super) waiting: VecDeque<PeerMessage>,
}

impl LaneBatches {
    /// Returns a gRPC request stream that yields `first`, then the lane's batches.
    pub(super) fn after(self, first: proto::PeerFrame) -> impl Stream<Item = proto::PeerFrame> {
        let rest = stream::unfold(self, |mut batches| async {
            let batch = batches.next().await?;
            Some((batch, batches))
        });
        stream::iter([first]).chain(rest)
    }

    /// Waits for messages and returns the next batch, of up to about [`BATCH_BYTES`].
    async fn next(&mut self) -> Option<proto::PeerFrame> {
        let mut batch = proto::PeerFrame::default();
        while batch.messages.is_empty() && batch.rows.is_empty() {
            if self.waiting.is_empty() {
                self.waiting = self.outbox.take(self.lane, self.session).await?;
            }
            let mut bytes = 0;
            while bytes < BATCH_BYTES {
                let Some(message) = self.waiting.pop_front() else {
                    break;
                };
                bytes += self.add(&mut batch, message).await;
            }
        }
        Some(batch)
    }

    /// Adds a message to the batch and returns the size of its entries. Messages for another
    /// directory of the same node are dropped, because that disk no longer exists.
    async fn add(&self, batch: &mut proto::PeerFrame, message: PeerMessage) -> usize {
        match message {
            PeerMessage::Report(report) => batch.rows = report_to_proto(report),
            PeerMessage::Raft(message) if message.to == self.member => {
                let bytes = entry_bytes(&message);
                batch.messages.push(message_to_proto(message));
                return bytes;
            }
            PeerMessage::Fill { message, range } if message.to == self.member => {
                if let Some(message) = self.fill(message, range).await {
                    let bytes = entry_bytes(&message);
                    batch.messages.push(message_to_proto(message));
                    return bytes;
                }
                self.driver
                    .push_always(DriverInput::Unreachable(self.member));
            }
            PeerMessage::Raft(_) | PeerMessage::Fill { .. } => {}
        }
        0
    }

    /// Reads the entries on a blocking thread.
    async fn fill(&self, message: Message, range: RangeInclusive<LogIndex>) -> Option<Message> {
        let filler = Arc::clone(&self.filler);
        tokio::task::spawn_blocking(move || filler(message, &range))
            .await
            .ok()?
    }
}

fn entry_bytes(message: &Message) -> usize {
    match &message.body {
        MessageBody::Append { entries, .. } => entries.iter().map(Entry::size_bytes).sum(),
        _ => 0,
    }
}
