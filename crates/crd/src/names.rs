//! Names of everything that belongs to a quorum: children, labels, annotations, ports.

use k8s_openapi::jiff::Timestamp;

use crate::{Port, TokenRole};

/// Value of [`label::NAME`] on everything of ours.
pub const APP: &str = "dmq-metadata";
/// Field manager of children.
pub const FIELD_MANAGER: &str = "dmq-operator";
/// Field manager of the status.
pub const STATUS_FIELD_MANAGER: &str = "dmq-operator-status";
/// Field manager of the condition `BackupHealthy`, and of the status of backups.
pub const BACKUP_FIELD_MANAGER: &str = "dmq-operator-backup";

/// Labels.
pub mod label {
    /// [`super::APP`] on everything of ours.
    pub const NAME: &str = "app.kubernetes.io/name";
    /// Name of the object, on children that never outlive it. An object with this label and without an owner looks to Argo CD
    /// like a part of the application of that name, and Argo CD deletes it.
    pub const INSTANCE: &str = "app.kubernetes.io/instance";
    /// Name of the object, on children that may outlive it: the claims, and the ConfigMaps that say which quorum they belong to.
    pub const CLUSTER: &str = "dmq.io/cluster";
    /// `dmq-operator` on everything of ours.
    pub const MANAGED_BY: &str = "app.kubernetes.io/managed-by";
    /// Part of the whole: `metadata`, or `backup` on a pod that writes to a claim.
    pub const COMPONENT: &str = "app.kubernetes.io/component";
    /// `true` on the pod that the Service `<name>-controller` selects, absent elsewhere.
    pub const CONTROLLER: &str = "dmq.io/controller";
    /// Ordinal of a pod; set by Kubernetes.
    pub const POD_INDEX: &str = "apps.kubernetes.io/pod-index";
    /// Revision of a pod's template; set by Kubernetes.
    pub const REVISION: &str = "controller-revision-hash";
}

/// Annotations.
pub mod annotation {
    /// On the object: any new value restarts the pods one by one, like `kubectl rollout restart`.
    pub const RESTARTED_AT: &str = "dmq.io/restartedAt";
    /// On the object: `true` lets versions go down or skip a minor release.
    pub const ALLOW_UNSAFE_UPGRADE: &str = "dmq.io/allow-unsafe-upgrade";
    /// On the object: the revision of the pods that a user approves of, for `spec.updateStrategy.type: Supervised`.
    pub const APPROVED_REVISION: &str = "dmq.io/approved-revision";
    /// On the object: the operator changes nothing, and says in the condition `Paused` what it would do next.
    pub const PLAN_ONLY: &str = "dmq.io/plan-only";
    /// On the pod of a task: the digest of what it was made from.
    pub const TASK: &str = "dmq.io/task";
    /// On the object: the ordinal of a pod whose member gets an empty volume. The request is done once; see
    /// [`Replacement`](crate::status::Replacement).
    pub const REPLACE: &str = "dmq.io/replace";
    /// On the object: `<cluster id>:<ordinal>`, the member with which a quorum goes on that lost its majority for good. The request is
    /// done once; see [`recovery_request`](crate::DmqMetadataClusterStatus::recovery_request).
    pub const RECOVER_QUORUM: &str = "dmq.io/recover-quorum";
    /// On the pod template: hash of the configuration that takes effect only after a restart.
    pub const CONFIG_HASH: &str = "dmq.io/config-hash";
    /// On the pods: the addresses that the pod was told of last, and when. A change of a pod makes Kubernetes renew the files in it.
    /// On a ConfigMap with a nodes' file: a hash of the addresses in it.
    pub const ADDRESSES: &str = "dmq.io/addresses";
    /// On the pod template: the modes of TLS, and whether accounts are needed. Absent without either.
    pub const PROTECTION: &str = "dmq.io/protection";
    /// On the pods: when the pod was told last that a Secret has changed. On the Secrets of the operator: when they were written.
    pub const CHANGED_AT: &str = "dmq.io/secret-changed-at";
    /// On children that may outlive the object: name of the DMQ cluster whose data they hold.
    pub const CLUSTER_ID: &str = "dmq.io/cluster-id";
    /// On a `DmqMetadataBackup` that the operator made: the time for which it was due.
    pub const SCHEDULED_FOR: &str = "dmq.io/scheduled-for";
    /// On the Service `<name>-controller`: the port of the nodes that the Service leads to. Absent while the Service leads to the
    /// labelled pod only.
    pub const CONTROLLER_PORT: &str = "dmq.io/controller-port";
}

/// Keys of Secrets, and names of their files in the pods.
pub mod key {
    /// A certificate, then the intermediate ones.
    pub const CERTIFICATE: &str = "tls.crt";
    /// The private key of that certificate.
    pub const PRIVATE_KEY: &str = "tls.key";
    /// The trusted authorities.
    pub const AUTHORITIES: &str = "ca.crt";
    /// Accounts in the form of `auth.file`.
    pub const ACCOUNTS: &str = "accounts.yaml";
    /// A bearer token.
    pub const TOKEN: &str = "token";
}

/// A text without the spaces and quotes around it.
pub fn bare(text: &str) -> &str {
    text.trim_matches(|letter: char| letter.is_whitespace() || matches!(letter, '"' | '\''))
}

/// Port of the nodes' health and metrics.
pub const MANAGEMENT_PORT: u16 = 8090;
/// Port on which a node forwards requests to the controller; see [`crate::Service::controller_port`].
pub const CONTROLLER_PORT: u16 = 8091;

/// `<name>`: the StatefulSet and the client Service.
pub fn stateful_set(name: &str) -> String {
    name.to_owned()
}

/// `<name>-raft`: the headless Service.
pub fn raft_service(name: &str) -> String {
    format!("{name}-raft")
}

/// `<name>-controller`: the Service whose requests reach the controller.
pub fn controller_service(name: &str) -> String {
    format!("{name}-controller")
}

/// `<name>-config-<hash>`: the ConfigMap with the nodes' file. `hash` is that of [`annotation::CONFIG_HASH`].
pub fn config(name: &str, hash: &str) -> String {
    format!("{name}-config-{hash}")
}

/// Whether a ConfigMap of the quorum has a nodes' file. Earlier releases had one, `<name>-config`.
pub fn is_config(name: &str, config_map: &str) -> bool {
    let rest = config_map.strip_prefix(name);
    let rest = rest.and_then(|rest| rest.strip_prefix("-config"));
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
}

/// `<name>-operator-token`: the Secret with the bearer token of admin routes.
pub fn operator_token(name: &str) -> String {
    format!("{name}-operator-token")
}

/// `<name>-<role>-token`: the Secret with a token for applications.
pub fn token(name: &str, role: TokenRole) -> String {
    format!("{name}-{}-token", role.as_str())
}

/// `<name>-java-services`: the ConfigMap with the `services.json` of Java brokers and clients.
pub fn java_services(name: &str) -> String {
    format!("{name}-java-services")
}

/// `<name>-mounted-accounts`: the Secret with the nodes' `auth.file`.
pub fn mounted_accounts(name: &str) -> String {
    format!("{name}-mounted-accounts")
}

/// `<name>-mounted-<port>`: the Secret with the certificate and the authorities that the nodes use.
pub fn mounted_certificate(name: &str, port: Port) -> String {
    format!("{name}-mounted-{port}")
}

/// `<name>-<port>-authority`: the Secret with the operator's authority and its key. No pod mounts it.
pub fn authority(name: &str, port: Port) -> String {
    format!("{name}-{port}-authority")
}

/// `<name>-<port>-issued`: the Certificate for cert-manager, and the Secret that cert-manager makes of it.
pub fn issued(name: &str, port: Port) -> String {
    format!("{name}-{port}-issued")
}

/// `<name>-client-ca`: the Secret with the authorities that clients must trust.
pub fn client_ca(name: &str) -> String {
    format!("{name}-client-ca")
}

/// `<name>-identity-1`: the ConfigMap that names the quorum. It is created once and never changed.
pub fn identity(name: &str) -> String {
    identity_of(name, 1)
}

/// The same for a later incarnation, which a forced recovery begins: 2 for the next one.
pub fn identity_of(name: &str, number: u32) -> String {
    format!("{name}-identity-{number}")
}

/// `<name>-voters-1`: the ConfigMap with the first voters. It is created once and never changed.
pub fn voters(name: &str) -> String {
    voters_of(name, 1)
}

/// The same for a later incarnation.
pub fn voters_of(name: &str, number: u32) -> String {
    format!("{name}-voters-{number}")
}

/// `<name>-<ordinal>-recover`: the pod that recovers the volume of this pod. No pod of a StatefulSet has such a name.
pub fn recovery_pod(name: &str, ordinal: i32) -> String {
    format!("{}-recover", pod(name, ordinal))
}

/// `<name>-restore`: the pod that begins the quorum with a backup.
pub fn restore_pod(name: &str) -> String {
    format!("{name}-restore")
}

/// `<name>-metadata`: the ServiceAccount of the pods, which has no rights.
pub fn service_account(name: &str) -> String {
    format!("{name}-metadata")
}

/// `<name>`: the PodDisruptionBudget.
pub fn pod_disruption_budget(name: &str) -> String {
    name.to_owned()
}

/// `<name>-peers`: the NetworkPolicy of the Raft port.
pub fn peers_policy(name: &str) -> String {
    format!("{name}-peers")
}

/// `<name>-clients`: the NetworkPolicy of the other ports.
pub fn clients_policy(name: &str) -> String {
    format!("{name}-clients")
}

/// `<name>-<day>-<minute>`: a `DmqMetadataBackup` of the schedule.
pub fn scheduled_backup(name: &str, due: Timestamp) -> String {
    format!("{name}-{}", due.strftime("%Y%m%d-%H%M"))
}

/// `<name>-<ordinal>`: a pod.
pub fn pod(name: &str, ordinal: i32) -> String {
    format!("{name}-{ordinal}")
}

/// `<template>-<name>-<ordinal>`: a claim of a pod, as Kubernetes names it.
pub fn claim(template: &str, name: &str, ordinal: i32) -> String {
    format!("{template}-{}", pod(name, ordinal))
}

/// Node id of the pod with this ordinal. Ordinals begin at 0, node ids at 1.
pub fn node_id(ordinal: i32) -> u32 {
    u32::try_from(ordinal + 1).unwrap_or_default()
}

/// Ordinal of the pod with this node id.
pub fn ordinal(node_id: u32) -> i32 {
    i32::try_from(node_id).map_or(-1, |id| id - 1)
}

/// Label selector of the pods, and of the other children that never outlive the object.
pub fn selector(name: &str) -> String {
    format!("{}={APP},{}={name}", label::NAME, label::INSTANCE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_nodes_file_is_told_from_other_config_maps() {
        for (config_map, is_file) in [
            ("meta-config", true),
            (&*config("meta", "0f"), true),
            ("meta-identity-1", false),
            ("meta-configuration", false),
            ("meta", false),
            ("other-config-0f", false),
        ] {
            assert_eq!(is_config("meta", config_map), is_file, "{config_map}");
        }
    }
}
