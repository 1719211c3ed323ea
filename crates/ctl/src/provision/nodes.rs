//! The directory of each node, `nodes/HOST`.

use std::collections::BTreeSet;

use anyhow::{anyhow, ensure};
use dmq_api::accounts;
use dmq_api::files::tokens::TokenFile;
use uuid::Uuid;

use super::authority::{Authority, Form};
use super::inventory::Inventory;
use super::settings::Settings;
use super::workspace::Workspace;

pub(super) const ADMIN_TOKEN: &str = "admin-token";
const ACCOUNTS: &str = "accounts.yaml";
const UNIT: &str = "dmq-metadata@.service";

pub(super) fn certificates(
    workspace: &mut Workspace,
    inventory: &Inventory,
    peer: &mut Authority,
    client: &mut Authority,
    mut kafka: Option<&mut Authority>,
) -> anyhow::Result<()> {
    for (id, host) in &inventory.nodes {
        let dir = format!("nodes/{host}");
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
        let uri = BTreeSet::from([format!("dmq://{}/node/{id}", inventory.cluster_id)]);
        certify(peer, "node", "dmq-metadata", &uri)?;
        certify(client, "rest", "dmq-metadata", &(&hosts | &uri))?;
        if let Some(kafka) = &mut kafka {
            // With one subject for all nodes, the brokers need no change when a node is added.
            certify(kafka, "kafka", "controller", &hosts)?;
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
    let unit = workspace.source(UNIT, include_str!("templates/dmq-metadata@.service"))?;
    let script = install_script("dmq", "dmq-metadata");
    for (id, host) in &inventory.nodes {
        let dir = format!("nodes/{host}");
        workspace.generate(&format!("{dir}/quorum.yaml"), settings.render(*id)?)?;
        workspace.generate(&format!("{dir}/{UNIT}"), unit.as_slice())?;
        workspace.generate(&format!("{dir}/install.sh"), script.as_str())?;
        for name in settings.files() {
            copy(workspace, name, &dir)?;
        }
    }
    Ok(())
}

/// Creates the admin token and the accounts, or checks the user's.
fn credentials(workspace: &mut Workspace) -> anyhow::Result<()> {
    ensure!(
        workspace.read(ADMIN_TOKEN)?.is_some()
            || !workspace.had_generated(|file| file.ends_with(ADMIN_TOKEN)),
        "{ADMIN_TOKEN} is missing, and the nodes would not accept a new one; copy it back from a \
         node's directory"
    );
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

/// Returns the script that installs a host's directory for a service, which runs as `user`.
pub(super) fn install_script(user: &str, service: &str) -> String {
    include_str!("templates/install.sh")
        .replace("{user}", user)
        .replace("{service}", service)
}
