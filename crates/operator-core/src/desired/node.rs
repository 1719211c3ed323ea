//! A node's containers: the `format` init container, which prepares the data directory, and the
//! `dmq-metadata` server.

use dmq_crd::names::{MANAGEMENT_PORT, label};
use dmq_crd::{PullPolicy, StoreKind};
use k8s_openapi::api::core::v1::{
    Container, ContainerPort, EnvVar, EnvVarSource, HTTPGetAction, ObjectFieldSelector, Probe,
    SecretKeySelector, VolumeMount,
};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::config::FILE;
use super::meta::{Desired, FIRST_INCARNATION};
use super::volumes::{
    CA_DIR, CONFIG, CONFIG_DIR, CREDENTIALS_DIR, DATA, DATA_DIR, LOG, LOG_DIR, OPERATOR_TOKEN,
    POSTGRES_SOCKET, SOCKET_DIR, STORE_CA, STORE_CREDENTIALS, TMP, TOKEN_DIR, mount,
    mount_read_only,
};
use super::{effective, requests, security_context};

/// Name of the main container.
pub const NODE: &str = "dmq-metadata";
/// Name of the init container that formats the data directory.
pub const FORMAT: &str = "format";
/// Name of the peer port.
pub(super) const RAFT: &str = "raft";
/// Name of the client port.
pub(super) const REST: &str = "rest";
/// Name of the health and metrics port.
pub(super) const MANAGEMENT: &str = "management";
/// Name of the port on which a node forwards requests to the controller.
pub(super) const CONTROLLER: &str = "controller";
/// Name of the port for Kafka brokers.
pub(super) const KAFKA: &str = "kafka";

/// Environment variable that passes the pod's ordinal to the node.
const POD_INDEX: &str = "DMQ_KRAFT_POD_INDEX";
/// Environment variable that enables the [`CONTROLLER`] port. Moving it to the config file would
/// restart the pods of existing quorums.
const CONTROLLER_PORT: &str = "DMQ_SERVER_CONTROLLER_PORT";
/// Environment variable that holds the username for an external database.
const STORE_USER: &str = "STORE_USER";
/// Startup probe budget. Replaying a long log can take up to half an hour.
const STARTUP_SECONDS: i32 = 1800;

/// Builds the init container that runs on every pod start. It formats only an empty directory, and
/// fails if the directory belongs to another node.
pub(super) fn format(desired: &Desired<'_>) -> Container {
    let incarnation = format!("--incarnation={}", desired.incarnation);
    let mut command = vec!["format", "--if-empty"];
    // Omit the flag for the first incarnation, so that existing pod templates do not change.
    if desired.incarnation != FIRST_INCARNATION {
        command.push(&incarnation);
    }
    Container {
        args: Some(arguments(&command)),
        env: Some(vec![pod_index()]),
        volume_mounts: Some(vec![
            mount_read_only(CONFIG, CONFIG_DIR),
            mount(LOG, LOG_DIR),
        ]),
        ..container(desired, FORMAT)
    }
}

/// Builds the main container.
pub(super) fn node(desired: &Desired<'_>) -> Container {
    let spec = &desired.cluster.spec;
    let own = environment(desired);
    let ours = |env: &&EnvVar| own.iter().any(|own| own.name == env.name);
    let given = spec.pod.env.iter().filter(|env| !ours(env));
    let mut ports = vec![
        port(REST, spec.service.rest_port),
        port(RAFT, spec.service.raft_port),
        port(MANAGEMENT, MANAGEMENT_PORT),
        port(CONTROLLER, spec.service.controller_port()),
    ];
    ports.extend(desired.kafka_listener().map(|it| port(KAFKA, it.port)));
    Container {
        args: Some(
            [
                arguments(&["serve"]),
                desired.protection_flags(),
                desired.java_flags(),
            ]
            .concat(),
        ),
        env: Some(own.iter().chain(given).cloned().collect()),
        ports: Some(ports),
        startup_probe: Some(probe("/livez", 1, 3, STARTUP_SECONDS)),
        // Checks only the event loop and the disk. If it checked the quorum, a network partition
        // would restart every node.
        liveness_probe: Some(probe("/livez", 10, 5, 6)),
        // Probe every second, because rolling updates wait for readiness.
        readiness_probe: Some(probe("/readyz", 1, 3, 3)),
        volume_mounts: Some(mounts(desired)),
        ..container(desired, NODE)
    }
}

/// Returns the image pull policy, which all containers in the pod share.
pub(super) fn pull_policy(desired: &Desired<'_>) -> String {
    let policy = match desired.cluster.spec.image.pull_policy {
        PullPolicy::Always => "Always",
        PullPolicy::IfNotPresent => "IfNotPresent",
        PullPolicy::Never => "Never",
    };
    policy.to_owned()
}

fn container(desired: &Desired<'_>, name: &str) -> Container {
    Container {
        name: name.to_owned(),
        image: Some(effective::image(desired.cluster, desired.settings)),
        image_pull_policy: Some(pull_policy(desired)),
        // A ResourceQuota may require these on every container. Setting them on the init container
        // does not raise the pod's total.
        resources: requests::of_node(desired),
        security_context: Some(security_context::of_container(desired)),
        termination_message_policy: Some("FallbackToLogsOnError".to_owned()),
        ..Container::default()
    }
}

fn mounts(desired: &Desired<'_>) -> Vec<VolumeMount> {
    let mut mounts = vec![
        mount_read_only(CONFIG, CONFIG_DIR),
        mount_read_only(OPERATOR_TOKEN, TOKEN_DIR),
        mount(LOG, LOG_DIR),
        mount(TMP, "/tmp"),
    ];
    match effective::store(desired.cluster) {
        StoreKind::Sqlite(_) => mounts.push(mount(DATA, DATA_DIR)),
        StoreKind::Sidecar(_) => mounts.push(mount(POSTGRES_SOCKET, SOCKET_DIR)),
        StoreKind::External(external) => {
            mounts.push(mount_read_only(STORE_CREDENTIALS, CREDENTIALS_DIR));
            let ca = external.ca_secret_ref.as_ref();
            mounts.extend(ca.map(|_| mount_read_only(STORE_CA, CA_DIR)));
        }
    }
    let extra = [desired.protection_volumes(), desired.java_volumes()].concat();
    mounts.extend(extra.into_iter().map(|(_, mount)| mount));
    mounts
}

/// Returns `command` with the `--config` flag appended.
pub(super) fn arguments(command: &[&str]) -> Vec<String> {
    let file = ["--config".to_owned(), format!("{CONFIG_DIR}/{FILE}")];
    let command = command.iter().map(|word| (*word).to_owned());
    command.chain(file).collect()
}

/// Returns the settings that vary per pod, come from a Secret, or cannot go in the config file.
fn environment(desired: &Desired<'_>) -> Vec<EnvVar> {
    let controller_port = EnvVar {
        name: CONTROLLER_PORT.to_owned(),
        value: Some(desired.cluster.spec.service.controller_port().to_string()),
        value_from: None,
    };
    let mut environment = vec![pod_index(), controller_port];
    if let StoreKind::External(external) = effective::store(desired.cluster) {
        environment.push(user_name(external.credentials_secret_ref.name.clone()));
    }
    environment.extend(desired.protection_variables());
    environment
}

fn user_name(secret: String) -> EnvVar {
    EnvVar {
        name: STORE_USER.to_owned(),
        value: None,
        value_from: Some(EnvVarSource {
            secret_key_ref: Some(SecretKeySelector {
                name: secret,
                key: "username".to_owned(),
                optional: None,
            }),
            ..EnvVarSource::default()
        }),
    }
}

fn pod_index() -> EnvVar {
    EnvVar {
        name: POD_INDEX.to_owned(),
        value: None,
        value_from: Some(EnvVarSource {
            field_ref: Some(ObjectFieldSelector {
                api_version: Some("v1".to_owned()),
                field_path: format!("metadata.labels['{}']", label::POD_INDEX),
            }),
            ..EnvVarSource::default()
        }),
    }
}

fn port(name: &str, number: u16) -> ContainerPort {
    ContainerPort {
        name: Some(name.to_owned()),
        container_port: i32::from(number),
        protocol: Some("TCP".to_owned()),
        ..ContainerPort::default()
    }
}

fn probe(path: &str, period: i32, timeout: i32, failures: i32) -> Probe {
    Probe {
        http_get: Some(HTTPGetAction {
            path: Some(path.to_owned()),
            port: IntOrString::String(MANAGEMENT.to_owned()),
            scheme: Some("HTTP".to_owned()),
            ..HTTPGetAction::default()
        }),
        period_seconds: Some(period),
        timeout_seconds: Some(timeout),
        failure_threshold: Some(failures),
        ..Probe::default()
    }
}
