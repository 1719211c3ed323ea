//! Clients that write all the time, follow the controller, repeat what has no known outcome, and note everything.
//!
//! Every client makes topics of its own and changes a partition of its own, one write after the other. A write is
//! repeated with the same `Idempotency-Key` until its outcome is known, so that at the end every write has exactly one.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context as _, bail, ensure};
use dmq_api::rest::PREFIX;
use dmq_api::rest::brokers::{BrokerResponse, HeartbeatResponse};
use dmq_api::rest::topics::{PartitionResponse, TopicResponse};
use dmq_testkit::checkers::{History, Write};
use reqwest::Method;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::rest::{Answer, Rest, decided, was_sent};
use crate::wait::wait_until;

/// The topic whose partitions the clients change.
pub(super) const CHAIN_TOPIC: &str = "load";

/// Registers brokers 101, 102 and 103 at the controller and waits until they are unfenced. Give the nodes a long
/// `broker.session-timeout-ms`, since nobody sends their heartbeats.
pub async fn play_brokers(controller: &Rest) -> anyhow::Result<Vec<(u32, u64)>> {
    let mut epochs = Vec::new();
    for id in [101, 102, 103] {
        let body = json!({ "id": id, "host": "127.0.0.1", "port": 9092 });
        let answer = post_until_decided(controller, "/brokers", &body).await?;
        let epoch = answer.success()?.body::<BrokerResponse>()?.broker_epoch;
        unfence(std::slice::from_ref(controller), id, epoch).await?;
        epochs.push((id, epoch));
    }
    Ok(epochs)
}

/// Says for a broker that it lives, to whichever of the nodes is the controller, until it is unfenced. A refusal that will not
/// change is an error at once.
pub async fn unfence(nodes: &[Rest], id: u32, epoch: u64) -> anyhow::Result<()> {
    let (path, beat) = (
        format!("/brokers/{id}/heartbeat"),
        json!({ "brokerEpoch": epoch }),
    );
    // What each node said in the last round.
    let mut said = Vec::new();
    let verdict = wait_until(&format!("broker {id} is unfenced"), async || {
        said.clear();
        for node in nodes {
            match post_to_controller(node, &path, &beat).await {
                Ok(answer) if answer.may_repeat() || answer.json["isFenced"] == json!(true) => {
                    said.push(answer.text);
                }
                Ok(answer) => return Ok(Some(answer)),
                Err(error) => said.push(format!("{error:#}")),
            }
        }
        Ok(None)
    })
    .await;
    let answer = verdict.with_context(|| format!("the last answers:\n{}", said.join("\n")))?;
    answer.success()?.body::<HeartbeatResponse>().map(drop)
}

/// Repeats a request while the quorum has no controller that is ready. A new controller sets the feature level first.
async fn post_until_decided(node: &Rest, path: &str, body: &Value) -> anyhow::Result<Answer> {
    let ask = async || post_to_controller(node, path, body).await.map(Some);
    let is_early = |answer: &Answer| answer.status == 503 && answer.may_repeat();
    let what = format!("POST {path} is decided");
    decided(&what, ask, |answer| !is_early(answer)).await
}

/// A slow disk can move the controller at any time. A broker then follows the refusal.
async fn post_to_controller(node: &Rest, path: &str, body: &Value) -> anyhow::Result<Answer> {
    let answer = node.post(path, body).await?;
    match answer.json["leaderUrl"].as_str() {
        Some(url) if answer.code() == "NOT_CONTROLLER" => node.to(url).post(path, body).await,
        _ => Ok(answer),
    }
}

/// Running clients.
#[derive(Debug)]
pub struct Load {
    stop: watch::Sender<bool>,
    clients: JoinSet<anyhow::Result<Vec<Write>>>,
    counters: Vec<Arc<Counters>>,
}

/// What a client has done so far.
#[derive(Debug, Default)]
struct Counters {
    acknowledged: AtomicU64,
    /// Answers of any kind, broken connections included.
    answered: AtomicU64,
    /// Attempts that may have taken effect, or not: only a repetition told.
    doubts: AtomicU64,
}

impl Load {
    /// Prepares a topic and lets `clients` write to the nodes at these REST ports.
    pub async fn start(controller: &Rest, ports: &[u16], clients: u32) -> anyhow::Result<Self> {
        let brokers = play_brokers(controller).await?;
        let body =
            json!({ "topicName": CHAIN_TOPIC, "numPartitions": clients, "replicationFactor": 3 });
        let created = post_until_decided(controller, "/topics", &body).await?;
        created.success()?;
        let topic = controller
            .get(&format!("/topics/{CHAIN_TOPIC}?consistency=linearizable"))
            .await?
            .body::<TopicResponse>()?;
        let (stop, stopped) = watch::channel(false);
        let mut load = Self {
            stop,
            clients: JoinSet::new(),
            counters: Vec::new(),
        };
        for (number, partition) in (0..).zip(topic.partitions) {
            let counters = Arc::new(Counters::default());
            let chain = Chain::of(partition, &brokers)?;
            let client = Client::new(number, ports, chain, Arc::clone(&counters))?;
            load.clients.spawn(client.run(stopped.clone()));
            load.counters.push(counters);
        }
        Ok(load)
    }

    /// Writes that were acknowledged so far.
    pub fn acknowledged(&self) -> u64 {
        self.counters
            .iter()
            .map(|counters| counters.acknowledged.load(Ordering::Relaxed))
            .sum()
    }

    /// Attempts so far of which nobody knew at first whether they took effect.
    pub fn doubts(&self) -> u64 {
        self.counters
            .iter()
            .map(|counters| counters.doubts.load(Ordering::Relaxed))
            .sum()
    }

    /// Waits until `more` further writes were acknowledged.
    pub async fn progress(&self, more: u64) -> anyhow::Result<()> {
        let goal = self.acknowledged() + more;
        wait_until(
            &format!("{more} more writes are acknowledged"),
            async || Ok((self.acknowledged() >= goal).then_some(())),
        )
        .await
    }

    /// How many answers each client has had: if one stands still while others move, its request hangs.
    pub fn answers(&self) -> Vec<u64> {
        self.counters
            .iter()
            .map(|counters| counters.answered.load(Ordering::Relaxed))
            .collect()
    }

    /// Lets every client bring its write to an end and returns what they noted.
    pub async fn finish(mut self) -> anyhow::Result<History> {
        self.stop.send_replace(true);
        let mut history = History::default();
        while let Some(client) = self.clients.join_next().await {
            history.writes.extend(client.context("a client died")??);
        }
        Ok(history)
    }
}

/// A partition that only one client changes.
#[derive(Debug)]
struct Chain {
    partition: PartitionResponse,
    leader: u32,
    broker_epoch: u64,
}

impl Chain {
    fn of(partition: PartitionResponse, brokers: &[(u32, u64)]) -> anyhow::Result<Self> {
        let leader = partition.leader_id.context("no leader")?;
        let broker = brokers.iter().find(|(id, _)| *id == leader);
        Ok(Self {
            partition,
            leader,
            broker_epoch: broker.context("nobody plays the leader")?.1,
        })
    }

    /// The next change: the leader alone, and all replicas again.
    fn body(&self) -> Value {
        let now = &self.partition;
        let isr = if now.partition_epoch.is_multiple_of(2) {
            vec![self.leader]
        } else {
            now.replicas.clone()
        };
        json!({
            "brokerId": self.leader,
            "brokerEpoch": self.broker_epoch,
            "leaderEpoch": now.leader_epoch,
            "partitionEpoch": now.partition_epoch,
            "isr": isr,
        })
    }
}

struct Client {
    number: u32,
    nodes: Vec<Rest>,
    /// Position of the node that is asked next.
    target: usize,
    chain: Chain,
    counters: Arc<Counters>,
}

impl Client {
    fn new(
        number: u32,
        ports: &[u16],
        chain: Chain,
        counters: Arc<Counters>,
    ) -> anyhow::Result<Self> {
        let nodes = ports
            .iter()
            .map(|port| Rest::new(*port))
            .collect::<anyhow::Result<_>>()?;
        Ok(Self {
            number,
            nodes,
            target: number as usize % ports.len(),
            chain,
            counters,
        })
    }

    async fn run(mut self, stopped: watch::Receiver<bool>) -> anyhow::Result<Vec<Write>> {
        let mut writes = Vec::new();
        let mut count = 0_u64;
        while !*stopped.borrow() {
            let write = if count.is_multiple_of(2) {
                self.create(count).await?
            } else {
                self.update(count).await?
            };
            self.counters.acknowledged.fetch_add(1, Ordering::Relaxed);
            writes.push(write);
            count += 1;
        }
        Ok(writes)
    }

    async fn create(&mut self, count: u64) -> anyhow::Result<Write> {
        let topic = format!("c{}-{count}", self.number);
        let body = json!({ "topicName": topic, "numPartitions": 1, "replicationFactor": 1 });
        let answer = self.insist(Method::POST, "/topics", &body, count).await?;
        Ok(Write::Created {
            topic,
            index: answer.number("createdIndex")?,
        })
    }

    async fn update(&mut self, count: u64) -> anyhow::Result<Write> {
        let known = &self.chain.partition;
        let (partition, before) = (known.partition_id, known.partition_epoch);
        let path = format!("/topics/{CHAIN_TOPIC}/partitions/{partition}");
        let body = self.chain.body();
        let answer = self.insist(Method::PATCH, &path, &body, count).await?;
        self.chain.partition = answer.body()?;
        let epoch = self.chain.partition.partition_epoch;
        ensure!(
            epoch == before + 1,
            "partition {partition}: epoch {epoch} follows {before}"
        );
        Ok(Write::Changed {
            topic: CHAIN_TOPIC.to_owned(),
            partition: partition.into(),
            epoch: epoch.into(),
            index: answer.index()?,
        })
    }

    /// Repeats one write until it is done. Anything but a success and a retriable refusal is an error of the server:
    /// nobody else writes to these topics.
    async fn insist(
        &mut self,
        method: Method,
        path: &str,
        body: &Value,
        count: u64,
    ) -> anyhow::Result<Answer> {
        let key = format!("client-{}-write-{count}", self.number);
        let path = format!("{PREFIX}{path}");
        loop {
            let node = &self.nodes[self.target];
            let headers = [("idempotency-key", key.as_str())];
            let answer = node
                .send(method.clone(), &path, Some(body.to_string()), &headers)
                .await;
            self.counters.answered.fetch_add(1, Ordering::Relaxed);
            if is_doubtful(&answer) {
                self.counters.doubts.fetch_add(1, Ordering::Relaxed);
            }
            match answer {
                Ok(answer) if answer.is_success() => return Ok(answer),
                Ok(answer) if answer.may_repeat() => self.follow(&answer).await,
                Ok(answer) => bail!("{method} {path} {body}: {} {}", answer.status, answer.text),
                // Nobody answers there; whether the write was done is unknown, hence the key.
                Err(_) => self.next().await,
            }
        }
    }

    /// Asks the node that the answer names as the controller, or the next one.
    async fn follow(&mut self, answer: &Answer) {
        let named = answer.controller().map(|id| id as usize);
        match named {
            Some(id) if id - 1 != self.target && id <= self.nodes.len() => self.target = id - 1,
            _ => self.next().await,
        }
    }

    async fn next(&mut self) {
        self.target = (self.target + 1) % self.nodes.len();
        // A quorum without a controller is not to be drowned in questions.
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
}

/// Whether an attempt may have taken effect without saying so. One that did not even connect did not.
fn is_doubtful(answer: &anyhow::Result<Answer>) -> bool {
    match answer {
        Ok(answer) => answer.json["outcomeUnknown"] == json!(true),
        Err(error) => was_sent(error),
    }
}
