//! The rows that use three of Kafka's own brokers.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::Distribution;
use dmq_xtask::bench::{KafkaOptions, KafkaRow, KafkaSide};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{ElectLeadersRequest, MetadataRequest, MetadataResponse};
use rustix::process::Signal;
use tokio::time::{sleep, timeout};

use super::connection::{Connection, create_once, create_request, small_topic, topic, topic_name};
use super::controllers::{Controllers, Sizing, quorum_properties};
use super::hosts::Hosts;
use super::producer::Producer;
use super::report::{Measurement, Metric, Report};
use super::supervised::{STEP_TIMEOUT, Supervised, retry, write_properties};
use super::{CLUSTER_ID, trials};
use crate::load::settle;
use crate::wait_for;

pub(super) const BROKERS: usize = 3;
/// The defaults.
pub(super) const SIZING: Sizing = Sizing {
    session: Duration::from_secs(9),
    heap_gibibytes: 1,
    connects_to_brokers: false,
};
/// What is written while a broker is down for its restart.
const BACKLOG_KILOBYTES: u32 = 50_000;
/// A topic on all brokers, so that a broker that shuts down has leadership to transfer.
pub(super) const TOPIC: &str = "replicated";
const PARTITIONS: i32 = 30;
/// The number of `validateOnly` requests that warm up the JVMs.
const WARM_UP: usize = 500;
/// Lets the brokers create a topic's files before the next request is timed.
const CREATE_INTERVAL: Duration = Duration::from_millis(30);
/// Lets a restarted server finish its background work before a trial.
const CALM: Duration = Duration::from_secs(1);

/// Lets the producer follow an election before a fault.
const SETTLE: Duration = Duration::from_secs(3);

pub(super) struct Cluster {
    pub(super) brokers: Vec<Supervised>,
    pub(super) addresses: [SocketAddr; BROKERS],
    pub(super) log_dirs: Vec<PathBuf>,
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
    let controllers = Controllers::start(kafka, hosts, side, dir, SIZING).await?;
    let mut cluster = Cluster::new(kafka, hosts, dir, controllers)?;
    cluster.warm_up().await?;
    let faults = [
        Metric::Crash,
        Metric::DoubleCrash,
        Metric::Vanish,
        Metric::Rolling,
    ];
    for fault in faults
        .into_iter()
        .filter(|it| options.rows.contains(&it.row()))
    {
        cluster.heal().await?;
        let mut producer = Producer::start(kafka, dir, &cluster.addresses, TOPIC, &[])?;
        let trial = async |number| {
            let victim = usize::from(number) % BROKERS;
            let stall = cluster.stall(fault, victim, hosts, &mut producer).await;
            hosts.isolate(None).and(stall)
        };
        report.record(side, fault, trials(options, trial).await);
    }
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

/// Returns a broker that has not been started, and its log directory.
fn broker(
    kafka: &Distribution,
    hosts: &Hosts,
    dir: &Path,
    (index, id): (usize, i32),
    flags: &[String],
) -> anyhow::Result<(Supervised, PathBuf)> {
    // This is the only file of `kafka-storage.sh format` that a broker needs.
    let data = dir.join(format!("broker-{id}"));
    let identity = format!("version=1\ncluster.id={CLUSTER_ID}\nnode.id={id}\n");
    std::fs::create_dir_all(&data)?;
    std::fs::write(data.join("meta.properties"), identity)?;
    let quorum = quorum_properties(Hosts::addresses(Hosts::CONTROLLERS)?);
    let address = Hosts::addresses(Hosts::BROKERS)?[index];
    let properties = format!(
        "{quorum}process.roles=broker\n\
         node.id={id}\n\
         listeners=PLAINTEXT://{address}\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\n\
         log.cleaner.dedupe.buffer.size=2097152\n"
    );
    let mut command = kafka.java();
    command.args(flags).arg("kafka.Kafka");
    command.arg(write_properties(&data, &properties)?);
    let command = hosts.place(Hosts::BROKERS[index], &command);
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
    let mut brokers = [broker(kafka, hosts, dir, (0, id), &flags)?.0];
    let ([address, ..], started) = (Hosts::addresses(Hosts::BROKERS)?, Instant::now());
    brokers[0].start()?;
    let request = MetadataRequest::default().with_topics(Some(Vec::new()));
    let ask = async || Connection::open(address).await?.send(&request, 12).await;
    retry("a new broker serves clients", &mut brokers, ask).await?;
    Ok(started.elapsed())
}

impl Cluster {
    pub(super) fn new(
        kafka: &Distribution,
        hosts: &Hosts,
        dir: &Path,
        controllers: Controllers,
    ) -> anyhow::Result<Self> {
        let all = (0..BROKERS)
            .zip(0..)
            .map(|number| broker(kafka, hosts, dir, number, &[]));
        let (brokers, log_dirs) = all.collect::<anyhow::Result<_>>()?;
        Ok(Self {
            brokers,
            addresses: Hosts::addresses(Hosts::BROKERS)?,
            log_dirs,
            controllers,
        })
    }

    /// Returns the longest that a write took during a fault. The `victim` leads a third of them.
    async fn stall(
        &mut self,
        fault: Metric,
        victim: usize,
        hosts: &Hosts,
        producer: &mut Producer,
    ) -> anyhow::Result<Duration> {
        let leader = self.heal().await?;
        self.balance_leaders().await?;
        producer.flush(0).await?;
        sleep(SETTLE).await;
        producer.flush(0).await?;
        match fault {
            Metric::Rolling => return self.roll(producer).await,
            Metric::DoubleCrash => self.controllers.servers[leader].kill(),
            Metric::Vanish => {
                hosts.isolate(Some(Hosts::CONTROLLERS[leader]))?;
                sleep(Duration::from_secs(1)).await;
            }
            _ => {}
        }
        self.brokers[victim].kill();
        sleep(CALM).await;
        producer.flush(0).await
    }

    /// Waits until every partition has its preferred leader. A fault would cost less on a broker
    /// that leads nothing, for example because it is on probation.
    pub(super) async fn balance_leaders(&mut self) -> anyhow::Result<()> {
        let address = self.addresses[0];
        let election = ElectLeadersRequest::default().with_topic_partitions(None);
        retry("the leaders are balanced", &mut self.brokers, async || {
            Connection::open(address).await?.send(&election, 2).await?;
            let response = metadata(address).await?;
            let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
            ensure!(
                partitions.all(|it| it.replica_nodes.first() == Some(&it.leader_id)),
                "some partitions do not have their preferred leader"
            );
            Ok(())
        })
        .await
    }

    /// Restarts each broker, by our guide or, as Kafka advises, once nothing is under-replicated.
    async fn roll(&mut self, producer: &mut Producer) -> anyhow::Result<Duration> {
        let mut longest = Duration::ZERO;
        for id in 0..BROKERS {
            self.probe(id, "pre-restart", "safe").await?;
            self.stop(id).await?;
            longest = longest.max(producer.flush(BACKLOG_KILOBYTES).await?);
            self.brokers[id].start()?;
            self.probe(id, "post-restart", "caughtUp").await?;
        }
        Ok(longest.max(producer.flush(0).await?))
    }

    async fn probe(&mut self, id: usize, probe: &str, field: &str) -> anyhow::Result<()> {
        let (rest, address) = (self.controllers.rest.as_ref(), self.addresses[id]);
        let passes = async || {
            let Some(rest) = rest else {
                return check_in_sync(address).await;
            };
            let response = rest
                .get(&format!("/brokers/{id}/probe/{probe}?waitMs=1000"))
                .await?;
            ensure!(response.json[field] == true, "{}", response.text);
            Ok(())
        };
        retry(
            "the next step of the restart is safe",
            &mut self.brokers,
            passes,
        )
        .await
    }

    /// Starts the servers that are not running, and waits until all replicas are in sync. Returns
    /// the index of the leading controller.
    pub(super) async fn heal(&mut self) -> anyhow::Result<usize> {
        self.controllers.heal().await?;
        self.brokers.iter_mut().try_for_each(Supervised::start)?;
        for address in self.addresses {
            let what = "all brokers are unfenced and in sync";
            retry(what, &mut self.brokers, async || {
                check_in_sync(address).await
            })
            .await?;
        }
        sleep(CALM).await;
        self.controllers.heal().await
    }

    pub(super) async fn warm_up(&mut self) -> anyhow::Result<()> {
        self.heal().await?;
        let address = self.addresses[0];
        let replicated = create_request(vec![topic(TOPIC, PARTITIONS, BROKERS.try_into()?)]);
        let validation = small_topic().with_validate_only(true);
        retry("a broker creates topics", &mut self.brokers, async || {
            let mut connection = Connection::open(address).await?;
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
        let mut connection = Connection::open(self.addresses[0]).await?;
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
        self.stop(index).await
    }

    async fn stop(&mut self, index: usize) -> anyhow::Result<Duration> {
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

async fn metadata(address: SocketAddr) -> anyhow::Result<MetadataResponse> {
    let replicated = MetadataRequestTopic::default().with_name(Some(topic_name(TOPIC)));
    let request = MetadataRequest::default()
        .with_topics(Some(vec![replicated]))
        .with_allow_auto_topic_creation(false);
    Connection::open(address).await?.send(&request, 12).await
}

/// Fails unless the broker lists all brokers, and [`TOPIC`] has full ISRs if it exists.
async fn check_in_sync(address: SocketAddr) -> anyhow::Result<()> {
    let response = metadata(address).await?;
    let known = response.brokers.len();
    ensure!(known == BROKERS, "{address} lists {known} brokers");
    let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    ensure!(
        partitions.all(|partition| partition.isr_nodes.len() == BROKERS),
        "some replicas are not in sync"
    );
    Ok(())
}
