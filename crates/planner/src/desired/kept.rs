//! Children that may outlive the object: the claims, and the ConfigMaps that say which quorum the claims belong to.
//!
//! The retention policy of the object decides. With `Delete` the object owns them, and Kubernetes deletes them with it. With `Retain`,
//! and with `spec.deletionProtection`, they have no owner. Their labels are others than those of the pods, see [`label::CLUSTER`].

use std::collections::BTreeMap;

use dmq_crd::Retention;
use dmq_crd::names::{self, annotation, label};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use serde_json::{Value, json};

use super::meta::Desired;
use super::volumes;

impl Desired<'_> {
    /// Metadata of a new one.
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

    /// The merge patch for an existing one; `None` if it is as it should be. Owners that others set stay.
    pub fn kept_patch(&self, live: &ObjectMeta) -> Option<Value> {
        let mut labels = json!(self.kept_labels());
        labels[label::INSTANCE] = Value::Null;
        // Before the identity is known, a claim keeps the name of the quorum that it holds.
        let annotations = match self.known_cluster_id() {
            Some(id) => json!({ annotation::CLUSTER_ID: id }),
            None => json!({}),
        };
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

    /// The claims of this number of pods, which do not exist yet. If Kubernetes created them from the templates, they would get
    /// the labels of the StatefulSet's selector, which claims that may outlive the object must not have. `sizes` replace the
    /// spec's.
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

    /// Labels that no selector of the members finds.
    pub(super) fn kept_labels(&self) -> BTreeMap<String, String> {
        let mut labels = self.labels();
        labels.remove(label::INSTANCE);
        labels.insert(label::CLUSTER.to_owned(), self.name().to_owned());
        labels
    }

    /// The owner that the retention policy asks for. A protected object may be deleted all the same, for example with its definition.
    fn wanted_owner(&self) -> Option<OwnerReference> {
        let spec = &self.cluster.spec;
        match spec.storage.retention_policy.when_deleted {
            _ if spec.deletion_protection => None,
            Retention::Retain => None,
            Retention::Delete => self.owner(),
        }
    }

    /// The owners that an existing one should have; `None` if it has them. Kubernetes allows only one controller. If that is the
    /// StatefulSet of an earlier release, the object becomes a second, plain owner.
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

/// Whether a merge with `wanted` would change nothing. Null means absent.
fn has(live: Option<&BTreeMap<String, String>>, wanted: &Value) -> bool {
    let mut wanted = wanted.as_object().into_iter().flatten();
    wanted.all(|(key, value)| {
        let live = live.and_then(|live| live.get(key));
        live.map(String::as_str) == value.as_str()
    })
}
