//! Resource names, labels, annotations and ports used by a quorum.

use k8s_openapi::jiff::Timestamp;

use crate::{Port, TokenRole};

/// Value of [`label::NAME`] on every resource that the operator manages.
pub const APP: &str = "dmq-metadata";
/// Field manager for owned resources.
pub const FIELD_MANAGER: &str = "dmq-operator";
/// Field manager for the status.
pub const STATUS_FIELD_MANAGER: &str = "dmq-operator-status";
/// Field manager for the `BackupHealthy` condition and for backup statuses.
pub const BACKUP_FIELD_MANAGER: &str = "dmq-operator-backup";
/// Keeps a deleted quorum running while its brokers shut down.
pub const BROKERS_FINALIZER: &str = "dmq.io/broker-shutdown";
/// Keeps a `DmqUser` until its access is revoked, or a `DmqTopic` until its topic is deleted.
pub const CLEAN_UP_FINALIZER: &str = "dmq.io/clean-up";

/// Label keys.
pub mod label {
    /// Set to [`super::APP`] on every resource that the operator manages.
    pub const NAME: &str = "app.kubernetes.io/name";
    /// Name of the custom resource. Set only on resources that are deleted with it, because Argo CD
    /// treats an unowned resource with this label as part of the application of that name and
    /// prunes it.
    pub const INSTANCE: &str = "app.kubernetes.io/instance";
    /// Name of the custom resource. Set on resources that may outlive it: the PVCs, the
    /// ConfigMaps that identify their quorum, and the Secrets.
    pub const CLUSTER: &str = "dmq.io/cluster";
    /// Set to `dmq-operator` on every resource that the operator manages.
    pub const MANAGED_BY: &str = "app.kubernetes.io/managed-by";
    /// Set to `metadata`, or to `backup` on a pod that writes a backup to a PVC.
    pub const COMPONENT: &str = "app.kubernetes.io/component";
    /// Set to `true` on the pod that the `<name>-controller` Service selects, and absent on the
    /// others.
    pub const CONTROLLER: &str = "dmq.io/controller";
    /// Set by users on a broker's pod to the name of its quorum, for the pod's readiness gate.
    pub const BROKER_OF: &str = "dmq.io/broker-of";
    /// Set by users to `true` on a broker's pod, so that the operator decides when it may stop.
    pub const SAFE_STOP: &str = "dmq.io/safe-stop";
    /// On the Secret of a `DmqUser`, with that resource's name.
    pub const USER: &str = "dmq.io/user";
    /// Lets the `DmqUser` with this name take its password from a Secret.
    pub const PASSWORD_FOR: &str = "dmq.io/password-for";
    /// The pod's ordinal, set by Kubernetes.
    pub const POD_INDEX: &str = "apps.kubernetes.io/pod-index";
    /// The pod's template revision, set by Kubernetes.
    pub const REVISION: &str = "controller-revision-hash";
}

/// Annotation keys.
pub mod annotation {
    /// Changing this on the custom resource triggers a rolling restart, like
    /// `kubectl rollout restart`.
    pub const RESTARTED_AT: &str = "dmq.io/restartedAt";
    /// Setting this to `true` on the custom resource allows downgrades and skipping minor versions.
    pub const ALLOW_UNSAFE_UPGRADE: &str = "dmq.io/allow-unsafe-upgrade";
    /// Set on the custom resource to approve a pod revision when `spec.updateStrategy.type` is
    /// `Supervised`.
    pub const APPROVED_REVISION: &str = "dmq.io/approved-revision";
    /// Set on the custom resource for a dry run: the operator changes nothing and reports its next
    /// steps in the `Paused` condition.
    pub const PLAN_ONLY: &str = "dmq.io/plan-only";
    /// Set by users on a broker's pod to the difference between its broker ID and its ordinal.
    pub const BROKER_ID_BASE: &str = "dmq.io/broker-id-base";
    /// On a pod with [`super::label::SAFE_STOP`], the zone of its Kubernetes node, or `-` if that has
    /// none.
    pub const ZONE: &str = "dmq.io/zone";
    /// On the brokers' PodDisruptionBudget, the comma-separated IDs of the brokers that have
    /// replicas. Absent without a controller.
    pub const BROKERS_WITH_REPLICAS: &str = "dmq.io/brokers-with-replicas";
    /// Set by users on the custom resource to the name of a Secret. If brokers are waiting to start
    /// and it does not exist, the operator creates it with random passwords.
    pub const KAFKA_PASSWORDS: &str = "dmq.io/kafka-passwords";
    /// How clients reach the brokers, as `PROTOCOL://host:port`, for the Secrets of `DmqUser`s.
    pub const KAFKA_BOOTSTRAP: &str = "dmq.io/kafka-bootstrap";
    /// Set by users on the custom resource to the domain of the brokers' pods. Like the passwords,
    /// the operator then creates [`super::replication_tls`], with a certificate for that domain.
    pub const KAFKA_REPLICATION_DOMAIN: &str = "dmq.io/kafka-replication-domain";
    /// Set by users on the custom resource to the name of the Secret with the certificate that
    /// brokers present to clients. The operator copies each valid one to [`super::broker_tls`], which
    /// has this annotation too. With the name [`super::broker_authority`], it issues one instead.
    pub const KAFKA_CERTIFICATE: &str = "dmq.io/kafka-certificate";
    /// Set by the `dmq-kafka` chart on its StatefulSet, to the protocol of the listener `CLIENT`. The
    /// operator then restarts no broker into a protocol that its clients do not use.
    pub const CLIENT_PROTOCOL: &str = "dmq.io/client-protocol";
    /// On a pod of the `dmq-kafka` chart, its broker's configuration.
    pub const SERVER_PROPERTIES: &str = "dmq.io/server-properties";
    /// On a Secret that brokers read only at startup, when each of its earlier versions was replaced
    /// and when it stops working.
    pub const EARLIER_VERSIONS: &str = "dmq.io/earlier-versions";
    /// On a broker's pod, a checksum of the credentials with which it logs in to other brokers.
    pub const CREDENTIALS: &str = "dmq.io/credentials";
    /// Set by users, to the same value, on the custom resource and on its brokers' StatefulSet. The
    /// status then describes both for tools that follow kstatus.
    pub const BROKER_REVISION: &str = "dmq.io/broker-revision";
    /// What earlier operators recorded on [`super::broker_tls`] in place of [`EARLIER_VERSIONS`].
    pub const PREVIOUS_EXPIRY: &str = "dmq.io/previous-certificate-expiry";
    /// Set by users on the custom resource to the comma-separated hosts at which clients reach the
    /// brokers. A renewed certificate must still cover those that the current one covers, and
    /// an issued one covers them all.
    pub const KAFKA_CERTIFICATE_HOSTS: &str = "dmq.io/kafka-certificate-hosts";
    /// Set by users on the custom resource to the configs that `brokers/default` must have, with
    /// `name=value` on each line.
    pub const CLUSTER_CONFIGS: &str = "dmq.io/cluster-configs";
    /// On the custom resource, the comma-separated names from [`CLUSTER_CONFIGS`] that the operator
    /// must reset if they are removed there. Only the operator sets it.
    pub const MANAGED_CONFIGS: &str = "dmq.io/managed-configs";
    /// Digest of the inputs from which a task pod was built.
    pub const TASK: &str = "dmq.io/task";
    /// Set on the custom resource to a pod ordinal to rebuild that member on an empty volume. Each
    /// request runs once; see [`Replacement`](crate::status::Replacement).
    pub const REPLACE: &str = "dmq.io/replace";
    /// Set on the custom resource to `<cluster id>:<ordinal>` to recover from that member after the
    /// majority is permanently lost. Each request runs once; see
    /// [`recovery_request`](crate::DmqMetadataClusterStatus::recovery_request).
    pub const RECOVER_QUORUM: &str = "dmq.io/recover-quorum";
    /// Set on the custom resource to `<pod UID>:<incarnation number>:<deadline in Unix seconds>` by
    /// `kubectl dmq kafka rebuild`. The operator replaces the quorum's data with
    /// [`super::REBUILT_BACKUP`] from that pod's volume, in an incarnation above the given one.
    pub const REBUILD_FROM: &str = "dmq.io/rebuild-from";
    /// Hash of the settings that require a restart, set on the pod template.
    pub const CONFIG_HASH: &str = "dmq.io/config-hash";
    /// On a pod, records the last address update and its time; updating the pod makes the kubelet
    /// refresh its mounted files. On a node config ConfigMap, holds a hash of the addresses in the
    /// file.
    pub const ADDRESSES: &str = "dmq.io/addresses";
    /// Records the TLS modes and whether authentication is required, on the pod template. Absent if
    /// both are disabled.
    pub const PROTECTION: &str = "dmq.io/protection";
    /// On a pod, the time it was last notified of a Secret change. On an operator-managed Secret,
    /// the time it was written.
    pub const CHANGED_AT: &str = "dmq.io/secret-changed-at";
    /// ID of the DMQ cluster whose data a resource holds. Set on resources that may outlive the
    /// custom resource.
    pub const CLUSTER_ID: &str = "dmq.io/cluster-id";
    /// The time at which a scheduled `DmqMetadataBackup` was due.
    pub const SCHEDULED_FOR: &str = "dmq.io/scheduled-for";
    /// The result of a finished `DmqMetadataBackup`, which survives if the resource is recreated
    /// without its status. Only the operator sets it.
    pub const RESULT: &str = "dmq.io/result";
    /// On a PVC, the UID that it had when the operator first saw it. A PVC that is restored from a
    /// backup of the Kubernetes cluster has a new UID, but keeps this annotation.
    pub const FIRST_UID: &str = "dmq.io/first-uid";
    /// The container port that the `<name>-controller` Service targets. Absent while the Service
    /// selects only the labelled pod.
    pub const CONTROLLER_PORT: &str = "dmq.io/controller-port";
}

/// Secret keys, which are also the file names inside the pods.
pub mod key {
    /// The certificate, followed by any intermediates.
    pub const CERTIFICATE: &str = "tls.crt";
    /// The certificate's private key.
    pub const PRIVATE_KEY: &str = "tls.key";
    /// The trusted CA certificates.
    pub const AUTHORITIES: &str = "ca.crt";
    /// Accounts in the `auth.file` format.
    pub const ACCOUNTS: &str = "accounts.yaml";
    /// A bearer token.
    pub const TOKEN: &str = "token";
    /// The Kafka brokers' PKCS#8 private key, followed by their certificate chain.
    pub const KEYSTORE: &str = "keystore.pem";
    /// In the ConfigMap [`kafka`](super::kafka), the ID that brokers format their storage with.
    pub const KAFKA_CLUSTER_ID: &str = "cluster.id";
    /// In the ConfigMap [`kafka`](super::kafka), the value of the broker config of this name.
    pub const KAFKA_BOOTSTRAP_SERVERS: &str = "controller.quorum.bootstrap.servers";
    /// In the ConfigMap [`kafka`](super::kafka), the broker configs for reaching the quorum.
    pub const KAFKA_PROPERTIES: &str = "broker.properties";
}

/// Strips surrounding whitespace and quotes.
pub fn bare(text: &str) -> &str {
    text.trim_matches(|letter: char| letter.is_whitespace() || matches!(letter, '"' | '\''))
}

/// Port on which nodes serve health checks and metrics.
pub const MANAGEMENT_PORT: u16 = 8090;
/// Port on which a node forwards requests to the controller; see
/// [`crate::Service::controller_port`].
pub const CONTROLLER_PORT: u16 = 8091;

/// Returns `<name>`, the name of the StatefulSet and the client Service.
pub fn stateful_set(name: &str) -> String {
    name.to_owned()
}

/// Returns `<name>-raft`, the headless Service.
pub fn raft_service(name: &str) -> String {
    format!("{name}-raft")
}

/// Returns `<name>-controller`, the Service that routes to the controller.
pub fn controller_service(name: &str) -> String {
    format!("{name}-controller")
}

/// Returns `<name>-config-<hash>`, the ConfigMap that holds the node config. `hash` is the value of
/// [`annotation::CONFIG_HASH`].
pub fn config(name: &str, hash: &str) -> String {
    format!("{name}-config-{hash}")
}

/// Whether `config_map` names one of the quorum's node config ConfigMaps. Earlier releases used a
/// single one, `<name>-config`.
pub fn is_config(name: &str, config_map: &str) -> bool {
    let rest = config_map.strip_prefix(name);
    let rest = rest.and_then(|rest| rest.strip_prefix("-config"));
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
}

/// Returns `<name>-operator-token`, the Secret that holds the bearer token for admin endpoints.
pub fn operator_token(name: &str) -> String {
    format!("{name}-operator-token")
}

/// Returns `<name>-<role>-token`, the Secret that holds an application token.
pub fn token(name: &str, role: TokenRole) -> String {
    format!("{name}-{}-token", role.as_str())
}

/// Returns `<name>-java-services`, the ConfigMap that holds `services.json` for Java brokers and
/// clients.
pub fn java_services(name: &str) -> String {
    format!("{name}-java-services")
}

/// Returns `<name>-mounted-accounts`, the Secret that holds the nodes' `auth.file`.
pub fn mounted_accounts(name: &str) -> String {
    format!("{name}-mounted-accounts")
}

/// Returns `<name>-mounted-<port>`, the Secret that holds the nodes' certificate and trusted CAs.
pub fn mounted_certificate(name: &str, port: Port) -> String {
    format!("{name}-mounted-{port}")
}

/// Returns `<name>-<port>-authority`, the Secret that holds the operator's CA and its private key.
/// It is never mounted in a pod.
pub fn authority(name: &str, port: Port) -> String {
    format!("{name}-{port}-authority")
}

/// Returns `<name>-<port>-issued`, the name of the cert-manager Certificate and of the resulting
/// Secret.
pub fn issued(name: &str, port: Port) -> String {
    format!("{name}-{port}-issued")
}

/// Returns `<name>-client-ca`, the Secret that holds the CAs that clients must trust.
pub fn client_ca(name: &str) -> String {
    format!("{name}-client-ca")
}

/// Directory in which Kafka brokers must mount the Secret [`kafka`].
pub const KAFKA_TLS_DIR: &str = "/etc/kafka/dmq-tls";

/// Returns `<name>-kafka`, the name of the bootstrap Service, the ConfigMap and the Secret for
/// Kafka brokers.
pub fn kafka(name: &str) -> String {
    format!("{name}-kafka")
}

/// Returns `<name>-kafka-trust`, the Secret that holds the CAs that running brokers may depend on,
/// with the keys of those that the operator created. It is never mounted in a pod.
pub fn kafka_trust(name: &str) -> String {
    format!("{name}-kafka-trust")
}

/// Returns `<name>-kafka-broker-issued`, the name of the cert-manager Certificate for the brokers
/// and of the resulting Secret.
pub fn kafka_broker_issued(name: &str) -> String {
    format!("{name}-kafka-broker-issued")
}

/// Returns `<name>-broker`, the common name in the Kafka brokers' certificate.
pub fn kafka_broker(name: &str) -> String {
    format!("{name}-broker")
}

/// Returns `<name>-identity-1`, the immutable ConfigMap that identifies the quorum.
pub fn identity(name: &str) -> String {
    identity_of(name, 1)
}

/// Returns the name of the identity ConfigMap for an incarnation. Each forced recovery increments
/// `number`.
pub fn identity_of(name: &str, number: u32) -> String {
    format!("{name}-identity-{number}")
}

/// Returns `<name>-voters-1`, the immutable ConfigMap that lists the initial voters.
pub fn voters(name: &str) -> String {
    voters_of(name, 1)
}

/// Returns the name of the voters ConfigMap for an incarnation.
pub fn voters_of(name: &str, number: u32) -> String {
    format!("{name}-voters-{number}")
}

/// Returns `<name>-<ordinal>-recover`, the pod that runs recovery on that ordinal's volume. The
/// name cannot collide with a StatefulSet pod.
pub fn recovery_pod(name: &str, ordinal: i32) -> String {
    format!("{}-recover", pod(name, ordinal))
}

/// The file on a member's log volume from which a rebuild restores the quorum.
pub const REBUILT_BACKUP: &str = "/var/lib/dmq/log/rebuilt.backup";

/// Returns `<name>-restore`, the pod that initialises the quorum from a backup.
pub fn restore_pod(name: &str) -> String {
    format!("{name}-restore")
}

/// Returns `<name>-metadata`, the pods' ServiceAccount, which has no permissions.
pub fn service_account(name: &str) -> String {
    format!("{name}-metadata")
}

/// Returns `<name>`, the PodDisruptionBudget.
pub fn pod_disruption_budget(name: &str) -> String {
    name.to_owned()
}

/// Returns `<name>-safe-stop`, the PodDisruptionBudget of the Kafka brokers.
pub fn broker_budget(name: &str) -> String {
    format!("{name}-safe-stop")
}

/// The Secret with the last valid certificate from [`annotation::KAFKA_CERTIFICATE`].
pub fn broker_tls(name: &str) -> String {
    format!("{name}-broker-tls")
}

/// The Secret with the CA from which the operator issues [`broker_tls`].
pub fn broker_authority(name: &str) -> String {
    format!("{name}-broker-authority")
}

/// The Secret with the key store and the CA for the traffic between brokers.
pub fn replication_tls(name: &str) -> String {
    format!("{name}-replication-tls")
}

/// Returns the name of the Secret of the `DmqUser` with this name.
pub fn user_secret(user: &str) -> String {
    format!("{user}-kafka-user")
}

/// Returns `<name>-peers`, the NetworkPolicy for the Raft port.
pub fn peers_policy(name: &str) -> String {
    format!("{name}-peers")
}

/// Returns `<name>-clients`, the NetworkPolicy for all ports except the Raft port.
pub fn clients_policy(name: &str) -> String {
    format!("{name}-clients")
}

/// Returns `<name>-<YYYYMMDD>-<HHMM>`, the name of a scheduled `DmqMetadataBackup`.
pub fn scheduled_backup(name: &str, due: Timestamp) -> String {
    format!("{name}-{}", due.strftime("%Y%m%d-%H%M"))
}

/// Returns the pod name `<name>-<ordinal>`.
pub fn pod(name: &str, ordinal: i32) -> String {
    format!("{name}-{ordinal}")
}

/// Returns `<template>-<name>-<ordinal>`, the name that Kubernetes gives a pod's PVC.
pub fn claim(template: &str, name: &str, ordinal: i32) -> String {
    format!("{template}-{}", pod(name, ordinal))
}

/// Converts a pod ordinal to a node ID. Ordinals start at 0 and node IDs at 1.
pub fn node_id(ordinal: i32) -> u32 {
    u32::try_from(ordinal + 1).unwrap_or_default()
}

/// Converts a node ID to a pod ordinal.
pub fn ordinal(node_id: u32) -> i32 {
    i32::try_from(node_id).map_or(-1, |id| id - 1)
}

/// Returns the label selector for the pods and the other resources that are deleted with the custom
/// resource.
pub fn selector(name: &str) -> String {
    format!("{}={APP},{}={name}", label::NAME, label::INSTANCE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn is_config_matches_only_node_config_maps() {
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
