//! The limits and errors of frames. A frame is a 4-byte length, followed by a header and a body.

use std::fmt::Display;

/// The size of the length that starts a frame.
pub(crate) const PREFIX_BYTES: usize = 4;
/// The largest request, excluding its length prefix.
pub const REQUEST_BYTES_MAX: usize = 16 << 20;
/// The most array items in one request, at all levels together. This allows ISR changes for about
/// 250,000 partitions with three replicas.
pub const REQUEST_ITEMS_MAX: usize = 1_000_000;

/// A reason to close the connection, because there is no valid response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    #[error("the request is {0} bytes long; the limit is {REQUEST_BYTES_MAX}")]
    TooLarge(u32),
    #[error("the request has more than {0} items; split it into several requests")]
    TooManyItems(usize),
    #[error("{0}")]
    TooExpensive(String),
    #[error("version {version} of the request with API key {key} is not supported")]
    Unsupported { key: i16, version: i16 },
    #[error("failed to decode the request: {0}")]
    Malformed(String),
    #[error("failed to encode the response: {0}")]
    Unencodable(String),
}

impl FrameError {
    pub(crate) fn malformed(reason: impl Display) -> Self {
        Self::Malformed(reason.to_string())
    }

    pub(crate) fn unencodable(reason: impl Display) -> Self {
        Self::Unencodable(reason.to_string())
    }
}

/// Returns the length of the request that follows a frame's prefix.
pub fn request_length(prefix: [u8; 4]) -> Result<usize, FrameError> {
    let declared = u32::from_be_bytes(prefix);
    let length = usize::try_from(declared).ok();
    let length = length.filter(|length| *length <= REQUEST_BYTES_MAX);
    length.ok_or(FrameError::TooLarge(declared))
}
