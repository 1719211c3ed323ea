//! One hundred fake brokers lag, crash, shut down and restart while controllers are killed.

use std::collections::BTreeMap;

use anyhow::{Context as _, ensure};
use dmq_api::rest::batch::BatchResponse;
use dmq_api::rest::brokers::HeartbeatResponse;
use dmq_api::rest::topics::PartitionResponse;
use dmq_harness::local::{
    HttpResponse, Quorum, QuorumOptions, Rest, WAIT_TIMEOUT, check_rows, wait_until,
};
use dmq_ids::SeededRng;
use reqwest::Method;
use serde_json::{Value, json};

use super::mirror::{Mirror, events};
use super::{seed, url, write};

const BROKERS: u32 = 100;
const KILLS: usize = 3;

/// The current behaviour of a fake broker.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Behaviour {
    #[default]
    Serving,
    /// Sends heartbeats, but reads no metadata beyond this index.
    Lagging(u64),
    /// Requests a controlled shutdown.
    Stopping,
    Dead,
}

#[derive(Debug, Default)]
struct Broker {
    behaviour: Behaviour,
    /// The number of restarts so far.
    run: u64,
    /// `None` until the current incarnation has registered.
    epoch: Option<u64>,
    /// The epoch of the last incarnation that shut down cleanly.
    clean_epoch: Option<u64>,
}

/// The HTTP clients that the brokers share, one per node.
#[derive(Clone)]
struct Nodes {
    all: Vec<Rest>,
    next: usize,
}

/// All fake brokers, which share one copy of the metadata.
struct Fleet {
    brokers: BTreeMap<u32, Broker>,
    nodes: Nodes,
    mirror: Mirror,
}

impl Nodes {
    /// Returns `None` on a connection error, 503 or 504, and switches to the next node.
    async fn post(&mut self, path: &str, body: &Value) -> Option<HttpResponse> {
        let response = self.all[self.next].post(path, body).await.ok();
        let response = response.filter(|response| !matches!(response.status, 503 | 504));
        if response.is_none() {
            self.rotate();
        }
        response
    }

    fn rotate(&mut self) {
        self.next = (self.next + 1) % self.all.len();
    }
}

impl Broker {
    fn randomise(&mut self, rng: &mut SeededRng, index: u64) {
        let was_dead = self.behaviour == Behaviour::Dead;
        let (behaviour, restarts) = match rng.below(12) {
            0 => (Behaviour::Dead, false),
            1 if !was_dead => (Behaviour::Stopping, false),
            2 => (Behaviour::Lagging(index), was_dead),
            3 => (Behaviour::Lagging(index), true),
            4 => (Behaviour::Serving, true),
            _ => (Behaviour::Serving, was_dead),
        };
        self.behaviour = behaviour;
        if restarts {
            (self.run, self.epoch) = (self.run + 1, None);
        }
    }

    async fn step(&mut self, id: u32, nodes: &mut Nodes, index: u64) -> anyhow::Result<()> {
        match (self.behaviour, self.epoch) {
            (Behaviour::Dead, _) => Ok(()),
            (_, None) => self.register(id, nodes).await,
            (Behaviour::Lagging(read), Some(epoch)) => self.heartbeat(id, nodes, epoch, read).await,
            (_, Some(epoch)) => self.heartbeat(id, nodes, epoch, index).await,
        }
    }

    async fn register(&mut self, id: u32, nodes: &mut Nodes) -> anyhow::Result<()> {
        let body = json!({
            "id": id, "host": "127.0.0.1", "port": 9092, "rack": format!("rack-{}", id % 4),
            "incarnationId": format!("{id:08x}-0000-4000-8000-{:012x}", self.run),
            "previousBrokerEpoch": self.clean_epoch,
        });
        // The previous incarnation holds the broker id until its session expires.
        let response = nodes.post("/brokers?ack=applied", &body).await;
        let is_decided =
            |response: &HttpResponse| response.code() != "DUPLICATE_BROKER_REGISTRATION";
        if let Some(response) = response.filter(is_decided) {
            self.epoch = Some(response.success()?.number("brokerEpoch")?);
        }
        Ok(())
    }

    async fn heartbeat(
        &mut self,
        id: u32,
        nodes: &mut Nodes,
        epoch: u64,
        read: u64,
    ) -> anyhow::Result<()> {
        let stops = self.behaviour == Behaviour::Stopping;
        let body =
            json!({"brokerEpoch": epoch, "currentMetadataIndex": read, "wantShutDown": stops});
        let Some(response) = nodes.post(&format!("/brokers/{id}/heartbeat"), &body).await else {
            return Ok(());
        };
        let reply: HeartbeatResponse = response.success()?.body()?;
        ensure!(
            reply.is_caught_up == (read >= epoch),
            "{reply:?} for {body}"
        );
        ensure!(
            reply.is_caught_up || reply.is_fenced,
            "{reply:?} for {body}"
        );
        let must_serve = reply.is_caught_up && !stops;
        ensure!(!must_serve || !reply.is_fenced, "{reply:?} for {body}");
        ensure!(stops || !reply.should_shut_down, "{reply:?} for {body}");
        if reply.should_shut_down {
            (self.behaviour, self.clean_epoch) = (Behaviour::Dead, Some(epoch));
        }
        Ok(())
    }

    /// Whether the metadata reflects this broker's current behaviour.
    fn is_settled(&self, id: u32, mirror: &Mirror) -> bool {
        let row = mirror.brokers.get(&id);
        let row = row.filter(|row| Some(row.broker_epoch) == self.epoch);
        row.is_some_and(|row| match self.behaviour {
            Behaviour::Stopping => false,
            Behaviour::Dead => row.fenced,
            Behaviour::Lagging(read) if read < row.broker_epoch => row.fenced,
            Behaviour::Lagging(_) | Behaviour::Serving => mirror.is_active(id),
        })
    }
}

impl Fleet {
    async fn new(quorum: &mut Quorum) -> anyhow::Result<Self> {
        let http = dmq_api::client::http_builder()
            .timeout(WAIT_TIMEOUT)
            .build()?;
        let rest = |id| Ok(Rest::with(http.clone(), url(quorum, id)?));
        let all = (1..=3).map(rest).collect::<anyhow::Result<_>>()?;
        let controller = quorum.controller().await?;
        Ok(Self {
            brokers: (1..=BROKERS).map(|id| (id, Broker::default())).collect(),
            nodes: Nodes { all, next: 0 },
            mirror: Mirror::from_snapshot(&quorum.rest(controller)?).await?,
        })
    }

    /// Steps all brokers concurrently. A heartbeat that unfences its broker waits for a commit, so
    /// a sequential round could outlast the session timeout and never settle.
    async fn step_brokers(&mut self) -> anyhow::Result<()> {
        let mut steps = tokio::task::JoinSet::new();
        for (id, mut broker) in std::mem::take(&mut self.brokers) {
            let (mut nodes, index) = (self.nodes.clone(), self.mirror.index);
            steps.spawn(async move {
                let stepped = broker.step(id, &mut nodes, index).await;
                (id, broker, nodes.next, stepped)
            });
        }
        let (asked, mut outcome) = (self.nodes.next, Ok(()));
        for (id, broker, next, stepped) in steps.join_all().await {
            if next != asked {
                self.nodes.next = next;
            }
            outcome = outcome.and(stepped.with_context(|| format!("broker {id}: {broker:?}")));
            self.brokers.insert(id, broker);
        }
        outcome
    }

    /// Steps every broker once, and returns a description of everything that has not settled.
    async fn round(&mut self) -> anyhow::Result<Vec<String>> {
        self.step_brokers().await?;
        let mut pending = Vec::new();
        if !self.read().await? {
            pending.push("failed to fetch changes".to_owned());
        }
        // One after the other, the reports could outlast the session timeout, which undoes them.
        let mut reports = tokio::task::JoinSet::new();
        for (leader, partitions) in self.reports() {
            let epoch = self.brokers[&leader].epoch;
            let body = json!({"brokerId": leader, "brokerEpoch": epoch, "partitions": partitions});
            pending.push(body.to_string());
            let mut nodes = self.nodes.clone();
            reports.spawn(async move { nodes.post("/partitions:alter?ack=applied", &body).await });
        }
        for response in reports.join_all().await.into_iter().flatten() {
            let results = response.success()?.body::<BatchResponse>()?.results;
            pending.extend(results.into_iter().filter_map(|r| Some(r.error?.detail)));
        }
        let brokers = self.brokers.iter();
        let unsettled = brokers.filter(|(id, broker)| !broker.is_settled(**id, &self.mirror));
        pending.extend(unsettled.map(|broker| format!("{broker:?}")));
        Ok(pending)
    }

    async fn read(&mut self) -> anyhow::Result<bool> {
        let path = format!("/changes?from={}", self.mirror.index + 1);
        let response = self.nodes.all[self.nodes.next].get(&path).await.ok();
        let Some(response) = response.filter(|response| response.status != 503) else {
            self.nodes.rotate();
            return Ok(false);
        };
        for event in events(&response.success()?.text)? {
            self.mirror.apply(&event)?;
        }
        Ok(true)
    }

    /// Returns the ISR changes that each running leader wants to make.
    fn reports(&self) -> BTreeMap<u32, Vec<Value>> {
        let mut reports = BTreeMap::<u32, Vec<Value>>::new();
        for topic in self.mirror.topics.values() {
            for row in topic.partitions.values() {
                if let Some((leader, isr)) = self.new_isr(row) {
                    let epoch = |id| self.mirror.brokers[id].broker_epoch;
                    reports.entry(leader).or_default().push(json!({
                        "topicName": format!("id:{}", topic.id), "partitionId": row.partition_id,
                        "leaderEpoch": row.leader_epoch, "partitionEpoch": row.partition_epoch,
                        "isrEpochs": isr.iter().map(epoch).collect::<Vec<_>>(), "isr": isr,
                    }));
                }
            }
        }
        reports
    }

    /// Computes the ISR a leader would request: without lagging replicas, and with recovered ones.
    fn new_isr(&self, row: &PartitionResponse) -> Option<(u32, Vec<u32>)> {
        let runs = |id: u32| {
            let broker = &self.brokers[&id];
            self.mirror.is_active(id) && broker.is_settled(id, &self.mirror)
        };
        let leader = row.leader_id.filter(|leader| runs(*leader))?;
        let is_in_sync = |id: &u32| match self.brokers[id].behaviour {
            _ if *id == leader => true,
            Behaviour::Lagging(_) => false,
            // Removing a dead broker from the ISR is left to the controller.
            _ => row.isr.contains(id) || runs(*id),
        };
        let isr: Vec<u32> = row.replicas.iter().copied().filter(is_in_sync).collect();
        let is_same = isr.len() == row.isr.len() && isr.iter().all(|id| row.isr.contains(id));
        (!is_same).then_some((leader, isr))
    }

    /// Runs rounds until live brokers are active and in sync, and dead ones are fenced.
    async fn settle(&mut self) -> anyhow::Result<()> {
        let mut pending = Vec::new();
        let settled = wait_until("the metadata matches the brokers' state", async || {
            pending = self.round().await?;
            Ok(pending.is_empty().then_some(()))
        });
        settled.await.with_context(|| pending.join("\n"))
    }
}

async fn play(quorum: &mut Quorum, mut rng: SeededRng) -> anyhow::Result<()> {
    let mut play = Fleet::new(quorum).await?;
    play.settle().await?;
    for topic in 0..4 {
        // Explicit assignments need no active broker, so this cannot fail on a busy host.
        let replicas = |first| [0, 7, 31].map(|step| (first + step * (topic + 1)) % BROKERS + 1);
        let assignments: Vec<_> = (0..BROKERS).map(replicas).collect();
        let body = json!({"topicName": format!("topic-{topic}"), "assignments": assignments});
        write(quorum, Method::POST, "/topics", &body).await?;
        play.settle().await?;
    }
    for _ in 0..KILLS {
        for broker in play.brokers.values_mut() {
            broker.randomise(&mut rng, play.mirror.index);
        }
        for _ in 0..=rng.below(3) {
            play.round().await?;
        }
        let controller = quorum.controller().await?;
        quorum.node(controller)?.kill()?;
        play.settle().await?;
        quorum.node(controller)?.start()?;
    }
    // The brokers stop sending heartbeats here, so their session expiry is the last change.
    wait_until("all brokers are fenced", async || {
        play.read().await?;
        let mut brokers = play.mirror.brokers.values();
        Ok(brokers.all(|broker| broker.fenced).then_some(()))
    })
    .await?;
    quorum.applied(play.mirror.index).await?;
    for id in 1..=3 {
        quorum.node(id)?.wait_until_ready().await?;
    }
    let index = quorum.same_state_everywhere().await?;
    for id in 1..=3 {
        play.mirror.check_against(&quorum.rest(id)?).await?;
        wait_until("the database has every change", async || {
            let at = check_rows(quorum, id).await?;
            Ok((at >= index.min(play.mirror.index)).then_some(()))
        })
        .await?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn metadata_tracks_broker_churn_across_controller_failovers() -> anyhow::Result<()> {
    let options = QuorumOptions::default().with("broker.session-timeout-ms", "2000");
    let mut quorum = Quorum::start(&options).await?;
    let result = play(&mut quorum, SeededRng::new(seed())).await;
    result.with_context(|| format!("DMQ_TEST_SEED={}\n{}", seed(), quorum.logs()))
}
