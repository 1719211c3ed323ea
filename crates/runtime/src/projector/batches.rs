//! Converts feed batches into the store's types.

use std::sync::Arc;

use dmq_metadata::LogIndex;
use dmq_raft::{Configuration, EntryId};
use dmq_replica::{FeedBatch, View};
use dmq_store::{Batch, Checkpoint, RowChanges, StoredConfiguration};

/// Converts a feed batch into a store batch. Returns `None` if it is empty.
pub(super) fn batch_of(batch: &FeedBatch, snapshot: LogIndex) -> Option<Batch> {
    let last = batch.last()?;
    let at = Checkpoint {
        log_time: last.log_time,
        feature_level: last.feature_level,
        state_hash: last.state_hash,
        configuration: stored(&last.configuration),
        snapshot_index: snapshot,
        ..position(last.id)
    };
    let rows = RowChanges::coalesce(batch.sets.iter().map(|set| &set.changes));
    Some(Batch {
        first: batch.expected.next(),
        at,
        rows,
    })
}

/// Builds the checkpoint for a full rebuild from `view`.
pub(super) fn checkpoint_of(view: &View, snapshot: LogIndex) -> Checkpoint {
    Checkpoint {
        log_time: view.image.log_time(),
        feature_level: view.image.feature_level(),
        state_hash: view.image.state_hash(),
        configuration: stored(&view.configuration),
        snapshot_index: snapshot,
        ..position(view.last)
    }
}

fn position(id: EntryId) -> Checkpoint {
    Checkpoint {
        index: id.index,
        term: id.term,
        ..Checkpoint::default()
    }
}

/// Encodes the configuration for storage. Returns `None` at index 0, where there is none yet.
fn stored((index, configuration): &(LogIndex, Arc<Configuration>)) -> Option<StoredConfiguration> {
    (*index > LogIndex(0)).then(|| StoredConfiguration {
        index: *index,
        bytes: configuration.encode().into(),
    })
}
