//! Delays all packets between nodes by 25 to 125 ms, which also reorders them.

use super::{Fault, Rules};

#[derive(Default)]
pub(super) struct Delay;

impl Fault for Delay {
    fn has_victim(&self) -> bool {
        false
    }

    fn rules(&self, nodes: u32, _node: u32) -> Rules {
        Rules::delayed(nodes)
    }
}
