//! The rows that time a single operation on three of Kafka's own brokers.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::Distribution;
use dmq_xtask::bench::{KafkaOptions, KafkaRow, KafkaSide};
use kafka_protocol::messages::MetadataRequest;
use rustix::process::Signal;
use tokio::time::sleep;

use super::connection::{
    connect, create, create_once, create_request, metadata, small_topic, topic,
};
use super::controllers::{Controllers, Sizing, quorum_properties};
use super::hosts::Hosts;
use super::report::{Measurement, Metric, Report};
use super::supervised::{Supervised, retry, write_properties};
use super::{CLUSTER_ID, trials};
use crate::load::settle;

const BROKERS: usize = 3;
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
    addresses: Vec<SocketAddr>,
    log_dirs: Vec<PathBuf>,
    controllers: Controllers,
}

pub(super) async fn run(
    kafka: &Distribution,
    hosts: &Hosts,
    side: KafkaSide,
    dir: &Path,
    options: &KafkaOptions,
    report: &mut Report<'_>,
) -> anyhow::Result<()> {
    let controllers = Controllers::start(kafka, hosts, side, dir, Sizing::DEFAULT).await?;
    let mut cluster = Cluster::new(kafka, hosts, dir, controllers)?;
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

/// Creates a log directory with the only file of `kafka-storage.sh format` that a broker needs.
pub(super) fn format_log_dir(dir: &Path, id: i32) -> std::io::Result<()> {
    let identity = format!("version=1\ncluster.id={CLUSTER_ID}\nnode.id={id}\n");
    std::fs::create_dir_all(dir)?;
    std::fs::write(dir.join("meta.properties"), identity)
}

pub(super) fn broker_dir(dir: &Path, id: i32) -> PathBuf {
    dir.join(format!("broker-{id}"))
}

/// Returns a broker that has not been started, and its default log directory.
pub(super) fn broker(
    kafka: &Distribution,
    hosts: &Hosts,
    dir: &Path,
    (index, id): (usize, i32),
    flags: &[String],
    overrides: &str,
) -> anyhow::Result<(Supervised, PathBuf)> {
    let data = broker_dir(dir, id);
    format_log_dir(&data, id)?;
    let quorum = quorum_properties(hosts.controller_addresses()?);
    let address = hosts.broker_address(index)?;
    let properties = format!(
        "{quorum}process.roles=broker\n\
         node.id={id}\n\
         listeners=PLAINTEXT://{address}\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\n\
         log.cleaner.dedupe.buffer.size=2097152\n\
         {overrides}"
    );
    let mut command = kafka.java();
    command.args(flags).arg("kafka.Kafka");
    command.arg(write_properties(&data, &properties)?);
    let command = hosts.place(hosts.brokers[index], &command);
    Ok((Supervised::new(command, data.with_extension("log")), data))
}

/// Returns the time from starting an empty broker until it responds to a client.
pub(super) async fn join(
    kafka: &Distribution,
    hosts: &Hosts,
    dir: &Path,
    id: i32,
    heap_gibibytes: i32,
) -> anyhow::Result<Duration> {
    let flags = [format!("-Xmx{heap_gibibytes}G")];
    let mut brokers = [broker(kafka, hosts, dir, (0, id), &flags, "")?.0];
    let address = hosts.broker_address(0)?;
    let started = Instant::now();
    brokers[0].start()?;
    let request = MetadataRequest::default().with_topics(Some(Vec::new()));
    let ask = async || connect(address).await?.send(&request, 12).await;
    retry("a new broker serves clients", &mut brokers, ask).await?;
    Ok(started.elapsed())
}

impl Cluster {
    fn new(
        kafka: &Distribution,
        hosts: &Hosts,
        dir: &Path,
        controllers: Controllers,
    ) -> anyhow::Result<Self> {
        let all = (0..BROKERS)
            .zip(0..)
            .map(|number| broker(kafka, hosts, dir, number, &[], ""));
        let (brokers, log_dirs) = all.collect::<anyhow::Result<_>>()?;
        Ok(Self {
            brokers,
            addresses: (0..BROKERS)
                .map(|it| hosts.broker_address(it))
                .collect::<Result<_, _>>()?,
            log_dirs,
            controllers,
        })
    }

    /// Starts the servers that are not running, and waits until all replicas are in sync. Returns
    /// the index of the leading controller.
    async fn heal(&mut self) -> anyhow::Result<usize> {
        self.controllers.heal().await?;
        self.brokers.iter_mut().try_for_each(Supervised::start)?;
        for &address in &self.addresses {
            let what = "all brokers are unfenced and in sync";
            retry(what, &mut self.brokers, async || {
                check_in_sync(address).await
            })
            .await?;
        }
        sleep(CALM).await;
        self.controllers.heal().await
    }

    async fn warm_up(&mut self) -> anyhow::Result<()> {
        self.heal().await?;
        let address = self.addresses[0];
        let replicated = create_request(vec![topic(TOPIC, PARTITIONS, BROKERS.try_into()?)]);
        let validation = small_topic().with_validate_only(true);
        retry("a broker creates topics", &mut self.brokers, async || {
            let mut connection = connect(address).await?;
            create(&mut connection, &replicated).await?;
            for _ in 0..WARM_UP {
                create(&mut connection, &validation).await?;
            }
            Ok(())
        })
        .await?;
        settle().await;
        Ok(())
    }

    /// Returns the median latency of `count` requests, after half as many that are not timed.
    async fn create_topics(&self, count: usize) -> anyhow::Result<Measurement> {
        let mut connection = connect(self.addresses[0]).await?;
        let mut seconds = Vec::new();
        for _ in 0..count / 2 + count {
            let request = small_topic();
            let started = Instant::now();
            create(&mut connection, &request).await?;
            seconds.push(started.elapsed().as_secs_f64());
            sleep(CREATE_INTERVAL).await;
        }
        Measurement::median(seconds.split_off(count / 2)).context("no request was timed")
    }

    /// Returns the time from killing the leader until a broker has created a topic.
    async fn kill_leader(&mut self) -> anyhow::Result<Duration> {
        let leader = self.heal().await?;
        let address = self.addresses[0];
        // Afterwards, the broker is connected to the controller that is about to be killed.
        create_once(address, &small_topic()).await?;
        let request = small_topic();
        let killed = self.controllers.servers[leader].take()?;
        let started = Instant::now();
        killed.signal(Signal::KILL)?;
        retry("a broker creates a topic", &mut self.brokers, async || {
            create_once(address, &request).await
        })
        .await?;
        Ok(started.elapsed())
    }

    /// Returns the time from SIGTERM until the broker has exited.
    async fn shut_down(&mut self, index: usize) -> anyhow::Result<Duration> {
        self.heal().await?;
        let started = Instant::now();
        self.brokers[index].stop().await?;
        let took = started.elapsed();
        ensure!(
            self.log_dirs[index].join(".kafka_cleanshutdown").exists(),
            "broker {index} did not shut down cleanly"
        );
        Ok(took)
    }
}

/// Fails unless the broker lists all brokers, and [`TOPIC`] has full ISRs if it exists.
async fn check_in_sync(address: SocketAddr) -> anyhow::Result<()> {
    let response = metadata(address, Some(TOPIC)).await?;
    let known = response.brokers.len();
    ensure!(known == BROKERS, "{address} lists {known} brokers");
    let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    ensure!(
        partitions.all(|partition| partition.isr_nodes.len() == BROKERS),
        "some replicas are not in sync"
    );
    Ok(())
}
