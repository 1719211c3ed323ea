//! The rows in which a real broker keeps running, but cannot do its work.
//!
//! They have a cluster of their own, so that the other rows run without the controller's connection
//! to the brokers, and without the library that hangs a disk.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use dmq_harness::kafka::{DiskFault, Distribution, FaultyDisk, SHORT_TIMEOUTS};
use dmq_xtask::bench::{KafkaOptions, KafkaRow, KafkaSide};
use tokio::time::sleep;

use super::controllers::{Controllers, Sizing};
use super::hosts::Hosts;
use super::producer::{Producer, Writes};
use super::real::{BROKERS, Cluster, SIZING, TOPIC};
use super::repeat;
use super::report::{Measurement, Metric, Report};

/// With Kafka's default of two minutes, no write could fail during a trial.
const SHORT_DELIVERY: &str = "delivery.timeout.ms=30000";
/// Lets the controller find the partitions that have traffic, as it has in a running cluster.
const LEAD_TIME: Duration = Duration::from_secs(8);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Sickness {
    CutOff,
    HungDisk,
    LostHost,
}

impl Sickness {
    const ALL: [Self; 3] = [Self::CutOff, Self::HungDisk, Self::LostHost];

    pub(super) fn row(self) -> KafkaRow {
        match self {
            Self::CutOff => KafkaRow::CutOff,
            Self::HungDisk => KafkaRow::HungDisk,
            Self::LostHost => KafkaRow::LostHost,
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::CutOff => "a cut-off broker",
            Self::HungDisk => "a hung disk",
            Self::LostHost => "a lost broker host",
        }
    }

    /// In the order of a trial's results.
    fn metrics(self) -> [Metric; 2] {
        [Metric::ShortTimeouts(self), Metric::DefaultTimeouts(self)]
    }
}

pub(super) fn metrics() -> Vec<Metric> {
    Sickness::ALL.map(Sickness::metrics).concat()
}

struct SickCluster<'a> {
    cluster: Cluster,
    disks: Vec<FaultyDisk>,
    kafka: &'a Distribution,
    hosts: &'a Hosts,
    dir: &'a Path,
}

pub(super) async fn run(
    kafka: &Distribution,
    hosts: &Hosts,
    side: KafkaSide,
    dir: &Path,
    options: &KafkaOptions,
    report: &mut Report<'_>,
) -> anyhow::Result<()> {
    let sizing = Sizing {
        connects_to_brokers: true,
        ..SIZING
    };
    let controllers = Controllers::start(kafka, hosts, side, dir, sizing).await?;
    let mut cluster = Cluster::new(kafka, hosts, dir, controllers)?;
    let mut disks = Vec::new();
    for (broker, data) in cluster.brokers.iter_mut().zip(&cluster.log_dirs) {
        let data = data.canonicalize()?;
        // Without the trailing slash, the broker's own log file would match too.
        let disk = FaultyDisk::new(&data.with_extension("disk"), &data.join(""))?;
        disk.attach(&mut broker.command);
        disks.push(disk);
    }
    cluster.warm_up().await?;
    let mut sick = SickCluster {
        cluster,
        disks,
        kafka,
        hosts,
        dir,
    };
    let duration = Duration::from_secs(options.fault_seconds);
    let is_selected = |it: &Sickness| options.rows.contains(&it.row());
    for sickness in Sickness::ALL.into_iter().filter(is_selected) {
        let trial = async |number: u16| {
            let victim = usize::from(number) % BROKERS;
            let writes = Box::pin(sick.trial(sickness, victim, duration)).await;
            sick.end_fault(victim).and(writes)
        };
        let results = repeat(options, trial).await;
        for (index, metric) in sickness.metrics().into_iter().enumerate() {
            let measurement = match &results {
                Ok(all) => {
                    let writes: Vec<Writes> = all.iter().map(|it| it[index]).collect();
                    Measurement::of_writes(&writes).context("no trial ran")
                }
                Err(error) => Err(anyhow!("{error:#}")),
            };
            report.record(side, metric, measurement);
        }
    }
    Ok(())
}

impl SickCluster<'_> {
    /// Returns what a producer with short timeouts and a default one saw while the fault lasted.
    async fn trial(
        &mut self,
        sickness: Sickness,
        victim: usize,
        duration: Duration,
    ) -> anyhow::Result<[Writes; 2]> {
        self.cluster.heal().await?;
        self.cluster.balance_leaders().await?;
        let configs: Vec<&str> = SHORT_TIMEOUTS.into_iter().chain([SHORT_DELIVERY]).collect();
        let mut producers = [
            self.producer("short", &configs)?,
            self.producer("default", &[])?,
        ];
        for wait in [Duration::ZERO, LEAD_TIME] {
            sleep(wait).await;
            for producer in &mut producers {
                producer.flush(0).await?;
            }
        }
        let host = Hosts::BROKERS[victim];
        match sickness {
            Sickness::CutOff => self.hosts.network().cut_off(host, &Hosts::BROKERS)?,
            Sickness::HungDisk => self.disks[victim].set(Some(DiskFault::Hung))?,
            Sickness::LostHost => self.hosts.network().vanish(host)?,
        }
        sleep(duration).await;
        let [short, default] = &mut producers;
        Ok([short.so_far().await?, default.so_far().await?])
    }

    fn producer(&self, name: &str, configs: &[&str]) -> anyhow::Result<Producer> {
        let dir = self.dir.join(format!("producer-{name}"));
        std::fs::create_dir_all(&dir)?;
        Producer::start(self.kafka, &dir, &self.cluster.addresses, TOPIC, configs)
    }

    /// The next trial restarts the broker, which is faster than a probation or TCP's backoff.
    fn end_fault(&mut self, victim: usize) -> anyhow::Result<()> {
        self.hosts.network().reconnect(Hosts::BROKERS[victim])?;
        self.cluster.brokers[victim].kill();
        self.disks[victim].set(None)
    }
}
