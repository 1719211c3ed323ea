//! Rivals are nodes of one cluster whose incarnations have the same number but different nonces,
//! because `restore` or `recover` was run on each of them.

use dmq_metadata::Incarnation;
use dmq_raft::{LogIndex, NodeId};

/// A node that belongs to another quorum of this cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rival {
    pub node: NodeId,
    pub incarnation: Incarnation,
}

/// What a voter reports to its rivals, so that both sides agree on which quorum continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Claim {
    /// Whether its quorum has a controller, and so accepts writes.
    pub has_controller: bool,
    /// Whether it is the only voter.
    pub is_only_voter: bool,
    /// The last log index when the first rival called. It stays fixed as the log grows, because
    /// both sides must compare the same numbers.
    pub last_index: LogIndex,
}
