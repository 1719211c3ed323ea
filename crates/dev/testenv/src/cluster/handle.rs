//! A handle to a running cluster.

use std::fs::File;
use std::path::PathBuf;

use super::directory::Cluster;
use super::processes;
use crate::tools;

/// A cluster that is ready to use.
#[derive(Debug)]
pub struct RunningCluster {
    /// The value for `KUBECONFIG`.
    pub kubeconfig: PathBuf,
    bin: PathBuf,
    /// The network namespace from which the nodes can be reached, unless it is the host's.
    pub network: Option<PathBuf>,
    _owner: Option<File>,
}

impl RunningCluster {
    pub(super) fn new(cluster: &Cluster, owner: Option<File>) -> Self {
        Self {
            kubeconfig: cluster.kubeconfig(),
            bin: cluster.bin(),
            network: (processes::holder(cluster, 0).ok())
                .map(|pid| format!("/proc/{pid}/ns/net").into()),
            _owner: owner,
        }
    }

    /// Returns the directories to add to `PATH` for `kubectl`, `helm` and `helm3`. Installs Helm if
    /// necessary.
    pub fn path(&self) -> anyhow::Result<Vec<PathBuf>> {
        let helms = [tools::helm()?, tools::helm3()?];
        let directories = helms.iter().filter_map(|binary| binary.parent());
        Ok(directories.chain([&*self.bin]).map(PathBuf::from).collect())
    }
}
