//! Checks that a connection has reached the broker that it was meant for. After an outage, a stale
//! DNS record or a reused IP address can lead to another, whose log would then count as this one's.
//!
//! From Kafka 4.4 on, `ApiVersions` compares the cluster and broker IDs. An older broker reports its
//! cluster in `DescribeCluster`, and describes the configs of no broker ID but its own.

use dmq_metadata::{BrokerId, ClusterId};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{
    ApiVersionsRequest, DescribeClusterRequest, DescribeConfigsRequest,
};

use super::{ClientError, body, error_code, frame};
use crate::length_check::Reader;

const API_VERSIONS_VERSION: i16 = 5;
const DESCRIBE_CLUSTER_VERSION: i16 = 0;
const DESCRIBE_CONFIGS_VERSION: i16 = 4;
const BROKER_RESOURCE: i8 = 4;

/// It must follow a SASL login, because the code that serves `ApiVersions` before one does not
/// compare the IDs.
#[derive(Debug)]
pub struct IdentityCheck<'a> {
    cluster: &'a ClusterId,
    broker: BrokerId,
    stage: Stage,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    Versions,
    Cluster,
    Configs,
    Confirmed,
}

impl<'a> IdentityCheck<'a> {
    pub fn new(cluster: &'a ClusterId, broker: BrokerId) -> Self {
        Self {
            cluster,
            broker,
            stage: Stage::Versions,
        }
    }

    /// Returns the next frame to send, or `None` once the broker has confirmed both IDs.
    pub fn request(&self) -> Result<Option<Vec<u8>>, ClientError> {
        let request = match self.stage {
            Stage::Versions => frame(&self.api_versions(), API_VERSIONS_VERSION),
            Stage::Cluster => frame(&DescribeClusterRequest::default(), DESCRIBE_CLUSTER_VERSION),
            Stage::Configs => config_request(self.broker, "node.id"),
            Stage::Confirmed => return Ok(None),
        };
        request.map(Some)
    }

    /// Handles a response without its length prefix.
    pub fn receive(&mut self, response: &[u8]) -> Result<(), ClientError> {
        self.stage = match self.stage {
            Stage::Versions => read_versions(response)?,
            Stage::Cluster => read_cluster(response, self.cluster)?,
            Stage::Configs => read_configs(response).map(|_| Stage::Confirmed)?,
            Stage::Confirmed => return Err(ClientError::Malformed),
        };
        Ok(())
    }

    fn api_versions(&self) -> ApiVersionsRequest {
        ApiVersionsRequest::default()
            .with_client_software_name("dmq-metadata".into())
            .with_client_software_version(env!("CARGO_PKG_VERSION").into())
            .with_cluster_id(Some(self.cluster.as_str().to_owned().into()))
            .with_node_id(self.broker.0.cast_signed())
    }
}

/// Returns the frame that asks a broker for one of its own configs.
pub(super) fn config_request(broker: BrokerId, name: &'static str) -> Result<Vec<u8>, ClientError> {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(BROKER_RESOURCE)
        .with_resource_name(broker.0.to_string().into())
        .with_configuration_keys(Some(vec![name.into()]));
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    frame(&request, DESCRIBE_CONFIGS_VERSION)
}

fn read_versions(response: &[u8]) -> Result<Stage, ClientError> {
    // Up to the error code, the responses of all versions are the same.
    match error_code(&mut body::<ApiVersionsRequest>(response, 0)?)? {
        None => Ok(Stage::Confirmed),
        Some(ResponseError::UnsupportedVersion) => Ok(Stage::Cluster),
        Some(ResponseError::RebootstrapRequired) => Err(ClientError::WrongBroker),
        Some(error) => Err(ClientError::Other(error)),
    }
}

fn read_cluster(response: &[u8], expected: &ClusterId) -> Result<Stage, ClientError> {
    let mut reader = body::<DescribeClusterRequest>(response, DESCRIBE_CLUSTER_VERSION)?;
    let _throttle_time: [u8; 4] = reader.array()?;
    if let Some(error) = error_code(&mut reader)? {
        return Err(ClientError::Other(error));
    }
    let _message = reader.text()?;
    if reader.text()? != expected.as_str().as_bytes() {
        return Err(ClientError::WrongBroker);
    }
    Ok(Stage::Configs)
}

/// Reads the response to [`config_request`] up to its error code, and returns a reader of the rest.
pub(super) fn read_configs(response: &[u8]) -> Result<Reader<'_>, ClientError> {
    let mut reader = body::<DescribeConfigsRequest>(response, DESCRIBE_CONFIGS_VERSION)?;
    let _throttle_time: [u8; 4] = reader.array()?;
    if reader.varint()?.saturating_sub(1) != 1 {
        return Err(ClientError::Malformed);
    }
    match error_code(&mut reader)? {
        None => Ok(reader),
        Some(ResponseError::InvalidRequest) => Err(ClientError::WrongBroker),
        Some(ResponseError::ClusterAuthorizationFailed) => Err(ClientError::IdentityDenied),
        Some(error) => Err(ClientError::Other(error)),
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::describe_configs_response::DescribeConfigsResult;
    use kafka_protocol::messages::{
        ApiVersionsResponse, DescribeClusterResponse, DescribeConfigsResponse,
    };

    use super::*;
    use crate::client::tests::response;

    fn versions(code: i16, version: i16) -> Vec<u8> {
        response::<ApiVersionsRequest>(
            &ApiVersionsResponse::default().with_error_code(code),
            version,
        )
    }

    /// Returns the responses of a broker before Kafka 4.4.
    fn older(cluster: &'static str, codes: &[i16]) -> [Vec<u8>; 3] {
        let cluster = DescribeClusterResponse::default().with_cluster_id(cluster.into());
        let results = codes
            .iter()
            .map(|code| DescribeConfigsResult::default().with_error_code(*code));
        let configs = DescribeConfigsResponse::default().with_results(results.collect());
        [
            versions(ResponseError::UnsupportedVersion.code(), 0),
            response::<DescribeClusterRequest>(&cluster, DESCRIBE_CLUSTER_VERSION),
            response::<DescribeConfigsRequest>(&configs, DESCRIBE_CONFIGS_VERSION),
        ]
    }

    /// Returns the requests with which broker 7 of the cluster `dmq` was confirmed.
    fn confirm(responses: &[Vec<u8>]) -> Result<Vec<Vec<u8>>, ClientError> {
        let cluster = "dmq".parse().unwrap();
        let mut check = IdentityCheck::new(&cluster, BrokerId(7));
        let mut requests = Vec::new();
        while let Some(request) = check.request()? {
            check.receive(&responses[requests.len()])?;
            requests.push(request);
        }
        Ok(requests)
    }

    #[test]
    fn newer_broker_compares_both_ids_in_one_request() {
        let request = confirm(&[versions(0, 4)]).unwrap().remove(0);
        assert!(request.ends_with(b"\x04dmq\0\0\0\x07\0"));
        assert_eq!(usize::from(request[3]), request.len() - 4);
        let other = versions(ResponseError::RebootstrapRequired.code(), 4);
        assert_eq!(confirm(&[other]), Err(ClientError::WrongBroker));
    }

    #[test]
    fn older_broker_must_confirm_its_cluster_and_its_id() {
        use ResponseError::{ClusterAuthorizationFailed, InvalidRequest};
        assert_eq!(confirm(&older("dmq", &[0])).unwrap().len(), 3);
        for (responses, error) in [
            (older("other", &[0]), ClientError::WrongBroker),
            (
                older("dmq", &[InvalidRequest.code()]),
                ClientError::WrongBroker,
            ),
            (
                older("dmq", &[ClusterAuthorizationFailed.code()]),
                ClientError::IdentityDenied,
            ),
            (older("dmq", &[]), ClientError::Malformed),
        ] {
            assert_eq!(confirm(&responses), Err(error));
        }
    }
}
