//! Decides when each broker is asked, and keeps its latest reports.
//!
//! A broker has at most one request in flight, on a task of its own, so a slow one delays no other.
//! Callers that queue behind a request share the next one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use dmq_controller::backoff::Failures;
use dmq_metadata::{Broker, BrokerId, Image, PartitionKey};
use futures::future::join_all;
use tokio::sync::OwnedMutexGuard;
use tokio::task::JoinHandle;

use super::source::{Connection, Question, Source};
use super::{Report, Snapshot, lock, uptime};

const NOT_CONTROLLER: &str =
    "only the controller has them, and this node could not forward the request to it";
const NO_BROKER: &str = "no Kafka broker is online";
const FENCED: &str = "the broker is fenced";
const NOT_KAFKA: &str = "the broker is not a Kafka broker";
const NO_RESPONSE: &str = "the broker has not responded yet";

/// Returns the current state, or `None` unless this node is the controller.
pub(super) type ControllerImage = Box<dyn Fn() -> Option<Image> + Send + Sync>;

/// Which of a broker's reports is meant.
#[derive(Clone, Copy)]
pub(super) enum Scope {
    All,
    Moving,
}

impl Scope {
    fn of(only: Option<&[PartitionKey]>) -> Self {
        only.map_or(Self::All, |_| Self::Moving)
    }
}

pub(super) struct Collector {
    source: Arc<dyn Source>,
    image: ControllerImage,
    /// Whether a broker that fails gets a backoff, and delays or blocks no caller.
    is_automatic: bool,
    slots: Mutex<Slots>,
}

type Slots = BTreeMap<BrokerId, Arc<Slot>>;

/// One instance of an online broker.
struct Slot {
    broker: Arc<Broker>,
    /// Locked for the duration of a request.
    connection: Arc<tokio::sync::Mutex<Option<Connection>>>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    all: Latest,
    moving: Latest,
    /// When the latest completed request for all partitions was sent, even if it failed.
    asked_at: Option<Instant>,
    in_flight_since: Option<Instant>,
    /// The failures since the last request that succeeded.
    failures: Option<Failures>,
}

/// The outcome of one kind of request. A small one can succeed while the full one keeps failing.
#[derive(Default)]
struct Latest {
    report: Option<Arc<Report>>,
    /// Why the latest request failed, and how long that took.
    failure: Option<(String, Duration)>,
}

impl Collector {
    pub(super) fn new(source: Arc<dyn Source>, image: ControllerImage, is_automatic: bool) -> Self {
        Self {
            source,
            image,
            is_automatic,
            slots: Mutex::default(),
        }
    }

    /// Asks the brokers whose last request is older than `max_age`, and waits for up to `wait`.
    pub(super) async fn refresh(&self, max_age: Duration, wait: Duration) {
        let (now, (_, slots)) = (Instant::now(), self.sync());
        let is_due = |slot: &Slot| match self.failures(slot) {
            Some(failures) => failures.is_retry_due(uptime()),
            None => lock(&slot.state)
                .asked_at
                .is_none_or(|at| at + max_age < now),
        };
        let due = slots.values().filter(|slot| is_due(slot));
        let requests = due.map(|slot| self.ask(slot, None, wait, &is_due));
        // A request that takes longer continues on its task.
        let _ = tokio::time::timeout(wait, join_all(requests)).await;
    }

    /// Asks each broker for the given partitions only, and waits for up to `wait`.
    pub(super) async fn refresh_moving(
        &self,
        mut wanted: BTreeMap<BrokerId, Vec<PartitionKey>>,
        wait: Duration,
    ) {
        // The full request does the retrying.
        let is_due = |slot: &Slot| self.failures(slot).is_none();
        let ((_, slots), mut requests) = (self.sync(), Vec::new());
        for (id, slot) in &slots {
            match wanted.remove(id) {
                Some(only) => requests.push(self.ask(slot, Some(only), wait, &is_due)),
                None => lock(&slot.state).moving = Latest::default(),
            }
        }
        let _ = tokio::time::timeout(wait, join_all(requests)).await;
    }

    /// Leaves out the reports that have reached the age `expiry`.
    pub(super) fn snapshot(&self, scope: Scope, expiry: Duration) -> Snapshot {
        let unknown = |reason: &str| Snapshot {
            is_collected: !self.is_automatic,
            ..Snapshot::unknown(reason)
        };
        let (Some(image), slots) = self.sync() else {
            return unknown(NOT_CONTROLLER);
        };
        let mut snapshot = unknown(NO_BROKER);
        snapshot.now = uptime();
        for broker in image.brokers() {
            let (report, error) = match slots.get(&broker.id) {
                Some(slot) => slot.latest(scope, expiry),
                None if broker.fenced => (None, Some(FENCED.to_owned())),
                None => (None, Some(NOT_KAFKA.to_owned())),
            };
            snapshot.reports.extend(report.map(|it| (broker.id, it)));
            snapshot.errors.extend(error.map(|it| (broker.id, it)));
        }
        if let Some((id, error)) = (slots.keys()).find_map(|id| Some((id, snapshot.error(*id)?))) {
            snapshot.reason = format!("broker {id}: {error}");
        }
        snapshot
    }

    pub(super) fn failing_brokers(&self) -> usize {
        let (_, slots) = self.sync();
        let has_failed = |slot: &&Arc<Slot>| lock(&slot.state).error().is_some();
        slots.values().filter(has_failed).count()
    }

    fn failures(&self, slot: &Slot) -> Option<Failures> {
        lock(&slot.state).failures.filter(|_| self.is_automatic)
    }

    /// Keeps a slot for each online Kafka broker, and only on the controller. A broker that has
    /// restarted gets a new one, because it may have other disks or another address.
    fn sync(&self) -> (Option<Image>, Slots) {
        let mut slots = lock(&self.slots);
        let image = (self.image)();
        let brokers = image.iter().flat_map(Image::brokers);
        let online = brokers.filter(|broker| !broker.fenced && broker.kafka.is_some());
        let current = online.map(|broker| {
            let known = slots.get(&broker.id);
            let known = known.filter(|slot| slot.broker.epoch == broker.epoch);
            (
                broker.id,
                known.cloned().unwrap_or_else(|| Slot::new(broker)),
            )
        });
        *slots = current.collect();
        (image, slots.clone())
    }

    /// Does not wait for a broker that is known to take longer than `wait`.
    async fn ask(
        &self,
        slot: &Arc<Slot>,
        only: Option<Vec<PartitionKey>>,
        wait: Duration,
        is_due: &(dyn Fn(&Slot) -> bool + Sync),
    ) {
        let is_slow = self.failures(slot).is_some()
            || lock(&slot.state).delay(Scope::of(only.as_deref())) >= wait;
        let connection = Arc::clone(&slot.connection);
        let turn = if is_slow {
            connection.try_lock_owned().ok()
        } else {
            Some(connection.lock_owned().await)
        };
        let turn = turn.filter(|_| is_due(slot));
        let task = turn.and_then(|turn| self.start(slot, turn, only));
        if let Some(task) = task.filter(|_| !is_slow) {
            drop(task.await);
        }
    }

    fn start(
        &self,
        slot: &Arc<Slot>,
        mut turn: OwnedMutexGuard<Option<Connection>>,
        only: Option<Vec<PartitionKey>>,
    ) -> Option<JoinHandle<()>> {
        let (slot, source) = (Arc::clone(slot), Arc::clone(&self.source));
        let scope = Scope::of(only.as_deref());
        let (started, image) = (Instant::now(), (self.image)()?);
        let broker = Arc::clone(&slot.broker);
        lock(&slot.state).in_flight_since = Some(started);
        Some(tokio::spawn(async move {
            let question = Question {
                broker,
                image,
                only,
            };
            let outcome = source.ask(&mut turn, question).await;
            slot.record(scope, started, outcome);
        }))
    }
}

impl Slot {
    fn new(broker: &Arc<Broker>) -> Arc<Self> {
        Arc::new(Self {
            broker: Arc::clone(broker),
            connection: Arc::default(),
            state: Mutex::default(),
        })
    }

    fn latest(&self, scope: Scope, expiry: Duration) -> (Option<Arc<Report>>, Option<String>) {
        let mut state = lock(&self.state);
        let report = state.latest(scope).report.clone();
        let report = report.filter(|it| uptime().saturating_sub(it.asked_at) < expiry);
        let error = state.error().map(str::to_owned);
        let error = error.or_else(|| report.is_none().then(|| NO_RESPONSE.to_owned()));
        (report, error)
    }

    fn record(&self, scope: Scope, started: Instant, outcome: Result<Report, String>) {
        let (broker, mut state) = (self.broker.id.0, lock(&self.state));
        let before = state.error().map(str::to_owned);
        state.in_flight_since = None;
        let sent_at = uptime().saturating_sub(started.elapsed());
        state.failures = outcome
            .is_err()
            .then(|| Failures::after(state.failures, sent_at, uptime()));
        if matches!(scope, Scope::All) {
            state.asked_at = Some(started);
        }
        let latest = state.latest(scope);
        match outcome {
            Ok(mut report) => {
                // In this order, the result is never earlier than the request.
                let (took, now) = (started.elapsed(), uptime());
                report.stamp(now.saturating_sub(took), latest.report.as_deref());
                (latest.report, latest.failure) = (Some(Arc::new(report)), None);
            }
            Err(error) => latest.failure = Some((error, started.elapsed())),
        }
        match state.error() {
            same if same == before.as_deref() => {}
            Some(error) => tracing::warn!(broker, error, "failed to get sizes from a Kafka broker"),
            None => tracing::info!(broker, "a Kafka broker reports its sizes again"),
        }
    }
}

impl State {
    fn latest(&mut self, scope: Scope) -> &mut Latest {
        match scope {
            Scope::All => &mut self.all,
            Scope::Moving => &mut self.moving,
        }
    }

    fn error(&self) -> Option<&str> {
        let failure = self.all.failure.as_ref().or(self.moving.failure.as_ref());
        failure.map(|(error, _)| error.as_str())
    }

    /// Returns for how long the broker has been, or last was, unresponsive.
    fn delay(&mut self, scope: Scope) -> Duration {
        let waiting = self.in_flight_since.map(|since| since.elapsed());
        let failed = self.latest(scope).failure.as_ref().map(|(_, took)| *took);
        waiting.max(failed).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests;
