//! Applies the retention policy to the resources that may outlive the custom resource.

use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::Patch;

use super::{Actor, patch_params, post_params};
use crate::error::{Error, ErrorContext as _};

impl Actor<'_> {
    /// Updates the owners and metadata, those of the PVCs first. An apply would recreate a deleted
    /// resource, so none is used.
    pub(super) async fn apply_retention(&self) -> Result<bool, Error> {
        let mut changed = false;
        for (kind, name, patch) in self.observation.retention_patches(&self.desired) {
            let (api, params, patch) = (self.dynamic(&kind), patch_params(), Patch::Merge(&patch));
            let patched = api.patch_metadata(name, &params, &patch).await;
            patched.doing(format!("updating metadata of {} {name}", kind.kind))?;
            changed = true;
        }
        for name in self.observation.secrets_to_retain(&self.desired) {
            changed |= self.retain_secret(name).await?;
        }
        Ok(changed)
    }

    /// Reads the Secret again, because the operator may update but not patch it, and an earlier
    /// action may have written it.
    async fn retain_secret(&self, name: &str) -> Result<bool, Error> {
        let api: Api<Secret> = Api::namespaced(self.context.client.clone(), &self.key.namespace);
        let live = api.get_opt(name).await;
        let live = live.doing(format!("reading Secret {name}"))?;
        let observed = self.observation.resources.get("Secret", name);
        let uid = observed.and_then(|observed| observed.uid.as_ref());
        let Some(mut secret) = live.filter(|live| live.metadata.uid.as_ref() == uid) else {
            return Ok(false);
        };
        secret.metadata = self.desired.kept_update(&secret.metadata);
        let written = api.replace(name, &post_params(), &secret).await;
        written
            .map(|_| true)
            .doing(format!("updating metadata of Secret {name}"))
    }
}
