//! Tests which connection is evicted, and what a closed one leaves behind.

use std::task::{Wake, Waker};

use futures::FutureExt;
use futures::task::noop_waker_ref;

use super::*;

fn full(limit: usize, grace: Duration) -> (Slots, Vec<Slot>) {
    let mut slots = Slots::new(limit);
    slots.grace = grace;
    let open = (0..limit).map(|_| slots.try_acquire().unwrap()).collect();
    (slots, open)
}

fn is_evicted(slot: &Slot) -> bool {
    slot.poll_evicted(&Context::from_waker(noop_waker_ref()))
        .is_ready()
}

/// Sets a connection's last activity to `minutes` after `start`.
fn active_at(slot: &Slot, start: Instant, minutes: u64) {
    *slot.activity.last() = Some(start + Duration::from_mins(minutes));
}

#[test]
fn least_recently_active_connection_is_evicted_first() {
    let (mut slots, open) = full(4, Duration::ZERO);
    let start = Instant::now();
    active_at(&open[0], start, 2);
    active_at(&open[1], start, 1);
    open[2].activity.exempt();
    for expected in [3, 1, 0] {
        let (_, candidate) = slots.least_active().unwrap();
        assert!(Arc::ptr_eq(&candidate, &open[expected].activity));
        candidate.evict();
    }
    assert!(slots.least_active().is_none());
}

#[tokio::test]
async fn new_connection_gets_the_slot_of_the_evicted_one() {
    let (mut slots, mut open) = full(2, Duration::from_millis(1));
    open[0].activity.exempt();
    let idle = open.remove(1);
    let closes = async move {
        std::future::poll_fn(|context| idle.poll_evicted(context)).await;
        drop(idle);
    };
    let ((), slot) = tokio::join!(closes, async {
        // The evicted connection may close only after `acquire` has run out of candidates.
        loop {
            match slots.acquire().await {
                Some(slot) => break slot,
                None => tokio::task::yield_now().await,
            }
        }
    });
    assert!(!is_evicted(&open[0]) && !is_evicted(&slot));
    assert!(slots.try_acquire().is_none());
}

#[tokio::test]
async fn active_and_exempt_connections_are_not_evicted() {
    let (mut slots, open) = full(2, Duration::from_hours(1));
    assert!(slots.acquire().now_or_never().is_none());
    for slot in &open {
        slot.activity.exempt();
        slot.activity.record();
    }
    assert!(slots.acquire().await.is_none());
    assert!(!open.iter().any(is_evicted));
}

#[test]
fn only_some_connections_with_active_requests_are_safe_from_eviction() {
    let (mut slots, open) = full(8, Duration::ZERO);
    let admit = |slot: &Slot| {
        let request = InFlight::new(Arc::clone(slot.activity()));
        // The controller port admits a request twice.
        slot.activity.protect();
        slot.activity.protect();
        request
    };
    let mut requests: Vec<InFlight> = open.iter().map(admit).collect();
    let (_, candidate) = slots.least_active().unwrap();
    assert!(Arc::ptr_eq(&candidate, &open[7].activity));

    drop(requests.remove(3));
    open[7].activity.protect();
    let (_, candidate) = slots.least_active().unwrap();
    assert!(Arc::ptr_eq(&candidate, &open[3].activity));
}

#[tokio::test]
async fn busy_connection_delays_a_new_one_by_at_most_one_grace_period() {
    let (mut slots, open) = full(1, Duration::from_millis(1));
    active_at(&open[0], Instant::now(), 60);
    let acquired = tokio::time::timeout(Duration::from_secs(30), slots.acquire()).await;
    assert!(acquired.is_ok() && is_evicted(&open[0]));
}

#[test]
fn closed_connections_do_not_accumulate() {
    let mut slots = Slots::new(16_384);
    let open: Vec<Slot> = (0..4).map(|_| slots.try_acquire().unwrap()).collect();
    for _ in 0..100 {
        drop(slots.try_acquire().unwrap());
        assert!(slots.queue.len() <= 2 * (open.len() + 1));
    }
}

#[test]
fn closed_connection_does_not_keep_its_task_alive() {
    struct Task;
    #[expect(clippy::manual_noop_waker, reason = "the test counts its references")]
    impl Wake for Task {
        fn wake(self: Arc<Self>) {}
    }
    let (_slots, open) = full(1, Duration::ZERO);
    let task = Arc::new(Task);
    let waker = Waker::from(Arc::clone(&task));
    assert!(
        open[0]
            .poll_evicted(&Context::from_waker(&waker))
            .is_pending()
    );
    drop((waker, open));
    assert_eq!(Arc::strong_count(&task), 1);
}

#[tokio::test]
async fn finished_tasks_are_freed_without_waiting_for_a_new_connection() {
    let socket = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (listener, mut slots) = (Listener::from(socket), Slots::new(4));
    let mut connections = JoinSet::new();
    let task = connections.spawn(async {});
    while !task.is_finished() {
        tokio::task::yield_now().await;
    }
    let accepted = slots.accept(&listener, &mut connections).now_or_never();
    assert!(accepted.is_none() && connections.is_empty());
}
