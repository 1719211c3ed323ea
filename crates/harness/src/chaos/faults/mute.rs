//! What one node sends does not arrive.

use super::{Fault, Rules};

#[derive(Default)]
pub(super) struct Mute;

impl Fault for Mute {
    fn rules(&self, nodes: u32, node: u32) -> Rules {
        Rules::dropped(nodes, |from, _| from == node)
    }
}
