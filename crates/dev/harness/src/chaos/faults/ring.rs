//! Lets each node reach only its two neighbours (requires more than three nodes).

use super::{Fault, Rules, StoreKind};

#[derive(Default)]
pub(super) struct Ring;

impl Fault for Ring {
    fn is_supported(&self, nodes: u32, _store: StoreKind) -> bool {
        nodes > 3
    }

    fn has_victim(&self) -> bool {
        false
    }

    fn rules(&self, nodes: u32, _node: u32) -> Rules {
        let far = |from: u32, to: u32| ![1, nodes - 1].contains(&from.abs_diff(to));
        Rules::dropped(nodes, far)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_node_reaches_a_majority_but_not_all_nodes() {
        for node in 1..=5 {
            assert_eq!(Ring.rules(5, 1).reachable(5, node).len(), 3);
        }
        assert_eq!(Ring.rules(3, 1), Rules::default());
    }
}
