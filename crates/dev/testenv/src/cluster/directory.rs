//! A cluster's name and its directory, which holds all of its state.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context as _, ensure};

use crate::sha256::hash;
use crate::workspace;

#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) name: String,
    pub(super) run: PathBuf,
}

impl Cluster {
    /// Validates `name` and returns the cluster. The name appears in paths and cgroup names, so it
    /// is limited to 20 lowercase letters, digits and dashes.
    pub(super) fn of(name: &str) -> anyhow::Result<Self> {
        let valid = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        ensure!(
            (1..=20).contains(&name.len()) && name.chars().all(valid) && !name.starts_with('-'),
            "invalid --name {name:?}: use 1 to 20 lowercase letters, digits and dashes, and do \
             not start with a dash"
        );
        Ok(Self {
            name: name.to_owned(),
            run: clusters()?.join(name),
        })
    }

    /// Returns the cluster's cgroup name. It includes a hash of the path, because clusters in
    /// different directories may share a name.
    pub(super) fn group(&self) -> String {
        let dir = hash(self.run.as_os_str().as_encoded_bytes());
        format!("dmq-{}-{}", self.name, &dir[..8])
    }

    /// Returns the path of the kubeconfig for clients on the host.
    pub(super) fn kubeconfig(&self) -> PathBuf {
        self.run.join("kubeconfig")
    }

    /// Returns the directory that contains `kubectl` and the cluster's other binaries.
    pub(super) fn bin(&self) -> PathBuf {
        self.run.join("bin")
    }

    /// Returns the log directory, which has one file per process.
    pub(super) fn logs(&self) -> PathBuf {
        self.run.join("log")
    }

    /// Records that the cluster has started successfully.
    pub(super) fn complete(&self, nodes: u8) -> anyhow::Result<()> {
        fs::write(self.run.join("nodes"), nodes.to_string())
            .with_context(|| format!("failed to write to {}", self.run.display()))
    }

    /// Returns the number of nodes, or `None` if the cluster never finished starting.
    pub(super) fn nodes(&self) -> Option<u8> {
        let text = fs::read_to_string(self.run.join("nodes")).ok()?;
        text.parse().ok()
    }

    /// Fails unless the running cluster has `wanted` nodes.
    pub(super) fn check_nodes(&self, wanted: u8) -> anyhow::Result<()> {
        ensure!(
            self.nodes() == Some(wanted),
            "cluster `{0}` is running but does not have {wanted} nodes: run `cargo xtask cluster \
             down --name {0}` first",
            self.name,
        );
        Ok(())
    }
}

/// Returns the parent directory of all clusters on this host.
pub(super) fn clusters() -> anyhow::Result<PathBuf> {
    Ok(workspace::cache()?.join("cluster-run"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_names_are_rejected() {
        assert!(Cluster::of("ci-4711").is_ok());
        for bad in ["", "-a", "a/b", "Dmq", "a.b", "abcdefghijklmnopqrstu"] {
            assert!(Cluster::of(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn node_count_mismatch_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let cluster = Cluster {
            name: "dmq".to_owned(),
            run: dir.path().to_path_buf(),
        };
        assert!(
            cluster.check_nodes(3).is_err(),
            "the cluster has not started yet"
        );
        cluster.complete(3).unwrap();
        cluster.check_nodes(3).unwrap();
        let rejected = cluster.check_nodes(1).unwrap_err().to_string();
        assert!(rejected.contains("cluster down --name dmq"), "{rejected}");
    }
}
