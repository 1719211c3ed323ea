//! A quorum of real processes in a temporary directory.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use dmq_api::rest::quorum::QuorumResponse;
use tempfile::TempDir;

use super::links::Links;
use super::node::{Node, Placement};
use super::options::QuorumOptions;
use super::ports::free_port;
use super::{HttpResponse, Rest};
use crate::wait::wait_until;

/// Ports for nodes that have their own IP address.
const PLACED_PEER_PORT: u16 = 9093;
const PLACED_REST_PORT: u16 = 8080;

/// A local quorum. Dropping it kills the nodes and deletes their files, unless `DMQ_TEST_KEEP` is
/// set to keep the files.
#[derive(Debug)]
pub struct Quorum {
    pub(super) nodes: Vec<Node>,
    pub(super) standbys: Vec<Node>,
    pub(super) links: Links,
    pub(super) options: QuorumOptions,
    /// gRPC port of each node ID. The address book is this list without the standby nodes.
    pub(super) ports: Vec<(u32, u16)>,
    dir: PathBuf,
    /// Set if `dir` is deleted with the quorum.
    temporary: Option<TempDir>,
}

impl Quorum {
    /// Bootstraps a new quorum and waits until the controller has written its initial records.
    /// After that, only the test's requests append to the log.
    pub async fn start(options: &QuorumOptions) -> anyhow::Result<Self> {
        let mut quorum = Self::prepare(options).await?;
        quorum.start_all()?;
        quorum.registered().await?;
        if options.kafka {
            let ids = quorum.running();
            quorum.serves_kafka(&ids).await?;
        }
        Ok(quorum)
    }

    /// Waits until the quorum has a feature level and, if supported, has registered all members.
    pub async fn registered(&mut self) -> anyhow::Result<()> {
        let waited = wait_until("the members are registered", async || {
            let controller = self.controller().await?;
            let is_done = is_registered(&self.rest(controller)?).await;
            Ok(is_done.unwrap_or(false).then_some(()))
        })
        .await;
        waited.with_context(|| self.logs())
    }

    /// Starts three nodes with default options.
    pub async fn of_three() -> anyhow::Result<Self> {
        Self::start(&QuorumOptions::default()).await
    }

    /// Creates the directories, ports and config files without starting any nodes.
    pub async fn prepare(options: &QuorumOptions) -> anyhow::Result<Self> {
        let dir = tempfile::Builder::new().prefix("dmq-test-").tempdir()?;
        let mut quorum = Self::prepare_in(dir.path(), options).await?;
        quorum.temporary = Some(dir);
        Ok(quorum)
    }

    /// Like [`Self::prepare`], in a directory that outlives the quorum.
    pub async fn prepare_in(dir: &Path, options: &QuorumOptions) -> anyhow::Result<Self> {
        std::fs::create_dir_all(dir)?;
        let mut ports = Vec::new();
        for id in 1..=options.nodes + options.standby {
            let port = if options.places.is_empty() {
                free_port()?
            } else {
                PLACED_PEER_PORT
            };
            ports.push((id, port));
        }
        let links = if options.links {
            Links::between(&ports).await?
        } else {
            Links::default()
        };
        let mut nodes = Vec::new();
        for &(id, peer_port) in &ports {
            let file = config_path(dir, id);
            nodes.push(node(id, peer_port, &file, dir, options)?);
        }
        let standbys = nodes.split_off(usize::try_from(options.nodes)?);
        let quorum = Self {
            nodes,
            standbys,
            links,
            options: options.clone(),
            ports,
            dir: dir.to_owned(),
            temporary: None,
        };
        quorum.write_address_books()?;
        Ok(quorum)
    }

    /// Adds a node to all address books without starting it or making it a member. Returns its ID.
    pub fn spare_node(&mut self, place: Placement) -> anyhow::Result<u32> {
        let id = u32::try_from(self.ports.len() + 1)?;
        self.ports.push((id, PLACED_PEER_PORT));
        self.options.places.push(place);
        self.write_address_books()?;
        let dir = self.dir();
        // The quorum already exists, so no node may bootstrap another one.
        self.nodes.iter_mut().for_each(Node::without_bootstrap);
        let file = config_path(&dir, id);
        let mut spare_node = node(id, PLACED_PEER_PORT, &file, &dir, &self.options)?;
        spare_node.without_bootstrap();
        self.nodes.push(spare_node);
        Ok(id)
    }

    /// Starts all nodes that are not running.
    pub fn start_all(&mut self) -> anyhow::Result<()> {
        self.nodes
            .iter_mut()
            .filter(|node| !node.is_running())
            .try_for_each(Node::start)
    }

    pub fn node(&mut self, id: u32) -> anyhow::Result<&mut Node> {
        self.nodes
            .iter_mut()
            .find(|node| node.id == id)
            .with_context(|| format!("no node {id}"))
    }

    pub fn nodes(&mut self) -> &mut [Node] {
        &mut self.nodes
    }

    /// Returns the IDs of all nodes except the given one.
    pub fn others(&self, than: u32) -> Vec<u32> {
        self.nodes
            .iter()
            .map(|node| node.id)
            .filter(|id| *id != than)
            .collect()
    }

    pub fn links(&self) -> &Links {
        &self.links
    }

    /// Returns the quorum's directory.
    pub fn dir(&self) -> PathBuf {
        self.dir.clone()
    }

    /// Sets whether the directory outlives the quorum.
    pub fn keep_files(&mut self, keep: bool) {
        if let Some(dir) = &mut self.temporary {
            dir.disable_cleanup(keep);
        }
    }

    /// Returns a node's data directory, `<log-dir>/node-<id>`.
    pub fn data_directory(&self, id: u32) -> PathBuf {
        let volume = place(&self.options.places, id).map(|place| place.volume.clone());
        let volume = volume.unwrap_or_else(|| self.dir().join("data"));
        volume.join(format!("node-{id}"))
    }

    pub fn rest(&mut self, id: u32) -> anyhow::Result<Rest> {
        self.node(id)?.rest()
    }

    /// Waits until all running nodes agree on one of them as the controller, and returns it.
    pub async fn controller(&mut self) -> anyhow::Result<u32> {
        let ids = self.running();
        self.controller_among(&ids).await
    }

    /// Waits until the given nodes agree on one of them as the controller, ignoring the rest.
    pub async fn controller_among(&mut self, ids: &[u32]) -> anyhow::Result<u32> {
        let found = wait_until(
            &format!("nodes {ids:?} agree on a controller"),
            async || {
                let mut seen = Vec::new();
                for &id in ids {
                    self.node(id)?.check()?;
                    seen.push(self.leader_seen_by(id).await);
                }
                let agreed = seen.iter().all(|view| view.is_some() && *view == seen[0]);
                Ok(seen[0].filter(|(leader, _)| agreed && ids.contains(leader)))
            },
        )
        .await;
        found.map(|(leader, _)| leader).with_context(|| self.logs())
    }

    /// Waits until all running nodes have applied `index`.
    pub async fn applied(&mut self, index: u64) -> anyhow::Result<()> {
        let ids = self.running();
        let waited = wait_until(
            &format!("nodes {ids:?} have applied index {index}"),
            async || {
                for &id in &ids {
                    self.node(id)?.check()?;
                    let applied = self.rest(id)?.get("/controller").await;
                    let applied = applied.and_then(|response| response.number("appliedIndex"));
                    if applied.unwrap_or(0) < index {
                        return Ok(None);
                    }
                }
                Ok(Some(()))
            },
        )
        .await;
        waited.with_context(|| self.logs())
    }

    /// Checks that all running nodes have the same state hash at a common index, and returns that
    /// index.
    pub async fn same_state_everywhere(&mut self) -> anyhow::Result<u64> {
        let ids = self.running();
        let waited = wait_until(&format!("nodes {ids:?} have the same index"), async || {
            let mut hashes = Vec::new();
            for &id in &ids {
                let response = self.rest(id)?.get("/state-hash").await?;
                // A restarted node can know the controller before it has replayed its log.
                if response.json["code"] == "NOT_READY" {
                    return Ok(None);
                }
                hashes.push(response.success()?);
            }
            Ok(comparable(&hashes))
        })
        .await;
        let hashes = waited.with_context(|| self.logs())?;
        for response in &hashes {
            ensure!(
                response.json["stateHash"] == hashes[0].json["stateHash"],
                "state hashes differ: {} and {}",
                response.text,
                hashes[0].text
            );
        }
        hashes[0].number("index")
    }

    async fn leader_seen_by(&mut self, id: u32) -> Option<(u32, u64)> {
        let response = self.rest(id).ok()?.get("/controller").await.ok()?;
        let leader = response.number("leaderId").ok()?;
        Some((u32::try_from(leader).ok()?, response.number("term").ok()?))
    }

    /// Returns the tail of each node's log, for failure messages.
    pub fn logs(&self) -> String {
        let tails = self
            .nodes
            .iter()
            .map(|node| format!("-- node {}:\n{}\n", node.id, node.log_tail(20)));
        tails.collect()
    }
}

async fn is_registered(controller: &Rest) -> anyhow::Result<bool> {
    let seen: QuorumResponse = controller.get("/quorum").await?.body()?;
    let has_row = |id| {
        seen.nodes
            .iter()
            .any(|node| node.id == id && node.registered)
    };
    Ok(seen
        .voters
        .iter()
        .chain(&seen.observers)
        .all(|member| has_row(member.id)))
}

impl Drop for Quorum {
    fn drop(&mut self) {
        self.nodes.clear();
        self.standbys.clear();
        if std::env::var_os("DMQ_TEST_KEEP").is_some() {
            // `keep` only disables deletion. The path already appears in the test's error messages.
            let _ = self.temporary.take().map(TempDir::keep);
        }
    }
}

/// Returns the responses if they all report the same index.
fn comparable(hashes: &[HttpResponse]) -> Option<Vec<HttpResponse>> {
    let index = |response: &HttpResponse| response.number("index").ok();
    let first = index(hashes.first()?)?;
    hashes
        .iter()
        .all(|response| index(response) == Some(first))
        .then(|| hashes.to_vec())
}

/// Renders a node's config file. With links enabled, each node has its own address book.
pub(super) fn configuration(
    me: u32,
    ports: &[(u32, u16)],
    links: &Links,
    options: &QuorumOptions,
) -> anyhow::Result<String> {
    let mut lines: Vec<String> = ["dmq:", "  kraft:", "    cluster:", "      nodes:"]
        .map(str::to_owned)
        .to_vec();
    for &(id, port) in ports {
        let host = place(&options.places, id).map_or("127.0.0.1", |place| &place.host);
        let port = if options.links && id != me {
            links.port(me, id)?
        } else {
            port
        };
        lines.push(format!(
            "        - {{ id: {id}, host: {host}, port: {port} }}"
        ));
    }
    Ok(lines.join("\n") + "\n")
}

fn node(
    id: u32,
    peer_port: u16,
    file: &Path,
    dir: &Path,
    options: &QuorumOptions,
) -> anyhow::Result<Node> {
    let place = place(&options.places, id);
    let (rest_port, volume) = match place {
        None => (free_port()?, dir.join("data")),
        Some(place) => (PLACED_REST_PORT, place.volume.clone()),
    };
    let mut arguments = vec![
        format!("--config={}", file.display()),
        format!("--dmq.kraft.node-id={id}"),
        format!("--dmq.kraft.raft.log-dir={}", volume.display()),
        format!("--server.port={rest_port}"),
    ];
    let is_standby = (options.nodes + 1..=options.nodes + options.standby).contains(&id);
    if !is_standby {
        arguments.push("--bootstrap".to_owned());
    }
    arguments.extend(
        options
            .settings
            .iter()
            .map(|(key, value)| format!("--{key}={value}")),
    );
    if let Some(url) = options.stores.get(usize::try_from(id - 1)?) {
        arguments.push(format!("--store.url={url}"));
    }
    let mut node = Node::new(id, rest_port, peer_port, arguments, dir).placed(place);
    if options.kafka {
        node.enable_kafka()?;
    }
    Ok(node)
}

/// Returns the path of a node's config file, which contains its address book.
pub(super) fn config_path(dir: &Path, id: u32) -> PathBuf {
    dir.join(format!("node-{id}.yaml"))
}

/// Returns a node's placement, if placements are configured.
fn place(places: &[Placement], id: u32) -> Option<&Placement> {
    places.get(usize::try_from(id).ok()?.checked_sub(1)?)
}
