//! The handle of a started cluster.

use std::fs::File;
use std::path::PathBuf;

use super::folder::Cluster;

/// A cluster that is ready.
#[derive(Debug)]
pub struct Running {
    /// For `KUBECONFIG`.
    pub kubeconfig: PathBuf,
    /// The folder of `kubectl` and `helm`, for `PATH`.
    pub bin: PathBuf,
    _owner: Option<File>,
}

impl Running {
    pub(super) fn new(cluster: &Cluster, owner: Option<File>) -> Self {
        Self {
            kubeconfig: cluster.kubeconfig(),
            bin: cluster.bin(),
            _owner: owner,
        }
    }
}
