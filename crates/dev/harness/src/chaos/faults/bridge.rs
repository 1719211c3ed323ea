//! Splits the nodes into two halves, with one node still connected to both.

use super::{Fault, Rules};

#[derive(Default)]
pub(super) struct Bridge;

impl Fault for Bridge {
    fn rules(&self, nodes: u32, node: u32) -> Rules {
        // Number the other nodes starting after the bridge node, and split that sequence in half.
        let place = |other: u32| (other + nodes - node) % nodes;
        let half = |other: u32| place(other) <= (nodes - 1) / 2;
        let parted = |from, to| from != node && to != node && half(from) != half(to);
        Rules::dropped(nodes, parted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_bridge_node_reaches_both_halves() {
        let rules = Bridge.rules(5, 3);
        assert_eq!(rules.reachable(5, 3), [1, 2, 3, 4, 5]);
        assert_eq!(rules.reachable(5, 4), [3, 4, 5]);
        assert_eq!(rules.reachable(5, 1), [1, 2, 3]);
        let three = Bridge.rules(3, 1);
        assert_eq!(three.reachable(3, 1), [1, 2, 3]);
        assert_eq!(three.reachable(3, 2), [1, 2]);
    }
}
