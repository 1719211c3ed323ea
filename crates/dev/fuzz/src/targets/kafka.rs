//! Fuzzes the requests that the Kafka listener decodes, and their translation.

use bytes::Bytes;
use dmq_kafka::auth::Access;
use dmq_kafka::messages::{self, RequestHeader, TopicName};
use dmq_kafka::protocol::{self, Encodable as _};
use dmq_kafka::{Body, Call, Context, Failure, Quorum, Request, ResponseError};
use dmq_metadata::{Image, NodeId, Term, TopicId};
use uuid::Uuid;

use crate::{Target, Verdict};

pub(super) const TARGET: Target = Target {
    name: "kafka_request",
    run,
    seeds,
    memory_base: 1 << 20,
    // An item of one byte can become a result with an error message.
    memory_factor: 2_048,
};

fn run(input: &[u8]) -> Verdict {
    let request = match Request::decode(Bytes::copy_from_slice(input)) {
        Ok(request) => request,
        Err(error) => return Verdict::refused(&error),
    };
    match &request.body {
        Body::Call(call) => check_responses(call),
        Body::Sasl(message) => drop(message.refuse(request.responder).unwrap()),
        Body::Rejected(_) => return Verdict::refused(&"invalid request"),
        Body::Fetch(_) | Body::FetchSnapshot(_) | Body::Heartbeat(_) => {}
    }
    Verdict::accepted(&request)
}

/// Checks that the request can be translated, and that its failure can be reported.
fn check_responses(call: &Call) {
    let quorum = Quorum {
        own: NodeId(1),
        leader: Some(NodeId(1)),
        term: Term(1),
        is_caught_up: true,
        voters: Vec::new(),
        observers: Vec::new(),
    };
    let context = Context {
        image: &Image::new("dmq".parse().unwrap()),
        quorum: &quorum,
        access: Access::unrestricted(),
        meter: None,
        new_topic_id: &|| TopicId(Uuid::from_u128(1_000)),
        tokens: None,
    };
    let failure = Failure::new(ResponseError::RequestTimedOut, "timed out");
    let plan = call.plan(&context);
    let outcomes = vec![Err(failure.clone()); plan.commands.len()];
    (plan.respond)(&context, outcomes).unwrap();
    call.refuse(&failure).unwrap();
}

pub(super) fn encode<Q: protocol::Request>(request: &Q, version: i16) -> Vec<u8> {
    let mut bytes = Vec::new();
    RequestHeader::default()
        .with_request_api_key(Q::KEY)
        .with_request_api_version(version)
        .encode(&mut bytes, Q::header_version(version))
        .unwrap();
    request.encode(&mut bytes, version).unwrap();
    bytes
}

/// Encodes the request in its oldest and newest version.
fn both<Q: protocol::Request>(request: &Q) -> Vec<Vec<u8>> {
    let versions = [Q::VERSIONS.min, Q::VERSIONS.max];
    versions.map(|version| encode(request, version)).into()
}

/// Returns two default items.
fn two<T: Default>() -> Vec<T> {
    vec![T::default(), T::default()]
}

fn seeds() -> Vec<Vec<u8>> {
    [broker_seeds(), admin_seeds()].concat()
}

fn broker_seeds() -> Vec<Vec<u8>> {
    let mut fetch = messages::FetchRequest::default().with_topics(two());
    fetch.topics[0].partitions = two();
    fetch.cluster_id = Some("dmq".into());
    let mut snapshot = messages::FetchSnapshotRequest::default().with_topics(two());
    snapshot.topics[0].partitions = two();
    let register = messages::BrokerRegistrationRequest::default()
        .with_cluster_id("dmq".into())
        .with_listeners(two())
        .with_features(two())
        .with_log_dirs(two());
    let heartbeat = messages::BrokerHeartbeatRequest::default().with_offline_log_dirs(two());
    let mut alter = messages::AlterPartitionRequest::default().with_topics(two());
    alter.topics[0].partitions = two();
    alter.topics[0].partitions[0].new_isr_with_epochs = two();
    let mut assign = messages::AssignReplicasToDirsRequest::default().with_directories(two());
    assign.directories[0].topics = two();
    vec![
        encode(&messages::ApiVersionsRequest::default(), 4),
        encode(&fetch, 17),
        encode(&snapshot, 1),
        encode(&register, 4),
        encode(&heartbeat, 1),
        encode(&alter, 3),
        encode(&assign, 0),
        encode(&messages::AllocateProducerIdsRequest::default(), 0),
    ]
}

fn admin_seeds() -> Vec<Vec<u8>> {
    let name = || TopicName("t".into());
    let mut create = messages::CreateTopicsRequest::default().with_topics(two());
    create.topics[0].name = name();
    create.topics[0].assignments = two();
    create.topics[0].configs = two();
    let envelope = messages::EnvelopeRequest::default()
        .with_request_data(encode(&create, 7).into())
        .with_request_principal(Some(Bytes::from_static(b"\0\0\x05User\x04bob\0\0")))
        .with_client_host_address(vec![127, 0, 0, 1].into());
    let delete = messages::DeleteTopicsRequest::default;
    let mut alter = messages::AlterConfigsRequest::default().with_resources(two());
    alter.resources[0].configs = two();
    let mut edit = messages::IncrementalAlterConfigsRequest::default().with_resources(two());
    edit.resources[0].configs = two();
    let mut reassign = messages::AlterPartitionReassignmentsRequest::default().with_topics(two());
    reassign.topics[0].partitions = two();
    let seeds = [
        both(&create),
        both(&envelope),
        vec![encode(&delete().with_topic_names(vec![name()]), 1)],
        vec![encode(&delete().with_topics(two()), 6)],
        both(&messages::CreatePartitionsRequest::default().with_topics(two())),
        both(&messages::ElectLeadersRequest::default().with_topic_partitions(Some(two()))),
        both(&alter),
        both(&edit),
        both(&messages::DescribeConfigsRequest::default().with_resources(two())),
        both(&reassign),
        both(&messages::ListPartitionReassignmentsRequest::default().with_topics(Some(two()))),
        both(&messages::UpdateFeaturesRequest::default().with_feature_updates(two())),
        both(&messages::UnregisterBrokerRequest::default()),
        both(&messages::DescribeQuorumRequest::default().with_topics(two())),
        both(&messages::DescribeClusterRequest::default()),
    ];
    seeds.concat()
}
