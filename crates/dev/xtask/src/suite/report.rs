//! Prints the summary table and the machine-readable totals.

use std::time::Duration;

use super::counts::Counts;
use crate::process::say;

/// The result of one suite.
pub(crate) struct Outcome {
    suite: &'static str,
    counts: Counts,
    elapsed: Duration,
    /// Describes each test binary that failed, hung or ran no tests.
    problems: Vec<String>,
    /// Why the suite did not run.
    not_run: Option<String>,
}

impl Outcome {
    pub(super) fn ran(suite: &'static str, counts: Counts, problems: Vec<String>) -> Self {
        Self {
            suite,
            counts,
            elapsed: Duration::ZERO,
            problems,
            not_run: None,
        }
    }

    /// Creates the outcome of a timed step that has no tests.
    pub(super) fn step(name: &'static str, elapsed: Duration) -> Self {
        Self::ran(name, Counts::default(), Vec::new()).with_elapsed(elapsed)
    }

    /// Sets the elapsed time, which includes setup.
    pub(super) fn with_elapsed(self, elapsed: Duration) -> Self {
        Self { elapsed, ..self }
    }

    pub(super) fn not_run(suite: &'static str, why: String) -> Self {
        Self {
            not_run: Some(why),
            ..Self::ran(suite, Counts::default(), Vec::new())
        }
    }

    pub(super) fn failed(&self) -> bool {
        self.counts.failed > 0 || !self.problems.is_empty()
    }

    pub(super) fn skipped(&self) -> bool {
        self.not_run.is_some()
    }

    pub(super) fn row(&self) -> String {
        let tests = match self.counts.ran() {
            0 => "-".to_owned(),
            tests => tests.to_string(),
        };
        let verdict = match &self.not_run {
            Some(why) => format!("did not run: {why}"),
            None if self.failed() => "FAILED".to_owned(),
            None => "ok".to_owned(),
        };
        let notes = std::iter::once(&verdict).chain(&self.problems);
        let notes: Vec<&str> = notes.map(String::as_str).collect();
        let (suite, seconds) = (self.suite, self.elapsed.as_secs_f64());
        format!(
            "{suite:<10} {tests:>6} {seconds:>7.1}s  {}",
            notes.join("; ")
        )
    }
}

/// Prints the table and the totals. A suite that did not run counts as one skipped test. A binary
/// that failed without reporting a failed test counts as one failure.
pub(super) fn print(outcomes: &[Outcome], elapsed: Duration) {
    say(&format!("\n{:<10} {:>6} {:>8}", "suite", "tests", "time"));
    let mut total = Counts::default();
    for outcome in outcomes {
        say(&outcome.row());
        total += outcome.counts;
        total.skipped += usize::from(outcome.skipped());
        if outcome.counts.failed == 0 {
            total.failed += outcome.problems.len();
        }
    }
    let (minutes, seconds) = (elapsed.as_secs() / 60, elapsed.as_secs() % 60);
    say(&format!(
        "finished in {minutes} min {seconds} s (suites run concurrently)"
    ));
    say(&format!(
        "{} passed, {} failed, {} skipped",
        total.passed, total.failed, total.skipped
    ));
}
