//! Implements `spec.kafka`: the listener's node settings, and the ConfigMap for brokers.

use dmq_crd::names::{self, KAFKA_TLS_DIR, key};
use dmq_crd::{Kafka, SaslMechanism, TlsPort};
use dmq_settings::table::KAFKA_SASL_PLAIN_USERS_FILE as USERS_FILE;
use dmq_settings::{Setting, spec_config, table};
use k8s_openapi::api::core::v1::{ConfigMap, Volume, VolumeMount};

use super::meta::Desired;
use super::volumes::{mount_read_only, secret};
use super::{broker_connection, effective};

/// Number of pods among the bootstrap servers. With up to five nodes, every majority includes one.
const BOOTSTRAP_PODS: i32 = 3;
/// The settings that name a key of a Secret, each with the name of its volume.
const SECRET_FILES: [(Setting, &str); 2] = [
    (USERS_FILE, "kafka-users"),
    (table::KAFKA_TOKENS_SECRET_KEY_FILE, "kafka-token-key"),
];

impl<'a> Desired<'a> {
    /// Returns `spec.kafka` if new pods run the listener. They do not until its certificate exists,
    /// so that enabling it changes the pod template only once.
    pub(super) fn kafka_listener(&self) -> Option<&'a Kafka> {
        self.protection.kafka.and(self.cluster.spec.kafka.as_ref())
    }

    /// Returns the listener's settings. Each node advertises its hostname in the address book.
    pub(super) fn kafka_settings(&self) -> Vec<(Setting, String)> {
        let Some(kafka) = self.kafka_listener() else {
            return Vec::new();
        };
        let mut super_users = kafka.super_users.clone();
        let broker = format!("User:CN={}", names::kafka_broker(self.name()));
        if kafka.has_tls() && kafka.has_authorizer() && !super_users.contains(&broker) {
            super_users.push(broker);
        }
        // A node does not start with PLAIN until it has users.
        let has_users = self.protection.accounts || self.secret_key(&USERS_FILE).is_some();
        let mechanisms = kafka.sasl_mechanisms.iter();
        let mechanisms: Vec<&str> = mechanisms
            .filter(|mechanism| **mechanism != SaslMechanism::Plain || has_users)
            .map(|mechanism| mechanism.as_str())
            .collect();
        let mut settings = vec![
            (table::KAFKA_PORT, kafka.port.to_string()),
            (table::KAFKA_NODE_ID_BASE, kafka.node_id_base.to_string()),
            (table::KAFKA_SUPER_USERS, super_users.join(";")),
            (
                table::KAFKA_ALLOW_IF_NO_ACL,
                kafka.allow_everyone_if_no_acl_found.to_string(),
            ),
            (table::KAFKA_SASL_MECHANISMS, mechanisms.join(",")),
        ];
        let factor = self.default_replication_factor().map(str::to_owned);
        settings.extend(factor.map(|factor| (table::KAFKA_INITIAL_REPLICATION_FACTOR, factor)));
        let given = spec_config::all().filter(|it| is_for_kafka(it.path));
        settings.extend(given.filter_map(|it| Some((*it, self.node_value(it)?))));
        settings.extend(broker_connection::settings(self.cluster, self.settings));
        settings.retain(|(_, value)| !value.is_empty());
        settings.extend(self.tls_settings(TlsPort::Kafka));
        settings
    }

    fn given(&self, setting: &Setting) -> Option<&'a str> {
        let value = self.cluster.spec.config.get(setting.path);
        value.map(String::as_str)
    }

    /// Translates a value of `spec.config` for the node.
    fn node_value(&self, setting: &Setting) -> Option<String> {
        let given = self.given(setting)?;
        let file = SECRET_FILES.iter().find(|it| it.0.path == setting.path);
        Some(if let Some((_, volume)) = file {
            format!("{}/{}", secret_dir(volume), self.secret_key(setting)?.1)
        } else if setting.path == table::KAFKA_SSL_PRINCIPAL_MAPPING_RULES.path {
            // Under another name, the brokers would not be super users.
            format!(
                "RULE:^(CN={})$/$1/,{given}",
                names::kafka_broker(self.name())
            )
        } else {
            given.to_owned()
        })
    }

    fn secret_key(&self, setting: &Setting) -> Option<(&'a str, &'a str)> {
        self.kafka_listener()?;
        broker_connection::secret_key(self.given(setting)?)
    }

    pub(super) fn kafka_secret_volumes(&self) -> impl Iterator<Item = (Volume, VolumeMount)> {
        SECRET_FILES.iter().filter_map(|(setting, volume)| {
            let (name, key) = self.secret_key(setting)?;
            let mount = mount_read_only(volume, &secret_dir(volume));
            Some((secret(volume, name.to_owned(), &[key]), mount))
        })
    }

    /// Returns the hostname of the bootstrap Service.
    pub(super) fn kafka_host(&self) -> String {
        let domain = effective::cluster_domain(self.cluster, self.settings);
        let service = names::kafka(self.name());
        format!("{service}.{}.svc.{domain}", self.namespace())
    }

    /// Builds the ConfigMap for brokers, once the cluster ID is known.
    pub(super) fn kafka_config_map(&self) -> Option<ConfigMap> {
        let (kafka, cluster_id) = (self.cluster.spec.kafka.as_ref()?, self.known_cluster_id()?);
        let servers = self.bootstrap_servers(kafka.port);
        let name = table::KAFKA_LISTENER_NAME;
        let name = self.given(&name).unwrap_or(name.default);
        let factor = self.default_replication_factor();
        let data = [
            (key::KAFKA_CLUSTER_ID, cluster_id.to_owned()),
            (
                key::KAFKA_PROPERTIES,
                properties(kafka, name, &servers, factor),
            ),
            (key::KAFKA_BOOTSTRAP_SERVERS, servers),
        ];
        Some(ConfigMap {
            metadata: self.meta(names::kafka(self.name())),
            data: Some(data.map(|(key, value)| (key.to_owned(), value)).into()),
            ..ConfigMap::default()
        })
    }

    /// A broker reads this list once, and asks only these servers when it has lost the leader. The
    /// Service stays valid through any scaling. It is not enough alone, because a broker keeps its
    /// connection through the Service even if the node at the other end is cut off from the quorum.
    fn bootstrap_servers(&self, port: u16) -> String {
        let pods = 0..self.cluster.spec.replicas.min(BOOTSTRAP_PODS);
        let pods = pods.map(|ordinal| effective::host(self.cluster, self.settings, ordinal));
        let hosts = std::iter::once(self.kafka_host()).chain(pods);
        let servers: Vec<String> = hosts.map(|host| format!("{host}:{port}")).collect();
        servers.join(",")
    }
}

fn secret_dir(volume: &str) -> String {
    format!("/etc/dmq-{volume}")
}

/// Whether a key of `spec.config` belongs to the listener. Such a key is passed in the environment,
/// because the previous release does not start if its file has a key that it does not know.
pub(super) fn is_for_kafka(key: &str) -> bool {
    key.starts_with("kafka.")
}

/// Renders `broker.properties`. The TLS configs have the listener's prefix, so that they leave the
/// broker's other listeners alone.
fn properties(kafka: &Kafka, listener: &str, servers: &str, factor: Option<&str>) -> String {
    let mut lines = vec![
        format!("controller.listener.names={listener}\n"),
        format!("{}={servers}\n", key::KAFKA_BOOTSTRAP_SERVERS),
        "# Applies if the broker rejects the cluster-wide configs. A lower value than the\n\
         # cluster's can lose records, so if you raise that, set this again further down.\n\
         min.insync.replicas=2\n"
            .to_owned(),
    ];
    // A broker can use its own value for the topics that it creates automatically.
    lines.extend(factor.map(|factor| format!("default.replication.factor={factor}\n")));
    if kafka.has_tls() {
        for (store, file) in [
            ("keystore", key::KEYSTORE),
            ("truststore", key::AUTHORITIES),
        ] {
            let prefix = format!("listener.name.{}.ssl.{store}", listener.to_lowercase());
            lines.push(format!("{prefix}.type=PEM\n"));
            lines.push(format!("{prefix}.location={KAFKA_TLS_DIR}/{file}\n"));
        }
    }
    lines.concat()
}
