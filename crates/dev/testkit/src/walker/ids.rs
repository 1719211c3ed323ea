//! Member IDs in a walk. Node `n` is at index `n - 1` in the world, and gets a new directory ID
//! each time it is wiped.

use dmq_raft::{DirectoryId, MemberId, NodeId};

/// The maximum number of nodes, chosen so that all links fit in a 64-bit set.
pub(crate) const NODES_MAX: usize = 8;

/// Returns the ID of the member at index `at` after it has been wiped `generation` times.
pub(crate) fn member_id(at: usize, generation: u8) -> MemberId {
    let number = u32::try_from(at + 1).unwrap_or(u32::MAX);
    MemberId {
        node: NodeId(number),
        directory: DirectoryId::from_u128(u128::from(number) << 64 | u128::from(generation)),
    }
}

/// Returns the index of a member's node in the world.
#[inline]
pub(crate) fn place(id: MemberId) -> usize {
    id.node.0 as usize - 1
}

pub(crate) fn generation(id: MemberId) -> u8 {
    id.directory.as_u128().to_le_bytes()[0]
}

/// Returns a small number that is unique to this combination of node and directory.
pub(crate) fn member_key(id: MemberId) -> usize {
    usize::from(generation(id)) * NODES_MAX + place(id)
}

/// Returns an ID with the same node and a directory that no member ever has.
pub(crate) fn with_unknown_directory(id: MemberId) -> MemberId {
    MemberId {
        directory: DirectoryId::from_u128(id.directory.as_u128() ^ 1 << 100),
        ..id
    }
}
