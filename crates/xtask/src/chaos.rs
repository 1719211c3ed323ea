//! `chaos`: real nodes in namespaces of their own, under faults. `dmq-chaos` of the harness does the work and explains its
//! arguments; this file builds and installs what it needs.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, ensure};
use clap::Args;

use crate::apt;
use crate::process;
use crate::workspace::{SERVER_BINARY, TEST_PROFILE, build};

/// The program of the harness.
const BINARY: &str = "dmq-chaos";

/// Programs that it calls, and the Debian packages that have them.
const PROGRAMS: [(&str, &str); 9] = [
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

/// Which faults, how many nodes, and how long.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Keep drawing faults for so many minutes, instead of each fault once.
    #[arg(long)]
    minutes: Option<u64>,
    /// The same in seconds, as a failure prints it.
    #[arg(long, conflicts_with = "minutes")]
    seconds: Option<u64>,
    /// Draw the faults from this seed.
    #[arg(long)]
    seed: Option<u64>,
    /// Number of voters: 3 or 5.
    #[arg(long)]
    nodes: Option<u32>,
    /// The database of the projections: sqlite or postgres.
    #[arg(long)]
    store: Option<String>,
    /// Only this fault; may be given several times.
    #[arg(long)]
    fault: Vec<String>,
}

/// Builds what is needed and runs it.
pub(crate) fn chaos(options: &Options) -> anyhow::Result<()> {
    let prerequisites = prerequisites()?;
    let (_, program) = &prerequisites[0];
    let mut command = Command::new(program);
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

/// The environment of the program, and of a test that starts it. The program comes first.
pub(crate) fn prerequisites() -> anyhow::Result<Vec<(&'static str, OsString)>> {
    ensure!(
        cfg!(target_os = "linux") && rustix::process::geteuid().is_root(),
        "namespaces, nftables and mounts need Linux and root"
    );
    apt::provide(&PROGRAMS)?;
    let postgres = apt::postgres().context("no PostgreSQL")?;
    let folder: PathBuf = build(TEST_PROFILE, &[SERVER_BINARY, BINARY])?;
    Ok(vec![
        ("DMQ_CHAOS_BIN", folder.join(BINARY).into()),
        ("DMQ_METADATA_BIN", folder.join(SERVER_BINARY).into()),
        ("DMQ_TEST_POSTGRES_BIN", postgres.into()),
        // A user who became root may lack the folders of root's programs.
        ("PATH", std::env::join_paths(apt::search_path())?),
    ])
}
