//! Volume expansion: resizes PVCs, and deletes a StatefulSet whose volume claim templates are too
//! small.

use std::cmp::Ordering;

use dmq_crd::{names, quantity};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::Api;
use kube::api::{DeleteParams, Patch, PropagationPolicy};
use serde_json::json;

use super::{Actor, delete_params, patch_params};
use crate::error::{Error, ErrorContext as _};

impl Actor<'_> {
    /// Requests a new size for a PVC. Fails if the PVC has been recreated with another UID.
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
        let params = patch_params();
        let claims: Api<PersistentVolumeClaim> =
            Api::namespaced(self.context.client.clone(), &self.key.namespace);
        let grown = claims.patch(claim, &params, &Patch::Merge(&patch)).await;
        let is_lowered = self.observation.state.claims.values().any(|known| {
            known.name == claim && quantity::compare(size, &known.size) == Some(Ordering::Less)
        });
        grown.doing(if is_lowered {
            format!("lowering the request of PVC {claim} to {size} (requires Kubernetes 1.32)")
        } else {
            format!("expanding PVC {claim} to {size}")
        })?;
        Ok(true)
    }

    /// Deletes the StatefulSet and orphans its pods, which its replacement adopts. If the custom
    /// resource is deleted in between, the pods are deleted with it.
    pub(super) async fn delete_stateful_set(&self, uid: &str) -> Result<bool, Error> {
        for pod in self.observation.state.pods.values() {
            self.own_pod(&pod.name).await?;
        }
        let params = DeleteParams {
            propagation_policy: Some(PropagationPolicy::Orphan),
            ..delete_params(Some(uid))
        };
        let name = names::stateful_set(&self.key.name);
        let sets: Api<StatefulSet> =
            Api::namespaced(self.context.client.clone(), &self.key.namespace);
        match sets.delete(&name, &params).await {
            Err(kube::Error::Api(status)) if status.is_not_found() || status.is_conflict() => {
                Err(Error::Changed(format!(
                    "StatefulSet {name} changed after its replacement was planned"
                )))
            }
            result => result
                .map(|_| true)
                .doing(format!("deleting StatefulSet {name} (orphaning its pods)")),
        }
    }
}
