//! From images to snapshot files and back. The crate `log` defines the file, and `metadata` its content.

use std::collections::BTreeMap;
use std::sync::Arc;

use dmq_log::{Disk, Identity, SnapshotError, SnapshotMeta, SnapshotReader, SnapshotStore};
use dmq_metadata::{Image, snapshot};
use dmq_raft::{Configuration, EntryId, LogIndex};

use crate::{HeldImage, View};

/// How many snapshot files are kept. The older one is used if the newest is damaged.
pub const SNAPSHOTS_KEPT: usize = 2;

/// Why a snapshot could not be read or written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotFailure {
    /// The file cannot be read or written.
    #[error(transparent)]
    File(#[from] SnapshotError),
    /// The content is damaged.
    #[error("snapshot at {last}: {source}")]
    Content {
        /// Its position.
        last: EntryId,
        /// What is wrong.
        source: snapshot::SnapshotError,
    },
    /// The content is not what the file says it is.
    #[error("snapshot at {last}: the content is at index {index} with hash {hash}")]
    Mismatch {
        /// Its position.
        last: EntryId,
        /// Index of the image in it.
        index: LogIndex,
        /// Hash of the image in it.
        hash: dmq_metadata::StateHash,
    },
}

/// Writes an image as a durable snapshot file, and removes all but one of the older files. Returns the size of the file
/// in bytes.
pub fn write_snapshot<D: Disk>(
    store: &SnapshotStore<D>,
    identity: &Identity,
    held: &HeldImage,
) -> Result<u64, SnapshotFailure> {
    let image = &held.image;
    let meta = SnapshotMeta {
        last: held.last,
        configuration: configuration_of(held),
        cluster_id: identity.cluster_id.clone(),
        incarnation: identity.incarnation,
        feature_level: image.feature_level().0,
        state_hash: image.state_hash().0,
    };
    let mut writer = store.create(meta)?;
    snapshot::write(image, |piece| writer.write(piece))?;
    let info = writer.finish(counts(image))?;
    store.retain(SNAPSHOTS_KEPT)?;
    Ok(info.file_bytes)
}

fn configuration_of(held: &HeldImage) -> (LogIndex, Configuration) {
    (held.configuration.0, held.configuration.1.as_ref().clone())
}

fn counts(image: &Image) -> BTreeMap<String, u64> {
    let counts = image.counts();
    let counted = [
        ("topics", counts.topics),
        ("partitions", counts.partitions),
        ("brokers", image.brokers().count()),
        ("dedup", counts.dedup_entries),
    ];
    counted
        .into_iter()
        .map(|(name, count)| (name.to_owned(), count as u64))
        .collect()
}

/// The image of an open snapshot, and the file's size in bytes.
pub(crate) fn load<D: Disk>(reader: &SnapshotReader<D>) -> Result<(View, u64), SnapshotFailure> {
    let info = reader.info();
    let last = info.meta.last;
    let content = |source| SnapshotFailure::Content { last, source };
    let mut rows = snapshot::Reader::new();
    for chunk in reader.chunks()? {
        rows.push(&chunk?).map_err(content)?;
    }
    let image = rows.finish().map_err(content)?;
    let (index, hash) = (image.index(), image.state_hash());
    if index.0 != last.index.0 || hash.0 != info.meta.state_hash {
        return Err(SnapshotFailure::Mismatch { last, index, hash });
    }
    let (configuration_index, configuration) = info.meta.configuration.clone();
    let configuration = (configuration_index, Arc::new(configuration));
    Ok((
        View {
            image,
            last,
            configuration,
        },
        info.file_bytes,
    ))
}
