//! One-off pods that run a node subcommand against the volumes of one ordinal and then exit.
//!
//! Kubernetes retries the command until it succeeds, so it must be able to resume after being
//! killed.

use dmq_crd::names::{self, label};
use k8s_openapi::api::core::v1::{Container, Pod, PodSpec, Volume, VolumeMount};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::meta::Desired;
use super::volumes::{DATA, LOG, pvc_volume};
use super::{node, pod};
use crate::observed::Protection;

/// Names of the containers that the operator puts into one-off pods. Any other container was
/// injected, for example by a service mesh.
pub const TASK_CONTAINERS: [&str; 4] = [node::NODE, "fetch", "save", "discard"];

/// A command to run in a one-off pod.
#[derive(Clone, Debug, PartialEq)]
pub struct Task {
    /// Name of the pod.
    pub name: String,
    /// Ordinal of the StatefulSet pod whose volumes to use. That pod must not be running.
    pub ordinal: i32,
    /// The command and its arguments. `--config` is appended automatically.
    pub command: Vec<String>,
    /// Additional volumes and their mounts.
    pub volumes: Vec<(Volume, VolumeMount)>,
}

impl Desired<'_> {
    /// Builds the pod for a task. It has the same image, security context, volumes and config as a
    /// member pod, but no Service selects it and the StatefulSet does not adopt it.
    pub fn task_pod(&self, task: &Task) -> Pod {
        // The Kafka listener's settings can depend on flags that only `serve` gets.
        let template = pod::template(&self.with_protection(Protection {
            kafka: None,
            ..self.protection
        }));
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
            claims.map(|name| pvc_volume(name, names::claim(name, self.name(), task.ordinal)));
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
                // The pod must run where its volumes are.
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
        // The node derives its ID from this label.
        labels.insert(label::POD_INDEX.to_owned(), ordinal.to_string());
        labels
    }
}

/// Adapts the node container to run the task's command.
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
