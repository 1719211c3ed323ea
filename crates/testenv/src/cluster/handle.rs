//! A handle to a running cluster.

use std::fs::File;
use std::path::PathBuf;

use super::directory::Cluster;
use super::processes;

/// A cluster that is ready to use.
#[derive(Debug)]
pub struct RunningCluster {
    /// The value for `KUBECONFIG`.
    pub kubeconfig: PathBuf,
    /// The directory that contains `kubectl` and `helm`, to add to `PATH`.
    pub bin: PathBuf,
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
}
