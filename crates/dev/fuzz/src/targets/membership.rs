//! Fuzzes the Raft configuration encoding, which is used in log entries, segment heads, snapshot
//! headers and peer messages.

use std::collections::BTreeSet;

use dmq_raft::{Configuration, DirectoryId, MemberId, NodeId};

use crate::{Target, Verdict};

pub(super) const TARGET: Target = Target {
    name: "configuration",
    run,
    seeds,
    memory_base: 64 << 10,
    memory_factor: 64,
};

/// Checks that a decoded configuration survives a round trip and that its quorum calculations are
/// consistent.
fn run(input: &[u8]) -> Verdict {
    let configuration = match Configuration::decode(input) {
        Ok(configuration) => configuration,
        Err(error) => return Verdict::refused(&error),
    };
    let bytes = configuration.encode();
    assert_eq!(
        Configuration::decode(&bytes).as_ref(),
        Ok(&configuration),
        "round trip changed the configuration"
    );
    let member_count = configuration.members().count();
    assert_eq!(
        configuration.has_quorum(|_| true),
        configuration.quorum_value(|_| 1_u64) == 1,
        "{member_count} members"
    );
    assert!(
        !configuration.has_quorum(|_| false),
        "empty set formed a quorum"
    );
    match configuration.validate() {
        Ok(()) => Verdict::accepted(&configuration),
        Err(error) => Verdict::accepted(&configuration).or(Verdict::refused(&error)),
    }
}

/// Returns a member whose directory ID is derived from its node ID.
pub(super) fn member(node: u32) -> MemberId {
    MemberId {
        node: NodeId(node),
        directory: DirectoryId::from_u128(u128::from(node) << 64 | 0xd1),
    }
}

/// Builds a configuration from node IDs.
pub(super) fn of(voters: &[u32], learners: &[u32]) -> Configuration {
    let members = |nodes: &[u32]| nodes.iter().copied().map(member).collect::<BTreeSet<_>>();
    Configuration {
        voters: members(voters),
        learners: members(learners),
        ..Configuration::default()
    }
}

fn seeds() -> Vec<Vec<u8>> {
    let joint = Configuration {
        outgoing: of(&[1, 2, 3], &[]).voters,
        ..of(&[3, 4, 5], &[6])
    };
    let all = [
        joint,
        Configuration::default(),
        of(&[1], &[]),
        of(&[1, 2, 3], &[4]),
        of(&[1, 2, 3, 4, 5, 6, 7], &[8, 9]),
    ];
    all.iter().map(|one| one.encode().to_vec()).collect()
}
