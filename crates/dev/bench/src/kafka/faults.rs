//! The table of faults: what each kind of client sees on KRaft and on our defaults.
//!
//! Reading order: this file (the course of a trial), [`inject`] (the faults), [`cluster`] and
//! [`admin`] (the servers), [`clients`], [`history`] (the accounting) and [`table`].

mod admin;
mod clients;
mod cluster;
mod history;
mod inject;
mod table;

use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{RwLock, mpsc};
use std::time::{Duration, Instant};

use clap::ValueEnum as _;
use dmq_harness::kafka::Distribution;
use dmq_xtask::bench::{KafkaFault, KafkaOptions, KafkaSide};
use tokio::time::sleep;

use self::clients::Clients;
pub(super) use self::clients::install as install_clients;
use self::cluster::{Cluster, Shape};
use self::table::{FaultResult, Table};
use super::hosts::Hosts;
use super::report::name;
use crate::process::say;

/// Lets the controller find the partitions that have traffic, as it has in a running cluster.
const LEAD_TIME: Duration = Duration::from_secs(3);
/// How long a cluster gets to return to normal. A first quarantine and its probation fit into it.
const RECOVERY_LIMIT: Duration = Duration::from_secs(75);

/// Runs the selected faults on all sides at once, with a thread for each cluster.
pub(super) fn run(
    kafka: &Distribution,
    hosts: &[Hosts],
    dir: &Path,
    options: &KafkaOptions,
) -> anyhow::Result<Table> {
    let dir = &dir.canonicalize()?;
    clients::compile(kafka, dir)?;
    let faults = &selected(options);
    let queues: Vec<_> = options
        .sides
        .iter()
        .map(|side| (*side, AtomicUsize::new(0)))
        .collect();
    let machine = &RwLock::new(());
    let (sender, results) = mpsc::channel();
    let mut table = Table::default();
    let started = Instant::now();
    std::thread::scope(|scope| {
        for (hosts, (side, next)) in hosts.iter().zip(queues.iter().cycle()) {
            let sender = sender.clone();
            scope.spawn(move || {
                let mut runner = Runner {
                    kafka,
                    hosts,
                    side: *side,
                    dir,
                    options,
                    cluster: None,
                };
                loop {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    let Some(&fault) = faults.get(number) else {
                        break;
                    };
                    // This fault saturates the machine, which would be a fault in the other clusters.
                    let runs_alone = fault == KafkaFault::ManyPartitions;
                    let _exclusive = runs_alone.then(|| machine.write());
                    let _shared = (!runs_alone).then(|| machine.read());
                    let result = runner.run(fault, number);
                    if sender.send((fault, *side, result)).is_err() {
                        break;
                    }
                }
            });
        }
        drop(sender);
        for (fault, side, result) in results {
            let details = match &result {
                Ok(result) => result.details(),
                Err(error) => format!("failed: {error:#}"),
            };
            let seconds = started.elapsed().as_secs();
            say(&format!(
                "[{seconds} s] {}, {fault:?}: {details}",
                name(side)
            ));
            table.record(fault, side, result.ok());
            say(&table.lines(fault));
        }
    });
    Ok(table)
}

/// Returns the fault of each trial.
fn selected(options: &KafkaOptions) -> Vec<KafkaFault> {
    let mut faults = KafkaFault::value_variants().to_vec();
    faults.retain(|it| options.faults.is_empty() || options.faults.contains(it));
    if options.delay_ms > 0 {
        for fault in faults.extract_if(.., |it| inject::has_bulk_traffic(*it)) {
            say(&format!(
                "skipping {fault:?}, which has too much traffic for --delay-ms"
            ));
        }
    }
    faults.repeat(options.fault_trials.into())
}

/// Runs one fault after another on the same hosts.
struct Runner<'a> {
    kafka: &'a Distribution,
    hosts: &'a Hosts,
    side: KafkaSide,
    dir: &'a Path,
    options: &'a KafkaOptions,
    /// The cluster of the previous fault, if it has recovered.
    cluster: Option<Cluster<'a>>,
}

impl<'a> Runner<'a> {
    fn run(&mut self, fault: KafkaFault, number: usize) -> anyhow::Result<FaultResult> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        runtime.block_on(self.trial(fault, number))
    }

    async fn trial(&mut self, fault: KafkaFault, number: usize) -> anyhow::Result<FaultResult> {
        let dir = self.dir.join(format!("{:?}-{number}-{fault:?}", self.side));
        std::fs::create_dir_all(&dir)?;
        let mut cluster = self.healthy_cluster(Shape::of(fault), &dir).await?;
        cluster.prepare(fault, number).await?;
        let has_bulk = inject::has_bulk_traffic(fault);
        let mut clients = Clients::start(self.kafka, self.dir, &dir, &cluster, has_bulk).await?;
        sleep(LEAD_TIME).await;
        cluster.expect_normal().await?;

        let struck_at = clients::now()?;
        let duration = Duration::from_secs(self.options.fault_seconds);
        cluster.inject(fault, duration, &mut clients).await?;
        let recovery = cluster.time_to_normal(RECOVERY_LIMIT).await?;
        cluster.conclude(fault).await?;

        let history = clients.finish().await?;
        let result = FaultResult {
            impacts: history.impacts(struck_at),
            records: history.stored(),
            recovery,
            quarantines: cluster.quarantines()?,
        };
        // Deleting thousands of partitions takes longer than starting a cluster.
        if recovery.is_some() && fault != KafkaFault::ManyPartitions {
            self.cluster = Some(cluster);
        }
        Ok(result)
    }

    async fn healthy_cluster(&mut self, shape: Shape, dir: &Path) -> anyhow::Result<Cluster<'a>> {
        if let Some(mut cluster) = self.cluster.take().filter(|it| it.shape == shape) {
            match cluster.reset().await {
                Ok(()) => return Ok(cluster),
                Err(error) => say(&format!(
                    "replacing a {} cluster: {error:#}",
                    name(self.side)
                )),
            }
        }
        Cluster::start(self.kafka, self.hosts, self.side, dir, shape).await
    }
}
