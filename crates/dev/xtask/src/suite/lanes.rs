//! Schedules the suites. Those with real nodes mostly wait, so CPU-bound suites run alongside them.

use std::thread;
use std::time::Instant;

use dmq_testenv::progress::Steps;

use super::build::{TestBinary, build_simulator};
use super::counts::Counts;
use super::definition::{Lane, Suite};
use super::prerequisites::Prerequisites;
use super::report::Outcome;
use super::{Options, jobs, run, selection};
use crate::process::{self, say};
use crate::workers;

/// Two CPU-bound suites run concurrently, so that one can use the cores that the other leaves idle.
const COMPUTING: [(); 2] = [(); 2];

/// Runs a set of suites in both lanes.
pub(super) struct Lanes<'a> {
    suites: &'a [&'a Suite],
    tests: &'a [TestBinary],
    options: &'a Options,
    steps: Steps,
}

impl<'a> Lanes<'a> {
    pub(super) fn new(
        suites: &'a [&'a Suite],
        tests: &'a [TestBinary],
        options: &'a Options,
    ) -> Self {
        let steps = Steps::new(suites.len());
        Self {
            suites,
            tests,
            options,
            steps,
        }
    }

    /// Runs all suites and returns their results.
    pub(super) fn run(&self) -> anyhow::Result<Vec<Outcome>> {
        thread::scope(|scope| {
            let computing = scope.spawn(|| self.compute());
            let mut outcomes = self.run_nodes();
            outcomes.extend(workers::join(computing)?);
            Ok(outcomes)
        })
    }

    fn compute(&self) -> anyhow::Result<Vec<Outcome>> {
        process::lower_priority(19)?;
        workers::share(&COMPUTING, &self.of(Lane::Computing), |(), suite| {
            Ok(self.run_one(suite, &mut Prerequisites::new(self.suites, self.options)))
        })
    }

    fn run_nodes(&self) -> Vec<Outcome> {
        let mut prerequisites = Prerequisites::new(self.suites, self.options);
        let suites = self.of(Lane::Nodes).into_iter();
        suites
            .map(|suite| self.run_one(suite, &mut prerequisites))
            .collect()
    }

    fn of(&self, lane: Lane) -> Vec<&'a Suite> {
        let suites = self.suites.iter().copied();
        suites.filter(|suite| suite.lane() == lane).collect()
    }

    fn run_one(&self, suite: &Suite, prerequisites: &mut Prerequisites<'_>) -> Outcome {
        self.steps.begin(&format!("suite {}", suite.name));
        say(&format!("== {}: {}", suite.name, suite.about));
        let began = Instant::now();
        let failed =
            |error| Outcome::ran(suite.name, Counts::default(), vec![format!("{error:#}")]);
        let outcome = self.try_run(suite, prerequisites).unwrap_or_else(failed);
        let outcome = outcome.with_elapsed(began.elapsed());
        say(&outcome.row());
        outcome
    }

    fn try_run(
        &self,
        suite: &Suite,
        prerequisites: &mut Prerequisites<'_>,
    ) -> anyhow::Result<Outcome> {
        // This build uses the time in which the other lane waits.
        let has_own_build = selection::has_own_build(suite, self.suites, self.options);
        let own = has_own_build.then(|| build_simulator(suite)).transpose()?;
        let jobs = jobs::jobs(suite, own.as_deref().unwrap_or(self.tests), self.options)?;
        match prerequisites.provide(suite) {
            Ok(environments) => run::run(suite, &jobs, &environments, self.options),
            Err(why) => Ok(Outcome::not_run(suite.name, format!("{why:#}"))),
        }
    }
}
