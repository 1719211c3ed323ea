//! The test environment. Each node has its own network namespace, disk and database.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use dmq_log::{DataDir, FileDisk, FormatOptions, Identity, Incarnation, random_directory_id};
use dmq_raft::NodeId;

use super::databases::{Databases, StoreKind};
use super::network::Network;
use super::rules::address;
use super::volume::Volume;
use crate::local::{ADMIN_TOKEN, Placement, Quorum, QuorumOptions, retry_until};

/// Segments are small so that they are rolled and purged often, and a full disk is detected
/// quickly.
const SEGMENT_BYTES: u64 = 2 << 20;

/// Settings for all nodes. Snapshots are frequent and few entries are retained, so a node that is
/// down for a few seconds must catch up from a snapshot. Broker sessions outlast the run.
const SETTINGS: [(&str, &str); 4] = [
    ("dmq.kraft.raft.snapshot-bytes", "1048576"),
    ("dmq.kraft.raft.kept-entries", "1000"),
    ("dmq.kraft.cluster.id", CLUSTER),
    ("broker.session-timeout-ms", "3600000"),
];

/// The cluster ID.
pub(super) const CLUSTER: &str = "chaos";

/// The nodes and the resources they run on.
#[derive(Debug)]
pub(super) struct Environment {
    /// Declared first, so that the nodes are dropped before the resources they use.
    pub(super) quorum: Quorum,
    /// ID of the spare node. It has the highest ID and only runs during membership changes.
    pub(super) spare: u32,
    pub(super) network: Network,
    /// Ordered by node ID, with the spare node last.
    pub(super) volumes: Vec<Volume>,
    pub(super) databases: Databases,
}

impl Environment {
    /// Builds the environment under `dir` and waits for a controller. Must run inside the
    /// [namespaces](super::namespaces).
    pub(super) async fn build(
        dir: &Path,
        nodes: u32,
        store: StoreKind,
        seed: u64,
    ) -> anyhow::Result<Self> {
        std::fs::create_dir_all(dir)?;
        let network = Network::build(dir, nodes + 1, 25..=125, seed)?;
        let mut volumes = Vec::new();
        for id in network.nodes() {
            let volume = Volume::make(dir, &format!("disk-{id}"))?;
            format_directory(volume.path(), id)?;
            volumes.push(volume);
        }
        let databases = Databases::start(store, nodes).await?;
        let mut places = places(&network, &volumes);
        let spare = places.pop().context("no placement for the spare node")?;
        let options = options(dir, nodes, &databases, places)?;
        let mut quorum = Quorum::start(&options).await?;
        Ok(Self {
            spare: quorum.spare_node(spare)?,
            quorum,
            network,
            volumes,
            databases,
        })
    }

    /// Returns the number of voters.
    pub(super) fn nodes(&self) -> u32 {
        self.spare - 1
    }

    pub(super) fn volume(&self, id: u32) -> &Volume {
        &self.volumes[id as usize - 1]
    }

    /// Returns the IDs of all voters.
    pub(super) fn ids(&self) -> Vec<u32> {
        (1..self.spare).collect()
    }

    /// Returns the ID and URL of each node.
    pub(super) fn addresses(&mut self, with_spare: bool) -> Vec<(u32, String)> {
        let last = self.spare - u32::from(!with_spare);
        let nodes = self.quorum.nodes().iter();
        nodes
            .filter(|node| node.id <= last)
            .map(|node| (node.id, format!("http://{}:{}", node.host, node.rest_port)))
            .collect()
    }

    /// Wipes the disk of a stopped node and starts it.
    pub(super) async fn start_empty(&mut self, id: u32) -> anyhow::Result<()> {
        let volume = self.volume(id).path();
        std::fs::remove_dir_all(volume.join(format!("node-{id}")))?;
        format_directory(volume, id)?;
        self.quorum.start_empty(id).await
    }

    /// Makes these nodes the voters, retrying while the quorum responds with 409.
    pub(super) async fn set_voters(&mut self, ids: &[u32]) -> anyhow::Result<()> {
        let what = format!("{ids:?} are the voters");
        let send = async || self.quorum.try_set_voters(ids).await.map(Some);
        let response = retry_until(&what, send, |response| response.status != 409).await?;
        response.success().map(drop)
    }

    /// Returns the data directories of all nodes.
    pub(super) fn directories(&self) -> Vec<PathBuf> {
        let volumes = self.volumes.iter().zip(1..);
        volumes
            .map(|(volume, id)| volume.path().join(format!("node-{id}")))
            .collect()
    }
}

fn options(
    dir: &Path,
    nodes: u32,
    databases: &Databases,
    places: Vec<Placement>,
) -> anyhow::Result<QuorumOptions> {
    let token = dir.join("admin-token");
    std::fs::write(&token, ADMIN_TOKEN)?;
    let options = QuorumOptions {
        nodes,
        stores: databases.urls()?,
        places,
        ..QuorumOptions::default()
    }
    .with("auth.admin-token-file", token.display().to_string());
    let with = |options: QuorumOptions, (key, value)| options.with(key, value);
    Ok(SETTINGS.into_iter().fold(options, with))
}

fn places(network: &Network, volumes: &[Volume]) -> Vec<Placement> {
    let placed = network.nodes().zip(volumes);
    placed
        .map(|(id, volume)| Placement {
            host: address(id),
            entry: network.entry(id),
            volume: volume.path().to_owned(),
        })
        .collect()
}

/// Formats an empty data directory for the first incarnation, with a new directory ID.
fn format_directory(volume: &Path, id: u32) -> anyhow::Result<()> {
    let root = volume.join(format!("node-{id}"));
    std::fs::create_dir_all(&root)?;
    let identity = Identity {
        cluster_id: CLUSTER.to_owned(),
        incarnation: Incarnation::default(),
        node: NodeId(id),
        directory: random_directory_id(&FileDisk)?,
    };
    let options = FormatOptions {
        segment_bytes: SEGMENT_BYTES,
        ..FormatOptions::default()
    };
    DataDir::format(&FileDisk, &root, &identity, &options)?;
    Ok(())
}
