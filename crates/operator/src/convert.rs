//! Converts pods, PVCs and the StatefulSet into the types of `operator-core`.

mod expansion;
mod problem;
mod tasks;
mod termination;

use std::collections::{BTreeMap, BTreeSet};

use dmq_crd::names::{self, annotation, label};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1 as apps;
use k8s_openapi::api::core::v1 as core;
use kube::ResourceExt;

use self::expansion::growth;
pub(crate) use self::problem::in_one_line;
use self::problem::{last_crash, problem};
pub(crate) use self::tasks::{task, tasks};
use crate::desired::{KUBECTL_RESTARTED_AT, NODE, first_uid};
use crate::observed::{Claim, Pod, StatefulSet};

/// Annotation that the scheduler sets on a PVC whose StorageClass waits for the first consumer.
const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";

/// Converts the StatefulSet. `applied` stays false until it is compared with the desired one.
pub(crate) fn stateful_set(live: &apps::StatefulSet) -> StatefulSet {
    let spec = live.spec.as_ref();
    let status = live.status.as_ref();
    let templates = spec.and_then(|spec| spec.volume_claim_templates.as_ref());
    StatefulSet {
        uid: live.uid().unwrap_or_default(),
        replicas: spec.and_then(|spec| spec.replicas).unwrap_or(1),
        generation: live.metadata.generation.unwrap_or_default(),
        observed_generation: status
            .and_then(|status| status.observed_generation)
            .unwrap_or_default(),
        update_revision: status.and_then(|status| status.update_revision.clone()),
        claim_sizes: templates
            .into_iter()
            .flatten()
            .map(|claim| (claim.name_any(), requested(claim)))
            .collect(),
        terminating: live.metadata.deletion_timestamp.is_some(),
        applied: false,
        template_change: None,
    }
}

/// Returns the ConfigMaps referenced by the pods or by the StatefulSet's pod template.
pub(crate) fn mounted_config_maps<'a>(
    live: impl Iterator<Item = &'a core::Pod>,
    set: Option<&'a apps::StatefulSet>,
) -> BTreeSet<String> {
    let template = set.and_then(|set| set.spec.as_ref()?.template.spec.as_ref());
    let pods = live.filter_map(|pod| pod.spec.as_ref()).chain(template);
    let volumes = pods.flat_map(|pod| pod.volumes.iter().flatten());
    let sources = volumes.filter_map(|volume| volume.config_map.as_ref());
    sources.map(|source| source.name.clone()).collect()
}

/// Returns the latest `kubectl rollout restart` time on the pods, or `None` if the pod template
/// still has that annotation.
pub(crate) fn lost_restart_annotation(
    live: &[core::Pod],
    set: Option<&apps::StatefulSet>,
) -> Option<String> {
    let template = set.and_then(|set| set.spec.as_ref()?.template.metadata.as_ref());
    let annotations = template.and_then(|meta| meta.annotations.as_ref());
    if annotations.is_some_and(|all| all.contains_key(KUBECTL_RESTARTED_AT)) {
        return None;
    }
    let pods = live.iter();
    let restarts = pods.filter_map(|pod| pod.annotations().get(KUBECTL_RESTARTED_AT));
    restarts.max().cloned()
}

/// Returns the StatefulSet's pods by ordinal, including orphans of a deleted StatefulSet, which
/// Kubernetes will adopt into the next one. `owner` is empty while no StatefulSet exists.
pub(crate) fn pods(live: &[core::Pod], owner: &str) -> BTreeMap<i32, Pod> {
    live.iter()
        .filter(|pod| is_controlled(pod, owner))
        .filter_map(|live| Some((ordinal(live)?, pod(live)?)))
        .collect()
}

fn is_controlled(pod: &core::Pod, owner: &str) -> bool {
    let mut owners = pod.owner_references().iter();
    let controller = owners.find(|reference| reference.controller == Some(true));
    match controller {
        Some(controller) => controller.uid == owner,
        None => ordinal(pod).is_some_and(|ordinal| {
            let instance = pod.labels().get(label::INSTANCE);
            instance.is_some_and(|instance| names::pod(instance, ordinal) == pod.name_any())
        }),
    }
}

/// Parses the ordinal from the end of a StatefulSet pod's name.
fn ordinal(pod: &core::Pod) -> Option<i32> {
    pod.name_any().rsplit_once('-')?.1.parse().ok()
}

fn pod(live: &core::Pod) -> Option<Pod> {
    let status = live.status.as_ref();
    let condition = status
        .and_then(|status| status.conditions.as_ref())
        .and_then(|conditions| {
            conditions
                .iter()
                .find(|condition| condition.type_ == "Ready")
        });
    let ready = condition.is_some_and(|condition| condition.status == "True");
    let since = condition
        .and_then(|condition| condition.last_transition_time.as_ref())
        .map(|time| time.0);
    let labels = live.labels();
    Some(Pod {
        name: live.name_any(),
        uid: live.uid()?,
        resource_version: live.resource_version()?,
        ip: address(live),
        node: live
            .spec
            .as_ref()
            .and_then(|spec| spec.node_name.clone())
            .filter(|node| !node.is_empty()),
        image: image(live),
        revision: labels.get(label::REVISION).cloned(),
        ready,
        ready_since: since.filter(|_| ready),
        unready_since: since.filter(|_| !ready),
        unready_reason: condition
            .filter(|_| !ready)
            .and_then(|condition| condition.reason.clone()),
        created: live.creation_timestamp()?.0,
        running_since: running_since(live),
        terminating: live.metadata.deletion_timestamp.is_some(),
        labelled_controller: labels
            .get(label::CONTROLLER)
            .is_some_and(|value| value == "true"),
        addresses: live.annotations().get(annotation::ADDRESSES).cloned(),
        problem: problem(live),
        last_crash: since
            .filter(|_| !ready)
            .and_then(|since| last_crash(live, since)),
    })
}

fn image(live: &core::Pod) -> Option<String> {
    let mut containers = live.spec.iter().flat_map(|spec| &spec.containers);
    containers.find(|one| one.name == NODE)?.image.clone()
}

fn running_since(live: &core::Pod) -> Option<Timestamp> {
    let containers = live.status.as_ref()?.container_statuses.as_ref()?;
    let node = containers.iter().find(|one| one.name == NODE)?;
    let running = node.state.as_ref()?.running.as_ref()?;
    Some(running.started_at.as_ref()?.0)
}

/// Returns the pod's IP unless the pod has terminated, in which case the IP may have been
/// reassigned.
fn address(live: &core::Pod) -> Option<String> {
    let status = live.status.as_ref()?;
    let ended = matches!(status.phase.as_deref(), Some("Failed" | "Succeeded"));
    let ip = status.pod_ip.clone().filter(|ip| !ip.is_empty());
    ip.filter(|_| !ended)
}

/// Returns a quorum's PVCs by template and ordinal, parsed from `<template>-<name>-<ordinal>`.
///
/// `owners` holds the UIDs of the current custom resource and StatefulSet. PVCs of previous owners
/// count as terminating even before garbage collection starts.
pub(crate) fn claims(
    live: &[core::PersistentVolumeClaim],
    name: &str,
    owners: &[String],
) -> BTreeMap<(String, i32), Claim> {
    let infix = format!("-{name}-");
    live.iter()
        .filter_map(|live| {
            let own = live.name_any();
            let (template, ordinal) = own.split_once(&infix)?;
            let key = (template.to_owned(), ordinal.parse().ok()?);
            Some((key, claim(live, owners)))
        })
        .collect()
}

fn claim(live: &core::PersistentVolumeClaim, owners: &[String]) -> Claim {
    let phase = live
        .status
        .as_ref()
        .and_then(|status| status.phase.as_deref());
    Claim {
        name: live.name_any(),
        uid: live.uid().unwrap_or_default(),
        first_uid: first_uid(&live.metadata).unwrap_or_default().to_owned(),
        size: requested(live),
        bound: phase == Some("Bound"),
        storage_class: live
            .spec
            .as_ref()
            .and_then(|spec| spec.storage_class_name.clone()),
        class_missing: false,
        volume: live.spec.as_ref().and_then(|spec| spec.volume_name.clone()),
        provisioned_for: live.annotations().get(SELECTED_NODE).cloned(),
        tied_to: Vec::new(),
        reach: None,
        terminating: live.metadata.deletion_timestamp.is_some()
            || has_only_earlier_owners(live, owners),
        cluster_id: live.annotations().get(annotation::CLUSTER_ID).cloned(),
        growth: growth(live),
    }
}

/// Whether the PVC is awaiting garbage collection. With the `Delete` retention policy, it is owned
/// by the custom resource (or, in older releases, the StatefulSet) and is deleted some time after
/// its last owner.
fn has_only_earlier_owners(live: &core::PersistentVolumeClaim, owners: &[String]) -> bool {
    let is_ours = |kind: &str| ["StatefulSet", "DmqMetadataCluster"].contains(&kind);
    let mut theirs = live
        .owner_references()
        .iter()
        .filter(|owner| is_ours(&owner.kind))
        .peekable();
    theirs.peek().is_some() && !theirs.any(|owner| owners.contains(&owner.uid))
}

fn requested(claim: &core::PersistentVolumeClaim) -> String {
    claim
        .spec
        .as_ref()
        .and_then(|spec| spec.resources.as_ref())
        .and_then(|resources| resources.requests.as_ref())
        .and_then(|requests| requests.get("storage"))
        .map_or_default(|size| size.0.clone())
}

#[cfg(test)]
mod tests;
