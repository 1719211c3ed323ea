//! A private Docker daemon for one test. It has its own data directory and socket, has no route
//! out, and leaves nothing behind.

use std::ffi::OsStr;
use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use tempfile::TempDir;

use crate::local::wait_until;

/// Time allowed for a graceful shutdown before the daemon is killed.
const STOP_LIMIT: Duration = Duration::from_secs(30);

/// The first process of private mount, network and PID namespaces, so the daemon's mounts, firewall
/// rules and containers disappear when it exits. It stops the daemon when its stdin is closed.
///
/// The tmpfs mounts hide the host's config and containerd, and catch the key file and plugin
/// directory, whose paths are not configurable.
const ISOLATION_SCRIPT: &str = r#"
mkdir -p /etc/docker
mount -t tmpfs tmpfs /etc/docker
mount -t tmpfs tmpfs /run
PATH="${0%/*}:$PATH:/usr/sbin"
ip link set lo up
exec 3<&0
"$0" "$@" &
daemon=$!
(cat <&3; kill $daemon) &
wait $daemon
"#;

/// A running daemon that is stopped on drop.
#[derive(Debug)]
pub struct Docker {
    client: PathBuf,
    daemon: Child,
    dir: TempDir,
    /// Whether `docker build` uses `BuildKit` or the legacy builder.
    pub buildkit: bool,
}

impl Docker {
    /// Starts a daemon and waits until it responds.
    ///
    /// # Errors
    /// Fails if `DMQ_TEST_DOCKER` or `DMQ_TEST_DOCKERD` is not set, or if the daemon exits or does
    /// not respond.
    pub async fn start() -> anyhow::Result<Self> {
        let client = program("DMQ_TEST_DOCKER")?;
        let dir = tempfile::tempdir()?;
        let log = File::create(dir.path().join("log"))?;
        let path = |name: &str| dir.path().join(name).display().to_string();
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "--net", "--pid", "--mount-proc", "--kill-child"])
            .args(["sh", "-ec", ISOLATION_SCRIPT])
            .arg(program("DMQ_TEST_DOCKERD")?)
            .args(["--data-root", &path("data"), "--exec-root", &path("exec")])
            .args(["--pidfile", &path("pid"), "--host"])
            .arg(format!("unix://{}", path("socket")))
            // A relative path keeps the containers under this process's resource limits.
            .arg("--cgroup-parent=dmq-docker")
            // Makes every pull fail at once, without a DNS query.
            .env("HTTPS_PROXY", "http://127.0.0.1:1")
            .stdin(Stdio::piped())
            .stdout(log.try_clone()?)
            .stderr(log);
        let daemon = command.spawn().context("failed to start dockerd")?;
        let mut docker = Self {
            client,
            daemon,
            dir,
            buildkit: true,
        };
        wait_until("the Docker daemon responds", async || docker.probe()).await?;
        Ok(docker)
    }

    fn probe(&mut self) -> anyhow::Result<Option<()>> {
        if let Some(status) = self.daemon.try_wait()? {
            bail!("dockerd exited ({status}):\n{}", self.log());
        }
        Ok(self.run(&["version"]).ok().map(drop))
    }

    /// Builds a command that uses this daemon, and can reach the ports that it publishes.
    pub fn command(&self, binary: impl AsRef<OsStr>) -> Command {
        let socket = self.dir.path().join("socket");
        let mut command = Command::new("nsenter");
        command
            .arg(format!("--net=/proc/{}/ns/net", self.daemon.id()))
            .arg(binary)
            .env("DOCKER_HOST", format!("unix://{}", socket.display()))
            // Ignore the user's credentials and contexts.
            .env("DOCKER_CONFIG", self.dir.path())
            .env_remove("DOCKER_CONTEXT");
        command
    }

    /// Runs the Docker CLI against this daemon and returns its stdout.
    ///
    /// # Errors
    /// Fails with the CLI's stderr if the command fails.
    pub fn run(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let output = self
            .command(&self.client)
            .args(arguments)
            .env("DOCKER_BUILDKIT", if self.buildkit { "1" } else { "0" })
            .env("BUILDKIT_PROGRESS", "plain")
            .stdin(Stdio::null())
            .output()
            .context("failed to start docker")?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(
            output.status.success(),
            "`docker {}` failed: {stderr}",
            arguments.join(" ")
        );
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.dir.path().join("log")).unwrap_or_default()
    }
}

impl Drop for Docker {
    fn drop(&mut self) {
        drop(self.daemon.stdin.take());
        let asked = Instant::now();
        while matches!(self.daemon.try_wait(), Ok(None)) {
            if asked.elapsed() > STOP_LIMIT {
                let _ = self.daemon.kill();
                let _ = self.daemon.wait();
                return;
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

fn program(variable: &str) -> anyhow::Result<PathBuf> {
    let path = std::env::var_os(variable);
    path.map(PathBuf::from)
        .with_context(|| format!("{variable} is not set; run `cargo xtask test image`"))
}
