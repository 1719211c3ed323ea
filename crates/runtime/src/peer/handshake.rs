//! Identity checks that every peer call must pass before it reaches the Raft core.

use dmq_metadata::{FeatureLevel, Host, Incarnation, ListenerName};
use dmq_raft::{MemberId, NodeId};
use dmq_replica::DriverInput;

use super::convert::{ConvertError, member_from_proto, member_to_proto};
use super::proto;
use crate::config::KafkaEndpoint;
use crate::identity::NodeIdentity;

/// Why a peer call was rejected. The message is returned to the caller, which logs it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HandshakeError {
    #[error("cluster ID mismatch: expected `{ours}`, got `{theirs:.100}`")]
    Cluster { ours: String, theirs: String },
    /// The peer has a different log history.
    #[error("incarnation mismatch: expected {ours}, got {theirs}")]
    Incarnation {
        ours: Incarnation,
        theirs: Incarnation,
    },
    /// The call was addressed to a different node.
    #[error("call for node {wanted} reached node {ours}; check `dmq.kraft.cluster.nodes`")]
    Node { wanted: NodeId, ours: NodeId },
    /// The call was addressed to a different data directory of this node.
    #[error("directory ID mismatch: call for {wanted} reached {ours}")]
    Directory { wanted: MemberId, ours: MemberId },
    /// The caller has the same node ID as this node.
    #[error("duplicate node ID: both peers are configured as node {0}")]
    SameNode(NodeId),
    /// The certificate does not name the node that presented it.
    #[error("the certificate is for {}, not for node {claimed}", names(.nodes))]
    Certificate {
        /// The nodes that the certificate names.
        nodes: Vec<NodeId>,
        claimed: NodeId,
    },
    /// The caller used plaintext, but TLS is required.
    #[error("peer connections require TLS; set `tls.peers.mode` on the connecting node")]
    PlainText,
    /// The peer cannot apply the entry with which a leader of this release raises the level.
    #[error(
        "node {0} runs a release before 0.6.0, which cannot share a quorum with this one; upgrade \
         every node to 0.6.0 first, or stop all nodes and start them with the new release"
    )]
    Outdated(NodeId),
    #[error(
        "no common feature level: supported range is {ours:?}, but the peer supports {theirs:?}"
    )]
    Features {
        ours: (u32, u32),
        theirs: (u32, u32),
    },
    #[error("{0}")]
    Malformed(#[from] ConvertError),
}

fn names(nodes: &[NodeId]) -> String {
    let names: Vec<String> = nodes.iter().map(|node| format!("node {node}")).collect();
    names.join(" and ")
}

/// What a peer reported about itself in its latest handshake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerInfo {
    pub member: MemberId,
    /// The REST URL that it advertises to clients.
    pub url: String,
    /// The port of its REST listener, if reported.
    pub rest_port: Option<u16>,
    /// The range of feature levels that its binary supports.
    pub features: (FeatureLevel, FeatureLevel),
    /// Whether it had a Raft configuration when it last replied to `Hello`. `None` if only inbound
    /// calls have been seen.
    pub initialized: Option<bool>,
    /// Its Kafka listener when it last replied to `Hello`, if it had one.
    pub kafka: Option<KafkaEndpoint>,
}

impl PeerInfo {
    /// Builds the input that reports this peer's feature levels to the driver.
    pub(super) fn features_input(&self) -> DriverInput {
        let (member, features) = (self.member, self.features);
        DriverInput::PeerFeatures { member, features }
    }
}

/// This node's side of a peer handshake.
#[derive(Clone, Debug)]
pub struct LocalPeer {
    pub identity: NodeIdentity,
    /// The REST URL that this node advertises.
    pub url: String,
    pub rest_port: u16,
    pub kafka: Option<KafkaEndpoint>,
    /// The range of feature levels that this binary can apply. It includes those that are only
    /// replayed, so that an outdated peer completes its side of the handshake and learns what to do.
    pub features: (FeatureLevel, FeatureLevel),
}

impl LocalPeer {
    /// Builds the address header for a call to `to`.
    pub fn address(&self, to: MemberId) -> proto::PeerAddress {
        proto::PeerAddress {
            cluster_id: self.identity.cluster.to_string(),
            incarnation: Some(incarnation_to_proto(self.identity.incarnation)),
            from: Some(member_to_proto(self.identity.member)),
            to: Some(member_to_proto(to)),
            advertised_url: self.url.clone(),
            features: Some(self.range()),
            rest_port: self.rest_port.into(),
        }
    }

    /// Builds a `Hello`, the first call to a node whose directory ID is not yet known.
    pub fn hello(&self, to: NodeId) -> proto::HelloRequest {
        proto::HelloRequest {
            cluster_id: self.identity.cluster.to_string(),
            incarnation: Some(incarnation_to_proto(self.identity.incarnation)),
            from: Some(member_to_proto(self.identity.member)),
            to_node_id: to.0,
            advertised_url: self.url.clone(),
            features: Some(self.range()),
            rest_port: self.rest_port.into(),
        }
    }

    pub fn hello_reply(&self, initialized: bool, pinned: Option<[u8; 32]>) -> proto::HelloReply {
        proto::HelloReply {
            cluster_id: self.identity.cluster.to_string(),
            incarnation: Some(incarnation_to_proto(self.identity.incarnation)),
            from: Some(member_to_proto(self.identity.member)),
            advertised_url: self.url.clone(),
            features: Some(self.range()),
            initialized,
            pinned_digest: pinned.map(|digest| digest.to_vec().into()),
            rest_port: self.rest_port.into(),
            kafka: self.kafka.as_ref().map(endpoint_to_proto),
            ..proto::HelloReply::default()
        }
    }

    fn range(&self) -> proto::FeatureRange {
        proto::FeatureRange {
            min: self.features.0.0,
            max: self.features.1.0,
        }
    }

    fn same_history(
        &self,
        cluster: &str,
        incarnation: Option<proto::Incarnation>,
    ) -> Result<(), HandshakeError> {
        if cluster != self.identity.cluster.as_str() {
            let ours = self.identity.cluster.to_string();
            return Err(HandshakeError::Cluster {
                ours,
                theirs: cluster.to_owned(),
            });
        }
        let theirs = incarnation.ok_or(ConvertError::Missing("incarnation"))?;
        let theirs = Incarnation {
            number: theirs.number,
            nonce: theirs.nonce,
        };
        let ours = self.identity.incarnation;
        if theirs == ours {
            Ok(())
        } else {
            Err(HandshakeError::Incarnation { ours, theirs })
        }
    }

    fn common_features(
        &self,
        node: NodeId,
        theirs: Option<proto::FeatureRange>,
    ) -> Result<(FeatureLevel, FeatureLevel), HandshakeError> {
        let theirs = theirs.ok_or(ConvertError::Missing("features"))?;
        if theirs.max < FeatureLevel::MIN.0 {
            return Err(HandshakeError::Outdated(node));
        }
        let (min, max) = (self.features.0.0, self.features.1.0);
        if theirs.min > max {
            return Err(HandshakeError::Features {
                ours: (min, max),
                theirs: (theirs.min, theirs.max),
            });
        }
        Ok((FeatureLevel(theirs.min), FeatureLevel(theirs.max)))
    }
}

/// Validates the address header of a call or stream, and returns the caller's details.
pub fn check_address(
    own: &LocalPeer,
    address: &proto::PeerAddress,
) -> Result<PeerInfo, HandshakeError> {
    own.same_history(&address.cluster_id, address.incarnation)?;
    let ours = own.identity.member;
    let wanted = member_from_proto(address.to.as_ref())?;
    if wanted.node != ours.node {
        return Err(HandshakeError::Node {
            wanted: wanted.node,
            ours: ours.node,
        });
    }
    if wanted != ours {
        return Err(HandshakeError::Directory { wanted, ours });
    }
    caller(
        own,
        address.from.as_ref(),
        (&address.advertised_url, address.rest_port),
        address.features,
    )
}

/// Validates a `Hello` and returns the caller's details.
pub fn check_hello(
    own: &LocalPeer,
    hello: &proto::HelloRequest,
) -> Result<PeerInfo, HandshakeError> {
    own.same_history(&hello.cluster_id, hello.incarnation)?;
    let (wanted, ours) = (NodeId(hello.to_node_id), own.identity.member.node);
    if wanted != ours {
        return Err(HandshakeError::Node { wanted, ours });
    }
    caller(
        own,
        hello.from.as_ref(),
        (&hello.advertised_url, hello.rest_port),
        hello.features,
    )
}

fn caller(
    own: &LocalPeer,
    from: Option<&proto::Member>,
    (url, rest_port): (&str, u32),
    features: Option<proto::FeatureRange>,
) -> Result<PeerInfo, HandshakeError> {
    let member = member_from_proto(from)?;
    if member.node == own.identity.member.node {
        return Err(HandshakeError::SameNode(member.node));
    }
    let features = own.common_features(member.node, features)?;
    Ok(PeerInfo {
        member,
        url: url.to_owned(),
        rest_port: u16::try_from(rest_port).ok().filter(|port| *port != 0),
        features,
        initialized: None,
        kafka: None,
    })
}

/// Validates the reply to a `Hello` sent to `to`, using the same rules as for an inbound call.
pub(super) fn check_hello_reply(
    own: &LocalPeer,
    to: NodeId,
    reply: &proto::HelloReply,
) -> Result<PeerInfo, HandshakeError> {
    own.same_history(&reply.cluster_id, reply.incarnation)?;
    let info = caller(
        own,
        reply.from.as_ref(),
        (&reply.advertised_url, reply.rest_port),
        reply.features,
    )?;
    if info.member.node != to {
        return Err(HandshakeError::Node {
            wanted: to,
            ours: info.member.node,
        });
    }
    Ok(PeerInfo {
        initialized: Some(reply.initialized),
        kafka: reply.kafka.as_ref().and_then(endpoint_from_proto),
        ..info
    })
}

fn endpoint_to_proto(endpoint: &KafkaEndpoint) -> proto::KafkaEndpoint {
    proto::KafkaEndpoint {
        listener_name: endpoint.listener.to_string(),
        host: endpoint.host.to_string(),
        port: endpoint.port.into(),
    }
}

/// Returns `None` for an invalid address, which must not keep the peer out of the quorum.
fn endpoint_from_proto(endpoint: &proto::KafkaEndpoint) -> Option<KafkaEndpoint> {
    Some(KafkaEndpoint {
        listener: ListenerName::parse(&endpoint.listener_name).ok()?,
        host: Host::parse(&endpoint.host).ok()?,
        port: u16::try_from(endpoint.port)
            .ok()
            .filter(|port| *port != 0)?,
    })
}

pub(super) fn incarnation_to_proto(incarnation: Incarnation) -> proto::Incarnation {
    proto::Incarnation {
        number: incarnation.number,
        nonce: incarnation.nonce,
    }
}

#[cfg(test)]
mod tests {
    use dmq_metadata::ClusterId;
    use dmq_raft::DirectoryId;

    use super::*;

    fn local_peer(node: u32) -> LocalPeer {
        let directory = DirectoryId::from_u128(u128::from(node) * 10);
        LocalPeer {
            identity: NodeIdentity {
                cluster: ClusterId::parse("dmq").unwrap(),
                incarnation: Incarnation::FIRST,
                member: MemberId {
                    node: NodeId(node),
                    directory,
                },
            },
            url: format!("http://node-{node}:8080"),
            rest_port: 8080,
            kafka: None,
            features: (FeatureLevel::ZERO, FeatureLevel::MAX),
        }
    }

    /// Checks an address header from node 2 to node 1, after applying `change` to it.
    fn address(change: impl FnOnce(&mut proto::PeerAddress)) -> Result<PeerInfo, HandshakeError> {
        let (caller, callee) = (local_peer(2), local_peer(1));
        let mut address = caller.address(callee.identity.member);
        change(&mut address);
        check_address(&callee, &address)
    }

    fn assert_rejected(change: impl FnOnce(&mut proto::PeerAddress), part: &str) {
        let text = address(change).unwrap_err().to_string();
        assert!(text.contains(part), "expected `{part}` in: {text}");
    }

    #[test]
    fn valid_address_identifies_the_caller() {
        let info = address(|_| {}).unwrap();
        assert_eq!(info.member, local_peer(2).identity.member);
        assert_eq!(info.url, "http://node-2:8080");
        assert_eq!(info.rest_port, Some(8080));
        for invalid_port in [0, 1 << 16] {
            let info = address(|call| call.rest_port = invalid_port).unwrap();
            assert_eq!(info.rest_port, None, "{invalid_port}");
        }
        assert_eq!(info.features, (FeatureLevel::ZERO, FeatureLevel::MAX));
        assert_eq!(info.initialized, None);
    }

    #[test]
    fn cluster_or_incarnation_mismatch_is_rejected() {
        assert_rejected(
            |call| call.cluster_id = "other".into(),
            "cluster ID mismatch: expected `dmq`, got `other`",
        );
        let nonce = |call: &mut proto::PeerAddress| {
            call.incarnation = Some(proto::Incarnation {
                number: 1,
                nonce: 5,
            });
        };
        assert_rejected(nonce, "expected 1, got 1-0000000000000005");
        assert_rejected(|call| call.incarnation = None, "`incarnation` is missing");
    }

    #[test]
    fn call_for_another_node_or_directory_is_rejected() {
        let other = |node, directory: u128| {
            let member = MemberId {
                node: NodeId(node),
                directory: DirectoryId::from_u128(directory),
            };
            move |call: &mut proto::PeerAddress| call.to = Some(member_to_proto(member))
        };
        assert_rejected(other(3, 10), "call for node 3 reached node 1");
        let wiped = address(other(1, 11)).unwrap_err();
        assert!(matches!(wiped, HandshakeError::Directory { .. }), "{wiped}");
        assert_rejected(|call| call.to = None, "`member` is missing");
    }

    #[test]
    fn duplicate_node_id_is_rejected() {
        let twin = |call: &mut proto::PeerAddress| {
            let member = MemberId {
                node: NodeId(1),
                directory: DirectoryId::from_u128(99),
            };
            call.from = Some(member_to_proto(member));
        };
        assert_rejected(twin, "duplicate node ID");
    }

    #[test]
    fn peer_without_a_common_feature_level_is_rejected() {
        let features = |min, max| {
            move |call: &mut proto::PeerAddress| {
                call.features = Some(proto::FeatureRange { min, max });
            }
        };
        assert_rejected(features(98, 99), "no common feature level");
        assert_rejected(features(0, 9), "node 2 runs a release before 0.6.0");
        assert!(address(features(0, 10)).is_ok() && address(features(10, 99)).is_ok());
    }

    #[test]
    fn malformed_ids_are_rejected() {
        let bytes = |call: &mut proto::PeerAddress| {
            call.from = Some(proto::Member {
                node_id: 2,
                directory_id: vec![1, 2].into(),
            });
        };
        assert_rejected(bytes, "16-byte UUID");
        let zero = |call: &mut proto::PeerAddress| {
            call.from = Some(proto::Member {
                node_id: 0,
                directory_id: vec![0; 16].into(),
            });
        };
        assert_rejected(zero, "at least 1");
    }

    #[test]
    fn handshake_response_carries_the_kafka_address() {
        let (caller, mut callee) = (local_peer(2), local_peer(1));
        let reported =
            |reply: &proto::HelloReply| check_hello_reply(&caller, NodeId(1), reply).unwrap().kafka;
        assert_eq!(reported(&callee.hello_reply(true, None)), None);
        callee.kafka = Some(KafkaEndpoint {
            listener: ListenerName::parse("CONTROLLER").unwrap(),
            host: Host::parse("node-1").unwrap(),
            port: 9193,
        });
        let mut reply = callee.hello_reply(true, None);
        assert_eq!(reported(&reply), callee.kafka);
        reply.kafka.as_mut().unwrap().port = 1 << 16;
        assert_eq!(reported(&reply), None);
    }

    #[test]
    fn handshake_response_is_validated_like_a_request() {
        let (caller, callee) = (local_peer(2), local_peer(1));
        let hello = caller.hello(NodeId(1));
        assert_eq!(
            check_hello(&callee, &hello).unwrap().member,
            caller.identity.member
        );
        assert!(check_hello(&callee, &caller.hello(NodeId(3))).is_err());

        let reply = callee.hello_reply(false, Some([7; 32]));
        let info = check_hello_reply(&caller, NodeId(1), &reply).unwrap();
        assert_eq!(info.initialized, Some(false));
        let misdirected = check_hello_reply(&caller, NodeId(3), &reply).unwrap_err();
        assert!(
            matches!(misdirected, HandshakeError::Node { .. }),
            "{misdirected}"
        );
    }
}
