//! One test program, run with one mutant, and what it says.

use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use anyhow::Context as _;

/// A mutant may loop, take memory or wait for something that never comes: 6 GiB, 5 minutes of computing and 10 minutes in all are
/// more than any test needs without a mutant.
const LIMITED: &str =
    r#"ulimit -v 6291456; ulimit -t 300; exec timeout --foreground -s KILL 600 "$@" 2>&1"#;

/// The searches, and how many seeds find every mutant that they are known to find. Time would depend on the machine.
const TRIES: [(&str, &str); 2] = [("walker", "20000"), ("sim", "60")];

/// The packages and searches, the quick ones first.
const QUICK_FIRST: [&str; 9] = [
    "raft", "metadata", "replica", "log", "store", "operator", "planner", "walker", "sim",
];

/// A test executable.
#[derive(Debug)]
pub(crate) struct Program {
    /// `package/target`, or the name of a search.
    pub(super) name: String,
    pub(super) path: PathBuf,
    /// The folder of its package, where `cargo test` would run it.
    pub(super) folder: PathBuf,
}

/// What one program said about one mutant.
#[derive(Clone, Debug)]
pub(super) struct Finding {
    pub(super) program: String,
    /// Whether the program failed.
    pub(super) found: bool,
    /// The tests that failed.
    pub(super) after: String,
    /// What the first of them said.
    pub(super) words: String,
    pub(super) elapsed: Duration,
}

impl Program {
    /// Its place among the programs, the quick ones first.
    pub(super) fn cost(&self) -> Option<usize> {
        let package = self.name.split('/').next()?;
        QUICK_FIRST.iter().position(|known| *known == package)
    }

    /// Runs the tests whose names have one of these parts, or all tests if there are none.
    pub(super) fn run(&self, mutant: &str, tests: &[&str]) -> anyhow::Result<Finding> {
        let tries = TRIES.iter().find(|(search, _)| *search == self.name);
        let begin = Instant::now();
        let output = Command::new("sh")
            .args(["-c", LIMITED, "sh"])
            .arg(&self.path)
            .arg("--test-threads=1")
            .args(tests)
            .current_dir(&self.folder)
            .env("CARGO_MANIFEST_DIR", &self.folder)
            .env("DMQ_MUTANT", mutant)
            .env("RUST_BACKTRACE", "0")
            // An input that fails only with a mutant is not worth keeping.
            .env("PROPTEST_DISABLE_FAILURE_PERSISTENCE", "1")
            .envs(tries.map(|(_, tries)| ("DMQ_TEST_TRIES", tries)))
            .stdin(Stdio::null())
            .output()
            .with_context(|| format!("cannot start {}", self.name))?;
        Ok(self.judge(&output, begin.elapsed()))
    }

    fn judge(&self, output: &Output, elapsed: Duration) -> Finding {
        let text = String::from_utf8_lossy(&output.stdout);
        let was_killed = output.status.signal() == Some(9) || output.status.code() == Some(137);
        Finding {
            program: self.name.clone(),
            found: !output.status.success(),
            after: if was_killed {
                "it does not end".to_owned()
            } else {
                failed_tests(&text)
            },
            words: first_panic(&text),
            elapsed,
        }
    }
}
/// `one_test`, or `one_test and 3 more`; scenario scripts by their files.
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
        None => "it ends early".to_owned(),
        Some((first, [])) => first.clone(),
        Some((first, rest)) => format!("{first} and {} more", rest.len()),
    }
}

/// `figure8.txt` of `/a/testdata/figure8.txt:17`.
fn script(word: &str) -> Option<String> {
    let (_, rest) = word.rsplit_once("/testdata/")?;
    let (stem, _) = rest.split_once(".txt:")?;
    Some(format!("{stem}.txt"))
}

/// The line behind the first `thread ... panicked at ...:`.
fn first_panic(text: &str) -> String {
    let mut lines = text.lines();
    let at = lines.find(|line| line.contains("panicked at"));
    let words = at.and_then(|_| lines.next());
    words.unwrap_or_default().trim().to_owned()
}

#[cfg(test)]
mod tests {
    use std::process::ExitStatus;

    use super::*;

    #[test]
    fn a_test_runners_output_is_understood() {
        let text = "test a ... ok\ntest b::c ... FAILED\n\nthread 'b::c' panicked at src/x.rs:1:2:\nboom\n\
                    test d ... FAILED\n";
        assert_eq!(failed_tests(text), "b::c and 1 more");
        assert_eq!(first_panic(text), "boom");
        assert_eq!(failed_tests(""), "it ends early");
    }

    #[test]
    fn scenarios_are_named_by_their_files() {
        let text = "test every ... FAILED\n/x/testdata/figure8.txt:17\n  expected: a\n/x/testdata/b.txt:2\n";
        assert_eq!(failed_tests(text), "figure8.txt and 1 more");
    }

    #[test]
    fn a_program_that_does_not_end_is_killed() {
        let program = Program {
            name: "log/all".to_owned(),
            path: "/bin/sh".into(),
            folder: "/".into(),
        };
        let judged = |status| {
            let status = ExitStatus::from_raw(status);
            let (stdout, stderr) = (Vec::new(), Vec::new());
            let output = Output {
                status,
                stdout,
                stderr,
            };
            program.judge(&output, Duration::ZERO).after
        };
        assert_eq!(judged(9), "it does not end");
        assert_eq!(judged(137 << 8), "it does not end");
        assert_eq!(judged(101 << 8), "it ends early");
    }
}
