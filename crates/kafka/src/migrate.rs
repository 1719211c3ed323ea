//! Moves a cluster between KRaft controllers and the quorum. See
//! `docs/development/kafka-migration.md`.

pub mod export;
pub mod import;
