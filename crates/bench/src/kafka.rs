//! `bench kafka` runs the same brokers on three KRaft controllers and on three DMQ nodes.
//!
//! [`real`] and [`sick`] measure with Kafka's own brokers, and [`simulated`] at sizes that those
//! cannot reach on one machine. The two quorums never run at the same time.

mod connection;
mod controllers;
mod hosts;
mod observer;
mod producer;
mod real;
mod report;
mod sick;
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

const REAL: [Metric; 7] = [
    Metric::Create,
    Metric::Stall,
    Metric::Shutdown,
    Metric::Crash,
    Metric::DoubleCrash,
    Metric::Vanish,
    Metric::Rolling,
];
const SIMULATED: [Metric; 5] = [
    Metric::CatchUp,
    Metric::IdleMemory,
    Metric::LoadedMemory,
    Metric::Fencing,
    Metric::Start,
];

pub(crate) async fn run(mut options: KafkaOptions) -> anyhow::Result<()> {
    let kafka = Distribution::new(dmq_testenv::kafka::install(dmq_testenv::kafka::NEWEST)?);
    let Some(run_dir) = namespaces::inside() else {
        apt::provide(&[("ip", "iproute2"), ("nft", "nftables"), ("socat", "socat")])?;
        ensure!(namespaces::run_inside()?.success(), "the benchmark failed");
        return Ok(());
    };
    if options.delay_ms > 0 && options.rows.contains(&KafkaRow::Rolling) {
        let skipped = "skipping `rolling`, which times out with --delay-ms";
        options.rows.retain(|row| *row != KafkaRow::Rolling);
        ensure!(!options.rows.is_empty(), skipped);
        say(skipped);
    }
    let hosts = Hosts::new(&run_dir, options.delay_ms.into())?;
    let directory = disk::directory(options.dir.as_deref())?;
    let mut report = Report::new(&options);
    let is_selected = |metric: &Metric| options.rows.contains(&metric.row());
    if REAL.iter().any(is_selected) {
        for &side in &options.sides {
            let dir = directory.path().join(format!("real-{side:?}"));
            let ran = real::run(&kafka, &hosts, side, &dir, &options, &mut report).await;
            report.finish(side, &REAL, ran);
        }
    }
    let sick_metrics = sick::metrics();
    if sick_metrics.iter().any(is_selected) {
        for &side in &options.sides {
            let dir = directory.path().join(format!("sick-{side:?}"));
            let ran = sick::run(&kafka, &hosts, side, &dir, &options, &mut report).await;
            report.finish(side, &sick_metrics, ran);
        }
    }
    if SIMULATED.iter().any(is_selected) {
        for &side in &options.sides {
            let dir = directory.path().join(format!("simulated-{side:?}"));
            let ran = simulated::run(&kafka, &hosts, side, &dir, &options, &mut report).await;
            report.finish(side, &SIMULATED, ran);
        }
    }
    say(&format!("\n{}", report.table()));
    if report.has_failures() {
        let logs = directory.keep();
        bail!(
            "some measurements failed; the servers' logs are in {}",
            logs.display()
        );
    }
    Ok(())
}

/// Returns the median of the trials that [`repeat`] runs.
async fn trials(
    options: &KafkaOptions,
    trial: impl AsyncFnMut(u16) -> anyhow::Result<Duration>,
) -> anyhow::Result<Measurement> {
    let times = repeat(options, trial).await?;
    Measurement::median(times.iter().map(Duration::as_secs_f64).collect()).context("no trial ran")
}

/// Repeats a trial until there are enough, or the row's time is up. The trial gets its number,
/// counted from 0.
async fn repeat<T>(
    options: &KafkaOptions,
    mut trial: impl AsyncFnMut(u16) -> anyhow::Result<T>,
) -> anyhow::Result<Vec<T>> {
    let deadline = Instant::now() + Duration::from_secs(options.seconds);
    let mut results = Vec::new();
    for number in 0..options.trials {
        let result = trial(number).await;
        results.push(result.with_context(|| format!("trial {} failed", number + 1))?);
        if Instant::now() >= deadline {
            break;
        }
    }
    Ok(results)
}
