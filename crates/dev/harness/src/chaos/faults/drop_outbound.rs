//! Drops all packets that one node sends to its peers.

use super::{Fault, Rules};

#[derive(Default)]
pub(super) struct DropOutbound;

impl Fault for DropOutbound {
    fn rules(&self, nodes: u32, node: u32) -> Rules {
        Rules::dropped(nodes, |from, _| from == node)
    }
}
