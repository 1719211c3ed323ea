//! A quorum with real brokers and the driver, and the conditions that tests wait for.
#![allow(clippy::print_stdout, reason = "test output reports each step")]

use std::time::Instant;

use anyhow::{Context as _, anyhow, ensure};
use dmq_api::rest::topics::TopicResponse;
use dmq_harness::kafka::{Broker, Connection, Distribution};
use dmq_harness::local::{Node, Quorum, Rest, wait_until};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{BrokerId, MetadataRequest, TopicName};

use crate::driver::Driver;

pub(crate) const BOOTSTRAP_SERVERS: &str = "controller.quorum.bootstrap.servers";

/// Kafka's defaults for these need three brokers.
const INTERNAL_TOPIC_SIZES: [&str; 5] = [
    "offsets.topic.replication.factor",
    "transaction.state.log.replication.factor",
    "transaction.state.log.min.isr",
    "share.coordinator.state.topic.replication.factor",
    "share.coordinator.state.topic.min.isr",
];

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Partition {
    pub(crate) leader: Option<u32>,
    pub(crate) replicas: Vec<u32>,
    /// Sorted by ID.
    pub(crate) isr: Vec<u32>,
}

impl Partition {
    fn new(leader: Option<u32>, replicas: Vec<u32>, mut isr: Vec<u32>) -> Self {
        isr.sort_unstable();
        Self {
            leader,
            replicas,
            isr,
        }
    }
}

/// The quorum is dropped last, because it deletes the directory that the others use.
pub(crate) struct Cluster {
    driver: Driver,
    /// Indexed by broker ID.
    pub(crate) brokers: Vec<Broker>,
    pub(crate) quorum: Quorum,
    started: Instant,
}

impl Cluster {
    pub(crate) fn new(quorum: Quorum) -> anyhow::Result<Self> {
        Ok(Self {
            driver: Driver::start(&quorum.dir())?,
            brokers: Vec::new(),
            quorum,
            started: Instant::now(),
        })
    }

    /// Runs a test's steps, and prints the end of every log if one fails.
    pub(crate) async fn test(
        mut self,
        steps: impl AsyncFnOnce(&mut Self) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        println!();
        let result = steps(&mut self).await;
        let result = result.and_then(|()| self.check());
        if result.is_err() {
            let brokers: String = self.brokers.iter().map(Broker::log_tail).collect();
            println!("{}{brokers}-- driver:", self.quorum.logs());
            let log = std::fs::read_to_string(self.quorum.dir().join("driver.log"));
            let log = log.unwrap_or_default();
            for line in log.lines().skip(log.lines().count().saturating_sub(10)) {
                println!("{line:.400}");
            }
            println!("-- files: {}", self.quorum.dir().display());
        }
        result
    }

    pub(crate) fn step(&self, what: &str) {
        println!("[{:3} s] {what}", self.started.elapsed().as_secs());
    }

    /// Adds brokers without starting them. Broker 0 has the oldest version and static voters.
    /// Brokers 1 and 2 have the newest version and bootstrap servers, and 2 has two directories.
    pub(crate) fn add_mixed_brokers(&mut self) -> anyhow::Result<()> {
        let (dir, newest) = (self.quorum.dir(), Distribution::newest()?);
        self.brokers = vec![
            Broker::new(&Distribution::oldest()?, 0, &dir)?,
            Broker::new(&newest, 1, &dir)?,
            Broker::new(&newest, 2, &dir)?,
        ];
        self.brokers[0].set("controller.quorum.voters", &self.quorum.kafka_voters());
        for broker in &mut self.brokers[1..] {
            broker.set(BOOTSTRAP_SERVERS, &self.quorum.kafka_bootstrap_servers());
        }
        self.brokers[2].add_log_dir();
        for broker in &mut self.brokers {
            // By default, a request that was forwarded to a paused controller waits for 30 s.
            broker.set("controller.socket.timeout.ms", "10000");
        }
        Ok(())
    }

    /// Adds one broker of the newest version, without starting it.
    pub(crate) fn add_single_broker(&mut self) -> anyhow::Result<()> {
        let mut broker = Broker::new(&Distribution::newest()?, 0, &self.quorum.dir())?;
        broker.set(BOOTSTRAP_SERVERS, &self.quorum.kafka_bootstrap_servers());
        for key in INTERNAL_TOPIC_SIZES {
            broker.set(key, "1");
        }
        self.brokers.push(broker);
        Ok(())
    }

    pub(crate) async fn start_brokers(&mut self) -> anyhow::Result<()> {
        self.step("starting the brokers");
        self.brokers.iter_mut().try_for_each(Broker::start)?;
        for broker in &mut self.brokers {
            broker.wait_until_ready().await?;
        }
        let addresses = self.addresses();
        self.run(&["connect", &addresses]).await.map(drop)
    }

    /// Returns the addresses of the brokers, for clients.
    pub(crate) fn addresses(&self) -> String {
        let addresses: Vec<String> = self.brokers.iter().map(Broker::address).collect();
        addresses.join(",")
    }

    /// Fails if a broker or a node has.
    pub(crate) fn check(&mut self) -> anyhow::Result<()> {
        check(&mut self.brokers, &mut self.quorum)
    }

    /// Runs a command of the driver, and returns its output or its error.
    pub(crate) async fn try_run(
        &mut self,
        words: &[&str],
    ) -> anyhow::Result<Result<String, String>> {
        let (brokers, quorum) = (&mut self.brokers, &mut self.quorum);
        self.driver.run(words, || check(brokers, quorum)).await
    }

    /// Runs a command of the driver that must succeed, and returns its output.
    pub(crate) async fn run(&mut self, words: &[&str]) -> anyhow::Result<String> {
        let result = self.try_run(words).await?;
        result.map_err(|error| anyhow!("{} failed: {error}", words[0]))
    }

    /// Runs one of Kafka's tools, such as `TopicCommand`, through a broker.
    pub(crate) async fn tool(&mut self, name: &str, arguments: &str) -> anyhow::Result<String> {
        let line = format!("{name} --bootstrap-server {} {arguments}", self.addresses());
        self.run(&["tool", &line]).await
    }

    /// Creates a topic through a broker, with replicas such as `0:1,1:2` for two partitions.
    pub(crate) async fn create(&mut self, topic: &str, replicas: &str) -> anyhow::Result<()> {
        // A broker retries a request whose outcome is unknown, so the topic may exist by then.
        let arguments =
            format!("--create --if-not-exists --topic {topic} --replica-assignment {replicas}");
        self.tool("TopicCommand", &arguments).await?;
        self.in_sync(topic).await
    }

    /// Checks that a topic has exactly these values, which are sorted and separated by spaces.
    pub(crate) async fn expect_values(&mut self, topic: &str, values: &str) -> anyhow::Result<()> {
        let found = self.run(&["consume", topic, "read_uncommitted"]).await?;
        ensure!(found == values, "{topic} has `{found}`, not `{values}`");
        Ok(())
    }

    /// Returns a REST client for the controller.
    pub(crate) async fn rest(&mut self) -> anyhow::Result<Rest> {
        let controller = self.quorum.leading().await?;
        self.quorum.rest(controller)
    }

    pub(crate) async fn end_offset(&mut self) -> anyhow::Result<u64> {
        let status = self.quorum.kafka_status().await?;
        status["endOffset"].as_u64().context("no end offset")
    }

    /// Returns the number of snapshots that a broker has loaded.
    pub(crate) fn snapshots_loaded(&self, broker: usize) -> usize {
        let log = self.brokers[broker].log();
        log.matches("incrementing HandleLoadSnapshotCount").count()
    }

    /// Waits for a condition, and fails as soon as a broker or a node does.
    pub(crate) async fn until(
        &mut self,
        what: &str,
        mut holds: impl AsyncFnMut(&mut Self) -> anyhow::Result<bool>,
    ) -> anyhow::Result<()> {
        wait_until(what, async || {
            self.check()?;
            Ok(holds(&mut *self).await?.then_some(()))
        })
        .await
    }

    /// Returns the controller's view of a topic, which is empty if the topic does not exist.
    pub(crate) async fn partitions(&mut self, topic: &str) -> anyhow::Result<Vec<Partition>> {
        let response = self.rest().await?.get(&format!("/topics/{topic}")).await?;
        if response.status == 404 {
            return Ok(Vec::new());
        }
        let rows = response.success()?.body::<TopicResponse>()?.partitions;
        let rows = rows.into_iter();
        Ok(rows
            .map(|row| Partition::new(row.leader_id, row.replicas, row.isr))
            .collect())
    }

    /// Waits until all brokers have the controller's view of a topic, and that view is as expected.
    pub(crate) async fn agree(
        &mut self,
        topic: &str,
        expected: &str,
        holds: impl Fn(&[Partition]) -> bool,
    ) -> anyhow::Result<()> {
        let mut last = String::new();
        let what = format!("all brokers see that {topic} {expected}");
        let probe = async |cluster: &mut Self| {
            let ours = cluster.partitions(topic).await?;
            last = format!("the controller has {:?}", &ours[..ours.len().min(6)]);
            if !holds(&ours) {
                return Ok(false);
            }
            for broker in &cluster.brokers {
                let theirs = seen_by(broker, topic).await?;
                if theirs != ours {
                    let first = &theirs[..theirs.len().min(6)];
                    last = format!("{last}, but broker {} has {first:?}", broker.id);
                    return Ok(false);
                }
            }
            Ok(true)
        };
        let waited = self.until(&what, probe).await;
        waited.context(last)
    }

    /// Waits until all brokers see that every partition of a topic has a leader and a full ISR.
    pub(crate) async fn in_sync(&mut self, topic: &str) -> anyhow::Result<()> {
        let is_healthy = |it: &Partition| it.leader.is_some() && it.isr.len() == it.replicas.len();
        let holds = |all: &[Partition]| !all.is_empty() && all.iter().all(is_healthy);
        self.agree(topic, "is in sync", holds).await
    }

    pub(crate) async fn is_gone(&mut self, topic: &str) -> anyhow::Result<()> {
        self.agree(topic, "is gone", <[Partition]>::is_empty).await
    }
}

fn check(brokers: &mut [Broker], quorum: &mut Quorum) -> anyhow::Result<()> {
    brokers.iter_mut().try_for_each(Broker::check)?;
    quorum.nodes().iter_mut().try_for_each(Node::check)
}

/// Returns a broker's view of a topic, which is empty if the topic does not exist.
pub(crate) async fn seen_by(broker: &Broker, topic: &str) -> anyhow::Result<Vec<Partition>> {
    let name = TopicName(topic.to_owned().into());
    let topics = vec![MetadataRequestTopic::default().with_name(Some(name))];
    let request = MetadataRequest::default()
        .with_topics(Some(topics))
        .with_allow_auto_topic_creation(false);
    let mut connection = Connection::open(broker.port).await?;
    let mut response = connection.send(&request, 12).await?;
    let mut found = response.topics.pop().context("no topic in the response")?;
    let codes = [0, ResponseError::UnknownTopicOrPartition.code()];
    ensure!(codes.contains(&found.error_code), "{found:?}");
    found.partitions.sort_by_key(|row| row.partition_index);
    let id = |broker: &BrokerId| u32::try_from(broker.0).ok();
    let ids = |brokers: &[BrokerId]| brokers.iter().filter_map(id).collect::<Vec<u32>>();
    let rows = found.partitions.iter();
    Ok(rows
        .map(|it| {
            Partition::new(
                id(&it.leader_id),
                ids(&it.replica_nodes),
                ids(&it.isr_nodes),
            )
        })
        .collect())
}
