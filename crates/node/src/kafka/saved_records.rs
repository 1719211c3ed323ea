//! Keeps the buffer of recent records across a restart. A node replays only the entries after its
//! snapshot, so a broker that is further behind could otherwise not replay what it has missed.
//!
//! A failure here costs only those records, so it stops neither a snapshot nor the node.

use std::sync::PoisonError;

use dmq_log::{DataDir, FileDisk};

use super::Kafka;

impl Kafka {
    /// Call this before a snapshot is written, so that the records reach at least as far.
    pub(crate) fn save_records(&self, dir: &DataDir<FileDisk>) {
        let entries = self.applied().log.backlog(0);
        let saved = dir.save_kafka_records(|file| entries.save(|piece| file.write_all(piece)));
        if let Err(error) = saved {
            tracing::warn!(%error, "failed to save the recent Kafka records");
        }
    }

    /// Call this before the first entry is applied.
    pub(crate) fn load_records(&self, dir: &DataDir<FileDisk>) {
        let mut applied = self.applied.write().unwrap_or_else(PoisonError::into_inner);
        let loaded = match dir.kafka_records() {
            Ok(None) => Ok(()),
            Ok(Some(file)) => applied.log.load(&file).map_err(|error| error.to_string()),
            Err(error) => Err(error.to_string()),
        };
        if let Err(error) = loaded {
            tracing::warn!(
                error,
                "failed to load the saved Kafka records; starting without them"
            );
        }
    }
}
