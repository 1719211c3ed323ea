//! A single client. It generates random calls, records every attempt, and deliberately abandons or
//! resends some writes.

use std::sync::Arc;
use std::time::Duration;

use dmq_api::rest::brokers::BrokerResponse;
use dmq_api::rest::topics::{PartitionResponse, TopicResponse};
use dmq_checkers::operation::{Call, EXTRA_BROKER, Freshness, Operation, Outcome, REPLICAS};
use dmq_ids::SeededRng;
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval};

use super::shared::Shared;
use super::topics::Topics;
use crate::load::{Client, Event, Request, brokers};
use crate::wait::wait_until;

/// Request timeout. A request that times out has an unknown outcome.
pub(super) const TIMEOUT: Duration = Duration::from_millis(400);
/// One in this many write attempts also waits for the controller's database.
const PROJECTED_ONCE_IN: usize = 10;
/// Maximum number of attempts per write.
const ATTEMPTS_MAX: u32 = 40;
/// One in this many writes is resent with the same idempotency key after getting a response.
const REPEAT_ONCE_IN: usize = 10;
/// One in this many writes with an unknown outcome is abandoned. The rest are retried until they
/// get a response.
const GIVE_UP_ONCE_IN: usize = 4;

pub(super) struct Actor {
    number: u32,
    shared: Arc<Shared>,
    rng: SeededRng,
    client: Client,
    /// Highest log index seen in any response.
    seen_index: u64,
}

impl Actor {
    pub(super) fn new(number: u32, seed: u64, shared: Arc<Shared>) -> Self {
        let seed = seed.wrapping_mul(1_000_003).wrapping_add(u64::from(number));
        let client = Client::new(shared.nodes().clone(), 0, Arc::clone(&shared.meter));
        Self {
            number,
            shared,
            rng: SeededRng::new(seed),
            client,
            seen_index: 0,
        }
    }

    /// Registers and unfences the brokers. The checkers need the registrations in the history.
    pub(super) async fn start_brokers(mut self) -> anyhow::Result<()> {
        for id in REPLICAS {
            let call = Call::RegisterBroker(id, self.shared.fresh());
            let request = request(&call)?;
            let broker: BrokerResponse = wait_until("a fake broker is registered", async || {
                match self.attempt(&call, &request).await {
                    Outcome::Done { body, .. } => Ok(Some(serde_json::from_str(&body)?)),
                    _ => Ok(None),
                }
            })
            .await?;
            brokers::unfence(&mut self.client, id, broker.broker_epoch).await?;
            self.shared
                .topics()
                .broker_epochs
                .insert(id, broker.broker_epoch);
        }
        Ok(())
    }

    /// Starts at most one operation per `period`, until `stopped`. Reads are never retried.
    pub(super) async fn run(
        mut self,
        period: Duration,
        stopped: watch::Receiver<bool>,
    ) -> anyhow::Result<()> {
        let mut due = interval(period);
        due.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while !*stopped.borrow() {
            due.tick().await;
            let call = self.draw();
            let request = request(&call)?;
            if call.is_write() {
                self.write(&call, &request, &stopped).await;
            } else {
                self.attempt(&call, &request).await;
            }
        }
        Ok(())
    }

    /// Picks the next call, with about three writes for every five reads.
    fn draw(&mut self) -> Call {
        let (topic, seen) = self.shared.topics().draw(&mut self.rng);
        match self.rng.weighted(&[36, 2, 38, 12, 6, 2, 4, 2]) {
            0 => self.draw_write(topic, seen),
            1 => Call::RegisterBroker(self.draw_broker_or_extra(), self.shared.fresh()),
            2 => Call::GetTopic(topic, Freshness::Linearizable),
            3 => Call::GetTopic(topic, self.local()),
            4 => self.list(Freshness::Linearizable),
            5 => self.list(Freshness::Local(0)),
            6 => Call::GetBroker(self.draw_broker_or_extra(), Freshness::Linearizable),
            _ => Call::simple_write(self.shared.fresh(), topic),
        }
    }

    fn draw_write(&mut self, topic: Arc<str>, seen: Option<PartitionResponse>) -> Call {
        let create = |mark| Call::CreateTopic(Arc::clone(&topic), mark);
        let Some((leader, seen)) = seen.and_then(|seen| Some((seen.leader_id?, seen))) else {
            return match self.rng.weighted(&[8, 1, 1]) {
                0 => create(self.shared.fresh()),
                1 => Call::DeleteTopic(topic),
                _ => Call::ElectLeader(topic, self.draw_broker()),
            };
        };
        match self.rng.weighted(&[10, 3, 3, 2]) {
            0 => self.draw_update(topic, leader, &seen),
            1 => Call::ElectLeader(topic, self.draw_broker()),
            2 => Call::DeleteTopic(topic),
            _ => create(self.shared.fresh()),
        }
    }

    /// Builds an update that shrinks the ISR to the leader or expands it to all replicas.
    fn draw_update(&mut self, topic: Arc<str>, leader: u32, seen: &PartitionResponse) -> Call {
        let shrinks = (seen.isr.len() > 1) != self.rng.once_in(8);
        let isr = if shrinks {
            vec![leader]
        } else {
            REPLICAS.to_vec()
        };
        let broker_epoch = self.shared.topics().broker_epochs.get(&leader).copied();
        Call::UpdatePartition {
            topic,
            leader,
            broker_epoch: broker_epoch.unwrap_or_default(),
            leader_epoch: seen.leader_epoch,
            partition_epoch: seen.partition_epoch,
            isr,
        }
    }

    fn draw_broker(&mut self) -> u32 {
        REPLICAS[self.rng.below(REPLICAS.len())]
    }

    fn draw_broker_or_extra(&mut self) -> u32 {
        if self.rng.once_in(3) {
            EXTRA_BROKER
        } else {
            self.draw_broker()
        }
    }

    fn local(&mut self) -> Freshness {
        let min_index = if self.rng.once_in(2) {
            self.seen_index
        } else {
            0
        };
        Freshness::Local(min_index)
    }

    fn list(&mut self, freshness: Freshness) -> Call {
        let prefix = Topics::draw_prefix(&mut self.rng);
        Call::ListTopics(prefix, freshness)
    }

    /// Sends a write to the controller and retries until it gets a response or gives up.
    async fn write(&mut self, call: &Call, request: &Request, stopped: &watch::Receiver<bool>) {
        let mut repeats = self.rng.once_in(REPEAT_ONCE_IN);
        let mut unknown = false;
        for _ in 0..ATTEMPTS_MAX {
            let is_done = match self.attempt(call, request).await {
                Outcome::Done { .. } | Outcome::Rejected { at: Some(_), .. } => {
                    unknown = false;
                    !std::mem::take(&mut repeats)
                }
                Outcome::Rejected { at: None, .. } => false,
                Outcome::Unknown | Outcome::Broken { .. } => {
                    unknown = true;
                    self.rng.once_in(GIVE_UP_ONCE_IN)
                }
            };
            if is_done || *stopped.borrow() {
                break;
            }
        }
        if let Some(topic) = call.topic().filter(|_| unknown) {
            self.shared.topics().record_abandoned(topic);
        }
    }
}

/// Sending requests and tracking the state seen in responses.
impl Actor {
    /// Sends a write to the controller if it is known, and anything else to a random node.
    async fn attempt(&mut self, call: &Call, request: &Request) -> Outcome {
        let nodes = self.shared.nodes().clone();
        let turn = self.rng.below(nodes.len());
        let node = nodes[turn].clone();
        self.client.set_nodes(nodes, turn);
        let mut request = request.clone();
        request
            .path
            .push(if request.path.contains('?') { '&' } else { '?' });
        request.path += &query(call, self.rng.once_in(PROJECTED_ONCE_IN));
        let (attempt, event) = if call.is_write() {
            (self.client.attempt(&request).await, Event::Write)
        } else {
            (self.client.attempt_at(&node, &request).await, Event::Read)
        };
        let operation = Operation {
            client: self.number,
            node: attempt.node.unwrap_or_default(),
            call: call.clone(),
            key: request.key,
            invoked: attempt.invoked,
            returned: Some(attempt.returned),
            outcome: attempt.outcome.clone(),
        };
        if operation.is_decided() {
            self.shared.meter.record_at(event, attempt.returned);
        }
        self.shared.history().push(operation);
        self.learn(call, &attempt.outcome);
        attempt.outcome
    }

    fn learn(&mut self, call: &Call, outcome: &Outcome) {
        match outcome {
            Outcome::Done { index, body, .. } => {
                self.seen_index = self.seen_index.max(*index);
                self.learn_state(call, body);
            }
            Outcome::Rejected {
                code,
                at: Some((index, _)),
                ..
            } => {
                self.seen_index = self.seen_index.max(*index);
                if let (Some(topic), "UNKNOWN_TOPIC_OR_PARTITION") = (call.topic(), &**code) {
                    self.shared.topics().record_state(topic, None);
                }
            }
            Outcome::Rejected { at: None, .. } | Outcome::Unknown | Outcome::Broken { .. } => {}
        }
    }

    /// Records the topic state from a response. Local reads are ignored because they may be stale.
    fn learn_state(&self, call: &Call, body: &str) {
        let local = matches!(call.freshness(), Some(Freshness::Local(..)));
        let Some(topic) = call.topic().filter(|_| !local) else {
            return;
        };
        let seen = match call {
            Call::UpdatePartition { .. } | Call::ElectLeader(..) => serde_json::from_str(body).ok(),
            _ => serde_json::from_str::<TopicResponse>(body)
                .ok()
                .and_then(|topic| topic.partitions.into_iter().next()),
        };
        self.shared.topics().record_state(topic, seen);
    }
}

fn request(call: &Call) -> anyhow::Result<Request> {
    let (method, path, body) = call.request();
    let request = Request::new(method.parse()?, path, body);
    Ok(if call.is_write() {
        request.keyed()
    } else {
        request
    })
}

fn query(call: &Call, projected: bool) -> String {
    let timeout = TIMEOUT.as_millis();
    match call.freshness() {
        None if projected => format!("timeoutMs={timeout}"),
        None => format!("ack=applied&timeoutMs={timeout}"),
        Some(Freshness::Linearizable) => format!("consistency=linearizable&timeoutMs={timeout}"),
        Some(Freshness::Local(0)) => String::new(),
        Some(Freshness::Local(min_index)) => format!("minIndex={min_index}&timeoutMs={timeout}"),
    }
}
