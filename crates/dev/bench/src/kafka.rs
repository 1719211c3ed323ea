//! `bench kafka` runs the same brokers on three KRaft controllers and on three DMQ nodes.
//!
//! [`faults`] and [`real`] measure with Kafka's own brokers, and [`simulated`] at sizes that those
//! cannot reach on one machine. Only [`faults`] runs both sides at the same time.

mod churn;
mod connection;
mod controllers;
mod faults;
mod hosts;
mod observer;
mod real;
mod report;
mod simulated;
mod supervised;

use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use dmq_harness::chaos::namespaces;
use dmq_harness::kafka::{CLUSTER_ID, Distribution};
use dmq_xtask::bench::{KafkaOptions, KafkaRow};

use self::hosts::Hosts;
use self::report::{Measurement, Metric, Report};
use crate::process::say;
use crate::{apt, disk};

const REAL: [Metric; 3] = [Metric::Create, Metric::Stall, Metric::Shutdown];
const SIMULATED: [Metric; 5] = [
    Metric::CatchUp,
    Metric::IdleMemory,
    Metric::LoadedMemory,
    Metric::Fencing,
    Metric::Start,
];

pub(crate) async fn run(options: KafkaOptions) -> anyhow::Result<()> {
    let kafka = Distribution::new(dmq_testenv::kafka::install(dmq_testenv::kafka::NEWEST)?);
    let Some(run_dir) = namespaces::inside() else {
        apt::provide(&[("ip", "iproute2"), ("nft", "nftables"), ("socat", "socat")])?;
        if options.rows.contains(&KafkaRow::Faults) {
            faults::install_clients()?;
        }
        ensure!(namespaces::run_inside()?.success(), "the benchmark failed");
        return Ok(());
    };
    let clusters = options.clusters * u32::try_from(options.sides.len())?;
    let all_hosts = Hosts::build(&run_dir, clusters, options.delay_ms.into())?;
    let hosts = all_hosts.first().context("no side is selected")?;
    let directory = disk::directory(options.dir.as_deref())?;
    let mut has_failures = false;
    if options.rows.contains(&KafkaRow::Faults) {
        let table = faults::run(&kafka, &all_hosts, directory.path(), &options)?;
        say(&format!("\n{}", table.markdown()));
        has_failures = table.has_failures();
    }
    let mut report = Report::new(&options);
    let is_selected = |metric: &Metric| options.rows.contains(&metric.row());
    if REAL.iter().any(is_selected) {
        for &side in &options.sides {
            let dir = directory.path().join(format!("real-{side:?}"));
            let ran = real::run(&kafka, hosts, side, &dir, &options, &mut report).await;
            report.finish(side, &REAL, ran);
        }
    }
    if SIMULATED.iter().any(is_selected) {
        for &side in &options.sides {
            let dir = directory.path().join(format!("simulated-{side:?}"));
            let ran = simulated::run(&kafka, hosts, side, &dir, &options, &mut report).await;
            report.finish(side, &SIMULATED, ran);
        }
    }
    if is_selected(&Metric::ChurnedMemory) {
        for &side in &options.sides {
            let dir = directory.path().join(format!("churn-{side:?}"));
            let memory = churn::run(&kafka, hosts, side, &dir, options.writes).await;
            report.record(side, Metric::ChurnedMemory, memory);
        }
    }
    if options.rows != [KafkaRow::Faults] {
        say(&format!("\n{}", report.table()));
    }
    if has_failures || report.has_failures() {
        let logs = directory.keep();
        bail!(
            "some measurements failed; the servers' logs are in {}",
            logs.display()
        );
    }
    Ok(())
}

/// Repeats a trial until there are enough, or the row's time is up, and returns the median. The
/// trial gets its number, counted from 0.
async fn trials(
    options: &KafkaOptions,
    mut trial: impl AsyncFnMut(u16) -> anyhow::Result<Duration>,
) -> anyhow::Result<Measurement> {
    let deadline = Instant::now() + Duration::from_secs(options.seconds);
    let mut results = Vec::new();
    for number in 0..options.trials {
        let result = trial(number).await;
        results.push(result.with_context(|| format!("trial {} failed", number + 1))?);
        if Instant::now() >= deadline {
            break;
        }
    }
    Measurement::median(results.iter().map(Duration::as_secs_f64).collect()).context("no trial ran")
}
