//! Server-side apply of children, and deletion of those that the spec has switched off.

use std::collections::BTreeMap;

use dmq_crd::names::{self, FIELD_MANAGER};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim};
use kube::Api;
use kube::api::{DynamicObject, Patch, PatchParams};
use kube::core::ApiResource;
use serde_json::json;

use super::{Actor, deleting, patching};
use crate::desired::{Child, KUBECTL_RESTARTED_AT, MarkedStatefulSet};
use crate::error::{Doing as _, Error};
use crate::observe::Fingerprint;

impl Actor<'_> {
    /// Applies all children except the StatefulSet.
    pub(super) async fn apply_children(&self) -> Result<bool, Error> {
        let mut changed = false;
        for child in self.desired.children() {
            changed |= self.apply(&child).await?;
        }
        for (kind, name) in self.desired.absent() {
            changed |= self.remove(&kind, &name).await?;
        }
        changed |= self.keep_earlier_configs().await?;
        Ok(changed | self.patch_kept().await?)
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
        // A number of pods that was decided on an older StatefulSet could stop voters.
        let live = self.seen.children.get("StatefulSet", &set.child.name);
        let version = live.and_then(|live| live.resource_version.as_deref());
        let changed = self.apply_to(&set.child, version).await?;
        Ok(changed | self.repeat_restart(&set.child.name).await?)
    }

    /// A StatefulSet that was made again lacks the annotation of the last `kubectl rollout restart`, which its pods have. They would all
    /// restart. The annotation has a request of its own: an apply that has it would undo the next restart.
    async fn repeat_restart(&self, name: &str) -> Result<bool, Error> {
        let Some(at) = &self.seen.forgotten_restart else {
            return Ok(false);
        };
        let annotations = json!({KUBECTL_RESTARTED_AT: at});
        let template = json!({"metadata": {"annotations": annotations}});
        let patch = Patch::Merge(json!({"spec": {"template": template}}));
        let sets = self.dynamic(&ApiResource::erase::<StatefulSet>(&()));
        let patched = sets.patch(name, &patching(), &patch).await;
        patched
            .map(|_| true)
            .doing(format!("repeating the last restart of StatefulSet {name}"))
    }

    /// Applies a child, unless it is as it should be. Returns whether it changed.
    pub(super) async fn apply(&self, child: &Child) -> Result<bool, Error> {
        self.apply_to(child, None).await
    }

    /// The same. Kubernetes refuses it if the child has another resourceVersion by now.
    async fn apply_to(&self, child: &Child, version: Option<&str>) -> Result<bool, Error> {
        let (kind, name) = (&child.resource.kind, &child.name);
        let before = self.seen.children.fingerprint(kind, name);
        let memory = &self.context.applied;
        if memory.is_current(self.key, kind, name, &child.body, before.as_ref()) {
            return Ok(false);
        }
        let how = PatchParams::apply(FIELD_MANAGER).force();
        let mut body = child.body.clone();
        if let Some(version) = version {
            body["metadata"]["resourceVersion"] = version.into();
        }
        let patch = Patch::Apply(&body);
        let after = self
            .dynamic(&child.resource)
            .patch(name, &how, &patch)
            .await;
        let after = after.doing(format!("applying {kind} {name}"))?;
        let after = Fingerprint::of(&after.metadata);
        let changed = before.as_ref() != Some(&after);
        memory.note(self.key, kind, name, &child.body, after);
        Ok(changed)
    }

    /// Deletes a child that the spec has switched off. It belongs to the object: a child of another owner is a conflict, and then
    /// no plan has this action.
    pub(super) async fn remove(&self, kind: &ApiResource, name: &str) -> Result<bool, Error> {
        let Some(live) = self.seen.children.get(&kind.kind, name) else {
            return Ok(false);
        };
        if live.deletion_timestamp.is_some() {
            return Ok(false);
        }
        let how = deleting(live.uid.as_deref());
        match self.dynamic(kind).delete(name, &how).await {
            Err(kube::Error::Api(status)) if status.is_not_found() => Ok(false),
            result => result
                .map(|_| true)
                .doing(format!("deleting {} {name}", kind.kind)),
        }
    }

    /// Gives the children that may outlive the object the owner and labels for the present retention policy. It merges instead of
    /// applying, because an apply would create a lost child again.
    async fn patch_kept(&self) -> Result<bool, Error> {
        let object = &self.key.name;
        let numbers = 1..=self.seen.observed.incarnation_number();
        let create_once = numbers.flat_map(|number| {
            [
                names::identity_of(object, number),
                names::voters_of(object, number),
            ]
        });
        let create_once = create_once.filter_map(|name| self.seen.children.get("ConfigMap", &name));
        let config_map = ApiResource::erase::<ConfigMap>(&());
        let claim = ApiResource::erase::<PersistentVolumeClaim>(&());
        let create_once = create_once.map(|live| (&config_map, live));
        let claims = self.seen.claims.iter().map(|live| (&claim, live));
        let mut changed = false;
        for (kind, live) in create_once.chain(claims) {
            let Some(patch) = self.desired.kept_patch(live) else {
                continue;
            };
            let name = live.name.as_deref().unwrap_or_default();
            let how = patching();
            let patch = Patch::Merge(&patch);
            let patched = self.dynamic(kind).patch_metadata(name, &how, &patch).await;
            patched.doing(format!("changing labels and owner of {} {name}", kind.kind))?;
            changed = true;
        }
        Ok(changed)
    }

    pub(super) fn dynamic(&self, kind: &ApiResource) -> Api<DynamicObject> {
        Api::namespaced_with(self.context.client.clone(), &self.key.namespace, kind)
    }
}
