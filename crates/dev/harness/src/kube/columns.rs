//! Records the output of `kubectl get --watch` with timestamps.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Instant, SystemTime};

use anyhow::Context as _;

use super::quorum::Quorum;
use super::wait::until;

/// A running `kubectl get dmqmc <name> --watch`.
#[derive(Debug)]
pub struct Columns {
    child: Child,
    rows: Arc<Mutex<Vec<Row>>>,
}

/// One row of output.
#[derive(Clone, Debug)]
pub struct Row {
    /// When the row was read.
    pub at: Instant,
    /// The same time as a Unix timestamp in milliseconds.
    pub unix_ms: u64,
    /// Name of the controller's pod, or empty if there is none.
    pub leader: String,
    /// The Raft term, or 0 if none is shown.
    pub term: i64,
}

impl Columns {
    /// Starts the watch and waits for the first row.
    pub fn watch(quorum: &Quorum) -> anyhow::Result<Self> {
        let columns = "-o=custom-columns=LEADER:.status.leader.podName,TERM:.status.term";
        let mut child = Command::new("kubectl")
            .args([
                "get",
                "dmqmc",
                quorum.name(),
                "-n",
                quorum.namespace(),
                "--watch",
                "--no-headers",
                columns,
            ])
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .context("failed to start kubectl")?;
        let out = child.stdout.take().context("stdout is not piped")?;
        let rows: Arc<Mutex<Vec<Row>>> = Arc::default();
        let kept = Arc::clone(&rows);
        std::thread::spawn(move || {
            for line in BufReader::new(out).lines().map_while(Result::ok) {
                kept.lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .push(Row::of(&line));
            }
        });
        let columns = Self { child, rows };
        until("kubectl prints a row", || {
            Ok(columns.rows().first().map(|_| ()))
        })?;
        Ok(columns)
    }

    /// Returns the rows printed so far.
    pub fn rows(&self) -> Vec<Row> {
        self.rows
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Waits for the first row that matches the predicate.
    pub fn wait_row(
        &self,
        what: &str,
        mut predicate: impl FnMut(&Row) -> bool,
    ) -> anyhow::Result<Row> {
        until(what, || {
            Ok(self.rows().into_iter().find(|row| predicate(row)))
        })
    }

    /// Returns the successive controllers and their terms, skipping rows without a leader.
    pub fn leaders(&self) -> Vec<(String, i64)> {
        let mut leaders: Vec<(String, i64)> = Vec::new();
        for row in self.rows().into_iter().filter(|row| !row.leader.is_empty()) {
            let next = (row.leader, row.term);
            if leaders.last() != Some(&next) {
                leaders.push(next);
            }
        }
        leaders
    }
}

impl Drop for Columns {
    fn drop(&mut self) {
        // kubectl may already have exited if the API server went away.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Row {
    fn of(line: &str) -> Self {
        let mut words = line
            .split_whitespace()
            .map(|word| if word == "<none>" { "" } else { word });
        let leader = words.next().unwrap_or_default().to_owned();
        let term = words
            .next()
            .and_then(|word| word.parse().ok())
            .unwrap_or_default();
        Self {
            at: Instant::now(),
            unix_ms: now_ms(),
            leader,
            term,
        }
    }
}

/// Returns the Unix time in milliseconds, the clock of rows and of load reports.
pub fn now_ms() -> u64 {
    let since = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
