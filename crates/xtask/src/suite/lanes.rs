//! Which suites run at the same time. Suites with real nodes mostly wait, so the suites that only compute run beside them.

use std::thread;
use std::time::Instant;

use dmq_machine::progress::Steps;

use super::build::TestProgram;
use super::means::{Environment, Means};
use super::report::Outcome;
use super::table::{Lane, Suite};
use super::{Options, run};
use crate::process::{self, Shown, say};
use crate::workers;

/// Suites that compute at the same time. A second one keeps a core busy that the first one leaves free.
const COMPUTING: [(); 2] = [(); 2];

/// A suite with an environment for each program that may run at a time, or the reason why the suite cannot run.
type Ready<'a> = (&'a Suite, anyhow::Result<Vec<Environment>>);

/// One run of several suites.
pub(super) struct Lanes<'a> {
    suites: &'a [&'a Suite],
    tests: &'a [TestProgram],
    options: &'a Options,
    steps: Steps,
}

impl<'a> Lanes<'a> {
    pub(super) fn new(
        suites: &'a [&'a Suite],
        tests: &'a [TestProgram],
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

    /// Runs all suites, and returns their results.
    pub(super) fn run(&self) -> anyhow::Result<Vec<Outcome>> {
        let mut outcomes = thread::scope(|scope| {
            let computing = scope.spawn(|| self.compute());
            let mut outcomes = self.run_with_nodes()?;
            outcomes.extend(workers::join(computing)?);
            anyhow::Ok(outcomes)
        })?;
        let mut means = Means::new(self.options);
        outcomes.extend(self.run_each(&self.provide(Lane::Alone, &mut means))?);
        Ok(outcomes)
    }

    fn compute(&self) -> anyhow::Result<Vec<Outcome>> {
        process::yield_to_others(19)?;
        let suites = self.provide(Lane::Computing, &mut Means::new(self.options));
        workers::share(&COMPUTING, &suites, |(), suite| self.run_one(suite))
    }

    /// Everything is provided first, because the build of the images replaces the server's file.
    fn run_with_nodes(&self) -> anyhow::Result<Vec<Outcome>> {
        let (began, mut means) = (Instant::now(), Means::new(self.options));
        let here = self.provide(Lane::Nodes, &mut means);
        let in_pods = self.provide(Lane::Kubernetes, &mut means);
        let mut outcomes = vec![Outcome::step("set-up", began.elapsed())];
        thread::scope(|scope| {
            let in_pods = scope.spawn(move || {
                // The clusters end with their last suite.
                let _clusters = means;
                self.run_each(&in_pods)
            });
            outcomes.extend(self.run_each(&here)?);
            outcomes.extend(workers::join(in_pods)?);
            Ok(outcomes)
        })
    }

    fn provide(&self, lane: Lane, means: &mut Means) -> Vec<Ready<'a>> {
        let suites = self.suites.iter().filter(|suite| suite.lane() == lane);
        suites.map(|suite| (*suite, means.provide(suite))).collect()
    }

    fn run_each(&self, suites: &[Ready<'_>]) -> anyhow::Result<Vec<Outcome>> {
        suites.iter().map(|suite| self.run_one(suite)).collect()
    }

    fn run_one(&self, (suite, environments): &Ready<'_>) -> anyhow::Result<Outcome> {
        self.steps.begin(&format!("suite {}", suite.name));
        say(&format!("\n== {}: {}", suite.name, suite.about));
        let environments = match environments {
            Ok(environments) => environments,
            Err(why) => return Ok(Outcome::not_run(suite.name, format!("{why:#}"))),
        };
        let is_alone = self.suites.len() == 1 || suite.lane() == Lane::Alone;
        let shown = if is_alone && environments.len() == 1 {
            Shown::AtOnce
        } else {
            Shown::WhenOver
        };
        let began = Instant::now();
        let outcome = run::run(suite, self.tests, environments, self.options, shown)?;
        Ok(outcome.after(began.elapsed()))
    }
}
