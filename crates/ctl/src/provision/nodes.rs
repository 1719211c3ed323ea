//! The directory of each node, `nodes/HOST`.

use std::collections::BTreeSet;

use anyhow::{anyhow, ensure};
use dmq_files::accounts;
use dmq_files::text;
use dmq_files::tokens::TokenFile;
use dmq_settings::table::TLS_KAFKA_CERTIFICATE_FILE;
use uuid::Uuid;

use super::authority::{Authority, Form, names_in};
use super::inventory::Inventory;
use super::settings::Settings;
use super::workspace::Workspace;

pub(super) const ADMIN_TOKEN: &str = "admin-token";
pub(super) const ACCOUNTS: &str = "accounts.yaml";
const UNIT: &str = "dmq-metadata@.service";

pub(super) fn certificates(
    workspace: &mut Workspace,
    inventory: &Inventory,
    own: &Settings,
    peer: &mut Authority,
    client: &mut Authority,
    mut kafka: Option<&mut Authority>,
) -> anyhow::Result<()> {
    for (id, host) in &inventory.nodes {
        let dir = format!("nodes/{host}");
        let cluster = format!("dmq://{}/", inventory.cluster_id);
        for name in names_in(workspace, &format!("{dir}/node.pem"))? {
            ensure!(
                !name.starts_with("dmq://") || name.starts_with(&cluster),
                "{dir}/node.pem is for {name}, and a cluster's ID cannot change; restore clusterId \
                 in cluster.yaml, or use another --dir"
            );
        }
        let mut certify = |authority: &mut Authority, file, subject, names: &BTreeSet<String>| {
            authority.trust_in(workspace, &dir)?;
            authority.certify(
                workspace,
                &format!("{dir}/{file}"),
                Form::Separate,
                subject,
                names,
            )
        };
        let hosts = inventory.names(host);
        let uri = BTreeSet::from([format!("{cluster}node/{id}")]);
        certify(peer, "node", "dmq-metadata", &uri)?;
        certify(client, "rest", "dmq-metadata", &(&hosts | &uri))?;
        match &mut kafka {
            // The brokers' ACLs may name the subject of the user's certificate.
            Some(kafka) if own.has(TLS_KAFKA_CERTIFICATE_FILE) => {
                kafka.trust_in(workspace, &dir)?;
                if let Some(name) = own.file(TLS_KAFKA_CERTIFICATE_FILE) {
                    let is_shared = workspace.read(name)?.is_some();
                    let on_host = format!("{dir}/{name}");
                    kafka.check_own(workspace, if is_shared { name } else { &on_host })?;
                }
            }
            // With one subject for all nodes, the brokers need no change when a node is added.
            Some(kafka) => certify(kafka, "kafka", "controller", &hosts)?,
            None => {}
        }
    }
    Ok(())
}

/// Generates everything but the certificates, which must have been generated before.
pub(super) fn files(
    workspace: &mut Workspace,
    inventory: &Inventory,
    settings: &Settings,
) -> anyhow::Result<()> {
    credentials(workspace)?;
    let unit = unit(
        workspace,
        UNIT,
        include_str!("templates/dmq-metadata@.service"),
    )?;
    let script = install_script("dmq", "dmq-metadata");
    for (id, host) in &inventory.nodes {
        let dir = format!("nodes/{host}");
        workspace.generate(&format!("{dir}/quorum.yaml"), settings.render(*id)?)?;
        workspace.generate(&format!("{dir}/{UNIT}"), unit.as_slice())?;
        workspace.generate(&format!("{dir}/install.sh"), script.as_str())?;
        if let Some(name) = settings.file(TLS_KAFKA_CERTIFICATE_FILE) {
            ensure!(
                workspace.has_generated(&format!("{dir}/{name}"))
                    || workspace.read(name)?.is_none()
                    || names_in(workspace, name)?.contains(&host.to_string()),
                "every node would get {name}, but it does not list {host}, so brokers could reject \
                 it; move it and its key to the directory of each node that they are for"
            );
        }
        for name in settings.files() {
            copy(workspace, name, &dir)?;
        }
    }
    Ok(())
}

/// Creates the admin token and the accounts, or checks the user's.
fn credentials(workspace: &mut Workspace) -> anyhow::Result<()> {
    // Two v4 UUIDs provide 244 random bits.
    let token = format!("{}{}\n", Uuid::new_v4().simple(), Uuid::new_v4().simple());
    let tokens = TokenFile::parse(&workspace.source(ADMIN_TOKEN, &token)?);
    let first = tokens.and_then(|tokens| tokens.first());
    first.map_err(|why| anyhow!("{ADMIN_TOKEN}: {why}"))?;
    let file = workspace.source(ACCOUNTS, include_str!("templates/accounts.yaml"))?;
    accounts::parse(&file).map_err(|why| anyhow!("{ACCOUNTS}: {why}"))?;
    Ok(())
}

/// Copies a file that the settings name from the working directory. A file that is only in
/// the host's directory is the user's.
fn copy(workspace: &mut Workspace, name: &str, dir: &str) -> anyhow::Result<()> {
    // The file system of a Mac ignores case.
    ensure!(
        !name.to_lowercase().ends_with("-ca.key"),
        "quorum.yaml names {name}, but the key of a CA must not reach the hosts"
    );
    let target = format!("{dir}/{name}");
    if workspace.has_generated(&target) {
        return Ok(());
    }
    if let Some(content) = workspace.read(name)? {
        return workspace.generate(&target, content);
    }
    if workspace.read(&target)?.is_none() || workspace.had_generated(|file| file == target) {
        workspace.warnings.push(format!(
            "quorum.yaml names {name}, which is neither here nor in {dir}, so it must already be \
             on that host"
        ));
    }
    Ok(())
}

/// Returns a systemd unit, without the byte order mark that some editors add.
pub(super) fn unit(
    workspace: &mut Workspace,
    name: &str,
    initial: &str,
) -> anyhow::Result<Vec<u8>> {
    let unit = text::decode(&workspace.source(name, initial)?);
    Ok(unit.map_err(|why| anyhow!("{name}: {why}"))?.into_bytes())
}

/// Returns the script that installs a host's directory for a service, which runs as `user`.
pub(super) fn install_script(user: &str, service: &str) -> String {
    include_str!("templates/install.sh")
        .replace("{user}", user)
        .replace("{service}", service)
}
