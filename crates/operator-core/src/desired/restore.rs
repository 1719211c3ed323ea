//! The pod that initialises a quorum from a backup. An init container downloads the file, then the
//! main container restores it into the first node's data directory and reports the quorum's
//! identity.

use dmq_crd::backup::WebIdentity;
use dmq_crd::{BackupFile, RestoreFrom, names};
use k8s_openapi::api::core::v1::{
    Container, EnvVar, Pod, ProjectedVolumeSource, ServiceAccountTokenProjection, Volume,
    VolumeProjection,
};
use serde_json::json;

use super::backup::TERMINATION_LOG;
use super::meta::Desired;
use super::task::Task;
use super::volumes::{empty, mount, mount_read_only, pvc_volume, secret};

/// Volume that holds the downloaded backup.
const BACKUP: &str = "backup";
/// Volume that holds the object store credentials, or the source PVC.
const SOURCE: &str = "backup-source";
const BACKUP_DIR: &str = "/var/lib/dmq/backup";
const SOURCE_DIR: &str = "/etc/dmq-backup";

impl Desired<'_> {
    /// Builds the pod that restores `file`.
    pub fn restore_pod(&self, file: &BackupFile) -> Pod {
        let mut command = vec![
            "restore".to_owned(),
            path(),
            format!("--identity-file={TERMINATION_LOG}"),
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
            volumes.extend(file.destination.web_identity().map(|_| token_volume()));
            let claim = file.destination.claim.as_ref();
            volumes.extend(claim.map(|claim| pvc_volume(SOURCE, claim.name.clone())));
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
        let variable = |(name, value): (&str, &str)| EnvVar {
            name: name.to_owned(),
            // Kubernetes expands `$(NAME)` in values, so escape `$` as `$$`.
            value: Some(value.replace('$', "$$")),
            value_from: None,
        };
        let env: Vec<EnvVar> = self.settings.egress.variables().map(variable).collect();
        Container {
            env: (!env.is_empty()).then_some(env),
            ..self.operator_container("fetch", &command, mounts)
        }
    }
}

/// Builds the volume with a token of the quorum's ServiceAccount, which the pod runs as.
fn token_volume() -> Volume {
    let token = VolumeProjection {
        service_account_token: Some(ServiceAccountTokenProjection {
            audience: Some(WebIdentity::AUDIENCE.to_owned()),
            expiration_seconds: None,
            path: names::key::TOKEN.to_owned(),
        }),
        ..VolumeProjection::default()
    };
    Volume {
        name: SOURCE.to_owned(),
        projected: Some(ProjectedVolumeSource {
            default_mode: None,
            sources: Some(vec![token]),
        }),
        ..Volume::default()
    }
}

fn path() -> String {
    format!("{BACKUP_DIR}/quorum.backup")
}
