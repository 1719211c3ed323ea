//! Asks brokers where their logs end, and remembers why that failed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use dmq_controller::elections::{ConnectionSettings, Found, Questions};
use dmq_kafka::client::advice::grant_on_topics;
use dmq_kafka::client::discovery;
use dmq_kafka::client::log_ends::Inquiry;
use dmq_metadata::kafka::AclOperation;
use dmq_metadata::longest_log::Question;
use dmq_metadata::{Broker, BrokerEpoch, BrokerId, ClusterId, Image, TopicId};
use futures::future::join_all;

use super::client::Client;
use crate::config::BrokersConfig;

/// Bounds how long one request occupies a broker's handler thread.
const BATCH_PARTITIONS: usize = 1_000;

type Errors = BTreeMap<BrokerId, (BrokerEpoch, String)>;

pub(crate) struct LogEndClient {
    pub(crate) interval: Duration,
    pub(super) client: Client,
    errors: Mutex<Errors>,
}

impl LogEndClient {
    pub(super) fn new(config: &BrokersConfig, cluster: ClusterId) -> Self {
        Self {
            interval: config.interval,
            client: Client::new(config, cluster),
            errors: Mutex::default(),
        }
    }

    pub(crate) fn is_automatic(&self) -> bool {
        self.client.config.is_automatic()
    }

    /// Whether there is a listener to try. It may still turn out to be unreachable.
    pub(crate) fn has_listener(&self, image: &Image) -> bool {
        let has_certificate = self.client.config.tls.is_some();
        !self.is_automatic() || discovery::any_listener(image, has_certificate).is_some()
    }

    pub(crate) fn connection(&self, image: &Image) -> ConnectionSettings {
        ConnectionSettings {
            is_automatic: self.is_automatic(),
            has_listener: self.has_listener(image),
            election_wait: self.client.config.election_wait,
        }
    }

    /// Asks all brokers at once, and returns what they have reported within `wait`.
    pub(crate) async fn ask(&self, image: &Image, questions: Questions, wait: Duration) -> Found {
        let mut requests = Vec::new();
        for (id, keys) in questions {
            if let Some(broker) = image.broker(id) {
                requests.push(self.ask_broker(image, broker, keys, wait));
            }
        }
        let mut all = Found::default();
        for found in join_all(requests).await {
            all.ends.extend(found.ends);
            all.denied.extend(found.denied);
            all.failed.extend(found.failed);
        }
        all
    }

    /// Drops the errors of the brokers that are no longer asked.
    pub(crate) fn forget_others(&self, questions: &Questions) {
        self.errors().retain(|id, _| questions.contains_key(id));
    }

    pub(super) fn error(&self, broker: &Broker) -> Option<String> {
        let errors = self.errors();
        let (epoch, error) = errors.get(&broker.id)?;
        (broker.is_active() && *epoch == broker.epoch).then(|| error.clone())
    }

    async fn ask_broker(
        &self,
        image: &Image,
        broker: &Broker,
        keys: Vec<Question>,
        wait: Duration,
    ) -> Found {
        let mut inquiries = Vec::new();
        for batch in keys.chunks(BATCH_PARTITIONS) {
            inquiries.push(inquiry(image, batch));
            tokio::task::yield_now().await;
        }
        // A connection of its own, so that no other request delays an election.
        let outcome = self
            .client
            .inquire(broker, &mut None, &mut inquiries, wait)
            .await;
        let denied: BTreeSet<TopicId> = inquiries
            .iter()
            .flat_map(|it| &it.denied)
            .copied()
            .collect();
        let topic = denied.first().and_then(|id| image.topic_by_id(*id));
        let denial = topic.map(|topic| {
            let fix = grant_on_topics(AclOperation::Read);
            format!("the broker denied access to topic {}; {fix}", topic.name)
        });
        let error = denial.or(outcome.err());
        let failed = error.iter().map(|_| broker.id).collect();
        self.record(broker, error);
        let ends = inquiries.into_iter().flat_map(|it| it.ends);
        let ends = ends.map(|(key, end)| (broker.id, key, end)).collect();
        Found {
            ends,
            denied,
            failed,
        }
    }

    fn record(&self, broker: &Broker, error: Option<String>) {
        let Some(error) = error else {
            self.errors().remove(&broker.id);
            return;
        };
        if self.error(broker).as_ref() != Some(&error) {
            let broker = broker.id.0;
            tracing::warn!(broker, %error, "failed to get log ends from a Kafka broker");
        }
        self.errors().insert(broker.id, (broker.epoch, error));
    }

    fn errors(&self) -> MutexGuard<'_, Errors> {
        self.errors.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn inquiry(image: &Image, questions: &[Question]) -> Inquiry {
    let mut inquiry = Inquiry::default();
    for question in questions {
        let (topic, id) = question.key;
        if let Some((topic, partition)) = image.topic_by_id(topic).zip(image.partition(topic, id)) {
            inquiry.add(topic.name.as_str(), partition, question.up_to);
        }
    }
    inquiry
}
