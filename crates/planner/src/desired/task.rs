//! A pod for one task: it runs one command of the nodes' program on the volumes of one ordinal, and ends.
//!
//! Kubernetes runs the command again until it succeeds, so a command must go on from where an earlier run was killed.

use dmq_crd::names::{self, label};
use k8s_openapi::api::core::v1::{Container, Pod, PodSpec, Volume, VolumeMount};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::meta::Desired;
use super::volumes::{DATA, LOG, claimed};
use super::{node, pod};

/// One task.
#[derive(Clone, Debug, PartialEq)]
pub struct Task {
    /// Name of its pod.
    pub name: String,
    /// The volumes are those of this pod of the StatefulSet, which must not run meanwhile.
    pub ordinal: i32,
    /// The command and its arguments. The nodes' configuration file is added.
    pub command: Vec<String>,
    /// Further volumes, and where they are mounted.
    pub volumes: Vec<(Volume, VolumeMount)>,
}

impl Desired<'_> {
    /// The pod of a task. It is like a pod of the StatefulSet, with the same image, rights, volumes and configuration, but no
    /// Service leads to it, and the StatefulSet does not take it for one of its own.
    pub fn task_pod(&self, task: &Task) -> Pod {
        let template = pod::template(self);
        let annotations = template.metadata.and_then(|meta| meta.annotations);
        let mut metadata = self.meta(task.name.clone());
        metadata.labels = Some(self.task_labels(task.ordinal));
        let mut spec = template.spec.unwrap_or_default();
        let containers = std::mem::take(&mut spec.containers);
        let containers: Vec<Container> = containers
            .into_iter()
            .map(|node| container(node, task))
            .collect();
        let claims = [LOG, DATA].into_iter().filter(|name| {
            let mut mounts = containers.iter().flat_map(|one| &one.volume_mounts);
            mounts.any(|mounts| mounts.iter().any(|mount| mount.name == *name))
        });
        let claims =
            claims.map(|name| claimed(name, names::claim(name, self.name(), task.ordinal)));
        let mut volumes = spec.volumes.take().unwrap_or_default();
        volumes.extend(claims);
        volumes.extend(task.volumes.iter().map(|(volume, _)| volume.clone()));
        Pod {
            metadata: ObjectMeta {
                annotations,
                ..metadata
            },
            spec: Some(PodSpec {
                restart_policy: Some("OnFailure".to_owned()),
                init_containers: None,
                // The pod goes where its volumes are.
                topology_spread_constraints: None,
                containers,
                volumes: Some(volumes),
                ..spec
            }),
            status: None,
        }
    }

    fn task_labels(&self, ordinal: i32) -> std::collections::BTreeMap<String, String> {
        let mut labels = self.cluster.spec.pod.labels.clone();
        labels.extend(self.kept_labels());
        // The nodes' program reads from it which node it is.
        labels.insert(label::POD_INDEX.to_owned(), ordinal.to_string());
        labels
    }
}

/// The node's container with another command.
fn container(node: Container, task: &Task) -> Container {
    let command: Vec<&str> = task.command.iter().map(String::as_str).collect();
    let mut mounts = node.volume_mounts.unwrap_or_default();
    mounts.extend(task.volumes.iter().map(|(_, mount)| mount.clone()));
    Container {
        args: Some(node::arguments(&command)),
        ports: None,
        startup_probe: None,
        liveness_probe: None,
        readiness_probe: None,
        volume_mounts: Some(mounts),
        ..node
    }
}
