//! Implements `spec.compat.dmqJava`: generates `services.json` for Java brokers and clients, and
//! the matching node volumes and flags.

use dmq_crd::{DmqJava, JavaBroker, names};
use dmq_settings::table::{COMPAT_DMQ_JAVA, COMPAT_SERVICES_FILE, COMPAT_USERS_FILE};
use k8s_openapi::api::core::v1::{ConfigMap, Volume, VolumeMount};
use serde_json::{Value, json};

use super::effective;
use super::meta::Desired;
use super::volumes::{config_map, mount_read_only, secret};

const SERVICES: &str = "java-services";
const SERVICES_DIR: &str = "/etc/dmq-java";
const SERVICES_FILE: &str = "services.json";
const USERS: &str = "java-users";
const USERS_DIR: &str = "/etc/dmq-java-users";
const USERS_FILE: &str = "users.yaml";

impl Desired<'_> {
    /// Builds the `services.json` ConfigMap, which nodes, brokers and clients mount.
    pub(super) fn java_services(&self) -> Option<ConfigMap> {
        let text = format!("{:#}\n", self.services_json(self.cluster.dmq_java()?));
        Some(ConfigMap {
            metadata: self.meta(names::java_services(self.name())),
            data: Some([(SERVICES_FILE.to_owned(), text)].into()),
            ..ConfigMap::default()
        })
    }

    /// Builds `services.json`. The Java brokers and clients reject unknown keys.
    fn services_json(&self, java: &DmqJava) -> Value {
        let spec = &self.cluster.spec;
        let node = |ordinal| {
            json!({
                "id": names::node_id(ordinal),
                "host": effective::host(self.cluster, self.settings, ordinal),
                "port": spec.service.rest_port,
                "url": effective::rest_url(self.cluster, self.settings, ordinal),
            })
        };
        let broker = |JavaBroker { id, host, port }: &JavaBroker| json!({"id": id, "host": host, "port": port, "url": format!("http://{host}:{port}")});
        json!({
            "services": {
                "metadata-services": (0..spec.replicas).map(node).collect::<Value>(),
                "storage-services": java.brokers.iter().map(broker).collect::<Value>(),
            },
            "controller": {"electionTimeoutMs": spec.raft.election_timeout_ms},
            "metadata": {"sync": {"syncTimeoutMs": 30_000}},
            "jwt": {"secret": java.jwt_secret, "algorithm": "HS256", "access-token-expiry-seconds": 900},
        })
    }

    /// Returns the Java compatibility volumes. The users Secret is optional, so if it is missing,
    /// logins fail but nodes still start.
    pub(super) fn java_volumes(&self) -> Vec<(Volume, VolumeMount)> {
        let Some(java) = self.cluster.dmq_java() else {
            return Vec::new();
        };
        let services = config_map(SERVICES, names::java_services(self.name()));
        let mut volumes = vec![(services, mount_read_only(SERVICES, SERVICES_DIR))];
        if let Some(users) = &java.users_secret_ref {
            let mut volume = secret(USERS, users.name.clone(), &[]);
            if let Some(source) = &mut volume.secret {
                source.optional = Some(true);
            }
            volumes.push((volume, mount_read_only(USERS, USERS_DIR)));
        }
        volumes
    }

    /// Returns the Java compatibility flags for `serve`.
    pub(super) fn java_flags(&self) -> Vec<String> {
        let Some(java) = self.cluster.dmq_java() else {
            return Vec::new();
        };
        let users = java.users_secret_ref.as_ref();
        let mut flags = vec![
            format!("--{COMPAT_DMQ_JAVA}=true"),
            format!("--{COMPAT_SERVICES_FILE}={SERVICES_DIR}/{SERVICES_FILE}"),
        ];
        flags.extend(users.map(|_| format!("--{COMPAT_USERS_FILE}={USERS_DIR}/{USERS_FILE}")));
        flags
    }
}
