//! The listener for Apache Kafka brokers. It moves bytes, proposes commands and waits, and leaves
//! all translation to `dmq_kafka`. See `docs/development/kafka-listener.md`.

mod admission;
mod calls;
mod connection;
mod denials;
mod fetch;
mod frames;
mod heartbeats;
mod lanes;
mod login;
mod positions;
mod quorum;
mod server;
mod service;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};
use std::time::Instant;

use dmq_kafka::MetadataLog;
use dmq_kafka::auth::Policy;
use dmq_metadata::{BrokerId, Image};
use dmq_replica::{FeedInput, View};
use tokio::sync::watch;

use self::denials::DenialLog;
use self::fetch::SnapshotCache;
pub(crate) use self::login::Authentication;
use self::positions::Positions;
pub(crate) use self::server::{connections_max, serve};
use crate::metrics::{BrokerProgress, KafkaMetrics};

/// The state that the applier and the listener's connections share.
pub(crate) struct Kafka {
    applied: RwLock<Applied>,
    /// Signalled after each change to `applied`.
    applies: watch::Sender<()>,
    positions: Mutex<Positions>,
    snapshots: SnapshotCache,
    policy: Policy,
    denials: DenialLog,
    metrics: KafkaMetrics,
}

/// The log and the view at its end. They share a lock, so that they always agree.
struct Applied {
    log: MetadataLog,
    view: Arc<View>,
    /// Whether an ACL has existed since the node started.
    had_acls: bool,
}

impl Kafka {
    /// Starts with an empty log that continues from `view`, and keeps about `records_max` records.
    pub(crate) fn new(
        view: &View,
        records_max: usize,
        policy: Policy,
        metrics: KafkaMetrics,
    ) -> Self {
        Self {
            applied: RwLock::new(Applied {
                log: MetadataLog::new(&view.image, view.last.term, records_max),
                view: Arc::new(view.clone()),
                had_acls: view.image.has_acls(),
            }),
            applies: watch::Sender::new(()),
            positions: Mutex::default(),
            snapshots: SnapshotCache::default(),
            policy,
            denials: DenialLog::new(metrics.denials.clone()),
            metrics,
        }
    }

    pub(crate) fn policy(&self) -> &Policy {
        &self.policy
    }

    /// Returns why the authorizer should be on, if it is off and nobody has accepted that.
    pub(crate) fn missing_authorizer(&self) -> Option<&'static str> {
        let has_unchecked = self.denials.has_unchecked();
        let applied = self.applied();
        if !self.policy.is_off_unacknowledged(&applied.view.image) {
            None
        } else if applied.had_acls {
            Some("the last ACL was deleted")
        } else {
            has_unchecked.then_some("brokers forward the requests of users that have logged in")
        }
    }

    /// Records the applier's output, and wakes the fetches that are waiting for it.
    pub(crate) fn record(&self, feed: &FeedInput) {
        let (sets, view) = match feed {
            FeedInput::Changes { sets, view } => (Some(sets), view),
            FeedInput::Replaced(view) => (None, view),
            FeedInput::Start(_) | FeedInput::Durable(_) | FeedInput::Stored(_) => return,
        };
        let mut applied = self.applied.write().unwrap_or_else(PoisonError::into_inner);
        if let Some(sets) = sets {
            let entries = sets.iter();
            let entries = entries.map(|set| (set.id.index, set.id.term, &set.changes));
            applied.log.append(entries, &view.image);
        } else {
            applied.log.restart(&view.image, view.last.term);
        }
        applied.had_acls |= view.image.has_acls();
        // Free the old view after releasing the lock.
        let _old_view = std::mem::replace(&mut applied.view, Arc::new(view.clone()));
        drop(applied);
        self.applies.send_replace(());
    }

    /// Returns the ID and fetch offset of each process that is held, in order of ID.
    pub(crate) fn held_brokers(&self) -> Vec<(u32, u64)> {
        let view = self.view();
        let is_lost = |offset| view.image.is_lost_offset(offset);
        self.positions().held(is_lost, Instant::now())
    }

    /// Returns the progress of each registered Kafka broker. Only the controller knows it.
    pub(crate) fn broker_progress(&self) -> Vec<BrokerProgress> {
        let (view, now) = (self.view(), Instant::now());
        let (positions, end) = (self.positions(), view.image.kafka_offset());
        let brokers = view.image.brokers().filter(|broker| broker.kafka.is_some());
        let progress = |id| BrokerProgress {
            id,
            heartbeat_age: positions.heartbeat_age(id, now),
            lag: positions.served_offset(id).map(|it| end.saturating_sub(it)),
        };
        brokers.map(|broker| progress(broker.id.0)).collect()
    }

    /// Whether a hold pauses failover.
    pub(crate) fn is_any_held(&self) -> bool {
        self.holds(pauses_failover)
    }

    /// Whether this broker is held without pausing failover. It must not be given replicas.
    fn is_stray(&self, broker: u32) -> bool {
        self.holds(|image, id| id == broker && !pauses_failover(image, id))
    }

    fn holds(&self, selects: impl Fn(&Image, u32) -> bool) -> bool {
        let image = &self.view().image;
        let is_lost = |offset| image.is_lost_offset(offset);
        let positions = self.positions();
        let mut held = positions.held_brokers(is_lost, Instant::now());
        held.any(|id| selects(image, id))
    }

    /// Whether partition leadership must stay where it is, because a broker is held, or one with a
    /// lost offset may not have found this leader yet.
    pub(crate) fn is_frozen(&self) -> bool {
        let is_complete = self.positions().is_complete(Instant::now());
        self.is_any_held() || (!is_complete && !self.view().image.lost_offsets().is_empty())
    }

    fn view(&self) -> Arc<View> {
        Arc::clone(&self.applied().view)
    }

    fn applied(&self) -> RwLockReadGuard<'_, Applied> {
        self.applied.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn positions(&self) -> MutexGuard<'_, Positions> {
        self.positions
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether holding this broker pauses failover. The pause keeps the broker's replicas from being
/// truncated to match a new leader, so a process without any must not stop the cluster.
fn pauses_failover(image: &Image, id: u32) -> bool {
    image.broker(BrokerId(id)).is_some() && image.has_replicas_on(BrokerId(id))
}
