//! Applies owned resources with server-side apply, and deletes those that the spec disables.

use std::collections::BTreeMap;

use dmq_crd::names::FIELD_MANAGER;
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::Api;
use kube::api::{DynamicObject, Patch, PatchParams};
use kube::core::ApiResource;
use serde_json::json;

use super::{Actor, delete_params, patch_params};
use crate::desired::{KUBECTL_RESTARTED_AT, MarkedStatefulSet, OwnedResource};
use crate::error::{Error, ErrorContext as _};
use crate::observe::Fingerprint;
use crate::observed::CreateOnce;

impl Actor<'_> {
    /// Applies all owned resources except the StatefulSet.
    pub(super) async fn apply_owned_resources(&self) -> Result<bool, Error> {
        let mut changed = false;
        for manifest in self.desired.owned_resources() {
            changed |= self.apply(&manifest).await?;
        }
        for (kind, name) in self.desired.absent() {
            changed |= self.remove(&kind, &name).await?;
        }
        // The quorum may have been restored by an older operator, or before it served Kafka. Either
        // change shows here, so a quorum at rest costs no request.
        if changed && let CreateOnce::Set(identity) = &self.observation.state.identity {
            self.record_restore(identity).await?;
        }
        Ok(changed | self.keep_earlier_configs().await?)
    }

    pub(super) async fn apply_stateful_set(
        &self,
        replicas: i32,
        claim_sizes: &BTreeMap<String, String>,
    ) -> Result<bool, Error> {
        let before = self.observation.state.stateful_set.as_ref();
        let before = before.map_or(0, |set| set.replicas);
        if replicas > before {
            self.create_claims(replicas, claim_sizes).await?;
        } else if replicas < before {
            self.members_are_unchanged().await?;
        }
        let set = MarkedStatefulSet::new(&self.desired, replicas, claim_sizes);
        // A replica count computed from a stale StatefulSet could stop voters.
        let live = self
            .observation
            .resources
            .get("StatefulSet", &set.manifest.name);
        let version = live.and_then(|live| live.resource_version.as_deref());
        let changed = self.apply_to(&set.manifest, version).await?;
        Ok(changed | self.restore_restart_annotation(&set.manifest.name).await?)
    }

    /// Restores the `kubectl rollout restart` annotation on a recreated StatefulSet. The pods still
    /// carry it, so without it they would all restart. It is patched separately, because including
    /// it in the apply would revert the user's next restart.
    async fn restore_restart_annotation(&self, name: &str) -> Result<bool, Error> {
        let Some(at) = &self.observation.lost_restart_annotation else {
            return Ok(false);
        };
        let annotations = json!({KUBECTL_RESTARTED_AT: at});
        let template = json!({"metadata": {"annotations": annotations}});
        let patch = Patch::Merge(json!({"spec": {"template": template}}));
        let sets = self.dynamic(&ApiResource::erase::<StatefulSet>(&()));
        let patched = sets.patch(name, &patch_params(), &patch).await;
        patched.map(|_| true).doing(format!(
            "restoring the restart annotation of StatefulSet {name}"
        ))
    }

    /// Applies an owned resource unless it is up to date. Returns whether it changed.
    pub(super) async fn apply(&self, manifest: &OwnedResource) -> Result<bool, Error> {
        self.apply_to(manifest, None).await
    }

    /// Like `apply`, but fails with a conflict if the live `resourceVersion` differs from
    /// `version`.
    async fn apply_to(
        &self,
        manifest: &OwnedResource,
        version: Option<&str>,
    ) -> Result<bool, Error> {
        let (kind, name) = (&manifest.resource.kind, &manifest.name);
        let before = self.observation.resources.fingerprint(kind, name);
        let (quorums, body) = (&self.context.quorums, &manifest.body);
        if quorums.with(self.key, |quorum| {
            quorum.applied.is_current(kind, name, body, before.as_ref())
        }) {
            return Ok(false);
        }
        let params = PatchParams::apply(FIELD_MANAGER).force();
        let mut conditional = body.clone();
        if let Some(version) = version {
            conditional["metadata"]["resourceVersion"] = version.into();
        }
        let patch = Patch::Apply(&conditional);
        let after = self
            .dynamic(&manifest.resource)
            .patch(name, &params, &patch)
            .await;
        let after = after.doing(format!("applying {kind} {name}"))?;
        let after = Fingerprint::of(&after.metadata);
        let changed = before.as_ref() != Some(&after);
        quorums.with(self.key, |quorum| {
            quorum.applied.record(kind, name, body, after);
        });
        Ok(changed)
    }

    /// Deletes an owned resource that the spec disables. No ownership check is needed: a resource
    /// with another owner is reported as a conflict, and the next plan omits this action.
    pub(super) async fn remove(&self, kind: &ApiResource, name: &str) -> Result<bool, Error> {
        let Some(live) = self.observation.resources.get(&kind.kind, name) else {
            return Ok(false);
        };
        if live.deletion_timestamp.is_some() {
            return Ok(false);
        }
        let params = delete_params(live.uid.as_deref());
        match self.dynamic(kind).delete(name, &params).await {
            Err(kube::Error::Api(status)) if status.is_not_found() => Ok(false),
            result => result
                .map(|_| true)
                .doing(format!("deleting {} {name}", kind.kind)),
        }
    }

    pub(super) fn dynamic(&self, kind: &ApiResource) -> Api<DynamicObject> {
        Api::namespaced_with(self.context.client.clone(), &self.key.namespace, kind)
    }
}
