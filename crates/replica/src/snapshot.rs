//! Converts between images and snapshot files. The `log` crate defines the file format, and the
//! `metadata` crate its contents.

use std::collections::BTreeMap;
use std::sync::Arc;

use dmq_log::{Disk, Identity, SnapshotError, SnapshotMeta, SnapshotReader, SnapshotStore};
use dmq_metadata::{Image, snapshot};
use dmq_raft::{Configuration, EntryId, LogIndex};

use crate::{HeldImage, View};

/// The number of snapshot files to keep. The older one is a fallback in case the latest is corrupt.
pub const SNAPSHOTS_KEPT: usize = 2;

/// Why a snapshot could not be read or written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotFailure {
    #[error(transparent)]
    File(#[from] SnapshotError),
    /// The contents are corrupt.
    #[error("snapshot at {last}: {source}")]
    Content {
        last: EntryId,
        source: snapshot::SnapshotError,
    },
    /// The contents do not match the index or hash in the file's metadata.
    #[error(
        "snapshot at {last} does not match its metadata: the contents have index {index} and \
         hash {hash}"
    )]
    Mismatch {
        last: EntryId,
        index: LogIndex,
        hash: dmq_metadata::StateHash,
    },
}

/// Writes an image to a durable snapshot file and removes all but one of the older files. Returns
/// the file size in bytes.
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

pub(crate) fn counts(image: &Image) -> BTreeMap<String, u64> {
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

/// Loads the image from an open snapshot. Also returns the file size in bytes.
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
