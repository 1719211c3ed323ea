//! The pod that begins a quorum with a backup: one container fetches the file, the next one makes the data directory of the first
//! node from it and says which quorum that is.

use dmq_crd::{BackupFile, RestoreFrom, names};
use k8s_openapi::api::core::v1::{Container, Pod};
use serde_json::json;

use super::meta::Desired;
use super::node::{confined, pull_policy};
use super::task::Task;
use super::volumes::{empty, mount, mount_read_only, secret};

/// Volume of the file.
const BACKUP: &str = "backup";
/// Volume of the credentials for its store.
const LOGIN: &str = "backup-login";
/// Mount of [`BACKUP`].
const BACKUP_DIR: &str = "/var/lib/dmq/backup";
/// Mount of [`LOGIN`].
const LOGIN_DIR: &str = "/etc/dmq-backup";
/// Whatever a container leaves here becomes part of its status.
const LAST_WORDS: &str = "/dev/termination-log";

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
            volumes.extend(login.map(|name| secret(LOGIN, name, &[])));
            spec.init_containers = Some(vec![self.fetch(file)]);
        }
        pod
    }

    fn fetch(&self, file: &BackupFile) -> Container {
        let mut command = vec![
            "fetch".to_owned(),
            format!("--destination={}", json!(file.destination)),
            format!("--location={}", file.location),
            format!("--credentials={LOGIN_DIR}"),
            format!("--file={}", path()),
        ];
        let checksum = file.checksum.as_ref();
        command.extend(checksum.map(|checksum| format!("--checksum={checksum}")));
        // Kubernetes takes `$(NAME)` for a variable, and two dollars for one.
        let command = command.iter().map(|argument| argument.replace('$', "$$"));
        Container {
            name: "fetch".to_owned(),
            image: Some(self.settings.operator_image.clone()),
            image_pull_policy: Some(pull_policy(self)),
            args: Some(command.collect()),
            resources: self.cluster.spec.pod.resources.clone(),
            security_context: Some(confined()),
            termination_message_policy: Some("FallbackToLogsOnError".to_owned()),
            volume_mounts: Some(vec![
                mount(BACKUP, BACKUP_DIR),
                mount_read_only(LOGIN, LOGIN_DIR),
            ]),
            ..Container::default()
        }
    }
}

fn path() -> String {
    format!("{BACKUP_DIR}/quorum.backup")
}
