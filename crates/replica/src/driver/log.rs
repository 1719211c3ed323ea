//! The driver's view of the log: the durable index, recent entries, and messages waiting for a
//! write.

use std::ops::RangeInclusive;

use dmq_raft::{IoSeq, LogIndex, MemberId, MessageBody, Outgoing, Persist};

use super::cache::EntryCache;
use super::disk::LogDisk;
use super::send_queue::SendQueue;
use crate::{CommittedEntries, PeerMessage};

/// The in-memory state of the local log. The log writer owns the files.
#[derive(Debug)]
pub(super) struct LocalLog {
    /// All writes up to this one are durable.
    persisted: IoSeq,
    /// The durable index last reported to the projector.
    durable: LogIndex,
    cache: EntryCache,
    queue: SendQueue,
    pub(super) disk: LogDisk,
}

impl LocalLog {
    pub(super) fn new(durable: LogIndex, cache_bytes: usize) -> Self {
        Self {
            persisted: IoSeq(0),
            durable,
            cache: EntryCache::new(cache_bytes),
            queue: SendQueue::default(),
            disk: LogDisk::default(),
        }
    }

    /// Records a write submitted to the log writer.
    pub(super) fn write(&mut self, persist: &Persist, now: u64) {
        if persist.start.is_some() {
            self.cache.clear();
        }
        if let Some(from) = persist.truncate_from {
            self.cache.truncate_from(from);
        }
        self.cache.append(&persist.entries);
        self.disk.begin(persist.io, now);
    }

    /// Marks all writes up to `io` as durable and returns the messages that were waiting for them.
    pub(super) fn persisted(
        &mut self,
        io: IoSeq,
        now: u64,
    ) -> impl Iterator<Item = (MemberId, PeerMessage)> + use<> {
        self.persisted = self.persisted.max(io);
        self.disk.done(io, now);
        self.queue.release(self.persisted)
    }

    pub(super) fn last_persisted(&self) -> IoSeq {
        self.persisted
    }

    /// Updates the durable index and evicts from the cache. Returns whether the index changed.
    pub(super) fn record_durable(&mut self, durable: LogIndex) -> bool {
        self.cache.evict(durable);
        let is_news = durable != self.durable;
        if is_news {
            self.durable = durable;
        }
        is_news
    }

    pub(super) fn durable(&self) -> LogIndex {
        self.durable
    }

    /// Prepares a message for sending, filling in its entries if they are cached. Returns `None` if
    /// it has to wait for a write.
    pub(super) fn send(&mut self, outgoing: Outgoing) -> Option<(MemberId, PeerMessage)> {
        let Outgoing {
            mut message,
            fill,
            after,
        } = outgoing;
        let to = message.to;
        let message = match (fill, &mut message.body) {
            (Some(range), MessageBody::Append { entries, .. }) => {
                if let Some(cached) = self.cache.get(&range) {
                    *entries = cached;
                    PeerMessage::Raft(message)
                } else {
                    PeerMessage::Fill { message, range }
                }
            }
            _ => PeerMessage::Raft(message),
        };
        match after {
            Some(io) if io > self.persisted => {
                self.queue.hold(io, (to, message));
                None
            }
            _ => Some((to, message)),
        }
    }

    /// Builds a message for the applier with the cached part of `range`.
    pub(super) fn committed(&self, range: RangeInclusive<LogIndex>) -> CommittedEntries {
        let entries = self.cache.tail_of(&range);
        CommittedEntries { range, entries }
    }
}
