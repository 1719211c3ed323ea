//! Compares the Kafka listener with a real KRaft controller. Every kind of difference must be
//! listed in `docs/reference/kafka-differences.md`.
#![allow(clippy::print_stdout, reason = "test output reports the progress")]

use anyhow::Context as _;
use dmq_harness::kafka::differential::Seeds;
use dmq_harness::kafka::{Controller, Distribution, differential};
use dmq_harness::local::{Quorum, QuorumOptions};

/// Read at run time, so that editing the table needs no rebuild.
const PAGE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../docs/reference/kafka-differences.md"
);
const STEPS: usize = 80;

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn listener_differs_from_kraft_only_as_the_manual_lists() -> anyhow::Result<()> {
    // A controller reads this setting only when it starts, so each value needs its own pair.
    let seeds = |direct, first: u64| Seeds {
        direct,
        forwarded: first..first + 5,
        upgraded: first + 5..first + 12,
    };
    let (strict, lenient) = tokio::join!(
        Box::pin(compare("false", seeds(0..20, 100))),
        Box::pin(compare("true", seeds(20..40, 200))),
    );
    let failures = [("false", strict), ("true", lenient)].map(|(value, result)| {
        let error = result.err()?;
        Some(format!("with allow-if-no-ACL {value}: {error:?}"))
    });
    let failures: Vec<String> = failures.into_iter().flatten().collect();
    anyhow::ensure!(failures.is_empty(), "{}", failures.join("\n\n"));
    Ok(())
}

async fn compare(allow_if_no_acl: &str, seeds: Seeds) -> anyhow::Result<()> {
    let page = std::fs::read_to_string(PAGE).with_context(|| format!("failed to read {PAGE}"))?;
    let options = QuorumOptions::of(1)
        .with_kafka()
        // These brokers have no logs to compare, and each step must end in KRaft's state.
        .with("kafka.brokers.connect", "false")
        .with("kafka.super-users", differential::SUPER_USERS)
        .with("kafka.allow-everyone-if-no-acl-found", allow_if_no_acl)
        .with_long_sessions();
    let mut quorum = Quorum::start(&options).await?;
    let distribution = Distribution::newest()?;
    let mut settings = differential::KRAFT_SETTINGS.to_vec();
    settings.push(("allow.everyone.if.no.acl.found", allow_if_no_acl));
    let mut kraft = Controller::start(&distribution, &settings).await?;

    let (theirs, ours) = (kraft.connect().await?, quorum.kafka_connection().await?);
    let report = differential::compare(theirs, ours, seeds, STEPS).await;
    let report = report.with_context(|| format!("{}\n{}", kraft.log_tail(), quorum.logs()))?;
    let summary = report.check(&page).with_context(|| kraft.log_tail())?;
    println!("{summary}");
    kraft.check()
}
