//! Finds the resources that may outlive the custom resource and do not match its retention policy.

use dmq_crd::names;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim};
use kube::core::ApiResource;
use serde_json::Value;

use super::Observation;
use crate::desired::Desired;

impl Observation {
    /// Whether any ConfigMap, PVC or Secret needs an update.
    pub(crate) fn needs_retention(&self, desired: &Desired<'_>) -> bool {
        !self.retention_patches(desired).is_empty() || !self.secrets_to_retain(desired).is_empty()
    }

    /// Returns the kind, name and merge patch of each ConfigMap and PVC that needs an update.
    pub(crate) fn retention_patches(
        &self,
        desired: &Desired<'_>,
    ) -> Vec<(ApiResource, &str, Value)> {
        let name = self.state.cluster.instance();
        let numbers = 1..=self.state.incarnation_number();
        let config_maps = numbers.flat_map(|number| {
            [
                names::identity_of(name, number),
                names::voters_of(name, number),
            ]
        });
        let config_maps = config_maps.filter_map(|name| {
            let live = self.resources.get("ConfigMap", &name)?;
            let patch = desired.kept_patch(live)?;
            let kind = ApiResource::erase::<ConfigMap>(&());
            Some((kind, live.name.as_deref()?, patch))
        });
        let claims = self.claims.iter().filter_map(|live| {
            let patch = desired.claim_patch(live)?;
            let kind = ApiResource::erase::<PersistentVolumeClaim>(&());
            Some((kind, live.name.as_deref()?, patch))
        });
        claims.chain(config_maps).collect()
    }

    /// Returns the names of the operator's Secrets that need an update.
    pub(crate) fn secrets_to_retain(&self, desired: &Desired<'_>) -> Vec<&str> {
        let is_outdated = |name: &&str| {
            let live = self.resources.get("Secret", name);
            live.is_some_and(|live| desired.kept_patch(live).is_some())
        };
        self.resources.names("Secret").filter(is_outdated).collect()
    }
}
