//! Measures how long planning takes. Run with
//! `cargo bench -p dmq-rebalance --bench plan -- [partitions] [brokers] [--only=TEXT]`.
//! The time excludes reading the image and encoding the response.
#![allow(clippy::print_stdout, reason = "benchmarks print their results")]
#![allow(
    clippy::unwrap_used,
    reason = "benchmarks may panic on unexpected errors"
)]

use std::time::Instant;

use dmq_ids::Rng;
use dmq_rebalance::{Broker, Cluster, Goal, Load, Partition, Plan, plan};

const REPLICATION_FACTOR: usize = 3;
/// Roughly the mean of the sizes that `build` draws.
const AVERAGE_BYTES: i64 = 1_300_000_000;

/// How the replicas are placed before the plan.
#[derive(Clone, Copy)]
enum Start {
    /// In distinct racks, on this percentage of the brokers.
    On(u32),
    /// On all brokers, with the lowest ID as the preferred leader.
    Sorted,
    /// On all brokers, regardless of racks.
    IgnoringRacks,
    /// On all brokers, with larger partitions on a tenth of them.
    Heavy,
    /// On 90% of the brokers, in topics that are large enough to be spread.
    LargeTopics,
    /// On 90% of the brokers, and every broker has room for only half of the mean.
    Tight,
}

/// Lists each case's name, the racks of consecutive brokers, its start and its goal.
fn cases(brokers: u32) -> Vec<(&'static str, &'static [u32], Start, Goal)> {
    let (even, uneven) = (&[0, 1, 2, 3][..], &[0, 1, 2, 3, 0, 0, 0, 0, 1, 1][..]);
    let drain = || Goal::Drain((0..brokers / 20).collect());
    let factor = Goal::ReplicationFactor;
    vec![
        ("Drain 5% of the brokers", even, Start::On(100), drain()),
        (
            "Rebalance, 10% of the brokers new",
            even,
            Start::On(90),
            Goal::Rebalance,
        ),
        (
            "Rebalance, 90% of the brokers new",
            even,
            Start::On(10),
            Goal::Rebalance,
        ),
        (
            "Rebalance, skewed leaders",
            even,
            Start::Sorted,
            Goal::Rebalance,
        ),
        (
            "Rebalance, uneven racks",
            uneven,
            Start::IgnoringRacks,
            Goal::Rebalance,
        ),
        (
            "Rebalance, skewed disks",
            even,
            Start::Heavy,
            Goal::Rebalance,
        ),
        (
            "Rebalance, large topics",
            even,
            Start::LargeTopics,
            Goal::Rebalance,
        ),
        (
            "Rebalance, limited disks",
            even,
            Start::Tight,
            Goal::Rebalance,
        ),
        ("Replication factor 3 to 4", even, Start::On(100), factor(4)),
        ("Replication factor 3 to 2", even, Start::On(100), factor(2)),
    ]
}

fn main() {
    let mut numbers = std::env::args().filter_map(|argument| argument.parse::<u32>().ok());
    let partitions = numbers.next().unwrap_or(1_000_000);
    let brokers = numbers.next().unwrap_or(200).max(40);
    println!("{partitions} partitions, {brokers} brokers\n");
    println!("| Plan | Without sizes | With sizes | Bytes copied | Replicas | Leaders | Bytes |");
    println!("|---|--:|--:|--:|--:|--:|--:|");
    let only = std::env::args().find_map(|it| it.strip_prefix("--only=").map(str::to_owned));
    let mut cases = cases(brokers);
    cases.retain(|(name, ..)| name.contains(only.as_deref().unwrap_or_default()));
    for (name, racks, start, goal) in cases {
        let run = |has_sizes| {
            let cluster = build(partitions, brokers, racks, start, has_sizes);
            let started = Instant::now();
            let plan = plan(&cluster, &goal).unwrap();
            (started.elapsed().as_secs_f64(), plan)
        };
        let (without_sizes, _) = run(false);
        let (seconds, plan) = run(true);
        let outcome = outcome(&plan);
        println!("| {name} | {without_sizes:.2} s | {seconds:.2} s | {outcome} |");
    }
    // Only Linux has this file.
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    if let Some(peak) = status.lines().find_map(|line| line.strip_prefix("VmHWM:")) {
        println!(
            "\nPeak resident memory, including the input: {}",
            peak.trim()
        );
    }
}

/// Formats the share of all bytes that a plan copies, and the range of the brokers' loads after it.
fn outcome(plan: &Plan) -> String {
    let loads = plan.brokers.iter().map(|broker| broker.after);
    let loads: Vec<Load> = loads.filter(|load| load.replicas > 0).collect();
    let total: u64 = loads.iter().map(|load| load.bytes).sum();
    let copied: u64 = plan.moves.iter().filter_map(|step| step.bytes).sum();
    let range = |field: &dyn Fn(&Load) -> u64| {
        let (least, most) = (loads.iter().map(field).min(), loads.iter().map(field).max());
        format!("{} to {}", least.unwrap_or(0), most.unwrap_or(0))
    };
    format!(
        "{}% | {} | {} | {}% of the mean",
        copied / (total / 100),
        range(&|load| load.replicas),
        range(&|load| load.leaders),
        range(&|load| load.bytes / (total / 100 / loads.len() as u64)),
    )
}

/// Builds a cluster whose brokers are assigned to `racks` round-robin.
fn build(partitions: u32, brokers: u32, racks: &[u32], start: Start, has_sizes: bool) -> Cluster {
    let rack = |id: u32| racks[id as usize % racks.len()];
    let headroom = match start {
        Start::Tight => i64::from(partitions / brokers) * 3 * AVERAGE_BYTES / 2,
        _ => i64::MAX,
    };
    let broker = |id| Broker {
        id,
        rack: Some(rack(id).to_string()),
        is_online: true,
        is_cordoned: false,
        is_demoted: false,
        headroom: has_sizes.then_some(headroom),
    };
    let mut cluster = Cluster::new((0..brokers).map(broker).collect());
    let mut rng = Rng::new(1);
    let used = match start {
        Start::On(percent) => brokers * percent / 100,
        Start::LargeTopics | Start::Tight => brokers * 90 / 100,
        Start::Sorted | Start::IgnoringRacks | Start::Heavy => brokers,
    };
    let topic_partitions = match start {
        Start::LargeTopics => 1_000,
        _ => 100,
    };
    let (mut sizes, mut typical) = (rng.split(), 0);
    let conflict = |a: u32, b: u32| match start {
        Start::IgnoringRacks => a == b,
        _ => rack(a) == rack(b),
    };
    for partition in 0..partitions {
        let mut replicas = Vec::new();
        while replicas.len() < REPLICATION_FACTOR {
            let id = rng.scaled(used);
            if !replicas.iter().any(|other| conflict(id, *other)) {
                replicas.push(id);
            }
        }
        if matches!(start, Start::Sorted) {
            replicas.sort_unstable();
        }
        if partition % topic_partitions == 0 {
            typical = 100_000 << sizes.below(17);
        }
        let mut bytes =
            sizes.between(typical / 2, typical * 2) << (3 * u32::from(sizes.once_in(20)));
        if matches!(start, Start::Heavy) && replicas[0] < brokers / 10 {
            bytes *= 5;
        }
        cluster.push(Partition {
            topic: partition / topic_partitions,
            bytes: has_sizes.then_some(bytes),
            replicas: &replicas,
            isr: &replicas,
            failed: &[],
            leader: Some(replicas[0]),
            min_insync: 2,
            is_selected: true,
        });
    }
    cluster
}
