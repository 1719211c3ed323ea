//! The controller as a client of a broker: the choice of a listener, the opening of a connection,
//! sizes, log ends, producers, the minimum ISR, the authorizer and the key of delegation tokens.
//!
//! A connection carries one request at a time. Responses are untrusted, so they are read field by
//! field, and no allocation depends on a declared length.

pub mod advice;
pub mod authorizer;
pub mod discovery;
mod identity;
pub mod log_dirs;
pub mod log_ends;
pub mod min_isr;
mod opening;
pub mod producers;
#[cfg(test)]
mod tests;
pub mod tokens;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::RequestHeader;
use kafka_protocol::protocol::{Encodable as _, Request, StrBytes};

pub use self::identity::IdentityCheck;
pub use self::opening::{Login, Opening, Step};
use crate::frame::{FrameError, PREFIX_BYTES};
use crate::length_check::{Field, Reader};

/// The largest response, excluding its length prefix. A replica takes 22 bytes, plus its topic.
pub const RESPONSE_BYTES_MAX: u32 = 32 << 20;

const CLIENT_ID: &str = "dmq-metadata-sizes";
const TAGS: Field = Field::Struct(&[]);

/// Why an exchange with a broker failed. No message quotes the broker, which could echo a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClientError {
    #[error("the response is not valid in Kafka's protocol")]
    Malformed,
    #[error("the broker does not support version 4 of DescribeLogDirs; upgrade it")]
    TooOld,
    #[error(
        "the listener does not offer {0}; set `kafka.brokers.sasl-mechanism` to one of its \
         `sasl.enabled.mechanisms`"
    )]
    Mechanism(&'static str),
    #[error(
        "the broker rejected the login; check `kafka.brokers.sasl-user`, \
         `kafka.brokers.sasl-password-file` and `kafka.brokers.sasl-mechanism`"
    )]
    LoginRejected,
    #[error("the broker failed to prove that it has the user's SCRAM credential")]
    Unproven,
    #[error("the broker denied DescribeLogDirs; {}", advice::grant_on_cluster())]
    Denied,
    #[error(
        "the broker denied DescribeConfigs, with which a broker before Kafka 4.4 confirms its ID; {}",
        advice::grant_on_cluster()
    )]
    IdentityDenied,
    #[error(
        "the address reaches another broker or cluster; check its DNS record, any proxy in between, \
         and the broker's `advertised.listeners`"
    )]
    WrongBroker,
    #[error(
        "the broker throttled the requests; raise the quotas that apply to the nodes' principal and \
         the client ID {}",
        CLIENT_ID
    )]
    Throttled,
    #[error("the broker returned the error {0:?}")]
    Other(ResponseError),
    #[error("failed to encode the request: {0}")]
    Unencodable(String),
}

impl From<FrameError> for ClientError {
    fn from(_: FrameError) -> Self {
        Self::Malformed
    }
}

/// Returns a request with its length prefix. Its API key serves as the correlation ID.
fn frame<Q: Request>(request: &Q, version: i16) -> Result<Vec<u8>, ClientError> {
    let header = RequestHeader::default()
        .with_request_api_key(Q::KEY)
        .with_request_api_version(version)
        .with_correlation_id(Q::KEY.into())
        .with_client_id(Some(StrBytes::from_static_str(CLIENT_ID)));
    let mut bytes = vec![0; PREFIX_BYTES];
    (header.encode(&mut bytes, Q::header_version(version)))
        .and_then(|()| request.encode(&mut bytes, version))
        .map_err(|error| ClientError::Unencodable(error.to_string()))?;
    let length = i32::try_from(bytes.len() - PREFIX_BYTES);
    let length = length.map_err(|error| ClientError::Unencodable(error.to_string()))?;
    bytes[..PREFIX_BYTES].copy_from_slice(&length.to_be_bytes());
    Ok(bytes)
}

/// Reads the header of the response to `Q`, and returns a reader of its body.
fn body<Q: Request>(response: &[u8], version: i16) -> Result<Reader<'_>, ClientError> {
    let mut reader = Reader::new(response, version, Q::header_version(version) >= 2);
    if i32::from_be_bytes(reader.array()?) != i32::from(Q::KEY) {
        return Err(ClientError::Malformed);
    }
    reader.skip(&TAGS)?;
    Ok(reader)
}

fn error_code(reader: &mut Reader<'_>) -> Result<Option<ResponseError>, ClientError> {
    let code = i16::from_be_bytes(reader.array()?);
    Ok(ResponseError::try_from_code(code))
}
