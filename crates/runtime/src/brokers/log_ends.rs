//! Asks brokers where their logs end, and remembers why that failed.
//!
//! Each broker is asked on a task of its own. That of a slow or throttled broker outlives its round,
//! so it loses no progress and delays no other broker's elections.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use arc_swap::ArcSwap;
use dmq_controller::elections::{ConnectionSettings, Found, LogEnds, Questions, SHORT_WAIT};
use dmq_kafka::client::advice::grant_on_topics;
use dmq_kafka::client::log_ends::Inquiry;
use dmq_kafka::client::{ClientError, discovery};
use dmq_metadata::longest_log::{LogEnd, Question, may_follow_power_cut};
use dmq_metadata::{Broker, BrokerEpoch, BrokerId, ClusterId, Image, LeaderEpoch, TopicId};
use futures::future::join_all;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::client::{Client, TIMED_OUT};
use super::{lock, uptime};
use crate::config::BrokersConfig;

/// Bounds how long one request occupies a broker's handler thread.
pub(super) const BATCH_PARTITIONS: usize = 1_000;
/// The timeout of a request doubles up to this while a broker is slow.
const TIMEOUT_MAX: Duration = Duration::from_mins(1);

pub(crate) struct LogEndClient {
    pub(crate) interval: Duration,
    pub(super) client: Client,
    /// Whether a broker has ever served the requests of a comparison.
    pub(super) has_worked: AtomicBool,
    /// The online brokers that had not reported all their log ends after the elections' last round.
    pub(crate) unanswered: ArcSwap<BTreeSet<BrokerId>>,
    /// What clients' requests have found and left running, so that a retry continues their work.
    requested: Mutex<(LogEnds, InFlight)>,
    errors: Mutex<BTreeMap<BrokerId, (BrokerEpoch, String)>>,
    /// Until when an election needs the whole quota that a broker allows the controller.
    reserved_until: Mutex<BTreeMap<BrokerId, Duration>>,
}

/// The requests that one caller's earlier rounds have left running. Dropping it cancels them.
#[derive(Default)]
pub(crate) struct InFlight(BTreeMap<BrokerId, Requests>);

struct Requests {
    broker_epoch: BrokerEpoch,
    /// The questions about offline partitions. Only their responses stay true after the round.
    lasting: BTreeMap<Question, LeaderEpoch>,
    progress: watch::Sender<Progress>,
    _task: JoinSet<()>,
}

impl Requests {
    /// Whether a response to this question is still true.
    fn holds(&self, image: &Image, question: &Question) -> bool {
        let asked_at = self.lasting.get(question).copied();
        asked_at.is_some() && asked_at == offline_epoch(image, question)
    }

    fn is_current(&self, image: &Image, broker: BrokerId) -> bool {
        let online = image.broker(broker).filter(|it| !it.fenced);
        online.is_some_and(|it| it.epoch == self.broker_epoch)
            && self.lasting.keys().any(|it| self.holds(image, it))
    }
}

#[derive(Default)]
struct Progress {
    /// What no round has collected yet.
    ends: Vec<(Question, LogEnd)>,
    denied: BTreeSet<TopicId>,
    stage: Stage,
    /// The uptime by which the next response is due, once there has been one.
    expected_by: Duration,
}

impl Progress {
    fn is_responding(&self) -> bool {
        self.stage == Stage::Slow && uptime() < self.expected_by
    }
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Asking,
    /// Still asking, but rounds no longer wait for that.
    Slow,
    Done,
    Failed,
}

impl LogEndClient {
    pub(super) fn new(config: &BrokersConfig, cluster: ClusterId) -> Self {
        Self {
            interval: config.interval,
            client: Client::new(config, cluster),
            has_worked: AtomicBool::new(false),
            unanswered: ArcSwap::default(),
            requested: Mutex::default(),
            errors: Mutex::default(),
            reserved_until: Mutex::default(),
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
            has_worked: self.has_worked.load(Ordering::Relaxed),
            election_wait: self.client.config.election_wait,
        }
    }

    /// Asks all brokers at once, and returns what they have reported within `wait`, or since the
    /// last round. A broker that is still busy gets its new questions in a later round.
    pub(crate) async fn ask(
        self: &Arc<Self>,
        image: &Image,
        questions: Questions,
        wait: Duration,
        in_flight: &mut InFlight,
    ) -> Found {
        let earlier = &mut in_flight.0;
        earlier.retain(|broker, requests| requests.is_current(image, *broker));
        let asked = questions.into_iter().filter_map(|(id, questions)| {
            let broker = image.broker(id)?;
            Some(self.ask_broker(image, broker, questions, wait, earlier.remove(&id)))
        });
        let mut all = Found::default();
        for (found, unfinished) in join_all(asked).await {
            all.ends.extend(found.ends);
            all.denied.extend(found.denied);
            all.failed.extend(found.failed);
            all.busy.extend(found.busy);
            in_flight.0.extend(unfinished);
        }
        all
    }

    /// Takes what earlier requests have left. A broker that has stopped responding must get a new
    /// connection before it counts as silent, so its task is cancelled.
    pub(crate) fn take_requested(&self) -> (LogEnds, InFlight) {
        let (ends, mut in_flight) = mem::take(&mut *lock(&self.requested));
        in_flight.0.retain(|_, requests| {
            let progress = requests.progress.borrow();
            progress.stage == Stage::Done || progress.is_responding()
        });
        (ends, in_flight)
    }

    /// Leaves a request's work for a retry, beside that of concurrent requests.
    pub(crate) fn leave_requested(&self, image: &Image, ends: LogEnds, in_flight: InFlight) {
        let (all_ends, all_in_flight) = &mut *lock(&self.requested);
        all_ends.merge(image, ends);
        for (broker, requests) in in_flight.0 {
            all_in_flight.0.entry(broker).or_insert(requests);
        }
    }

    /// Drops the errors of the brokers that are no longer asked.
    pub(super) fn retain_errors(&self, is_asked: impl Fn(BrokerId) -> bool) {
        lock(&self.errors).retain(|id, _| is_asked(*id));
    }

    pub(super) fn error(&self, broker: &Broker) -> Option<String> {
        let errors = lock(&self.errors);
        let (epoch, error) = errors.get(&broker.id)?;
        (broker.is_active() && *epoch == broker.epoch).then(|| error.clone())
    }

    /// Whether periodic requests must pause, because they would keep an election's throttled.
    pub(super) fn is_reserved(&self, broker: BrokerId) -> bool {
        let reserved = lock(&self.reserved_until);
        reserved.get(&broker).is_some_and(|until| uptime() < *until)
    }

    pub(super) fn record(&self, broker: &Broker, error: Option<String>) {
        let Some(error) = error else {
            lock(&self.errors).remove(&broker.id);
            return;
        };
        if self.error(broker).as_ref() != Some(&error) {
            let broker = broker.id.0;
            tracing::warn!(broker, %error, "failed to get log ends from a Kafka broker");
        }
        lock(&self.errors).insert(broker.id, (broker.epoch, error));
    }

    async fn ask_broker(
        self: &Arc<Self>,
        image: &Image,
        broker: &Arc<Broker>,
        questions: Vec<Question>,
        wait: Duration,
        earlier: Option<Requests>,
    ) -> (Found, Option<(BrokerId, Requests)>) {
        // A task for other partitions might never finish.
        let earlier = earlier.filter(|it| questions.iter().any(|asked| it.holds(image, asked)));
        let is_new = earlier.is_none();
        let requests = earlier.unwrap_or_else(|| self.start(image, broker, questions));
        let mut updates = requests.progress.subscribe();
        let settled = updates.wait_for(|progress| progress.stage != Stage::Asking);
        // A healthy broker can outlast the short rounds of a client's request.
        let is_late = timeout(wait, settled).await.is_err() && wait >= SHORT_WAIT;
        if is_late && self.error(broker).is_none() {
            self.record(broker, Some(TIMED_OUT.to_owned()));
        }
        let mut found = Found::default();
        let mut stage = Stage::Slow;
        requests.progress.send_modify(|progress| {
            if progress.stage == Stage::Asking {
                progress.stage = Stage::Slow;
            }
            stage = progress.stage;
            let ends = mem::take(&mut progress.ends).into_iter();
            let ends = ends.filter(|(question, _)| is_new || requests.holds(image, question));
            found.ends = ends.map(|(it, end)| (broker.id, it, end)).collect();
            found.denied.clone_from(&progress.denied);
            if progress.is_responding() || !found.ends.is_empty() {
                found.busy.insert(broker.id);
            }
        });
        if stage == Stage::Failed {
            found.failed.insert(broker.id);
        }
        (
            found,
            (stage == Stage::Slow).then_some((broker.id, requests)),
        )
    }

    fn start(
        self: &Arc<Self>,
        image: &Image,
        broker: &Arc<Broker>,
        questions: Vec<Question>,
    ) -> Requests {
        let with_epoch = |it: &Question| Some((*it, offline_epoch(image, it)?));
        let lasting = questions.iter().filter_map(with_epoch).collect();
        let progress = watch::Sender::new(Progress::default());
        let mut task = JoinSet::new();
        task.spawn({
            let client = Arc::clone(self);
            let image = image.clone();
            let broker = Arc::clone(broker);
            let progress = progress.clone();
            async move {
                let outcome = client.search(&image, &broker, &questions, &progress).await;
                let stage = outcome.as_ref().map_or(Stage::Failed, |()| Stage::Done);
                let denial = denial(&image, &progress.borrow().denied);
                client.record(&broker, outcome.err().or(denial));
                progress.send_modify(|progress| progress.stage = stage);
            }
        });
        Requests {
            broker_epoch: broker.epoch,
            lasting,
            progress,
            _task: task,
        }
    }

    /// Never gives up on a broker that is merely slow. The election decides how long that may take.
    async fn search(
        &self,
        image: &Image,
        broker: &Broker,
        questions: &[Question],
        progress: &watch::Sender<Progress>,
    ) -> Result<(), String> {
        let report_slow = |reason: String| {
            self.record(broker, Some(reason));
            progress.send_modify(|progress| progress.stage = Stage::Slow);
        };
        let publish = |inquiry: &mut Inquiry| {
            let backoff = inquiry.backoff();
            let until = uptime() + backoff + SHORT_WAIT;
            progress.send_modify(|progress| {
                progress.ends.append(&mut inquiry.ends);
                progress.expected_by = until;
                if !backoff.is_zero() {
                    // A throttled request may time out, and back off again on a new connection.
                    progress.expected_by += TIMEOUT_MAX + backoff;
                }
            });
            if backoff >= SHORT_WAIT {
                lock(&self.reserved_until).insert(broker.id, until);
                report_slow(ClientError::Throttled.to_string());
            }
            Ok(())
        };
        // A connection of its own, so that no other request delays an election.
        let mut connection = None;
        let mut timeout = SHORT_WAIT;
        for batch in questions.chunks(BATCH_PARTITIONS) {
            let mut inquiry = inquiry(image, batch);
            while let Err(error) = (self.client)
                .inquire(broker, &mut connection, &mut inquiry, timeout, &publish)
                .await
            {
                if !error.is_slow {
                    return Err(error.reason);
                }
                report_slow(error.reason);
                timeout = TIMEOUT_MAX.min(timeout * 2);
            }
            progress.send_modify(|progress| progress.denied.extend(inquiry.denied.keys()));
        }
        Ok(())
    }
}

fn offline_epoch(image: &Image, question: &Question) -> Option<LeaderEpoch> {
    let partition = image.partition(question.key.0, question.key.1)?;
    partition.leader.is_none().then_some(partition.leader_epoch)
}

fn denial(image: &Image, denied: &BTreeSet<TopicId>) -> Option<String> {
    let topic = &image.topic_by_id(*denied.first()?)?.name;
    let fix = grant_on_topics();
    Some(format!("the broker denied access to topic {topic}; {fix}"))
}

fn inquiry(image: &Image, questions: &[Question]) -> Inquiry {
    let mut inquiry = Inquiry::default();
    for question in questions {
        let (topic, id) = question.key;
        if let Some((topic, partition)) = image.topic_by_id(topic).zip(image.partition(topic, id)) {
            inquiry.add(topic.name.as_str(), partition, question.up_to);
            if question.up_to.is_none() && may_follow_power_cut(image, partition) {
                inquiry.find_gap(question.key, image.is_compacted(topic.id));
            }
        }
    }
    inquiry
}

#[cfg(test)]
mod tests;
