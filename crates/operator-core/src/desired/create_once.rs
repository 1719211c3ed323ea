//! Resources that the operator creates once and never changes: the quorum's identity, its initial
//! voters and the operator token.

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
/// Key for the domain in the members' hostnames. The domain is pinned because running nodes reload
/// the address book, so changing it would break all peer connections.
const CLUSTER_DOMAIN: &str = "clusterDomain";
/// Key that is present if the quorum's containers get default resource requests.
pub(super) const DEFAULT_REQUESTS: &str = "defaultRequests";
/// Key that is present if the quorum gives Kafka's topics three replicas by default.
pub(super) const DEFAULT_REPLICATION: &str = "defaultReplication";
/// Key that is present if the quorum requires a token and TLS by default.
pub(super) const SECURE_DEFAULTS: &str = "secureDefaults";
/// Key for the ordinal of the pod whose volume a forced recovery started from.
const SURVIVOR: &str = "survivor";
/// Key for the UIDs of the other members' log PVCs.
const FORMER_CLAIMS: &str = "formerClaims";
/// Key for the UID of the pod that received a rebuilt state.
const REBUILT_FROM: &str = "rebuiltFrom";
/// Key for the `spec.bootstrap.restoreFrom` that the quorum was created with.
const RESTORED_FROM: &str = "restoredFrom";
const VOTERS: &str = "voters.json";

impl Desired<'_> {
    /// Builds the `<name>-operator-token` Secret.
    pub fn token_secret(&self, token: &str) -> Secret {
        self.secret(
            names::operator_token(self.name()),
            &[(names::key::TOKEN, token)],
        )
    }

    /// Builds the `<name>-identity-1` ConfigMap.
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
        let defaults = [
            self.defaults.requests.then_some(DEFAULT_REQUESTS),
            self.defaults.replication.then_some(DEFAULT_REPLICATION),
            self.defaults.security.then_some(SECURE_DEFAULTS),
        ];
        let defaults = defaults.into_iter().flatten();
        let defaults = defaults.map(|key| (key.to_owned(), "true".to_owned()));
        let data = data.into_iter().chain(backup).chain(defaults).collect();
        self.immutable(names::identity(self.name()), data)
    }

    /// Builds the `<name>-identity-<number>` ConfigMap for the incarnation that a forced recovery
    /// starts.
    pub fn recovery_config_map(&self, identity: &Identity, recovery: &Recovery) -> ConfigMap {
        let mut first = self.identity_config_map(identity);
        let data = first.data.get_or_insert_default();
        data.insert(SURVIVOR.to_owned(), recovery.survivor.to_string());
        data.insert(FORMER_CLAIMS.to_owned(), recovery.former_claims.join(" "));
        let rebuilt_from = recovery.rebuilt_from.clone();
        data.extend(rebuilt_from.map(|uid| (REBUILT_FROM.to_owned(), uid)));
        first.metadata.name = Some(names::identity_of(self.name(), recovery.number));
        first
    }

    /// Builds the ConfigMap that [`restore_record`] names. It has no owner and no cluster label, so
    /// it outlives the resource and the clean-up of its volumes.
    pub fn restore_record_config_map(&self, identity: &Identity) -> Option<ConfigMap> {
        let from = json!(self.cluster.restore_from()?).to_string();
        let data = [
            (RESTORED_FROM, from),
            (INCARNATION, identity.incarnation.clone()),
            (CLUSTER_UID, identity.cluster_uid.clone()),
        ];
        let data = data.map(|(key, value)| (key.to_owned(), value));
        let mut record = self.immutable(restore_record(self.cluster)?, data.into());
        record.metadata.owner_references = None;
        record.metadata.labels.as_mut()?.remove(label::CLUSTER);
        Some(record)
    }

    /// Builds the `<name>-voters-<number>` ConfigMap.
    pub fn voters_config_map(&self, number: u32, voters: &[Voter]) -> ConfigMap {
        let data = BTreeMap::from([(VOTERS.to_owned(), json!(voters).to_string())]);
        self.immutable(names::voters_of(self.name(), number), data)
    }

    fn immutable(&self, name: String, data: BTreeMap<String, String>) -> ConfigMap {
        ConfigMap {
            // This records which quorum the volumes belong to, so it must live as long as they do.
            metadata: self.kept_meta(name),
            immutable: Some(true),
            data: Some(data),
            binary_data: None,
        }
    }
}

/// Parses the `<name>-identity-<number>` ConfigMap.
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
                "`{CLUSTER_ID}` is '{}', which is not a valid cluster ID",
                identity.cluster_id
            ))
        }
    })
}

/// Parses the recovery details in an identity ConfigMap. Returns `None` for the first incarnation.
pub fn parse_recovery(found: Option<&ConfigMap>) -> Option<Recovery> {
    let (found, name) = (found?, found?.metadata.name.as_ref()?);
    let number = name.rsplit_once('-')?.1.parse().ok()?;
    let data = found.data.as_ref()?;
    let claims = data.get(FORMER_CLAIMS)?.split_whitespace();
    Some(Recovery {
        number,
        survivor: data.get(SURVIVOR)?.parse().ok()?,
        former_claims: claims.map(str::to_owned).collect(),
        rebuilt_from: data.get(REBUILT_FROM).cloned(),
    })
}

/// Returns `settings` with the cluster domain replaced by the one pinned in `<name>-identity-1`, if
/// any.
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

/// Returns the shell command that deletes everything a quorum leaves behind: its PVCs and the
/// ConfigMaps of all its incarnations.
pub fn cleanup_command(namespace: &str, name: &str) -> String {
    format!(
        "kubectl -n {namespace} delete configmap,pvc -l {}={name}",
        label::CLUSTER
    )
}

/// Returns an error message if the spec asks for a restore but the existing volumes hold a quorum
/// that was not created from that backup. A resource that is recreated over its own volumes gets
/// them back, but it must never silently get data other than what it asked for.
pub fn restore_conflict(found: Option<&ConfigMap>, cluster: &DmqMetadataCluster) -> Option<String> {
    let (found, wanted) = (found?, json!(cluster.restore_from()?));
    let data = found.data.as_ref();
    let known = data.and_then(|data| serde_json::from_str(data.get(RESTORED_FROM)?).ok());
    (known != Some(wanted)).then(|| {
        let command = cleanup_command(cluster.in_namespace(), cluster.instance());
        format!(
            "Cannot restore spec.bootstrap.restoreFrom: volumes with this name already hold a \
             quorum. To keep that quorum, recreate this resource without spec.bootstrap. To \
             restore the backup instead, delete this resource, delete those volumes with the \
             following command, and then recreate the resource:\n{command}"
        )
    })
}

/// Returns the name of the ConfigMap that records that `spec.bootstrap.restoreFrom` has run, if the
/// quorum serves Kafka. A second run would issue the same offsets and producer IDs again.
pub fn restore_record(cluster: &DmqMetadataCluster) -> Option<String> {
    let from = cluster.spec.kafka.as_ref().and(cluster.restore_from())?;
    let digest: String = super::digest(&json!(from)).chars().take(10).collect();
    Some(format!("{}-restored-{digest}", cluster.instance()))
}

/// Rejects the restore if an earlier resource has left this [`restore_record`]. The resource's own
/// record only shows that the operator stopped before it created the identity.
pub fn repeated_restore(record: &ConfigMap, cluster: &DmqMetadataCluster) -> Option<String> {
    let creator = record.data.as_ref().and_then(|data| data.get(CLUSTER_UID));
    (creator != cluster.metadata.uid.as_ref()).then(|| {
        format!(
            "spec.bootstrap.restoreFrom has run before, as ConfigMap {} records, and Kafka brokers \
             must not see its offsets and producer IDs again. Recreate this resource without \
             spec.bootstrap and with spec.clusterId, and run `kubectl dmq kafka rebuild`. If no \
             broker has ever reached that quorum, or the file has been replaced, delete the \
             ConfigMap instead",
            record.metadata.name.as_deref().unwrap_or_default()
        )
    })
}

/// Parses the `<name>-voters-<number>` ConfigMap.
pub fn parse_voters(found: Option<&ConfigMap>) -> CreateOnce<Vec<Voter>> {
    read(found, |data| {
        let list = text(data, VOTERS)?;
        let voters: Vec<Voter> =
            serde_json::from_str(&list).map_err(|error| format!("`{VOTERS}`: {error}"))?;
        let ids: BTreeSet<u32> = voters.iter().map(|voter| voter.id).collect();
        if voters.is_empty() || ids.len() != voters.len() || ids.contains(&0) {
            return Err(format!("`{VOTERS}` must list each voter exactly once"));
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
            "ConfigMap {name} was modified after {FIELD_MANAGER} created it: {reason}"
        )),
    }
}

fn text(data: &BTreeMap<String, String>, key: &str) -> Result<String, String> {
    match data.get(key) {
        Some(text) if !text.is_empty() => Ok(text.clone()),
        _ => Err(format!("`{key}` is missing or empty")),
    }
}
