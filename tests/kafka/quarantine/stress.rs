//! Stresses healthy brokers in every way that could make one of them look sick.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use dmq_api::rest::quarantine::QuarantineStage;
use dmq_harness::kafka::{Broker, BrokerFault, DiskFault, Distribution};
use dmq_harness::local::{QuorumOptions, Rest};
use serde_json::json;

use super::{
    FINDING, WARM_UP, expect_no_decision, print_stall, reach, run_with_verdicts, start_load, until,
    verdicts, warm_up, without_connection,
};
use crate::cluster::{BOOTSTRAP_SERVERS, Cluster};
use crate::faults::{self, LOAD};
use crate::sized_moves::dmqctl;

const MINUTES: &str = "DMQ_STRESS_MINUTES";

const REPLICAS: &str = "0:1:2,1:2:3,2:3:0,3:0:1";
/// The topics without a steady load, and their configs. `rare` gets one record in each round.
const TOPICS: [(&str, &str); 4] = [
    ("idle", ""),
    ("rare", ""),
    (
        "bursts",
        "-c retention.bytes=8000000 -c segment.bytes=8000000",
    ),
    (
        "compacted",
        "-c cleanup.policy=compact -c segment.bytes=1048576",
    ),
];
/// Keeps the cleaners busy, and the logs small.
const BROKER_PROPERTIES: [(&str, &str); 3] = [
    ("log.retention.check.interval.ms", "5000"),
    ("log.segment.delete.delay.ms", "1000"),
    ("log.cleaner.backoff.ms", "2000"),
];
const MOVED: &str = "moved";
/// The number of different keys in a burst.
const KEYS: usize = 1000;
const COMPACTED_BURST: usize = 20_000;

#[derive(Debug, Clone, Copy)]
enum Stress {
    /// Starts a move that is slow enough to overlap with the next stresses.
    StartMove,
    Burst,
    KillController,
    Overload,
    PauseController,
    FinishMove,
    RollingRestart,
}

const ROUND: [Stress; 7] = [
    Stress::StartMove,
    Stress::Burst,
    Stress::KillController,
    Stress::Overload,
    Stress::PauseController,
    Stress::FinishMove,
    Stress::RollingRestart,
];

/// Threads that spin until this is dropped.
struct BusyCpus(Arc<AtomicBool>);

impl BusyCpus {
    fn start(threads_per_cpu: usize) -> anyhow::Result<Self> {
        let is_done = Arc::new(AtomicBool::new(false));
        for _ in 0..threads_per_cpu * thread::available_parallelism()?.get() {
            let is_done = Arc::clone(&is_done);
            thread::spawn(move || {
                while !is_done.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            });
        }
        Ok(Self(is_done))
    }
}

impl Drop for BusyCpus {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn healthy_broker_is_never_quarantined() -> anyhow::Result<()> {
    let name = "stress::healthy_broker_is_never_quarantined";
    let fault = BrokerFault::Disk(DiskFault::Hung);
    Box::pin(run(name, super::acting(), fault)).await
}

/// The ISRs are then the only evidence, which shows a cut but not a hung disk.
#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn healthy_broker_is_not_quarantined_without_a_connection() -> anyhow::Result<()> {
    let name = "stress::healthy_broker_is_not_quarantined_without_a_connection";
    Box::pin(run(name, without_connection(), BrokerFault::CutOff)).await
}

/// Runs for `DMQ_STRESS_MINUTES`, but always long enough to apply each stress once. It ends
/// with `fault`, which must lead to a quarantine.
async fn run(name: &str, options: QuorumOptions, fault: BrokerFault) -> anyhow::Result<()> {
    let minutes = std::env::var(MINUTES).map_or(Ok(30), |text| text.trim().parse::<u64>());
    let minutes = minutes.with_context(|| format!("{MINUTES} must be a whole number"))?;
    let steps = async |cluster: &mut Cluster| {
        Box::pin(start(cluster)).await?;
        let ports = cluster.quorum.rest_ports();
        tokio::select! {
            result = Box::pin(watch(&ports)) => result?,
            result = Box::pin(stress(cluster, Duration::from_mins(minutes))) => result?,
        }
        Box::pin(detector_still_acts(cluster, fault)).await?;
        Box::pin(faults::finish_load(cluster)).await
    };
    Box::pin(run_with_verdicts(name, options, steps)).await
}

/// Adds a fourth broker, so that partitions with three replicas can move.
async fn start(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.add_mixed_brokers()?;
    let mut fourth = Broker::new(&Distribution::oldest()?, 3, &cluster.quorum.dir())?;
    fourth.set(BOOTSTRAP_SERVERS, &cluster.quorum.kafka_bootstrap_servers());
    cluster.brokers.push(fourth);
    for broker in &mut cluster.brokers {
        for (key, value) in BROKER_PROPERTIES {
            broker.set(key, value);
        }
        broker.enable_faults()?;
    }
    cluster.start_brokers().await?;
    for (topic, configs) in TOPICS {
        let create = format!("topics create {topic} --replica-assignment {REPLICAS} {configs}");
        dmqctl(cluster, 0, &create).await?;
    }
    cluster.create(MOVED, "0:1:2,1:0:2").await?;
    cluster.run(&["load-start", MOVED]).await?;
    cluster.run(&["load-fill", "2", "16000000"]).await?;
    start_load(cluster).await
}

/// Fails as soon as a node reports a quarantine, and never returns otherwise.
async fn watch(ports: &[u16]) -> anyhow::Result<()> {
    let interval = Duration::from_secs(1);
    for port in ports.iter().cycle() {
        let rest = Rest::new(*port)?;
        // The node may be down or paused. The logs are checked too, after each stress.
        if let Ok(Ok(health)) = tokio::time::timeout(interval, rest.get("/broker-health")).await {
            let found = &health.json["quarantines"][0];
            ensure!(found.is_null(), "a healthy broker was quarantined: {found}");
        }
        tokio::time::sleep(interval).await;
    }
    Ok(())
}

async fn stress(cluster: &mut Cluster, duration: Duration) -> anyhow::Result<()> {
    let (started, mut count, mut rare) = (Instant::now(), 0_usize, Vec::new());
    while count < ROUND.len() || started.elapsed() < duration {
        let (round, stress) = (count / ROUND.len(), ROUND[count % ROUND.len()]);
        if rare.len() == round {
            rare.push(format!("{round:05}"));
            cluster.run(&["produce", "rare", &rare[round]]).await?;
        }
        // A round has an odd length, so each stress alternates between idle and saturated CPUs.
        let threads = 2 * (count % 2);
        cluster.step(&format!(
            "round {round}: {stress:?}, with {threads} busy threads per CPU"
        ));
        let _busy = BusyCpus::start(threads)?;
        Box::pin(apply(cluster, stress, round)).await?;
        // Otherwise the next stress would meet a detector that is not yet allowed to act.
        tokio::time::sleep(WARM_UP).await;
        print_stall(cluster, &format!("{stress:?}")).await?;
        expect_no_decision(cluster)?;
        count += 1;
    }
    let (seconds, reports) = (
        started.elapsed().as_secs(),
        verdicts(cluster).matches(FINDING).count(),
    );
    println!("FIGURE {count} stresses in {seconds} s: no quarantine, {reports} reports");
    cluster.expect_values("rare", &rare.join(" ")).await?;
    expect_compaction(cluster).await?;
    move_replicas(cluster, (count - 1) / ROUND.len(), "--no-throttle").await?;
    cluster.run(&["load-select", MOVED]).await?;
    cluster.run(&["load-finish"]).await?;
    cluster.run(&["load-select", LOAD]).await.map(drop)
}

async fn apply(cluster: &mut Cluster, stress: Stress, round: usize) -> anyhow::Result<()> {
    match stress {
        Stress::StartMove => move_replicas(cluster, round, "--throttle 100KB --detach").await,
        Stress::FinishMove => move_replicas(cluster, round, "--throttle 2MB").await,
        Stress::Burst => {
            burst(cluster, "bursts", 150_000).await?;
            burst(cluster, "compacted", COMPACTED_BURST).await
        }
        Stress::Overload => {
            let _busy = BusyCpus::start(8)?;
            tokio::time::sleep(WARM_UP).await;
            burst(cluster, "bursts", 30_000).await
        }
        Stress::KillController => {
            let old = cluster.quorum.controller().await?;
            cluster.quorum.node(old)?.kill()?;
            burst(cluster, "bursts", 30_000).await?;
            cluster.quorum.controller().await?;
            cluster.quorum.node(old)?.start()?;
            cluster.quorum.node(old)?.wait_until_ready().await
        }
        Stress::PauseController => {
            let old = cluster.quorum.controller().await?;
            cluster.quorum.node(old)?.pause()?;
            let others = cluster.quorum.others(old);
            cluster.quorum.controller_among(&others).await?;
            // The brokers find the new controller one by one, as their requests time out.
            tokio::time::sleep(WARM_UP).await;
            cluster.quorum.node(old)?.resume()
        }
        Stress::RollingRestart => rolling_restart(cluster).await,
    }
}

/// Moves two replicas to broker 3 in even rounds, and back to broker 2 in odd ones.
async fn move_replicas(cluster: &mut Cluster, round: usize, flags: &str) -> anyhow::Result<()> {
    let target = 3 - round % 2;
    let rows = [0, 1].map(
        |id: usize| json!({"topic": MOVED, "partition": id, "replicas": [id, 1 - id, target]}),
    );
    let file = cluster.quorum.dir().join("moved.json");
    std::fs::write(&file, json!({"version": 1, "partitions": rows}).to_string())?;
    let file = file.display();
    let execute = format!("reassignments execute {file} --yes --max-disk-percent 100 {flags}");
    dmqctl(cluster, 0, &execute).await.map(drop)
}

async fn burst(cluster: &mut Cluster, topic: &str, records: usize) -> anyhow::Result<()> {
    let (records, keys) = (records.to_string(), KEYS.to_string());
    cluster
        .run(&["burst", topic, &records, &keys])
        .await
        .map(drop)
}

/// Follows the guide. Each broker returns to a backlog.
async fn rolling_restart(cluster: &mut Cluster) -> anyhow::Result<()> {
    for id in 0..cluster.brokers.len() {
        dmqctl(cluster, 0, &format!("brokers wait --safe-to-restart {id}")).await?;
        cluster.brokers[id].stop().await?;
        burst(cluster, "bursts", 20_000).await?;
        cluster.brokers[id].start()?;
        cluster.brokers[id].wait_until_ready().await?;
        dmqctl(cluster, 0, &format!("brokers wait --caught-up {id}")).await?;
    }
    dmqctl(cluster, 0, "partitions elect --all").await.map(drop)
}

/// Checks that the cleaner has run, and has kept every key.
async fn expect_compaction(cluster: &mut Cluster) -> anyhow::Result<()> {
    let is_compacted = async |it: &mut Cluster| {
        let values = it
            .run(&["consume", "compacted", "read_uncommitted"])
            .await?;
        let keys = values.split(' ').collect::<BTreeSet<_>>().len();
        ensure!(keys == KEYS, "only {keys} keys are left");
        Ok(values.split(' ').count() < COMPACTED_BURST)
    };
    until(cluster, "the topic is compacted", is_compacted).await
}

/// The test would prove nothing if the controller could not act on this cluster, or did not log it.
async fn detector_still_acts(cluster: &mut Cluster, fault: BrokerFault) -> anyhow::Result<()> {
    warm_up(cluster).await?;
    expect_no_decision(cluster)?;
    cluster.step(&format!("{fault:?} on broker 1, which must be quarantined"));
    cluster.brokers[1].inject(fault)?;
    reach(cluster, 1, QuarantineStage::Quarantined).await?;
    cluster.brokers[1].heal()?;
    reach(cluster, 1, QuarantineStage::Probation).await?;
    ensure!(
        expect_no_decision(cluster).is_err(),
        "no decision was logged"
    );
    dmqctl(cluster, 0, "brokers release 1").await.map(drop)
}
