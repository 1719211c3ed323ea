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
mod quorum;
mod saved_records;
mod server;
mod service;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, MutexGuard, PoisonError, RwLock, RwLockReadGuard};
use std::time::Instant;

use dmq_controller::handshakes::Certificates;
use dmq_controller::holds::Positions;
use dmq_kafka::MetadataLog;
use dmq_kafka::auth::Policy;
use dmq_kafka::quota::Usage;
use dmq_kafka::tokens::TokenPolicy;
use dmq_metadata::BrokerId;
use dmq_replica::{DriverInput, FeedInput, View};
use dmq_runtime::brokers::uptime;
use dmq_runtime::config::KafkaConfig;
use dmq_runtime::controller::{Activity, Controller};
use dmq_runtime::metrics::{BrokerProgress, KafkaMetrics};
use dmq_runtime::queue::Sender;
use tokio::sync::watch;

use self::denials::DenialLog;
use self::fetch::SnapshotCache;
pub(crate) use self::login::Authentication;
pub(crate) use self::server::{connections_max, serve};

/// The state that the applier and the listener's connections share.
pub(crate) struct Kafka {
    applied: RwLock<Applied>,
    /// Signalled after each change to `applied`.
    applies: watch::Sender<()>,
    activity: Arc<Activity>,
    /// Signalled after a fetch is recorded in `activity`.
    fetches: watch::Sender<()>,
    fences_crashed_brokers: bool,
    snapshots: SnapshotCache,
    policy: Policy,
    tokens: Option<Arc<TokenPolicy>>,
    denials: DenialLog,
    quota_usage: Usage,
    /// The time from which the clock of `quota_usage` counts.
    started: Instant,
    metrics: KafkaMetrics,
    driver: Sender<DriverInput>,
}

/// The log and the view at its end. They share a lock, so that they always agree.
struct Applied {
    log: MetadataLog,
    view: Arc<View>,
    /// Whether an ACL has existed since the node started.
    had_acls: bool,
}

impl Kafka {
    /// Starts with an empty log that continues from `view`.
    pub(crate) fn new(
        view: &View,
        config: &KafkaConfig,
        metrics: KafkaMetrics,
        controller: &Controller,
    ) -> Self {
        Self {
            applied: RwLock::new(Applied {
                log: MetadataLog::new(&view.image, view.last.term, config.kept_records),
                view: Arc::new(view.clone()),
                had_acls: view.image.has_acls(),
            }),
            applies: watch::Sender::new(()),
            activity: Arc::clone(&controller.activity),
            fetches: watch::Sender::new(()),
            fences_crashed_brokers: config.fences_crashed_brokers,
            snapshots: SnapshotCache::default(),
            policy: config.policy.clone(),
            tokens: controller.tokens.clone(),
            denials: DenialLog::new(metrics.denials.clone()),
            quota_usage: Usage::new(config.quota_burst),
            started: Instant::now(),
            metrics,
            driver: controller.driver.clone(),
        }
    }

    pub(crate) fn policy(&self) -> &Policy {
        &self.policy
    }

    /// Returns the alarm's details if the authorizer should be on, but is off and nobody has
    /// accepted that. They name no principal, because clients choose their names.
    fn authorizer_alarm(&self) -> Option<String> {
        let has_unchecked = self.denials.has_unchecked();
        let applied = self.applied();
        let cause = if !self.policy.is_off_unacknowledged(&applied.view.image) {
            None
        } else if applied.had_acls {
            Some("the last ACL was deleted")
        } else {
            has_unchecked.then_some("brokers forward the requests of users that have logged in")
        }?;
        Some(format!(
            "{cause}, and this node's Kafka authorizer is off, so every client of a broker may \
             delete topics and change passwords, whatever the broker's own authorizer denies; add \
             the brokers' and administrators' principals to `kafka.super-users` on every node, or \
             accept this with `kafka.acknowledge-authorizer-off: true`"
        ))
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

    /// Encodes the log from `offset`, even if no broker fetches it. Returns the end offset.
    pub(crate) fn encode_log(&self, offset: u64) -> u64 {
        let applied = self.applied();
        let (backlog, end) = (applied.log.backlog(offset), applied.log.end_offset());
        drop(applied);
        backlog.encode();
        end
    }

    /// Reports the held processes to the driver, which decides what they pause.
    fn report_held_brokers(&self) {
        let view = self.view();
        // The lock keeps the reports in order.
        let mut positions = self.positions();
        if let Some(held) = positions.report(&view.image, uptime()) {
            self.driver.push_always(DriverInput::HeldBrokers(held));
        }
    }

    /// Returns the progress of each registered Kafka broker. Only the controller knows it.
    pub(crate) fn broker_progress(&self) -> Vec<BrokerProgress> {
        let (view, now) = (self.view(), uptime());
        let presented = self.certificates().presented;
        let (positions, end) = (self.positions(), view.image.kafka_offset());
        let brokers = view.image.brokers().filter(|broker| broker.kafka.is_some());
        let progress = |id| BrokerProgress {
            id,
            heartbeat_age: positions.heartbeat_age(BrokerId(id), now),
            lag: positions.served_offset(id).map(|it| end.saturating_sub(it)),
            certificate: presented.get(&BrokerId(id)).copied(),
        };
        brokers.map(|broker| progress(broker.id.0)).collect()
    }

    /// Returns the brokers that get no metadata until they restart. Only the controller knows them.
    pub(crate) fn stale_brokers(&self) -> BTreeSet<BrokerId> {
        let view = self.view();
        self.positions().stale_brokers(&view.image)
    }

    /// Returns why brokers whose Kafka is too old cannot register.
    pub(crate) fn unsupported_brokers(&self) -> BTreeMap<BrokerId, String> {
        self.activity.unsupported().reasons(uptime())
    }

    /// Returns what the TLS handshakes show about the brokers' certificates.
    pub(crate) fn certificates(&self) -> Certificates {
        self.activity.handshakes().certificates(uptime())
    }

    fn view(&self) -> Arc<View> {
        Arc::clone(&self.applied().view)
    }

    fn applied(&self) -> RwLockReadGuard<'_, Applied> {
        self.applied.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn positions(&self) -> MutexGuard<'_, Positions> {
        self.activity.positions()
    }
}
