//! Resources that are created only once: the quorum's identity, its initial voters, the token and
//! the PVCs.

use std::collections::BTreeMap;

use futures::future::try_join_all;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Secret};
use kube::api::Api;
use kube::{Resource, ResourceExt};
use uuid::Uuid;

use super::{Actor, post_params};
use crate::access::Token;
use crate::desired::{parse_identity, parse_voters};
use crate::error::{Error, ErrorContext as _};
use crate::observed::{CreateOnce, Identity, Recovery, Voter};

impl Actor<'_> {
    pub(super) async fn create_identity(&self, identity: &Identity) -> Result<bool, Error> {
        // An identity that is adopted from running nodes has not been restored now.
        if self.observation.state.restore_from.is_some() {
            self.record_restore(identity).await?;
        }
        let wanted = self.desired.identity_config_map(identity);
        let found = self.create_or_read(&wanted).await?;
        same_content(&found, &parse_identity(Some(&found)), identity)
    }

    pub(super) async fn record_restore(&self, identity: &Identity) -> Result<(), Error> {
        if let Some(record) = self.desired.restore_record_config_map(identity) {
            self.create_or_read(&record).await?;
        }
        Ok(())
    }

    pub(super) async fn begin_incarnation(
        &self,
        identity: &Identity,
        recovery: &Recovery,
    ) -> Result<bool, Error> {
        let wanted = self.desired.recovery_config_map(identity, recovery);
        let found = self.create_or_read(&wanted).await?;
        same_content(&found, &parse_identity(Some(&found)), identity)
    }

    pub(super) async fn create_voters(&self, voters: &[Voter]) -> Result<bool, Error> {
        let number = self.observation.state.incarnation_number();
        let wanted = self.desired.voters_config_map(number, voters);
        let found = self.create_or_read(&wanted).await?;
        same_content(&found, &parse_voters(Some(&found)), &voters.to_vec())
    }

    /// Creates the operator's token Secret, unless it already exists.
    pub(super) async fn create_token(&self) -> Result<bool, Error> {
        let secret: Secret = self.desired.token_secret(&random_token());
        let found = self.create_or_read(&secret).await?;
        let Err(why) = Token::parse(&found) else {
            return Ok(true);
        };
        Err(Error::Unusable(format!(
            "Secret {} has no token under the key `token` ({why}); correct the Secret, or delete \
             it so that the operator recreates it",
            found.name_any()
        )))
    }

    /// Creates missing PVCs. Existing ones are left untouched, because they may hold the quorum's
    /// data.
    pub(super) async fn create_claims(
        &self,
        replicas: i32,
        sizes: &BTreeMap<String, String>,
    ) -> Result<(), Error> {
        let api: Api<PersistentVolumeClaim> =
            Api::namespaced(self.context.client.clone(), &self.key.namespace);
        let exists = |claim: &PersistentVolumeClaim| {
            let live = &self.observation.claims;
            live.iter().any(|live| live.name == claim.metadata.name)
        };
        let claims = self.desired.claims(replicas, sizes);
        let missing = claims.iter().filter(|claim| !exists(claim));
        let api = &api;
        let made = missing.map(|claim| async move {
            match api.create(&post_params(), claim).await {
                Err(kube::Error::Api(status)) if status.is_already_exists() => Ok(()),
                created => created
                    .map(|_| ())
                    .doing(format!("creating PVC {}", claim.name_any())),
            }
        });
        try_join_all(made).await.map(|_| ())
    }

    /// Creates a resource, or returns the existing one.
    async fn create_or_read<K>(&self, wanted: &K) -> Result<K, Error>
    where
        K: Resource<Scope = kube::core::NamespaceResourceScope, DynamicType = ()>,
        K: Clone + std::fmt::Debug + serde::Serialize + serde::de::DeserializeOwned,
    {
        let api: Api<K> = Api::namespaced(self.context.client.clone(), &self.key.namespace);
        let (kind, name) = (K::kind(&()), wanted.name_any());
        match api.create(&post_params(), wanted).await {
            Err(kube::Error::Api(status)) if status.is_already_exists() => api
                .get(&name)
                .await
                .doing(format!("reading existing {kind} {name}")),
            created => created.doing(format!("creating {kind} {name}")),
        }
    }
}

/// Checks that a create-once ConfigMap has the expected content.
fn same_content<T: PartialEq>(
    config_map: &ConfigMap,
    found: &CreateOnce<T>,
    wanted: &T,
) -> Result<bool, Error> {
    match found {
        CreateOnce::Set(value) if value == wanted => Ok(true),
        CreateOnce::Unreadable(why) => Err(Error::CreateOnce(why.clone())),
        CreateOnce::Set(_) | CreateOnce::Absent => Err(Error::CreateOnce(format!(
            "ConfigMap {} already exists with different content",
            config_map.name_any()
        ))),
    }
}

/// Generates a token from 244 bits of OS randomness.
pub(crate) fn random_token() -> String {
    format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple())
}
