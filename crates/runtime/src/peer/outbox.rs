//! Queues the driver's outgoing messages for one peer. Pushing never blocks: a full lane drops its
//! oldest message, and Raft retransmits as it would after packet loss.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use dmq_raft::MessageBody;
use dmq_replica::PeerMessage;
use futures::task::AtomicWaker;

/// Capacity of the control lane. One driver turn produces only a few heartbeats, votes and reads,
/// so a backlog this large means that the peer is unresponsive.
const CONTROL_MESSAGES_MAX: usize = 256;
/// Capacity of the append lane. The Raft core has at most 256 appends in flight, and replies to at
/// most as many from the peer.
const APPEND_MESSAGES_MAX: usize = 1024;
/// Control messages kept while the peer is disconnected, enough for the latest election round.
const CONTROL_MESSAGES_OFFLINE: usize = 8;

/// The stream that a message is sent on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// Votes, heartbeats, reads and reports, which must not wait behind log entries.
    Control,
    /// Appends and their acknowledgements.
    Append,
}

/// Outgoing messages for one peer.
#[derive(Debug, Default)]
pub struct Outbox {
    control: LaneQueue,
    append: LaneQueue,
}

#[derive(Debug, Default)]
struct LaneQueue {
    state: Mutex<LaneState>,
    waker: AtomicWaker,
}

#[derive(Debug, Default)]
struct LaneState {
    messages: VecDeque<PeerMessage>,
    /// Sequence number of the connection that drains the lane, or `None` while disconnected.
    session: Option<u64>,
}

impl Outbox {
    /// Queues a message. Returns `false` if the peer is connected but an older message had to be
    /// dropped.
    pub fn push(&self, message: PeerMessage) -> bool {
        match lane_of(&message) {
            Lane::Control => {
                self.control
                    .push(message, CONTROL_MESSAGES_MAX, CONTROL_MESSAGES_OFFLINE)
            }
            Lane::Append => self.append.push(message, APPEND_MESSAGES_MAX, 0),
        }
    }

    /// Starts a session, which drains both lanes from now on.
    pub fn open(&self, session: u64) {
        self.control.set_session(Some(session));
        self.append.set_session(Some(session));
    }

    /// Ends the session and discards the append lane.
    pub fn close(&self) {
        self.control.set_session(None);
        self.append.set_session(None);
        self.append.lock().messages.clear();
    }

    /// Waits for messages on a lane and takes them all. Returns `None` once `session` has ended.
    pub async fn take(&self, lane: Lane, session: u64) -> Option<VecDeque<PeerMessage>> {
        let queue = match lane {
            Lane::Control => &self.control,
            Lane::Append => &self.append,
        };
        std::future::poll_fn(|context| queue.poll_take(session, context)).await
    }
}

impl LaneQueue {
    /// Locks the lane. Poisoning is ignored, because a panic cannot leave it partially updated.
    fn lock(&self) -> MutexGuard<'_, LaneState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn push(&self, message: PeerMessage, online: usize, offline: usize) -> bool {
        let mut state = self.lock();
        let connected = state.session.is_some();
        let bound = if connected { online } else { offline };
        state.messages.push_back(message);
        let lost = state.messages.len().saturating_sub(bound);
        state.messages.drain(..lost);
        drop(state);
        self.waker.wake();
        lost == 0 || !connected
    }

    fn set_session(&self, session: Option<u64>) {
        self.lock().session = session;
        self.waker.wake();
    }

    fn poll_take(
        &self,
        session: u64,
        context: &mut Context<'_>,
    ) -> Poll<Option<VecDeque<PeerMessage>>> {
        let mut state = self.lock();
        if state.session != Some(session) {
            Poll::Ready(None)
        } else if state.messages.is_empty() {
            // The lane has a single waker, so only the current session may register it, while
            // holding the lock.
            self.waker.register(context.waker());
            Poll::Pending
        } else {
            Poll::Ready(Some(std::mem::take(&mut state.messages)))
        }
    }
}

fn lane_of(message: &PeerMessage) -> Lane {
    match message {
        PeerMessage::Report(_) => Lane::Control,
        PeerMessage::Fill { .. } => Lane::Append,
        PeerMessage::Raft(message) => match message.body {
            MessageBody::Append { .. }
            | MessageBody::AppendReply { .. }
            | MessageBody::InstallSnapshot { .. }
            | MessageBody::InstallSnapshotReply { .. } => Lane::Append,
            MessageBody::PreVote { .. }
            | MessageBody::PreVoteReply { .. }
            | MessageBody::Vote { .. }
            | MessageBody::VoteReply { .. }
            | MessageBody::Heartbeat { .. }
            | MessageBody::HeartbeatReply { .. }
            | MessageBody::TimeoutNow
            | MessageBody::ReadIndex { .. }
            | MessageBody::ReadIndexReply { .. }
            | MessageBody::Stopping => Lane::Control,
        },
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::task::{Wake, Waker};

    use dmq_raft::{DirectoryId, LogIndex, MemberId, Message, NodeId, Term};

    use super::*;

    fn message(body: MessageBody) -> PeerMessage {
        let member = |node| MemberId {
            node: NodeId(node),
            directory: DirectoryId::from_u128(1),
        };
        PeerMessage::Raft(Message {
            from: member(1),
            to: member(2),
            term: Term(1),
            body,
        })
    }

    fn heartbeat(round: u64) -> PeerMessage {
        message(MessageBody::Heartbeat {
            round,
            commit: LogIndex(0),
        })
    }

    fn append(seq: u64) -> PeerMessage {
        let prev = dmq_raft::EntryId::ZERO;
        message(MessageBody::Append {
            seq,
            prev,
            last: prev,
            entries: Vec::new(),
            commit: LogIndex(0),
        })
    }

    fn rounds(messages: &VecDeque<PeerMessage>) -> Vec<u64> {
        let round = |message: &PeerMessage| match message {
            PeerMessage::Raft(Message {
                body: MessageBody::Heartbeat { round, .. },
                ..
            }) => *round,
            other => panic!("{other:?}"),
        };
        messages.iter().map(round).collect()
    }

    #[tokio::test]
    async fn control_and_append_queues_are_drained_separately_and_in_order() {
        let outbox = Outbox::default();
        outbox.open(1);
        assert!(outbox.push(heartbeat(1)) && outbox.push(append(1)) && outbox.push(heartbeat(2)));
        let control = outbox.take(Lane::Control, 1).await.unwrap();
        assert_eq!(rounds(&control), [1, 2]);
        assert_eq!(outbox.take(Lane::Append, 1).await.unwrap().len(), 1);
    }

    #[test]
    fn full_queue_drops_the_oldest_message_and_reports_the_loss() {
        let outbox = Outbox::default();
        outbox.open(1);
        let results: Vec<bool> = (0..=CONTROL_MESSAGES_MAX as u64)
            .map(|round| outbox.push(heartbeat(round)))
            .collect();
        assert_eq!(results.iter().filter(|queued| !**queued).count(), 1);
        let state = outbox.control.lock();
        assert_eq!(rounds(&state.messages)[0], 1);
        assert_eq!(state.messages.len(), CONTROL_MESSAGES_MAX);
    }

    #[test]
    fn outbox_keeps_only_a_few_control_messages_while_disconnected() {
        let outbox = Outbox::default();
        for number in 0..20 {
            assert!(
                outbox.push(heartbeat(number)),
                "drops while disconnected must not be reported"
            );
            assert!(outbox.push(append(number)));
        }
        assert_eq!(
            outbox.control.lock().messages.len(),
            CONTROL_MESSAGES_OFFLINE
        );
        assert!(outbox.append.lock().messages.is_empty());
    }

    #[tokio::test]
    async fn closed_connection_receives_no_messages() {
        let outbox = Outbox::default();
        outbox.open(1);
        outbox.push(append(1));
        outbox.close();
        assert!(outbox.take(Lane::Append, 1).await.is_none());
        outbox.open(2);
        outbox.push(append(2));
        assert!(
            outbox.take(Lane::Append, 1).await.is_none(),
            "a stale session must not receive messages"
        );
        assert_eq!(outbox.take(Lane::Append, 2).await.unwrap().len(), 1);
    }

    /// hyper may poll the request body of a closed connection after the next one has been opened.
    #[test]
    fn polling_an_old_connection_does_not_stop_the_new_one_from_waking() {
        struct Woken(AtomicBool);
        impl Wake for Woken {
            fn wake(self: Arc<Self>) {
                self.0.store(true, Ordering::Relaxed);
            }
        }
        let outbox = Outbox::default();
        outbox.open(2);
        let woken = Arc::new(Woken(AtomicBool::new(false)));
        let waker = Waker::from(Arc::clone(&woken));
        let live = outbox.append.poll_take(2, &mut Context::from_waker(&waker));
        assert!(live.is_pending());
        let stale = outbox
            .append
            .poll_take(1, &mut Context::from_waker(Waker::noop()));
        assert!(matches!(stale, Poll::Ready(None)));
        outbox.push(append(1));
        assert!(woken.0.load(Ordering::Relaxed));
    }
}
