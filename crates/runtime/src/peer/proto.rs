//! The peer service: messages, client and server, generated from `proto/peer.proto` by
//! `cargo xtask messages --write`.
#![allow(
    missing_docs,
    unreachable_pub,
    unused_qualifications,
    clippy::allow_attributes_without_reason,
    clippy::large_enum_variant,
    clippy::pedantic,
    reason = "generated code; its documentation is in the .proto file"
)]

mod codec;

include!("../../proto/peer.rs");
