//! Finds out whether a broker has an authorizer. That needs no right, because only an authorizer
//! denies a request.

use dmq_metadata::kafka::{AclOperation, CLUSTER_RESOURCE, PatternType, Permission, ResourceType};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::DescribeAclsRequest;

use super::{ClientError, body, error_code, frame};

const VERSION: i16 = 2;

/// Returns a frame that asks for ACLs. It selects none, so the response is small.
pub fn request() -> Result<Vec<u8>, ClientError> {
    let request = DescribeAclsRequest::default()
        .with_resource_type_filter(ResourceType::Cluster.code())
        .with_resource_name_filter(Some(CLUSTER_RESOURCE.into()))
        .with_pattern_type_filter(PatternType::Literal.code())
        .with_principal_filter(Some("User:".into()))
        .with_host_filter(None)
        .with_operation(AclOperation::All.code())
        .with_permission_type(Permission::Deny.code());
    frame(&request, VERSION)
}

/// Reads a response without its length prefix, and returns whether the broker has an authorizer.
pub fn read(response: &[u8]) -> Result<bool, ClientError> {
    let mut reader = body::<DescribeAclsRequest>(response, VERSION)?;
    let _throttle_time: [u8; 4] = reader.array()?;
    match error_code(&mut reader)? {
        None | Some(ResponseError::ClusterAuthorizationFailed) => Ok(true),
        Some(ResponseError::SecurityDisabled) => Ok(false),
        Some(error) => Err(ClientError::Other(error)),
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::DescribeAclsResponse;

    use super::*;
    use crate::client::tests::response;

    #[test]
    fn denial_shows_an_authorizer_and_other_errors_show_nothing() {
        for (code, expected) in [
            (0, Some(true)),
            (ResponseError::ClusterAuthorizationFailed.code(), Some(true)),
            (ResponseError::SecurityDisabled.code(), Some(false)),
            (ResponseError::UnknownServerError.code(), None),
        ] {
            let body = DescribeAclsResponse::default().with_error_code(code);
            let bytes = response::<DescribeAclsRequest>(&body, VERSION);
            assert_eq!(read(&bytes).ok(), expected, "{code}");
        }
    }
}
