//! A single node process. Its data directory and ports are preserved across restarts.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};

use anyhow::{Context as _, bail, ensure};
use rustix::process::Signal;

use super::cgroup::MemoryCgroup;
use super::ports::free_port;
use super::process::{Process, log_tail, read_log};
use crate::rest::Rest;
use crate::wait::wait_until;

/// Returns the server binary under test: `DMQ_METADATA_BIN` if set, otherwise the one built
/// alongside the test binary.
pub fn server_binary() -> anyhow::Result<PathBuf> {
    if let Some(path) = std::env::var_os("DMQ_METADATA_BIN") {
        return Ok(path.into());
    }
    let program = std::env::current_exe()?;
    // The test binary is somewhere below `<target>/<profile>`.
    let mut candidates = program.ancestors().map(|dir| dir.join("dmq-metadata"));
    let binary = candidates.find(|binary| binary.is_file());
    binary.context("dmq-metadata is not built; run the tests with `cargo xtask test`")
}

/// Where a node runs when it is isolated from the host.
#[derive(Debug, Clone)]
pub struct Placement {
    /// The address used by peers and clients.
    pub host: String,
    /// Command prefix that enters the node's environment. It must preserve the PID.
    pub entry: Vec<String>,
    /// Parent of the node's data directory.
    pub volume: PathBuf,
}

/// A node and its launch configuration.
#[derive(Debug)]
pub struct Node {
    pub id: u32,
    pub host: String,
    pub rest_port: u16,
    /// The gRPC port used by peers.
    pub peer_port: u16,
    /// The port of the Kafka listener, if it is enabled.
    pub kafka_port: Option<u16>,
    entry: Vec<String>,
    /// Overrides the server binary under test.
    program: Option<PathBuf>,
    arguments: Vec<String>,
    environment: Vec<(String, String)>,
    log: PathBuf,
    process: Option<Process>,
    paused: bool,
    /// The bearer token of this node's REST clients, if it needs a particular one.
    token: Option<String>,
}

impl Node {
    /// Creates a node without starting it. `arguments` are passed to `serve`.
    pub(super) fn new(
        id: u32,
        rest_port: u16,
        peer_port: u16,
        arguments: Vec<String>,
        dir: &Path,
    ) -> Self {
        let log = dir.join(format!("node-{id}.log"));
        Self {
            id,
            host: "127.0.0.1".to_owned(),
            rest_port,
            peer_port,
            kafka_port: None,
            entry: Vec::new(),
            program: None,
            arguments,
            environment: Vec::new(),
            log,
            process: None,
            paused: false,
            token: None,
        }
    }

    /// Applies a placement, if one is given.
    pub(super) fn placed(mut self, place: Option<&Placement>) -> Self {
        if let Some(place) = place {
            self.host.clone_from(&place.host);
            self.entry.clone_from(&place.entry);
            self.allow_open_ports();
        }
        self
    }

    /// Starts the process without waiting for it to become ready.
    pub fn start(&mut self) -> anyhow::Result<()> {
        ensure!(
            self.process.is_none(),
            "node {} is already running",
            self.id
        );
        self.process = Some(Process::start(&mut self.command()?, self.log.clone())?);
        self.paused = false;
        Ok(())
    }

    /// Returns the command that [`Self::start`] runs.
    pub fn command(&self) -> anyhow::Result<Command> {
        let mut command = self.program()?;
        command.arg("serve").args(&self.arguments);
        command.envs(self.environment.iter().cloned());
        Ok(command)
    }

    /// Returns a command, without arguments, that runs the server binary in the node's environment.
    pub fn program(&self) -> anyhow::Result<Command> {
        let binary = self.program.clone().map_or_else(server_binary, Ok)?;
        let Some((enter, words)) = self.entry.split_first() else {
            return Ok(Command::new(binary));
        };
        let mut command = Command::new(enter);
        command.args(words).arg(binary);
        Ok(command)
    }

    /// Returns the PID of the running node.
    pub fn pid(&self) -> anyhow::Result<u32> {
        Ok(self.running()?.id())
    }

    /// Returns the process, for callers that time its exit themselves.
    pub fn process(&mut self) -> anyhow::Result<&mut Process> {
        let process = self.process.as_mut();
        process.with_context(|| format!("node {} is not running", self.id))
    }

    /// Sets the binary for subsequent starts. `None` selects the server under test.
    pub fn set_program(&mut self, program: Option<&Path>) {
        self.program = program.map(Path::to_path_buf);
    }

    /// Limits heap and stack memory (`RLIMIT_DATA`) for subsequent starts.
    pub fn limit_memory(&mut self, mib: u64) {
        self.ulimit("-d", mib << 10);
    }

    /// Runs the node in a cgroup on subsequent starts.
    pub fn join_cgroup(&mut self, group: &MemoryCgroup) {
        self.entry.extend(group.entry());
    }

    /// Sets the soft limit on open files for subsequent starts.
    pub fn limit_open_files(&mut self, files: u64) {
        self.ulimit("-S -n", files);
    }

    fn ulimit(&mut self, flags: &str, limit: u64) {
        let script = format!("ulimit {flags} {limit} && exec \"$@\"");
        self.entry
            .extend(["sh", "-c", script.as_str(), "sh"].map(str::to_owned));
    }

    /// Sets a command-line flag for subsequent starts.
    pub fn set(&mut self, key: &str, value: &str) {
        self.unset(key);
        self.arguments.push(format!("--{key}={value}"));
    }

    /// Removes a command-line flag for subsequent starts.
    pub fn unset(&mut self, key: &str) {
        let flag = format!("--{key}=");
        self.arguments
            .retain(|argument| !argument.starts_with(&flag));
    }

    /// Enables the Kafka listener on a free port for subsequent starts.
    pub fn enable_kafka(&mut self) -> anyhow::Result<()> {
        let (host, port) = (self.host.clone(), free_port()?);
        self.set("kafka.port", &port.to_string());
        self.set("kafka.advertised-host", &host);
        self.kafka_port = Some(port);
        Ok(())
    }

    /// Omits `--bootstrap` on subsequent starts, so that the node can only join an existing quorum.
    pub fn without_bootstrap(&mut self) {
        self.arguments.retain(|argument| argument != "--bootstrap");
    }

    /// Lets the node start with open ports. Unlike a flag, the variable suits every release.
    pub fn allow_open_ports(&mut self) {
        self.set_environment("DMQ_INSECURE", "true");
    }

    /// Sets an environment variable for subsequent starts.
    pub fn set_environment(&mut self, name: &str, value: &str) {
        self.environment.retain(|(known, _)| known != name);
        self.environment.push((name.to_owned(), value.to_owned()));
    }

    /// Whether the test has started the node and has not stopped or paused it since.
    pub fn is_running(&self) -> bool {
        self.process.is_some() && !self.paused
    }

    /// Kills the process with SIGKILL.
    pub fn kill(&mut self) -> anyhow::Result<()> {
        let mut process = self.take()?;
        process.kill()
    }

    /// Sends SIGTERM and waits for a graceful shutdown.
    pub async fn stop(&mut self) -> anyhow::Result<ExitStatus> {
        let mut process = self.take()?;
        process.signal(Signal::TERM)?;
        process.wait().await
    }

    /// Sends SIGSTOP, which freezes the process but leaves its connections open.
    pub fn pause(&mut self) -> anyhow::Result<()> {
        self.running()?.signal(Signal::STOP)?;
        self.paused = true;
        Ok(())
    }

    /// Sends SIGCONT.
    pub fn resume(&mut self) -> anyhow::Result<()> {
        self.paused = false;
        self.running()?.signal(Signal::CONT)
    }

    /// Waits for the process to exit on its own, and returns its exit status.
    pub async fn wait_for_exit(&mut self) -> anyhow::Result<ExitStatus> {
        let mut process = self.take()?;
        process.wait().await
    }

    /// Waits until `/readyz` returns 200.
    pub async fn wait_until_ready(&mut self) -> anyhow::Result<()> {
        let rest = self.rest()?;
        let id = self.id;
        wait_until(&format!("node {id} is ready"), async || {
            self.check()?;
            let response = rest.send(reqwest::Method::GET, "/readyz", None, &[]).await;
            Ok(response
                .ok()
                .filter(super::HttpResponse::is_success)
                .map(drop))
        })
        .await
    }

    /// Fails if the process has exited unexpectedly.
    pub fn check(&mut self) -> anyhow::Result<()> {
        let Some(process) = &mut self.process else {
            return Ok(());
        };
        if let Some(status) = process.exit_status()? {
            bail!(
                "node {} exited unexpectedly ({status}):\n{}",
                self.id,
                self.log_tail(30)
            );
        }
        Ok(())
    }

    /// Makes this node's REST clients send a token, which a node with accounts requires.
    pub fn set_token(&mut self, token: &str) {
        self.token = Some(token.to_owned());
    }

    /// Returns a REST client for this node.
    pub fn rest(&self) -> anyhow::Result<Rest> {
        let rest = Rest::at(&self.host, self.rest_port)?;
        Ok(match &self.token {
            Some(token) => rest.with_token(Some(token.clone())),
            None => rest,
        })
    }

    /// Returns the node's log output across all restarts.
    pub fn log(&self) -> String {
        read_log(&self.log)
    }

    /// Returns the last lines of the log.
    pub fn log_tail(&self, lines: usize) -> String {
        log_tail(&self.log, lines)
    }

    fn running(&self) -> anyhow::Result<&Process> {
        self.process
            .as_ref()
            .with_context(|| format!("node {} is not running", self.id))
    }

    fn take(&mut self) -> anyhow::Result<Process> {
        self.paused = false;
        self.process
            .take()
            .with_context(|| format!("node {} is not running", self.id))
    }
}
