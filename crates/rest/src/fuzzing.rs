//! Entry points for fuzzing the request body parsers. The server does not use this module.

use dmq_api::rest::batch::{
    AlterPartitionsRequest, CancelReassignmentsRequest, ElectionsRequest, ReassignRequest,
    TopicsBatchRequest,
};
use dmq_api::rest::brokers::{HeartbeatRequest, ProducerIdsRequest, RegisterBrokerRequest};
use dmq_api::rest::configs::AlterConfigsRequest;
use dmq_api::rest::features::SetFeaturesRequest;
use dmq_api::rest::kafka::{AlterAclsRequest, AlterQuotasRequest};
use dmq_api::rest::membership::{ObserverRequest, VotersRequest};
use dmq_api::rest::plans::PlanSpec;
use dmq_api::rest::policies::AlterTopicPoliciesRequest;
use dmq_api::rest::quorum::{InitializeRequest, TransferRequest};
use dmq_api::rest::topics::{
    CreatePartitionsRequest, CreateTopicRequest, ElectLeaderRequest, UpdatePartitionRequest,
};
use dmq_api::rest::transaction::TransactionRequest;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::extract::json;

/// Parses a body and returns it serialised again, or the error.
pub type ReadBody = fn(&[u8]) -> Result<Vec<u8>, String>;

/// A parser for every request body type, keyed by type name.
pub const BODIES: [(&str, ReadBody); 23] = [
    ("CreateTopicRequest", read::<CreateTopicRequest>),
    ("UpdatePartitionRequest", read::<UpdatePartitionRequest>),
    ("ElectLeaderRequest", read::<ElectLeaderRequest>),
    ("RegisterBrokerRequest", read::<RegisterBrokerRequest>),
    ("HeartbeatRequest", read::<HeartbeatRequest>),
    ("SetFeaturesRequest", read::<SetFeaturesRequest>),
    ("InitializeRequest", read::<InitializeRequest>),
    ("TransferRequest", read::<TransferRequest>),
    ("VotersRequest", read::<VotersRequest>),
    ("ObserverRequest", read::<ObserverRequest>),
    ("CreatePartitionsRequest", read::<CreatePartitionsRequest>),
    ("ProducerIdsRequest", read::<ProducerIdsRequest>),
    ("TopicsBatchRequest", read::<TopicsBatchRequest>),
    ("AlterPartitionsRequest", read::<AlterPartitionsRequest>),
    ("ElectionsRequest", read::<ElectionsRequest>),
    ("ReassignRequest", read::<ReassignRequest>),
    (
        "CancelReassignmentsRequest",
        read::<CancelReassignmentsRequest>,
    ),
    ("PlanRequest", read::<PlanSpec>),
    ("AlterConfigsRequest", read::<AlterConfigsRequest>),
    ("AlterAclsRequest", read::<AlterAclsRequest>),
    ("AlterQuotasRequest", read::<AlterQuotasRequest>),
    (
        "AlterTopicPoliciesRequest",
        read::<AlterTopicPoliciesRequest>,
    ),
    ("TransactionRequest", read::<TransactionRequest>),
];

fn read<T: DeserializeOwned + Serialize>(body: &[u8]) -> Result<Vec<u8>, String> {
    let value: T = json::read(body).map_err(|error| format!("{error:?}"))?;
    serde_json::to_vec(&value).map_err(|error| error.to_string())
}
