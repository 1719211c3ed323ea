//! Detects rivals during `Hello`. A rival is a node of this cluster whose incarnation has the same
//! number but a different nonce. Rivals only exchange claims; the driver decides how to react.

use dmq_metadata::Incarnation;
use dmq_raft::{LogIndex, NodeId};
use dmq_replica::{Claim, DriverInput, Rival};

use super::handshake::{LocalPeer, PeerInfo, check_hello, check_hello_reply};
use super::proto;

/// Returns the caller if it is a rival and its `Hello` is otherwise valid.
pub(super) fn caller(own: &LocalPeer, hello: &proto::HelloRequest) -> Option<(Rival, PeerInfo)> {
    let theirs = in_rival_incarnation(own, hello.incarnation)?;
    let info = check_hello(&theirs, hello).ok()?;
    let rival = Rival {
        node: info.member.node,
        incarnation: theirs.identity.incarnation,
    };
    Some((rival, info))
}

/// Returns an input for the driver if `node` replied as a rival with a claim.
pub(super) fn reached(
    own: &LocalPeer,
    node: NodeId,
    reply: &proto::HelloReply,
) -> Option<DriverInput> {
    let theirs = in_rival_incarnation(own, reply.incarnation)?;
    check_hello_reply(&theirs, node, reply).ok()?;
    let claim = reply.claim.as_ref()?;
    let claim = Claim {
        has_controller: claim.has_controller,
        is_only_voter: claim.is_only_voter,
        last_index: LogIndex::checked(claim.last_index)?,
    };
    let incarnation = theirs.identity.incarnation;
    let rival = Rival { node, incarnation };
    Some(DriverInput::RivalReached(rival, claim))
}

pub(super) fn claim_to_proto(claim: Claim) -> proto::Claim {
    proto::Claim {
        has_controller: claim.has_controller,
        is_only_voter: claim.is_only_voter,
        last_index: claim.last_index.0,
    }
}

/// Returns this node's identity with the rival's incarnation substituted, so that the other checks
/// can be reused. Returns `None` if `theirs` is the same, an earlier or a later incarnation.
fn in_rival_incarnation(own: &LocalPeer, theirs: Option<proto::Incarnation>) -> Option<LocalPeer> {
    let proto::Incarnation { number, nonce } = theirs?;
    let ours = own.identity.incarnation;
    (number == ours.number && nonce != ours.nonce).then(|| {
        let mut own = own.clone();
        own.identity.incarnation = Incarnation { number, nonce };
        own
    })
}

#[cfg(test)]
mod tests {
    use dmq_metadata::ClusterId;

    use super::super::inbound::tests::local_peer;
    use super::*;

    const CLAIM: Claim = Claim {
        has_controller: true,
        is_only_voter: false,
        last_index: LogIndex(9),
    };

    fn node(id: u32, cluster: &str, number: u64, nonce: u64) -> LocalPeer {
        let mut node = local_peer(id);
        node.identity.cluster = ClusterId::parse(cluster).unwrap();
        node.identity.incarnation = Incarnation { number, nonce };
        node
    }

    #[test]
    fn incarnations_that_differ_only_in_their_nonce_indicate_a_split_brain() {
        let own = node(1, "dmq", 3, 7);
        for (other, is_rival) in [
            (node(2, "dmq", 3, 8), true),
            (node(2, "dmq", 3, 7), false),
            (node(2, "dmq", 2, 8), false),
            (node(2, "dmq", 4, 8), false),
            (node(2, "other", 3, 8), false),
        ] {
            let called = caller(&own, &other.hello(NodeId(1)));
            assert_eq!(called.is_some(), is_rival, "{other:?}");
            let reply = proto::HelloReply {
                claim: Some(claim_to_proto(CLAIM)),
                ..other.hello_reply(true, None)
            };
            let input = reached(&own, NodeId(2), &reply);
            let has_claim = matches!(input, Some(DriverInput::RivalReached(_, CLAIM)));
            assert_eq!(has_claim, is_rival, "{other:?}");
            // A call or reply for the wrong node ID is never treated as coming from a rival.
            assert!(caller(&own, &other.hello(NodeId(3))).is_none());
            assert!(reached(&own, NodeId(3), &reply).is_none());
        }
    }
}
