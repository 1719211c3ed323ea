//! Per-port connection limit. At the limit, the least recently active connection is evicted, so
//! clients that are idle, send slowly or stop reading cannot lock others out. Connections with an
//! admitted request in flight are protected, up to a share of the limit.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::task::AtomicWaker;
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::listener::{ACCEPT_BACKOFF, Listener};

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

    /// Waits for a connection that gets a slot. Meanwhile, frees the finished tasks of
    /// `connections`, which stay allocated until they are joined.
    pub async fn accept(
        &mut self,
        listener: &Listener,
        connections: &mut JoinSet<()>,
    ) -> (TcpStream, SocketAddr, Slot) {
        let join_finished = async {
            while connections.join_next().await.is_some() {}
            std::future::pending().await
        };
        tokio::select! {
            biased;
            never = join_finished => never,
            admitted = self.admit(listener) => admitted,
        }
    }

    async fn admit(&mut self, listener: &Listener) -> (TcpStream, SocketAddr, Slot) {
        loop {
            match listener.accept().await {
                Ok((stream, peer)) => {
                    if let Some(slot) = self.acquire().await {
                        return (stream, peer, slot);
                    }
                }
                Err(error) => {
                    tracing::warn!(%error, "failed to accept a connection");
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                }
            }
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
        // Once half of the queue has closed, a scan costs a constant time per connection.
        let open = self.limit - self.free.available_permits();
        if self.queue.len() >= 2 * open {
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
        // The queue outlives the connection, and a waker would keep its whole task allocated.
        drop(self.activity.waker.take());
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
                .try_update(Ordering::Relaxed, Ordering::Relaxed, take)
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
