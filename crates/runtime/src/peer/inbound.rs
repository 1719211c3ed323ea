//! The peer gRPC service. Verifies each caller, then forwards its messages to the driver.

use std::pin::Pin;
use std::sync::Arc;

use dmq_log::FileDisk;
use dmq_raft::{LogIndex, MemberId, NodeId};
use dmq_replica::{Claim, DriverInput};
use futures::Stream;
use futures::future::BoxFuture;
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status, Streaming};

use super::convert::message_from_proto;
use super::discovered::Offer;
use super::handshake::{
    HandshakeError, LocalPeer, check_address, check_hello, incarnation_to_proto,
};
use super::inputs::inputs_of;
use super::proto::{self, membership_server::Membership, raft_server::Raft};
use super::snapshot_receive::{self, SnapshotReceiver};
use super::socket::RemoteEnd;
use super::split_brain;
use super::{AddressBook, ConvertError, PeerInfo};
use crate::call::{PEER_QUEUE_MAX, call};
use crate::queue::Sender;

type ServePoll =
    dyn Fn(MemberId, proto::MemberDetails, &MetadataMap) -> Option<String> + Send + Sync;

/// Dependencies of the peer service.
pub struct Inbound {
    pub own: Arc<LocalPeer>,
    pub book: AddressBook,
    pub driver: Sender<DriverInput>,
    /// Returns whether this node has a Raft configuration.
    pub initialized: Box<dyn Fn() -> bool + Send + Sync>,
    /// Returns the digest of the `quorum:initialize` request that this node has pinned.
    pub pinned: Box<dyn Fn() -> Option<[u8; 32]> + Send + Sync>,
    /// Returns the index of this node's configuration, if it is committed and excludes the given
    /// member.
    pub excludes: Box<dyn Fn(MemberId) -> Option<LogIndex> + Send + Sync>,
    /// Returns the claim that this node reports to rivals.
    pub claim: Box<dyn Fn() -> Option<Claim> + Send + Sync>,
    /// Returns the members' addresses.
    pub addresses: Box<dyn Fn() -> Vec<Offer> + Send + Sync>,
    /// Returns the controller, if a majority confirms it now.
    pub controller: Box<dyn Fn() -> BoxFuture<'static, Option<NodeId>> + Send + Sync>,
    pub snapshots: Arc<SnapshotReceiver<FileDisk>>,
    /// Called when a peer makes a call, so that the link to it can reconnect immediately.
    pub heard: Box<dyn Fn(NodeId) + Send + Sync>,
    /// Records a member's details, and returns the report as JSON if this node is the controller.
    pub verdict: Box<ServePoll>,
}

/// Implements both peer gRPC services. Clones share the same state.
#[derive(Clone)]
pub struct RaftService(Arc<Inbound>);

impl RaftService {
    /// Creates the service. Peer messages get their own quota in the driver's queue, so client
    /// requests cannot crowd them out.
    pub fn new(mut inbound: Inbound) -> Self {
        inbound.driver = inbound.driver.with_own_quota(PEER_QUEUE_MAX);
        Self(Arc::new(inbound))
    }
}

type Replies<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl Raft for RaftService {
    type ControlStream = Replies<proto::StreamReply>;
    type AppendStream = Replies<proto::StreamReply>;
    type InstallSnapshotStream = Replies<proto::SnapshotProgress>;

    async fn hello(
        &self,
        request: Request<proto::HelloRequest>,
    ) -> Result<Response<proto::HelloReply>, Status> {
        let end = end_of(&request);
        if let Some((rival, info)) = split_brain::caller(&self.0.own, request.get_ref()) {
            check_certificate(info.member.node, &end)?;
            // Safe to drop if the queue is full, because the rival will call again.
            drop(self.0.driver.push(DriverInput::RivalCalled(rival)));
            return Ok(Response::new(proto::HelloReply {
                claim: (self.0.claim)().map(split_brain::claim_to_proto),
                ..self.0.hello_reply()
            }));
        }
        let info = check_hello(&self.0.own, request.get_ref()).map_err(rejected)?;
        check_certificate(info.member.node, &end)?;
        if let Some(source) = end.address {
            self.0
                .book
                .record_source(info.member.node, source.ip().to_canonical());
        }
        let excluded_at = (self.0.excludes)(info.member).map_or(0, |index| index.0);
        self.0.record(info);
        Ok(Response::new(proto::HelloReply {
            excluded_at,
            ..self.0.hello_reply()
        }))
    }

    async fn pin(
        &self,
        request: Request<proto::PinRequest>,
    ) -> Result<Response<proto::PinReply>, Status> {
        let end = end_of(&request);
        let proto::PinRequest { address, digest } = request.into_inner();
        self.0.check(address.as_ref(), &end)?;
        let digest = digest.as_ref().try_into().map_err(|_| {
            malformed(ConvertError::Invalid {
                field: "digest",
                rule: "must be 32 bytes",
            })
        })?;
        let pin = |reply| DriverInput::PinRequest(digest, reply);
        match call(&self.0.driver, pin).await {
            Ok(()) => Ok(Response::new(proto::PinReply {})),
            Err(error) if error.retriable() => Err(Status::unavailable(error.to_string())),
            Err(error) => Err(Status::already_exists(error.to_string())),
        }
    }

    async fn control(
        &self,
        request: Request<Streaming<proto::PeerFrame>>,
    ) -> Result<Response<Self::ControlStream>, Status> {
        let end = end_of(&request);
        self.0.clone().receive(request.into_inner(), &end).await
    }

    async fn append(
        &self,
        request: Request<Streaming<proto::PeerFrame>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        let end = end_of(&request);
        self.0.clone().receive(request.into_inner(), &end).await
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<proto::SnapshotPart>>,
    ) -> Result<Response<Self::InstallSnapshotStream>, Status> {
        let end = end_of(&request);
        let mut parts: snapshot_receive::Parts = Box::pin(request.into_inner());
        let header = snapshot_receive::header(&mut parts).await?;
        let from = self.0.check(header.address.as_ref(), &end)?;
        let install = header
            .install
            .clone()
            .ok_or_else(|| malformed(ConvertError::Missing("install")))?;
        let install =
            message_from_proto(from, self.0.own.identity.member, install).map_err(malformed)?;
        let driver = self.0.driver.clone();
        let on_received = move |install| driver.push_always(DriverInput::Peer(install));
        let progress = snapshot_receive::receive(
            Arc::clone(&self.0.snapshots),
            header,
            install,
            parts,
            on_received,
        )
        .await?;
        Ok(Response::new(Box::pin(progress)))
    }
}

#[tonic::async_trait]
impl Membership for RaftService {
    async fn health(
        &self,
        request: Request<proto::HealthRequest>,
    ) -> Result<Response<proto::HealthReply>, Status> {
        let end = end_of(&request);
        let (metadata, _, proto::HealthRequest { address, details }) = request.into_parts();
        let info = self.0.identify(address.as_ref(), &end)?;
        let details = details.ok_or_else(|| malformed(ConvertError::Missing("details")))?;
        let verdict = (self.0.verdict)(info.member, details, &metadata)
            .ok_or_else(|| Status::unavailable("this node is not the controller"))?;
        Ok(Response::new(proto::HealthReply { verdict }))
    }

    async fn exchange_addresses(
        &self,
        request: Request<proto::AddressesRequest>,
    ) -> Result<Response<proto::AddressesReply>, Status> {
        let end = end_of(&request);
        let request = request.into_inner();
        let caller = self.0.identify(request.address.as_ref(), &end)?;
        let own = Offer::from_proto(&proto::KnownAddress {
            node_id: caller.member.node.0,
            host: request.host,
            port: request.port,
            connected: true,
        });
        self.0.book.claim(own.map_err(malformed)?.address);
        let members = (self.0.addresses)().into_iter().map(Offer::into_proto);
        Ok(Response::new(proto::AddressesReply {
            members: members.collect(),
        }))
    }

    async fn describe(
        &self,
        request: Request<proto::DescribeRequest>,
    ) -> Result<Response<proto::DescribeReply>, Status> {
        let end = end_of(&request);
        let (request, own) = (request.into_inner(), &self.0.own.identity);
        if request.cluster_id != own.cluster.as_str() {
            let (ours, theirs) = (own.cluster.to_string(), request.cluster_id);
            return Err(rejected(HandshakeError::Cluster { ours, theirs }));
        }
        check_certificate(NodeId(request.node_id), &end)?;
        let controller = (self.0.controller)().await;
        Ok(Response::new(proto::DescribeReply {
            incarnation: Some(incarnation_to_proto(own.incarnation)),
            controller_id: controller.map_or(0, |node| node.0),
        }))
    }
}

impl Inbound {
    fn hello_reply(&self) -> proto::HelloReply {
        self.own.hello_reply((self.initialized)(), (self.pinned)())
    }

    /// Validates a call's address header against this node and the caller's certificate.
    fn identify(
        &self,
        address: Option<&proto::PeerAddress>,
        end: &RemoteEnd,
    ) -> Result<PeerInfo, Status> {
        let address = address.ok_or_else(|| malformed(ConvertError::Missing("address")))?;
        let info = check_address(&self.own, address).map_err(rejected)?;
        check_certificate(info.member.node, end)?;
        Ok(info)
    }

    /// Identifies the caller, records its details and returns it.
    fn check(
        &self,
        address: Option<&proto::PeerAddress>,
        end: &RemoteEnd,
    ) -> Result<MemberId, Status> {
        let info = self.identify(address, end)?;
        let member = info.member;
        self.record(info);
        Ok(member)
    }

    fn record(&self, info: PeerInfo) {
        let node = info.member.node;
        // Safe to drop if the queue is full, because the peer's reports also carry its feature
        // levels.
        drop(self.driver.push(info.features_input()));
        self.book.record(info);
        (self.heard)(node);
    }

    /// Validates the first batch, then delivers messages until the stream ends. The reply stream
    /// carries no data; polling it drives the request stream.
    async fn receive(
        self: Arc<Self>,
        mut batches: Streaming<proto::PeerFrame>,
        end: &RemoteEnd,
    ) -> Result<Response<Replies<proto::StreamReply>>, Status> {
        let first = batches
            .message()
            .await?
            .ok_or_else(|| Status::cancelled("empty stream"))?;
        let from = self.check(first.address.as_ref(), end)?;
        self.deliver(from, first)?;
        let replies = futures::stream::once(async move {
            while let Some(batch) = batches.message().await? {
                self.deliver(from, batch)?;
            }
            Err(Status::cancelled("the stream ended"))
        });
        Ok(Response::new(Box::pin(replies)))
    }

    /// Queues a batch of messages for the driver. Messages that do not fit are dropped, which Raft
    /// treats as packet loss.
    fn deliver(&self, from: MemberId, batch: proto::PeerFrame) -> Result<(), Status> {
        let mut inputs = inputs_of(from, self.own.identity.member, batch).map_err(malformed)?;
        self.driver.push_all(&mut inputs);
        if !inputs.is_empty() {
            tracing::debug!(
                peer = from.node.0,
                lost = inputs.len(),
                "dropped peer messages because the driver's queue is full"
            );
        }
        Ok(())
    }
}

/// Checks that the caller's certificate, if it has one, names the node that it claims to be.
fn check_certificate(claimed: NodeId, end: &RemoteEnd) -> Result<(), Status> {
    match &end.nodes {
        Some(nodes) if !nodes.contains(&claimed) => {
            let nodes = nodes.to_vec();
            Err(rejected(HandshakeError::Certificate { nodes, claimed }))
        }
        _ => Ok(()),
    }
}

/// Returns the remote end of the connection that carried `request`.
fn end_of<T>(request: &Request<T>) -> RemoteEnd {
    let known = request.extensions().get::<RemoteEnd>();
    known.cloned().unwrap_or_default()
}

#[expect(clippy::needless_pass_by_value, reason = "passed to map_err")]
fn rejected(error: HandshakeError) -> Status {
    Status::failed_precondition(error.to_string())
}

#[expect(clippy::needless_pass_by_value, reason = "passed to map_err")]
fn malformed(error: ConvertError) -> Status {
    Status::invalid_argument(error.to_string())
}

#[cfg(test)]
pub(super) mod tests {
    use std::path::Path;

    use dmq_log::{DataDir, FormatOptions, Identity, Incarnation, SnapshotStore};
    use dmq_metadata::{ClusterId, FeatureLevel};
    use dmq_raft::{DirectoryId, Message, MessageBody, Term};

    use super::super::message_to_proto;
    use super::*;
    use crate::identity::NodeIdentity;
    use crate::queue::{Receiver, bounded};

    pub(in crate::peer) fn member(node: u32) -> MemberId {
        MemberId {
            node: NodeId(node),
            directory: DirectoryId::from_u128(node.into()),
        }
    }

    fn receiving(root: &Path) -> Arc<SnapshotReceiver<FileDisk>> {
        let identity = Identity {
            cluster_id: "dmq".to_owned(),
            incarnation: Incarnation {
                number: 0,
                nonce: 0,
            },
            node: NodeId(1),
            directory: member(1).directory,
        };
        let options = FormatOptions {
            if_empty: true,
            segment_bytes: 1 << 20,
        };
        DataDir::format(&FileDisk, root, &identity, &options).unwrap();
        let dir = DataDir::open(&FileDisk, root).unwrap();
        Arc::new(SnapshotReceiver::new(Arc::new(
            SnapshotStore::open(&dir).unwrap(),
        )))
    }

    pub(in crate::peer) fn local_peer(node: u32) -> LocalPeer {
        let identity = NodeIdentity {
            cluster: ClusterId::parse("dmq").unwrap(),
            incarnation: Incarnation::FIRST,
            member: member(node),
        };
        LocalPeer {
            identity,
            url: String::new(),
            rest_port: 0,
            kafka: None,
            features: (FeatureLevel::ZERO, FeatureLevel::MAX),
        }
    }

    /// Returns the service of node 1, the sender used for client requests, and the driver's inbox.
    pub(in crate::peer) fn service(
        root: &Path,
    ) -> (RaftService, Sender<DriverInput>, Receiver<DriverInput>) {
        let (driver, inbox) = bounded(2);
        let service = RaftService::new(Inbound {
            own: Arc::new(local_peer(1)),
            book: AddressBook::new(&[]),
            driver: driver.clone(),
            initialized: Box::new(|| true),
            pinned: Box::new(|| None),
            excludes: Box::new(|_| None),
            claim: Box::new(|| None),
            addresses: Box::new(Vec::new),
            controller: Box::new(|| Box::pin(async { None })),
            snapshots: receiving(root),
            heard: Box::new(|_| {}),
            verdict: Box::new(|_, _, _| None),
        });
        (service, driver, inbox)
    }

    #[tokio::test]
    async fn address_is_claimed_only_by_the_node_that_the_certificate_names() {
        let temporary = tempfile::tempdir().unwrap();
        let (service, _clients, _inbox) = service(&temporary.path().join("node-1"));
        for (certified, claims) in [(3, 0), (2, 1)] {
            let mut request = Request::new(proto::AddressesRequest {
                address: Some(local_peer(2).address(member(1))),
                host: "127.0.0.1".to_owned(),
                port: 9093,
            });
            request.extensions_mut().insert(RemoteEnd {
                nodes: Some([NodeId(certified)].into()),
                ..RemoteEnd::default()
            });
            let response = service.exchange_addresses(request).await;
            assert_eq!(response.is_ok(), claims == 1);
            assert_eq!(service.0.book.take_claims().len(), claims);
        }
    }

    #[test]
    fn peer_messages_are_queued_when_client_requests_fill_the_queue() {
        let temporary = tempfile::tempdir().unwrap();
        let (service, clients, inbox) = service(&temporary.path().join("node-1"));
        while clients.push(DriverInput::Campaign).is_ok() {}
        let heartbeat = Message {
            from: member(2),
            to: member(1),
            term: Term(1),
            body: MessageBody::Heartbeat {
                round: 1,
                commit: LogIndex(0),
            },
        };
        let batch = proto::PeerFrame {
            messages: vec![message_to_proto(heartbeat.clone())],
            ..Default::default()
        };
        service.0.deliver(member(2), batch).unwrap();
        let mut taken = Vec::new();
        inbox.drain_until(&mut taken, None);
        assert!(matches!(
            taken.last(),
            Some(DriverInput::Peer(message)) if *message == heartbeat
        ));
    }
}
