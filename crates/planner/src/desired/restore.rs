//! The pod that begins a quorum with a backup: one container fetches the file, the next one makes the data directory of the first
//! node from it and says which quorum that is.

use dmq_crd::{BackupFile, RestoreFrom, names};
use k8s_openapi::api::core::v1::{Container, Pod};
use serde_json::json;

use super::backup::LAST_WORDS;
use super::meta::Desired;
use super::task::Task;
use super::volumes::{claimed, empty, mount, mount_read_only, secret};

/// Volume of the file.
const BACKUP: &str = "backup";
/// Volume of the credentials for its store, or of its claim.
const SOURCE: &str = "backup-source";
/// Mount of [`BACKUP`].
const BACKUP_DIR: &str = "/var/lib/dmq/backup";
/// Mount of [`SOURCE`].
const SOURCE_DIR: &str = "/etc/dmq-backup";

impl Desired<'_> {
    /// The pod that restores this file.
    pub fn restore_pod(&self, file: &BackupFile) -> Pod {
        let mut command = vec![
            "restore".to_owned(),
            path(),
            format!("--identity-file={LAST_WORDS}"),
        ];
        let from = self.cluster.restore_from();
        let latest = from.and_then(|from: &RestoreFrom| from.last_incarnation.as_ref());
        command.extend(latest.map(|latest| format!("--last-incarnation={latest}")));
        let mut pod = self.task_pod(&Task {
            name: names::restore_pod(self.name()),
            ordinal: 0,
            command,
            volumes: vec![(empty(BACKUP), mount(BACKUP, BACKUP_DIR))],
        });
        if let Some(spec) = &mut pod.spec {
            let login = file
                .destination
                .credentials()
                .map(|login| login.name.clone());
            let volumes = spec.volumes.get_or_insert_default();
            volumes.extend(login.map(|name| secret(SOURCE, name, &[])));
            let claim = file.destination.claim.as_ref();
            volumes.extend(claim.map(|claim| claimed(SOURCE, claim.name.clone())));
            spec.init_containers = Some(vec![self.fetch(file)]);
        }
        pod
    }

    fn fetch(&self, file: &BackupFile) -> Container {
        let mut command = vec![
            format!("--destination={}", json!(file.destination)),
            format!("--location={}", file.location),
            format!("--mount={SOURCE_DIR}"),
            format!("--file={}", path()),
        ];
        let checksum = file.checksum.as_ref();
        command.extend(checksum.map(|checksum| format!("--checksum={checksum}")));
        let mounts = vec![
            mount(BACKUP, BACKUP_DIR),
            mount_read_only(SOURCE, SOURCE_DIR),
        ];
        self.operator_container("fetch", &command, mounts)
    }
}

fn path() -> String {
    format!("{BACKUP_DIR}/quorum.backup")
}
