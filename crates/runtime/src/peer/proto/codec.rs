//! The codec of every peer call. It counts the list items in a message before decoding it, because
//! an empty item takes 2 bytes on the wire and up to 130 in memory.

use std::marker::PhantomData;

use bytes::{Buf, Bytes};
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use prost::{DecodeError, Message};
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder};
use tonic_prost::ProstEncoder;

/// Maximum number of items in all lists of a message together. Every release completes a frame at
/// 1,024 Raft messages, or at 1 MiB of entries, which is fewer than 34,000 of them.
const ITEMS_MAX: usize = 1 << 16;

/// The fields of a message that are lists or contain one.
type Layout = &'static [Field];

pub(super) struct Field {
    tag: u32,
    is_list: bool,
    layout: Layout,
}

const fn repeated(tag: u32, layout: Layout) -> Field {
    Field {
        tag,
        is_list: true,
        layout,
    }
}

const fn single(tag: u32, layout: Layout) -> Field {
    Field {
        tag,
        is_list: false,
        layout,
    }
}

// A test compares the layouts with `peer.proto`.
const FLAT: Layout = &[];
const APPEND: Layout = &[repeated(3, FLAT)];
const MESSAGE: Layout = &[single(6, APPEND)];
const REPORT_ROW: Layout = &[repeated(2, FLAT), repeated(7, FLAT), repeated(8, FLAT)];
const SNAPSHOT_HEADER: Layout = &[single(4, MESSAGE)];

/// A request or response of a peer call.
pub(super) trait Bounded: Message + Default + 'static {
    const LAYOUT: Layout;
}

macro_rules! layouts {
    ($($message:ident: $layout:expr,)*) => {
        $(impl Bounded for super::$message {
            const LAYOUT: Layout = $layout;
        })*

        #[cfg(test)]
        const DECODERS: &[(&str, tests::Decode)] =
            &[$((stringify!($message), |bytes| decode::<super::$message>(bytes).map(drop))),*];
    };
}

layouts! {
    AddressesReply: &[repeated(1, FLAT)],
    AddressesRequest: FLAT,
    DescribeReply: FLAT,
    DescribeRequest: FLAT,
    HealthReply: FLAT,
    HealthRequest: FLAT,
    HelloReply: FLAT,
    HelloRequest: FLAT,
    PeerFrame: &[repeated(2, MESSAGE), repeated(3, REPORT_ROW)],
    PinReply: FLAT,
    PinRequest: FLAT,
    SnapshotPart: &[single(1, SNAPSHOT_HEADER)],
    SnapshotProgress: FLAT,
    StreamReply: FLAT,
}

/// Encodes `T` and decodes `U`.
#[derive(Default)]
pub(super) struct BoundedCodec<T, U>(PhantomData<(T, U)>);

impl<T: Bounded, U: Bounded> Codec for BoundedCodec<T, U> {
    type Encode = T;
    type Decode = U;
    type Encoder = ProstEncoder<T>;
    type Decoder = Self;

    fn encoder(&mut self) -> Self::Encoder {
        ProstEncoder::default()
    }

    fn decoder(&mut self) -> Self {
        Self::default()
    }
}

impl<T, U: Bounded> Decoder for BoundedCodec<T, U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        // This splits the buffer, and copies nothing.
        decode(buffer.copy_to_bytes(buffer.remaining())).map(Some)
    }
}

fn decode<U: Bounded>(bytes: Bytes) -> Result<U, Status> {
    // gRPC specifies this code for a message that does not parse.
    let malformed = |error: DecodeError| Status::internal(error.to_string());
    if count_items(&bytes, U::LAYOUT).map_err(malformed)? > ITEMS_MAX {
        let reason = format!("the message exceeds the limit of {ITEMS_MAX} list items");
        return Err(Status::invalid_argument(reason));
    }
    U::decode(bytes).map_err(malformed)
}

/// Stops counting once the limit is exceeded.
fn count_items(mut bytes: &[u8], layout: Layout) -> Result<usize, DecodeError> {
    let mut items = 0;
    while !layout.is_empty() && !bytes.is_empty() && items <= ITEMS_MAX {
        let (tag, wire_type) = decode_key(&mut bytes)?;
        let start = bytes;
        skip_field(wire_type, tag, &mut bytes, DecodeContext::default())?;
        if wire_type == WireType::LengthDelimited
            && let Some(field) = layout.iter().find(|field| field.tag == tag)
        {
            let mut content = &start[..start.len() - bytes.len()];
            let _length = decode_varint(&mut content)?;
            items += usize::from(field.is_list) + count_items(content, field.layout)?;
        }
    }
    Ok(items)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::proto::PeerFrame;

    pub(super) type Decode = fn(Bytes) -> Result<(), Status>;

    const PROTO: &str = include_str!("../../../proto/peer.proto");

    fn field(tag: u32, content: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        prost::encoding::bytes::encode(tag, &content.to_vec(), &mut bytes);
        bytes
    }

    /// Returns an encoded `message` for each list in it, with `items` empty items in that list.
    fn floods(message: &str, items: usize) -> Vec<Vec<u8>> {
        let head = format!("message {message} {{");
        let lines = PROTO.lines().skip_while(|line| *line != head);
        let mut found = Vec::new();
        for line in lines.take_while(|line| *line != "}") {
            let words: Vec<_> = line.trim_end_matches(';').split_whitespace().collect();
            let [.., kind, _, "=", tag] = words[..] else {
                continue;
            };
            let tag = tag.parse().unwrap();
            if words[0] == "repeated" || words[0].starts_with("map<") {
                let is_packed = kind != "string" && !PROTO.contains(&format!("message {kind} "));
                assert!(!is_packed, "the codec cannot count the items of{line}");
                found.push(field(tag, &[]).repeat(items));
            }
            found.extend(floods(kind, items).iter().map(|inner| field(tag, inner)));
        }
        found
    }

    #[test]
    fn every_list_of_every_call_is_bounded() {
        let mut lists = 0;
        for (message, decode) in DECODERS {
            // A list may itself be in a list item.
            for bytes in floods(message, ITEMS_MAX - 1) {
                decode(bytes.into()).unwrap();
            }
            for bytes in floods(message, ITEMS_MAX + 1) {
                let status = decode(bytes.into()).expect_err(message);
                assert!(status.message().contains("65536 list items"), "{status}");
                lists += 1;
            }
        }
        assert!(lists >= PROTO.matches("  repeated ").count());
    }

    #[test]
    fn lists_share_the_limit_and_unknown_fields_do_not_count() {
        let row = field(3, &[field(8, &[]).repeat(255), field(99, &[])].concat());
        let full = row.repeat(256);
        assert_eq!(
            decode::<PeerFrame>(full.clone().into()).unwrap().rows.len(),
            256
        );
        assert!(decode::<PeerFrame>([full, field(2, &[])].concat().into()).is_err());
    }

    #[test]
    fn count_agrees_with_the_decoder_after_any_change_to_one_byte() {
        let valid = floods("PeerFrame", 2).concat();
        for (at, byte) in (0..valid.len()).flat_map(|at| (0..=u8::MAX).map(move |it| (at, it))) {
            let mut bytes = valid.clone();
            bytes[at] = byte;
            let counted = count_items(&bytes, PeerFrame::LAYOUT);
            let Ok(frame) = PeerFrame::decode(&bytes[..]) else {
                continue;
            };
            let rows = frame.rows.iter();
            let rows = rows.map(|it| 1 + it.hashes.len() + it.budgets.len() + it.alarms.len());
            let messages = frame.messages.iter().map(|it| match &it.body {
                Some(crate::peer::proto::message::Body::Append(append)) => 1 + append.entries.len(),
                _ => 1,
            });
            // The decoder discards an append if another body follows it.
            assert!(counted.unwrap() >= rows.chain(messages).sum(), "{bytes:?}");
        }
    }
}
