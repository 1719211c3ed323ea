//! Starts, monitors, restarts and stops the node processes.

use std::fs::OpenOptions;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use dmq_runtime::exit::Failure;
use tokio::process::{Child, Command};

use super::layout::{Layout, NodeLayout};

/// Time allowed for a graceful shutdown: leadership transfer, linger and flush, plus a margin.
const STOP_TIMEOUT: Duration = Duration::from_secs(12);

/// The status of a node's process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Process {
    Running {
        pid: u32,
    },
    Exited {
        /// A human-readable description of how it exited.
        how: String,
    },
}

/// The child processes, one per node.
pub(super) struct Processes {
    layout: Layout,
    binary: PathBuf,
    nodes: Vec<(NodeLayout, State)>,
}

enum State {
    Running(Child),
    Exited(String),
}

impl Processes {
    /// Creates the set without starting any process.
    pub(super) fn new(layout: Layout) -> Result<Self, Failure> {
        let binary = std::env::current_exe().map_err(Failure::failed)?;
        let nodes = layout
            .nodes
            .iter()
            .map(|node| (node.clone(), State::Exited("not started".to_owned())))
            .collect();
        Ok(Self {
            layout,
            binary,
            nodes,
        })
    }

    pub(super) fn start_all(&mut self) -> Result<(), Failure> {
        for (node, state) in &mut self.nodes {
            let child = start(&self.binary, &self.layout, node).map_err(|error| {
                Failure::failed(format!("cannot start node {}: {error}", node.id))
            })?;
            *state = State::Running(child);
        }
        Ok(())
    }

    /// Reaps exited processes and returns the status of every node.
    pub(super) fn poll(&mut self) -> Vec<Process> {
        for (_, state) in &mut self.nodes {
            if let State::Running(child) = state
                && let Ok(Some(status)) = child.try_wait()
            {
                *state = State::Exited(describe(status));
            }
        }
        self.nodes
            .iter()
            .map(|(_, state)| state.process())
            .collect()
    }

    /// Restarts the given node, or all nodes that are down. Returns messages for the user.
    pub(super) fn restart(&mut self, wanted: Option<u32>) -> Vec<String> {
        let mut notes = Vec::new();
        for (node, state) in &mut self.nodes {
            let named = wanted.is_none_or(|wanted| wanted == node.id);
            if named && matches!(state, State::Exited(_)) {
                notes.push(match start(&self.binary, &self.layout, node) {
                    Ok(child) => {
                        *state = State::Running(child);
                        format!("node {} restarted", node.id)
                    }
                    Err(error) => format!("failed to start node {}: {error}", node.id),
                });
            }
        }
        if notes.is_empty() {
            notes.push("no matching node is down".to_owned());
        }
        notes
    }

    /// Sends SIGKILL to a node. Returns messages for the user.
    pub(super) fn kill(&mut self, wanted: Option<u32>) -> Vec<String> {
        let found = self
            .nodes
            .iter_mut()
            .find(|(node, _)| Some(node.id) == wanted);
        let note = match found {
            Some((node, State::Running(child))) => match child.start_kill() {
                Ok(()) => format!("sent SIGKILL to node {}", node.id),
                Err(error) => format!("failed to kill node {}: {error}", node.id),
            },
            Some((node, State::Exited(_))) => format!("node {} is already down", node.id),
            None if wanted.is_none() => "there is no controller right now".to_owned(),
            None => "no such node".to_owned(),
        };
        vec![note]
    }

    /// Shuts down all nodes gracefully, killing any that do not exit in time.
    pub(super) async fn stop_all(&mut self) {
        for (_, state) in &self.nodes {
            if let State::Running(child) = state {
                terminate(child);
            }
        }
        for (_, state) in &mut self.nodes {
            if let State::Running(child) = state
                && tokio::time::timeout(STOP_TIMEOUT, child.wait())
                    .await
                    .is_err()
            {
                drop(child.kill().await);
            }
        }
    }
}

impl State {
    fn process(&self) -> Process {
        match self {
            Self::Running(child) => Process::Running {
                pid: child.id().unwrap_or_default(),
            },
            Self::Exited(how) => Process::Exited { how: how.clone() },
        }
    }
}

/// Spawns a node in its own process group, so that Ctrl-C reaches only `dev`, which then stops the
/// node. The stdin pipe lets the node notice when `dev` exits, even after a crash.
fn start(binary: &PathBuf, layout: &Layout, node: &NodeLayout) -> std::io::Result<Child> {
    let log = OpenOptions::new()
        .create(true)
        .append(true)
        .open(layout.log_file(node.id))?;
    Command::new(binary)
        .args(layout.arguments(node))
        .arg("--stop-when-stdin-closes")
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(log)
        .process_group(0)
        .kill_on_drop(true)
        .spawn()
}

pub(super) fn terminate(child: &Child) {
    let pid = child
        .id()
        .and_then(|pid| rustix::process::Pid::from_raw(pid.cast_signed()));
    if let Some(pid) = pid {
        let _ = rustix::process::kill_process(pid, rustix::process::Signal::TERM);
    }
}

pub(super) fn describe(status: ExitStatus) -> String {
    match (status.signal(), status.code()) {
        (Some(9), _) => "killed (kill -9)".to_owned(),
        (Some(signal), _) => format!("killed by signal {signal}"),
        (None, Some(0)) => "stopped".to_owned(),
        (None, Some(code)) => format!("exited with code {code} (see its log)"),
        (None, None) => "exited".to_owned(),
    }
}
