//! Measures how long planning takes. Run with
//! `cargo bench -p dmq-rebalance --bench plan -- [partitions] [brokers]`.
#![allow(clippy::print_stdout, reason = "benchmarks print their results")]
#![allow(
    clippy::unwrap_used,
    reason = "benchmarks may panic on unexpected errors"
)]

use std::time::Instant;

use dmq_ids::Rng;
use dmq_rebalance::{Broker, Cluster, Goal, Load, Partition, plan};

const TOPIC_PARTITIONS: u32 = 100;
const REPLICATION_FACTOR: usize = 3;

/// How the replicas are placed before the plan.
#[derive(Clone, Copy)]
enum Start {
    /// In distinct racks, on this percentage of the brokers.
    On(u32),
    /// On all brokers, with the lowest ID as the preferred leader.
    Sorted,
    /// On all brokers, regardless of racks.
    IgnoringRacks,
}

fn main() {
    let mut numbers = std::env::args().filter_map(|argument| argument.parse::<u32>().ok());
    let partitions = numbers.next().unwrap_or(1_000_000);
    let brokers = numbers.next().unwrap_or(200).max(40);
    let (even, uneven) = (&[0, 1, 2, 3][..], &[0, 1, 2, 3, 0, 0, 0, 0, 1, 1][..]);
    let drain = || Goal::Drain((0..brokers / 20).collect());
    let factor = Goal::ReplicationFactor;
    let cases = [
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
        ("Replication factor 3 to 4", even, Start::On(100), factor(4)),
        ("Replication factor 3 to 2", even, Start::On(100), factor(2)),
    ];
    println!("{partitions} partitions, {brokers} brokers\n");
    println!("| Plan | Time | Partitions changed | Replicas per broker | Leaders per broker |");
    println!("|---|--:|--:|--:|--:|");
    for (name, racks, start, goal) in cases {
        let cluster = build(partitions, brokers, racks, start);
        let started = Instant::now();
        let plan = plan(&cluster, &goal).unwrap();
        let seconds = started.elapsed().as_secs_f64();
        let range = |field: fn(Load) -> u64| {
            let used = plan
                .brokers
                .iter()
                .filter(|broker| broker.after.replicas > 0);
            let values = used.map(|broker| field(broker.after));
            let (least, most) = (values.clone().min(), values.max());
            format!("{} to {}", least.unwrap_or(0), most.unwrap_or(0))
        };
        let (replicas, leaders) = (range(|load| load.replicas), range(|load| load.leaders));
        println!(
            "| {name} | {seconds:.2} s | {} | {replicas} | {leaders} |",
            plan.moves.len()
        );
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

/// Builds a cluster whose brokers are assigned to `racks` round-robin.
fn build(partitions: u32, brokers: u32, racks: &[u32], start: Start) -> Cluster {
    let rack = |id: u32| racks[id as usize % racks.len()];
    let broker = |id| Broker {
        id,
        rack: Some(rack(id).to_string()),
        is_online: true,
        is_cordoned: false,
    };
    let mut cluster = Cluster::new((0..brokers).map(broker).collect());
    let mut rng = Rng::new(1);
    let used = match start {
        Start::On(percent) => brokers * percent / 100,
        Start::Sorted | Start::IgnoringRacks => brokers,
    };
    let conflict = |a: u32, b: u32| match start {
        Start::IgnoringRacks => a == b,
        Start::On(_) | Start::Sorted => rack(a) == rack(b),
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
        cluster.push(Partition {
            topic: partition / TOPIC_PARTITIONS,
            replicas: &replicas,
            isr: &replicas,
            leader: Some(replicas[0]),
            min_insync: 2,
            is_selected: true,
        });
    }
    cluster
}
