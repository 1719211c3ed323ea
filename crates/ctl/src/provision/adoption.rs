//! Takes over a cluster that was installed by hand or imported from KRaft. Its nodes, brokers and
//! clients may be running, so the command stops wherever a generated default could lock them out.

use anyhow::{Context as _, bail, ensure};
use dmq_settings::Setting;
use dmq_settings::table as key;

use super::authority::names_in;
use super::host::Host;
use super::inventory::{Hosts, Inventory, Ports};
use super::nodes::{ACCOUNTS, ADMIN_TOKEN};
use super::settings::Settings;
use super::workspace::Workspace;

const GUIDE: &str = "docs/guides/upgrade.md";

/// The files that the command creates, each with the keys which show that the nodes have one.
const CREDENTIALS: [(&str, &[Setting]); 4] = [
    (
        "peer-ca.pem",
        &[
            key::TLS_PEERS_CA_FILE,
            key::TLS_PEERS_CERTIFICATE_FILE,
            key::TLS_PEERS_MODE,
        ],
    ),
    (
        "client-ca.pem",
        &[
            key::TLS_SERVER_CA_FILE,
            key::TLS_SERVER_CERTIFICATE_FILE,
            key::TLS_SERVER_MODE,
        ],
    ),
    (ADMIN_TOKEN, &[key::ADMIN_TOKEN_FILE]),
    (ACCOUNTS, &[key::AUTH_FILE]),
];
/// The mode is not among its keys, because an open cluster sets it in the run that creates the CA.
const KAFKA_CA: (&str, &[Setting]) = (
    "kafka-ca.pem",
    &[key::TLS_KAFKA_CA_FILE, key::TLS_KAFKA_CERTIFICATE_FILE],
);

/// Takes the cluster's ID, nodes and ports from a `quorum.yaml` that has them.
pub(super) fn nodes(
    workspace: &mut Workspace,
    own: &Settings,
    inventory: &mut Inventory,
) -> anyhow::Result<()> {
    let mut hosts = Hosts::new();
    for node in own.nodes()? {
        hosts.insert(node.id, node.host);
        inventory.ports.peer = node.port;
    }
    if inventory.nodes.is_empty() {
        inventory.nodes.clone_from(&hosts);
    }
    if inventory.cluster_id.is_empty() && own.has(key::CLUSTER_ID) {
        inventory.cluster_id = own.text(key::CLUSTER_ID);
    }
    let Ports { rest, kafka, .. } = &mut inventory.ports;
    for (port, setting) in [(rest, key::SERVER_PORT), (kafka, key::KAFKA_PORT)] {
        if own.has(setting) {
            *port = own.port(setting)?;
        }
    }
    if hosts.is_empty() {
        return Ok(());
    }
    aliases(
        workspace,
        inventory,
        &hosts,
        &["rest-ID.pem", "controller-ID.pem"],
    )?;
    // An installation by hand has an admin token. An import has none, and no running nodes.
    let is_running = own.has(key::ADMIN_TOKEN_FILE);
    ensure!(
        !is_running || own.has(key::LOG_DIR),
        "quorum.yaml lacks `{}`, and with the generated one the nodes would not find their data; \
         set it to the directory that they use",
        key::LOG_DIR.path
    );

    let added = [key::TLS_PEERS_MODE, key::TLS_SERVER_MODE, key::AUTH_FILE];
    if let Some(keys) = unmentioned(own, &added) {
        let problem =
            format!("the generated files require TLS and accounts, but quorum.yaml lacks {keys}");
        ensure!(
            !is_running,
            "{problem}, so they would lock out the running nodes or their clients; see \"Keep a \
             quorum open\" in {GUIDE}"
        );
        workspace.warnings.push(format!(
            "{problem}; if these nodes are running, follow {GUIDE} before you deploy the files"
        ));
    }
    Ok(())
}

/// Checks the run that lists the first brokers of a cluster that already serves Kafka. From then
/// on, the nodes get defaults for their Kafka listener, so `quorum.yaml` must have decided on each.
pub(super) fn brokers(
    workspace: &Workspace,
    own: &Settings,
    inventory: &mut Inventory,
) -> anyhow::Result<()> {
    let mut keys = vec![
        key::TLS_KAFKA_MODE,
        key::KAFKA_SUPER_USERS,
        key::KAFKA_BROKERS_LISTENER,
    ];
    if own.has(key::TLS_KAFKA_CERTIFICATE_FILE) || own.is(key::TLS_KAFKA_MODE, "required") {
        keys.extend([key::TLS_KAFKA_CERTIFICATE_FILE, key::TLS_KAFKA_CA_FILE]);
    }
    if let Some(keys) = unmentioned(own, &keys) {
        bail!(
            "the quorum already serves Kafka, and listing a broker would set {keys} on the nodes, \
             which can lock out its brokers; to leave a key unset, put it in quorum.yaml without \
             a value, and see \"Add a broker\" in docs/guides/kafka-brokers.md"
        );
    }
    let hosts = inventory.brokers.clone();
    aliases(workspace, inventory, &hosts, &["broker-ID.store"])
}

/// Fails if the command would create a credential of which the nodes already have their own.
pub(super) fn check_credentials(
    workspace: &Workspace,
    own: &Settings,
    inventory: &Inventory,
) -> anyhow::Result<()> {
    let kafka = (!inventory.brokers.is_empty()).then_some(KAFKA_CA);
    for (name, keys) in CREDENTIALS.into_iter().chain(kafka) {
        let is_rotated =
            name.ends_with("-ca.pem") && workspace.read(&format!("old-{name}"))?.is_some();
        let is_on = |key: &&Setting| own.has(**key) && !own.is(**key, "disabled");
        if let Some(key) = keys.iter().find(is_on) {
            ensure!(
                is_rotated || workspace.read(name)?.is_some(),
                "{name} is missing, but quorum.yaml sets `{}`, and a new one would lock out \
                 everyone who uses the current one; copy that to {}, or delete the key if nothing \
                 is running yet",
                key.path,
                workspace.path(name).display()
            );
        }
    }
    Ok(())
}

fn unmentioned(own: &Settings, keys: &[Setting]) -> Option<String> {
    let missing = keys.iter().filter(|key| !own.mentions(**key));
    let paths: Vec<String> = missing.map(|key| format!("`{}`", key.path)).collect();
    (!paths.is_empty()).then(|| paths.join(", "))
}

/// Keeps the additional names of the certificates that the guides of 0.6.0 left in the directory,
/// unless the user has listed a host's aliases.
fn aliases(
    workspace: &Workspace,
    inventory: &mut Inventory,
    hosts: &Hosts,
    files: &[&str],
) -> anyhow::Result<()> {
    for (id, host) in hosts {
        if inventory.aliases.contains_key(host) {
            continue;
        }
        let mut found = Vec::new();
        for file in files.iter().map(|file| file.replace("ID", &id.to_string())) {
            for name in names_in(workspace, &file)?
                .iter()
                .filter(|name| !name.contains("://"))
            {
                let alias: Host = name.parse().ok().with_context(|| {
                    format!(
                        "{file} has the name {name}, which a new certificate cannot have; list the \
                         names that clients use for {host} under `aliases` in cluster.yaml"
                    )
                })?;
                if alias != *host && !found.contains(&alias) {
                    found.push(alias);
                }
            }
        }
        if !found.is_empty() {
            inventory.aliases.insert(host.clone(), found);
        }
    }
    Ok(())
}
