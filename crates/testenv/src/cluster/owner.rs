//! A cluster that ends with the process that started it, as the suites' clusters do, however that process ends.
//!
//! The process locks a file in the cluster's folder, and the system unlocks the file when the process is gone. `cluster watch`
//! waits for that. If it was killed, too, the next `up` finds the unlocked file.

use std::fs::File;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use anyhow::Context as _;

use super::folder::Cluster;
use crate::process::own_program;

pub(super) const FILE: &str = "owner.lock";

/// Makes this process the owner of the cluster for as long as the returned file is open.
pub(super) fn hold(cluster: &Cluster) -> anyhow::Result<File> {
    let file = File::create(cluster.run.join(FILE))?;
    file.lock()?;
    let log = File::create(cluster.run.join("watch.log"))?;
    Command::new(own_program())
        .args(["cluster", "watch", "--name", &cluster.name])
        // Ctrl-C must not reach it.
        .process_group(0)
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .spawn()
        .context("cannot start `cluster watch`")?;
    Ok(file)
}
