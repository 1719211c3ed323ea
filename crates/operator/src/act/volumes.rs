//! Growth of volumes: another size of a claim, and the deletion of a StatefulSet whose claim templates are too small.

use dmq_crd::names;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::Api;
use kube::api::{DeleteParams, Patch, PropagationPolicy};
use serde_json::json;

use super::{Actor, deleting, patching};
use crate::error::{Doing as _, Error};

impl Actor<'_> {
    /// Kubernetes refuses the patch if the claim of this name has another uid by now.
    pub(super) async fn grow_claim(
        &self,
        claim: &str,
        uid: &str,
        size: &str,
    ) -> Result<bool, Error> {
        let patch = json!({
            "metadata": {"uid": uid},
            "spec": {"resources": {"requests": {"storage": size}}},
        });
        let how = patching();
        let claims: Api<PersistentVolumeClaim> =
            Api::namespaced(self.context.client.clone(), &self.key.namespace);
        let grown = claims.patch(claim, &how, &Patch::Merge(&patch)).await;
        grown.doing(format!("asking for {size} for claim {claim}"))?;
        Ok(true)
    }

    /// The pods stay as they are, and the next StatefulSet of this name gets them. Should the object be deleted before, they go with it.
    pub(super) async fn delete_stateful_set(&self, uid: &str) -> Result<bool, Error> {
        for pod in self.seen.observed.pods.values() {
            self.own_pod(&pod.name).await?;
        }
        let how = DeleteParams {
            propagation_policy: Some(PropagationPolicy::Orphan),
            ..deleting(Some(uid))
        };
        let name = names::stateful_set(&self.key.name);
        let sets: Api<StatefulSet> =
            Api::namespaced(self.context.client.clone(), &self.key.namespace);
        match sets.delete(&name, &how).await {
            Err(kube::Error::Api(status)) if status.is_not_found() || status.is_conflict() => {
                Err(Error::Changed(format!(
                    "StatefulSet {name} has changed since it was to be made again"
                )))
            }
            result => result
                .map(|_| true)
                .doing(format!("deleting StatefulSet {name} without its pods")),
        }
    }
}
