//! The peer address book: addresses from the config and from peers, plus details from handshakes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use dmq_raft::NodeId;
use tokio::sync::watch;

use super::PeerInfo;
use super::connect::fallback;
use super::discovered::{LEARNED_MAX, Offer};
use crate::config::{NodeAddress, authority};

/// Peer addresses and the latest handshake from each peer. Clones share the same state.
#[derive(Clone, Debug)]
pub struct AddressBook {
    origins: Arc<Mutex<Origins>>,
    /// The addresses in use.
    addresses: watch::Sender<Arc<BTreeMap<NodeId, NodeAddress>>>,
    heard: Arc<RwLock<BTreeMap<NodeId, PeerInfo>>>,
    sources: watch::Sender<BTreeMap<NodeId, IpAddr>>,
}

/// The addresses, by where they came from.
#[derive(Debug, Default)]
struct Origins {
    configured: Vec<NodeAddress>,
    /// Used only for nodes that are not configured.
    learned: Vec<NodeAddress>,
    /// Addresses that callers announced as their own, until discovery considers them.
    claimed: BTreeMap<NodeId, NodeAddress>,
}

impl AddressBook {
    pub fn new(nodes: &[NodeAddress]) -> Self {
        let book = Self {
            origins: Arc::default(),
            addresses: watch::Sender::default(),
            heard: Arc::default(),
            sources: watch::Sender::default(),
        };
        book.replace(nodes);
        book
    }

    /// Replaces the configured addresses and returns whether the addresses in use changed.
    pub fn replace(&self, nodes: &[NodeAddress]) -> bool {
        let mut origins = self.origins();
        origins.configured = nodes.to_vec();
        self.publish(&origins)
    }

    /// Replaces the addresses learned from peers.
    pub(super) fn set_learned(&self, nodes: Vec<NodeAddress>) {
        let mut origins = self.origins();
        origins.learned = nodes;
        self.publish(&origins);
    }

    fn publish(&self, origins: &Origins) -> bool {
        let mut new = BTreeMap::new();
        for node in origins.learned.iter().chain(&origins.configured) {
            new.insert(node.id, node.clone());
        }
        self.addresses.send_if_modified(|old| {
            let changed = **old != new;
            *old = Arc::new(new);
            changed
        })
    }

    /// Records the address that an authenticated caller announced as its own.
    pub(super) fn claim(&self, address: NodeAddress) {
        let mut origins = self.origins();
        if origins.claimed.len() < LEARNED_MAX {
            origins.claimed.insert(address.id, address);
        }
    }

    /// Returns the claims since the previous call.
    pub(super) fn take_claims(&self) -> Vec<Offer> {
        let claimed = std::mem::take(&mut self.origins().claimed);
        let offer = |address| Offer {
            address,
            is_live: true,
        };
        claimed.into_values().map(offer).collect()
    }

    /// Returns the nodes whose address is configured.
    pub(super) fn configured(&self) -> BTreeSet<NodeId> {
        let origins = self.origins();
        origins.configured.iter().map(|node| node.id).collect()
    }

    fn origins(&self) -> MutexGuard<'_, Origins> {
        self.origins.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Subscribes to the addresses in use.
    pub fn addresses(&self) -> watch::Receiver<Arc<BTreeMap<NodeId, NodeAddress>>> {
        self.addresses.subscribe()
    }

    /// Returns the address of a node's peer listener.
    pub(super) fn address(&self, node: NodeId) -> Option<NodeAddress> {
        self.addresses.borrow().get(&node).cloned()
    }

    /// Returns the `host:port` of a node's peer listener.
    pub fn authority(&self, node: NodeId) -> Option<String> {
        self.addresses
            .borrow()
            .get(&node)
            .map(NodeAddress::authority)
    }

    /// Returns the details from the peer's latest handshake.
    pub fn heard(&self, node: NodeId) -> Option<PeerInfo> {
        self.heard
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .get(&node)
            .cloned()
    }

    /// Records the IP address that a peer connected from. A recreated pod has a new address, and
    /// DNS caches keep returning the old one for a few seconds.
    pub fn record_source(&self, node: NodeId, source: IpAddr) {
        self.sources
            .send_if_modified(|sources| sources.insert(node, source) != Some(source));
    }

    /// Subscribes to the IP address that each peer last connected from.
    pub fn sources(&self) -> watch::Receiver<BTreeMap<NodeId, IpAddr>> {
        self.sources.subscribe()
    }

    /// Records a peer's handshake. Only replies to `Hello` include `initialized` and `kafka`, so
    /// other handshakes keep the previous values.
    pub fn record(&self, mut info: PeerInfo) {
        let mut heard = self.heard.write().unwrap_or_else(PoisonError::into_inner);
        let before = heard
            .get(&info.member.node)
            .filter(|old| old.member == info.member);
        if let Some(before) = before.filter(|_| info.initialized.is_none()) {
            info.initialized = before.initialized;
            info.kafka.clone_from(&before.kafka);
        }
        heard.insert(info.member.node, info);
    }

    /// Returns a node's advertised REST URL, if known.
    pub fn url(&self, node: NodeId) -> Option<String> {
        self.heard(node).map(|info| info.url)
    }

    /// Returns the URLs at which this node can reach another node's REST API, in order of
    /// preference: the host of its peer listener, then the IP address it last connected from. Falls
    /// back to the advertised URL if the peer did not report its REST port.
    pub fn rest_addresses(&self, node: NodeId) -> Vec<String> {
        let Some(info) = self.heard(node) else {
            return Vec::new();
        };
        let entry = self.addresses.borrow().get(&node).cloned();
        let (Some(port), Some(entry)) = (info.rest_port, entry) else {
            return vec![info.url];
        };
        let first = authority(&entry.host, port);
        let source = self.sources.borrow().get(&node).copied();
        let second = fallback(&first, source);
        let url = |authority| format!("http://{authority}");
        std::iter::once(first).chain(second).map(url).collect()
    }
}

#[cfg(test)]
mod tests {
    use dmq_metadata::FeatureLevel;
    use dmq_raft::{DirectoryId, MemberId};

    use super::*;

    #[test]
    fn configured_address_takes_precedence_over_a_learned_one() {
        let at = |host: &str| NodeAddress {
            id: NodeId(4),
            host: host.to_owned(),
            port: 9093,
        };
        let book = AddressBook::new(&[at("configured")]);
        book.set_learned(vec![at("learned")]);
        assert_eq!(book.address(NodeId(4)), Some(at("configured")));
        assert!(book.replace(&[]));
        assert_eq!(book.address(NodeId(4)), Some(at("learned")));
    }

    #[test]
    fn kafka_address_changes_only_with_a_reply_to_hello() {
        let book = AddressBook::new(&[]);
        let note = |initialized, kafka| {
            book.record(PeerInfo {
                member: MemberId {
                    node: NodeId(2),
                    directory: DirectoryId::from_u128(20),
                },
                url: String::new(),
                rest_port: None,
                features: (FeatureLevel::ZERO, FeatureLevel::MAX),
                initialized,
                kafka,
            });
            book.heard(NodeId(2)).unwrap().kafka
        };
        let endpoint = Some(crate::config::KafkaEndpoint {
            listener: "CONTROLLER".parse().unwrap(),
            host: "meta-1".parse().unwrap(),
            port: 9193,
        });
        assert_eq!(note(Some(true), endpoint.clone()), endpoint);
        assert_eq!(note(None, None), endpoint);
        assert_eq!(note(Some(true), None), None);
    }

    #[test]
    fn rest_addresses_prefer_the_peer_host_over_the_advertised_url() {
        let node = NodeId(2);
        let entry = NodeAddress {
            id: node,
            host: "meta-1.meta".to_owned(),
            port: 9093,
        };
        let book = AddressBook::new(&[entry]);
        assert_eq!(book.rest_addresses(node), Vec::<String>::new());
        let heard = |rest_port| PeerInfo {
            member: MemberId {
                node,
                directory: DirectoryId::from_u128(20),
            },
            url: "https://meta.example".to_owned(),
            rest_port,
            features: (FeatureLevel::ZERO, FeatureLevel::MAX),
            initialized: None,
            kafka: None,
        };
        book.record(heard(None));
        assert_eq!(book.rest_addresses(node), ["https://meta.example"]);
        book.record(heard(Some(8080)));
        assert_eq!(book.rest_addresses(node), ["http://meta-1.meta:8080"]);
        book.record_source(node, "10.1.2.3".parse().unwrap());
        assert_eq!(
            book.rest_addresses(node),
            ["http://meta-1.meta:8080", "http://10.1.2.3:8080"]
        );
    }
}
