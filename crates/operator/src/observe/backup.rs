//! Resolves `spec.bootstrap.restoreFrom` to a backup file, and checks the prerequisites for
//! fetching it. Also finds the newest backup of a quorum that has lost its data.

use dmq_crd::backup::{BackupPhase, Destination};
use dmq_crd::{BackupFile, DmqMetadataBackup, DmqMetadataCluster, RestoreFrom};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::ResourceExt as _;
use kube::api::ListParams;

use super::reads::Reader;
use crate::backup::record::{Record, with_recorded_status};
use crate::backup::{pvc, store};
use crate::desired;
use crate::error::Error;
use crate::resources::secret_problem;

impl Reader<'_> {
    /// Returns the backup file, or the reason it is unavailable. The file itself is not read, so it
    /// may still be corrupt.
    pub(super) async fn backup_file(
        &self,
        cluster: &DmqMetadataCluster,
        from: &RestoreFrom,
    ) -> Result<Result<BackupFile, String>, Error> {
        if let Some(name) = desired::restore_record(cluster)
            && let Some(record) = self.get::<ConfigMap>(&name).await?
            && let Some(problem) = desired::repeated_restore(&record, cluster)
        {
            return Ok(Err(problem));
        }
        let file = match (&from.backup, &from.file) {
            (Some(backup), None) => self.file_of(cluster, &backup.name).await?,
            (None, Some(file)) => Ok(file.clone()),
            _ => {
                Err("spec.bootstrap.restoreFrom must set exactly one of backup or file".to_owned())
            }
        };
        let Ok(file) = file else {
            return Ok(file);
        };
        Ok(
            match self.destination_problem(cluster, &file.destination).await? {
                Some(destination_problem) => Err(destination_problem),
                None if store::path_in(&file.destination, &file.location).is_none() => {
                    Err(outside_destination(&file.location))
                }
                None => Ok(file),
            },
        )
    }

    /// Returns the name of the newest completed backup. It only improves a message, so a failure
    /// to list them is ignored.
    pub(super) async fn newest_backup(&self, cluster: &DmqMetadataCluster) -> Option<String> {
        let all = self.list::<DmqMetadataBackup>(&ListParams::default()).await;
        let all = all.ok()?.into_iter().map(with_recorded_status);
        let completed = all.filter(|backup| {
            backup.spec.cluster_name == cluster.instance()
                && backup.phase() == BackupPhase::Completed
        });
        let newest = completed.max_by_key(|it| Some(it.status.as_ref()?.completed_at.as_ref()?.0));
        newest.map(|backup| backup.name_any())
    }

    /// Returns the reason that a destination's PVC or Secret is unusable, if any.
    async fn destination_problem(
        &self,
        cluster: &DmqMetadataCluster,
        destination: &Destination,
    ) -> Result<Option<String>, Error> {
        if let Some(named) = &destination.claim {
            return pvc::missing(self.client, cluster.in_namespace(), named).await;
        }
        if destination.web_identity().is_some() {
            return Ok(None);
        }
        let wanted = match store::secret(destination) {
            Ok(wanted) => wanted,
            Err(error) => return Ok(Some(error.to_string())),
        };
        let found = self.get::<Secret>(&wanted.name).await?;
        Ok(secret_problem(&wanted, found.as_ref())
            .map(|problem| format!("{}: {problem}", wanted.field)))
    }

    async fn file_of(
        &self,
        cluster: &DmqMetadataCluster,
        name: &str,
    ) -> Result<Result<BackupFile, String>, Error> {
        let Some(backup) = self.get::<DmqMetadataBackup>(name).await? else {
            return Ok(Err(format!(
                "spec.bootstrap.restoreFrom.backup.name is '{name}', but no such \
                 DmqMetadataBackup exists in this namespace; recreate this resource with an \
                 existing backup or with restoreFrom.file"
            )));
        };
        let quorum = &backup.spec.cluster_name;
        let quorum = self.get::<DmqMetadataCluster>(quorum).await?;
        let backup = with_recorded_status(backup);
        Ok(file(&backup, quorum.as_ref(), cluster))
    }
}

/// Locates a backup's file. Tries the backup's own destination, then that of its source quorum,
/// which may have been deleted, then that of the new quorum. The destination that the file was
/// written to comes last, because its credentials may be outdated.
fn file(
    backup: &DmqMetadataBackup,
    quorum: Option<&DmqMetadataCluster>,
    new: &DmqMetadataCluster,
) -> Result<BackupFile, String> {
    let name = backup.name_any();
    let status = backup.status.as_ref();
    let location = status.and_then(|status| status.location.clone());
    let Some(location) = location.filter(|_| backup.phase() == BackupPhase::Completed) else {
        let phase = backup.phase();
        return Err(format!(
            "DmqMetadataBackup {name} is {phase:?}; only a Completed backup can be restored"
        ));
    };
    let of = |cluster: &'_ DmqMetadataCluster| -> Option<Destination> {
        cluster.spec.backup.as_ref()?.destination.clone()
    };
    let known = [
        backup.spec.destination.clone(),
        quorum.and_then(of),
        of(new),
        Record::of(backup).and_then(|record| record.destination),
    ];
    let mut known = known.into_iter().flatten();
    let destination = known.find(|known| store::path_in(known, &location).is_some());
    Ok(BackupFile {
        destination: destination.ok_or_else(|| outside_destination(&location))?,
        checksum: status.and_then(|status| status.checksum.clone()),
        location,
    })
}

fn outside_destination(location: &str) -> String {
    format!(
        "backup {location} is not in any configured destination; recreate this resource with \
         restoreFrom.file, specifying both destination and location"
    )
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn quorum(bucket: &str) -> DmqMetadataCluster {
        let destination =
            json!({"s3": {"bucket": bucket, "credentialsSecretRef": {"name": bucket}}});
        let spec = json!({"backup": {"destination": destination}});
        serde_json::from_value(json!({"metadata": {"name": "meta"}, "spec": spec})).unwrap()
    }

    fn backup(status: &Value) -> DmqMetadataBackup {
        let spec = json!({"clusterName": "meta"});
        let backup = json!({
            "apiVersion": "dmq.io/v1alpha1", "kind": "DmqMetadataBackup", "metadata": {"name": "now"}, "spec": spec, "status": status,
        });
        serde_json::from_value(backup).unwrap()
    }

    #[test]
    fn backup_file_is_read_from_the_first_matching_destination() {
        let status =
            json!({"phase": "Completed", "location": "s3://old/a/now.backup", "checksum": "12"});
        let backup = backup(&status);
        let (old, new) = (quorum("old"), quorum("new"));
        for (quorum, cluster) in [(Some(&old), &new), (None, &old), (Some(&new), &old)] {
            let found = file(&backup, quorum, cluster).unwrap();
            assert_eq!(found.destination.credentials().unwrap().name, "old");
            assert_eq!(found.location, "s3://old/a/now.backup");
            assert_eq!(found.checksum.as_deref(), Some("12"));
        }
        let lost = file(&backup, None, &new).unwrap_err();
        assert!(lost.contains("restoreFrom.file"), "{lost}");
    }

    #[test]
    fn recorded_destination_is_used_once_the_source_quorum_is_gone() {
        let status = json!({"phase": "Completed", "location": "s3://old/a/now.backup"});
        let mut backup = backup(&status);
        let destination = quorum("old").spec.backup.unwrap().destination;
        let record = json!({
            "name": "now", "cluster": backup.spec.cluster_name,
            "destination": destination, "status": status,
        });
        let annotations = backup.annotations_mut();
        annotations.insert("dmq.io/result".to_owned(), record.to_string());
        let found = file(&backup, None, &DmqMetadataCluster::default()).unwrap();
        assert_eq!(Some(found.destination), destination);
    }

    #[test]
    fn incomplete_backup_cannot_be_restored() {
        for phase in ["Running", "Failed"] {
            let why = file(&backup(&json!({"phase": phase})), None, &quorum("a")).unwrap_err();
            assert!(why.contains(phase), "{why}");
        }
    }
}
