//! Moves a cluster between KRaft controllers and the quorum. See
//! `docs/development/kafka-migration.md`.

pub mod export;
pub mod import;

/// The subdirectory of `metadata.log.dir` that holds the checkpoints and the log.
pub const PARTITION_DIRECTORY: &str = "__cluster_metadata-0";
