//! `cargo xtask chaos` runs real nodes in separate namespaces and injects faults. This module only
//! builds and installs the prerequisites; the harness's `dmq-chaos` binary runs the test.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, ensure};
use clap::Args;

use crate::apt;
use crate::process;
use crate::workspace::{LONG_PROFILE, SERVER_BINARY, build};

/// The harness binary that runs the chaos test.
const BINARY: &str = "dmq-chaos";

/// The tools that `dmq-chaos` calls, and the Debian packages that provide them.
const TOOLS: [(&str, &str); 9] = [
    ("setpriv", "util-linux"),
    ("unshare", "util-linux"),
    ("ip", "iproute2"),
    ("bridge", "iproute2"),
    ("nft", "nftables"),
    ("socat", "socat"),
    ("strace", "strace"),
    ("sqlite3", "sqlite3"),
    ("mkfs.ext4", "e2fsprogs"),
];

/// Options for the chaos test.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Inject random faults for this many minutes, instead of each fault once.
    #[arg(long)]
    minutes: Option<u64>,
    /// Like `--minutes`, but in seconds. Used by the replay command that a failure prints.
    #[arg(long, conflicts_with = "minutes")]
    seconds: Option<u64>,
    /// Seed for choosing the faults.
    #[arg(long)]
    seed: Option<u64>,
    /// Number of voters: 3 or 5.
    #[arg(long)]
    nodes: Option<u32>,
    /// Database for the projections: sqlite or postgres.
    #[arg(long)]
    store: Option<String>,
    /// Inject only this fault. Can be repeated.
    #[arg(long)]
    fault: Vec<String>,
}

/// Sets up the prerequisites and runs `dmq-chaos`.
pub(crate) fn chaos(options: &Options) -> anyhow::Result<()> {
    let prerequisites = prerequisites(LONG_PROFILE)?;
    let (_, binary) = &prerequisites[0];
    let mut command = Command::new(binary);
    command.args(options.arguments()).envs(prerequisites);
    process::run(command)
}

impl Options {
    fn arguments(&self) -> Vec<String> {
        let seconds = self.seconds.or(self.minutes.map(|minutes| 60 * minutes));
        let mut arguments = Vec::new();
        let mut add = |flag: &str, value: Option<String>| {
            arguments.extend(value.map(|value| format!("--{flag}={value}")));
        };
        add("seed", self.seed.map(|seed| seed.to_string()));
        add("nodes", self.nodes.map(|nodes| nodes.to_string()));
        add("store", self.store.clone());
        add("seconds", seconds.map(|seconds| seconds.to_string()));
        for fault in &self.fault {
            add("fault", Some(fault.clone()));
        }
        arguments
    }
}

/// Sets up the prerequisites and returns the environment for `dmq-chaos` or a test that runs it.
/// The first variable is the path of the binary.
pub(crate) fn prerequisites(profile: &str) -> anyhow::Result<Vec<(&'static str, OsString)>> {
    ensure!(
        cfg!(target_os = "linux") && rustix::process::geteuid().is_root(),
        "chaos tests require Linux and root for namespaces, cgroups, nftables and mounts"
    );
    apt::provide(&TOOLS)?;
    let postgres = apt::postgres().context("PostgreSQL is not available")?;
    let directory: PathBuf = build(profile, &[SERVER_BINARY, BINARY])?;
    let mut environment = vec![
        ("DMQ_CHAOS_BIN", directory.join(BINARY).into()),
        ("DMQ_METADATA_BIN", directory.join(SERVER_BINARY).into()),
        ("DMQ_TEST_POSTGRES_BIN", postgres.into()),
        // After `su`, `PATH` may lack the `sbin` directories.
        ("PATH", std::env::join_paths(apt::search_path())?),
    ];
    if profile != LONG_PROFILE {
        // Unoptimised nodes manage about 450 operations per second on two slow cores.
        environment.push(("DMQ_CHAOS_RATE_MIN", "150".into()));
    }
    Ok(environment)
}
