//! Runs one test binary with one mutant and parses its output.

use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use anyhow::Context as _;

/// Limits a run to 6 GiB of memory, 5 minutes of CPU time and 10 minutes of wall time, because a
/// mutant may loop, leak or hang. No test comes close to these limits without a mutant.
const RUN_WITH_LIMITS: &str =
    r#"ulimit -v 6291456; ulimit -t 300; exec timeout --foreground -s KILL 600 "$@" 2>&1"#;

/// The number of seeds that each randomised test needs to catch all of its mutants. A time limit
/// would make the result depend on the machine.
const TRIES: [(&str, &str); 2] = [("walker", "20000"), ("sim", "60")];

/// Packages and randomised tests, fastest first.
const QUICK_FIRST: [&str; 13] = [
    "raft",
    "metadata",
    "rebalance",
    "controller",
    "kafka",
    "replica",
    "log",
    "store",
    "operator",
    "operator-core",
    "walker",
    "sim",
    "model",
];

/// A test binary.
#[derive(Debug)]
pub(crate) struct TestBinary {
    /// `package/target`, or the name of a randomised test.
    pub(super) name: String,
    pub(super) path: PathBuf,
    /// The package directory, which `cargo test` would use as the working directory.
    pub(super) directory: PathBuf,
}

/// The result of running one test binary with one mutant.
#[derive(Clone, Debug)]
pub(super) struct Finding {
    pub(super) binary: String,
    /// Whether the binary failed.
    pub(super) found: bool,
    /// Whether it failed only by exceeding a time limit, as it might without the mutant.
    pub(super) was_killed: bool,
    /// A summary of the failed tests.
    pub(super) failures: String,
    /// The first panic message.
    pub(super) message: String,
    pub(super) elapsed: Duration,
}

impl TestBinary {
    /// Returns a sort key that puts faster binaries first.
    pub(super) fn cost(&self) -> Option<usize> {
        let package = self.name.split('/').next()?;
        QUICK_FIRST.iter().position(|known| *known == package)
    }

    /// Runs the tests that match any of the filters in `tests`, or all tests if it is empty.
    pub(super) fn run(&self, mutant: &str, tests: &[&str]) -> anyhow::Result<Finding> {
        let tries = TRIES.iter().find(|(search, _)| *search == self.name);
        let begin = Instant::now();
        let output = Command::new("sh")
            .args(["-c", RUN_WITH_LIMITS, "sh"])
            .arg(&self.path)
            .args(["--test-threads=1", "--include-ignored"])
            .args(tests)
            .current_dir(&self.directory)
            .env("CARGO_MANIFEST_DIR", &self.directory)
            .env("DMQ_MUTANT", mutant)
            .env("DMQ_TEST_EXHAUSTIVE", "1")
            .env("DMQ_TEST_SECONDS", "60")
            .env("RUST_BACKTRACE", "0")
            // Do not persist inputs that only fail because of a mutant.
            .env("PROPTEST_DISABLE_FAILURE_PERSISTENCE", "1")
            .envs(tries.map(|(_, tries)| ("DMQ_TEST_TRIES", tries)))
            .stdin(Stdio::null())
            .output()
            .with_context(|| format!("failed to start {}", self.name))?;
        Ok(self.evaluate(&output, begin.elapsed()))
    }

    fn evaluate(&self, output: &Output, elapsed: Duration) -> Finding {
        let text = String::from_utf8_lossy(&output.stdout);
        let was_killed = output.status.signal() == Some(9) || output.status.code() == Some(137);
        Finding {
            binary: self.name.clone(),
            found: !output.status.success(),
            was_killed,
            failures: if was_killed {
                "timed out".to_owned()
            } else {
                failed_tests(&text)
            },
            message: first_panic(&text),
            elapsed,
        }
    }
}
/// Summarises the failures as `one_test` or `one_test and 3 more`. Scenario scripts are listed by
/// file name.
fn failed_tests(text: &str) -> String {
    let failed = |line: &str| {
        let name = line.strip_prefix("test ")?.strip_suffix(" ... FAILED")?;
        Some(name.to_owned())
    };
    let mut names: Vec<String> = text.lines().filter_map(failed).collect();
    let mut scripts: Vec<String> = text.split_whitespace().filter_map(script).collect();
    scripts.dedup();
    if !scripts.is_empty() {
        names = scripts;
    }
    match names.split_first() {
        None => "exited early".to_owned(),
        Some((first, [])) => first.clone(),
        Some((first, rest)) => format!("{first} and {} more", rest.len()),
    }
}

/// Extracts `figure8.txt` from a location such as `/a/testdata/figure8.txt:17`.
fn script(word: &str) -> Option<String> {
    let (_, rest) = word.rsplit_once("/testdata/")?;
    let (stem, _) = rest.split_once(".txt:")?;
    Some(format!("{stem}.txt"))
}

/// Returns the line after the first `thread ... panicked at ...:`.
fn first_panic(text: &str) -> String {
    let mut lines = text.lines();
    let at = lines.find(|line| line.contains("panicked at"));
    let message = at.and_then(|_| lines.next());
    message.unwrap_or_default().trim().to_owned()
}

#[cfg(test)]
mod tests {
    use std::process::ExitStatus;

    use super::*;

    #[test]
    fn test_runner_output_is_parsed() {
        let text = "test a ... ok\ntest b::c ... FAILED\n\nthread 'b::c' panicked at src/x.rs:1:2:\nboom\n\
                    test d ... FAILED\n";
        assert_eq!(failed_tests(text), "b::c and 1 more");
        assert_eq!(first_panic(text), "boom");
        assert_eq!(failed_tests(""), "exited early");
    }

    #[test]
    fn failed_scenarios_are_reported_by_file_name() {
        let text = "test every ... FAILED\n/x/testdata/figure8.txt:17\n  expected: a\n/x/testdata/b.txt:2\n";
        assert_eq!(failed_tests(text), "figure8.txt and 1 more");
    }

    #[test]
    fn killed_binary_is_reported_as_timed_out() {
        let binary = TestBinary {
            name: "log/all".to_owned(),
            path: "/bin/sh".into(),
            directory: "/".into(),
        };
        let evaluated = |status| {
            let status = ExitStatus::from_raw(status);
            let (stdout, stderr) = (Vec::new(), Vec::new());
            let output = Output {
                status,
                stdout,
                stderr,
            };
            binary.evaluate(&output, Duration::ZERO).failures
        };
        assert_eq!(evaluated(9), "timed out");
        assert_eq!(evaluated(137 << 8), "timed out");
        assert_eq!(evaluated(101 << 8), "exited early");
    }
}
