//! The containers of a node: `format`, which prepares the data directory, and `dmq-metadata`, which serves.

use dmq_crd::names::{MANAGEMENT_PORT, label};
use dmq_crd::{PullPolicy, StoreKind};
use k8s_openapi::api::core::v1::{
    Capabilities, Container, ContainerPort, EnvVar, EnvVarSource, HTTPGetAction,
    ObjectFieldSelector, Probe, SecretKeySelector, SecurityContext, VolumeMount,
};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::config::FILE;
use super::effective;
use super::meta::{Desired, FIRST_INCARNATION};
use super::volumes::{
    CA_DIR, CONFIG, CONFIG_DIR, CREDENTIALS_DIR, DATA, DATA_DIR, LOG, LOG_DIR, OPERATOR_TOKEN,
    POSTGRES_SOCKET, SOCKET_DIR, STORE_CA, STORE_CREDENTIALS, TMP, TOKEN_DIR, mount,
    mount_read_only,
};

/// Name of the main container.
pub const NODE: &str = "dmq-metadata";
/// Name of the container that formats.
pub const FORMAT: &str = "format";
/// Name of the port for the peers.
pub(super) const RAFT: &str = "raft";
/// Name of the port for clients.
pub(super) const REST: &str = "rest";
/// Name of the port of health and metrics.
pub(super) const MANAGEMENT: &str = "management";
/// Name of the port on which a node forwards requests to the controller.
pub(super) const CONTROLLER: &str = "controller";

/// The variable that tells a node the index of its pod.
const POD_INDEX: &str = "DMQ_KRAFT_POD_INDEX";
/// The variable that opens [`CONTROLLER`]. It must not be a key in the configuration file: an earlier release would refuse a file
/// with an unknown key, but it ignores an unknown variable.
const CONTROLLER_PORT: &str = "DMQ_SERVER_CONTROLLER_PORT";
/// The variable with the user of an external server.
const STORE_USER: &str = "STORE_USER";
/// A node may need half an hour to read a long log. Kubernetes restarts it only after that.
const STARTUP_SECONDS: i32 = 1800;

/// Runs first at every start of a pod. It writes only into an empty directory and refuses the directory of another node.
pub(super) fn format(desired: &Desired<'_>) -> Container {
    let incarnation = format!("--incarnation={}", desired.incarnation);
    let mut command = vec!["format", "--if-empty"];
    // The pods of a quorum of the first incarnation keep their template.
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

/// The main container.
pub(super) fn node(desired: &Desired<'_>) -> Container {
    let spec = &desired.cluster.spec;
    let own = environment(desired);
    let ours = |env: &&EnvVar| own.iter().any(|own| own.name == env.name);
    let given = spec.pod.env.iter().filter(|env| !ours(env));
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
        ports: Some(vec![
            port(REST, spec.service.rest_port),
            port(RAFT, spec.service.raft_port),
            port(MANAGEMENT, MANAGEMENT_PORT),
            port(CONTROLLER, spec.service.controller_port()),
        ]),
        startup_probe: Some(probe("/livez", 1, 3, STARTUP_SECONDS)),
        // It checks only event loop and disk. If it checked the quorum, a network partition would restart every node.
        liveness_probe: Some(probe("/livez", 10, 5, 6)),
        // Every second, because a roll waits for it.
        readiness_probe: Some(probe("/readyz", 1, 3, 3)),
        volume_mounts: Some(mounts(desired)),
        ..container(desired, NODE)
    }
}

/// When images are pulled. All containers of the pod have the same rule.
pub(super) fn pull_policy(desired: &Desired<'_>) -> String {
    let policy = match desired.cluster.spec.image.pull_policy {
        PullPolicy::Always => "Always",
        PullPolicy::IfNotPresent => "IfNotPresent",
        PullPolicy::Never => "Never",
    };
    policy.to_owned()
}

fn container(desired: &Desired<'_>, name: &str) -> Container {
    let spec = &desired.cluster.spec;
    Container {
        name: name.to_owned(),
        image: Some(effective::image(desired.cluster, desired.settings)),
        image_pull_policy: Some(pull_policy(desired)),
        // A quota may require this of every container. The pod as a whole needs no more for it.
        resources: spec.pod.resources.clone(),
        security_context: Some(confined()),
        termination_message_policy: Some("FallbackToLogsOnError".to_owned()),
        ..Container::default()
    }
}

/// The container has no rights except to its own volumes.
pub(super) fn confined() -> SecurityContext {
    SecurityContext {
        allow_privilege_escalation: Some(false),
        read_only_root_filesystem: Some(true),
        capabilities: Some(Capabilities {
            drop: Some(vec!["ALL".to_owned()]),
            add: None,
        }),
        ..SecurityContext::default()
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
    let further = [desired.protection_volumes(), desired.java_volumes()].concat();
    mounts.extend(further.into_iter().map(|(_, mount)| mount));
    mounts
}

/// A command with the configuration file of the nodes.
pub(super) fn arguments(command: &[&str]) -> Vec<String> {
    let file = ["--config".to_owned(), format!("{CONFIG_DIR}/{FILE}")];
    let command = command.iter().map(|word| (*word).to_owned());
    command.chain(file).collect()
}

/// Configuration that differs between pods, comes from a Secret or must not be in the file.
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
