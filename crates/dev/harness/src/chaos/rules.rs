//! Describes how packets between nodes are treated, and renders that as nftables rules.

use std::collections::BTreeMap;
use std::fmt::Write as _;

/// The TAP device that delayed packets are diverted to.
pub(super) const DELAY_DEVICE: &str = "detour";

/// Packet loss on a lossy path.
const LOSS_PERCENT: u32 = 50;

/// How packets from one node to another are treated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Treatment {
    /// All packets are dropped.
    Dropped,
    /// Half of the packets are dropped.
    Lossy,
    /// Packets are delayed, and may be reordered.
    Delayed,
}

/// Treatments keyed by `(from, to)`. All other packets pass unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Rules {
    treated: BTreeMap<(u32, u32), Treatment>,
}

impl Rules {
    /// Drops all packets on the selected paths.
    pub(super) fn dropped(nodes: u32, which: impl Fn(u32, u32) -> bool) -> Self {
        Self::of(nodes, Treatment::Dropped, which)
    }

    /// Drops half of the packets on the selected paths.
    pub(super) fn lossy(nodes: u32, which: impl Fn(u32, u32) -> bool) -> Self {
        Self::of(nodes, Treatment::Lossy, which)
    }

    /// Delays all packets between nodes.
    pub(super) fn delayed(nodes: u32) -> Self {
        Self::of(nodes, Treatment::Delayed, |_, _| true)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.treated.is_empty()
    }

    fn of(nodes: u32, treatment: Treatment, which: impl Fn(u32, u32) -> bool) -> Self {
        let pairs = (1..=nodes).flat_map(|from| (1..=nodes).map(move |to| (from, to)));
        let treated = pairs
            .filter(|&(from, to)| from != to && which(from, to))
            .map(|pair| (pair, treatment))
            .collect();
        Self { treated }
    }

    /// Renders a script for `nft -f` that replaces the whole table. Packets are filtered on ingress
    /// at the bridge end of the sender's veth pair.
    pub(super) fn script(&self, nodes: u32) -> String {
        let mut text =
            "table netdev chaos\ndelete table netdev chaos\ntable netdev chaos {\n".to_owned();
        for from in 1..=nodes {
            let link = link(from);
            let _ = writeln!(text, " chain from-{from} {{");
            let _ = writeln!(text, "  type filter hook ingress device {link} priority 0;");
            for ((_, to), treatment) in self.treated.range((from, 0)..=(from, nodes)) {
                let (to, verdict) = (address(*to), verdict(*treatment));
                let _ = writeln!(text, "  ip daddr {to} counter {verdict}");
            }
            text.push_str(" }\n");
        }
        text + "}\n"
    }
}

fn verdict(treatment: Treatment) -> String {
    match treatment {
        Treatment::Dropped => "drop".to_owned(),
        // The counter comes first in the rule, so it also counts packets that are not dropped.
        Treatment::Lossy => format!("numgen random mod 100 < {LOSS_PERCENT} drop"),
        Treatment::Delayed => format!("fwd to {DELAY_DEVICE}"),
    }
}

/// Returns the IP address of a node.
pub(super) fn address(id: u32) -> String {
    format!("198.18.240.{id}")
}

/// Returns the name of the bridge end of a node's veth pair.
pub(super) fn link(id: u32) -> String {
    format!("node{id}")
}

#[cfg(test)]
impl Rules {
    /// Returns the nodes that `node` can exchange packets with, including itself.
    pub(super) fn reachable(&self, nodes: u32, node: u32) -> Vec<u32> {
        let hears = |pair| self.treated.get(&pair) != Some(&Treatment::Dropped);
        let both = |other: &u32| hears((*other, node)) && hears((node, *other));
        (1..=nodes).filter(both).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drop_rule_is_attached_to_sender_link() {
        let script = Rules::dropped(3, |from, to| (from, to) == (2, 1)).script(3);
        let (_, chain) = script.split_once("chain from-2 {").unwrap();
        let (chain, others) = chain.split_once('}').unwrap();
        assert!(chain.contains("device node2"), "{script}");
        assert!(
            chain.contains("ip daddr 198.18.240.1 counter drop"),
            "{script}"
        );
        assert!(!others.contains("drop"), "{script}");
    }
}
