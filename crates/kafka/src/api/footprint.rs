//! Estimates the memory that a request needs before it is decoded, and rejects one that a node
//! cannot afford. `tests/memory.rs` checks the estimates against real allocations.

use bytes::Bytes;
use dmq_metadata::Image;
use kafka_protocol::ResponseError;

use crate::api::{self, Body, HEADER_BYTES, Header, Request};
use crate::failure::Failure;
use crate::frame::FrameError;
use crate::length_check::Reader;

/// What any request needs.
const BASE_BYTES: usize = 16 << 10;
/// A request's strings are in the frame, in its commands and in the response, and a handler may
/// index them.
const FRAME_COPIES: usize = 4;
/// An array item is decoded, translated into an operation, and gets an outcome and a result.
const ITEM_BYTES: usize = 896;
/// An item of a rejected request is only decoded, and gets a result.
const REJECTED_ITEM_BYTES: usize = 448;
/// A topic in a response with all its configs.
const CREATED_TOPIC_BYTES: usize = 10 << 10;
/// A resource in a response with all its configs and their synonyms.
const DESCRIBED_RESOURCE_BYTES: usize = 16 << 10;
/// Brokers' positions are not part of the state, but `DescribeQuorum` lists them.
const STATE_BYTES_MIN: usize = 256 << 10;
/// A request with more items is not trivial, however short it is.
const TRIVIAL_ITEMS_MAX: usize = 64;

/// What a response needs beyond the request's items. The arguments are the number of items in the
/// request's outermost arrays, and the size of the state.
pub(crate) type Extra = fn(usize, usize) -> usize;

pub(crate) const NO_EXTRA: Extra = |_, _| 0;
/// For a response that can list a whole kind of row, first as structs and then encoded.
pub(crate) const SCAN: Extra = |_, state| 3 * state;
/// Each filter can list every ACL, until the limit on matches is reached.
pub(crate) const SCAN_PER_FILTER: Extra = |filters, state| 3 * state * filters.min(10);
pub(crate) const CREATED_TOPICS: Extra = |topics, _| topics * CREATED_TOPIC_BYTES;
/// Config values can be long, so they may amount to the whole state.
pub(crate) const DESCRIBED_CONFIGS: Extra =
    |resources, state| resources * DESCRIBED_RESOURCE_BYTES + 3 * state;

/// A request that has been measured, but not decoded.
pub struct Footprint {
    frame: Bytes,
    counts: Counts,
    /// Why the request, or the one that it carries, cannot be decoded.
    fault: Option<FrameError>,
    /// The most memory that one request may need.
    limit: usize,
}

#[derive(Clone, Copy)]
struct Counts {
    /// The array items at all levels.
    items: usize,
    /// The items of the outermost arrays, such as topics.
    entries: usize,
    extra: Extra,
}

impl Footprint {
    /// Measures a frame without its length prefix, and without allocating. An invalid request
    /// counts as empty, because decoding it fails before it allocates.
    pub fn measure(frame: Bytes, limit: usize) -> Self {
        let mut counts = Counts {
            items: 0,
            entries: 0,
            extra: NO_EXTRA,
        };
        let fault = counts.add(&frame).and_then(|content| match content {
            Some(content) => counts.add(content),
            None => Ok(None),
        });
        Self {
            fault: fault.err(),
            frame,
            counts,
            limit,
        }
    }

    /// Whether the request has no more items than a heartbeat, a fetch or a few ISR changes.
    pub fn is_trivial(&self) -> bool {
        self.counts.items <= TRIVIAL_ITEMS_MAX
    }

    /// Returns the most memory that decoding, executing and responding to the request takes.
    pub fn memory(&self, image: &Image) -> usize {
        if self.excess().is_some() {
            return self.to_reject().min(self.limit);
        }
        let state = usize::try_from(image.state_bytes()).unwrap_or(usize::MAX >> 8);
        self.to_execute(state.max(STATE_BYTES_MIN))
    }

    /// Explains why the request will be rejected, if it is invalid or needs too much memory.
    pub fn rejection(&self) -> Option<String> {
        let fault = self.fault.as_ref().map(ToString::to_string);
        fault.or_else(|| self.excess())
    }

    /// The state does not count towards the limit, because a client cannot split it.
    fn excess(&self) -> Option<String> {
        let (needed, limit) = (self.to_execute(0), self.limit);
        (needed > limit).then(|| {
            let (needed, limit) = (needed.div_ceil(1 << 20), limit >> 20);
            format!("the request needs {needed} MiB of memory, but the limit is {limit}; split it")
        })
    }

    /// Decodes the request, or replaces it with its rejection.
    pub fn decode(self) -> Result<Request, FrameError> {
        let Some(reason) = self.excess() else {
            return Request::decode(self.frame);
        };
        if self.to_reject() > self.limit {
            return Header::read(&self.frame)?.reject(FrameError::TooExpensive(reason));
        }
        let Request { responder, body } = Request::decode(self.frame)?;
        let response = match body {
            Body::Call(call) => {
                call.refuse(&Failure::new(ResponseError::PolicyViolation, reason))?
            }
            Body::Rejected(response) => response,
            _ => return Err(FrameError::TooExpensive(reason)),
        };
        Ok(responder.with_body(Body::Rejected(response)))
    }

    fn to_execute(&self, state: usize) -> usize {
        let extra = (self.counts.extra)(self.counts.entries, state);
        BASE_BYTES + self.frame.len() * FRAME_COPIES + self.counts.items * ITEM_BYTES + extra
    }

    /// A rejection may repeat the names in the request.
    fn to_reject(&self) -> usize {
        BASE_BYTES + 2 * self.frame.len() + self.counts.items * REJECTED_ITEM_BYTES
    }
}

impl Counts {
    /// Counts a request. If it is an envelope, returns the request that it carries.
    fn add<'a>(&mut self, frame: &'a [u8]) -> Result<Option<&'a [u8]>, FrameError> {
        let Header { key, version, .. } = Header::read(frame)?;
        // Decoding reports this, unless the client is negotiating versions.
        let Some(api) = api::find(key).filter(|api| api.supports(version)) else {
            return Ok(None);
        };
        let mut body = Reader::new(&frame[HEADER_BYTES..], version, api.is_flexible(version));
        body.read_header_end()?;
        let mut end = body.clone();
        end.skip(api.layout)?;
        self.items += end.items;
        (self.entries, self.extra) = (end.entries, api.extra);
        (key == api::ENVELOPE).then(|| body.text()).transpose()
    }
}
