//! `bench outage` simulates a power cut in which all brokers go down and come back at the same
//! time.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::{Duration, Instant};

use dmq_xtask::bench::OutageOptions;
use http::Method;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::disk;
use crate::dmq::{self, NODES, PREFIX, Quorum, post};
use crate::http::request_once;
use crate::process::say;
use crate::wait_for;

/// The server's default broker session timeout.
const SESSION: Duration = Duration::from_secs(9);
/// Kafka's default.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
/// Delay between retries, and between consecutive reads.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of partitions created in one request.
const TOPIC_PARTITIONS: u32 = 10_000;

pub(crate) async fn run(options: OutageOptions) -> anyhow::Result<()> {
    let directory = disk::directory(options.dir.as_deref())?;
    let mut text = String::from(
        "| partitions | recovery time | longest linearizable read | elections \
         |\n|---|---|---|---|\n",
    );
    for partitions in &options.partitions {
        let directory = directory.path().join(partitions.to_string());
        let mut quorum = Quorum::start(&directory, &dmq::options(SESSION)).await?;
        text += &trial(&mut quorum, *partitions, &options).await?;
    }
    say(&format!(
        "\n{} brokers down for {} s, replication factor 3, session timeout {} s.\n\n{text}",
        options.brokers,
        options.silence,
        SESSION.as_secs()
    ));
    Ok(())
}

/// Measures one outage and returns its table row.
async fn trial(
    quorum: &mut Quorum,
    partitions: u32,
    options: &OutageOptions,
) -> anyhow::Result<String> {
    let controller = quorum.controller().await?;
    let power = watch::Sender::new(true);
    let brokers = Brokers::start(quorum, options.brokers, &power);
    brokers.wait_until_unfenced().await?;
    let port = quorum.rest_port(controller);
    let started = Instant::now();
    create_topics(port, partitions, TOPIC_PARTITIONS).await?;
    let term = quorum.wait_for_sync().await?;
    say(&format!(
        "created {partitions} partitions in {:.1?}",
        started.elapsed()
    ));

    let reads = Reads::start(port);
    power.send_replace(false);
    sleep(Duration::from_secs(options.silence)).await;
    let returned = Instant::now();
    power.send_replace(true);
    brokers.wait_until_unfenced().await?;
    let back = returned.elapsed();
    let longest = reads.longest();
    let elections = quorum.wait_for_sync().await? - term;
    let row = format!("| {partitions} | {back:.1?} | {longest:.1?} | {elections} |\n");
    say(&row);
    Ok(row)
}

pub(crate) async fn create_topics(
    port: u16,
    partitions: u32,
    per_topic: u32,
) -> anyhow::Result<()> {
    for first in (0..partitions).step_by(per_topic as usize) {
        let topic = json!({
            "topicName": format!("topic-{first}"),
            "numPartitions": per_topic.min(partitions - first),
            "replicationFactor": 3,
        });
        post(port, "/topics", &topic).await?;
    }
    Ok(())
}

/// Fake brokers that run while the simulated power is on.
struct Brokers {
    count: u32,
    serving: Rc<RefCell<BTreeSet<u32>>>,
    _tasks: JoinSet<()>,
}

impl Brokers {
    fn start(quorum: &Quorum, count: u32, power: &watch::Sender<bool>) -> Self {
        let serving = Rc::default();
        let mut tasks = JoinSet::new();
        for id in 1..=count {
            let broker = Broker {
                id,
                ports: (0..NODES).map(|node| quorum.rest_port(node)).collect(),
                serving: Rc::clone(&serving),
            };
            tasks.spawn_local(broker.live(power.subscribe()));
        }
        Self {
            count,
            serving,
            _tasks: tasks,
        }
    }

    async fn wait_until_unfenced(&self) -> anyhow::Result<()> {
        wait_for("all brokers are unfenced", async || {
            let all = self.serving.borrow().len() == self.count as usize;
            Ok(all.then_some(()))
        })
        .await
    }
}

struct Broker {
    id: u32,
    /// REST ports of the nodes. Requests go to the first one.
    ports: Vec<u16>,
    serving: Rc<RefCell<BTreeSet<u32>>>,
}

impl Broker {
    async fn live(mut self, mut power: watch::Receiver<bool>) {
        while power.wait_for(|on| *on).await.is_ok() {
            let mut off = power.clone();
            tokio::select! {
                () = self.work() => {}
                _ = off.wait_for(|on| !on) => {}
            }
            self.serving.borrow_mut().remove(&self.id);
        }
    }

    /// Registers the broker, then sends heartbeats until one fails.
    async fn work(&mut self) {
        let registration = json!({ "id": self.id, "host": "127.0.0.1", "port": 9092 });
        let Some(broker) = self.send_request("/brokers", &registration).await else {
            return;
        };
        let heartbeat = json!({ "brokerEpoch": broker["brokerEpoch"] });
        let path = format!("/brokers/{}/heartbeat", self.id);
        while let Some(reply) = self.send_request(&path, &heartbeat).await {
            if reply["isFenced"] == json!(false) {
                self.serving.borrow_mut().insert(self.id);
                sleep(HEARTBEAT_INTERVAL).await;
            } else {
                sleep(RETRY_INTERVAL).await;
            }
        }
    }

    /// Posts a request. On failure, switches to the next node, backs off and returns `None`.
    async fn send_request(&mut self, path: &str, body: &Value) -> Option<Value> {
        let response = timeout(REQUEST_TIMEOUT, post(self.ports[0], path, body)).await;
        if let Ok(Ok(response)) = response {
            return Some(response);
        }
        self.ports.rotate_left(1);
        sleep(RETRY_INTERVAL).await;
        None
    }
}

/// A client that issues linearizable reads in a loop and tracks the longest wait.
struct Reads {
    longest: Rc<RefCell<Duration>>,
    _task: JoinSet<()>,
}

impl Reads {
    fn start(port: u16) -> Self {
        let longest = Rc::default();
        let mut task = JoinSet::new();
        task.spawn_local(read(port, Rc::clone(&longest)));
        Self {
            longest,
            _task: task,
        }
    }

    fn longest(&self) -> Duration {
        *self.longest.borrow()
    }
}

async fn read(port: u16, longest: Rc<RefCell<Duration>>) {
    let path = format!("{PREFIX}/topics?limit=1&consistency=linearizable");
    let mut started = Instant::now();
    loop {
        let response = request_once(port, Method::GET, &path, "").await;
        let waited = started.elapsed();
        longest.replace_with(|longest| waited.max(*longest));
        sleep(RETRY_INTERVAL).await;
        if response.is_ok_and(|response| response.status.is_success()) {
            started = Instant::now();
        }
    }
}
