//! Drops all packets that one node receives from its peers.

use super::{Fault, Rules};

#[derive(Default)]
pub(super) struct DropInbound;

impl Fault for DropInbound {
    fn rules(&self, nodes: u32, node: u32) -> Rules {
        Rules::dropped(nodes, |_, to| to == node)
    }
}
