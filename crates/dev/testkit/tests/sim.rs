//! Runs the simulator with consecutive seeds on every core until the time budget is spent. If
//! `DMQ_TEST_TRIES` is set, as `cargo xtask mutants` does, it instead runs that many seeds on one
//! core, using the same seeds on every machine.
#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::panic,
    reason = "test code"
)]

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use dmq_testkit::{Stopwatch, number, sim};

/// The minimum number of seeds, regardless of the time budget.
const SEEDS_MIN: u64 = 6;
/// The number of seeds within which every fault and effect must have occurred.
const SEEDS_MAX: u64 = 150;
/// The time budget if `DMQ_TEST_SECONDS` is not set.
const SECONDS_DEFAULT: u64 = 10;
/// The number of runs from which fault frequencies are checked.
const RUNS_MANY: u64 = 300;
/// Each kind of fault must occur at least once in this many runs on average.
const RARELY: u64 = 15;
/// The time budget for shrinking a failure.
const SHRINK: Duration = Duration::from_mins(1);

/// The combined results of all runs so far.
#[derive(Default)]
struct Search {
    next: u64,
    runs: u64,
    by_pace: BTreeMap<sim::Pace, (u64, Duration, sim::Report)>,
    total: sim::Report,
    failure: Option<sim::Failure>,
}

impl Search {
    /// Returns the next seed, or `None` if the search is finished.
    fn take(&mut self, begin: Stopwatch, budget: Duration) -> Option<u64> {
        let more = self.next < SEEDS_MIN
            || !begin.has_reached(budget)
            || (self.next < SEEDS_MAX && !self.total.faults.rare(1).is_empty());
        let go_on = more && self.failure.is_none();
        go_on.then(|| {
            self.next += 1;
            self.next - 1
        })
    }

    fn put(&mut self, took: Duration, result: Result<sim::Report, sim::Failure>) {
        match result {
            Ok(report) => {
                self.runs += 1;
                self.total.add(&report);
                let (runs, time, sum) = self.by_pace.entry(report.pace).or_default();
                *runs += 1;
                *time += took;
                sum.add(&report);
            }
            Err(failure) => self.failure = Some(failure),
        }
    }

    fn print(&self, begin: Stopwatch) {
        println!(
            "{} runs in {} s: {}",
            self.runs,
            begin.elapsed().as_secs(),
            self.total
        );
        for (pace, (runs, time, sum)) in &self.by_pace {
            let simulated = Duration::from_micros(sum.simulated_micros).as_secs_f64();
            println!(
                "{pace:?}: {runs} runs, {simulated:.0} simulated seconds ({:.0} per CPU second), \
                 {} commits",
                simulated / time.as_secs_f64(),
                sum.commits
            );
        }
    }
}

/// Returns this thread's CPU time. Wall-clock time would be skewed by other processes on the
/// machine.
fn cpu_time() -> Duration {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    let nanos = text.split(' ').next().and_then(|nanos| nanos.parse().ok());
    Duration::from_nanos(nanos.unwrap_or_default())
}

/// Panics with the failure and the shortest run that reproduces it.
fn fail(failure: &sim::Failure) -> ! {
    println!("{failure}");
    let short = sim::shrink(failure, SHRINK);
    let parts = format!("{} of {} faults", short.trace.len(), failure.trace.len());
    panic!(
        "{failure}\nshortest run found, {parts}:\n{}\n{short}",
        short.trace.join("\n")
    );
}

fn replay(seed: u64) {
    let mut params = sim::Params::from_seed(seed);
    if let Ok(cuts) = std::env::var("DMQ_SIM_ONLY") {
        params.cuts = sim::Cuts::parse(&cuts);
    }
    match sim::run_with(params) {
        Ok(report) => println!("{report}"),
        Err(failure) => fail(&failure),
    }
}

fn first_runs(tries: u64) {
    for seed in 1..=tries {
        if let Err(failure) = sim::run(seed) {
            panic!("run {seed}: {}", failure.violation);
        }
    }
}

/// The short simulation of `cargo test`.
#[test]
fn quorum_is_safe_with_the_first_seeds() {
    first_runs(3);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask test sim"]
fn quorum_is_safe_under_faults_and_recovers_afterwards() {
    if let Some(seed) = number("DMQ_TEST_SEED") {
        return replay(seed);
    }
    if let Some(tries) = number("DMQ_TEST_TRIES") {
        return first_runs(tries);
    }
    let seconds = number("DMQ_TEST_SECONDS").unwrap_or(SECONDS_DEFAULT);
    let first = number("DMQ_TEST_FIRST_SEED").unwrap_or(1);
    let begin = Stopwatch::start();
    let search = Mutex::new(Search::default());
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    std::thread::scope(|scope| {
        for _ in 0..cores {
            scope.spawn(|| {
                let take = || {
                    search
                        .lock()
                        .unwrap()
                        .take(begin, Duration::from_secs(seconds))
                };
                while let Some(number) = take() {
                    let began = cpu_time();
                    let result = sim::run(first + number);
                    let took = cpu_time().saturating_sub(began);
                    search.lock().unwrap().put(took, result);
                }
            });
        }
    });
    let search = search.into_inner().unwrap();
    search.print(begin);
    if let Some(failure) = &search.failure {
        fail(failure);
    }
    let (runs, total) = (search.runs, &search.total);
    assert!(
        total.commits > 100 * runs,
        "the runs committed too few entries: {total}"
    );
    let times = if runs >= RUNS_MANY { runs / RARELY } else { 1 };
    let rare = total.faults.rare(times);
    assert!(
        rare.is_empty(),
        "occurred fewer than {times} times in {runs} runs: {rare:?}; {total}"
    );
}

#[test]
#[ignore = "needs an optimised build: cargo xtask test sim"]
fn runs_are_deterministic() {
    for seed in [42, 43] {
        let first = sim::run(seed).unwrap_or_else(|failure| panic!("{failure}"));
        let second = sim::run(seed).unwrap_or_else(|failure| panic!("{failure}"));
        assert_eq!(first, second);
    }
    let trace = |seed| sim::run(seed).map(|report| report.trace).ok();
    assert_ne!(trace(42), trace(43));
}

#[test]
#[ignore = "needs an optimised build: cargo xtask test sim"]
fn kafka_brokers_get_the_same_records_from_every_node() {
    let mut total = sim::Report::default();
    for seed in 1..=4 {
        let params = sim::Params {
            kafka: true,
            ..sim::Params::from_seed(seed)
        };
        match sim::run_with(params) {
            Ok(report) => total.add(&report),
            Err(failure) => panic!("seed {seed} with Kafka: {}", failure.violation),
        }
    }
    assert!(total.faults.kafka_records > 100, "{total}");
    assert!(total.faults.kafka_snapshots > 0, "{total}");
    assert!(total.faults.rejected_for_hold > 0, "{total}");
    assert!(total.faults.fenced_early > 0, "{total}");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask test sim"]
fn move_jobs_end_cleanly_across_failovers_and_restarts() {
    let mut total = sim::Report::default();
    let all = (1..).map(sim::Params::from_seed);
    for params in all.filter(|it| it.moves).take(4) {
        total.add(&sim::run_with(params).unwrap_or_else(|failure| panic!("{failure}")));
    }
    assert!(total.faults.job_copies > 10 && total.terms > 4, "{total}");
}

/// Runs the first seeds that `select` accepts, and returns their number and their total. `DMQ_SIM_RUNS`
/// sets that number.
fn first_seeds(select: fn(&sim::Params) -> bool) -> (u64, sim::Report) {
    let (mut total, mut failures) = (sim::Report::default(), Vec::new());
    let runs = number("DMQ_SIM_RUNS").unwrap_or(10);
    let all = (1..).map(sim::Params::from_seed);
    for params in all.filter(select).take(runs.try_into().unwrap()) {
        match sim::run_with(params) {
            Ok(report) => total.add(&report),
            Err(failure) => failures.push(failure.to_string()),
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
    println!("{total}");
    assert!(total.terms > 2 * runs, "{total}");
    (runs, total)
}

#[test]
#[ignore = "needs an optimised build: cargo xtask test sim"]
fn quarantines_are_safe_and_timely_across_failovers_and_second_failures() {
    let (runs, total) = first_seeds(|it| it.sick_brokers && !it.outages);
    let seen = total.faults;
    assert!(seen.quarantines > runs && seen.releases > 0, "{total}");
    assert!(seen.fenced_early > 0 && seen.safe_moves > 0, "{total}");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask test sim"]
fn outages_lose_no_record_that_a_replica_has_and_every_job_ends() {
    let (runs, total) = first_seeds(|it| it.outages);
    let seen = total.faults;
    assert!(
        seen.compared_logs > runs && seen.job_copies > runs,
        "{total}"
    );
    assert!(seen.reverted_copies > 0, "{total}");
}

/// Maximum driver delays in microseconds: a negligible one, and two thirds of the election timeout.
const TURNS: [u64; 2] = [200, 660_000];
/// Maximum write times in microseconds: a normal disk, and one that is almost slow enough to
/// trigger a leadership transfer.
const WRITES: [u64; 2] = [5_000, 1_900_000];

#[test]
#[ignore = "needs an optimised build: cargo xtask test sim"]
fn slow_controller_keeps_leadership() {
    for (turn, write) in [(TURNS[1], WRITES[0]), (TURNS[0], WRITES[1])] {
        let mut total = sim::Report::default();
        for seed in 1..=5 {
            match sim::run_with(sim::Params::starved(seed, turn, write)) {
                Ok(report) => total.add(&report),
                Err(failure) => panic!(
                    "turns {turn}, writes {write}, seed {seed}: {}",
                    failure.violation
                ),
            }
        }
        println!("turns {turn}, writes {write}: {total}");
        assert!(total.commits > 250, "{total}");
    }
}

/// With this seed, a bit flips on a node that exited after receiving a snapshot but before writing
/// its start point.
#[test]
#[ignore = "needs an optimised build: cargo xtask test sim"]
fn snapshot_install_at_startup_is_not_reported_as_data_loss() {
    sim::run(0x164).unwrap_or_else(|failure| panic!("{failure}"));
}

/// With this seed, a node exits after receiving a snapshot but before writing its start point, and
/// its disk is full when it restarts.
#[test]
#[ignore = "needs an optimised build: cargo xtask test sim"]
fn snapshot_install_at_startup_is_retried_after_full_disk() {
    sim::run(0x266).unwrap_or_else(|failure| panic!("{failure}"));
}
