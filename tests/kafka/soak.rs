//! Runs documented procedures under load, with faults that overlap them and each other.
//!
//! A round fails if it loses an acknowledged record that a replica still had, if the cluster does
//! not heal once the faults have ended, or if `check` reports `healthy` while writes stall.
//!
//! Reading order: `round` (what a seed selects), `trial` (the course of a round), `procedures`,
//! `outages` (the faults), `advice` and `records` (what must survive).
//!
//! `random_rounds` reads these variables:
//!
//! - `DMQ_SOAK_MINUTES`: how long to start new rounds. The default is 3.
//! - `DMQ_TEST_SEED`: seed N runs the rounds from 1000 × N. The default is 1.
//! - `DMQ_SOAK_ROUNDS`: replays only these rounds, such as `1004,1017`.
//!
//! For a longer run, or to test the server that `DMQ_METADATA_BIN` names, run Cargo directly:
//!
//! ```sh
//! cargo build --profile long --package dmq-node --package dmq-ctl
//! DMQ_TEST_KAFKA_OLDEST=/opt/kafka-4.0.2 DMQ_TEST_KAFKA_NEWEST=/opt/kafka-4.4.0 \
//!   DMQ_RELEASE_7_BIN=/opt/dmq-0.6.0/dmq-metadata DMQ_SOAK_MINUTES=60 \
//!   cargo test --workspace --profile long --test kafka -- --ignored --nocapture random_rounds
//! ```
//!
//! A failed round prints the cluster's state and keeps its files, and the run continues on a new
//! cluster.
#![allow(clippy::print_stdout, reason = "test output reports each round")]

mod advice;
mod outages;
mod procedures;
mod records;
mod round;
mod trial;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::{Broker, Distribution};
use dmq_harness::local::{Quorum, QuorumOptions};

use self::round::{Round, epoch_without_records, known_losses};
use self::trial::Trial;
use crate::cluster::{BOOTSTRAP_SERVERS, Cluster};
use crate::crashes::{ISOLATED, enable_loopback, run_isolated};
use crate::faults;

/// The variable with the server that an upgrade starts from.
const PREVIOUS_RELEASE: &str = "DMQ_RELEASE_7_BIN";
/// Keeps the rounds of different values of `DMQ_TEST_SEED` apart.
const ROUNDS_PER_SEED: u64 = 1000;

const BROKER_PROPERTIES: [(&str, &str); 9] = [
    (
        "authorizer.class.name",
        "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    ),
    ("super.users", "User:ANONYMOUS"),
    ("auto.create.topics.enable", "false"),
    ("controller.socket.timeout.ms", "10000"),
    // A throttle must slow down even a small partition, so that faults strike during its copy.
    ("replica.fetch.max.bytes", "32768"),
    ("replication.quota.window.num", "2"),
    // This write is how a broker notices that a directory has failed.
    ("replica.high.watermark.checkpoint.interval.ms", "2000"),
    // After either timeout, a broker without a controller exits.
    ("log.dir.failure.timeout.ms", "3600000"),
    ("initial.broker.registration.timeout.ms", "3600000"),
];

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn known_overlaps_lose_no_record() -> anyhow::Result<()> {
    Box::pin(run(known_losses()?.into_iter())).await
}

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn epoch_without_records_wins_no_election() -> anyhow::Result<()> {
    Box::pin(run(std::iter::once(epoch_without_records()?))).await
}

/// Runs the rounds in `DMQ_SOAK_ROUNDS`, or those of `DMQ_TEST_SEED` for `DMQ_SOAK_MINUTES`.
#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn random_rounds_lose_no_record() -> anyhow::Result<()> {
    if std::env::var_os(ISOLATED).is_none() {
        return run_isolated("--net", "soak::random_rounds_lose_no_record");
    }
    enable_loopback()?;
    if let Ok(list) = std::env::var("DMQ_SOAK_ROUNDS") {
        let seeds = list.split(',').map(|seed| seed.trim().parse::<u64>());
        let seeds = seeds.collect::<Result<Vec<_>, _>>();
        let seeds = seeds.context("DMQ_SOAK_ROUNDS must be a list such as 1004,1017")?;
        return Box::pin(run(seeds.into_iter())).await;
    }
    let duration = Duration::from_mins(number("DMQ_SOAK_MINUTES", 3)?);
    let first = number("DMQ_TEST_SEED", 1)?.wrapping_mul(ROUNDS_PER_SEED);
    let started = Instant::now();
    let seeds = (first..u64::MAX).take_while(|_| started.elapsed() < duration);
    // No node restarts in the last quarter, so that a leak would show.
    let is_allowed =
        |seed: &u64| started.elapsed() < duration * 3 / 4 || !Round::new(*seed).restarts_nodes();
    Box::pin(run(seeds.filter(is_allowed))).await
}

/// Returns the number in an environment variable, or `default` if it is not set.
fn number(variable: &str, default: u64) -> anyhow::Result<u64> {
    let Ok(text) = std::env::var(variable) else {
        return Ok(default);
    };
    let parsed = text.trim().parse();
    parsed.with_context(|| format!("{variable} must be a whole number"))
}

/// Rounds share a cluster. Only an upgrade, and the round after a failure, get a new one.
async fn run(mut seeds: impl Iterator<Item = u64>) -> anyhow::Result<()> {
    let (mut passed, mut records, mut failures) = (0_u32, 0_usize, Vec::new());
    let mut next = seeds.next();
    while let Some(mut seed) = next.take() {
        let quorum = Box::pin(start_quorum(Round::new(seed).is_upgrade())).await?;
        let steps = async |cluster: &mut Cluster| {
            cluster.quorum.keep_files(true);
            Box::pin(start_brokers(cluster)).await?;
            loop {
                records += Box::pin(Trial::new(cluster, seed)?.run()).await?;
                passed += 1;
                report_memory(cluster)?;
                next = seeds.next();
                match next.take_if(|it| !Round::new(*it).is_upgrade()) {
                    Some(following) => seed = following,
                    None => break,
                }
            }
            cluster.quorum.keep_files(false);
            anyhow::Ok(())
        };
        let result = Box::pin(Cluster::new(quorum)?.test(steps)).await;
        if let Err(error) = result {
            let round = Round::new(seed);
            let failure = format!("FAILED: DMQ_SOAK_ROUNDS={seed} {round:?}\n{error:#}");
            println!("{failure}");
            failures.push(failure);
            next = next.or_else(|| seeds.next());
        }
    }
    println!("{passed} rounds passed, with {records} records read back");
    ensure!(failures.is_empty(), "{}", failures.join("\n\n"));
    Ok(())
}

async fn start_quorum(is_previous_release: bool) -> anyhow::Result<Quorum> {
    let options = QuorumOptions {
        standby: 2,
        ..QuorumOptions::default()
    };
    let options = options
        .with("kafka.kept-records", faults::KEPT_RECORDS.to_string())
        .with("kafka.super-users", "User:ANONYMOUS")
        .with("kafka.brokers.listener", "PLAINTEXT");
    let mut quorum = Quorum::prepare(&options.with_kafka().with_links()).await?;
    if is_previous_release {
        let server = std::env::var_os(PREVIOUS_RELEASE).map(PathBuf::from);
        let server = server.with_context(|| format!("{PREVIOUS_RELEASE} is not set"))?;
        for node in quorum.nodes() {
            node.set_program(Some(&server));
        }
    }
    quorum.start_all()?;
    quorum.registered().await?;
    quorum.serves_kafka(&[1, 2, 3]).await?;
    Ok(quorum)
}

/// Starts one broker of each version with one log directory, and one of each with two.
async fn start_brokers(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.add_mixed_brokers()?;
    let mut fourth = Broker::new(&Distribution::oldest()?, 3, &cluster.quorum.dir())?;
    fourth.set(BOOTSTRAP_SERVERS, &cluster.quorum.kafka_bootstrap_servers());
    fourth.add_log_dir();
    cluster.brokers.push(fourth);
    for broker in &mut cluster.brokers {
        for (key, value) in BROKER_PROPERTIES {
            broker.set(key, value);
        }
        // The known rounds have no sick broker, and so run without root.
        if std::env::var_os(ISOLATED).is_some() {
            broker.enable_faults()?;
        }
    }
    cluster.start_brokers().await
}

fn report_memory(cluster: &mut Cluster) -> anyhow::Result<()> {
    let mut sizes = Vec::new();
    for node in cluster.quorum.nodes() {
        let status = std::fs::read_to_string(format!("/proc/{}/status", node.pid()?))?;
        let size = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let size = size.context("the process status has no VmRSS field")?;
        sizes.push(format!("node {} {}", node.id, size.trim()));
    }
    cluster.step(&format!("resident memory: {}", sizes.join(", ")));
    Ok(())
}
