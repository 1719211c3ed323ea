//! Decides which peer addresses a node remembers beyond those in its configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use dmq_raft::NodeId;

use super::ConvertError;
use super::proto;
use crate::config::{NodeAddress, is_host};

/// Maximum number of learned addresses. Members are exempt, so that others cannot crowd them out.
pub(super) const LEARNED_MAX: usize = 32;
/// How long the address of a node that is not a member is kept after it was last offered.
const FORGET_AFTER: Duration = Duration::from_mins(1);

/// An address that a peer reported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offer {
    pub address: NodeAddress,
    /// Whether the address is the peer's own, or one to which the peer is connected.
    pub is_live: bool,
}

impl Offer {
    /// Validates an address received from a peer.
    pub fn from_proto(known: &proto::KnownAddress) -> Result<Self, ConvertError> {
        let address = validate(known.node_id, &known.host, known.port);
        Ok(Self {
            address: address.ok_or(ConvertError::Invalid {
                field: "address",
                rule: "must have a node ID, a host name or IP address, and a port",
            })?,
            is_live: known.connected,
        })
    }

    pub(super) fn into_proto(self) -> proto::KnownAddress {
        proto::KnownAddress {
            node_id: self.address.id.0,
            host: self.address.host,
            port: self.address.port.into(),
            connected: self.is_live,
        }
    }
}

pub(super) fn validate(id: u32, host: &str, port: u32) -> Option<NodeAddress> {
    let port = u16::try_from(port).ok()?;
    (id > 0 && port > 0 && is_host(host)).then(|| NodeAddress {
        id: NodeId(id),
        host: host.to_owned(),
        port,
    })
}

/// What a node knows about its peers when it considers offers.
#[derive(Debug, Default)]
pub(super) struct Peers {
    /// The nodes in `cluster.nodes`, which include this one.
    pub(super) configured: BTreeSet<NodeId>,
    pub(super) members: BTreeSet<NodeId>,
    /// The nodes whose current address works.
    pub(super) linked: BTreeSet<NodeId>,
    /// Whether `members` is recent. A node that is behind may not know the members that it needs.
    pub(super) is_current: bool,
}

/// The learned addresses, each with the time at which its node was last mentioned.
#[derive(Debug, Default)]
pub(super) struct DiscoveredAddresses(BTreeMap<NodeId, (NodeAddress, Instant)>);

impl DiscoveredAddresses {
    /// Parses the output of [`Self::text`]. Invalid lines are skipped, because peers offer their
    /// addresses again.
    pub(super) fn parse(text: &str, now: Instant) -> Self {
        let entry = |line: &str| {
            let mut words = line.split_whitespace();
            let (id, host, port) = (words.next()?, words.next()?, words.next()?);
            let address = validate(id.parse().ok()?, host, port.parse().ok()?)?;
            Some((address.id, (address, now)))
        };
        Self(text.lines().filter_map(entry).collect())
    }

    /// Returns one `id host port` line for each address.
    pub(super) fn text(&self) -> String {
        let line = |node: NodeAddress| format!("{} {} {}\n", node.id.0, node.host, node.port);
        self.addresses().into_iter().map(line).collect()
    }

    pub(super) fn addresses(&self) -> Vec<NodeAddress> {
        self.0.values().map(|(known, _)| known.clone()).collect()
    }

    /// Applies the offers, and forgets the addresses that are no longer needed.
    pub(super) fn update(&mut self, offers: Vec<Offer>, peers: &Peers, now: Instant) {
        for Offer { address, is_live } in offers {
            let node = address.id;
            if let Some((known, offered)) = self.0.get_mut(&node) {
                *offered = now;
                if is_live && !peers.linked.contains(&node) {
                    *known = address;
                }
            } else if self.0.len() < LEARNED_MAX || peers.members.contains(&node) {
                self.0.insert(node, (address, now));
            }
        }
        self.0.retain(|node, (_, offered)| {
            let has_left = peers.is_current
                && !peers.members.contains(node)
                && now.duration_since(*offered) >= FORGET_AFTER;
            !has_left && !peers.configured.contains(node)
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offer(id: u32, host: &str, is_live: bool) -> Offer {
        let address = validate(id, host, 9093).unwrap();
        Offer { address, is_live }
    }

    #[test]
    fn learned_address_is_replaced_only_by_a_live_one_while_it_does_not_work() {
        let now = Instant::now();
        for (is_linked, is_live, expected) in [
            (false, true, "4 new 9093\n"),
            (false, false, "4 old 9093\n"),
            (true, true, "4 old 9093\n"),
        ] {
            let mut peers = Peers::default();
            let mut learned = DiscoveredAddresses::default();
            learned.update(vec![offer(4, "old", false)], &peers, now);
            peers.linked.extend(is_linked.then_some(NodeId(4)));
            learned.update(vec![offer(4, "new", is_live)], &peers, now);
            assert_eq!(learned.text(), expected);
        }
    }

    #[test]
    fn learned_address_is_forgotten_only_if_its_node_is_configured_or_known_to_have_left() {
        let now = Instant::now();
        let mut learned = DiscoveredAddresses::parse("3 c 1\n4 d 1\n5 e 1\n", now);
        let mut peers = Peers {
            configured: [NodeId(3)].into(),
            members: [NodeId(3), NodeId(4)].into(),
            is_current: true,
            ..Peers::default()
        };
        learned.update(vec![offer(3, "other", true)], &peers, now);
        assert_eq!(learned.text(), "4 d 1\n5 e 1\n");
        peers.is_current = false;
        learned.update(Vec::new(), &peers, now + FORGET_AFTER);
        assert_eq!(learned.text(), "4 d 1\n5 e 1\n");
        peers.is_current = true;
        learned.update(Vec::new(), &peers, now + FORGET_AFTER);
        assert_eq!(learned.text(), "4 d 1\n");
    }

    #[test]
    fn learned_addresses_are_bounded_but_always_include_members() {
        let peers = Peers {
            members: [NodeId(100)].into(),
            ..Peers::default()
        };
        let mut learned = DiscoveredAddresses::default();
        let offers = (1..=100).map(|id| offer(id, "host", true)).collect();
        learned.update(offers, &peers, Instant::now());
        assert_eq!(learned.addresses().len(), LEARNED_MAX + 1);
        assert!(learned.text().ends_with("100 host 9093\n"));
    }

    #[test]
    fn address_file_keeps_its_valid_lines() {
        let text = "4 fd00::4 9093\r\n0 a 1\n5 a/b 1\n6 a 65536\n7 a\n\n 8  meta-8 1";
        let learned = DiscoveredAddresses::parse(text, Instant::now());
        assert_eq!(learned.text(), "4 fd00::4 9093\n8 meta-8 1\n");
    }
}
