//! The configuration file of the nodes. Its keys come from the operator, from fields of the spec and from `spec.config`.
//!
//! Each configuration has a ConfigMap of its own, so that a node that starts again before its pod is replaced finds what it had. Only
//! the addresses in a file change.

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

use super::child::Child;
use super::effective;
use super::meta::Desired;
use super::volumes::{
    CA_DIR, CA_FILE, CREDENTIALS_DIR, DATA_DIR, LOG_DIR, PASSWORD, SOCKET_DIR, TOKEN_DIR,
};

/// Name of the file in its ConfigMap.
pub(super) const FILE: &str = "node.yaml";
const MIB: i64 = 1 << 20;
const HEADER: &str = "# Written by dmq-operator from the DmqMetadataCluster that owns this: a change here is overwritten.\n";

/// Values by key, such as `log.format`.
type Keys = BTreeMap<String, Value>;

impl Desired<'_> {
    /// The same ConfigMap under the name of an earlier one.
    pub fn config_named(&self, name: &str) -> Child {
        let mut earlier = self.config_map();
        earlier.metadata.name = Some(name.to_owned());
        Child::of(&earlier)
    }

    /// The ConfigMap with the configuration file of the nodes.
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

    /// The name of that ConfigMap.
    pub fn config_name(&self) -> String {
        names::config(self.name(), &hash(self))
    }

    /// What changes in the ConfigMap of an earlier configuration: the addresses. `None`: it has no file that can be read.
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

    /// A hash of the address book in that file. A running node reads the book again when the file changes.
    pub fn addresses(&self) -> String {
        short_hash(std::iter::once(address_book(self).to_string()))
    }
}

/// A hash of all keys that a node reads only at its start: all except the address book.
pub(super) fn hash(desired: &Desired<'_>) -> String {
    let (keys, nodes) = (keys(desired), table::CLUSTER_NODES.path);
    let keys = keys.iter().filter(|(key, _)| *key != nodes);
    short_hash(keys.map(|(key, value)| format!("{key}={value}\n")))
}

/// 64 bits are enough to tell two files apart.
fn short_hash(parts: impl Iterator<Item = String>) -> String {
    let mut hash = Sha256::new();
    parts.for_each(|part| hash.update(part));
    let digest = hash.finalize();
    let first: [u8; 8] = digest[..8].try_into().unwrap_or_default();
    format!("{:016x}", u64::from_be_bytes(first))
}

/// A key of `spec.config` replaces a default of the operator, but never a value from another field of the spec.
fn keys(desired: &Desired<'_>) -> Keys {
    let spec = &desired.cluster.spec;
    let mut keys = Keys::from([(table::LOG_FORMAT.to_string(), json!("json"))]);
    let given = spec.config.iter();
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

/// All pods have the same file, so each node fills in `{id}` itself. User and password are not in the URL.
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

/// The template of the database name with the object's name and namespace.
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

/// The values in `spec.config` are texts, but the file distinguishes numbers from texts.
fn typed(text: &str) -> Value {
    let number = text.trim().parse::<u64>();
    number.map_or_else(|_| Value::from(text), Value::from)
}

/// The file as YAML. Each part of a key before a dot becomes a section.
fn text(keys: &Keys) -> String {
    let mut root = BTreeMap::new();
    for (key, value) in keys {
        insert(&mut root, key, value);
    }
    // Maps with text keys, texts and numbers can always be written as YAML.
    let yaml = serde_yaml::to_string(&root).unwrap_or_default();
    format!("{HEADER}{yaml}")
}

/// A section or a value of the file.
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
