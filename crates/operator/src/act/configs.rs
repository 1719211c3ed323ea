//! The configuration files of earlier configurations. A pod keeps its file until it is replaced.

use std::collections::BTreeSet;

use dmq_crd::names::{self, annotation};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use kube::api::Patch;
use kube::core::ApiResource;

use super::{Actor, patching};
use crate::error::{Doing as _, Error};
use crate::plan;

/// What an earlier file needs.
#[derive(Clone, Copy, Debug)]
enum Need {
    /// The present addresses. A node reads everything else only at its start.
    Addresses,
    /// All of the present file.
    Content,
    /// No pod has it.
    Deletion,
}

impl Actor<'_> {
    /// Gives nodes with an earlier file the present addresses, and deletes files that no pod needs.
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

    /// The earlier files that exist or should, with what they need.
    fn earlier_configs(&self) -> Vec<(&str, Need)> {
        let (seen, present) = (self.seen, self.desired.config_name());
        let existing: BTreeSet<&str> = seen.children.names("ConfigMap").collect();
        let mounted: BTreeSet<&str> = seen.mounted.iter().map(String::as_str).collect();
        let is_cure = plan::may_cure_lost_quorum(&seen.observed);
        // Before this, Kubernetes may still make a pod of an older template than the one that was observed.
        let set = seen.observed.stateful_set.as_ref();
        let is_template_known = set.is_some_and(|set| set.target_revision().is_some());
        let need = |name: &str| match mounted.contains(name) {
            true if is_cure || !existing.contains(name) => Some(Need::Content),
            true if self.has_addresses(name) => None,
            true => Some(Need::Addresses),
            false => is_template_known.then_some(Need::Deletion),
        };
        let all = existing.union(&mounted).copied();
        let earlier = all.filter(|name| *name != present && names::is_config(&self.key.name, name));
        earlier
            .filter_map(|name| Some((name, need(name)?)))
            .collect()
    }

    /// The file has the present addresses.
    fn has_addresses(&self, name: &str) -> bool {
        let live = self.seen.children.get("ConfigMap", name);
        let known = live.and_then(|live| live.annotations.as_ref()?.get(annotation::ADDRESSES));
        known == Some(&self.desired.addresses())
    }

    async fn renew_addresses(&self, name: &str) -> Result<bool, Error> {
        let api: Api<ConfigMap> = Api::namespaced(self.context.client.clone(), &self.key.namespace);
        let doing = || format!("writing the addresses into ConfigMap {name}");
        let earlier = api.get(name).await.doing(doing())?;
        let Some(patch) = self.desired.with_addresses(&earlier) else {
            return Ok(false);
        };
        let patched = api.patch(name, &patching(), &Patch::Merge(&patch)).await;
        patched.map(|_| true).doing(doing())
    }

    /// The next pass tries again. Nothing else waits for it.
    async fn delete_config(&self, name: &str) -> bool {
        let kind = ApiResource::erase::<ConfigMap>(&());
        self.remove(&kind, name).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "a ConfigMap that no pod needs stays");
            false
        })
    }
}
