//! Ties a cluster's lifetime to the process that started it, however that process exits. The test
//! suites use this for their clusters.
//!
//! The owner locks a file in the cluster's directory, and the kernel releases the lock when the
//! owner exits. `cluster watch` waits for the lock and then deletes the cluster. If the watcher was
//! also killed, the next `up` finds the unlocked file and cleans up.

use std::fs::File;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use anyhow::Context as _;

use super::directory::Cluster;
use crate::process::own_executable;

pub(super) const FILE: &str = "owner.lock";

/// Makes this process the owner of the cluster for as long as the returned file is open.
pub(super) fn hold(cluster: &Cluster) -> anyhow::Result<File> {
    let file = File::create(cluster.run.join(FILE))?;
    file.lock()?;
    let log = File::create(cluster.run.join("watch.log"))?;
    Command::new(own_executable())
        .args(["cluster", "watch", "--name", &cluster.name])
        // Use a separate process group, so that Ctrl-C does not kill the watcher.
        .process_group(0)
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .spawn()
        .context("failed to start `cluster watch`")?;
    Ok(file)
}
