//! Isolates a run in its own network, mount and PID namespaces, so that it cannot affect the host
//! and is cleaned up however it exits.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};

use anyhow::{Context as _, ensure};

/// Environment variable that passes the run directory to the inner process.
const RUN_DIR_VAR: &str = "DMQ_CHAOS_FOLDER";

/// Returns the run directory if this is the inner process.
pub fn inside() -> Option<PathBuf> {
    std::env::var_os(RUN_DIR_VAR).map(PathBuf::from)
}

/// Re-executes this binary with the same arguments as PID 1 of new namespaces. The child is killed
/// if this process dies. The run directory is kept, and its path printed, if the run fails or
/// `DMQ_TEST_KEEP` is set.
pub fn run_inside() -> anyhow::Result<ExitStatus> {
    ensure!(
        rustix::process::geteuid().is_root(),
        "must run as root to use namespaces, nftables and mounts"
    );
    let dir = tempfile::Builder::new().prefix("dmq-chaos-").tempdir()?;
    // PostgreSQL runs as another user and needs to traverse this directory.
    std::fs::set_permissions(dir.path(), Permissions::from_mode(0o711))?;
    let status = command(dir.path())?
        .status()
        .context("failed to run setpriv and unshare; install util-linux")?;
    if !status.success() || std::env::var_os("DMQ_TEST_KEEP").is_some() {
        let kept = dir.keep();
        super::report::print_line(&format!("logs, data and history: {}", kept.display()));
    }
    Ok(status)
}

fn command(dir: &Path) -> anyhow::Result<Command> {
    let mut command = Command::new("setpriv");
    command
        .args(["--pdeathsig", "KILL", "--", "unshare"])
        .args(["--net", "--mount", "--pid", "--fork"])
        .args(["--kill-child", "--mount-proc", "--"])
        .arg(std::env::current_exe()?)
        .args(std::env::args_os().skip(1))
        .env(RUN_DIR_VAR, dir)
        .env("TMPDIR", dir)
        // The outer process decides whether to delete the directory.
        .env("DMQ_TEST_KEEP", "1");
    Ok(command)
}
