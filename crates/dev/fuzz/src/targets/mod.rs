//! The fuzz targets, each pairing a decoder with its checks.
#![allow(
    clippy::panic,
    clippy::unwrap_used,
    reason = "checks report failures to the fuzzer by panicking"
)]

mod authentication;
mod broker_responses;
mod config;
mod directory;
mod frame;
mod identity;
mod kafka;
mod keystore;
mod kraft_log;
mod membership;
mod metadata;
mod peers;
mod record;
mod rest;
mod segment_head;
mod snapshot_content;
mod snapshot_file;

use crate::Target;

/// The memory limit for a list of Protobuf messages, per byte of input. An empty message takes 2
/// bytes of input, and is allowed 512 in memory. A `Vec` that has just doubled and is then
/// reallocated holds four times its contents, as with the `empty-*` files in the corpus.
const PROTOBUF_MEMORY_FACTOR: usize = 1024;

/// Encodes a length prefix. Inputs are far shorter than 4 GiB, so it always fits.
fn length(bytes: &[u8]) -> [u8; 4] {
    u32::try_from(bytes.len()).unwrap_or(u32::MAX).to_le_bytes()
}

pub const TARGETS: [Target; 21] = [
    frame::TARGET,
    record::TARGET,
    segment_head::TARGET,
    identity::TARGET,
    snapshot_file::TARGET,
    snapshot_file::META,
    snapshot_content::TARGET,
    metadata::ENVELOPE,
    metadata::CHANGES,
    metadata::OUTCOME,
    membership::TARGET,
    peers::TARGET,
    rest::TARGET,
    kafka::TARGET,
    authentication::SASL,
    authentication::SUBJECT,
    broker_responses::TARGET,
    kraft_log::TARGET,
    keystore::TARGET,
    config::FILE,
    config::NODES,
];
