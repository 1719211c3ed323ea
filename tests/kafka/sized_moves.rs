//! Moves of partitions that hold enough data for sizes, throttles and interruptions to matter. A
//! producer writes to every partition with `acks=all`, and each step reads all records back.
#![allow(clippy::print_stdout, reason = "test output reports each step")]

use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use dmq_api::rest::jobs::JobState;
use dmq_api::rest::plans::ThrottlesResponse;
use dmq_api::rest::progress::CopyProgress;
use dmq_harness::kafka::{Broker, Distribution};
use dmq_harness::local::{Process, Quorum, QuorumOptions, poll_until};

use crate::cluster::{BOOTSTRAP_SERVERS, Cluster, Partition};
use crate::faults::{self, LOAD};
use crate::moves::{controller, load_of, shell};

const MB: u64 = 1_000_000;
/// Every broker has four replicas and two leaders, so counts alone give no reason to move. The
/// first four partitions are large, which puts 115, 115, 77 and 0 MB on the brokers.
const REPLICAS: &str = "0:1,1:0,2:0,1:2,0:3,3:1,2:3,3:2";
const LARGE_PARTITIONS: usize = 4;
const LARGE_BYTES: u64 = 38_400_000;
/// The broker that starts empty, and is later drained, killed and filled again.
const SPARE: u32 = 3;
/// At this rate, filling the spare broker takes almost five of Kafka's quota windows.
const RATE: u64 = 1_500_000;
/// Kafka lets a broker copy this many seconds of its rate at once.
const QUOTA_WINDOW_SECONDS: u64 = 11;
/// The brokers share this machine's disk, which may be nearly full.
const ANY_DISK: &str = "--max-disk-percent 100";

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn sized_moves_even_out_disks_keep_their_throttle_and_lose_no_record() -> anyhow::Result<()> {
    let options = QuorumOptions::default().with("kafka.brokers.listener", "PLAINTEXT");
    let cluster = Cluster::new(Quorum::start(&options.with_kafka()).await?)?;
    let steps = async |cluster: &mut Cluster| {
        start_skewed(cluster).await?;
        rebalance_evens_out_disks(cluster).await?;
        killed_drain_is_visible_and_resumes_throttled(cluster).await?;
        move_to_a_killed_broker_ends(cluster).await?;
        throttle_holds_its_rate(cluster).await?;
        Box::pin(detached_drain_survives_a_failover(cluster)).await?;
        demotion_moves_all_leaders(cluster).await?;
        faults::finish_load(cluster).await
    };
    Box::pin(cluster.test(steps)).await
}

async fn start_skewed(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.add_mixed_brokers()?;
    let mut spare = Broker::new(&Distribution::newest()?, SPARE, &cluster.quorum.dir())?;
    spare.set(BOOTSTRAP_SERVERS, &cluster.quorum.kafka_bootstrap_servers());
    cluster.brokers.push(spare);
    cluster.start_brokers().await?;
    cluster.step("filling four of eight partitions");
    cluster.create(LOAD, REPLICAS).await?;
    cluster.run(&["load-start", LOAD]).await?;
    let (count, bytes) = (LARGE_PARTITIONS.to_string(), LARGE_BYTES.to_string());
    cluster.run(&["load-fill", &count, &bytes]).await?;
    let stored = stored_bytes(cluster);
    let large: Vec<u64> = stored.iter().map(|it| it / LARGE_BYTES).collect();
    ensure!(large == [3, 3, 2, 0], "{stored:?}");

    // The files grow, so a correct report lies between two readings of them.
    let has_reported = async |it: &mut Cluster| {
        let (client, _) = controller(it).await?;
        let reported = client.broker_sizes().await?.body.brokers;
        let bounds = stored.iter().zip(stored_bytes(it));
        let sizes = reported.iter().map(|broker| broker.bytes.unwrap_or(0));
        let correct =
            (sizes.zip(bounds)).filter(|(size, (from, to))| (**from..=*to).contains(size));
        Ok(correct.count() == stored.len())
    };
    cluster.until("sizes match the files", has_reported).await?;
    dmqctl(cluster, 0, "brokers list").await.map(drop)
}

async fn rebalance_evens_out_disks(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("rebalancing by size");
    let before = stored_bytes(cluster);
    dmqctl(cluster, 0, &format!("rebalance --strict {ANY_DISK}")).await?;
    let after = even_disks(cluster).await?;
    let [before, after] =
        [before, after].map(|all| all.iter().map(|it| it / MB).collect::<Vec<_>>());
    println!("FIGURE rebalance: {before:?} MB became {after:?} MB");
    verify(cluster).await?;

    cluster.step("rebalancing again while the partitions grow");
    let replicas = replica_lists(cluster).await?;
    cluster.run(&["load-fill", "1", "1600000"]).await?;
    dmqctl(cluster, 0, &format!("rebalance --strict {ANY_DISK}")).await?;
    let again = replica_lists(cluster).await?;
    ensure!(again == replicas, "{replicas:?} became {again:?}");
    Ok(())
}

/// At 10 kB/s, no large partition completes its move.
async fn killed_drain_is_visible_and_resumes_throttled(
    cluster: &mut Cluster,
) -> anyhow::Result<()> {
    cluster.step("killing the dmqctl of a drain");
    let drain = format!("brokers drain {SPARE}");
    let shell = shell(cluster)?;
    let line = format!("exec dmqctl {drain} {ANY_DISK} --throttle 10KB --wave-size 1");
    let mut process = Process::start(&mut shell.command(&line), shell.dir().join("log"))?;
    let has_begun = async |it: &mut Cluster| Ok(large_moves(it).await?.len() == 1);
    let begun = cluster.until("a large partition moves", has_begun).await;
    begun.with_context(|| process.output())?;
    process.kill()?;
    for command in ["reassignments list", "check"] {
        let printed = dmqctl(cluster, 0, command).await?;
        expect(&printed, &["is running with", "10.0 kB/s"])?;
    }

    cluster.step("resuming the drain without --throttle");
    let printed = dmqctl(cluster, 1, &format!("{drain} {ANY_DISK} --max-wait 5s")).await?;
    expect(&printed, &["Keeping the throttle of 10.0 kB/s"])?;
    let (moving, throttles) = (large_moves(cluster).await?, throttles(cluster).await?);
    ensure!(moving.len() == 2, "these partitions move: {moving:?}");
    for (partition, target) in moving {
        let pair = format!("{partition}:{target}");
        let mut pairs = throttles
            .topics
            .iter()
            .flat_map(|it| it.follower.split(','));
        let rate = throttles.brokers.iter().find(|it| it.id == target);
        let rate = rate.and_then(|it| it.leader_rate);
        let is_throttled = pairs.any(|it| it == pair) && rate == Some(10_000);
        ensure!(is_throttled, "{pair} is not throttled: {throttles:?}");
    }
    dmqctl(cluster, 0, &format!("{drain} {ANY_DISK} --no-throttle")).await?;
    let is_drained = |all: &[Partition]| load_of(all, SPARE) == (0, 0);
    cluster.agree(LOAD, "is drained", is_drained).await?;
    dmqctl(cluster, 0, &format!("brokers uncordon {SPARE}")).await?;
    verify(cluster).await
}

async fn move_to_a_killed_broker_ends(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("killing the target of a move");
    let (before, shell) = (replica_lists(cluster).await?, shell(cluster)?);
    let entry =
        serde_json::json!({"topic": LOAD, "partition": 0, "replicas": [before[0][0], SPARE]});
    let file = cluster.quorum.dir().join("stuck.json");
    let plan = serde_json::json!({"version": 1, "partitions": [entry]});
    std::fs::write(&file, plan.to_string())?;
    let execute = format!("reassignments execute {} --throttle 10KB", file.display());
    let mut command = shell.command(&format!("exec dmqctl {execute} {ANY_DISK} --max-wait 10s"));
    let mut process = Process::start(&mut command, shell.dir().join("log"))?;
    let has_begun = async |it: &mut Cluster| Ok(large_moves(it).await? == [(0, SPARE)]);
    let begun = cluster.until("the move begins", has_begun).await;
    begun.with_context(|| process.output())?;
    cluster.brokers[SPARE as usize].kill()?;
    let (status, printed) = (process.wait().await?, process.output());
    println!("{printed}");
    ensure!(status.code() == Some(1), "{status}");
    expect(&printed, &["--max-wait"])?;

    let is_stuck = async |it: &mut Cluster| {
        let moves = controller(it).await?.0.progress().await?.body.moves;
        Ok(moves.len() == 1 && moves[0].down_brokers == [SPARE])
    };
    cluster.until("the move is stuck", is_stuck).await?;
    let cancel = format!("reassignments cancel --broker {SPARE}");
    expect(&dmqctl(cluster, 0, "reassignments list").await?, &[&cancel])?;
    faults::progress(cluster).await?;
    dmqctl(cluster, 0, &cancel).await?;
    let mut lists = [before, replica_lists(cluster).await?];
    for all in &mut lists {
        all[0].sort_unstable();
    }
    ensure!(lists[0] == lists[1], "the move was not undone: {lists:?}");
    let spare = &mut cluster.brokers[SPARE as usize];
    spare.start()?;
    spare.wait_until_ready().await?;
    verify(cluster).await
}

/// A slow machine only lowers the rate, so only its upper bound is asserted.
async fn throttle_holds_its_rate(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("filling the empty broker through a throttle");
    let before = stored_bytes(cluster)[SPARE as usize];
    let (shell, (client, _)) = (shell(cluster)?, controller(cluster).await?);
    let started = Instant::now();
    let line = format!("exec dmqctl rebalance {ANY_DISK} --throttle {RATE}");
    let mut process = Process::start(&mut shell.command(&line), shell.dir().join("log"))?;
    let mut samples: Vec<CopyProgress> = Vec::new();
    let (interval, timeout) = (Duration::from_secs(1), Duration::from_mins(5));
    let ended = poll_until("the rebalance ends", interval, timeout, async || {
        samples.push(client.progress().await?.body.copy);
        process.exit_status()
    });
    let (status, elapsed) = (ended.await, started.elapsed());
    let printed = process.output();
    println!("{printed}");
    ensure!(status?.success(), "the rebalance failed");

    let copied = stored_bytes(cluster)[SPARE as usize].saturating_sub(before);
    let rate = u128::from(copied) / elapsed.as_millis();
    println!(
        "FIGURE throttle of {} kB/s: {copied} bytes in {elapsed:.0?}, {rate} kB/s",
        RATE / 1000
    );
    // Kafka checks the quota before a fetch, so each window can exceed it by a few fetches.
    let allowed = RATE * (elapsed.as_secs() + QUOTA_WINDOW_SECONDS) * 5 / 4;
    ensure!(copied > LARGE_BYTES * 3 / 2, "too little was copied");
    ensure!(copied <= allowed, "the throttle allows {allowed} bytes");

    samples.retain(|it| it.copied_bytes < it.bytes);
    samples.drain(..samples.len() / 2);
    let rates = samples
        .iter()
        .filter_map(|it| it.bytes_per_second)
        .collect::<Vec<_>>();
    let times = samples
        .iter()
        .filter_map(|it| Some(it.remaining_ms? / 1000))
        .collect::<Vec<_>>();
    println!("reported in the second half: {rates:?} bytes per second, {times:?} seconds left");
    // The reported rate must be of the order of the one measured here, however slow that was.
    let is_plausible = |it: &u64| (rate * 250..=u128::from(RATE) * 4).contains(&u128::from(*it));
    let plausible = rates.iter().filter(|it| is_plausible(it)).count();
    ensure!(plausible * 2 > rates.len(), "the rates are implausible");
    ensure!(times.iter().any(|it| *it > 0), "no time left was reported");
    expect(&printed, &[" MB of ", "B/s, ", " left"])?;
    even_disks(cluster).await?;
    verify(cluster).await
}

/// No `dmqctl` runs while the controller changes. At 10 kB/s, the drain cannot end before that.
async fn detached_drain_survives_a_failover(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("killing the controller of a detached drain");
    let drain = format!("brokers drain {SPARE} {ANY_DISK} --throttle 10KB --wave-size 1 --detach");
    dmqctl(cluster, 0, &drain).await?;
    let id = controller(cluster).await?.0.jobs().await?.body.jobs[0].id;
    let old = cluster.quorum.controller().await?;
    cluster.quorum.node(old)?.kill()?;
    let others = cluster.quorum.others(old);
    cluster.quorum.controller_among(&others).await?;
    cluster.quorum.node(old)?.start()?;
    cluster.quorum.node(old)?.wait_until_ready().await?;
    faults::progress(cluster).await?;

    cluster.step("running kafka-reassign-partitions beside the drain");
    cluster.create("beside", "0:1").await?;
    cluster.run(&["produce", "beside", "a b c"]).await?;
    let file = cluster.quorum.dir().join("beside.json");
    let plan = r#"{"version":1,"partitions":[{"topic":"beside","partition":0,"replicas":[1,2]}]}"#;
    std::fs::write(&file, plan)?;
    let tool = "reassign.ReassignPartitionsCommand";
    let with_file = |flags: &str| format!("{flags} --reassignment-json-file {}", file.display());
    cluster
        .tool(tool, &with_file("--execute --additional"))
        .await?;
    let has_moved = |all: &[Partition]| all[0].replicas == [1, 2];
    cluster.agree("beside", "has moved", has_moved).await?;
    expect(
        &cluster.tool(tool, &with_file("--verify")).await?,
        &["is completed"],
    )?;
    cluster.expect_values("beside", "a b c").await?;

    let job = controller(cluster).await?.0.job(id).await?.body;
    ensure!(
        job.state == JobState::Running && job.pending_moves > 0,
        "{job:?}"
    );
    let is_throttled = async |it: &mut Cluster| {
        let brokers = throttles(it).await?.brokers;
        Ok(brokers.iter().any(|it| it.follower_rate == Some(10_000)))
    };
    cluster
        .until("the drain is throttled", is_throttled)
        .await?;
    dmqctl(cluster, 0, &format!("jobs throttle {id} 1GB")).await?;
    dmqctl(cluster, 0, &format!("jobs wait {id}")).await?;
    let is_drained = |all: &[Partition]| load_of(all, SPARE) == (0, 0);
    cluster.agree(LOAD, "is drained", is_drained).await?;
    verify(cluster).await
}

async fn demotion_moves_all_leaders(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("demoting broker 0");
    let (replicas, leaders) = load_of(&cluster.partitions(LOAD).await?, 0);
    ensure!(leaders > 0, "broker 0 leads nothing");
    dmqctl(cluster, 0, "brokers demote 0").await?;
    let after = cluster.partitions(LOAD).await?;
    let is_demoted = |it: &Partition| it.replicas[0] != 0 && it.leader.is_some();
    let has_only_replicas = load_of(&after, 0) == (replicas, 0);
    ensure!(
        has_only_replicas && after.iter().all(is_demoted),
        "{after:?}"
    );
    verify(cluster).await
}

/// Checks that no move or throttle is left, and that every record can be read.
async fn verify(cluster: &mut Cluster) -> anyhow::Result<()> {
    let throttles = throttles(cluster).await?;
    ensure!(throttles == ThrottlesResponse::default(), "{throttles:?}");
    let has_settled = |all: &[Partition]| {
        let is_whole = |it: &Partition| it.replicas.len() == 2 && it.isr.len() == 2;
        all.iter().all(is_whole)
    };
    cluster.agree(LOAD, "has settled", has_settled).await?;
    faults::progress(cluster).await?;
    cluster.run(&["load-verify"]).await.map(drop)
}

/// Waits until the brokers have deleted their old replicas and are within 10 % of the mean.
async fn even_disks(cluster: &mut Cluster) -> anyhow::Result<Vec<u64>> {
    let mut stored = Vec::new();
    let is_even = async |it: &mut Cluster| {
        stored = stored_bytes(it);
        let mean = stored.iter().sum::<u64>() / stored.len() as u64;
        Ok(stored.iter().all(|it| it.abs_diff(mean) <= mean / 10))
    };
    let waited = cluster.until("the disks are even", is_even).await;
    waited.with_context(|| format!("the brokers store {stored:?}"))?;
    Ok(stored)
}

/// Returns the size of each broker's segment files, without those that it is about to delete.
fn stored_bytes(cluster: &Cluster) -> Vec<u64> {
    let of_broker = |broker: &Broker| {
        let dirs = broker.log_dirs().iter();
        let partitions = REPLICAS.split(',').count();
        let dirs = dirs.flat_map(|dir| (0..partitions).map(|id| dir.join(format!("{LOAD}-{id}"))));
        let files = dirs
            .filter_map(|dir| dir.read_dir().ok())
            .flatten()
            .flatten();
        let segments = files.filter(|file| file.path().extension() == Some("log".as_ref()));
        segments
            .filter_map(|file| file.metadata().ok())
            .map(|it| it.len())
            .sum()
    };
    cluster.brokers.iter().map(of_broker).collect()
}

async fn replica_lists(cluster: &mut Cluster) -> anyhow::Result<Vec<Vec<u32>>> {
    let partitions = cluster.partitions(LOAD).await?;
    Ok(partitions.into_iter().map(|it| it.replicas).collect())
}

/// Returns the large partitions that are moving, each with the broker that it is copied to.
async fn large_moves(cluster: &mut Cluster) -> anyhow::Result<Vec<(usize, u32)>> {
    let topic = controller(cluster).await?.0.topic(LOAD).await?.body;
    let large = topic.partitions.iter().take(LARGE_PARTITIONS).enumerate();
    let moves = large.filter_map(|(id, it)| Some((id, *it.adding_replicas.first()?)));
    Ok(moves.collect())
}

async fn throttles(cluster: &mut Cluster) -> anyhow::Result<ThrottlesResponse> {
    Ok(controller(cluster).await?.0.throttles().await?.body)
}

/// Runs a command that must exit with `status`, and prints and returns all its output.
pub(crate) async fn dmqctl(
    cluster: &mut Cluster,
    status: i32,
    arguments: &str,
) -> anyhow::Result<String> {
    let shell = shell(cluster)?;
    let line = format!("exec timeout 300 dmqctl {arguments} 2>&1");
    let printed = tokio::task::spawn_blocking(move || shell.exits(status, &line)).await??;
    println!("$ dmqctl {arguments}\n{printed}");
    Ok(printed)
}

pub(crate) fn expect(printed: &str, parts: &[&str]) -> anyhow::Result<()> {
    let missing = parts.iter().find(|part| !printed.contains(**part));
    ensure!(missing.is_none(), "{missing:?} is not in:\n{printed}");
    Ok(())
}
