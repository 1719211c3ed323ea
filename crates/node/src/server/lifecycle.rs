//! Background tasks that bootstrap a quorum outside Kubernetes, report slow startups and reload the
//! address book.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dmq_metadata::{MemberId, NodeId};
use dmq_raft::Role;
use dmq_replica::InitializeRequest;
use dmq_runtime::config::{self, ConfigError, Reloads, Sources};
use dmq_runtime::handle::Handle;
use dmq_runtime::identity::NodeIdentity;
use dmq_runtime::log_throttle::LogThrottle;
use dmq_runtime::peer::{AddressBook, Links, PeerInfo};
use dmq_settings::table::CLUSTER_NODES;

/// How often the node that initialises the quorum checks whether its peers are up.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Polling interval for nodes that only report what they are waiting for.
const SLOW_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Nodes that are started together respond within this time. After that, the missing ones are
/// logged.
const STARTUP_GRACE: Duration = Duration::from_secs(3);
/// A node that is still not ready after this long periodically logs what it is waiting for.
const READY_WITHIN: Duration = Duration::from_secs(10);
/// Backoff after a failed attempt to initialise the quorum.
const RETRY_BACKOFF: Duration = Duration::from_millis(250);

/// A node that has no Raft configuration yet. It either bootstraps a quorum with its peers or logs
/// what it is waiting for.
pub struct EmptyNode {
    pub own: NodeIdentity,
    /// Peer addresses, and what each peer last reported about itself.
    pub book: AddressBook,
    pub links: Arc<Links>,
    pub handle: Handle,
    /// All nodes in the address book.
    pub nodes: BTreeSet<NodeId>,
    /// If set, the node with the lowest ID initialises the quorum once all nodes report that they
    /// are uninitialised.
    pub bootstrap: bool,
    /// Whether this node has agreed to the initial voters of a quorum that is being initialised.
    pub is_pinned: Box<dyn Fn() -> bool + Send + Sync>,
}

/// The state of the configured nodes, as observed by an empty node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootstrapState {
    /// These nodes have not responded yet.
    Incomplete(Vec<NodeId>),
    /// A peer is initialised, so the quorum exists and this node must wait to be added.
    Exists,
    /// All nodes are reachable and uninitialised; they become the initial voters.
    AllEmpty(Vec<MemberId>),
}

impl EmptyNode {
    /// Runs until this node has a Raft configuration.
    pub async fn run(self) {
        let started = Instant::now();
        let initializes = self.bootstrap && self.nodes.first() == Some(&self.own.member.node);
        let interval = if initializes {
            POLL_INTERVAL
        } else {
            SLOW_POLL_INTERVAL
        };
        let mut logged = None;
        let mut throttle = LogThrottle::starting_at(started + READY_WITHIN);
        while self.handle.status().role == Role::Uninitialized {
            tokio::time::sleep(interval).await;
            let seen = self.observe();
            let should_log = match &seen {
                BootstrapState::AllEmpty(_) => false,
                BootstrapState::Exists => !(self.is_pinned)(),
                BootstrapState::Incomplete(_) => {
                    self.bootstrap && started.elapsed() > STARTUP_GRACE
                }
            };
            let has_changed = should_log && logged.as_ref() != Some(&seen);
            if throttle.is_due(Instant::now()) || has_changed {
                self.warn_waiting(&seen);
                logged = Some(seen.clone());
            }
            if let BootstrapState::AllEmpty(voters) = seen
                && initializes
            {
                self.initialize(voters).await;
            }
        }
    }

    fn warn_waiting(&self, seen: &BootstrapState) {
        let (node, directory) = (self.own.member.node, self.own.member.directory.0);
        match seen {
            BootstrapState::AllEmpty(_) => tracing::warn!(
                "waiting for the quorum to be initialised: all nodes are empty; start the node \
                 with the lowest ID with --bootstrap, or send it POST \
                 /api/v1/metadata/quorum:initialize"
            ),
            BootstrapState::Exists if (self.is_pinned)() => tracing::warn!(
                "waiting for a controller to send the first entry to this node, which is an \
                 initial voter; check that a majority of the nodes is running and can reach this \
                 one"
            ),
            BootstrapState::Exists => tracing::warn!(
                "this node is empty, but the quorum exists, so it will not be bootstrapped \
                 again. To add this node, run `dmqctl quorum add URL --voter` with its REST \
                 address, or send POST /api/v1/metadata/quorum/observers to the controller with \
                 id {node}, directoryId {directory} and the expectedMembershipIndex. On \
                 Kubernetes, the Stalled condition lists the commands to run"
            ),
            BootstrapState::Incomplete(missing) => {
                let missing: Vec<String> =
                    missing.iter().map(|node| name(&self.book, *node)).collect();
                tracing::warn!(
                    "waiting for {} before bootstrapping the quorum",
                    missing.join(", ")
                );
            }
        }
    }

    fn observe(&self) -> BootstrapState {
        let peer = |node: &NodeId| {
            let heard = self.book.heard(*node);
            let is_connected = self.links.is_connected(*node);
            (*node, heard.filter(|_| is_connected))
        };
        let others = self
            .nodes
            .iter()
            .filter(|node| **node != self.own.member.node);
        classify(&self.own, others.map(peer))
    }

    async fn initialize(&self, voters: Vec<MemberId>) {
        let count = voters.len();
        let request = InitializeRequest {
            cluster_id: self.own.cluster.to_string(),
            incarnation: self.own.incarnation,
            voters: voters.into_iter().collect(),
        };
        match self.handle.initialize(request).await {
            Ok(()) => tracing::info!(voters = count, "initialised the quorum"),
            Err(error) => {
                tracing::warn!(%error, "failed to initialise the quorum; retrying");
                tokio::time::sleep(RETRY_BACKOFF).await;
            }
        }
    }
}

fn name(book: &AddressBook, node: NodeId) -> String {
    match book.authority(node) {
        Some(address) => format!("node {node} at {address}"),
        None => format!("node {node}"),
    }
}

/// Periodically logs why a member is not ready, until it first becomes ready. [`EmptyNode`] does
/// the same for a node that is not a member yet.
pub async fn warn_until_ready(handle: Handle, book: AddressBook, links: Arc<Links>) {
    let mut throttle = LogThrottle::starting_at(Instant::now() + READY_WITHIN);
    loop {
        tokio::time::sleep(SLOW_POLL_INTERVAL).await;
        let status = handle.status();
        if status.ready || status.stopping {
            return;
        }
        let is_member = status
            .members()
            .any(|member| member == status.identity.member);
        if !is_member || !throttle.is_due(Instant::now()) {
            continue;
        }
        if let Some(controller) = status.leader_node() {
            tracing::warn!(
                controller = controller.0,
                applied = status.applied.index.0,
                commit = status.commit.0,
                "not ready: waiting to catch up with the controller"
            );
        } else {
            let voters = status.configuration.1.all_voters().map(|voter| voter.node);
            let unreachable: Vec<String> = voters
                .filter(|node| *node != status.node() && !links.is_connected(*node))
                .map(|node| name(&book, node))
                .collect();
            tracing::warn!(
                unreachable = unreachable.join(", "),
                "not ready: waiting for a controller; a majority of the voters must be running \
                 and able to reach each other"
            );
        }
    }
}

/// Derives the bootstrap state from the peers' reports. An unreachable peer has `None`.
fn classify(
    own: &NodeIdentity,
    peers: impl Iterator<Item = (NodeId, Option<PeerInfo>)>,
) -> BootstrapState {
    let mut voters = vec![own.member];
    let mut missing = Vec::new();
    for (node, peer) in peers {
        match peer.and_then(|peer| Some((peer.initialized?, peer.member))) {
            Some((true, _)) => return BootstrapState::Exists,
            Some((false, member)) => voters.push(member),
            None => missing.push(node),
        }
    }
    voters.sort_unstable();
    if missing.is_empty() {
        BootstrapState::AllEmpty(voters)
    } else {
        BootstrapState::Incomplete(missing)
    }
}

/// Reloads the address book whenever the configuration file changes. If the file becomes invalid,
/// reports the error and keeps the current addresses.
pub async fn follow_address_book(sources: Sources, book: AddressBook, reloads: Reloads) {
    // Do not watch a pipe, which can be read only once.
    let Some(file) = sources
        .file
        .clone()
        .filter(|file| file.is_file() || !file.exists())
    else {
        return;
    };
    let read = move || {
        std::fs::read(&file).map_err(|error| ConfigError::Unreadable {
            path: file.display().to_string(),
            reason: error.to_string(),
        })
    };
    let take = |_: &Vec<u8>| {
        if book.replace(&config::load(&sources)?.nodes) {
            tracing::info!("reloaded the address book");
        }
        Ok(())
    };
    reloads.follow(CLUSTER_NODES.path, read, take).await;
}

#[cfg(test)]
mod tests {
    use dmq_metadata::{ClusterId, DirectoryId, FeatureLevel, Incarnation};

    use super::*;

    fn member(node: u32) -> MemberId {
        MemberId {
            node: NodeId(node),
            directory: DirectoryId::from_u128(u128::from(node) * 10),
        }
    }

    fn own() -> NodeIdentity {
        let cluster = ClusterId::parse("dmq").unwrap();
        NodeIdentity {
            cluster,
            incarnation: Incarnation::FIRST,
            member: member(1),
        }
    }

    fn peer(node: u32, initialized: Option<bool>) -> (NodeId, Option<PeerInfo>) {
        let features = (FeatureLevel::ZERO, FeatureLevel::MAX);
        let info = PeerInfo {
            member: member(node),
            url: String::new(),
            rest_port: None,
            kafka: None,
            features,
            initialized,
        };
        (NodeId(node), Some(info))
    }

    fn absent(node: u32) -> (NodeId, Option<PeerInfo>) {
        (NodeId(node), None)
    }

    #[test]
    fn empty_nodes_become_the_initial_voters() {
        let seen = classify(
            &own(),
            [peer(3, Some(false)), peer(2, Some(false))].into_iter(),
        );
        let BootstrapState::AllEmpty(voters) = seen else {
            panic!("{seen:?}")
        };
        let ids: Vec<(u32, u128)> = voters
            .iter()
            .map(|voter| (voter.node.0, voter.directory.as_u128()))
            .collect();
        assert_eq!(ids, [(1, 10), (2, 20), (3, 30)]);
    }

    #[test]
    fn unreachable_or_unreported_nodes_are_listed_as_missing() {
        for (peers, missing) in [
            ([peer(2, Some(false)), absent(3)], vec![NodeId(3)]),
            ([peer(2, Some(false)), peer(3, None)], vec![NodeId(3)]),
            ([absent(2), absent(3)], vec![NodeId(2), NodeId(3)]),
        ] {
            assert_eq!(
                classify(&own(), peers.into_iter()),
                BootstrapState::Incomplete(missing)
            );
        }
    }

    #[test]
    fn one_initialised_peer_means_the_quorum_exists() {
        let peers = [absent(2), peer(3, Some(true))];
        assert_eq!(classify(&own(), peers.into_iter()), BootstrapState::Exists);
    }

    #[test]
    fn single_node_bootstraps_without_peers() {
        assert!(
            matches!(classify(&own(), std::iter::empty()), BootstrapState::AllEmpty(voters) if voters.len() == 1)
        );
    }

    #[tokio::test]
    async fn address_book_reloads_valid_changes_and_ignores_invalid_ones() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("node.yaml");
        let text = |port: &str| {
            format!(
                "dmq: {{kraft: {{node-id: 1, cluster: {{nodes: [{{id: 1, host: a, port: {port}}}]}}}}}}"
            )
        };
        std::fs::write(&file, text("1000")).unwrap();
        let sources = Sources {
            file: Some(file.clone()),
            ..Sources::default()
        };
        let book = AddressBook::new(&config::load(&sources).unwrap().nodes);
        let mut addresses = book.addresses();
        let port = |book: &AddressBook| book.authority(NodeId(1)).unwrap();
        let reloads = Reloads::default();
        let follower = tokio::spawn(follow_address_book(sources, book.clone(), reloads.clone()));
        // This works whether or not the watcher has already read the first version.
        std::fs::write(&file, text("2000")).unwrap();
        addresses.changed().await.unwrap();
        std::fs::write(&file, text("none")).unwrap();
        while reloads.failures().values().all(Option::is_none) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        assert_eq!(port(&book), "a:2000");
        follower.abort();
    }
}
