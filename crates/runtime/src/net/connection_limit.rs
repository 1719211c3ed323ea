//! Per-port connection limit. At the limit, the least recently active connection is evicted, so
//! clients that are idle, send slowly or stop reading cannot lock others out. Connections with an
//! admitted request in flight are protected, up to a share of the limit.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::task::AtomicWaker;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

/// A connection cannot be evicted during a grace period after its last activity; otherwise busy
/// clients would keep evicting each other. The period scales with the limit, so that any port can
/// replace 1,000 connections (about a full listen backlog) per second.
const GRACE_PER_SLOT: Duration = Duration::from_millis(1);
const GRACE_MAX: Duration = Duration::from_secs(1);
/// One slot in this many is never protected, so that there is always a connection to evict.
const UNPROTECTED_SHARE: usize = 8;

/// Tracks and limits the connections of one port.
#[derive(Debug)]
pub struct Slots {
    limit: usize,
    grace: Duration,
    free: Arc<Semaphore>,
    /// How many more connections may be protected.
    protections: Arc<AtomicUsize>,
    /// Eviction candidates, ordered by last activity and then by arrival. Keys are refreshed only
    /// at the limit, so that requests do not contend on a shared lock.
    queue: BTreeMap<(Instant, u64), Arc<Activity>>,
    arrivals: u64,
}

/// One connection's share of the limit, released on drop.
#[derive(Debug)]
pub struct Slot {
    activity: Arc<Activity>,
    _permit: OwnedSemaphorePermit,
}

/// State shared between a connection and its port.
#[derive(Debug)]
pub struct Activity {
    /// `None` once the connection is no longer a candidate for eviction.
    last: Mutex<Option<Instant>>,
    is_protected: AtomicBool,
    /// Shared by all connections of the port.
    protections: Arc<AtomicUsize>,
    is_evicted: AtomicBool,
    waker: AtomicWaker,
}

/// Guard for a request in flight. Dropping it ends the connection's
/// [protection](Activity::protect).
#[derive(Debug)]
pub struct InFlight(Arc<Activity>);

impl Slots {
    pub fn new(limit: usize) -> Self {
        let slots = u32::try_from(limit).unwrap_or(u32::MAX);
        Self {
            limit,
            grace: GRACE_PER_SLOT.saturating_mul(slots).min(GRACE_MAX),
            free: Arc::new(Semaphore::new(limit)),
            protections: Arc::new(AtomicUsize::new(limit - limit.div_ceil(UNPROTECTED_SHARE))),
            queue: BTreeMap::new(),
            arrivals: 0,
        }
    }

    /// Takes a free slot, if there is one, without evicting a connection.
    pub fn try_acquire(&mut self) -> Option<Slot> {
        let permit = Arc::clone(&self.free).try_acquire_owned().ok()?;
        Some(self.occupy(permit))
    }

    /// Takes a free slot, evicting a connection if necessary. If all candidates are within their
    /// grace period, waits for at most one such period. Returns `None` if there is no candidate.
    pub async fn acquire(&mut self) -> Option<Slot> {
        let started = Instant::now();
        loop {
            if let Some(slot) = self.try_acquire() {
                return Some(slot);
            }
            let (last, candidate) = self.least_active()?;
            let (mut retry_at, now) = (last.min(started) + self.grace, Instant::now());
            if retry_at <= now {
                candidate.evict();
                retry_at = now + self.grace;
            }
            let released = Arc::clone(&self.free).acquire_owned();
            if let Ok(Ok(permit)) = timeout_at(retry_at, released).await {
                return Some(self.occupy(permit));
            }
        }
    }

    fn occupy(&mut self, permit: OwnedSemaphorePermit) -> Slot {
        if self.queue.len() >= 2 * self.limit {
            self.queue.retain(|_, activity| activity.last().is_some());
        }
        let now = Instant::now();
        let activity = Arc::new(Activity::new(now, Arc::clone(&self.protections)));
        self.arrivals += 1;
        self.queue
            .insert((now, self.arrivals), Arc::clone(&activity));
        Slot {
            activity,
            _permit: permit,
        }
    }

    /// Returns the least recently active candidate and the time of its last activity.
    fn least_active(&mut self) -> Option<(Instant, Arc<Activity>)> {
        let (now, mut protected) = (Instant::now(), Vec::new());
        let found = loop {
            let Some(((queued, arrival), activity)) = self.queue.pop_first() else {
                break None;
            };
            let Some(last) = *activity.last() else {
                continue;
            };
            if activity.is_protected.load(Ordering::Acquire) {
                // Move it to the back of the queue so that the next search skips it.
                protected.push(((now, arrival), activity));
                continue;
            }
            self.queue.insert((last, arrival), Arc::clone(&activity));
            if last == queued {
                break Some((last, activity));
            }
        };
        self.queue.extend(protected);
        found
    }
}

impl Slot {
    pub fn activity(&self) -> &Arc<Activity> {
        &self.activity
    }

    /// Resolves once the connection has been evicted and must close. Only the most recent poller is
    /// woken.
    pub fn poll_evicted(&self, context: &Context<'_>) -> Poll<()> {
        self.activity.waker.register(context.waker());
        if self.activity.is_evicted.load(Ordering::Acquire) {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.activity.exempt();
    }
}

impl InFlight {
    pub fn new(activity: Arc<Activity>) -> Self {
        activity.record();
        Self(activity)
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        // The response may still be buffered, so start a new grace period.
        self.0.record();
        if self.0.is_protected.swap(false, Ordering::AcqRel) {
            self.0.protections.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl Activity {
    pub fn new(start: Instant, protections: Arc<AtomicUsize>) -> Self {
        Self {
            last: Mutex::new(Some(start)),
            is_protected: AtomicBool::new(false),
            protections,
            is_evicted: AtomicBool::new(false),
            waker: AtomicWaker::new(),
        }
    }

    /// Records that the connection has done useful work.
    pub fn record(&self) {
        if let Some(last) = self.last().as_mut() {
            *last = Instant::now();
        }
    }

    /// Protects the connection from eviction until its request ends, unless too many are protected.
    pub fn protect(&self) {
        let take = |left: usize| left.checked_sub(1);
        if !self.is_protected.load(Ordering::Acquire)
            && self
                .protections
                .fetch_update(Ordering::Relaxed, Ordering::Relaxed, take)
                .is_ok()
        {
            self.is_protected.store(true, Ordering::Release);
        }
    }

    /// Permanently exempts the connection from eviction.
    pub fn exempt(&self) {
        *self.last() = None;
    }

    fn evict(&self) {
        self.exempt();
        self.is_evicted.store(true, Ordering::Release);
        self.waker.wake();
    }

    fn last(&self) -> MutexGuard<'_, Option<Instant>> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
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
        let mut slots = Slots::new(4);
        for _ in 0..100 {
            drop(slots.try_acquire().unwrap());
            assert!(slots.queue.len() <= 8);
        }
    }
}
