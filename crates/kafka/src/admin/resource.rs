//! The resources that configs belong to.

use dmq_metadata::kafka::{AclOperation, ResourceType};
use dmq_metadata::{BrokerId, ConfigResource, Image, Scope, TopicName, TopicRef};

use super::invalid_request;
use crate::auth::Access;
use crate::failure::Failure;

pub(super) const TOPIC: i8 = 2;
pub(super) const BROKER: i8 = 4;
pub(super) const BROKER_LOGGER: i8 = 8;
pub(super) const CLIENT_METRICS: i8 = 16;
pub(super) const GROUP: i8 = 32;

/// Parses a resource type and name. An empty broker name selects the cluster-wide defaults.
pub(super) fn parse(kind: i8, name: &str) -> Result<ConfigResource, Failure> {
    let scope = match (kind, name) {
        (BROKER, "") => Scope::Broker(None),
        (TOPIC | CLIENT_METRICS | GROUP, "") => {
            return Err(invalid_request("the resource name must not be empty"));
        }
        (TOPIC, _) => {
            let name = TopicName::parse(name)?;
            return Ok(ConfigResource::Topic(TopicRef::Name(name)));
        }
        (BROKER, _) => {
            let id = name
                .parse::<i32>()
                .ok()
                .and_then(|id| u32::try_from(id).ok());
            let id = id.ok_or_else(|| {
                invalid_request("the resource name must be a broker ID, or empty for the defaults")
            })?;
            Scope::Broker(Some(BrokerId(id)))
        }
        (CLIENT_METRICS, _) => Scope::parse(&format!("client-metrics/{name}"))?,
        (GROUP, _) => Scope::parse(&format!("groups/{name}"))?,
        (BROKER_LOGGER, _) => {
            return Err(invalid_request(
                "controllers have no broker loggers; set the log level in the node's configuration",
            ));
        }
        _ => return Err(invalid_request(format!("unknown resource type {kind}"))),
    };
    Ok(ConfigResource::Scope(scope))
}

/// Checks a right on a resource. Topics and groups have ACLs of their own, and everything else
/// belongs to the cluster.
pub(super) fn authorize(
    access: &Access<'_>,
    operation: AclOperation,
    kind: i8,
    name: &str,
) -> Result<(), Failure> {
    match kind {
        TOPIC => access.require_topic(operation, name),
        GROUP => access.require(operation, ResourceType::Group, name),
        _ => access.require_cluster(operation),
    }
}

/// Whether Kafka knows one of the quorum's members by this ID.
pub(super) fn is_controller(image: &Image, id: BrokerId) -> bool {
    let voters = image.kafka_voters();
    let mut ids = voters.iter().map(|voter| image.kafka_id(voter.node));
    ids.any(|own| u32::try_from(own) == Ok(id.0))
}
