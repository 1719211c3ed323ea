//! The rows that use simulated brokers, which register and fetch but store nothing.

use std::net::SocketAddr;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::{Distribution, FakeBroker};
use dmq_xtask::bench::{KafkaOptions, KafkaRow, KafkaSide};
use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use kafka_protocol::messages::{BrokerHeartbeatRequest, BrokerId, BrokerRegistrationRequest};
use tokio::task::JoinSet;
use tokio::time::sleep;
use uuid::Uuid;

use super::connection::{check, connect, create_once, create_request, small_topic, topic};
use super::controllers::{Controllers, Sizing};
use super::hosts::Hosts;
use super::observer::{Observer, Position};
use super::real;
use super::report::{Measurement, Metric, Report};
use super::supervised::{Supervised, retry};
use super::trials;
use crate::dmq::LONG_SESSION;

/// The number of fencings that are not timed.
const WARM_UP: u16 = 2;
/// Sizes the heaps of KRaft and of a new broker.
const PARTITIONS_PER_GIBIBYTE: i32 = 250_000;
const PARTITIONS_PER_TOPIC: u16 = 100;
/// KRaft rejects a request that results in more than 10,000 records.
const TOPICS_PER_REQUEST: usize = 50;
/// How long the controllers are left alone before their memory is read.
const IDLE: Duration = Duration::from_secs(5);
/// Lets all fetches reach the leader, and the previous trial's background work end.
const CALM: Duration = Duration::from_secs(1);

/// The highest `metadata.version` of a Kafka 4.0 broker.
const METADATA_VERSION: i16 = 25;

/// Where the replicas are. Each fencing has its own victim, because a fenced broker does not get
/// its partitions back. The victims' IDs follow those of the other brokers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Layout {
    pub(super) partitions: i32,
    brokers: i32,
    victims: i32,
    /// The number of partitions that each victim leads.
    leaders: i32,
}

impl Layout {
    pub(super) fn new(options: &KafkaOptions) -> Self {
        let victims = if options.rows.contains(&KafkaRow::Fencing) {
            i32::from(WARM_UP + options.trials)
        } else {
            0
        };
        Self {
            partitions: options.partitions.max(victims * options.leaders),
            brokers: options.brokers,
            victims,
            leaders: options.leaders,
        }
    }

    fn ids(self) -> Range<i32> {
        0..self.brokers + self.victims
    }

    /// Returns the replicas of a partition, which is numbered across all topics.
    fn replicas(self, partition: i32) -> [i32; 3] {
        let mut replicas = [0, 1, 2].map(|step| (partition + step) % self.brokers);
        let victim = partition / self.leaders;
        if victim < self.victims {
            replicas[0] = self.brokers + victim;
        }
        replicas
    }

    /// Returns the topic that starts at the partition `first`.
    fn topic(self, first: i32) -> CreatableTopic {
        let count = (self.partitions - first).min(PARTITIONS_PER_TOPIC.into());
        let assignments = (0..count).map(|index| {
            CreatableReplicaAssignment::default()
                .with_partition_index(index)
                .with_broker_ids(self.replicas(first + index).map(BrokerId).to_vec())
        });
        topic(&format!("topic-{first}"), -1, -1).with_assignments(assignments.collect())
    }
}

struct Cluster {
    controllers: Controllers,
    layout: Layout,
    /// A heartbeat for each broker, indexed by its ID.
    heartbeats: Vec<BrokerHeartbeatRequest>,
    position: Position,
}

pub(super) async fn run(
    kafka: &Distribution,
    hosts: &Hosts,
    side: KafkaSide,
    dir: &Path,
    options: &KafkaOptions,
    report: &mut Report<'_>,
) -> anyhow::Result<()> {
    let layout = Layout::new(options);
    let heap_gibibytes = (layout.partitions / PARTITIONS_PER_GIBIBYTE).max(1);
    let sizing = Sizing {
        session: LONG_SESSION,
        heap_gibibytes: Some(heap_gibibytes),
        ..Sizing::DEFAULT
    };
    let mut controllers = Controllers::start(kafka, hosts, side, dir, sizing).await?;
    let wants_memory = options.rows.contains(&KafkaRow::Memory);
    if wants_memory {
        report.record(side, Metric::IdleMemory, idle_memory(&controllers).await);
    }
    let heartbeats = populate(&mut controllers, layout).await?;
    if wants_memory {
        report.record(side, Metric::LoadedMemory, idle_memory(&controllers).await);
    }
    let mut cluster = Cluster {
        controllers,
        layout,
        heartbeats,
        position: Position::default(),
    };
    if options.rows.contains(&KafkaRow::Fencing) {
        report.record(side, Metric::Fencing, cluster.fencings(options).await);
    }
    if options.rows.contains(&KafkaRow::CatchUp) {
        let join = async |trial| {
            cluster.controllers.heal().await?;
            let id = layout.ids().end + i32::from(trial);
            real::join(kafka, hosts, dir, id, heap_gibibytes).await
        };
        report.record(side, Metric::CatchUp, trials(options, join).await);
    }
    if options.rows.contains(&KafkaRow::Start) {
        let measurement = trials(options, async |_| cluster.restart().await).await;
        report.record(side, Metric::Start, measurement);
    }
    Ok(())
}

pub(super) async fn idle_memory(controllers: &Controllers) -> anyhow::Result<Measurement> {
    sleep(IDLE).await;
    controllers.memory().map(Measurement::single)
}

/// Creates the brokers and the topics. Returns a heartbeat for each broker.
async fn populate(
    controllers: &mut Controllers,
    layout: Layout,
) -> anyhow::Result<Vec<BrokerHeartbeatRequest>> {
    let heartbeats = start_brokers(controllers, layout.ids()).await?;
    let firsts = (0..layout.partitions).step_by(PARTITIONS_PER_TOPIC.into());
    for chunk in firsts.collect::<Vec<_>>().chunks(TOPICS_PER_REQUEST) {
        let request = create_request(chunk.iter().map(|first| layout.topic(*first)).collect());
        let what = "the topics are created";
        let created =
            controllers.on_leader(what, async |address| create_once(address, &request).await);
        created.await?;
    }
    Ok(heartbeats)
}

/// Registers and unfences brokers. Returns a heartbeat for each.
pub(super) async fn start_brokers(
    controllers: &mut Controllers,
    ids: Range<i32>,
) -> anyhow::Result<Vec<BrokerHeartbeatRequest>> {
    let what = "the simulated brokers are registered";
    let registered =
        controllers.on_leader(what, async |address| register(address, ids.clone()).await);
    let heartbeats = registered.await?;
    let what = "the simulated brokers are unfenced";
    let unfenced = controllers.on_leader(what, async |address| unfence(address, &heartbeats).await);
    unfenced.await?;
    Ok(heartbeats)
}

async fn register(
    address: SocketAddr,
    ids: Range<i32>,
) -> anyhow::Result<Vec<BrokerHeartbeatRequest>> {
    let mut connection = connect(address).await?;
    let mut heartbeats = Vec::new();
    for id in ids {
        let response = connection.send(&registration(id), 4).await?;
        check(response.error_code).with_context(|| format!("failed to register broker {id}"))?;
        heartbeats.push(
            BrokerHeartbeatRequest::default()
                .with_broker_id(BrokerId(id))
                .with_broker_epoch(response.broker_epoch),
        );
    }
    Ok(heartbeats)
}

fn registration(id: i32) -> BrokerRegistrationRequest {
    // A retry must have the same IDs. Kafka reserves those whose upper half is zero.
    let uuid = Uuid::from_u64_pair(1, id.unsigned_abs().into());
    FakeBroker::registration(id, METADATA_VERSION)
        .with_incarnation_id(uuid)
        .with_log_dirs(vec![uuid])
}

async fn unfence(address: SocketAddr, heartbeats: &[BrokerHeartbeatRequest]) -> anyhow::Result<()> {
    let scout = Observer::open(address, 0, Position::default()).await?;
    let applied = scout.catch_up().await?.end_offset - 1;
    let mut connection = connect(address).await?;
    let mut fenced = 0;
    for heartbeat in heartbeats {
        let heartbeat = heartbeat.clone().with_current_metadata_offset(applied);
        let response = connection.send(&heartbeat, 1).await?;
        check(response.error_code).context("failed to send a heartbeat")?;
        fenced += usize::from(response.is_fenced);
    }
    ensure!(fenced == 0, "{fenced} brokers are still fenced");
    Ok(())
}

impl Cluster {
    async fn fencings(&mut self, options: &KafkaOptions) -> anyhow::Result<Measurement> {
        for victim in 0..WARM_UP {
            self.fence(victim).await.context("failed to warm up")?;
        }
        trials(options, async |trial| self.fence(WARM_UP + trial).await).await
    }

    /// Returns the time from a victim's request to be fenced until the last broker can apply the
    /// resulting records.
    async fn fence(&mut self, victim: u16) -> anyhow::Result<Duration> {
        let leader = self.controllers.heal().await?;
        let address = self.controllers.addresses[leader];
        // One broker catches up for all, because the history is not part of the measurement.
        let scout = Observer::open(address, 0, self.position).await?;
        self.position = scout.catch_up().await?;
        // Both sides write one record for each partition that changes.
        let target = self.position.end_offset + i64::from(self.layout.leaders);
        let mut observers = JoinSet::new();
        for id in 0..self.layout.brokers {
            let observer = Observer::open(address, id, self.position).await?;
            observers.spawn_local(observer.follow(target));
        }
        let id = usize::try_from(self.layout.brokers)? + usize::from(victim);
        let heartbeat = self.heartbeats[id]
            .clone()
            .with_current_metadata_offset(self.position.end_offset - 1)
            .with_want_fence(true);
        let mut connection = connect(address).await?;
        sleep(CALM).await;
        let started = Instant::now();
        let response = connection.send(&heartbeat, 1).await?;
        check(response.error_code).context("failed to fence a broker")?;
        let mut last = started;
        while let Some(joined) = observers.join_next().await {
            last = last.max(joined??);
        }
        Ok(last.duration_since(started))
    }

    /// Kills all controllers. Returns the time from starting a majority until it creates a topic.
    /// The third controller stays down, so that on two cores each JVM has one.
    async fn restart(&mut self) -> anyhow::Result<Duration> {
        let Controllers {
            servers, addresses, ..
        } = &mut self.controllers;
        servers.iter_mut().for_each(Supervised::kill);
        let ([one, other, _], request) = (*addresses, small_topic());
        let started = Instant::now();
        servers[..2].iter_mut().try_for_each(Supervised::start)?;
        let (first, rest) = servers.split_at_mut(1);
        let what = "a restarted controller creates a topic";
        // A controller that is still starting may leave a request waiting, so both are asked.
        tokio::select! {
            created = retry(what, first, async || create_once(one, &request).await) => created?,
            created = retry(what, rest, async || create_once(other, &request).await) => created?,
        }
        Ok(started.elapsed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAYOUT: Layout = Layout {
        partitions: 1_050,
        brokers: 3,
        victims: 2,
        leaders: 150,
    };

    #[test]
    fn victim_has_only_the_partitions_that_it_leads() {
        let all = || (0..LAYOUT.partitions).map(|partition| LAYOUT.replicas(partition));
        for victim in [3, 4] {
            assert_eq!(all().filter(|it| it[0] == victim).count(), 150);
            assert_eq!(all().filter(|it| it.contains(&victim)).count(), 150);
        }
        assert!(all().all(|it| it[0] != it[1] && it[1] != it[2] && it[0] != it[2]));
    }

    #[test]
    fn last_topic_has_the_remaining_partitions() {
        assert_eq!(LAYOUT.topic(900).assignments.len(), 100);
        assert_eq!(LAYOUT.topic(1_000).assignments.len(), 50);
    }
}
