//! Resources that may outlive the custom resource: the PVCs, the ConfigMaps that identify their
//! quorum, and the Secrets.
//!
//! With the `Delete` retention policy, the custom resource owns them and Kubernetes
//! garbage-collects them along with it. With `Retain` or `spec.deletionProtection`, they have no
//! owner. They are labelled differently from the pods; see [`label::CLUSTER`].

use std::collections::BTreeMap;

use dmq_crd::Retention;
use dmq_crd::names::{self, annotation, label};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use serde_json::{Value, json};

use super::meta::Desired;
use super::volumes;

impl Desired<'_> {
    /// Builds the metadata for a new retained resource.
    pub(super) fn kept_meta(&self, name: String) -> ObjectMeta {
        let cluster_id = self.known_cluster_id();
        let cluster_id = cluster_id.map(|id| (annotation::CLUSTER_ID.to_owned(), id.to_owned()));
        ObjectMeta {
            name: Some(name),
            namespace: Some(self.namespace().to_owned()),
            labels: Some(self.kept_labels()),
            annotations: cluster_id.map(|id| BTreeMap::from([id])),
            owner_references: self.wanted_owner().map(|owner| vec![owner]),
            ..ObjectMeta::default()
        }
    }

    /// Returns a merge patch for an existing retained resource, or `None` if it is up to date.
    /// Owner references set by others are preserved.
    pub fn kept_patch(&self, live: &ObjectMeta) -> Option<Value> {
        self.patch_with(live, json!({}))
    }

    /// Like [`Self::kept_patch`], for a PVC. Also records its first UID.
    pub fn claim_patch(&self, live: &ObjectMeta) -> Option<Value> {
        self.patch_with(live, json!({ annotation::FIRST_UID: first_uid(live) }))
    }

    fn patch_with(&self, live: &ObjectMeta, mut annotations: Value) -> Option<Value> {
        let mut labels = json!(self.kept_labels());
        labels[label::INSTANCE] = Value::Null;
        // Until the cluster ID is known, leave the PVC's existing annotation alone.
        if let Some(id) = self.known_cluster_id() {
            annotations[annotation::CLUSTER_ID] = json!(id);
        }
        let owners = self.owners(live);
        if owners.is_none()
            && has(live.labels.as_ref(), &labels)
            && has(live.annotations.as_ref(), &annotations)
        {
            return None;
        }
        let mut metadata = json!({
            "resourceVersion": live.resource_version,
            "labels": labels,
            "annotations": annotations,
        });
        if let Some(owners) = owners {
            metadata["ownerReferences"] = json!(owners);
        }
        Some(json!({ "metadata": metadata }))
    }

    /// Like [`Self::kept_patch`], but returns the resulting metadata, for use in an update.
    pub fn kept_update(&self, live: &ObjectMeta) -> ObjectMeta {
        let mut meta = live.clone();
        let labels = meta.labels.get_or_insert_default();
        labels.remove(label::INSTANCE);
        labels.extend(self.kept_labels());
        if let Some(id) = self.known_cluster_id() {
            let annotations = meta.annotations.get_or_insert_default();
            annotations.insert(annotation::CLUSTER_ID.to_owned(), id.to_owned());
        }
        if let Some(owners) = self.owners(live) {
            meta.owner_references = Some(owners);
        }
        meta
    }

    /// Builds the PVCs for `replicas` pods, with `sizes` overriding the sizes in the spec. The
    /// operator creates them itself, because Kubernetes would give them the StatefulSet's selector
    /// labels, which retained PVCs must not have.
    pub fn claims(
        &self,
        replicas: i32,
        sizes: &BTreeMap<String, String>,
    ) -> Vec<PersistentVolumeClaim> {
        let templates = volumes::claim_templates(self, sizes);
        let claim = |ordinal: i32, template: &PersistentVolumeClaim| {
            let template_name = template.metadata.name.as_deref().unwrap_or_default();
            PersistentVolumeClaim {
                metadata: self.kept_meta(names::claim(template_name, self.name(), ordinal)),
                ..template.clone()
            }
        };
        let of_pod = |ordinal| {
            templates
                .iter()
                .map(move |template| claim(ordinal, template))
        };
        (0..replicas).flat_map(of_pod).collect()
    }

    /// Returns labels that do not match the members' selector.
    pub(super) fn kept_labels(&self) -> BTreeMap<String, String> {
        let mut labels = self.labels();
        labels.remove(label::INSTANCE);
        labels.insert(label::CLUSTER.to_owned(), self.name().to_owned());
        labels
    }

    /// Returns the owner that the retention policy calls for. A protected resource owns nothing,
    /// because it can still be deleted, for example along with its CRD.
    fn wanted_owner(&self) -> Option<OwnerReference> {
        let spec = &self.cluster.spec;
        match spec.storage.retention_policy.when_deleted {
            _ if spec.deletion_protection => None,
            Retention::Retain => None,
            Retention::Delete => self.owner(),
        }
    }

    /// Returns the desired owner references, or `None` if they are already correct. Kubernetes
    /// allows only one controller reference. If an earlier release's StatefulSet holds it, the
    /// custom resource is added as a non-controller owner.
    fn owners(&self, live: &ObjectMeta) -> Option<Vec<OwnerReference>> {
        let all = live.owner_references.clone().unwrap_or_default();
        let (own, mut owners): (Vec<_>, Vec<_>) = all
            .into_iter()
            .partition(|owner| owner.uid == self.cluster.object_uid());
        let wanted = self.wanted_owner();
        if own.is_empty() == wanted.is_none() {
            return None;
        }
        let has_controller = owners.iter().any(|owner| owner.controller == Some(true));
        owners.extend(wanted.map(|wanted| OwnerReference {
            controller: wanted.controller.filter(|_| !has_controller),
            ..wanted
        }));
        Some(owners)
    }
}

/// Returns the UID that a PVC had before it was restored, or else its current one.
pub fn first_uid(live: &ObjectMeta) -> Option<&str> {
    let annotations = live.annotations.as_ref();
    let recorded = annotations.and_then(|all| all.get(annotation::FIRST_UID));
    recorded.or(live.uid.as_ref()).map(String::as_str)
}

/// Whether merging `wanted` into `live` would be a no-op. A null value means the key must be
/// absent.
fn has(live: Option<&BTreeMap<String, String>>, wanted: &Value) -> bool {
    let mut wanted = wanted.as_object().into_iter().flatten();
    wanted.all(|(key, value)| {
        let live = live.and_then(|live| live.get(key));
        live.map(String::as_str) == value.as_str()
    })
}
