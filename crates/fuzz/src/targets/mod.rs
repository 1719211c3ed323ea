//! The decoders, each with its checks.
#![allow(
    clippy::panic,
    clippy::unwrap_used,
    reason = "a failed check is a panic, which the fuzzer reports"
)]

mod config;
mod directory;
mod frame;
mod identity;
mod membership;
mod metadata;
mod peers;
mod record;
mod rest;
mod segment_head;
mod snapshot_content;
mod snapshot_file;

use crate::Target;

/// A length as formats write it; inputs are far shorter than 4 GiB.
fn length(bytes: &[u8]) -> [u8; 4] {
    u32::try_from(bytes.len()).unwrap_or(u32::MAX).to_le_bytes()
}

/// All targets.
pub const TARGETS: [Target; 15] = [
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
    config::FILE,
    config::NODES,
];
