//! Objects that the operator creates once and never changes: the identity of the quorum, its first voters, the operator's token.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dmq_crd::DmqMetadataCluster;
use dmq_crd::names::{self, FIELD_MANAGER, label};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use serde_json::json;

use super::meta::Desired;
use super::{effective, format};
use crate::observed::{CreateOnce, Identity, Recovery, Voter};
use crate::settings::Settings;

const CLUSTER_ID: &str = "clusterId";
const INCARNATION: &str = "incarnation";
const CLUSTER_UID: &str = "clusterUid";
/// The domain in the members' host names. It never changes: running nodes read the address book again, and another domain
/// would cut all connections between them.
const CLUSTER_DOMAIN: &str = "clusterDomain";
/// Ordinal of the pod whose volume a forced recovery continues.
const SURVIVOR: &str = "survivor";
/// uids of the claims with the others' logs.
const FORMER_CLAIMS: &str = "formerClaims";
/// `spec.bootstrap.restoreFrom` of the object whose quorum this is.
const RESTORED_FROM: &str = "restoredFrom";
const VOTERS: &str = "voters.json";

impl Desired<'_> {
    /// `<name>-operator-token` with this token.
    pub fn token_secret(&self, token: &str) -> Secret {
        self.secret(
            names::operator_token(self.name()),
            &[(names::key::TOKEN, token)],
        )
    }

    /// `<name>-identity-1`.
    pub fn identity_config_map(&self, identity: &Identity) -> ConfigMap {
        let domain = effective::cluster_domain(self.cluster, self.settings);
        let data = [
            (CLUSTER_ID, identity.cluster_id.as_str()),
            (INCARNATION, &identity.incarnation),
            (CLUSTER_UID, &identity.cluster_uid),
            (CLUSTER_DOMAIN, domain),
        ];
        let data = data.map(|(key, value)| (key.to_owned(), value.to_owned()));
        let backup = self.cluster.restore_from();
        let backup = backup.map(|from| (RESTORED_FROM.to_owned(), json!(from).to_string()));
        let data = data.into_iter().chain(backup).collect();
        self.immutable(names::identity(self.name()), data)
    }

    /// `<name>-identity-<number>` of an incarnation that a forced recovery begins.
    pub fn recovery_config_map(&self, identity: &Identity, recovery: &Recovery) -> ConfigMap {
        let mut first = self.identity_config_map(identity);
        let data = first.data.get_or_insert_default();
        data.insert(SURVIVOR.to_owned(), recovery.survivor.to_string());
        data.insert(FORMER_CLAIMS.to_owned(), recovery.former_claims.join(" "));
        first.metadata.name = Some(names::identity_of(self.name(), recovery.number));
        first
    }

    /// `<name>-voters-<number>`.
    pub fn voters_config_map(&self, number: u32, voters: &[Voter]) -> ConfigMap {
        let data = BTreeMap::from([(VOTERS.to_owned(), json!(voters).to_string())]);
        self.immutable(names::voters_of(self.name(), number), data)
    }

    fn immutable(&self, name: String, data: BTreeMap<String, String>) -> ConfigMap {
        ConfigMap {
            // It says which quorum the volumes belong to, so it lives as long as they do.
            metadata: self.kept_meta(name),
            immutable: Some(true),
            data: Some(data),
            binary_data: None,
        }
    }
}

/// Reads `<name>-identity-<number>`.
pub fn parse_identity(found: Option<&ConfigMap>) -> CreateOnce<Identity> {
    read(found, |data| {
        let identity = Identity {
            cluster_id: text(data, CLUSTER_ID)?,
            incarnation: text(data, INCARNATION)?,
            cluster_uid: text(data, CLUSTER_UID)?,
        };
        if format::is_cluster_id(&identity.cluster_id) {
            Ok(identity)
        } else {
            Err(format!(
                "`{CLUSTER_ID}` is '{}', which is not a cluster id",
                identity.cluster_id
            ))
        }
    })
}

/// Reads how the incarnation of `<name>-identity-<number>` began. `None` for the first.
pub fn parse_recovery(found: Option<&ConfigMap>) -> Option<Recovery> {
    let (found, name) = (found?, found?.metadata.name.as_ref()?);
    let number = name.rsplit_once('-')?.1.parse().ok()?;
    let data = found.data.as_ref()?;
    let claims = data.get(FORMER_CLAIMS)?.split_whitespace();
    Some(Recovery {
        number,
        survivor: data.get(SURVIVOR)?.parse().ok()?,
        former_claims: claims.map(str::to_owned).collect(),
    })
}

/// The defaults with the cluster domain in `<name>-identity-1`, if that has one.
pub fn kept_settings(found: Option<&ConfigMap>, settings: &Arc<Settings>) -> Arc<Settings> {
    let data = found.and_then(|found| found.data.as_ref());
    let domain = data.and_then(|data| data.get(CLUSTER_DOMAIN));
    match domain {
        Some(domain) if *domain != settings.cluster_domain && format::is_domain(domain) => {
            let cluster_domain = domain.clone();
            Arc::new(Settings {
                cluster_domain,
                ..Settings::clone(settings)
            })
        }
        _ => Arc::clone(settings),
    }
}

/// The line for a shell that deletes everything that outlives an object: its claims, and the ConfigMaps of all its incarnations.
pub fn forgetting(namespace: &str, name: &str) -> String {
    format!(
        "kubectl -n {namespace} delete configmap,pvc -l {}={name}",
        label::CLUSTER
    )
}

/// Why the backup of the spec is not restored, if volumes of this name have another quorum already: an object that is created again
/// over its own volumes gets them back, and no object gets others than it asks for.
pub fn other_beginning(found: Option<&ConfigMap>, cluster: &DmqMetadataCluster) -> Option<String> {
    let (found, wanted) = (found?, json!(cluster.restore_from()?));
    let data = found.data.as_ref();
    let known = data.and_then(|data| serde_json::from_str(data.get(RESTORED_FROM)?).ok());
    (known != Some(wanted)).then(|| {
        let command = forgetting(cluster.in_namespace(), cluster.instance());
        format!(
            "spec.bootstrap.restoreFrom is not restored, because the volumes of this name have a quorum already. To get that one back, \
             create this object again without spec.bootstrap. To begin with the backup, delete this object, run this command, which \
             deletes those volumes, and create the object again:\n{command}"
        )
    })
}

/// Reads `<name>-voters-<number>`.
pub fn parse_voters(found: Option<&ConfigMap>) -> CreateOnce<Vec<Voter>> {
    read(found, |data| {
        let list = text(data, VOTERS)?;
        let voters: Vec<Voter> =
            serde_json::from_str(&list).map_err(|error| format!("`{VOTERS}`: {error}"))?;
        let ids: BTreeSet<u32> = voters.iter().map(|voter| voter.id).collect();
        if voters.is_empty() || ids.len() != voters.len() || ids.contains(&0) {
            return Err(format!("`{VOTERS}` does not name each voter once"));
        }
        Ok(voters)
    })
}

fn read<T>(
    found: Option<&ConfigMap>,
    parse: impl FnOnce(&BTreeMap<String, String>) -> Result<T, String>,
) -> CreateOnce<T> {
    let Some(found) = found else {
        return CreateOnce::Absent;
    };
    let name = found.metadata.name.as_deref().unwrap_or_default();
    let nothing = BTreeMap::new();
    match parse(found.data.as_ref().unwrap_or(&nothing)) {
        Ok(value) => CreateOnce::Set(value),
        Err(reason) => CreateOnce::Unreadable(format!(
            "ConfigMap {name} is not as {FIELD_MANAGER} created it: {reason}"
        )),
    }
}

fn text(data: &BTreeMap<String, String>, key: &str) -> Result<String, String> {
    match data.get(key) {
        Some(text) if !text.is_empty() => Ok(text.clone()),
        _ => Err(format!("it has no `{key}`")),
    }
}
