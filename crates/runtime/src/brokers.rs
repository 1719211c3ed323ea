//! The controller's client to the Kafka brokers. It gets their sizes, log ends and offsets, and follows
//! the progress of reassignments. These are observations, so they exist only in memory. See "Sizes"
//! in `docs/development/kafka-listener.md`.

mod authorizers;
mod client;
mod collector;
mod credentials;
#[cfg(test)]
mod fixture;
mod log_ends;
mod moves;
mod offsets;
mod rights;
mod source;
mod surveys;

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use dmq_health::DeniedRights;
use dmq_kafka::client::min_isr::{self, Reading};
use dmq_kafka::client::tokens::BrokerKey;
use dmq_kafka::tokens::TokenKey;
use dmq_metadata::kafka::DelegationToken;
use dmq_metadata::{Broker, BrokerId, Image};
pub use dmq_rebalance::sizes::{Directory, Report, Snapshot, Space};

use self::authorizers::Authorizers;
use self::client::Client;
pub(crate) use self::client::TIMEOUT;
use self::collector::{Collector, Scope};
pub use self::credentials::check_files;
pub(crate) use self::log_ends::{InFlight, LogEndClient};
pub use self::moves::Copies;
use self::moves::Moves;
pub(crate) use self::offsets::OffsetProbes;
use self::rights::RightsTests;
pub(crate) use self::source::blocking;
use crate::config::BrokersConfig;
use crate::handle::Handle;

const OFF: &str = "the nodes lack `kafka.port`, or `kafka.brokers.connect` is false";

/// The shortest time between two observations of the moves, or two rounds for listings.
const PERIOD_MIN: Duration = Duration::from_secs(1);
/// Each partition in a round adds this to that time, which bounds the share of a core that it takes.
const PERIOD_PER_PARTITION: Duration = Duration::from_micros(10);
const PLAN_WAIT: Duration = Duration::from_secs(10);
const LISTING_WAIT: Duration = Duration::from_secs(3);
/// A report expires after this many intervals, but not before `EXPIRY_MIN`.
const EXPIRY_INTERVALS: u32 = 3;
const EXPIRY_MIN: Duration = Duration::from_mins(1);
/// Progress carries no age, so a sample of the moves expires after this many periods.
const SAMPLE_EXPIRY_PERIODS: u32 = 5;

/// Asks the brokers, and keeps what they report. Clones share that. By default, it never connects.
#[derive(Clone, Default)]
pub struct BrokerClient {
    origin: Origin,
    moves: Arc<ArcSwap<Moves>>,
    pub(crate) log_ends: Option<Arc<LogEndClient>>,
    rights: Option<Arc<RightsTests>>,
    authorizers: Arc<Mutex<Authorizers>>,
}

#[derive(Clone, Default)]
enum Origin {
    #[default]
    Off,
    Fixed(Snapshot),
    /// Holds the interval between rounds.
    Brokers(Arc<Collector>, Duration),
}

impl BrokerClient {
    pub fn new(config: Option<&BrokersConfig>, handle: &Handle) -> Self {
        let cluster = handle.view().image.cluster_id().clone();
        let Some(config) = config else {
            return Self::default();
        };
        let handle = handle.clone();
        let image = move || (handle.status().is_leader()).then(|| handle.view().image.clone());
        let client = Arc::new(Client::new(config, cluster.clone()));
        let collector = Collector::new(client, Box::new(image.clone()), config.is_automatic());
        let log_ends = Arc::new(LogEndClient::new(config, cluster));
        let rights = RightsTests::new(Arc::clone(&log_ends), Box::new(image));
        Self {
            origin: Origin::Brokers(Arc::new(collector), config.interval),
            moves: Arc::default(),
            log_ends: Some(log_ends),
            rights: Some(Arc::new(rights)),
            authorizers: Arc::default(),
        }
    }

    /// Returns sizes that never change, for tests.
    pub fn fixed(snapshot: Snapshot) -> Self {
        Self {
            origin: Origin::Fixed(snapshot),
            ..Self::default()
        }
    }

    /// Whether the controller asks the brokers. Requests that need sizes must then go to it.
    pub fn is_enabled(&self) -> bool {
        !matches!(self.origin, Origin::Off)
    }

    /// Whether the controller finds the brokers' listener itself. See [`BrokersConfig::is_automatic`].
    pub fn is_automatic(&self) -> bool {
        self.log_ends.as_ref().is_some_and(|it| it.is_automatic())
    }

    /// Whether the controller would connect, but finds no listener that it may use.
    pub fn lacks_listener(&self, image: &Image) -> bool {
        self.log_ends
            .as_ref()
            .is_some_and(|it| !it.has_listener(image))
    }

    /// Whether an online broker's responses count although it has denied the check of its ID.
    pub fn is_unconfirmed(&self, broker: &Broker) -> bool {
        !broker.fenced
            && self
                .log_ends
                .as_ref()
                .is_some_and(|it| it.client.is_unconfirmed(broker.id))
    }

    /// Returns sizes for a plan. Those of every responsive broker are measured after this call,
    /// and any other broker has an error.
    pub async fn fresh_sizes(&self) -> Snapshot {
        let started = uptime();
        let mut snapshot = self.not_older_than(Duration::ZERO, PLAN_WAIT).await;
        if matches!(self.origin, Origin::Brokers(..)) {
            snapshot.flag_reports_before(started);
        }
        snapshot
    }

    /// Returns sizes for a listing, which clients may poll.
    pub async fn recent_sizes(&self, image: &Image) -> Snapshot {
        let max_age = period(image.counts().partitions);
        self.not_older_than(max_age, LISTING_WAIT).await
    }

    /// Keeps the reports well within the age at which a move may still start.
    pub(crate) async fn refresh_for_starts(&self, image: &Image) {
        let max_age = PERIOD_MIN * 3 + period(image.counts().partitions) * 2;
        self.not_older_than(max_age, LISTING_WAIT).await;
    }

    /// Returns the sizes from the last round, without waiting for any broker.
    pub fn latest_sizes(&self) -> Snapshot {
        self.snapshot(Scope::All)
    }

    /// Returns the progress of the moves. While any is running, that needs no round of its own,
    /// unless it is this controller's first.
    pub async fn copies(&self, image: &Image) -> Copies {
        match &self.origin {
            Origin::Brokers(_, interval) if image.moving_partitions().next().is_some() => {
                self.not_older_than(*interval, LISTING_WAIT).await
            }
            _ => self.recent_sizes(image).await,
        };
        self.latest_copies()
    }

    /// Returns the latest reports about the moving partitions, which are sampled every second.
    pub(crate) fn samples(&self) -> Snapshot {
        self.snapshot(Scope::Moving)
    }

    /// Like [`Self::copies`], without waiting for any broker.
    pub fn latest_copies(&self) -> Copies {
        Copies {
            sizes: self.latest_sizes(),
            moving: self.samples(),
            moves: self.moves.load_full(),
            now: Instant::now(),
        }
    }

    /// Returns why the latest request for an online broker's log ends failed, if it did.
    pub fn log_end_error(&self, broker: &Broker) -> Option<String> {
        self.log_ends.as_ref()?.error(broker)
    }

    /// Returns the online brokers that have not reported a log end which an election needs.
    pub fn unanswered(&self) -> Arc<BTreeSet<BrokerId>> {
        let client = self.log_ends.as_ref();
        client.map_or_default(|client| client.unanswered.load_full())
    }

    /// Tests the rights on the topics that have changed, and returns the brokers for which it is
    /// still unknown whether they would report all their log ends.
    pub async fn test_rights(&self, image: &Image) -> BTreeSet<BrokerId> {
        match &self.rights {
            Some(rights) => rights.catch_up(image.index(), LISTING_WAIT).await,
            None => BTreeSet::new(),
        }
    }

    /// Returns the rights that a comparison of logs needs, and that the broker was found to deny.
    pub fn denied_rights(&self, broker: &Broker) -> Option<DeniedRights> {
        self.rights.as_ref()?.denied(broker)
    }

    /// Compares the broker's key with `key`, by asking for a token. Returns `None` without a response.
    pub(crate) async fn token_key(
        &self,
        broker: &Broker,
        token: &DelegationToken,
        key: &TokenKey,
    ) -> Option<BrokerKey> {
        let client = &self.log_ends.as_ref()?.client;
        let request = dmq_kafka::client::tokens::request(token).ok()?;
        let response = client.ask_once(broker, &request).await?;
        dmq_kafka::client::tokens::read(&response, key).ok()
    }

    /// Asks the broker for the `min.insync.replicas` that it uses.
    pub(crate) async fn min_isr(&self, broker: &Broker) -> Reading {
        let (Some(log_ends), Ok(request)) = (&self.log_ends, min_isr::request(broker.id)) else {
            return Reading::Failed;
        };
        let response = log_ends.client.ask_once(broker, &request).await;
        response.map_or(Reading::Failed, |response| min_isr::read(&response))
    }

    /// Counts the online brokers for which the latest request failed.
    pub fn failing_brokers(&self) -> usize {
        match &self.origin {
            Origin::Brokers(collector, _) => collector.failing_brokers(),
            Origin::Off | Origin::Fixed(_) => 0,
        }
    }

    /// Runs forever, on every node, so that the ages of moves survive a failover.
    pub async fn run(self, handle: Handle) {
        let rounds = async {
            if let Origin::Brokers(collector, interval) = &self.origin {
                loop {
                    collector.refresh(*interval, Duration::ZERO).await;
                    // Not a divisor of the moves' period, so that their requests cannot always be
                    // in the way.
                    tokio::time::sleep((*interval).min(PERIOD_MIN * 7 / 10)).await;
                }
            }
        };
        let moves = async {
            loop {
                let moving = self.observe_moves(&handle).await;
                tokio::time::sleep(period(moving.unwrap_or(0))).await;
            }
        };
        let rights = async {
            if let Some(rights) = self.rights.clone() {
                rights.run().await;
            }
        };
        tokio::join!(rounds, moves, rights);
    }

    /// Returns the number of moving partitions.
    async fn observe_moves(&self, handle: &Handle) -> Result<usize, String> {
        let (view, mut sizes) = (handle.view(), None);
        if let Origin::Brokers(collector, _) = &self.origin
            && handle.status().is_leader()
        {
            let view = Arc::clone(&view);
            let wanted = blocking(move || moves::wanted(&view.image)).await?;
            collector.refresh_moving(wanted, PERIOD_MIN).await;
            sizes = Some(self.snapshot(Scope::Moving));
        }
        let moves = Arc::clone(&self.moves);
        blocking(move || {
            let next = (moves.load()).observe(&view.image, sizes.as_ref(), Instant::now());
            let count = next.count();
            moves.store(Arc::new(next));
            count
        })
        .await
    }

    async fn not_older_than(&self, max_age: Duration, wait: Duration) -> Snapshot {
        if let Origin::Brokers(collector, _) = &self.origin {
            collector.refresh(max_age, wait).await;
        }
        self.snapshot(Scope::All)
    }

    fn snapshot(&self, scope: Scope) -> Snapshot {
        match &self.origin {
            Origin::Off => Snapshot {
                reason: OFF.to_owned(),
                ..Snapshot::default()
            },
            Origin::Fixed(snapshot) => snapshot.clone(),
            Origin::Brokers(collector, interval) => {
                let expiry = match scope {
                    Scope::All => EXPIRY_MIN.max(*interval * EXPIRY_INTERVALS),
                    Scope::Moving => period(self.moves.load().count()) * SAMPLE_EXPIRY_PERIODS,
                };
                collector.snapshot(scope, expiry)
            }
        }
    }
}

/// The clock of reports and snapshots.
pub fn uptime() -> Duration {
    static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);
    ORIGIN.elapsed()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn period(partitions: usize) -> Duration {
    PERIOD_MIN + PERIOD_PER_PARTITION * u32::try_from(partitions).unwrap_or(u32::MAX)
}
