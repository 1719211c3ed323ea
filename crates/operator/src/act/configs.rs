//! Maintains the ConfigMaps of old config versions. A pod keeps its config until it is replaced.

use std::collections::BTreeSet;

use dmq_crd::names::{self, annotation};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use kube::api::Patch;
use kube::core::ApiResource;

use super::{Actor, patch_params};
use crate::error::{Error, ErrorContext as _};

/// The update that an old ConfigMap needs.
#[derive(Clone, Copy, Debug)]
enum Need {
    /// Update the node addresses. All other settings are only read at startup.
    Addresses,
    /// Recreate it with the current config, because a pod mounts it.
    Content,
    /// Delete it, because no pod mounts it.
    Deletion,
}

impl Actor<'_> {
    /// Updates the node addresses in old configs, and deletes those that no pod uses.
    pub(super) async fn keep_earlier_configs(&self) -> Result<bool, Error> {
        let mut changed = false;
        for (name, need) in self.earlier_configs() {
            changed |= match need {
                Need::Addresses => self.renew_addresses(name).await?,
                Need::Content => self.apply(&self.desired.config_named(name)).await?,
                Need::Deletion => self.delete_config(name).await,
            };
        }
        Ok(changed)
    }

    /// Returns the old ConfigMaps that exist or are still mounted, and the update that each one
    /// needs.
    fn earlier_configs(&self) -> Vec<(&str, Need)> {
        let (observation, current) = (self.observation, self.desired.config_name());
        let existing: BTreeSet<&str> = observation.resources.names("ConfigMap").collect();
        let mounted: BTreeSet<&str> = observation.mounted.iter().map(String::as_str).collect();
        // Until the target revision is known, Kubernetes may still create a pod from an older
        // template.
        let set = observation.state.stateful_set.as_ref();
        let is_template_known = set.is_some_and(|set| set.target_revision().is_some());
        let need = |name: &str| match mounted.contains(name) {
            true if !existing.contains(name) => Some(Need::Content),
            true if self.has_addresses(name) => None,
            true => Some(Need::Addresses),
            false => is_template_known.then_some(Need::Deletion),
        };
        let all = existing.union(&mounted).copied();
        let earlier = all.filter(|name| *name != current && names::is_config(&self.key.name, name));
        earlier
            .filter_map(|name| Some((name, need(name)?)))
            .collect()
    }

    /// Whether the ConfigMap already has the current addresses.
    fn has_addresses(&self, name: &str) -> bool {
        let live = self.observation.resources.get("ConfigMap", name);
        let known = live.and_then(|live| live.annotations.as_ref()?.get(annotation::ADDRESSES));
        known == Some(&self.desired.addresses())
    }

    async fn renew_addresses(&self, name: &str) -> Result<bool, Error> {
        let api: Api<ConfigMap> = Api::namespaced(self.context.client.clone(), &self.key.namespace);
        let doing = || format!("updating addresses in ConfigMap {name}");
        let earlier = api.get(name).await.doing(doing())?;
        let Some(patch) = self.desired.with_addresses(&earlier) else {
            return Ok(false);
        };
        let patched = api
            .patch(name, &patch_params(), &Patch::Merge(&patch))
            .await;
        patched.map(|_| true).doing(doing())
    }

    /// Deletes an unused ConfigMap. A failure is only logged, and the next reconcile retries.
    async fn delete_config(&self, name: &str) -> bool {
        let kind = ApiResource::erase::<ConfigMap>(&());
        self.remove(&kind, name).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "failed to delete unused ConfigMap");
            false
        })
    }
}
