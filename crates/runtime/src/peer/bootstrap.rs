//! Asks a voter to pin the digest of a `quorum:initialize` request, so that it rejects any
//! conflicting request.

use std::time::Duration;

use dmq_replica::PinError;

use super::LocalPeer;
use super::outbound::Connection;
use super::proto;

/// Timeout for a pin request. The voter only needs one small synced write to respond.
const PIN_TIMEOUT: Duration = Duration::from_secs(3);

/// Sends a pin request to the voter at the other end of `connection`.
pub async fn request(
    connection: Option<Connection>,
    own: &LocalPeer,
    digest: [u8; 32],
) -> Result<(), PinError> {
    let Some(mut connection) = connection else {
        return Err(PinError::Unreachable("not connected".to_owned()));
    };
    let address = Some(own.address(connection.member));
    let request = proto::PinRequest {
        address,
        digest: digest.to_vec().into(),
    };
    match tokio::time::timeout(PIN_TIMEOUT, connection.client.pin(request)).await {
        Err(_) => Err(PinError::Unreachable(format!(
            "no response within {PIN_TIMEOUT:?}"
        ))),
        Ok(Ok(_)) => Ok(()),
        Ok(Err(status)) => Err(classify(&status)),
    }
}

fn classify(status: &tonic::Status) -> PinError {
    let message = status.message().to_owned();
    match status.code() {
        tonic::Code::AlreadyExists
        | tonic::Code::FailedPrecondition
        | tonic::Code::InvalidArgument => PinError::Refused(message),
        _ => PinError::Unreachable(message),
    }
}
