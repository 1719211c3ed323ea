//! Records recent quorum state changes seen by this node, and streams them to subscribers.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::{Arc, Mutex, PoisonError};

use axum::response::sse::Event;
use dmq_api::rest::controller::NodeState;
use dmq_api::rest::quorum::{EventHistory, QuorumEvent, RecordedEvent};
use dmq_replica::Status;
use dmq_runtime::status::PublishedStatus;
use futures::Stream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

use super::convert;

/// Number of events retained. At about 100 bytes each, they take 25 KiB.
const HISTORY_MAX: usize = 256;
/// Maximum number of concurrent streams. Each can hold a connection indefinitely, possibly without
/// authentication.
pub(super) const SUBSCRIBERS_MAX: usize = 256;

type Subscriber = (watch::Receiver<Option<RecordedEvent>>, OwnedSemaphorePermit);

/// Recent quorum events, and a channel that notifies streams of new ones.
#[derive(Debug)]
pub(crate) struct EventLog {
    inner: Mutex<Inner>,
    latest: watch::Sender<Option<RecordedEvent>>,
    subscribers: Arc<Semaphore>,
}

/// Both fields share one lock so that no event can be recorded after the log is closed.
#[derive(Debug, Default)]
struct Inner {
    events: VecDeque<RecordedEvent>,
    closed: bool,
}

impl EventLog {
    /// Creates a log whose first event reflects `status`.
    pub(crate) fn new(status: &Status) -> Self {
        let log = Self {
            inner: Mutex::default(),
            latest: watch::Sender::new(None),
            subscribers: Arc::new(Semaphore::new(SUBSCRIBERS_MAX)),
        };
        log.record(event_of(status), convert::now_ms());
        log
    }

    /// Records every status change until the sender is dropped.
    pub(crate) async fn follow(self: Arc<Self>, mut status: watch::Receiver<Arc<PublishedStatus>>) {
        loop {
            let event = event_of(&status.borrow_and_update());
            self.record(event, convert::now_ms());
            if status.changed().await.is_err() {
                break;
            }
        }
    }

    /// Closes all streams, for a graceful shutdown.
    pub(crate) fn close(&self) {
        let mut inner = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
        inner.closed = true;
        self.latest.send_replace(None);
    }

    /// Records an event unless it equals the previous one. Does nothing once the log is closed,
    /// because a slow stream could otherwise miss the close and keep running.
    fn record(&self, event: QuorumEvent, timestamp: i64) {
        let mut inner = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
        let last = inner.events.back();
        if inner.closed || last.is_some_and(|last| last.event == event) {
            return;
        }
        let sequence = last.map_or(0, |last| last.sequence) + 1;
        let recorded = RecordedEvent {
            sequence,
            timestamp,
            event,
        };
        if inner.events.len() == HISTORY_MAX {
            inner.events.pop_front();
        }
        inner.events.push_back(recorded.clone());
        self.latest.send_replace(Some(recorded));
    }

    /// Subscribes to the latest event.
    #[cfg(test)]
    pub(crate) fn subscribe(&self) -> watch::Receiver<Option<RecordedEvent>> {
        self.latest.subscribe()
    }

    pub(super) fn history(&self) -> EventHistory {
        let inner = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
        EventHistory {
            events: inner.events.iter().cloned().collect(),
        }
    }

    /// Streams the current event and all later ones, or returns `None` if too many streams are
    /// open. A slow reader may skip events but always gets the latest. With `of_controller`, the
    /// stream ends when this node loses leadership.
    pub(super) fn stream(
        &self,
        of_controller: bool,
    ) -> Option<impl Stream<Item = Result<Event, Infallible>> + use<>> {
        let slot = Arc::clone(&self.subscribers).try_acquire_owned().ok()?;
        let mut latest = self.latest.subscribe();
        latest.mark_changed();
        let follow = move |subscriber: Option<Subscriber>| async move {
            let (mut latest, slot) = subscriber?;
            latest.changed().await.ok()?;
            let recorded = latest.borrow_and_update().clone()?;
            let has_more = !of_controller || recorded.event.state == NodeState::Leader;
            Some((Ok(to_sse(&recorded)), has_more.then_some((latest, slot))))
        };
        Some(futures::stream::unfold(Some((latest, slot)), follow))
    }
}

fn event_of(status: &Status) -> QuorumEvent {
    QuorumEvent {
        state: convert::state(status.role),
        term: status.term.0,
        leader_id: status.leader_node().map(|leader| leader.0),
        membership_index: status.configuration.0.0,
        incarnation: status.identity.incarnation.to_string(),
        stopping: status.stopping,
    }
}

fn to_sse(recorded: &RecordedEvent) -> Event {
    // Serialising numbers, strings and booleans cannot fail.
    let data = serde_json::to_string(recorded).unwrap_or_default();
    Event::default()
        .id(recorded.sequence.to_string())
        .event("quorum")
        .data(data)
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt, StreamExt};

    use super::*;

    fn event(term: u64) -> QuorumEvent {
        QuorumEvent {
            state: NodeState::Leader,
            term,
            leader_id: Some(1),
            membership_index: 1,
            incarnation: "1".to_owned(),
            stopping: false,
        }
    }

    #[test]
    fn closed_log_ignores_new_events() {
        let log = EventLog {
            inner: Mutex::default(),
            latest: watch::Sender::new(None),
            subscribers: Arc::new(Semaphore::new(1)),
        };
        log.record(event(1), 1);
        let mut slow = Box::pin(log.stream(false).unwrap());
        assert!(
            log.stream(false).is_none(),
            "the only stream slot should be in use"
        );
        assert!(matches!(slow.next().now_or_never(), Some(Some(Ok(_)))));
        log.close();
        log.record(event(2), 2);
        assert!(matches!(slow.next().now_or_never(), Some(None)));
        assert_eq!(log.history().events.len(), 1);
        drop(slow);
        assert!(
            log.stream(false).is_some(),
            "dropping a stream should free its slot"
        );
    }
}
