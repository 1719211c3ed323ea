//! Pods that write and delete backup files on a PVC. The operator cannot do this itself, because it
//! cannot mount volumes from other namespaces.

use std::collections::BTreeMap;

use dmq_crd::DmqMetadataBackup;
use dmq_crd::names::{self, key, label};
use k8s_openapi::api::core::v1::{Container, Pod, PodSpec, Volume, VolumeMount};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Resource as _;

use super::meta::Desired;
use super::node::pull_policy;
use super::volumes::{OPERATOR_TOKEN, TOKEN_DIR, mount, mount_read_only, pvc_volume, secret};
use super::{pod, requests, security_context, service_host};

/// Kubernetes copies the contents of this file into the container's status.
pub(super) const TERMINATION_LOG: &str = "/dev/termination-log";
/// Mount path of the backup PVC.
const CLAIM_DIR: &str = "/var/lib/dmq/backups";
/// Mount path of the CA bundle for the REST port.
const CLIENT_CA_DIR: &str = "/etc/dmq-client-ca";
/// `activeDeadlineSeconds` for backup pods.
const SECONDS_MAX: i64 = 3600;

/// A backup file on a PVC.
#[derive(Clone, Copy, Debug)]
pub struct BackupTask<'a> {
    /// The backup that owns the pod.
    pub backup: &'a DmqMetadataBackup,
    /// Name of the PVC.
    pub claim: &'a str,
    /// Path of the file, relative to the volume root.
    pub path: &'a str,
}

impl Desired<'_> {
    /// Builds the pod that fetches a fresh snapshot through the quorum's Service and writes it to
    /// the PVC.
    pub fn save_pod(&self, task: BackupTask<'_>, with_tls: bool) -> Pod {
        let scheme = if with_tls { "https" } else { "http" };
        let (host, port) = (
            service_host(self.cluster),
            self.cluster.spec.service.rest_port,
        );
        let mut flags = vec![
            format!("--url={scheme}://{host}:{port}"),
            format!("--token-file={TOKEN_DIR}/{}", key::TOKEN),
            format!("--result-file={TERMINATION_LOG}"),
        ];
        let token = secret(OPERATOR_TOKEN, names::operator_token(self.name()), &[]);
        let mut secrets = vec![(token, mount_read_only(OPERATOR_TOKEN, TOKEN_DIR))];
        if with_tls {
            flags.push(format!("--ca-file={CLIENT_CA_DIR}/{}", key::AUTHORITIES));
            let ca_bundle = secret("client-ca", names::client_ca(self.name()), &[]);
            secrets.push((ca_bundle, mount_read_only("client-ca", CLIENT_CA_DIR)));
        }
        self.backup_pod(task, "save", flags, secrets)
    }

    /// Builds the pod that deletes the backup file.
    pub fn discard_pod(&self, task: BackupTask<'_>) -> Pod {
        self.backup_pod(task, "discard", Vec::new(), Vec::new())
    }

    fn backup_pod(
        &self,
        task: BackupTask<'_>,
        verb: &str,
        flags: Vec<String>,
        mut volumes: Vec<(Volume, VolumeMount)>,
    ) -> Pod {
        volumes.push((
            pvc_volume("backups", task.claim.to_owned()),
            mount("backups", CLAIM_DIR),
        ));
        let (volumes, mounts) = volumes.into_iter().unzip();
        let mut arguments = vec![format!("--file={CLAIM_DIR}/{}", task.path)];
        arguments.extend(flags);
        let mut labels = self.cluster.spec.pod.labels.clone();
        labels.extend(self.backup_labels());
        let template = pod::template(self);
        Pod {
            metadata: ObjectMeta {
                labels: Some(labels),
                annotations: Some(self.cluster.spec.pod.annotations.clone()),
                owner_references: task.backup.owner_ref(&()).map(|owner| vec![owner]),
                ..self.meta(format!(
                    "{}-{}-{verb}",
                    self.name(),
                    task.backup.short_uid()
                ))
            },
            spec: Some(PodSpec {
                restart_policy: Some("Never".to_owned()),
                active_deadline_seconds: Some(SECONDS_MAX),
                termination_grace_period_seconds: Some(1),
                // The pod must run where its volume is. The members' anti-affinity could make it
                // unschedulable.
                affinity: None,
                topology_spread_constraints: None,
                init_containers: None,
                containers: vec![self.operator_container(verb, &arguments, mounts)],
                volumes: Some(volumes),
                ..template.spec.unwrap_or_default()
            }),
            status: None,
        }
    }

    /// Builds a container that runs one subcommand of the operator binary.
    pub(super) fn operator_container(
        &self,
        verb: &str,
        arguments: &[String],
        mounts: Vec<VolumeMount>,
    ) -> Container {
        // Kubernetes expands `$(NAME)` in arguments, so escape `$` as `$$`.
        let arguments = arguments.iter().map(|argument| argument.replace('$', "$$"));
        Container {
            name: verb.to_owned(),
            image: Some(self.settings.operator_image.clone()),
            image_pull_policy: Some(pull_policy(self)),
            args: Some(std::iter::once(verb.to_owned()).chain(arguments).collect()),
            resources: requests::of_node(self),
            security_context: Some(security_context::of_container(self)),
            termination_message_policy: Some("FallbackToLogsOnError".to_owned()),
            volume_mounts: Some(mounts),
            ..Container::default()
        }
    }

    /// Returns the labels for backup pods. No Service selects them, but the REST port's
    /// NetworkPolicy admits them.
    pub(super) fn backup_labels(&self) -> BTreeMap<String, String> {
        let mut labels = self.kept_labels();
        labels.insert(label::COMPONENT.to_owned(), "backup".to_owned());
        labels
    }
}
