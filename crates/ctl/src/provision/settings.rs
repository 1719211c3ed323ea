//! The nodes' settings: secure defaults, which the user's `quorum.yaml` overrides key by key.

use std::collections::BTreeMap;

use anyhow::{Context as _, anyhow, bail, ensure};
use dmq_files::yaml;
use dmq_settings::Setting;
use dmq_settings::table::{self as key, SETTINGS};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::brokers;
use super::host::Host;
use super::inventory::{Hosts, Inventory};
use super::workspace::Workspace;

const FILE: &str = "quorum.yaml";
/// Where `install.sh` puts a node's files.
const NODE_DIR: &str = "/etc/dmq-metadata/";

/// Values by their dotted paths. A null turns a default off.
#[derive(Clone, Default)]
pub(super) struct Settings(BTreeMap<&'static str, Value>);

/// An entry of `dmq.kraft.cluster.nodes`.
#[derive(Serialize, Deserialize)]
pub(super) struct Node {
    pub(super) id: u32,
    pub(super) host: Host,
    pub(super) port: u16,
}

impl Settings {
    /// Reads the user's file.
    pub(super) fn read(workspace: &mut Workspace) -> anyhow::Result<Self> {
        let file = workspace.source(FILE, include_str!("templates/quorum.yaml"))?;
        let mut settings = Self::default();
        let tree = yaml::parse(&file).map_err(anyhow::Error::msg);
        tree.and_then(|tree| settings.flatten("", tree))
            .context(FILE)?;
        Ok(settings)
    }

    fn flatten(&mut self, path: &str, tree: Value) -> anyhow::Result<()> {
        if let Some(setting) = Setting::formerly(path) {
            bail!("`{path}` was renamed; use `{setting}`");
        }
        if let Some(setting) = SETTINGS.iter().find(|setting| setting.path == path) {
            let is_scalar = !tree.is_null() && !tree.is_array();
            ensure!(
                !is_scalar || setting.accepts(&text_of(&tree)),
                "`{path}` must be {}",
                setting.rule()
            );
            let earlier = self.0.insert(setting.path, tree);
            ensure!(earlier.is_none(), "`{path}` is set twice");
            return Ok(());
        }
        match tree {
            Value::Null if path.is_empty() => Ok(()),
            Value::Object(members) => members.into_iter().try_for_each(|(name, value)| {
                let below = format!("{path}.{name}");
                self.flatten(below.trim_start_matches('.'), value)
            }),
            _ if path.is_empty() => bail!("expected lines such as `log.format: json`"),
            _ => bail!("`{path}` is not a setting; see docs/reference/configuration.md"),
        }
    }

    /// Adds the defaults, and rejects settings that contradict the inventory or each other.
    pub(super) fn with_defaults(&self, inventory: &Inventory) -> anyhow::Result<Self> {
        let mut all = defaults(inventory);
        all.0.extend(self.0.clone());
        all.0.retain(|_, value| !value.is_null());
        let listed = all.nodes()?.into_iter().map(|node| (node.id, node.host));
        for (setting, agrees) in [
            (
                key::CLUSTER_NODES,
                listed.collect::<Hosts>() == inventory.nodes,
            ),
            (
                key::CLUSTER_ID,
                all.text(key::CLUSTER_ID) == inventory.cluster_id,
            ),
        ] {
            ensure!(
                agrees,
                "{FILE}: `{}` differs from cluster.yaml and the flags; delete that key",
                setting.path
            );
        }
        if all.has(key::KAFKA_PORT) {
            all.check_kafka(inventory)?;
        }
        Ok(all)
    }

    /// Catches what would otherwise only show when a node or a broker fails to start.
    fn check_kafka(&self, inventory: &Inventory) -> anyhow::Result<()> {
        let requires_tls = self.is(key::TLS_KAFKA_MODE, "required");
        let authenticates = self.has(key::KAFKA_SASL_MECHANISMS)
            || (requires_tls && self.has(key::TLS_KAFKA_CA_FILE));
        ensure!(
            authenticates || !self.has(key::AUTH_FILE),
            "a node with accounts does not start while its Kafka listener accepts anonymous \
             clients; keep the line `auth.file:` in {FILE} until you have secured the listener \
             with docs/guides/secure-kafka.md"
        );
        let base: i64 = self.text(key::KAFKA_NODE_ID_BASE).trim().parse()?;
        for node in inventory.nodes.keys() {
            let id = base + i64::from(*node);
            ensure!(
                !u32::try_from(id).is_ok_and(|id| inventory.brokers.contains_key(&id)),
                "broker {id} has the ID by which Kafka knows node {node}; choose another ID, or set \
                 `kafka.node-id-base` in {FILE}"
            );
        }
        Ok(())
    }

    /// Explains why the nodes would not start, if they have an open port without `insecure`. This is
    /// no error, because a rollback to 0.6.0 needs such files.
    pub(super) fn open_port_warning(&self) -> Option<String> {
        let is_closed = self.has(key::AUTH_FILE) && self.is(key::TLS_PEERS_MODE, "required");
        (!is_closed && !self.is(key::INSECURE, "true")).then(|| {
            format!(
                "{FILE} leaves the REST or peer port open, so nodes that listen beyond loopback \
                 will not start without `insecure: true`"
            )
        })
    }

    /// Returns the keys whose certificates the command does not issue.
    pub(super) fn own_certificates(&self, inventory: &Inventory) -> Vec<&'static str> {
        let issued = defaults(inventory);
        let is_issued = |path: &str, value: &Value| {
            path != key::TLS_KAFKA_CERTIFICATE_FILE.path && issued.0.values().any(|it| it == value)
        };
        let own = self.0.iter().filter(|(path, value)| {
            path.ends_with("certificate-file") && !value.is_null() && !is_issued(path, value)
        });
        own.map(|(path, _)| *path).collect()
    }

    /// Whether the key is there, even without a value.
    pub(super) fn mentions(&self, setting: Setting) -> bool {
        self.0.contains_key(setting.path)
    }

    pub(super) fn has(&self, setting: Setting) -> bool {
        self.0
            .get(setting.path)
            .is_some_and(|value| !value.is_null())
    }

    pub(super) fn is(&self, setting: Setting, word: &str) -> bool {
        self.text(setting).trim().eq_ignore_ascii_case(word)
    }

    /// Returns a setting's value, or else the node's own default.
    pub(super) fn text(&self, setting: Setting) -> String {
        match (self.0.get(setting.path), setting.kind.separator()) {
            (Some(Value::Array(items)), Some(separator)) => {
                let items: Vec<&str> = items.iter().filter_map(Value::as_str).collect();
                items.join(&separator.to_string())
            }
            (Some(value), _) => text_of(value),
            (None, _) => setting.default.to_owned(),
        }
    }

    pub(super) fn port(&self, setting: Setting) -> anyhow::Result<u16> {
        let port = self.text(setting).trim().parse();
        port.map_err(|_| anyhow!("{FILE}: `{}` must be a port", setting.path))
    }

    pub(super) fn nodes(&self) -> anyhow::Result<Vec<Node>> {
        let Some(nodes) = self.0.get(key::CLUSTER_NODES.path) else {
            return Ok(Vec::new());
        };
        serde_json::from_value(nodes.clone())
            .with_context(|| format!("{FILE}: `{}` is invalid", key::CLUSTER_NODES.path))
    }

    /// Returns the names of the files that the settings expect in a node's directory.
    pub(super) fn files(&self) -> impl Iterator<Item = &str> {
        let paths = self.0.iter().filter(|(path, _)| path.ends_with("file"));
        paths.filter_map(|(_, value)| file_name(value))
    }

    /// Returns the name of the file that one setting expects in a node's directory.
    pub(super) fn file(&self, setting: Setting) -> Option<&str> {
        file_name(self.0.get(setting.path)?)
    }

    /// Renders the configuration file of a node.
    pub(super) fn render(&self, node: u32) -> anyhow::Result<String> {
        let mut values = self.0.clone();
        values.insert(key::NODE_ID.path, node.into());
        Ok(format!(
            "# Generated by `dmqctl provision`, which keeps the lines that you append.\n{}",
            serde_yaml::to_string(&values)?
        ))
    }
}

fn defaults(inventory: &Inventory) -> Settings {
    let file = |name: &str| json!(format!("{NODE_DIR}{name}"));
    let node = |(id, host): (&u32, &Host)| Node {
        id: *id,
        host: host.clone(),
        port: inventory.ports.peer,
    };
    let nodes: Vec<Node> = inventory.nodes.iter().map(node).collect();
    let mut values = vec![
        (key::CLUSTER_ID, json!(inventory.cluster_id)),
        (key::CLUSTER_NODES, json!(nodes)),
        (key::LOG_DIR, json!("/var/lib/dmq-metadata")),
        (key::SERVER_PORT, json!(inventory.ports.rest)),
        (key::TLS_PEERS_MODE, json!("required")),
        (key::TLS_PEERS_CERTIFICATE_FILE, file("node.pem")),
        (key::TLS_PEERS_KEY_FILE, file("node.key")),
        (key::TLS_PEERS_CA_FILE, file("peer-ca.pem")),
        (key::TLS_SERVER_MODE, json!("required")),
        (key::TLS_SERVER_CERTIFICATE_FILE, file("rest.pem")),
        (key::TLS_SERVER_KEY_FILE, file("rest.key")),
        (key::TLS_SERVER_CA_FILE, file("client-ca.pem")),
        (key::ADMIN_TOKEN_FILE, file("admin-token")),
        (key::AUTH_FILE, file("accounts.yaml")),
    ];
    if !inventory.brokers.is_empty() {
        values.extend([
            (key::KAFKA_PORT, json!(inventory.ports.kafka)),
            (
                key::KAFKA_INITIAL_REPLICATION_FACTOR,
                json!(inventory.replicas()),
            ),
            (key::KAFKA_SUPER_USERS, json!(brokers::SUPER_USERS)),
            (key::KAFKA_BROKERS_LISTENER, json!("BROKER")),
            (key::TLS_KAFKA_MODE, json!("required")),
            (key::TLS_KAFKA_CERTIFICATE_FILE, file("kafka.pem")),
            (key::TLS_KAFKA_KEY_FILE, file("kafka.key")),
            (key::TLS_KAFKA_CA_FILE, file("kafka-ca.pem")),
        ]);
    }
    let values = values.into_iter();
    Settings(
        values
            .map(|(setting, value)| (setting.path, value))
            .collect(),
    )
}

fn file_name(value: &Value) -> Option<&str> {
    let name = value.as_str()?.strip_prefix(NODE_DIR);
    name.filter(|name| !name.contains('/'))
}

fn text_of(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}
