//! Tells a quorum's own backups from those of other quorums with the same name.
//!
//! Neither the cluster ID nor the incarnation can: an empty quorum may reuse `spec.clusterId`, and
//! always starts at incarnation 1. The resource's UID changes although the data stays. A quorum is
//! therefore identified by `<name>-identity-1`, which lives exactly as long as its volumes. It
//! survives a forced recovery and a recreated resource, but a restore starts a new quorum.

use dmq_crd::backup::BackupPhase;
use dmq_crd::{DmqMetadataBackup, DmqMetadataCluster, names};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, Client, Resource as _, ResourceExt as _};

use super::record::Record;
use crate::desired::{FIRST_INCARNATION, parse_identity};
use crate::error::{Error, ErrorContext as _};
use crate::observed::{CreateOnce, Identity};

/// How and when a quorum's data came into being.
#[derive(Debug)]
pub struct Origin {
    /// Identifies the quorum in the records of its backups. It is the ConfigMap's UID, because a copy
    /// of the namespace, even in another Kubernetes cluster, has all else and refers to the same files.
    pub(super) id: String,
    /// What the records of 0.6.0 have instead.
    former_id: String,
    identity: Identity,
    /// When the ConfigMap was created.
    since: Timestamp,
}

impl Origin {
    /// Returns `None` while the quorum has no usable identity.
    pub(super) async fn read(
        client: &Client,
        cluster: &DmqMetadataCluster,
    ) -> Result<Option<Self>, Error> {
        let config_maps: Api<ConfigMap> = Api::namespaced(client.clone(), cluster.in_namespace());
        let name = names::identity(cluster.instance());
        let found = config_maps.get_opt(&name).await;
        let found = found.doing(format!("reading ConfigMap {name}"))?;
        Ok(found.and_then(|found| Self::of(cluster, &found)))
    }

    pub(super) fn of(cluster: &DmqMetadataCluster, config_map: &ConfigMap) -> Option<Self> {
        let CreateOnce::Set(identity) = parse_identity(Some(config_map)) else {
            return None;
        };
        // The ConfigMap of a deleted predecessor exists until it is garbage collected.
        let kind = DmqMetadataCluster::kind(&());
        let mut owners = config_map.owner_references().iter();
        if owners.any(|owner| owner.kind == kind && owner.uid != cluster.object_uid()) {
            return None;
        }
        Some(Self {
            id: config_map.uid()?,
            former_id: format!("{}/{}", cluster.in_namespace(), identity.cluster_uid),
            since: config_map.creation_timestamp()?.0,
            identity,
        })
    }

    /// Whether a finished backup is known to be of this quorum.
    pub(super) fn owns(&self, backup: &DmqMetadataBackup) -> bool {
        let Some(status) = backup.status.as_ref().filter(|_| backup.is_finished()) else {
            return false;
        };
        let is_later = finished_at(backup).is_some_and(|at| at >= self.since);
        if let Some(id) = Record::of(backup).and_then(|record| record.quorum) {
            // A copy has the same former ID, and so has a quorum that was wiped under its resource.
            return id == self.id || (id == self.former_id && is_later);
        }
        // Earlier releases did not record the quorum. A failed backup has no cluster ID.
        let cluster_id = status.cluster_id.as_ref();
        is_later && cluster_id.is_none_or(|id| *id == self.identity.cluster_id)
    }

    /// Returns a warning if the quorum started empty although `backups`, which all name it, include
    /// a completed backup of another quorum.
    pub(super) fn warning(&self, backups: &[DmqMetadataBackup]) -> Option<String> {
        if self.identity.incarnation != FIRST_INCARNATION {
            return None;
        }
        let earlier = backups
            .iter()
            .filter(|backup| backup.phase() == BackupPhase::Completed && !self.owns(backup));
        let newest = earlier.max_by_key(|backup| finished_at(backup))?.name_any();
        Some(format!(
            "This quorum started empty, but an earlier quorum with this name left backups, most \
             recently '{newest}'. If data is missing, recreate this resource on empty volumes with \
             spec.bootstrap.restoreFrom.backup.name: {newest} (see \
             docs/guides/backup-restore-kubernetes.md). Otherwise, delete that DmqMetadataBackup \
             and the older ones to clear this warning; their files are kept."
        ))
    }
}

fn finished_at(backup: &DmqMetadataBackup) -> Option<Timestamp> {
    Some(backup.status.as_ref()?.completed_at.as_ref()?.0)
}

#[cfg(test)]
mod tests;
