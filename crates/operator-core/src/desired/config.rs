//! Generates the node config file from the operator's defaults, spec fields and `spec.config`.
//!
//! Each version of the config gets its own ConfigMap, so that a node that restarts before its pod
//! is updated still sees its old config. Only the addresses are updated in place.

use std::collections::BTreeMap;

use dmq_crd::names::key::TOKEN;
use dmq_crd::names::{self, MANAGEMENT_PORT, annotation};
use dmq_crd::{ExternalPostgres, SslMode, StoreKind};
use dmq_settings::{Setting, table};
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Serialize;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::effective;
use super::kafka::is_for_kafka;
use super::manifest::OwnedResource;
use super::meta::Desired;
use super::volumes::{
    CA_DIR, CA_FILE, CREDENTIALS_DIR, DATA_DIR, LOG_DIR, PASSWORD, SOCKET_DIR, TOKEN_DIR,
};

/// Key of the config file in the ConfigMap.
pub(super) const FILE: &str = "node.yaml";
const MIB: i64 = 1 << 20;
const HEADER: &str = "# Written by dmq-operator from the DmqMetadataCluster that owns this: a change here is overwritten.\n";

/// Config values keyed by dotted path, such as `log.format`.
type Keys = BTreeMap<String, Value>;

impl Desired<'_> {
    /// Builds the current ConfigMap under the name of an earlier one.
    pub fn config_named(&self, name: &str) -> OwnedResource {
        let mut earlier = self.config_map();
        earlier.metadata.name = Some(name.to_owned());
        OwnedResource::of(&earlier)
    }

    /// Builds the ConfigMap that holds the node config file.
    pub fn config_map(&self) -> ConfigMap {
        let file = (FILE.to_owned(), text(&keys(self)));
        let addresses = (annotation::ADDRESSES.to_owned(), self.addresses());
        ConfigMap {
            metadata: ObjectMeta {
                annotations: Some(BTreeMap::from([addresses])),
                ..self.meta(self.config_name())
            },
            data: Some(BTreeMap::from([file])),
            ..ConfigMap::default()
        }
    }

    /// Returns the name of the current node config ConfigMap.
    pub fn config_name(&self) -> String {
        names::config(self.name(), &hash(self))
    }

    /// Returns a patch that updates the addresses in an earlier ConfigMap, or `None` if its config
    /// file is missing or unparsable.
    pub fn with_addresses(&self, earlier: &ConfigMap) -> Option<Value> {
        let text = earlier.data.as_ref()?.get(FILE)?;
        let mut file: Value = serde_yaml::from_str(text).ok()?;
        let mut parts = table::CLUSTER_NODES.path.split('.');
        let nodes = parts.try_fold(&mut file, |section, part| section.get_mut(part))?;
        *nodes = address_book(self);
        let text = format!("{HEADER}{}", serde_yaml::to_string(&file).ok()?);
        Some(json!({
            "metadata": {"annotations": {annotation::ADDRESSES: self.addresses()}},
            "data": {FILE: text},
        }))
    }

    /// Returns a hash of the address book. Running nodes reload the address book when the file
    /// changes.
    pub fn addresses(&self) -> String {
        short_hash(std::iter::once(address_book(self).to_string()))
    }
}

/// Hashes the settings that a node reads only at startup, which is everything except the address
/// book.
pub(super) fn hash(desired: &Desired<'_>) -> String {
    let (keys, nodes) = (keys(desired), table::CLUSTER_NODES.path);
    let keys = keys.iter().filter(|(key, _)| *key != nodes);
    short_hash(keys.map(|(key, value)| format!("{key}={value}\n")))
}

/// Returns the first 64 bits of the SHA-256, which is enough to tell configs apart.
fn short_hash(parts: impl Iterator<Item = String>) -> String {
    let mut hash = Sha256::new();
    parts.for_each(|part| hash.update(part));
    let digest = hash.finalize();
    let first: [u8; 8] = digest[..8].try_into().unwrap_or_default();
    format!("{:016x}", u64::from_be_bytes(first))
}

/// Collects all settings. `spec.config` overrides the operator's defaults, but never a value
/// derived from another spec field.
fn keys(desired: &Desired<'_>) -> Keys {
    let spec = &desired.cluster.spec;
    let mut keys = Keys::from([(table::LOG_FORMAT.to_string(), json!("json"))]);
    let given = spec.config.iter().filter(|(key, _)| !is_for_kafka(key));
    keys.extend(given.map(|(key, text)| (key.clone(), typed(text))));
    let decided = [
        (table::CLUSTER_NODES, address_book(desired)),
        (
            table::ELECTION_TIMEOUT_MS,
            json!(spec.raft.election_timeout_ms),
        ),
        (
            table::HEARTBEAT_INTERVAL_MS,
            json!(spec.raft.heartbeat_interval_ms),
        ),
        (
            table::SNAPSHOT_BYTES,
            json!(i64::from(spec.raft.snapshot_megabytes) * MIB),
        ),
        (table::LOG_DIR, json!(LOG_DIR)),
        (table::SERVER_PORT, json!(spec.service.rest_port)),
        (table::MANAGEMENT_PORT, json!(MANAGEMENT_PORT)),
        (
            table::ADMIN_TOKEN_FILE,
            json!(format!("{TOKEN_DIR}/{TOKEN}")),
        ),
    ];
    let owned = |(key, value): (Setting, Value)| (key.to_string(), value);
    keys.extend(decided.map(owned));
    if let Some(id) = desired.known_cluster_id() {
        keys.extend([owned((table::CLUSTER_ID, json!(id)))]);
    }
    keys.extend(store(desired).into_iter().map(owned));
    keys
}

fn address_book(desired: &Desired<'_>) -> Value {
    let (cluster, settings) = (desired.cluster, desired.settings);
    let entry = |ordinal| {
        json!({
            "id": names::node_id(ordinal),
            "host": effective::host(cluster, settings, ordinal),
            "port": cluster.spec.service.raft_port,
        })
    };
    (0..desired.size.addresses).map(entry).collect()
}

fn store(desired: &Desired<'_>) -> Vec<(Setting, Value)> {
    let url = |url: String| (table::STORE_URL, json!(url));
    match effective::store(desired.cluster) {
        StoreKind::Sqlite(_) => vec![url(format!("sqlite:{DATA_DIR}/metadata.db"))],
        StoreKind::Sidecar(_) => {
            vec![url(format!("postgres:///dmq?host={SOCKET_DIR}&user=dmq"))]
        }
        StoreKind::External(external) => vec![
            url(external_url(desired, external)),
            (
                table::STORE_PASSWORD_FILE,
                json!(format!("{CREDENTIALS_DIR}/{PASSWORD}")),
            ),
        ],
    }
}

/// Builds the URL of an external database, without credentials. All pods share one config file, so
/// each node expands `{id}` itself.
fn external_url(desired: &Desired<'_>, external: &ExternalPostgres) -> String {
    let database = database(desired, external);
    let mode = ssl_mode(external.ssl_mode);
    let ca = match &external.ca_secret_ref {
        Some(_) => format!("&sslrootcert={CA_DIR}/{CA_FILE}"),
        None => String::new(),
    };
    let (host, port) = (&external.host, external.port);
    let bracketed = match host.parse::<std::net::Ipv6Addr>() {
        Ok(address) => format!("[{address}]"),
        Err(_) => host.clone(),
    };
    format!("postgres://{bracketed}:{port}/{database}?sslmode={mode}{ca}")
}

/// Expands `{name}` and `{namespace}` in the database name template.
pub(super) fn database(desired: &Desired<'_>, external: &ExternalPostgres) -> String {
    external
        .database_template
        .replace("{name}", desired.name())
        .replace("{namespace}", desired.namespace())
}

fn ssl_mode(mode: SslMode) -> &'static str {
    match mode {
        SslMode::Disable => "disable",
        SslMode::Require => "require",
        SslMode::VerifyCa => "verify-ca",
        SslMode::VerifyFull => "verify-full",
    }
}

/// Converts numeric strings to numbers. `spec.config` values are all strings, but the config file
/// is typed.
fn typed(text: &str) -> Value {
    let number = text.trim().parse::<u64>();
    number.map_or_else(|_| Value::from(text), Value::from)
}

/// Renders the settings as YAML, turning dotted keys into nested sections.
fn text(keys: &Keys) -> String {
    let mut root = BTreeMap::new();
    for (key, value) in keys {
        insert(&mut root, key, value);
    }
    // Serialising string-keyed maps of strings and numbers cannot fail.
    let yaml = serde_yaml::to_string(&root).unwrap_or_default();
    format!("{HEADER}{yaml}")
}

/// A section or value in the config file.
#[derive(Serialize)]
#[serde(untagged)]
enum Tree {
    Section(BTreeMap<String, Tree>),
    Value(Value),
}

fn insert(section: &mut BTreeMap<String, Tree>, key: &str, value: &Value) {
    let Some((head, rest)) = key.split_once('.') else {
        section.insert(key.to_owned(), Tree::Value(value.clone()));
        return;
    };
    let below = section
        .entry(head.to_owned())
        .or_insert_with(|| Tree::Section(BTreeMap::new()));
    if let Tree::Section(below) = below {
        insert(below, rest, value);
    }
}
