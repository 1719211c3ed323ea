//! Asks a broker for the `min.insync.replicas` that it really uses. `DescribeConfigs` returns the
//! value in effect, although it names a dynamic config that the broker ignores as the source.

use dmq_metadata::{BrokerId, MIN_INSYNC_REPLICAS};

use super::ClientError;
use super::identity::{config_request, read_configs};
use crate::length_check::Field::{Fixed, Text};

/// What has come of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reading {
    Minimum(u32),
    Denied,
    Failed,
}

pub fn request(broker: BrokerId) -> Result<Vec<u8>, ClientError> {
    config_request(broker, MIN_INSYNC_REPLICAS)
}

/// Reads a response without its length prefix.
pub fn read(response: &[u8]) -> Reading {
    match minimum(response) {
        Ok(minimum) => Reading::Minimum(minimum),
        Err(ClientError::IdentityDenied) => Reading::Denied,
        Err(_) => Reading::Failed,
    }
}

fn minimum(response: &[u8]) -> Result<u32, ClientError> {
    let mut reader = read_configs(response)?;
    // The error message, and the resource's type and name.
    for field in [Text, Fixed(1), Text] {
        reader.skip(&field)?;
    }
    if reader.varint()?.saturating_sub(1) != 1 || reader.text()? != MIN_INSYNC_REPLICAS.as_bytes() {
        return Err(ClientError::Malformed);
    }
    let value = String::from_utf8_lossy(reader.text()?);
    let minimum = value.trim().parse().ok().filter(|minimum| *minimum > 0);
    minimum.ok_or(ClientError::Malformed)
}

#[cfg(test)]
mod tests {
    use kafka_protocol::ResponseError::{ClusterAuthorizationFailed, InvalidRequest};
    use kafka_protocol::messages::describe_configs_response::{
        DescribeConfigsResourceResult, DescribeConfigsResult,
    };
    use kafka_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};

    use super::*;
    use crate::client::tests::response;

    #[test]
    fn only_a_positive_value_of_the_requested_config_counts() {
        let name = MIN_INSYNC_REPLICAS;
        for (code, name, value, expected) in [
            (0, name, Some("1"), Reading::Minimum(1)),
            (0, name, Some("0"), Reading::Failed),
            (0, name, None, Reading::Failed),
            (0, "node.id", Some("1"), Reading::Failed),
            (InvalidRequest.code(), name, Some("1"), Reading::Failed),
            (
                ClusterAuthorizationFailed.code(),
                name,
                None,
                Reading::Denied,
            ),
        ] {
            let config = DescribeConfigsResourceResult::default()
                .with_name(name.into())
                .with_value(value.map(Into::into));
            let result = DescribeConfigsResult::default()
                .with_error_code(code)
                .with_resource_name("7".into())
                .with_configs(vec![config]);
            let body = DescribeConfigsResponse::default().with_results(vec![result]);
            let bytes = response::<DescribeConfigsRequest>(&body, 4);
            assert_eq!(read(&bytes), expected, "{name}={value:?}");
        }
    }
}
