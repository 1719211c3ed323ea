//! `cluster.yaml`: the cluster's ID, hosts and ports, which the command remembers between runs.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, anyhow, bail, ensure};
use dmq_files::yaml;
use dmq_import::ClusterId;
use dmq_settings::table::ID_MAX;
use serde::{Deserialize, Serialize};

use super::Command;
use super::host::{Host, Member, Removal};
use super::workspace::Workspace;

const FILE: &str = "cluster.yaml";
const HEADER: &str = "\
# After you change this file, run `dmqctl provision`.
# If its flags change the file, comments are not kept.
";

/// The host of each node ID or broker ID.
pub(super) type Hosts = BTreeMap<u32, Host>;

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Inventory {
    pub(super) cluster_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) context: Option<String>,
    pub(super) nodes: Hosts,
    pub(super) brokers: Hosts,
    /// Whether the cluster had brokers before any were listed here. The list may then be incomplete.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) adopted_brokers: bool,
    pub(super) ports: Ports,
    /// Additional names for the certificates of a host, such as that of a load balancer.
    pub(super) aliases: BTreeMap<Host, Vec<Host>>,
    pub(super) certificate_days: u16,
}

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Ports {
    pub(super) rest: u16,
    pub(super) peer: u16,
    pub(super) kafka: u16,
    pub(super) broker: u16,
    pub(super) client: u16,
}

impl Default for Ports {
    fn default() -> Self {
        Self {
            rest: 8080,
            peer: 9093,
            kafka: 9193,
            broker: 9091,
            client: 9092,
        }
    }
}

impl Default for Inventory {
    fn default() -> Self {
        Self {
            cluster_id: String::new(),
            context: None,
            nodes: Hosts::new(),
            brokers: Hosts::new(),
            adopted_brokers: false,
            ports: Ports::default(),
            aliases: BTreeMap::new(),
            certificate_days: 365,
        }
    }
}

impl Inventory {
    pub(super) fn read(workspace: &Workspace) -> anyhow::Result<Self> {
        let file = workspace.read(FILE)?;
        ensure!(
            file.is_some() || !workspace.had_generated(|_| true),
            "{FILE} is missing, and the hosts depend on what it contained; restore it"
        );
        Self::parse(&file.unwrap_or_default())
    }

    fn parse(file: &[u8]) -> anyhow::Result<Self> {
        let parsed: Option<Self> = yaml::parse(file).map_err(|why| anyhow!("{FILE}: {why}"))?;
        Ok(parsed.unwrap_or_default())
    }

    /// Applies the command's flags, and validates the result. `has_own_brokers` means that the
    /// cluster serves brokers that the user has set up in another way.
    pub(super) fn changed_by(
        &self,
        command: &Command,
        has_own_brokers: bool,
    ) -> anyhow::Result<Self> {
        let mut next = self.clone();
        if let Some(id) = &command.cluster_id {
            ensure!(
                self.cluster_id.is_empty() || self.cluster_id == *id,
                "this directory belongs to the cluster {}; use another --dir for {id}",
                self.cluster_id
            );
            next.cluster_id.clone_from(id);
        }
        for removal in &command.remove {
            next.remove(removal)?;
        }
        let lists_brokers = !self.brokers.is_empty() || !command.brokers.is_empty();
        next.adopted_brokers |= has_own_brokers && lists_brokers;
        for Member { id, host } in &command.brokers {
            ensure!(
                !next.adopted_brokers || id.is_some(),
                "the cluster may have brokers that {FILE} does not list, so pass --brokers \
                 ID={host}; see \"Add a broker\" in docs/guides/kafka-brokers.md"
            );
        }
        add(&mut next.nodes, &command.nodes, "node", 1)?;
        add(&mut next.brokers, &command.brokers, "broker", 0)?;
        ensure!(
            !next.cluster_id.is_empty() && !next.nodes.is_empty(),
            "a cluster needs --cluster-id and --nodes; for an existing one, pass its --dir"
        );
        ensure!(
            !self.nodes.is_empty() || [1, 3, 5, 7].contains(&next.nodes.len()),
            "a new quorum needs 1, 3, 5 or 7 nodes"
        );
        ensure!(
            self.brokers.is_empty() || !next.brokers.is_empty(),
            "cannot remove the last broker, because a quorum cannot stop serving Kafka"
        );
        for Removal { host, .. } in &command.remove {
            if !next.has(host) {
                next.aliases.remove(host);
            }
        }
        next.validate()?;
        Ok(next)
    }

    fn remove(&mut self, Removal { host, node, broker }: &Removal) -> anyhow::Result<()> {
        let before = self.nodes.len() + self.brokers.len();
        self.nodes.retain(|_, known| !node || known != host);
        self.brokers.retain(|_, known| !broker || known != host);
        match before - self.nodes.len() - self.brokers.len() {
            0 => bail!("{FILE} has no host {host} to remove"),
            1 => Ok(()),
            _ => bail!(
                "{host} has a node and a broker; pass --remove nodes/{host} or brokers/{host}"
            ),
        }
    }

    fn has(&self, host: &Host) -> bool {
        let mut hosts = self.nodes.values().chain(self.brokers.values());
        hosts.any(|known| known == host)
    }

    fn validate(&self) -> anyhow::Result<()> {
        ClusterId::parse(&self.cluster_id).context("invalid cluster ID")?;
        for (role, hosts, first) in [("node", &self.nodes, 1), ("broker", &self.brokers, 0)] {
            let mut seen = BTreeSet::new();
            for (id, host) in hosts {
                ensure!(
                    (first..=ID_MAX).contains(&u64::from(*id)),
                    "the ID of a {role} must be from {first} to {ID_MAX}"
                );
                ensure!(seen.insert(host), "{host} cannot have two {role}s");
            }
        }
        for host in self.aliases.keys() {
            ensure!(
                self.has(host),
                "{FILE} has aliases for the unknown host {host}"
            );
        }
        let mut used = BTreeSet::new();
        let Ports {
            rest,
            peer,
            kafka,
            broker,
            client,
        } = self.ports;
        let on_nodes = self
            .nodes
            .values()
            .flat_map(|host| [rest, peer, kafka].map(|port| (host, port)));
        let on_brokers = self
            .brokers
            .values()
            .flat_map(|host| [broker, client].map(|port| (host, port)));
        for (host, port) in on_nodes.chain(on_brokers) {
            ensure!(port != 0, "{FILE}: a port must not be 0");
            ensure!(
                used.insert((host, port)),
                "{FILE}: {host} would use port {port} twice"
            );
        }
        ensure!(
            self.certificate_days > 0,
            "{FILE}: certificateDays must be at least 1"
        );
        Ok(())
    }

    /// Writes the file, which drops the user's comments, unless its values stay the same.
    pub(super) fn save(&self, workspace: &mut Workspace) -> anyhow::Result<()> {
        let content = format!("{HEADER}{}", serde_yaml::to_string(self)?).into_bytes();
        match workspace.read(FILE)? {
            None => workspace.create(FILE, content),
            Some(file) if Self::parse(&file)? != *self => workspace.replace(FILE, content),
            Some(_) => {}
        }
        Ok(())
    }

    pub(super) fn context(&self) -> &str {
        self.context.as_deref().unwrap_or(&self.cluster_id)
    }

    /// Returns the names at which clients reach a host.
    pub(super) fn names(&self, host: &Host) -> BTreeSet<String> {
        let aliases = self.aliases.get(host).into_iter().flatten();
        aliases.chain([host]).map(Host::to_string).collect()
    }

    /// Returns the default replication factor. Adopted brokers keep the ones that they have.
    pub(super) fn replicas(&self) -> Option<usize> {
        (!self.adopted_brokers).then_some(self.brokers.len().min(3))
    }
}

/// Adds the members that are new. Those without an ID get the ones after the highest.
fn add(hosts: &mut Hosts, members: &[Member], role: &str, first: u32) -> anyhow::Result<()> {
    let mut given = BTreeSet::new();
    for Member { id, host } in members {
        ensure!(given.insert(host), "--{role}s lists {host} twice");
        let known = hosts.iter().find(|(_, known)| *known == host);
        let id = match (known, *id) {
            (Some((known, _)), Some(id)) if *known != id => {
                bail!("{host} already has {role} {known}")
            }
            (Some(_), _) => continue,
            (None, Some(id)) => id,
            (None, None) => {
                let highest = hosts.keys().next_back();
                let next = highest.map_or(Some(first), |id| id.checked_add(1));
                next.with_context(|| format!("no {role} ID is left for {host}"))?
            }
        };
        if let Some(other) = hosts.insert(id, host.clone()) {
            bail!("{role} {id} is on {other}; to move it, also pass --remove {other}");
        }
    }
    Ok(())
}
