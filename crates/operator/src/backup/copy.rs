//! Streams a snapshot from a member to an object store as a multipart upload, using constant
//! memory.

use async_trait::async_trait;
use dmq_api::client::{ClientError, SnapshotDownload, SnapshotHead};
use futures::StreamExt as _;
use object_store::{
    MultipartUpload, ObjectStoreExt as _, PutPayload, PutResult, UploadPart, WriteMultipart,
};
use sha2::{Digest as _, Sha256};

use super::store::BackupTarget;
use super::transport::root_cause;
use crate::error::{Error, chain};

/// Upload part size. Stores accept up to 10,000 parts of at least 5 MiB each.
const PART_BYTES: usize = 8 << 20;
/// Maximum number of concurrent part uploads.
const PARTS_MAX: usize = 2;

/// Uploads the snapshot and verifies it by reading it back. The upload is only completed if the
/// checksum matches, and the object is deleted if verification fails.
pub async fn copy(
    download: SnapshotDownload,
    target: &BackupTarget,
) -> Result<SnapshotHead, Error> {
    let head = head_of(&download)?;
    let upload = target.store().put_multipart(target.path()).await;
    let upload = Box::new(BestEffortAbort {
        upload: upload.map_err(|error| target.error(&error))?,
        location: target.location().to_owned(),
    });
    let mut upload = WriteMultipart::new_with_chunk_size(upload, PART_BYTES);
    if let Err(error) = fill(&mut upload, download, &head, target).await {
        let _ = upload.abort().await;
        return Err(error);
    }
    upload
        .finish()
        .await
        .map_err(|error| target.error(&error))?;
    if let Err(error) = read_back(&head, target).await {
        if let Err(error) = target.delete().await {
            tracing::warn!(%error, "failed to delete a backup file that could not be verified");
        }
        return Err(error);
    }
    Ok(head)
}

pub(super) fn head_of(download: &SnapshotDownload) -> Result<SnapshotHead, Error> {
    download.head().ok_or_else(|| {
        Error::Interrupted("the snapshot response has no length or checksum".to_owned())
    })
}

async fn fill(
    upload: &mut WriteMultipart,
    mut download: SnapshotDownload,
    head: &SnapshotHead,
    target: &BackupTarget,
) -> Result<(), Error> {
    let interrupted = |error: ClientError| {
        let error = chain(&error);
        Error::Interrupted(format!("the snapshot download was interrupted: {error}"))
    };
    let mut streamed = StreamDigest::default();
    while let Some(piece) = download.next().await.map_err(interrupted)? {
        streamed.add(&piece);
        let room = upload.wait_for_capacity(PARTS_MAX).await;
        room.map_err(|error| target.error(&error))?;
        upload.put(piece);
    }
    streamed.compare(head, "the member sent")
}

async fn read_back(head: &SnapshotHead, target: &BackupTarget) -> Result<(), Error> {
    let found = target.store().get(target.path()).await;
    let mut pieces = found.map_err(|error| target.error(&error))?.into_stream();
    let mut streamed = StreamDigest::default();
    while let Some(piece) = pieces.next().await {
        streamed.add(&piece.map_err(|error| target.error(&error))?);
    }
    streamed.compare(head, "the store returned")
}

/// An upload that only logs a failed abort, because [`WriteMultipart::finish`] would return that
/// error instead of the one that caused the abort. The parts are left to the store's lifecycle
/// rules.
#[derive(Debug)]
struct BestEffortAbort {
    upload: Box<dyn MultipartUpload>,
    location: String,
}

#[async_trait]
impl MultipartUpload for BestEffortAbort {
    fn put_part(&mut self, data: PutPayload) -> UploadPart {
        self.upload.put_part(data)
    }

    async fn complete(&mut self) -> object_store::Result<PutResult> {
        self.upload.complete().await
    }

    async fn abort(&mut self) -> object_store::Result<()> {
        if let Err(error) = self.upload.abort().await {
            let (location, error) = (self.location.as_str(), root_cause(&error));
            tracing::warn!(location, %error, "failed to abort a multipart upload");
        }
        Ok(())
    }
}

/// The running length and checksum of a stream.
#[derive(Default)]
struct StreamDigest {
    bytes: u64,
    hash: Sha256,
}

impl StreamDigest {
    fn add(&mut self, piece: &[u8]) {
        self.bytes += piece.len() as u64;
        self.hash.update(piece);
    }

    fn compare(self, head: &SnapshotHead, who: &str) -> Result<(), Error> {
        let hash = hex::encode(self.hash.finalize());
        if self.bytes == head.bytes && hash == head.sha256 {
            return Ok(());
        }
        Err(Error::Interrupted(format!(
            "checksum mismatch: {who} {} bytes with SHA-256 {hash}, expected {} bytes with \
             SHA-256 {}",
            self.bytes, head.bytes, head.sha256
        )))
    }
}

#[cfg(test)]
mod tests;
