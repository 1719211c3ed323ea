//! `dmqctl provision`: writes the files of a secured cluster outside Kubernetes.
//!
//! `inventory` lists the hosts, and `settings` merges the user's node settings with the defaults.
//! `adoption` takes over a cluster that was set up in another way.
//! `nodes` and `brokers` fill a directory for each host, with certificates from `authority`.
//! `workspace` collects all files in memory, so that nothing is written unless everything is valid.

mod adoption;
mod authority;
mod brokers;
mod host;
mod inventory;
mod nodes;
mod settings;
mod workspace;

use std::path::PathBuf;

use dmq_settings::table::{KAFKA_PORT, SERVER_PORT, TLS_SERVER_MODE};
use jiff::Timestamp;
use serde_json::json;

use self::authority::{Authority, Issuance};
use self::host::{Member, Removal};
use self::inventory::{Hosts, Inventory};
use self::settings::Settings;
use self::workspace::Workspace;
use crate::contexts::provisioned::{self, Endpoint};
use crate::output::{Format, counted, print_stderr, write};

#[derive(clap::Args)]
pub(crate) struct Command {
    /// ID of a new cluster. It cannot be changed later.
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    cluster_id: Option<String>,
    /// Add nodes on these hosts, each a name or an IP address. IDs count from 1, unless given.
    #[arg(long, value_name = "[ID=]HOST", value_delimiter = ',')]
    nodes: Vec<Member>,
    /// Add Kafka brokers on these hosts. IDs count from 0, unless given.
    #[arg(long, value_name = "[ID=]HOST", value_delimiter = ',')]
    brokers: Vec<Member>,
    /// Forget the nodes and brokers on these hosts, and delete their files from the directory.
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    remove: Vec<Removal>,
    /// Issue new certificates for all hosts and for the admin. The CAs stay the same.
    #[arg(long)]
    renew: bool,
    /// Directory for the cluster's settings, its CAs and the files of each host.
    #[arg(long, value_name = "DIR", default_value = ".")]
    dir: PathBuf,
}

impl Command {
    /// `context` names the `dmqctl` context, which by default is named after the cluster.
    pub(crate) fn run(self, context: Option<&str>, format: Format) -> anyhow::Result<()> {
        let mut workspace = Workspace::open(&self.dir)?;
        let own = Settings::read(&mut workspace)?;
        let mut earlier = Inventory::read(&workspace)?;
        // The user may have edited the inventory, so only the generated files show what is new.
        let [had_nodes, had_brokers] =
            ["nodes/", "brokers/"].map(|dir| workspace.had_generated(|file| file.starts_with(dir)));
        if !had_nodes {
            adoption::nodes(&mut workspace, &own, &mut earlier)?;
        }
        let has_own_brokers = !had_brokers && !earlier.nodes.is_empty() && own.has(KAFKA_PORT);
        let mut inventory = earlier.changed_by(&self, has_own_brokers)?;
        if inventory.adopted_brokers && !had_brokers {
            adoption::brokers(&workspace, &own, &mut inventory)?;
        }
        adoption::check_credentials(&workspace, &own, &inventory)?;
        if let Some(name) = context {
            inventory.context = Some(name.to_owned());
        }
        inventory.save(&mut workspace)?;
        let settings = own.with_defaults(&inventory)?;
        workspace.warnings.extend(settings.open_port_warning());

        let issuance = Issuance {
            renews: self.renew,
            days: inventory.certificate_days,
            now: Timestamp::now(),
        };
        let expiry = generate(&mut workspace, &inventory, &own, &settings, issuance)?;
        let endpoint = endpoint(&workspace, &earlier, &inventory, &settings)?;
        let context = provisioned::prepare(inventory.context(), &endpoint)?;
        for warning in &workspace.warnings {
            print_stderr(&format!("warning: {warning}"));
        }
        let changed = workspace.commit()?;
        context.save()?;

        let own_certificates = own.own_certificates(&inventory);
        let result = json!({
            "clusterId": inventory.cluster_id,
            "context": inventory.context(),
            "nodes": inventory.nodes,
            "brokers": inventory.brokers,
            "changedFiles": changed,
            "certificatesExpireAt": expiry.as_millisecond(),
            "ownCertificates": own_certificates,
        });
        format.one(&result, &inventory.cluster_id, || {
            write(&additions(&earlier, &inventory))?;
            write(&summary(
                &inventory,
                changed.len(),
                expiry,
                &own_certificates,
            ))
        })
    }
}

/// Generates all files, and returns when the first certificate expires.
fn generate(
    workspace: &mut Workspace,
    inventory: &Inventory,
    own: &Settings,
    settings: &Settings,
    issuance: Issuance,
) -> anyhow::Result<Timestamp> {
    let mut open = |name| Authority::open(workspace, name, issuance);
    let (mut peer, mut client) = (open("peer-ca")?, open("client-ca")?);
    let has_brokers = !inventory.brokers.is_empty();
    let mut kafka = has_brokers.then(|| open("kafka-ca")).transpose()?;

    nodes::certificates(
        workspace,
        inventory,
        own,
        &mut peer,
        &mut client,
        kafka.as_mut(),
    )?;
    nodes::files(workspace, inventory, settings)?;
    if let Some(kafka) = &mut kafka {
        brokers::files(workspace, inventory, settings, kafka)?;
        brokers::admin_files(workspace, kafka)?;
    }
    let members = |hosts: &Hosts| {
        let words = hosts.iter().map(|(id, host)| format!("{id}={host}"));
        words.collect::<Vec<_>>().join(" ")
    };
    let script = include_str!("provision/templates/deploy.sh")
        .replace("{nodes}", &members(&inventory.nodes))
        .replace("{brokers}", &members(&inventory.brokers))
        .replace("{context}", &inventory.context().replace('\'', r"'\''"));
    workspace.generate("deploy.sh", script)?;
    let kafka_expiry = kafka.map_or(Timestamp::MAX, |kafka| kafka.first_expiry);
    Ok(kafka_expiry.min(peer.first_expiry).min(client.first_expiry))
}

fn endpoint(
    workspace: &Workspace,
    earlier: &Inventory,
    inventory: &Inventory,
    settings: &Settings,
) -> anyhow::Result<Endpoint> {
    let port = settings.port(SERVER_PORT)?;
    let addresses = |nodes: &Hosts| nodes.values().map(|host| host.with(port)).collect();
    Ok(Endpoint {
        addresses: addresses(&inventory.nodes),
        earlier_addresses: addresses(&earlier.nodes),
        uses_tls: match settings.text(TLS_SERVER_MODE).to_lowercase().as_str() {
            "required" => Some(true),
            "permissive" => None,
            _ => Some(false),
        },
        dir: workspace.path(""),
        token_file: workspace.path(nodes::ADMIN_TOKEN),
        ca_file: workspace.path("admin/client-ca.pem"),
    })
}

/// Names the ID of each new member, which may be one that a removed member had.
fn additions(earlier: &Inventory, inventory: &Inventory) -> String {
    let mut lines = Vec::new();
    for (role, before, after) in [
        ("node", &earlier.nodes, &inventory.nodes),
        ("broker", &earlier.brokers, &inventory.brokers),
    ] {
        let added = after
            .iter()
            .filter(|(id, host)| before.get(*id) != Some(*host));
        lines.extend(added.map(|(id, host)| format!("Added {role} {id} on {host}.\n")));
    }
    lines.concat()
}

fn summary(inventory: &Inventory, changed: usize, expiry: Timestamp, own: &[&str]) -> String {
    let skipped = if own.is_empty() {
        String::new()
    } else {
        format!(
            "That date and --renew do not cover your own certificates: {}, and those of any \
             brokers that cluster.yaml does not list.\n",
            own.join(", ")
        )
    };
    let next = if changed == 0 {
        ""
    } else {
        "; `./deploy.sh` installs them on the hosts"
    };
    format!(
        "Cluster {} has {} and {}, and the context {}.\n\
         Renew its certificates with --renew before {}.\n{skipped}\
         {} changed{next}.\n",
        inventory.cluster_id,
        counted(inventory.nodes.len(), "node"),
        counted(inventory.brokers.len(), "broker"),
        inventory.context(),
        expiry.strftime("%F"),
        counted(changed, "file"),
    )
}
