//! Runs a single walk, or many walks across threads.

use std::any::Any;
use std::cell::Cell;
use std::fmt;
use std::panic::catch_unwind;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use dmq_ids::SeededRng;

use super::action::{act, drop_overflow};
use super::choice::Plan;
use super::coverage::Coverage;
use super::liveness::heal_and_demand_progress;
use super::setup::create;
use super::world::World;

/// A violated property and the seed that reproduces it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// Pass this to [`walk`] to replay the failure.
    pub seed: u64,
    /// The name of the property and the details of the violation.
    pub what: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seed, what } = self;
        write!(
            f,
            "walk {seed} failed: {what}\nreplay: cargo xtask walker --seed {seed}"
        )
    }
}

/// When to stop walking.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    /// The minimum number of walks, however long they take.
    pub walks_min: u64,
    /// Further walks run until this much time has passed.
    pub time: Duration,
}

/// The combined statistics of many walks.
#[derive(Clone, Debug, Default)]
pub struct Totals {
    pub walks: u64,
    pub coverage: Coverage,
    pub elapsed: Duration,
}

impl Totals {
    /// Adds the statistics of a subsequent run.
    pub fn add(&mut self, other: &Self) {
        self.walks += other.walks;
        self.elapsed += other.elapsed;
        self.coverage.add(&other.coverage);
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (actions, choices) = (self.coverage.actions(), self.coverage.choices());
        let (walks, seconds) = (self.walks, self.elapsed.as_secs_f64());
        writeln!(
            f,
            "{walks} walks, {choices} choices, {actions} actions in {seconds:.1} s"
        )?;
        write!(f, "{}", self.coverage)
    }
}

/// Runs walks with consecutive seeds from `first_seed` until the budget is spent. If any fail,
/// returns the failure with the smallest seed; all earlier seeds have then been run.
pub fn walk_on(threads: usize, first_seed: u64, budget: Budget) -> Result<Totals, Failure> {
    let begin = crate::Stopwatch::start();
    let (next, failed) = (AtomicU64::new(0), AtomicU64::new(u64::MAX));
    let enough = |walks| walks >= budget.walks_min && begin.has_reached(budget.time);
    let work = || {
        let mut totals = Totals::default();
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            if number > failed.load(Ordering::Relaxed) || enough(number) {
                return Ok(totals);
            }
            match walk(first_seed.wrapping_add(number)) {
                Ok(coverage) => totals.coverage.add(&coverage),
                Err(failure) => {
                    failed.fetch_min(number, Ordering::Relaxed);
                    return Err((number, failure));
                }
            }
            totals.walks += 1;
        }
    };
    let results: Vec<Result<Totals, (u64, Failure)>> = std::thread::scope(|scope| {
        let others: Vec<_> = (1..threads).map(|_| scope.spawn(work)).collect();
        let mut results = vec![work()];
        results.extend(others.into_iter().filter_map(|thread| thread.join().ok()));
        results
    });
    let mut totals = Totals::default();
    let mut first: Option<(u64, Failure)> = None;
    for result in results {
        match result {
            Ok(part) => totals.add(&part),
            Err(found) if first.as_ref().is_none_or(|known| found.0 < known.0) => {
                first = Some(found);
            }
            Err(_) => {}
        }
    }
    totals.elapsed = begin.elapsed();
    first.map_or(Ok(totals), |(_, failure)| Err(failure))
}

/// Runs one walk. A seed produces the same walk on every machine.
pub fn walk(seed: u64) -> Result<Coverage, Failure> {
    let attempt = attempt(&Plan::of(seed));
    attempt.map_err(|PlanViolation { what, .. }| Failure { seed, what })
}

/// A violation found while executing a plan.
#[derive(Debug)]
pub(super) struct PlanViolation {
    pub(super) what: String,
    /// The number of choices up to and including the failing one, or all of them if the final
    /// repair failed.
    pub(super) choices: usize,
}

/// Executes a plan, converting a panic into an error.
pub(super) fn attempt(plan: &Plan) -> Result<Coverage, PlanViolation> {
    let begun = Cell::new(0);
    let result = catch_unwind(std::panic::AssertUnwindSafe(|| {
        let (mut world, mut rng) = begin(plan);
        execute(plan, &mut world, &mut rng, &begun);
        world.coverage
    }));
    result.map_err(|cause| PlanViolation {
        what: text_of(&*cause),
        choices: begun.get(),
    })
}

/// Executes a plan and returns a trace of its steps up to the failure.
pub(super) fn trace(plan: &Plan) -> Vec<String> {
    let (mut world, mut rng) = begin(plan);
    world.trace = Some(Vec::new());
    let begun = Cell::new(0);
    let _ = catch_unwind(std::panic::AssertUnwindSafe(|| {
        execute(plan, &mut world, &mut rng, &begun);
    }));
    world.trace.take().unwrap_or_default()
}

fn begin(plan: &Plan) -> (World, SeededRng) {
    let mut rng = SeededRng::new(plan.setup);
    let mut world = create(&mut rng);
    world.network.ordered = plan.ordered;
    (world, rng)
}

fn execute(plan: &Plan, world: &mut World, rng: &mut SeededRng, begun: &Cell<usize>) {
    for (number, choice) in plan.choices.iter().enumerate() {
        begun.set(number + 1);
        if let Some(trace) = &mut world.trace {
            trace.push(choice.event.text().to_owned());
        }
        act(world, *choice);
        drop_overflow(world, plan.network_max);
    }
    if plan.heal {
        heal_and_demand_progress(world, rng);
    }
}

fn text_of(cause: &(dyn Any + Send)) -> String {
    let text = cause.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| cause.downcast_ref::<&str>().copied());
    text.unwrap_or("panicked without a message").to_owned()
}
