//! Deletes the PVCs of nodes that are not quorum members.

use dmq_crd::names;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::Api;

use super::{Actor, delete_params};
use crate::error::{Error, ErrorContext as _};

impl Actor<'_> {
    /// Deletes the PVCs in order, provided that neither the membership nor the replica count has
    /// changed since planning. This guarantees that none of them belongs to a member. Kubernetes
    /// keeps each PVC until its pod is deleted.
    pub(super) async fn delete_claims(&self, claims: &[String]) -> Result<bool, Error> {
        self.set_is_unchanged().await?;
        self.members_are_unchanged().await?;
        let (client, namespace) = (self.context.client.clone(), &self.key.namespace);
        let api: Api<PersistentVolumeClaim> = Api::namespaced(client, namespace);
        for name in claims {
            let mut live = self.observation.claims.iter();
            let Some(claim) = live.find(|live| live.name.as_ref() == Some(name)) else {
                continue;
            };
            match api.delete(name, &delete_params(claim.uid.as_deref())).await {
                Err(kube::Error::Api(status)) if status.is_not_found() => {}
                result => result.map(drop).doing(format!("deleting PVC {name}"))?,
            }
        }
        Ok(true)
    }

    async fn set_is_unchanged(&self) -> Result<(), Error> {
        let (client, namespace) = (self.context.client.clone(), &self.key.namespace);
        let api: Api<StatefulSet> = Api::namespaced(client, namespace);
        let name = names::stateful_set(&self.key.name);
        let live = api.get_metadata_opt(&name).await;
        let live = live.doing(format!("reading StatefulSet {name}"))?;
        let planned = self.observation.state.stateful_set.as_ref();
        let planned = planned.map(|set| (set.uid.as_str(), set.generation));
        let now = live.as_ref().map(|live| &live.metadata);
        let now = now.and_then(|now| Some((now.uid.as_deref()?, now.generation?)));
        if planned.is_some() && planned == now {
            return Ok(());
        }
        Err(Error::Changed(format!(
            "StatefulSet {name} changed after the PVC deletion was planned"
        )))
    }
}
