//! The `kind` provider, which runs an equivalent cluster in Docker containers.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};

use super::directory::Cluster;
use super::handle::RunningCluster;
use super::options::Options;
use super::{binaries, owner};
use crate::image::Archive;
use crate::progress::Steps;
use crate::{apt, process};

/// The `kind` config file. Its presence also marks the cluster as created by `kind`.
const MARK: &str = "kind.yaml";

/// The number of steps that [`up`] announces.
pub(super) const STEPS: usize = 1;

/// Creates the cluster if it does not exist. A newly created cluster is deleted on failure.
pub(super) fn up(
    cluster: &Cluster,
    options: &Options,
    steps: &Steps,
) -> anyhow::Result<RunningCluster> {
    ensure!(
        apt::find("kind").is_some(),
        "`kind` not found on PATH: install it from https://kind.sigs.k8s.io or use `--provider \
         local`"
    );
    let mut file = configuration(options.nodes, options.node_image.as_deref());
    file["nodes"][0]["extraMounts"] =
        json!([{"hostPath": "/dev/null", "containerPath": signature(cluster)}]);
    // A conflict must leave no directory behind, which would look like another provider's cluster.
    is_reusable(cluster, options, &file)?;
    fs::create_dir_all(&cluster.run)
        .with_context(|| format!("failed to create {}", cluster.run.display()))?;
    // Otherwise, a cluster that another run is still creating would look interrupted.
    let lock = fs::File::open(&cluster.run)?;
    lock.lock()?;
    let exists = is_reusable(cluster, options, &file)?;
    let owner = options.owned.then(|| owner::hold(cluster)).transpose()?;
    let mark = cluster.run.join(MARK);
    if !exists {
        fs::write(&mark, file.to_string())?;
    }
    let make = || {
        steps.announce("starting the nodes");
        provide_kubectl(cluster)?;
        if exists {
            process::output(kind(cluster, &["export", "kubeconfig"]))?;
        } else {
            // Remove whatever an interrupted run left behind.
            process::output(kind(cluster, &["delete", "cluster"]))?;
            if cluster.kubeconfig().exists() {
                fs::remove_file(cluster.kubeconfig())?;
            }
            let mut create = kind(cluster, &["create", "cluster", "--wait", "5m"]);
            create.arg("--config").arg(&mark);
            process::step("creating the kind cluster", create)?;
        }
        anyhow::Ok(())
    };
    let made = make();
    if made.is_err()
        && !exists
        && let Err(error) = down(cluster)
    {
        process::say(&format!(
            "failed to delete cluster `{}`: {error:#}",
            cluster.name
        ));
    }
    made.map(|()| RunningCluster::new(cluster, owner))
}

/// Returns whether the cluster exists and is complete. Fails if it is not ours, or does not match
/// the config `file`.
fn is_reusable(cluster: &Cluster, options: &Options, file: &Value) -> anyhow::Result<bool> {
    let found = containers(cluster)?;
    ensure!(
        !is_foreign(cluster, &found)?,
        "a kind cluster named `{0}` exists, but this command did not create it: choose another \
         --name, or run `kind delete cluster --name {0}`",
        cluster.name
    );
    // Writing the kubeconfig is the last step of `kind create cluster`.
    if found.is_empty() || !cluster.kubeconfig().exists() {
        return Ok(false);
    }
    let (found, wanted) = (found.len(), file["nodes"].as_array().map_or(0, Vec::len));
    ensure!(
        found == wanted,
        "cluster `{0}` has {found} containers instead of {wanted}: run `kind delete cluster \
         --name {0}` first",
        cluster.name
    );
    let mark = fs::read(cluster.run.join(MARK));
    let is_same = mark.is_ok_and(|text| text == file.to_string().as_bytes());
    ensure!(
        is_same || options.node_image.is_none(),
        "cluster `{0}` was not created with this --node-image: run `kind delete cluster --name \
         {0}` first",
        cluster.name
    );
    Ok(true)
}

fn containers(cluster: &Cluster) -> anyhow::Result<Vec<String>> {
    let names = process::output(kind(cluster, &["get", "nodes"]))?;
    Ok(names.lines().map(str::to_owned).collect())
}

/// Returns the path of a mount that identifies our control plane's container, which `kind` cannot
/// label. [`MARK`] is no proof, because it outlives a `kind delete cluster`.
fn signature(cluster: &Cluster) -> String {
    format!("/{}", cluster.group())
}

/// Returns whether the containers belong to a cluster of the same name that we did not create.
fn is_foreign(cluster: &Cluster, containers: &[String]) -> anyhow::Result<bool> {
    if containers.is_empty() {
        return Ok(false);
    }
    let mut inspect = Command::new("docker");
    inspect
        .args(["inspect", "--format", "{{json .Mounts}}"])
        .args(containers);
    Ok(!process::output(inspect)?.contains(&signature(cluster)))
}

pub(super) fn load(cluster: &Cluster, archives: &[Archive]) -> anyhow::Result<()> {
    // `kind` nodes come with their own pause image.
    for archive in archives.iter().filter(|it| !it.reference.contains("pause")) {
        let path = archive.path.to_string_lossy();
        let command = kind(cluster, &["load", "image-archive", &path]);
        process::step(&format!("loading {}", archive.reference), command)?;
    }
    Ok(())
}

/// Deletes the cluster and its directory.
pub(super) fn down(cluster: &Cluster) -> anyhow::Result<()> {
    if is_foreign(cluster, &containers(cluster)?)? {
        process::say(&format!(
            "keeping the kind cluster `{0}`, which this command did not create; to delete it, run \
             `kind delete cluster --name {0}`",
            cluster.name
        ));
    } else {
        process::run(kind(cluster, &["delete", "cluster"]))?;
    }
    fs::remove_dir_all(&cluster.run)
        .with_context(|| format!("failed to remove {}", cluster.run.display()))
}

/// Returns whether this cluster was created by `kind`.
pub(super) fn made(cluster: &Cluster) -> bool {
    cluster.run.join(MARK).exists()
}

/// Builds a `kind` command for this cluster. It uses the cluster's kubeconfig, not the user's.
fn kind(cluster: &Cluster, words: &[&str]) -> Command {
    let mut command = Command::new("kind");
    command
        .args(words)
        .args(["--name", &cluster.name])
        .env("KUBECONFIG", cluster.kubeconfig());
    command
}

/// Installs `kubectl` if the host does not have it.
fn provide_kubectl(cluster: &Cluster) -> anyhow::Result<()> {
    if apt::find("kubectl").is_none() && !cluster.bin().exists() {
        symlink(binaries::provide(&["kubectl"])?, cluster.bin())?;
    }
    Ok(())
}

/// Returns the `kind` config. A single node runs both the control plane and the pods. Larger
/// clusters get a dedicated control plane node.
fn configuration(nodes: u8, image: Option<&str>) -> Value {
    let labels = |node: u8| json!({"topology.kubernetes.io/zone": char::from(b'a' + node)});
    let mut list = vec![json!({"role": "control-plane"})];
    if nodes == 1 {
        list[0]["labels"] = labels(0);
    } else {
        list.extend((0..nodes).map(|node| json!({"role": "worker", "labels": labels(node)})));
    }
    if let Some(image) = image {
        for node in &mut list {
            node["image"] = image.into();
        }
    }
    json!({"kind": "Cluster", "apiVersion": "kind.x-k8s.io/v1alpha4", "nodes": list})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_are_spread_across_zones() {
        let nodes = configuration(3, None)["nodes"].as_array().cloned().unwrap();
        assert_eq!(nodes.len(), 4);
        assert_eq!(nodes[0], json!({"role": "control-plane"}));
        assert_eq!(nodes[3]["labels"]["topology.kubernetes.io/zone"], "c");
        let single = configuration(1, None)["nodes"].as_array().cloned().unwrap();
        assert_eq!(single.len(), 1);
        assert_eq!(single[0]["labels"]["topology.kubernetes.io/zone"], "a");
    }

    #[test]
    fn node_image_applies_to_every_node() {
        let file = configuration(3, Some("kindest/node:v1.29.14"));
        for node in file["nodes"].as_array().unwrap() {
            assert_eq!(node["image"], "kindest/node:v1.29.14");
        }
    }

    #[test]
    fn commands_use_the_cluster_name_and_kubeconfig() {
        let cluster = Cluster::of("dmq").unwrap();
        let command = kind(&cluster, &["delete", "cluster"]);
        let words: Vec<_> = command.get_args().collect();
        assert_eq!(words, ["delete", "cluster", "--name", "dmq"]);
        let (name, value) = command.get_envs().next().unwrap();
        assert_eq!(name, "KUBECONFIG");
        assert_eq!(value, Some(cluster.kubeconfig().as_os_str()));
    }
}
