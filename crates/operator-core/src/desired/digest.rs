//! Annotates the StatefulSet with a digest of all owned resources, so that a reconcile can tell
//! whether everything has been applied.

use std::collections::BTreeMap;

use dmq_crd::DmqMetadataCluster;
use dmq_crd::names::annotation;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::{Value, json};

use super::manifest::{OwnedResource, digest};
use super::meta::Desired;
use crate::observed::Author;

/// StatefulSet annotation that holds the digest of all last-applied manifests.
pub const APPLIED: &str = "dmq.io/applied";
/// StatefulSet annotation that holds the digest of the last-applied pod template and the user
/// request it was built from.
const TEMPLATE: &str = "dmq.io/template";

/// The StatefulSet manifest with its digest annotations.
#[derive(Clone, Debug, PartialEq)]
pub struct MarkedStatefulSet {
    pub manifest: OwnedResource,
    /// The value of the [`APPLIED`] annotation.
    pub mark: String,
}

impl MarkedStatefulSet {
    /// Builds the annotated StatefulSet. `claim_sizes` holds the sizes of existing volume claim
    /// templates, which override the spec.
    pub fn new(
        desired: &Desired<'_>,
        replicas: i32,
        claim_sizes: &BTreeMap<String, String>,
    ) -> Self {
        let mut manifest = OwnedResource::of(&desired.stateful_set_keeping(replicas, claim_sizes));
        // The StatefulSet is applied last, so its annotation also covers the other resources.
        let others: Vec<Value> = desired
            .owned_resources()
            .into_iter()
            .map(|manifest| manifest.body)
            .collect();
        let mark = digest(&json!([others, manifest.body]));
        let template = digest(&manifest.body["spec"]["template"]);
        let template = format!("{template}/{}", request(desired.cluster));
        let annotations = &mut manifest.body["metadata"]["annotations"];
        annotations[APPLIED] = json!(mark);
        annotations[TEMPLATE] = json!(template);
        Self { manifest, mark }
    }

    /// Whether the live StatefulSet's annotation shows that this manifest was the last one applied.
    pub fn is_applied(&self, live: &ObjectMeta) -> bool {
        let annotations = live.annotations.as_ref();
        annotations.and_then(|all| all.get(APPLIED)) == Some(&self.mark)
    }

    /// Returns who caused the pod template to differ from the live one, or `None` if it is
    /// unchanged. Earlier releases did not record the user request, so a change to their
    /// `StatefulSet`s is attributed to the user. So is a change to one that an earlier custom
    /// resource orphaned, because generations start again at 1.
    pub fn template_change(&self, live: &ObjectMeta) -> Option<Author> {
        let (template, request) =
            parts(self.manifest.body["metadata"]["annotations"][TEMPLATE].as_str());
        let owner = &self.manifest.body["metadata"]["ownerReferences"][0]["uid"];
        let mut owners = live.owner_references.iter().flatten();
        let is_owned = owners.any(|live| owner.as_str() == Some(live.uid.as_str()));
        let annotations = live.annotations.as_ref();
        let live = annotations.and_then(|all| all.get(TEMPLATE));
        match parts(live.map(String::as_str)) {
            (live, _) if live == template => None,
            (_, live) if live == request && is_owned => Some(Author::Operator),
            _ => Some(Author::User),
        }
    }
}

/// Identifies the user's current request by spec generation and restart annotation.
fn request(cluster: &DmqMetadataCluster) -> String {
    let restarted_at = cluster.annotation(annotation::RESTARTED_AT);
    let generation = cluster.spec_generation();
    format!("{generation}/{}", restarted_at.unwrap_or_default())
}

/// Splits a [`TEMPLATE`] value into the template digest and the user request.
fn parts(value: Option<&str>) -> (&str, &str) {
    let value = value.unwrap_or_default();
    value.split_once('/').unwrap_or((value, ""))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::desired::tests::settings;
    use crate::settings::Settings;

    fn cluster() -> DmqMetadataCluster {
        serde_json::from_value(json!({
            "apiVersion": "dmq.io/v1alpha1", "kind": "DmqMetadataCluster",
            "metadata": {"name": "meta", "namespace": "n", "uid": "0195d1a2-0000-4000-8000-000000000001"},
            "spec": {},
        }))
        .unwrap()
    }

    #[test]
    fn last_applied_digest_changes_when_the_manifest_changes() {
        let (cluster, settings) = (cluster(), settings());
        let desired = Desired::new(&cluster, &settings, "c");
        let marked = |replicas: i32, sizes: &[(&str, &str)]| {
            let own = |(name, size): &(&str, &str)| ((*name).to_owned(), (*size).to_owned());
            MarkedStatefulSet::new(&desired, replicas, &sizes.iter().map(own).collect())
        };
        let three = marked(3, &[]);
        let live = serde_json::from_value(three.manifest.body["metadata"].clone()).unwrap();
        assert!(three.is_applied(&live));
        assert_eq!(three, marked(3, &[]));
        for other in [marked(5, &[]), marked(3, &[("log", "1Gi")])] {
            assert!(!other.is_applied(&live));
        }
        assert!(!three.is_applied(&ObjectMeta::default()));
    }

    #[test]
    fn template_change_is_attributed_to_user_or_operator() {
        let made = |cluster: &DmqMetadataCluster, settings: &Settings| {
            let desired = Desired::new(cluster, settings, "c");
            MarkedStatefulSet::new(&desired, 3, &BTreeMap::new())
        };
        let (user, operator) = (Some(Author::User), Some(Author::Operator));
        let (mut cluster, mut settings) = (cluster(), settings());
        cluster.metadata.generation = Some(4);
        let before = made(&cluster, &settings);
        let live: ObjectMeta =
            serde_json::from_value(before.manifest.body["metadata"].clone()).unwrap();
        assert_eq!(before.template_change(&live), None);
        settings.version = "0.2.0".to_owned();
        assert_eq!(made(&cluster, &settings).template_change(&live), operator);
        let orphaned = ObjectMeta {
            owner_references: None,
            ..live.clone()
        };
        assert_eq!(made(&cluster, &settings).template_change(&orphaned), user);
        let restarted = (annotation::RESTARTED_AT.to_owned(), "now".to_owned());
        cluster.metadata.annotations = Some([restarted].into());
        assert_eq!(made(&cluster, &settings).template_change(&live), user);
        cluster.metadata.annotations = None;
        cluster.metadata.generation = Some(5);
        assert_eq!(made(&cluster, &settings).template_change(&live), user);
        let earlier = ObjectMeta::default();
        assert_eq!(before.template_change(&earlier), user);
    }
}
