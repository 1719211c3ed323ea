//! `dmqctl provision`: writes the files of a secured cluster outside Kubernetes.
//!
//! `inventory` lists the hosts, and `settings` merges the user's node settings with the defaults.
//! `nodes` and `brokers` fill a directory for each host, with certificates from `authority`.
//! `workspace` collects all files in memory, so that nothing is written unless everything is valid.

mod authority;
mod brokers;
mod host;
mod inventory;
mod nodes;
mod settings;
mod workspace;

use std::path::PathBuf;

use dmq_settings::table::{SERVER_PORT, TLS_SERVER_MODE};
use jiff::Timestamp;
use serde_json::json;

use self::authority::{Authority, Issuance};
use self::host::{Host, Member};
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
    remove: Vec<Host>,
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
        let earlier = Inventory::read(&mut workspace, &own)?;
        let mut inventory = earlier.changed_by(&self)?;
        if let Some(name) = context {
            inventory.context = Some(name.to_owned());
        }
        inventory.save(&mut workspace)?;
        let settings = own.with_defaults(&inventory)?;

        let issuance = Issuance {
            renews: self.renew,
            days: inventory.certificate_days,
            now: Timestamp::now(),
        };
        let expiry = generate(&mut workspace, &inventory, &settings, issuance)?;
        let endpoint = endpoint(&workspace, &earlier, &inventory, &settings)?;
        let context = provisioned::prepare(inventory.context(), &endpoint)?;
        for warning in &workspace.warnings {
            print_stderr(&format!("warning: {warning}"));
        }
        let changed = workspace.commit()?;
        context.save()?;

        let result = json!({
            "clusterId": inventory.cluster_id,
            "context": inventory.context(),
            "nodes": inventory.nodes,
            "brokers": inventory.brokers,
            "changedFiles": changed,
            "certificatesExpireAt": expiry.as_millisecond(),
        });
        format.one(&result, &inventory.cluster_id, || {
            write(&summary(&inventory, changed.len(), expiry))
        })
    }
}

/// Generates all files, and returns when the first certificate expires.
fn generate(
    workspace: &mut Workspace,
    inventory: &Inventory,
    settings: &Settings,
    issuance: Issuance,
) -> anyhow::Result<Timestamp> {
    let mut open = |name| Authority::open(workspace, name, issuance);
    let (mut peer, mut client) = (open("peer-ca")?, open("client-ca")?);
    let has_brokers = !inventory.brokers.is_empty();
    let mut kafka = has_brokers.then(|| open("kafka-ca")).transpose()?;

    nodes::certificates(workspace, inventory, &mut peer, &mut client, kafka.as_mut())?;
    client.trust_in(workspace, "admin")?;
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

fn summary(inventory: &Inventory, changed: usize, expiry: Timestamp) -> String {
    let next = if changed == 0 {
        ""
    } else {
        "; `./deploy.sh` installs them on the hosts"
    };
    format!(
        "Cluster {} has {} and {}, and the context {}.\n\
         Renew its certificates with --renew before {}.\n\
         {} changed{next}.\n",
        inventory.cluster_id,
        counted(inventory.nodes.len(), "node"),
        counted(inventory.brokers.len(), "broker"),
        inventory.context(),
        expiry.strftime("%F"),
        counted(changed, "file"),
    )
}
