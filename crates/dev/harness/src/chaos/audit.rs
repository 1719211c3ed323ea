//! Collects the committed log during a run and checks the client history against it afterwards. The
//! log must be read while the run is in progress, because nodes keep purging old entries.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::{anyhow, ensure};
use dmq_checkers::operation::Operation;
use dmq_checkers::{SeenLogs, check_history};
use dmq_metadata::ClusterId;

use super::environment::{CLUSTER, Environment};

/// Interval between log reads. It is short enough to read every node's entries well before they are
/// purged.
const READ_INTERVAL: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Time limit for the linearizability search.
const SEARCH_TIMEOUT: Duration = Duration::from_mins(1);

/// Polls the logs of the running nodes.
#[derive(Debug)]
pub(super) struct Auditor {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<SeenLogs>>,
}

impl Auditor {
    /// Starts polling these data directories, which may be missing at times.
    pub(super) fn start(directories: Vec<PathBuf>) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let thread = std::thread::spawn(move || read(&directories, &stopped));
        Self {
            stop,
            thread: Some(thread),
        }
    }

    /// Stops polling and returns the collected logs.
    pub(super) fn finish(mut self) -> anyhow::Result<SeenLogs> {
        self.stop.store(true, Ordering::Relaxed);
        let thread = self
            .thread
            .take()
            .ok_or_else(|| anyhow!("auditor thread is missing"))?;
        thread.join().map_err(|_| anyhow!("the auditor panicked"))
    }
}

impl Drop for Auditor {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

fn read(directories: &[PathBuf], stopped: &AtomicBool) -> SeenLogs {
    let mut log = SeenLogs::default();
    while !stopped.load(Ordering::Relaxed) {
        for directory in directories {
            log.absorb(directory);
            pause(stopped);
        }
    }
    log
}

fn pause(stopped: &AtomicBool) {
    let until = Instant::now() + READ_INTERVAL;
    while Instant::now() < until && !stopped.load(Ordering::Relaxed) {
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// The violations found in a history, one sentence each, and a summary of what was checked.
#[derive(Debug)]
pub(super) struct Findings {
    pub(super) violations: Vec<String>,
    pub(super) summary: String,
}

/// Waits until all nodes reach the same index, stops them, and checks the history against the log
/// and the final state.
pub(super) async fn examine(
    env: &mut Environment,
    history: &[Operation],
    mut log: SeenLogs,
) -> anyhow::Result<Findings> {
    env.quorum.registered().await?;
    let commit = env.quorum.same_state_everywhere().await?;
    let node = env.ids()[0];
    let response = env.quorum.rest(node)?.get("/state-hash").await?.success()?;
    ensure!(
        response.number("index")? == commit,
        "the log is still growing: {}",
        response.text
    );
    for id in env.ids() {
        let status = env.quorum.node(id)?.stop().await?;
        ensure!(status.success(), "node {id} exited with {status}");
    }
    for id in env.ids() {
        let directory = env.quorum.data_directory(id);
        log.absorb_final(&format!("node {id}"), &directory, commit)?;
    }
    let log = log.committed();
    let cluster =
        ClusterId::parse(CLUSTER).map_err(|rejection| anyhow!("{CLUSTER}: {rejection:?}"))?;
    let judgement = check_history(history, &log, &cluster, commit, SEARCH_TIMEOUT);
    let mut violations = judgement.violations();
    let replayed = &judgement.witness.state_hash;
    if violations.is_empty() && response.json["stateHash"] != replayed.as_str() {
        violations.push(format!(
            "node state differs from the replayed log: got {}, expected hash {replayed}",
            response.text
        ));
    }
    let operations = history.len();
    let summary =
        format!("{operations} operations, {commit} entries, same state on all nodes; {judgement}");
    Ok(Findings {
        violations,
        summary,
    })
}

/// Writes the history to `history.txt` for debugging.
pub(super) fn write_history(dir: &Path, history: &[Operation]) -> anyhow::Result<()> {
    let file = std::fs::File::create(dir.join("history.txt"))?;
    let mut out = std::io::BufWriter::new(file);
    for operation in history {
        writeln!(out, "{operation}")?;
    }
    Ok(out.flush()?)
}
