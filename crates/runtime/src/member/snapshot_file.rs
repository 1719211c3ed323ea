//! Opens the latest snapshot for download by a client.

use std::sync::Arc;

use bytes::Bytes;
use dmq_log::{Disk, SnapshotReader};
use dmq_metadata::LogIndex;
use dmq_replica::{DriverInput, RequestError};
use futures::Stream;
use futures::stream::{StreamExt, try_unfold};

use super::{RunningMember, internal};
use crate::handle::{HandleError, SnapshotFile};

const CHUNK_BYTES: usize = 256 * 1024;
/// Two attempts, because the first new snapshot may only replace a damaged one.
const ATTEMPTS: usize = 2;

/// Opens the latest intact snapshot. With `fresh`, it covers everything applied so far.
pub(super) async fn open<D: Disk>(
    member: &RunningMember<D>,
    fresh: bool,
) -> Result<SnapshotFile, HandleError> {
    let mut wanted = if fresh {
        member.snapshot().await?.index
    } else {
        LogIndex(0)
    };
    for _ in 0..ATTEMPTS {
        let newest = newest(member).await?;
        if let Some(file) = newest.filter(|file| file.info.meta.last.index >= wanted) {
            return Ok(file);
        }
        wanted = member.snapshot().await?.index;
    }
    let reason = "failed to read the new snapshot; check the disk or use another node";
    Err(RequestError::Unavailable(reason.to_owned()).into())
}

/// Opens the latest intact snapshot, if any. Reports a damaged one to the driver, which replaces
/// it.
async fn newest<D: Disk>(member: &RunningMember<D>) -> Result<Option<SnapshotFile>, HandleError> {
    let store = Arc::clone(&member.snapshots);
    let newest = tokio::task::spawn_blocking(move || store.newest()).await;
    let newest = newest
        .map_err(|error| internal(&error))?
        .map_err(|error| internal(&error))?;
    if let Some(damaged) = newest.damaged.first() {
        let damaged = DriverInput::SnapshotDamaged(damaged.to_string());
        member.driver.push_always(damaged);
    }
    Ok(newest.reader.map(|reader| SnapshotFile {
        info: reader.info().clone(),
        sha256: reader.file_sha256().to_owned(),
        content: chunks(reader).boxed(),
    }))
}

fn chunks<D: Disk>(reader: SnapshotReader<D>) -> impl Stream<Item = Result<Bytes, String>> {
    try_unfold((Arc::new(reader), 0), |(reader, offset)| async move {
        let file = Arc::clone(&reader);
        let read = tokio::task::spawn_blocking(move || file.read_raw(offset, CHUNK_BYTES)).await;
        let chunk = read
            .map_err(|error| error.to_string())?
            .map_err(|error| error.to_string())?;
        let next = (reader, offset + chunk.len() as u64);
        Ok((!chunk.is_empty()).then_some((chunk, next)))
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use dmq_log::{DataDir, FileDisk, FormatOptions, Identity, SnapshotMeta, SnapshotStore};
    use dmq_metadata::{DirectoryId, Incarnation, NodeId, Term};
    use dmq_raft::{Configuration, EntryId};
    use sha2::{Digest, Sha256};

    use super::*;

    /// Writes an incompressible snapshot that spans several chunks.
    fn written(store: &SnapshotStore<FileDisk>) -> SnapshotReader<FileDisk> {
        let last = EntryId::new(Term(1), LogIndex(5));
        let meta = SnapshotMeta {
            last,
            configuration: (LogIndex(1), Configuration::default()),
            cluster_id: "dmq".to_owned(),
            incarnation: Incarnation::FIRST,
            feature_level: 1,
            state_hash: 0,
        };
        let mut writer = store.create(meta).unwrap();
        for number in 0_u32..40_000 {
            writer.write(&Sha256::digest(number.to_le_bytes())).unwrap();
        }
        writer.finish(BTreeMap::new()).unwrap();
        store.reader(last).unwrap()
    }

    #[tokio::test]
    async fn snapshot_stays_readable_after_its_file_is_deleted() {
        let temp_dir = tempfile::tempdir().unwrap();
        let root = temp_dir.path().join("node-1");
        let identity = Identity {
            cluster_id: "dmq".to_owned(),
            incarnation: Incarnation::FIRST,
            node: NodeId(1),
            directory: DirectoryId::from_u128(1),
        };
        let options = FormatOptions {
            segment_bytes: 16 << 10,
            ..FormatOptions::default()
        };
        DataDir::format(&FileDisk, &root, &identity, &options).unwrap();
        let store = SnapshotStore::open(&DataDir::open(&FileDisk, &root).unwrap()).unwrap();
        let reader = written(&store);
        let sha256 = reader.file_sha256().to_owned();

        let mut chunks = std::pin::pin!(chunks(reader));
        let mut found = Sha256::new();
        found.update(chunks.next().await.unwrap().unwrap());
        let file = dmq_log::snapshot_files(&FileDisk, &root).unwrap().remove(0);
        std::fs::remove_file(file).unwrap();
        let mut more = 0;
        while let Some(chunk) = chunks.next().await {
            found.update(chunk.unwrap());
            more += 1;
        }
        assert!(more > 2, "only {more} more chunks were read");
        assert_eq!(hex::encode(found.finalize()), sha256);
    }
}
