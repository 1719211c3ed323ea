//! Bounds the memory and CPU time of requests in flight. Each kind of sender has its own share, so
//! that a slow client never holds up a broker.

use std::sync::Arc;

use dmq_kafka::FrameError;
use tokio::sync::{Mutex, Semaphore, SemaphorePermit, watch};

/// More threads would take CPU time from the applier.
const ADMIN_WORKERS_MAX: usize = 4;
/// An ISR change is estimated at up to this many times the size of its partition in the state.
const ISR_CHANGE_FACTOR: usize = 8;

/// The lanes, which together reserve half of the budget.
pub(super) struct Lanes {
    /// The requests that brokers need to keep serving.
    pub(super) urgent: Lane,
    /// The admin requests that brokers forward. A broker asks for producer IDs on the same
    /// connection, so they must not wait for clients that do not read their responses.
    pub(super) forwarded: Lane,
    pub(super) direct: Lane,
}

/// A request reserves from `frames` and then from `work`, never the other way round, so two
/// requests cannot wait for each other.
pub(super) struct Lane {
    /// For frames that are being received, or that wait for `work`.
    pub(super) frames: Budget,
    /// For requests from before they are decoded until their responses are sent.
    work: Budget,
    pub(super) workers: Workers,
    /// Shared by the admin lanes, so that only one of them exceeds its share at a time.
    oversize: Arc<Semaphore>,
    /// The whole budget, which is the least that one request may need.
    budget: usize,
    /// One request may also need this many times the size of the state.
    state_factor: usize,
}

/// A number of bytes that requests reserve in order of arrival.
pub(super) struct Budget {
    limit: usize,
    used: watch::Sender<usize>,
    queue: Mutex<()>,
}

/// Returns its bytes to the budget when it is dropped.
pub(super) struct Reservation<'a> {
    budget: &'a Budget,
    bytes: usize,
    oversize: Option<SemaphorePermit<'a>>,
}

/// Runs the work that takes time in proportion to a request or the state.
#[derive(Clone)]
pub(super) enum Workers {
    /// On the connection's task, which only suits trivial requests.
    Inline,
    /// On blocking threads, with one permit for each.
    Threads(Arc<Semaphore>),
}

impl Lanes {
    pub(super) fn new(budget: usize) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let workers = Workers::threads((cores / 2).clamp(1, ADMIN_WORKERS_MAX));
        let oversize = Arc::new(Semaphore::new(1));
        let admin = || Lane {
            frames: Budget::new(budget / 16),
            work: Budget::new(budget / 8),
            workers: workers.clone(),
            oversize: Arc::clone(&oversize),
            budget,
            state_factor: 0,
        };
        let urgent = Lane {
            frames: Budget::new(budget / 16),
            work: Budget::new(budget / 16),
            workers: Workers::threads(1),
            oversize: Arc::new(Semaphore::new(1)),
            budget,
            // A broker never splits its ISR changes, so those for all partitions must fit.
            state_factor: ISR_CHANGE_FACTOR,
        };
        Self {
            urgent,
            forwarded: admin(),
            direct: admin(),
        }
    }
}

impl Lane {
    /// Returns the most memory that one request may need.
    pub(super) fn request_max(&self, state_bytes: u64) -> usize {
        let state = usize::try_from(state_bytes).unwrap_or(usize::MAX);
        self.budget.max(state.saturating_mul(self.state_factor))
    }

    /// Waits for the memory to execute a request.
    pub(super) async fn reserve(&self, bytes: usize) -> Reservation<'_> {
        let mut reservation = self.work.reserve(bytes).await;
        if bytes > self.work.limit {
            reservation.oversize = self.oversize.acquire().await.ok();
        }
        reservation
    }
}

impl Budget {
    fn new(limit: usize) -> Self {
        Self {
            limit,
            used: watch::Sender::new(0),
            queue: Mutex::new(()),
        }
    }

    /// Waits until any part of the budget is free. One reservation can therefore exceed the limit,
    /// but a large request never has to wait for every slow client to finish.
    pub(super) async fn reserve(&self, bytes: usize) -> Reservation<'_> {
        let _turn = self.queue.lock().await;
        let mut used = self.used.subscribe();
        // The sender outlives this call.
        let _ = used.wait_for(|used| *used < self.limit).await;
        self.used.send_modify(|used| *used += bytes);
        Reservation {
            budget: self,
            bytes,
            oversize: None,
        }
    }
}

impl Reservation<'_> {
    /// Replaces the estimate with the size of the response. It never waits, because the memory is
    /// in use.
    pub(super) fn resize(&mut self, bytes: usize) {
        self.oversize = None;
        let before = std::mem::replace(&mut self.bytes, bytes);
        let used = &self.budget.used;
        used.send_modify(|used| *used = *used - before + bytes);
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.resize(0);
    }
}

impl Workers {
    fn threads(count: usize) -> Self {
        Self::Threads(Arc::new(Semaphore::new(count)))
    }

    /// Fails only if the work panics.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, FrameError> {
        let Self::Threads(permits) = self else {
            return Ok(work());
        };
        // The thread holds the permit, because it keeps running if the connection is closed.
        let permit = Arc::clone(permits).acquire_owned().await;
        let running = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            work()
        });
        let result = running.await;
        result.map_err(|error| FrameError::Unencodable(error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn budget_admits_in_order_and_is_exceeded_by_at_most_one_reservation() {
        let budget = Budget::new(10);
        let (_small, mut large) = (budget.reserve(9).await, budget.reserve(100).await);
        let (mut first, mut second) = (Box::pin(budget.reserve(5)), Box::pin(budget.reserve(1)));
        assert!(first.as_mut().now_or_never().is_none());
        large.resize(1);
        assert!(first.as_mut().now_or_never().is_none());
        drop(large);
        assert!(second.as_mut().now_or_never().is_none());
        let first = first.await;
        assert!(second.as_mut().now_or_never().is_none());
        drop(first);
        let _second = second.await;
        assert_eq!(*budget.used.borrow(), 10);
    }

    #[tokio::test]
    async fn urgent_lane_is_free_while_an_admin_lane_is_exhausted() {
        let Lanes {
            urgent,
            direct: admin,
            ..
        } = Lanes::new(1_000);
        let _frames = admin.frames.reserve(1_000).await;
        let _work = admin.reserve(1_000).await;
        let Workers::Threads(permits) = &admin.workers else {
            panic!("admin work must not run on the listener's runtime");
        };
        permits.forget_permits(ADMIN_WORKERS_MAX);
        assert!(admin.workers.run(|| ()).now_or_never().is_none());
        assert!(urgent.frames.reserve(1).now_or_never().is_some());
        assert!(urgent.reserve(1_000).now_or_never().is_some());
        assert_eq!(urgent.workers.run(|| 7).await, Ok(7));
    }

    #[tokio::test]
    async fn forwarded_request_waits_for_an_oversize_one_only_until_that_has_a_response() {
        let lanes = Lanes::new(800);
        let mut direct = lanes.direct.reserve(800).await;
        assert!(lanes.forwarded.reserve(100).now_or_never().is_some());
        assert!(lanes.forwarded.reserve(101).now_or_never().is_none());
        direct.resize(800);
        assert!(lanes.forwarded.reserve(101).now_or_never().is_some());
    }

    #[test]
    fn only_the_limit_for_brokers_grows_with_the_state() {
        let lanes = Lanes::new(800);
        let limits = |lane: &Lane| [0, 800].map(|state| lane.request_max(state));
        assert_eq!(limits(&lanes.forwarded), [800, 800]);
        assert_eq!(limits(&lanes.urgent), [800, 6_400]);
    }
}
