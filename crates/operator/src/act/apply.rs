//! Applies owned resources with server-side apply, and deletes those that the spec disables.

use std::collections::BTreeMap;

use dmq_crd::names::FIELD_MANAGER;
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::Api;
use kube::api::{DynamicObject, Patch, PatchParams};
use kube::core::ApiResource;
use serde_json::json;

use super::{Actor, delete_params, patch_params};
use crate::desired::{Child, KUBECTL_RESTARTED_AT, MarkedStatefulSet};
use crate::error::{Doing as _, Error};
use crate::observe::Fingerprint;

impl Actor<'_> {
    /// Applies all owned resources except the StatefulSet.
    pub(super) async fn apply_children(&self) -> Result<bool, Error> {
        let mut changed = false;
        for child in self.desired.children() {
            changed |= self.apply(&child).await?;
        }
        for (kind, name) in self.desired.absent() {
            changed |= self.remove(&kind, &name).await?;
        }
        Ok(changed | self.keep_earlier_configs().await?)
    }

    pub(super) async fn apply_stateful_set(
        &self,
        replicas: i32,
        claim_sizes: &BTreeMap<String, String>,
    ) -> Result<bool, Error> {
        let before = self.seen.observed.stateful_set.as_ref();
        let before = before.map_or(0, |set| set.replicas);
        if replicas > before {
            self.create_claims(replicas, claim_sizes).await?;
        } else if replicas < before {
            self.members_are_unchanged().await?;
        }
        let set = MarkedStatefulSet::new(&self.desired, replicas, claim_sizes);
        // A replica count computed from a stale StatefulSet could stop voters.
        let live = self.seen.children.get("StatefulSet", &set.child.name);
        let version = live.and_then(|live| live.resource_version.as_deref());
        let changed = self.apply_to(&set.child, version).await?;
        Ok(changed | self.restore_restart_annotation(&set.child.name).await?)
    }

    /// Restores the `kubectl rollout restart` annotation on a recreated StatefulSet. The pods still
    /// carry it, so without it they would all restart. It is patched separately, because including
    /// it in the apply would revert the user's next restart.
    async fn restore_restart_annotation(&self, name: &str) -> Result<bool, Error> {
        let Some(at) = &self.seen.lost_restart_annotation else {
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
    pub(super) async fn apply(&self, child: &Child) -> Result<bool, Error> {
        self.apply_to(child, None).await
    }

    /// Like `apply`, but fails with a conflict if the live `resourceVersion` differs from
    /// `version`.
    async fn apply_to(&self, child: &Child, version: Option<&str>) -> Result<bool, Error> {
        let (kind, name) = (&child.resource.kind, &child.name);
        let before = self.seen.children.fingerprint(kind, name);
        let memory = &self.context.applied;
        if memory.is_current(self.key, kind, name, &child.body, before.as_ref()) {
            return Ok(false);
        }
        let params = PatchParams::apply(FIELD_MANAGER).force();
        let mut body = child.body.clone();
        if let Some(version) = version {
            body["metadata"]["resourceVersion"] = version.into();
        }
        let patch = Patch::Apply(&body);
        let after = self
            .dynamic(&child.resource)
            .patch(name, &params, &patch)
            .await;
        let after = after.doing(format!("applying {kind} {name}"))?;
        let after = Fingerprint::of(&after.metadata);
        let changed = before.as_ref() != Some(&after);
        memory.note(self.key, kind, name, &child.body, after);
        Ok(changed)
    }

    /// Deletes an owned resource that the spec disables. No ownership check is needed: a resource
    /// with another owner is reported as a conflict, and the next plan omits this action.
    pub(super) async fn remove(&self, kind: &ApiResource, name: &str) -> Result<bool, Error> {
        let Some(live) = self.seen.children.get(&kind.kind, name) else {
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
