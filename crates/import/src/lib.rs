//! Turns Kafka's metadata directories into backups: those of KRaft controllers for an import, and
//! those of brokers for a rebuild. `dmq-metadata` and `dmqctl` share this crate, which opens the
//! files and words the reports. `dmq_kafka::migrate::import` decodes and converts the records.

mod backup;
mod directory;
mod losses;
pub mod properties;
mod rebuild;
mod report;

use std::fmt::Display;
use std::path::Path;

pub use dmq_kafka::migrate::PARTITION_DIRECTORY;
pub use dmq_kafka::migrate::import::Files;
pub use dmq_metadata::ClusterId;

pub use self::backup::{Backup, parent_of, read_backup, write_backup};
pub use self::directory::{Directory, META_PROPERTIES, QUORUM_STATE, same_cluster};
pub use self::losses::{BrokerCopy, Losses};
pub use self::rebuild::{Rebuild, Rebuilt};
pub use self::report::{contents, list};

/// The base of the nodes' Kafka IDs, unless a quorum is given another one.
pub const DEFAULT_ID_BASE: i32 = 9_000;

/// Says what is wrong, and what the user can do about it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(String);

impl Error {
    pub fn at(path: &Path, reason: impl Display) -> Self {
        Self(format!("{}: {reason}", path.display()))
    }
}
