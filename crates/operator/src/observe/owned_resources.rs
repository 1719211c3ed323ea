//! Tracks who owns each live resource, and whether it has changed since it was applied.

use std::collections::BTreeMap;

use dmq_crd::names::{FIELD_MANAGER, label};
use k8s_openapi::api::core::v1::{ConfigMap, Service, ServiceAccount};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::ResourceExt;
use kube::core::ApiResource;

use crate::observed::Conflict;

/// Metadata of the live owned resources, by kind and name.
#[derive(Clone, Debug, Default)]
pub struct OwnedResources(BTreeMap<(String, String), ObjectMeta>);

/// A value that changes whenever a resource is modified, except for status updates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fingerprint {
    uid: Option<String>,
    version: String,
    labels: Option<BTreeMap<String, String>>,
    annotations: Option<BTreeMap<String, String>>,
    owners: Vec<String>,
}

/// Returns the kinds that every reconcile lists. The StatefulSet and Secrets are read by name.
pub fn listed_kinds() -> [ApiResource; 5] {
    [
        ApiResource::erase::<ConfigMap>(&()),
        ApiResource::erase::<ServiceAccount>(&()),
        ApiResource::erase::<Service>(&()),
        ApiResource::erase::<PodDisruptionBudget>(&()),
        ApiResource::erase::<NetworkPolicy>(&()),
    ]
}

impl OwnedResources {
    pub fn insert(&mut self, kind: &str, meta: ObjectMeta) {
        let name = meta.name.clone().unwrap_or_default();
        self.0.insert((kind.to_owned(), name), meta);
    }

    pub fn get(&self, kind: &str, name: &str) -> Option<&ObjectMeta> {
        self.0.get(&(kind.to_owned(), name.to_owned()))
    }

    /// Returns the names of all resources of a kind.
    pub fn names<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a str> {
        let of_kind = self.0.keys().filter(move |(found, _)| found == kind);
        of_kind.map(|(_, name)| name.as_str())
    }

    /// Returns a resource's fingerprint, or `None` if it is missing or being deleted.
    pub fn fingerprint(&self, kind: &str, name: &str) -> Option<Fingerprint> {
        self.get(kind, name)
            .filter(|meta| meta.deletion_timestamp.is_none())
            .map(Fingerprint::of)
    }

    /// Returns the resources that do not belong to the custom resource with this name and UID.
    pub fn conflicts(&self, name: &str, uid: &str) -> Vec<Conflict> {
        self.0
            .iter()
            .filter_map(|((kind, object), meta)| {
                let owner = foreign_owner(meta, name, uid)?;
                Some(Conflict {
                    object: format!("{kind}/{object}"),
                    owner,
                    leaving: is_of_earlier_object(meta, name),
                })
            })
            .collect()
    }
}

impl Fingerprint {
    /// Uses the generation if the kind has one, because status updates do not change it. Other
    /// kinds use the `resourceVersion`.
    pub fn of(meta: &ObjectMeta) -> Self {
        let generation = meta.generation.filter(|generation| *generation > 0);
        let version = match generation {
            Some(generation) => format!("generation {generation}"),
            None => meta.resource_version.clone().unwrap_or_default(),
        };
        let owners = meta.owner_references.iter().flatten();
        Self {
            uid: meta.uid.clone(),
            version,
            labels: meta.labels.clone(),
            annotations: meta.annotations.clone(),
            owners: owners.map(|owner| owner.uid.clone()).collect(),
        }
    }
}

/// Describes the owner of a resource that is not ours. Retained resources have no owner reference,
/// so those are identified by their labels.
fn foreign_owner(meta: &ObjectMeta, name: &str, uid: &str) -> Option<String> {
    let controller = meta
        .owner_references
        .iter()
        .flatten()
        .find(|owner| owner.controller == Some(true));
    match controller {
        Some(owner) if owner.uid == uid => None,
        Some(owner) => Some(described(owner, name)),
        None if is_labelled(meta, name) => None,
        None => Some("an unknown owner (no owner reference or operator labels)".to_owned()),
    }
}

fn is_of_earlier_object(meta: &ObjectMeta, name: &str) -> bool {
    let mut owners = meta.owner_references.iter().flatten();
    owners.any(|owner| is_cluster_named(owner, name))
}

fn is_cluster_named(owner: &OwnerReference, name: &str) -> bool {
    owner.kind == "DmqMetadataCluster" && owner.name == name
}

fn described(owner: &OwnerReference, name: &str) -> String {
    if is_cluster_named(owner, name) {
        return format!("a previous {}/{name} that is being deleted", owner.kind);
    }
    format!("{}/{}", owner.kind, owner.name)
}

fn is_labelled(meta: &ObjectMeta, name: &str) -> bool {
    let labels = meta.labels.as_ref();
    let has = |key: &str, value: &str| {
        labels
            .and_then(|labels| labels.get(key))
            .is_some_and(|found| found == value)
    };
    has(label::MANAGED_BY, FIELD_MANAGER)
        && (has(label::INSTANCE, name) || has(label::CLUSTER, name))
}

/// Returns the name of the owning custom resource, according to the labels.
pub fn instance(object: &impl ResourceExt) -> Option<String> {
    let labels = object.labels();
    let name = labels.get(label::CLUSTER);
    name.or_else(|| labels.get(label::INSTANCE)).cloned()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn meta(value: serde_json::Value) -> ObjectMeta {
        serde_json::from_value(value).unwrap()
    }

    fn conflicts(value: serde_json::Value) -> Vec<String> {
        let mut resources = OwnedResources::default();
        resources.insert("Service", meta(value));
        let found = resources.conflicts("meta", "our-uid");
        found.into_iter().map(|found| found.owner).collect()
    }

    fn owned_by(kind: &str, name: &str, uid: &str) -> serde_json::Value {
        json!({"name": "meta", "ownerReferences": [
            {"apiVersion": "v1", "kind": kind, "name": name, "uid": uid, "controller": true}
        ]})
    }

    #[test]
    fn owned_or_labelled_resource_is_not_a_conflict() {
        assert!(conflicts(owned_by("DmqMetadataCluster", "meta", "our-uid")).is_empty());
        // Older releases used the first of these labels.
        for label in ["app.kubernetes.io/instance", "dmq.io/cluster"] {
            let kept = json!({"name": "meta-identity-1", "labels": {
                "app.kubernetes.io/managed-by": "dmq-operator", label: "meta",
            }});
            assert!(conflicts(kept).is_empty(), "{label}");
        }
    }

    #[test]
    fn resource_with_another_owner_is_a_conflict() {
        assert_eq!(
            conflicts(owned_by("Deployment", "web", "x")),
            ["Deployment/web"]
        );
        let earlier = conflicts(owned_by("DmqMetadataCluster", "meta", "old-uid"));
        assert!(earlier[0].contains("is being deleted"), "{earlier:?}");
        assert_eq!(conflicts(json!({"name": "meta"})).len(), 1);
    }

    #[test]
    fn fingerprint_changes_on_edits_but_not_on_status_updates() {
        let with = |generation: i64, version: &str| {
            Fingerprint::of(&meta(
                json!({"name": "meta", "generation": generation, "resourceVersion": version}),
            ))
        };
        assert_eq!(with(2, "10"), with(2, "11"));
        assert_ne!(with(2, "10"), with(3, "11"));
        assert_ne!(with(0, "10"), with(0, "11"));
    }
}
