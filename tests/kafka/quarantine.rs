//! Brokers that keep running but cannot do their work, under `acks=all` load from a producer with
//! short timeouts. Stalls are printed, not asserted: a fault lasts until writes succeed again.
#![allow(clippy::print_stdout, reason = "test output reports each step")]

mod history;
mod safe;
mod stress;
mod transactions;

use std::time::Duration;

use anyhow::{Context as _, ensure};
use dmq_api::rest::broker_health::BrokerHealth;
use dmq_api::rest::quarantine::{BrokerQuarantine, QuarantineStage};
use dmq_harness::kafka::{BrokerFault, DiskFault, SHORT_TIMEOUTS};
use dmq_harness::local::{Quorum, QuorumOptions, poll_until};

use crate::cluster::{Cluster, Partition};
use crate::crashes::{ISOLATED, enable_loopback, run_isolated};
use crate::faults::{self, LOAD, LOAD_REPLICAS, has_preferred_leader};
use crate::moves::load_of;
use crate::sized_moves::{dmqctl, expect};

/// What the controller logs for each finding, and for each automatic decision.
const FINDING: &str = "a Kafka broker looks sick";
const DECISION: &str = "changed a broker's quarantine";
const TRANSFER: &str = "compared the logs of a quarantined leader";
const SHUTDOWN: &str = "started the controlled shutdown";

/// The detector needs this long to trust a new controller or broker, and to find the traffic.
const WARM_UP: Duration = Duration::from_secs(9);
/// The least that a first quarantine lasts.
const FIRST_BACKOFF_MS: i64 = 15_000;
/// Faster polling would take CPU time from the brokers.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const TIMEOUT: Duration = Duration::from_secs(90);

#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn unreachable_broker_is_quarantined_and_released() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        fall_sick(cluster, 0, BrokerFault::CutOff).await?;
        recover(cluster, 0).await
    };
    let name = "unreachable_broker_is_quarantined_and_released";
    Box::pin(run(name, QuorumOptions::default(), steps)).await
}

#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn broker_with_a_hung_disk_is_quarantined_and_released() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        for (id, fault) in [(0, DiskFault::Hung), (2, DiskFault::HungExceptMetadata)] {
            fall_sick(cluster, id, BrokerFault::Disk(fault)).await?;
            recover(cluster, id).await?;
        }
        Ok(())
    };
    let name = "broker_with_a_hung_disk_is_quarantined_and_released";
    Box::pin(run(name, acting(), steps)).await
}

#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn single_replica_stays_writable_in_quarantine() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        cluster.create("single", "1").await?;
        cluster.run(&["produce", "single", "a"]).await?;
        let before = leader_epoch(cluster, "single").await?;
        fall_sick(cluster, 1, BrokerFault::CutOff).await?;
        // These are new clients, so they must also be able to find the broker.
        cluster.run(&["produce", "single", "b"]).await?;
        cluster.expect_values("single", "a b").await?;
        ensure!(
            stage_of(cluster, 1).await? == Some(QuarantineStage::Quarantined),
            "the write succeeded only after the quarantine"
        );
        recover(cluster, 1).await?;
        let after = leader_epoch(cluster, "single").await?;
        ensure!(after == before, "the single replica lost its leadership");
        cluster.run(&["produce", "single", "c"]).await?;
        cluster.expect_values("single", "a b c").await
    };
    let name = "single_replica_stays_writable_in_quarantine";
    Box::pin(run(name, QuorumOptions::default(), steps)).await
}

#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn second_failure_ends_the_quarantine() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        fall_sick(cluster, 1, BrokerFault::Disk(DiskFault::Hung)).await?;
        cluster.step("killing broker 0");
        cluster.brokers[0].kill()?;
        // The disk still hangs, so the backoff cannot be what ends the quarantine.
        reach(cluster, 1, QuarantineStage::Probation).await?;
        cluster.brokers[1].heal()?;
        print_stall(cluster, "a second failure").await?;
        let is_carried = async |it: &mut Cluster| {
            let partitions = it.partitions(LOAD).await?;
            Ok(partitions.iter().all(|row| row.isr == [1, 2]))
        };
        until(cluster, "brokers 1 and 2 are in sync", is_carried).await?;
        cluster.brokers[0].start()?;
        cluster.brokers[0].wait_until_ready().await?;
        await_release(cluster, 1).await
    };
    let name = "second_failure_ends_the_quarantine";
    Box::pin(run(name, acting(), steps)).await
}

#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn controlled_shutdown_waits_for_a_recovered_broker() -> anyhow::Result<()> {
    let stop_a_peer = async |cluster: &mut Cluster| {
        inject(cluster, 1, BrokerFault::Disk(DiskFault::Hung)).await?;
        reach(cluster, 1, QuarantineStage::Quarantined).await?;
        cluster.step("repairing broker 1, and stopping broker 0");
        cluster.brokers[1].heal()?;
        cluster.brokers[0].stop().await?;
        print_stall(cluster, "a hung disk and a controlled shutdown").await
    };
    let restore = async |cluster: &mut Cluster| {
        cluster.brokers[0].start()?;
        cluster.brokers[0].wait_until_ready().await?;
        dmqctl(cluster, 0, "brokers release 1").await?;
        cluster.in_sync(LOAD).await
    };
    let steps = async |cluster: &mut Cluster| {
        // The backoff outlasts the wait, so only the shutdown can end this quarantine in time.
        Box::pin(stop_a_peer(cluster)).await?;
        let log = verdicts(cluster);
        let before_shutdown = log
            .split_once(SHUTDOWN)
            .context("no shutdown was logged")?
            .0;
        ensure!(before_shutdown.contains("PROBATION"), "{log}");
        Box::pin(restore(cluster)).await?;

        let create = "topics create pair --replica-assignment 0:1 -c min.insync.replicas=1";
        dmqctl(cluster, 0, create).await?;
        cluster.in_sync("pair").await?;
        cluster.run(&["produce", "pair", "a"]).await?;
        Box::pin(stop_a_peer(cluster)).await?;
        let pair = cluster.partitions("pair").await?;
        ensure!(pair[0].leader == Some(1), "no successor: {pair:?}");
        cluster.run(&["produce", "pair", "b"]).await?;
        cluster.expect_values("pair", "a b").await?;
        Box::pin(restore(cluster)).await
    };
    let name = "controlled_shutdown_waits_for_a_recovered_broker";
    Box::pin(run(name, acting(), steps)).await
}

#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn manual_quarantine_ends_an_outage_after_the_isrs_shrank() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        // The minimum ISR is 2, so this partition needs both replicas.
        cluster.create("strict", "2:1").await?;
        inject(cluster, 1, BrokerFault::CutOff).await?;
        let is_alone = async |it: &mut Cluster| {
            let partitions = it.partitions(LOAD).await?;
            Ok(partitions.iter().filter(|row| row.isr == [1]).count() == 2)
        };
        until(cluster, "broker 1 is alone in its ISRs", is_alone).await?;
        let suspicion = "broker 1 appears to be sick";
        await_finding(cluster, suspicion).await?;
        expect(&dmqctl(cluster, 1, "check").await?, &[suspicion])?;
        dmqctl(cluster, 0, "brokers quarantine 1 --dry-run").await?;
        let stage = stage_of(cluster, 1).await?;
        ensure!(stage.is_none(), "a report or a preview led to {stage:?}");

        dmqctl(cluster, 0, "brokers quarantine 1 --reason cabling --yes").await?;
        print_stall(cluster, "CutOff, until a manual quarantine").await?;
        expect_sidelined(cluster, 1).await?;

        cluster.step("repairing and restarting broker 1");
        let broker = &mut cluster.brokers[1];
        broker.heal()?;
        broker.stop().await?;
        broker.start()?;
        broker.wait_until_ready().await?;
        faults::progress(cluster).await?;
        let kept = reach(cluster, 1, QuarantineStage::Quarantined).await?;
        ensure!(!kept.is_automatic && kept.reason == "cabling", "{kept:?}");
        expect_sidelined(cluster, 1).await?;
        let blocked = "reject writes with acks=all until it is released and in sync: 1";
        let report = dmqctl(cluster, 1, "check").await?;
        expect(&report, &[blocked, "brokers release 1"])?;
        dmqctl(cluster, 0, "brokers release 1").await?;
        cluster.run(&["produce", "strict", "a"]).await?;
        expect_no_decision(cluster)
    };
    let options = without_connection().with("kafka.quarantine", "report");
    let name = "manual_quarantine_ends_an_outage_after_the_isrs_shrank";
    Box::pin(run(name, options, steps)).await
}

#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn cut_off_broker_is_quarantined_without_a_connection() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        fall_sick(cluster, 0, BrokerFault::CutOff).await?;
        recover(cluster, 0).await
    };
    let name = "cut_off_broker_is_quarantined_without_a_connection";
    Box::pin(run(name, without_connection(), steps)).await
}

#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn repeated_hangs_back_off() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        for strikes in 0..2_u32 {
            warm_up(cluster).await?;
            cluster.step("hanging the disk of broker 2");
            cluster.brokers[2].inject(BrokerFault::Disk(DiskFault::Hung))?;
            let began = reach(cluster, 2, QuarantineStage::Quarantined).await?;
            ensure!(began.strikes == strikes, "{began:?}");
            print_stall(cluster, "a hung disk").await?;
            cluster.brokers[2].heal()?;
            let ended = await_probation(cluster, 2).await?;
            let lasted = ended.since_ms - began.since_ms;
            println!("FIGURE quarantine with {strikes} strikes: {lasted} ms");
            ensure!(lasted >= FIRST_BACKOFF_MS << strikes, "it ended too early");
        }
        dmqctl(cluster, 0, "brokers release 2").await.map(drop)
    };
    Box::pin(run("repeated_hangs_back_off", acting(), steps)).await
}

#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn slow_disk_is_reported_but_not_acted_on() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        cluster
            .create("wide", &["0:2:1,2:0:1"; 20].join(","))
            .await?;
        let fault = BrokerFault::Disk(DiskFault::Slow(Duration::from_millis(300)));
        inject(cluster, 1, fault).await?;
        tokio::time::sleep(3 * WARM_UP).await;
        expect_no_decision(cluster)?;
        let stall = print_stall(cluster, "a slow disk").await?;
        ensure!(stall >= 300, "the disk is not slow");
        cluster.step("writing to so many partitions that broker 1 lags by seconds");
        let patient = "request.timeout.ms=30000";
        cluster.run(&["load-start", "wide", patient]).await?;
        await_finding(cluster, "broker 1 is slow").await?;
        print_stall(cluster, "a slow disk with 40 partitions").await?;
        cluster.brokers[1].heal()?;
        cluster.run(&["load-finish"]).await?;
        cluster.run(&["load-select", LOAD]).await?;
        faults::progress(cluster).await?;
        expect_no_decision(cluster)
    };
    let name = "slow_disk_is_reported_but_not_acted_on";
    Box::pin(run(name, QuorumOptions::default(), steps)).await
}

#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn broker_that_kraft_would_keep_is_only_reported() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        inject(cluster, 1, BrokerFault::Disk(DiskFault::HungMetadata)).await?;
        await_finding(cluster, "it still replicates").await?;
        cluster.step("pausing the traffic");
        cluster.run(&["load-finish"]).await?;
        await_finding(cluster, "nothing shows that it blocks replication").await?;
        cluster.brokers[1].heal()?;
        cluster.create("later", LOAD_REPLICAS).await?;
        cluster.run(&["load-start", "later"]).await?;

        inject(cluster, 2, BrokerFault::Vanished).await?;
        await_finding(cluster, "broker 2 is fenced").await?;
        cluster.brokers[2].heal()?;
        cluster.in_sync("later").await?;
        expect_no_decision(cluster)
    };
    let name = "broker_that_kraft_would_keep_is_only_reported";
    Box::pin(run(name, QuorumOptions::default(), steps)).await
}

/// Only this mode replaces a leader whose disk hangs, or whose log the controller cannot read.
fn acting() -> QuorumOptions {
    QuorumOptions::default().with("kafka.quarantine", "act")
}

fn without_connection() -> QuorumOptions {
    acting().with("kafka.brokers.connect", "false")
}

/// Runs the steps of the test `name` on the mixed cluster, and then reads every record back.
async fn run(
    name: &str,
    options: QuorumOptions,
    steps: impl AsyncFnOnce(&mut Cluster) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let under_load = async move |cluster: &mut Cluster| {
        cluster.add_mixed_brokers()?;
        for broker in &mut cluster.brokers {
            broker.enable_faults()?;
        }
        cluster.start_brokers().await?;
        start_load(cluster).await?;
        Box::pin(steps(cluster)).await?;
        faults::finish_load(cluster).await
    };
    Box::pin(run_with_verdicts(name, options, under_load)).await
}

/// Runs steps on a new cluster in a network namespace, and prints the controllers' verdicts.
async fn run_with_verdicts(
    name: &str,
    options: QuorumOptions,
    steps: impl AsyncFnOnce(&mut Cluster) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    if std::env::var_os(ISOLATED).is_none() {
        return run_isolated("--net", &format!("quarantine::{name}"));
    }
    enable_loopback()?;
    let cluster = Cluster::new(Quorum::start(&options.with_kafka()).await?)?;
    let explained = async move |cluster: &mut Cluster| {
        let result = Box::pin(steps(cluster)).await;
        println!("-- verdicts:\n{}", verdicts(cluster));
        if result.is_err() {
            cluster.quorum.keep_files(true);
            println!("-- health: {}", health(cluster).await.unwrap_or_default());
            println!("-- partitions: {:?}", cluster.partitions(LOAD).await);
        }
        result
    };
    Box::pin(cluster.test(explained)).await
}

async fn start_load(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("starting the load");
    cluster.create(LOAD, LOAD_REPLICAS).await?;
    let mut command = vec!["load-start", LOAD];
    command.extend(SHORT_TIMEOUTS);
    cluster.run(&command).await?;
    faults::progress(cluster).await
}

/// Lets the detector see a healthy cluster, and discards the stalls so far.
async fn warm_up(cluster: &mut Cluster) -> anyhow::Result<()> {
    tokio::time::sleep(WARM_UP).await;
    cluster.run(&["load-stall"]).await.map(drop)
}

async fn inject(cluster: &mut Cluster, id: u32, fault: BrokerFault) -> anyhow::Result<()> {
    warm_up(cluster).await?;
    let stage = stage_of(cluster, id).await?;
    ensure!(stage.is_none(), "healthy broker {id} is in stage {stage:?}");
    cluster.step(&format!("injecting {fault:?} into broker {id}"));
    cluster.brokers[id as usize].inject(fault)
}

/// Injects a fault, and waits until a quarantine has made every partition writable again.
async fn fall_sick(cluster: &mut Cluster, id: u32, fault: BrokerFault) -> anyhow::Result<()> {
    inject(cluster, id, fault).await?;
    let quarantine = reach(cluster, id, QuarantineStage::Quarantined).await?;
    let reason = quarantine.reason.as_str();
    ensure!(
        quarantine.is_automatic && !reason.is_empty(),
        "{quarantine:?}"
    );
    let culprit = format!("broker {id} is quarantined");
    expect(&dmqctl(cluster, 1, "check").await?, &[&culprit, reason])?;
    print_stall(cluster, &format!("{fault:?}")).await?;
    expect_sidelined(cluster, id).await
}

/// Ends the fault, and follows the broker until it leads again.
async fn recover(cluster: &mut Cluster, id: u32) -> anyhow::Result<()> {
    cluster.step(&format!("repairing broker {id}"));
    cluster.brokers[id as usize].heal()?;
    await_probation(cluster, id).await?;
    await_release(cluster, id).await?;
    let is_balanced = |all: &[Partition]| all.iter().all(has_preferred_leader);
    cluster.agree(LOAD, "is balanced", is_balanced).await?;
    print_stall(cluster, "probation and release").await?;
    cluster.run(&["load-verify"]).await.map(drop)
}

/// Waits until the broker is on probation and in sync. It must not join an ISR any earlier.
async fn await_probation(cluster: &mut Cluster, id: u32) -> anyhow::Result<BrokerQuarantine> {
    let has_rejoined = async |it: &mut Cluster| {
        let partitions = it.partitions(LOAD).await?;
        let stage = stage_of(it, id).await?;
        let joined = partitions
            .iter()
            .filter(|row| row.isr.contains(&id))
            .count();
        ensure!(
            joined == 0 || stage == Some(QuarantineStage::Probation),
            "broker {id} is in sync in stage {stage:?}: {partitions:?}"
        );
        Ok(joined == partitions.len())
    };
    until(cluster, "the broker is in sync on probation", has_rejoined).await?;
    reach(cluster, id, QuarantineStage::Probation).await
}

/// Waits until the broker is released. It must not lead any earlier.
async fn await_release(cluster: &mut Cluster, id: u32) -> anyhow::Result<()> {
    let is_released = async |it: &mut Cluster| {
        let (_, led) = load_of(&it.partitions(LOAD).await?, id);
        let stage = stage_of(it, id).await?;
        ensure!(
            led == 0 || stage.is_none(),
            "broker {id} leads in stage {stage:?}"
        );
        Ok(stage.is_none())
    };
    until(cluster, "the broker is released", is_released).await?;
    cluster.step(&format!("broker {id} is released"));
    Ok(())
}

/// Waits until the broker is in a stage, and returns its quarantine.
async fn reach(
    cluster: &mut Cluster,
    id: u32,
    stage: QuarantineStage,
) -> anyhow::Result<BrokerQuarantine> {
    let what = format!("broker {id} is in stage {stage:?}");
    let probe = async || {
        cluster.check()?;
        Ok(quarantine_of(cluster, id)
            .await?
            .filter(|it| it.stage == stage))
    };
    let found = poll_until(&what, POLL_INTERVAL, TIMEOUT, probe).await?;
    cluster.step(&format!("{what}: {}", found.reason));
    Ok(found)
}

async fn await_finding(cluster: &mut Cluster, message: &str) -> anyhow::Result<()> {
    let is_reported = async |it: &mut Cluster| Ok(health(it).await?.contains(message));
    until(cluster, message, is_reported).await
}

/// Like [`Cluster::until`], at [`POLL_INTERVAL`].
async fn until(
    cluster: &mut Cluster,
    what: &str,
    mut holds: impl AsyncFnMut(&mut Cluster) -> anyhow::Result<bool>,
) -> anyhow::Result<()> {
    let probe = async || {
        cluster.check()?;
        Ok(holds(&mut *cluster).await?.then_some(()))
    };
    poll_until(what, POLL_INTERVAL, TIMEOUT, probe).await
}

/// Waits until every partition is writable, and returns the longest write in milliseconds.
async fn print_stall(cluster: &mut Cluster, cause: &str) -> anyhow::Result<u64> {
    let stall = cluster.run(&["load-stall"]).await?;
    println!("FIGURE stall for {cause}: {stall} ms");
    Ok(stall.parse()?)
}

async fn expect_sidelined(cluster: &mut Cluster, id: u32) -> anyhow::Result<()> {
    let partitions = cluster.partitions(LOAD).await?;
    let spares_it = |row: &Partition| row.leader.is_some() && !row.isr.contains(&id);
    ensure!(
        partitions.iter().all(spares_it),
        "broker {id} is still in use: {partitions:?}"
    );
    Ok(())
}

fn expect_no_decision(cluster: &mut Cluster) -> anyhow::Result<()> {
    let verdicts = verdicts(cluster);
    ensure!(
        !verdicts.contains(DECISION),
        "the controller acted:\n{verdicts}"
    );
    Ok(())
}

/// Returns the quarantine of the sick broker, and fails if any other broker has one.
async fn quarantine_of(cluster: &mut Cluster, id: u32) -> anyhow::Result<Option<BrokerQuarantine>> {
    let mut all = serde_json::from_str::<BrokerHealth>(&health(cluster).await?)?.quarantines;
    ensure!(
        all.iter().all(|it| it.broker_id == id),
        "a healthy broker was blamed: {all:?}"
    );
    Ok(all.pop())
}

async fn stage_of(cluster: &mut Cluster, id: u32) -> anyhow::Result<Option<QuarantineStage>> {
    Ok(quarantine_of(cluster, id).await?.map(|it| it.stage))
}

async fn health(cluster: &mut Cluster) -> anyhow::Result<String> {
    let response = cluster.rest().await?.get("/broker-health").await?;
    Ok(response.success()?.text)
}

async fn leader_epoch(cluster: &mut Cluster, topic: &str) -> anyhow::Result<u64> {
    let response = cluster
        .rest()
        .await?
        .get(&format!("/topics/{topic}"))
        .await?;
    let epoch = response.json["partitions"][0]["leaderEpoch"].as_u64();
    epoch.context(response.text)
}

/// Returns the findings, decisions and fencings that the nodes have logged, oldest first.
fn verdicts(cluster: &mut Cluster) -> String {
    let mut lines = Vec::new();
    for node in cluster.quorum.nodes() {
        let (log, marks) = (
            node.log(),
            [
                FINDING,
                DECISION,
                TRANSFER,
                SHUTDOWN,
                "SESSION_TIMEOUT",
                "CRASHED",
            ],
        );
        let found = log
            .lines()
            .filter(|line| marks.iter().any(|mark| line.contains(mark)));
        lines.extend(found.map(|line| format!("{line} (node {})", node.id)));
    }
    lines.sort_unstable();
    lines.join("\n")
}
