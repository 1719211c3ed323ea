//! Drops half of the packets between one node and its peers.

use super::{Fault, Rules};

#[derive(Default)]
pub(super) struct Loss;

impl Fault for Loss {
    fn rules(&self, nodes: u32, node: u32) -> Rules {
        Rules::lossy(nodes, |from, to| from == node || to == node)
    }
}
