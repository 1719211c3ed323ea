//! The directory of each Kafka broker, `brokers/HOST`, and the admin's files for Kafka's tools.

use std::collections::BTreeSet;

use anyhow::{Context as _, anyhow, ensure};
use dmq_files::text;
use dmq_import::properties::Properties;
use dmq_settings::table::{KAFKA_LISTENER_NAME, KAFKA_PORT, KAFKA_SUPER_USERS};

use super::authority::{Authority, Form};
use super::host::Host;
use super::inventory::Inventory;
use super::nodes::{install_script, unit};
use super::settings::Settings;
use super::workspace::Workspace;

/// The subjects of the generated certificates. As a super user, the controller needs no ACLs for
/// its connection to the brokers. It could grant itself any right anyway.
pub(super) const SUPER_USERS: &str = "User:CN=broker;User:CN=controller;User:CN=kafka-admin";
const FILE: &str = "broker.properties";
const UNIT: &str = "kafka.service";

pub(super) fn files(
    workspace: &mut Workspace,
    inventory: &Inventory,
    settings: &Settings,
    authority: &mut Authority,
) -> anyhow::Result<()> {
    let own = own_properties(workspace, inventory)?;
    let unit = unit(workspace, UNIT, include_str!("templates/kafka.service"))?;
    let script = install_script("kafka", "kafka");
    for (id, host) in &inventory.brokers {
        let dir = format!("brokers/{host}");
        let (store, names) = (format!("{dir}/broker"), inventory.names(host));
        authority.trust_in(workspace, &dir)?;
        authority.certify(workspace, &store, Form::Keystore, "broker", &names)?;
        let properties = (defaults(inventory, settings, host)? + &own)
            .replace("{id}", &id.to_string())
            .replace("{host}", &host.in_url());
        let latin1 = properties.chars().map(u8::try_from);
        let latin1 = latin1.collect::<Result<Vec<u8>, _>>()?;
        workspace.generate(&format!("{dir}/{FILE}"), latin1)?;
        workspace.generate(&format!("{dir}/{UNIT}"), unit.as_slice())?;
        workspace.generate(&format!("{dir}/install.sh"), script.as_str())?;
    }
    Ok(())
}

/// Returns the user's properties, decoded as Latin-1 so that every byte survives.
fn own_properties(workspace: &mut Workspace, inventory: &Inventory) -> anyhow::Result<String> {
    let file = workspace.source(FILE, include_str!("templates/own.properties"))?;
    let file = text::properties_bytes(&file).map_err(|why| anyhow!("{FILE}: {why}"))?;
    let parsed = Properties::parse(&file).map_err(|why| anyhow!("{FILE}: {why}"))?;
    let values = parsed.into_values();
    for key in ["node.id", "broker.id"] {
        ensure!(
            !values.contains_key(key),
            "{FILE} applies to all brokers, so it must not set {key}"
        );
    }
    ensure!(
        !inventory.adopted_brokers || values.contains_key("log.dirs"),
        "the cluster had brokers before, so {FILE} must have their properties, including \
         log.dirs; see \"Add a broker\" in docs/guides/kafka-brokers.md"
    );
    let text: String = file
        .trim_ascii_end()
        .iter()
        .copied()
        .map(char::from)
        .collect();
    Ok(text + "\n")
}

fn defaults(inventory: &Inventory, settings: &Settings, host: &Host) -> anyhow::Result<String> {
    let port = settings.port(KAFKA_PORT)?;
    let nodes: Vec<String> = inventory
        .nodes
        .values()
        .map(|node| node.with(port))
        .collect();
    let super_users = if settings.has(KAFKA_SUPER_USERS) {
        settings.text(KAFKA_SUPER_USERS)
    } else {
        SUPER_USERS.to_owned()
    };
    // Like a node, a broker binds all addresses, because its name may resolve to a loopback or NAT
    // address on the host itself.
    let bound = if host.is_loopback() { "{host}" } else { "" };
    let replicas = inventory.replicas().map(|count| count.to_string());
    let lines = include_str!("templates/broker.properties").split_inclusive('\n');
    Ok(lines
        .filter(|line| replicas.is_some() || !line.contains("{replicas}"))
        .collect::<String>()
        .replace("{bound}", bound)
        .replace("{broker-port}", &inventory.ports.broker.to_string())
        .replace("{client-port}", &inventory.ports.client.to_string())
        .replace("{nodes}", &nodes.join(","))
        .replace("{listener}", &escape(&settings.text(KAFKA_LISTENER_NAME)))
        .replace("{super-users}", &escape(&super_users))
        .replace("{replicas}", &replicas.unwrap_or_default()))
}

/// Generates a super user's certificate, and the properties with which Kafka's tools present it.
pub(super) fn admin_files(
    workspace: &mut Workspace,
    authority: &mut Authority,
) -> anyhow::Result<()> {
    let no_hosts = BTreeSet::new();
    authority.certify(
        workspace,
        "admin/kafka",
        Form::Keystore,
        "kafka-admin",
        &no_hosts,
    )?;
    let dir = workspace.path("admin");
    let dir = escape(dir.to_str().context("the directory's path is not UTF-8")?);
    let properties = format!(
        "# For Kafka's tools, on the brokers' BROKER listener and the nodes' Kafka listener.\n\
         security.protocol=SSL\n\
         ssl.keystore.type=PEM\n\
         ssl.keystore.location={dir}/kafka.store\n\
         ssl.truststore.type=PEM\n\
         ssl.truststore.location={dir}/kafka-ca.pem\n"
    );
    workspace.generate("admin/client.properties", properties)
}

/// Escapes a value for a properties file, which Java reads as Latin-1.
fn escape(value: &str) -> String {
    let escape = |unit: u16| match u8::try_from(unit) {
        Ok(byte @ b' '..=b'~') if byte != b'\\' => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    value.encode_utf16().map(escape).collect()
}
