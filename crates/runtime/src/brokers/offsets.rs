//! Asks brokers for the offsets that the stall detector samples.
//!
//! Each broker has one connection, and a task while it is asked, so one that hangs delays nothing.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dmq_controller::elections::SHORT_WAIT;
use dmq_controller::stalls::{Mark, Question, Reading};
use dmq_kafka::client::log_ends::Inquiry;
use dmq_metadata::longest_log::LogEnd;
use dmq_metadata::{Broker, BrokerEpoch, BrokerId, Image, LeaderEpoch, PartitionKey, TopicId};
use tokio::task::JoinSet;

use super::source::Connection;
use super::{LogEndClient, lock, uptime};

/// Each failure in a row adds this to the backoff. The first has none, because a broker closes idle
/// connections, and those whose SASL session has expired.
const BACKOFF_STEP: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(10);
/// A denial is forgotten if its topic is not sampled for this long after a retry is due.
const DENIAL_EXPIRY: Duration = Duration::from_mins(1);

/// Dropping it cancels the requests and closes the connections.
pub(crate) struct OffsetProbes {
    client: Arc<LogEndClient>,
    /// Each is locked during its broker's requests and backoff.
    links: BTreeMap<(BrokerId, BrokerEpoch), Arc<tokio::sync::Mutex<Link>>>,
    responses: Arc<Mutex<Responses>>,
    tasks: JoinSet<()>,
}

#[derive(Default)]
struct Link {
    connection: Option<Connection>,
    backoff: Duration,
}

#[derive(Default)]
struct Responses {
    readings: Vec<Reading>,
    /// When each denied topic is retried. Brokers log every denial.
    denied: BTreeMap<TopicId, Duration>,
}

impl OffsetProbes {
    pub(crate) fn new(client: Arc<LogEndClient>) -> Self {
        Self {
            client,
            links: BTreeMap::new(),
            responses: Arc::default(),
            tasks: JoinSet::new(),
        }
    }

    /// Returns at once. Drops the questions for brokers that are still busy with earlier ones, and
    /// for those whose quota an election needs.
    pub(crate) fn ask(&mut self, image: &Image, questions: Vec<Question>) {
        while self.tasks.try_join_next().is_some() {}
        self.links
            .retain(|(id, epoch), _| image.broker(*id).is_some_and(|it| it.epoch == *epoch));
        let (mut responses, now) = (lock(&self.responses), uptime());
        responses
            .denied
            .retain(|_, retry| now < *retry + DENIAL_EXPIRY);
        let mut by_broker = BTreeMap::<BrokerId, Vec<_>>::new();
        for question in questions {
            let inquiry = responses.inquiry(image, &question, now);
            by_broker
                .entry(question.broker)
                .or_default()
                .push((question, inquiry));
        }
        drop(responses);
        by_broker.retain(|id, _| !self.client.is_reserved(*id));
        for (id, asked) in by_broker {
            let Some(broker) = image.broker(id).cloned() else {
                continue;
            };
            let link = self.links.entry((id, broker.epoch)).or_default();
            if let Ok(mut link) = Arc::clone(link).try_lock_owned() {
                let (client, responses) = (Arc::clone(&self.client), Arc::clone(&self.responses));
                self.tasks
                    .spawn(async move { link.ask(&client, &broker, asked, &responses).await });
            }
        }
    }

    /// Returns what has arrived since the last call.
    pub(crate) fn take_readings(&self) -> Vec<Reading> {
        std::mem::take(&mut lock(&self.responses).readings)
    }
}

impl Link {
    async fn ask(
        &mut self,
        log_ends: &LogEndClient,
        broker: &Broker,
        asked: Vec<(Question, Inquiry)>,
        responses: &Mutex<Responses>,
    ) {
        for (question, mut inquiry) in asked {
            let kept = &mut self.connection;
            let asked =
                (log_ends.client).inquire(broker, kept, &mut inquiry, SHORT_WAIT, &|_| Ok(()));
            if let Err(error) = asked.await {
                // The periodic requests for sizes and log ends report a failure that lasts.
                let broker = broker.id.0;
                let error = error.reason;
                tracing::debug!(broker, error, "failed to get offsets from a Kafka broker");
                tokio::time::sleep(self.backoff).await;
                self.backoff = (self.backoff + BACKOFF_STEP).min(BACKOFF_MAX);
                return;
            }
            self.backoff = Duration::ZERO;
            lock(responses).record(&question, inquiry, log_ends.interval);
        }
    }
}

impl Responses {
    fn inquiry(&self, image: &Image, question: &Question, now: Duration) -> Inquiry {
        let named = question.partitions.iter().filter_map(|&(key, epoch)| {
            let is_due = self.denied.get(&key.0).is_none_or(|retry| *retry <= now);
            let topic = image.topic_by_id(key.0).filter(|_| is_due)?;
            Some((topic.name.as_str(), key, epoch))
        });
        Inquiry::of_offsets(named, question.mark == Mark::HighWatermark)
    }

    fn record(&mut self, question: &Question, inquiry: Inquiry, retry_after: Duration) {
        let (broker, mark, at) = (question.broker, question.mark, uptime());
        let ends = inquiry
            .ends
            .into_iter()
            .map(|(asked, end)| (asked.key, end));
        let ends: BTreeMap<PartitionKey, LogEnd> = ends.collect();
        for (topic, _) in ends.keys() {
            self.denied.remove(topic);
        }
        self.denied.extend(
            inquiry
                .denied
                .keys()
                .map(|topic| (*topic, at + retry_after)),
        );
        let offset = |&(key, epoch): &(PartitionKey, LeaderEpoch)| {
            Some((key, epoch, ends.get(&key)?.offset))
        };
        let offsets: Vec<_> = question.partitions.iter().filter_map(offset).collect();
        // If all topics are denied, no request was sent, so nothing shows that the broker responds.
        if !offsets.is_empty() {
            self.readings.push(Reading {
                broker,
                mark,
                at,
                offsets,
            });
        }
    }
}

#[cfg(test)]
mod tests;
