//! Deletes claims of nodes that are no members.

use dmq_crd::names;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::Api;

use super::{Actor, deleting};
use crate::error::{Doing as _, Error};

impl Actor<'_> {
    /// Deletes the claims in this order, provided that neither the members nor the number of pods have changed since the plan was
    /// made. So none of them belongs to a member. Kubernetes keeps a claim until its pod is gone.
    pub(super) async fn delete_claims(&self, claims: &[String]) -> Result<bool, Error> {
        self.set_is_unchanged().await?;
        self.members_are_unchanged().await?;
        let (client, namespace) = (self.context.client.clone(), &self.key.namespace);
        let api: Api<PersistentVolumeClaim> = Api::namespaced(client, namespace);
        for name in claims {
            let mut live = self.seen.claims.iter();
            let Some(claim) = live.find(|live| live.name.as_ref() == Some(name)) else {
                continue;
            };
            match api.delete(name, &deleting(claim.uid.as_deref())).await {
                Err(kube::Error::Api(status)) if status.is_not_found() => {}
                result => result.map(drop).doing(format!("deleting claim {name}"))?,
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
        let planned = self.seen.observed.stateful_set.as_ref();
        let planned = planned.map(|set| (set.uid.as_str(), set.generation));
        let now = live.as_ref().map(|live| &live.metadata);
        let now = now.and_then(|now| Some((now.uid.as_deref()?, now.generation?)));
        if planned.is_some() && planned == now {
            return Ok(());
        }
        Err(Error::Changed(format!(
            "StatefulSet {name} has changed since the deletion of claims was planned"
        )))
    }
}
