//! Isolates one node from its peers in both directions.

use super::{Fault, Rules};

#[derive(Default)]
pub(super) struct Isolate;

impl Fault for Isolate {
    fn rules(&self, nodes: u32, node: u32) -> Rules {
        Rules::dropped(nodes, |from, to| from == node || to == node)
    }
}
