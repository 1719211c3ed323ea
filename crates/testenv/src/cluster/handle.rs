//! A handle to a running cluster.

use std::fs::File;
use std::path::PathBuf;

use super::directory::Cluster;

/// A cluster that is ready to use.
#[derive(Debug)]
pub struct RunningCluster {
    /// The value for `KUBECONFIG`.
    pub kubeconfig: PathBuf,
    /// The directory that contains `kubectl` and `helm`, to add to `PATH`.
    pub bin: PathBuf,
    _owner: Option<File>,
}

impl RunningCluster {
    pub(super) fn new(cluster: &Cluster, owner: Option<File>) -> Self {
        Self {
            kubeconfig: cluster.kubeconfig(),
            bin: cluster.bin(),
            _owner: owner,
        }
    }
}
