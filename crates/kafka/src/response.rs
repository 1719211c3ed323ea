//! Encodes response frames.

mod error_code;
#[cfg(test)]
mod tests;

use std::time::Duration;

use bytes::{BufMut as _, Bytes, BytesMut};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::EnvelopeResponse;
use kafka_protocol::protocol::{Encodable, HeaderVersion};

pub use self::error_code::ErrorCode;
use crate::frame::{FrameError, PREFIX_BYTES};
use crate::log::records::put_varint;

/// A response, or the reason to close the connection instead.
pub type Encoded = Result<Response, FrameError>;

/// A complete response frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// The frame's bytes, in order. Records and snapshots are shared with other responses.
    pub parts: Vec<Bytes>,
    /// The first error that the response reports, for the request or for any of its items.
    pub error: Option<ResponseError>,
    /// How long the connection must not be read after this response.
    pub pause: Duration,
}

impl Response {
    pub(crate) fn new<R>(correlation_id: i32, body: &R, version: i16) -> Encoded
    where
        R: Encodable + HeaderVersion + ErrorCode,
    {
        Ok(Self {
            parts: vec![frame(correlation_id, body, version)?],
            error: body.first_error(),
            pause: Duration::ZERO,
        })
    }

    /// Encodes a response without copying `payload` into it. `body` puts its argument in the field
    /// for the payload, which must be a compact byte array outside of any tagged field.
    pub(crate) fn sharing<R>(
        correlation_id: i32,
        body: impl Fn(Bytes) -> R,
        payload: Vec<Bytes>,
        version: i16,
    ) -> Encoded
    where
        R: Encodable + HeaderVersion + ErrorCode,
    {
        let empty = body(Bytes::new());
        let payload_bytes: usize = payload.iter().map(Bytes::len).sum();
        if payload_bytes == 0 {
            return Self::new(correlation_id, &empty, version);
        }
        // The library only encodes whole messages. Two that differ only in their payloads first
        // differ in the payload's length, which shows where it belongs.
        let encode = |body: &R| frame(correlation_id, body, version);
        let without = encode(&empty)?.slice(PREFIX_BYTES..);
        let with = encode(&body(Bytes::from_static(&[0])))?.slice(PREFIX_BYTES..);
        let field = without.iter().zip(&with).position(|(a, b)| a != b);
        let field = field.ok_or_else(|| FrameError::unencodable("it has no payload field"))?;
        let (mut before, after) = (without[..field].to_vec(), without.slice(field + 1..));
        put_varint(&mut before, payload_bytes + 1);
        let length = i32::try_from(before.len() + payload_bytes + after.len());
        let prefix = length.map_err(FrameError::unencodable)?.to_be_bytes();
        let head = Bytes::from([&prefix[..], &before[..]].concat());
        Ok(Self {
            parts: [vec![head], payload, vec![after]].concat(),
            error: empty.first_error(),
            pause: Duration::ZERO,
        })
    }

    /// Fails an `Envelope`. The broker reports an unknown server error to its client, or forwards
    /// the request again if the error is `NOT_CONTROLLER`.
    pub(crate) fn failed_envelope(correlation_id: i32, error: ResponseError) -> Encoded {
        let response = EnvelopeResponse::default()
            .with_error_code(error.code())
            .with_response_data(None);
        Self::new(correlation_id, &response, 0)
    }

    /// Wraps the response to a forwarded request.
    pub(crate) fn into_envelope(mut self, correlation_id: i32) -> Encoded {
        if let Some(first) = self.parts.first_mut() {
            *first = first.slice(PREFIX_BYTES..);
        }
        let envelope = |data| EnvelopeResponse::default().with_response_data(Some(data));
        let parts = Self::sharing(correlation_id, envelope, self.parts, 0)?.parts;
        Ok(Self { parts, ..self })
    }

    /// Returns the size of the frame.
    pub fn size(&self) -> usize {
        self.parts.iter().map(Bytes::len).sum()
    }

    #[cfg(test)]
    pub(crate) fn into_bytes(self) -> Bytes {
        self.parts.concat::<u8>().into()
    }
}

fn frame<R: Encodable + HeaderVersion>(
    correlation_id: i32,
    body: &R,
    version: i16,
) -> Result<Bytes, FrameError> {
    let has_tags = R::header_version(version) >= 1;
    let body_bytes = body.compute_size(version);
    let length = 4 + usize::from(has_tags) + body_bytes.map_err(FrameError::unencodable)?;
    let mut bytes = BytesMut::with_capacity(PREFIX_BYTES + length);
    bytes.put_i32(i32::try_from(length).map_err(FrameError::unencodable)?);
    bytes.put_i32(correlation_id);
    if has_tags {
        bytes.put_u8(0);
    }
    body.encode(&mut bytes, version)
        .map_err(FrameError::unencodable)?;
    Ok(bytes.freeze())
}
