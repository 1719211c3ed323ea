//! Runs the collector against brokers that respond when the test lets them.

use std::sync::atomic::{AtomicU64, Ordering};

use async_trait::async_trait;
use tokio::sync::Semaphore;

use super::*;
use crate::brokers::fixture::{Cluster, key};

/// Never expires during a test.
const LONG: Duration = Duration::from_hours(24);

/// Each broker reports the number of requests that it has received as the size of partition 0.
struct Brokers {
    requests: [AtomicU64; 5],
    /// Broker 1 needs a permit for each response, and fails once this is closed.
    gate: Semaphore,
}

#[async_trait]
impl Source for Brokers {
    async fn ask(&self, _: &mut Option<Connection>, question: Question) -> Result<Report, String> {
        let id = question.broker.id.0;
        let count = self.requests[id as usize].fetch_add(1, Ordering::Relaxed) + 1;
        if id == 1 {
            self.gate.acquire().await.map_err(|_| "denied")?.forget();
        }
        Ok(Report::new(vec![(key(0), count)], None))
    }
}

struct Test {
    brokers: Arc<Brokers>,
    cluster: Arc<Mutex<Option<Cluster>>>,
    collector: Collector,
    expiry: Duration,
}

impl Test {
    fn new(permits: usize, expiry: Duration) -> Self {
        let brokers = Arc::new(Brokers {
            requests: Default::default(),
            gate: Semaphore::new(permits),
        });
        let cluster = Arc::new(Mutex::new(Some(Cluster::new())));
        let shared = Arc::clone(&cluster);
        let image = Box::new(move || lock(&shared).as_ref().map(|it| it.image.clone()));
        Self {
            collector: Collector::new(brokers.clone(), image, false),
            expiry,
            brokers,
            cluster,
        }
    }

    fn sizes(&self, scope: Scope) -> [Option<u64>; 4] {
        let snapshot = self.collector.snapshot(scope, self.expiry);
        [1, 2, 3, 4].map(|id| snapshot.replica_bytes(BrokerId(id), key(0)))
    }

    fn reason(&self) -> String {
        let snapshot = self.collector.snapshot(Scope::All, self.expiry);
        snapshot.unknown_reason().unwrap().to_owned()
    }

    async fn until(&self, sizes: [Option<u64>; 4]) {
        while self.sizes(Scope::All) != sizes {
            tokio::task::yield_now().await;
        }
    }
}

#[tokio::test]
async fn recent_report_is_reused_unless_a_fresh_one_is_needed() {
    let test = Test::new(10, LONG);
    assert_eq!(test.reason(), format!("broker 1: {NO_RESPONSE}"));
    test.collector.refresh(LONG, LONG).await;
    test.collector.refresh(LONG, LONG).await;
    assert_eq!(test.sizes(Scope::All), [Some(1); 4]);
    test.collector.refresh(Duration::ZERO, LONG).await;
    assert_eq!(test.sizes(Scope::All), [Some(2); 4]);
}

#[tokio::test]
async fn slow_broker_delays_no_other_and_its_waiters_share_one_request() {
    let test = Test::new(0, LONG);
    test.collector.refresh(LONG, Duration::ZERO).await;
    test.until([None, Some(1), Some(1), Some(1)]).await;
    let waiters = join_all((0..5).map(|_| test.collector.refresh(Duration::ZERO, LONG)));
    let mut waiters = Box::pin(waiters);
    assert!(futures::poll!(&mut waiters).is_pending());
    test.brokers.gate.add_permits(10);
    waiters.await;
    // The request that was in flight predates the waiters, so it did not satisfy them.
    assert_eq!(test.sizes(Scope::All)[0], Some(2));
}

#[tokio::test]
async fn broker_that_timed_out_is_asked_but_not_waited_for() {
    let test = Test::new(0, LONG);
    let (_, slots) = test.collector.sync();
    lock(&slots[&BrokerId(1)].state).all.failure = Some(("timed out".to_owned(), LONG));
    test.collector.refresh(Duration::ZERO, LONG).await;
    assert_eq!(test.collector.failing_brokers(), 1);
    test.brokers.gate.add_permits(1);
    test.until([Some(1); 4]).await;
    assert_eq!(test.collector.failing_brokers(), 0);
}

#[tokio::test]
async fn failure_keeps_the_last_report_until_it_expires() {
    for (expiry, size) in [(LONG, Some(1)), (Duration::ZERO, None)] {
        let test = Test::new(1, expiry);
        test.collector.refresh(Duration::ZERO, LONG).await;
        test.brokers.gate.close();
        test.collector.refresh(Duration::ZERO, LONG).await;
        let snapshot = test.collector.snapshot(Scope::All, test.expiry);
        assert_eq!(snapshot.error(BrokerId(1)), Some("denied"));
        assert_eq!(test.sizes(Scope::All)[0], size);
        let reason = size.is_none().then_some("broker 1: denied");
        assert_eq!(snapshot.unknown_reason(), reason);
    }
}

#[tokio::test]
async fn reports_end_with_the_broker_instance_and_with_leadership() {
    let test = Test::new(10, LONG);
    test.collector.refresh(LONG, LONG).await;
    if let Some(cluster) = &mut *lock(&test.cluster) {
        cluster.fence(1);
        cluster.fence(2);
        cluster.register(2);
    }
    assert_eq!(test.sizes(Scope::All), [None, None, Some(1), Some(1)]);
    let snapshot = test.collector.snapshot(Scope::All, test.expiry);
    assert_eq!(snapshot.error(BrokerId(1)), Some(FENCED));

    let cluster = lock(&test.cluster).take();
    test.collector.refresh(Duration::ZERO, LONG).await;
    assert_eq!(test.reason(), NOT_CONTROLLER);
    *lock(&test.cluster) = cluster;
    assert_eq!(test.sizes(Scope::All), [None; 4]);
    test.collector.refresh(LONG, LONG).await;
    assert_eq!(test.sizes(Scope::All), [None, Some(2), Some(2), Some(2)]);
}

#[tokio::test]
async fn moving_partitions_are_kept_apart_and_only_while_they_move() {
    let test = Test::new(10, LONG);
    let wanted = [(BrokerId(2), vec![key(0)])].into();
    test.collector.refresh_moving(wanted, LONG).await;
    assert_eq!(test.sizes(Scope::Moving), [None, Some(1), None, None]);
    assert_eq!(test.sizes(Scope::All), [None; 4]);
    test.collector.refresh_moving(BTreeMap::new(), LONG).await;
    assert_eq!(test.sizes(Scope::Moving), [None; 4]);
}

#[tokio::test]
async fn sample_of_a_move_does_not_clear_the_failure_of_a_full_request() {
    let test = Test::new(10, LONG);
    let (_, slots) = test.collector.sync();
    slots[&BrokerId(1)].record(Scope::All, Instant::now(), Err("too large".to_owned()));
    let wanted = [(BrokerId(1), vec![key(0)])].into();
    test.collector.refresh_moving(wanted, LONG).await;
    assert_eq!(test.sizes(Scope::Moving)[0], Some(1));
    assert_eq!(test.reason(), "broker 1: too large");
    assert_eq!(test.collector.failing_brokers(), 1);
}

#[tokio::test]
async fn automatic_connection_that_fails_backs_off_and_holds_nothing_up() {
    let mut test = Test::new(0, LONG);
    test.collector.is_automatic = true;
    let (_, slots) = test.collector.sync();
    let slot = &slots[&BrokerId(1)];
    slot.record(Scope::All, Instant::now(), Err("denied".to_owned()));
    let fail_at = |at| {
        lock(&slot.state)
            .failures
            .replace(Failures::after(None, at, at))
    };
    assert!(fail_at(LONG).is_some());
    test.collector.refresh(Duration::ZERO, LONG).await;
    let wanted = [(BrokerId(1), vec![key(0)])].into();
    test.collector.refresh_moving(wanted, LONG).await;
    assert_eq!(lock(&slot.state).in_flight_since, None);
    assert!(!test.collector.snapshot(Scope::All, LONG).is_collected);

    // The retry comes before the next interval, and the caller does not wait for it.
    fail_at(Duration::ZERO);
    test.collector.refresh(LONG, LONG).await;
    test.brokers.gate.add_permits(1);
    test.until([Some(1); 4]).await;
    assert!(test.collector.failures(slot).is_none());
}
