//! The rows that use three of Kafka's own brokers.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::Distribution;
use dmq_harness::local::free_ports;
use dmq_xtask::bench::{KafkaOptions, KafkaRow, KafkaSide};
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use rustix::process::Signal;
use tokio::time::{sleep, timeout};

use super::connection::{Connection, create_once, create_request, small_topic, topic, topic_name};
use super::controllers::{Controllers, quorum_properties};
use super::report::{Measurement, Metric, Report};
use super::supervised::{STEP_TIMEOUT, Supervised, retry, write_properties};
use super::{CLUSTER_ID, trials};
use crate::load::settle;
use crate::wait_for;

const BROKERS: usize = 3;
/// The default on both sides.
const SESSION: Duration = Duration::from_secs(9);
/// A topic on all brokers, so that a broker that shuts down has leadership to transfer.
const TOPIC: &str = "replicated";
const PARTITIONS: i32 = 30;
/// The number of `validateOnly` requests that warm up the JVMs.
const WARM_UP: usize = 500;
/// Lets the brokers create a topic's files before the next request is timed.
const CREATE_INTERVAL: Duration = Duration::from_millis(30);
/// Lets a restarted server finish its background work before a trial.
const CALM: Duration = Duration::from_secs(1);

struct Cluster {
    brokers: Vec<Supervised>,
    ports: [u16; BROKERS],
    log_dirs: Vec<PathBuf>,
    controllers: Controllers,
}

pub(super) async fn run(
    kafka: &Distribution,
    side: KafkaSide,
    dir: &Path,
    options: &KafkaOptions,
    report: &mut Report<'_>,
) -> anyhow::Result<()> {
    let controllers = Controllers::start(kafka, side, dir, SESSION).await?;
    let mut cluster = Cluster::new(kafka, dir, controllers)?;
    cluster.warm_up().await?;
    if options.rows.contains(&KafkaRow::Create) {
        let measurement = cluster.create_topics(options.requests.into()).await;
        report.record(side, Metric::Create, measurement);
    }
    if options.rows.contains(&KafkaRow::Stall) {
        let measurement = trials(options, async |_| cluster.kill_leader().await).await;
        report.record(side, Metric::Stall, measurement);
    }
    if options.rows.contains(&KafkaRow::Shutdown) {
        let measurement = trials(options, async |trial| {
            cluster.shut_down(usize::from(trial) % BROKERS).await
        })
        .await;
        report.record(side, Metric::Shutdown, measurement);
    }
    Ok(())
}

impl Cluster {
    fn new(kafka: &Distribution, dir: &Path, controllers: Controllers) -> anyhow::Result<Self> {
        let ports = free_ports::<BROKERS>()?;
        let quorum = quorum_properties(controllers.ports);
        let (mut brokers, mut log_dirs) = (Vec::new(), Vec::new());
        for (id, port) in ports.into_iter().enumerate() {
            // This is the only file of `kafka-storage.sh format` that a broker needs.
            let data = dir.join(format!("broker-{id}"));
            let identity = format!("version=1\ncluster.id={CLUSTER_ID}\nnode.id={id}\n");
            std::fs::create_dir_all(&data)?;
            std::fs::write(data.join("meta.properties"), identity)?;
            let properties = format!(
                "{quorum}process.roles=broker\n\
                 node.id={id}\n\
                 listeners=PLAINTEXT://127.0.0.1:{port}\n\
                 listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\n\
                 log.cleaner.dedupe.buffer.size=2097152\n"
            );
            let mut command = kafka.java();
            command
                .arg("kafka.Kafka")
                .arg(write_properties(&data, &properties)?);
            brokers.push(Supervised::new(command, data.with_extension("log")));
            log_dirs.push(data);
        }
        Ok(Self {
            brokers,
            ports,
            log_dirs,
            controllers,
        })
    }

    /// Starts the servers that are not running, and waits until all replicas are in sync. Returns
    /// the index of the leading controller.
    async fn heal(&mut self) -> anyhow::Result<usize> {
        self.controllers.heal().await?;
        self.brokers.iter_mut().try_for_each(Supervised::start)?;
        for port in self.ports {
            let what = "all brokers are unfenced and in sync";
            retry(what, &mut self.brokers, async || check_in_sync(port).await).await?;
        }
        sleep(CALM).await;
        self.controllers.heal().await
    }

    async fn warm_up(&mut self) -> anyhow::Result<()> {
        self.heal().await?;
        let port = self.ports[0];
        let replicated = create_request(vec![topic(TOPIC, PARTITIONS, BROKERS.try_into()?)]);
        let validation = small_topic().with_validate_only(true);
        retry("a broker creates topics", &mut self.brokers, async || {
            let mut connection = Connection::open(port).await?;
            connection.create(&replicated).await?;
            for _ in 0..WARM_UP {
                connection.create(&validation).await?;
            }
            Ok(())
        })
        .await?;
        settle().await;
        Ok(())
    }

    /// Returns the median latency of `count` requests, after half as many that are not timed.
    async fn create_topics(&self, count: usize) -> anyhow::Result<Measurement> {
        let mut connection = Connection::open(self.ports[0]).await?;
        let mut seconds = Vec::new();
        for _ in 0..count / 2 + count {
            let request = small_topic();
            let started = Instant::now();
            connection.create(&request).await?;
            seconds.push(started.elapsed().as_secs_f64());
            sleep(CREATE_INTERVAL).await;
        }
        Measurement::median(seconds.split_off(count / 2)).context("no request was timed")
    }

    /// Returns the time from killing the leader until a broker has created a topic.
    async fn kill_leader(&mut self) -> anyhow::Result<Duration> {
        let leader = self.heal().await?;
        let port = self.ports[0];
        // Afterwards, the broker is connected to the controller that is about to be killed.
        create_once(port, &small_topic()).await?;
        let request = small_topic();
        let killed = self.controllers.servers[leader].take()?;
        let started = Instant::now();
        killed.signal(Signal::KILL)?;
        retry("a broker creates a topic", &mut self.brokers, async || {
            create_once(port, &request).await
        })
        .await?;
        Ok(started.elapsed())
    }

    /// Returns the time from SIGTERM until the broker has exited.
    async fn shut_down(&mut self, index: usize) -> anyhow::Result<Duration> {
        self.heal().await?;
        let mut broker = self.brokers[index].take()?;
        let started = Instant::now();
        broker.signal(Signal::TERM)?;
        let exit = wait_for("the broker has exited", async || {
            Ok(broker.exit_status()?.map(drop))
        });
        let exited = timeout(STEP_TIMEOUT, exit).await;
        exited.with_context(|| format!("broker {index} did not exit"))??;
        let took = started.elapsed();
        ensure!(
            self.log_dirs[index].join(".kafka_cleanshutdown").exists(),
            "broker {index} did not shut down cleanly"
        );
        Ok(took)
    }
}

/// Fails unless the broker lists all brokers, and [`TOPIC`] has full ISRs if it exists.
async fn check_in_sync(port: u16) -> anyhow::Result<()> {
    let replicated = MetadataRequestTopic::default().with_name(Some(topic_name(TOPIC)));
    let request = MetadataRequest::default()
        .with_topics(Some(vec![replicated]))
        .with_allow_auto_topic_creation(false);
    let response = Connection::open(port).await?.send(&request, 12).await?;
    let known = response.brokers.len();
    ensure!(known == BROKERS, "port {port} lists {known} brokers");
    let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    ensure!(
        partitions.all(|partition| partition.isr_nodes.len() == BROKERS),
        "some replicas are not in sync"
    );
    Ok(())
}
