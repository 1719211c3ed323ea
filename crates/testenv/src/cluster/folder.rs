//! A cluster's name and its folder, which has everything that belongs to it.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context as _, ensure};

use crate::sha256::hash;
use crate::workspace;

/// The name of a cluster and its folder.
#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) name: String,
    pub(super) run: PathBuf,
}

impl Cluster {
    /// The cluster `name`: 1 to 20 lower-case letters, digits and dashes, since the name is part of paths and of a control
    /// group's name.
    pub(super) fn of(name: &str) -> anyhow::Result<Self> {
        let valid = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        ensure!(
            (1..=20).contains(&name.len()) && name.chars().all(valid) && !name.starts_with('-'),
            "--name {name:?}: a name has 1 to 20 lower-case letters, digits and dashes, and begins with no dash"
        );
        Ok(Self {
            name: name.to_owned(),
            run: clusters()?.join(name),
        })
    }

    /// The name of its control groups. Clusters of one name may lie in different folders.
    pub(super) fn group(&self) -> String {
        let folder = hash(self.run.as_os_str().as_encoded_bytes());
        format!("dmq-{}-{}", self.name, &folder[..8])
    }

    /// The kubeconfig for this machine.
    pub(super) fn kubeconfig(&self) -> PathBuf {
        self.run.join("kubeconfig")
    }

    /// The folder of `kubectl` and `helm`, and of what else the cluster runs.
    pub(super) fn bin(&self) -> PathBuf {
        self.run.join("bin")
    }

    /// The folder of the logs, one for each process.
    pub(super) fn logs(&self) -> PathBuf {
        self.run.join("log")
    }

    /// Notes that the cluster is complete.
    pub(super) fn complete(&self, nodes: u8) -> anyhow::Result<()> {
        fs::write(self.run.join("nodes"), nodes.to_string())
            .with_context(|| format!("cannot write into {}", self.run.display()))
    }

    /// The number of nodes of a cluster that was completed.
    pub(super) fn nodes(&self) -> Option<u8> {
        let text = fs::read_to_string(self.run.join("nodes")).ok()?;
        text.parse().ok()
    }

    /// Fails unless the running cluster has as many nodes as are wanted.
    pub(super) fn check_nodes(&self, wanted: u8) -> anyhow::Result<()> {
        ensure!(
            self.nodes() == Some(wanted),
            "cluster `{0}` runs, but does not have {wanted} nodes: `cargo xtask cluster down --name {0}` first",
            self.name,
        );
        Ok(())
    }
}

/// The folder of all clusters of this machine.
pub(super) fn clusters() -> anyhow::Result<PathBuf> {
    Ok(workspace::cache()?.join("cluster-run"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_becomes_part_of_paths_and_is_checked() {
        assert!(Cluster::of("ci-4711").is_ok());
        for bad in ["", "-a", "a/b", "Dmq", "a.b", "abcdefghijklmnopqrstu"] {
            assert!(Cluster::of(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn a_cluster_of_another_size_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let cluster = Cluster {
            name: "dmq".to_owned(),
            run: folder.path().to_path_buf(),
        };
        assert!(cluster.check_nodes(3).is_err(), "it was never complete");
        cluster.complete(3).unwrap();
        cluster.check_nodes(3).unwrap();
        let refused = cluster.check_nodes(1).unwrap_err().to_string();
        assert!(refused.contains("cluster down --name dmq"), "{refused}");
    }
}
