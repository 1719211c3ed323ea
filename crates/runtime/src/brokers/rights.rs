//! Tests the rights that a comparison of logs needs, so that a missing one is reported before an
//! outage.
//!
//! The controller cannot evaluate the ACLs itself. It knows neither the principal that a broker
//! gives it, nor that broker's authorizer and super users. It therefore sends an election's requests.

mod coverage;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dmq_health::DeniedRights;
use dmq_kafka::client::ClientError;
use dmq_kafka::client::log_ends::Inquiry;
use dmq_metadata::{Broker, BrokerEpoch, BrokerId, Image, LogIndex, PartitionKey};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use self::coverage::{Coverage, Denials};
use super::collector::ControllerImage;
use super::log_ends::BATCH_PARTITIONS;
use super::{LogEndClient, TIMEOUT, blocking};

/// How soon a new broker is tested, and a failed test is first retried.
const TICK: Duration = Duration::from_secs(1);
/// How long a broker has to apply a change of the ACLs. One that takes longer is tested again.
const ACL_DELAY: Duration = Duration::from_secs(1);

pub(super) struct RightsTests {
    client: Arc<LogEndClient>,
    image: ControllerImage,
    /// Changes when a caller needs results for the current state.
    demand: watch::Sender<()>,
    results: watch::Sender<BTreeMap<(BrokerId, BrokerEpoch), Tested>>,
}

struct Tested {
    /// The state that the latest complete test covered.
    index: LogIndex,
    denied: DeniedRights,
}

impl RightsTests {
    pub(super) fn new(client: Arc<LogEndClient>, image: ControllerImage) -> Self {
        Self {
            client,
            image,
            demand: watch::Sender::default(),
            results: watch::Sender::default(),
        }
    }

    /// Runs forever. A broker that has restarted is tested from scratch, because its authorizer may
    /// have other settings.
    pub(super) async fn run(self: Arc<Self>) {
        let mut tasks = BTreeMap::new();
        let mut demand = self.demand.subscribe();
        loop {
            let brokers = self.brokers();
            tasks.retain(|key, _| brokers.contains_key(key));
            self.results
                .send_modify(|results| results.retain(|key, _| brokers.contains_key(key)));
            let ids: BTreeSet<BrokerId> = brokers.keys().map(|(id, _)| *id).collect();
            self.client.retain_errors(|id| ids.contains(&id));
            for (key, broker) in brokers {
                tasks.entry(key).or_insert_with(|| {
                    let mut task = JoinSet::new();
                    task.spawn(Arc::clone(&self).follow(broker));
                    task
                });
            }
            drop(timeout(TICK, demand.changed()).await);
        }
    }

    /// Has the changes up to `index` tested, and returns the brokers that have neither finished
    /// that within `wait` nor failed.
    pub(super) async fn catch_up(&self, index: LogIndex, wait: Duration) -> BTreeSet<BrokerId> {
        let mut results = self.results.subscribe();
        let untested = |results: &BTreeMap<_, Tested>| -> BTreeSet<BrokerId> {
            let mut brokers = self.brokers();
            brokers.retain(|key, broker| {
                results.get(key).is_none_or(|tested| tested.index < index)
                    && self.client.error(broker).is_none()
            });
            brokers.into_keys().map(|(id, _)| id).collect()
        };
        self.demand.send_replace(());
        let finished = results.wait_for(|results| untested(results).is_empty());
        if timeout(wait, finished).await.is_ok() {
            return BTreeSet::new();
        }
        untested(&results.borrow())
    }

    pub(super) fn denied(&self, broker: &Broker) -> Option<DeniedRights> {
        let results = self.results.borrow();
        let denied = &results.get(&(broker.id, broker.epoch))?.denied;
        (!denied.is_empty()).then(|| denied.clone())
    }

    fn brokers(&self) -> BTreeMap<(BrokerId, BrokerEpoch), Arc<Broker>> {
        let Some(image) = (self.image)().filter(|image| self.client.has_listener(image)) else {
            return BTreeMap::new();
        };
        let brokers = image.brokers().filter(|broker| {
            broker.is_active() && broker.kafka.is_some() && image.has_replicas_on(broker.id)
        });
        brokers
            .map(|broker| ((broker.id, broker.epoch), Arc::clone(broker)))
            .collect()
    }

    async fn follow(self: Arc<Self>, broker: Arc<Broker>) {
        let mut demand = self.demand.subscribe();
        let mut coverage = Arc::new(Coverage::new(broker.id));
        let mut next_round = Instant::now();
        let mut backoff = TICK;
        loop {
            let image = (self.image)().filter(|_| !self.client.is_reserved(broker.id));
            let Some(image) = image else {
                sleep(TICK).await;
                continue;
            };
            let is_periodic = Instant::now() >= next_round || self.client.error(&broker).is_some();
            let index = image.index();
            let key = (broker.id, broker.epoch);
            match self.test(&broker, image, &coverage, is_periodic).await {
                Ok((next, denied)) => {
                    coverage = Arc::new(next);
                    backoff = TICK;
                    if is_periodic {
                        self.client.record(&broker, None);
                        next_round = Instant::now() + self.client.interval;
                    }
                    if !denied.is_empty() && self.denied(&broker).is_none() {
                        let broker = broker.id.0;
                        tracing::warn!(broker, "a Kafka broker denies the requests for log ends");
                    }
                    self.results.send_modify(|results| {
                        results.insert(key, Tested { index, denied });
                    });
                }
                Err(error) => {
                    self.client.record(&broker, Some(error));
                    backoff = backoff.min(self.client.interval);
                    next_round = Instant::now() + backoff;
                    backoff *= 2;
                    // Callers need not wait for a broker that has an error.
                    self.results.send_modify(|_| {});
                }
            }
            drop(timeout_at(next_round, demand.changed()).await);
        }
    }

    async fn test(
        &self,
        broker: &Broker,
        image: Image,
        coverage: &Arc<Coverage>,
        is_periodic: bool,
    ) -> Result<(Coverage, DeniedRights), String> {
        let coverage = Arc::clone(coverage);
        let plan = blocking(move || coverage.plan(image, is_periodic)).await?;
        if plan.follows_acl_change {
            sleep(ACL_DELAY).await;
        }
        let mut denials = Denials::new();
        let mut connection = None;
        let keys: Vec<PartitionKey> = plan.partitions().collect();
        let give_up = |inquiry: &mut Inquiry| {
            let is_hopeless = inquiry.is_starved() || self.client.is_reserved(broker.id);
            (!is_hopeless).then_some(()).ok_or(ClientError::Throttled)
        };
        for batch in keys.chunks(BATCH_PARTITIONS) {
            let mut inquiry = Inquiry::of_rights(&plan.image, batch);
            let client = &self.client.client;
            let asked = client.inquire(broker, &mut connection, &mut inquiry, TIMEOUT, &give_up);
            asked.await.map_err(|error| error.reason)?;
            if inquiry.denied.len() < batch.len() {
                self.client.has_worked.store(true, Ordering::Relaxed);
            }
            denials.extend(inquiry.denied);
        }
        blocking(move || plan.finish(denials)).await
    }
}

#[cfg(test)]
mod tests;
