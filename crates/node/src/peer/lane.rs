//! What waits for a peer on one lane, in the batches in which it travels.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::sync::Arc;

use dmq_api::peer as proto;
use dmq_raft::{Entry, LogIndex, MemberId, Message, MessageBody};
use dmq_replica::{DriverInput, PeerMessage};
use futures::{Stream, StreamExt, stream};

use super::convert::message_to_proto;
use super::outbox::{Lane, Outbox};
use super::report::report_to_proto;
use crate::runtime::queue::Sender;

/// A batch is closed when its entries have reached this many bytes.
const BATCH_BYTES: usize = 1 << 20;

/// Completes an append from the log whose entries the driver's cache did not hold; `None` when they are
/// gone, or are not those that the core meant: it has cut its log since.
pub type Filler = Arc<dyn Fn(Message, &RangeInclusive<LogIndex>) -> Option<Message> + Send + Sync>;

/// The batches of one lane for as long as a session lasts.
pub(super) struct LaneBatches {
    /// Where the messages wait.
    pub(super) outbox: Arc<Outbox>,
    /// Reads entries from the log.
    pub(super) filler: Filler,
    /// Hears of entries that are gone.
    pub(super) driver: Sender<DriverInput>,
    /// The peer at the other end.
    pub(super) member: MemberId,
    /// The lane.
    pub(super) lane: Lane,
    /// Number of the connection.
    pub(super) session: u64,
    /// Messages that were taken from the lane and are in no batch yet.
    pub(super) waiting: VecDeque<PeerMessage>,
}

impl LaneBatches {
    /// The batches behind `first`, as gRPC takes them.
    pub(super) fn after(self, first: proto::PeerFrame) -> impl Stream<Item = proto::PeerFrame> {
        let rest = stream::unfold(self, |mut batches| async {
            let batch = batches.next().await?;
            Some((batch, batches))
        });
        stream::iter([first]).chain(rest)
    }

    /// The next batch: what waits on the lane, up to [`BATCH_BYTES`].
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

    /// Adds a message; returns the bytes of its entries. What is for another directory of the node goes
    /// nowhere: that disk does not exist any more.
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

    /// Reads the entries on a thread that may block.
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
