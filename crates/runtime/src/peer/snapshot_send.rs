//! Streams the latest snapshot to a peer, resuming an interrupted transfer where it left off.

use std::sync::Arc;
use std::time::Duration;

use dmq_log::{Disk, SnapshotInfo, SnapshotReader, SnapshotStore};
use dmq_raft::{Message, MessageBody};
use futures::{Stream, StreamExt, TryStreamExt};
use proto::snapshot_part::Part;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::convert::message_to_proto;
use super::outbound::Connection;
use super::proto;
use super::{LocalPeer, SNAPSHOT_CHUNK_BYTES};

/// Chunks in flight: one being sent and one read ahead.
const CHUNKS_AHEAD: usize = 2;
/// How long to wait for the peer to accept a chunk.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(15);
/// How long the peer may take to verify and sync the file after the last chunk.
const FINISH_TIMEOUT: Duration = Duration::from_mins(2);

type ProgressResult = Result<proto::SnapshotProgress, tonic::Status>;

/// Why a snapshot transfer failed. The Raft core retries, using whichever snapshot is the latest by
/// then.
#[derive(Debug, thiserror::Error)]
pub enum SendError {
    /// No snapshot reaches the requested log position.
    #[error("no snapshot at or after {0}")]
    NoSnapshot(dmq_raft::EntryId),
    #[error("failed to read the snapshot: {0}")]
    Read(String),
    /// The peer rejected the snapshot or disconnected.
    #[error("snapshot transfer failed: {0}")]
    Peer(String),
}

/// Sends the latest snapshot and returns once it is durable on the peer. `message` gives the oldest
/// acceptable position, and is updated with the position and configuration of the file actually
/// sent.
pub async fn send<D: Disk + 'static>(
    mut connection: Connection,
    store: Arc<SnapshotStore<D>>,
    own: Arc<LocalPeer>,
    message: Message,
) -> Result<(), SendError> {
    let (reader, message) = open(store, message).await?;
    let total = reader.info().file_bytes;
    let header = header(&own, reader.info(), message);
    let (parts, stream) = mpsc::channel(CHUNKS_AHEAD);
    push(&parts, Part::Header(header)).await?;
    let call = connection
        .client
        .install_snapshot(ReceiverStream::new(stream));
    let mut progress = within(CHUNK_TIMEOUT, call).await?.into_inner();
    let offset = next(CHUNK_TIMEOUT, &mut progress).await?.offset;
    let chunks = chunks(reader, offset, total, &parts);
    deliver(chunks, &mut progress).await?;
    drop(parts);
    finish(FINISH_TIMEOUT, &mut progress).await
}

/// Sends the chunks. Each chunk has a timeout, but the transfer as a whole does not. A response
/// before the last chunk means that the peer has aborted.
async fn deliver(
    chunks: impl Future<Output = Result<(), SendError>>,
    progress: &mut (impl Stream<Item = ProgressResult> + Unpin),
) -> Result<(), SendError> {
    tokio::select! {
        sent = chunks => sent,
        early = progress.next() => Err(match early {
            Some(Err(status)) => SendError::Peer(status.message().to_owned()),
            Some(Ok(_)) | None => SendError::Peer("the peer ended the transfer early".to_owned()),
        }),
    }
}

/// Waits for the peer to confirm that it has the complete file.
async fn finish(
    limit: Duration,
    progress: &mut (impl Stream<Item = ProgressResult> + Unpin),
) -> Result<(), SendError> {
    if next(limit, progress).await?.done {
        Ok(())
    } else {
        Err(SendError::Peer("the peer's copy is incomplete".to_owned()))
    }
}

async fn open<D: Disk + 'static>(
    store: Arc<SnapshotStore<D>>,
    mut message: Message,
) -> Result<(SnapshotReader<D>, Message), SendError> {
    let MessageBody::InstallSnapshot {
        last,
        configuration,
        ..
    } = &mut message.body
    else {
        return Err(SendError::Read("not an InstallSnapshot message".to_owned()));
    };
    let least = *last;
    let reader = blocking(move || {
        let newest = store.list()?.into_iter().next();
        newest.map(|info| store.reader(info.meta.last)).transpose()
    })
    .await?;
    let reader = reader
        .filter(|reader| reader.info().meta.last.index >= least.index)
        .ok_or(SendError::NoSnapshot(least))?;
    *last = reader.info().meta.last;
    *configuration = reader.info().meta.configuration.clone();
    Ok((reader, message))
}

fn header(own: &LocalPeer, info: &SnapshotInfo, message: Message) -> proto::SnapshotHeader {
    proto::SnapshotHeader {
        address: Some(own.address(message.to)),
        total_bytes: info.file_bytes,
        install: Some(message_to_proto(message)),
        meta: info.offer().encode(),
    }
}

async fn chunks<D: Disk + 'static>(
    mut reader: SnapshotReader<D>,
    mut offset: u64,
    total: u64,
    parts: &mpsc::Sender<proto::SnapshotPart>,
) -> Result<(), SendError> {
    while offset < total {
        let (back, data) = blocking(move || {
            let data = reader.read_raw(offset, SNAPSHOT_CHUNK_BYTES)?;
            Ok::<_, dmq_log::SnapshotError>((reader, data))
        })
        .await?;
        reader = back;
        let crc32c = crc32c::crc32c(&data);
        let sent = data.len() as u64;
        push(
            parts,
            Part::Chunk(proto::SnapshotChunk {
                offset,
                data,
                crc32c,
            }),
        )
        .await?;
        offset += sent;
    }
    Ok(())
}

async fn push(parts: &mpsc::Sender<proto::SnapshotPart>, part: Part) -> Result<(), SendError> {
    match parts
        .send_timeout(proto::SnapshotPart { part: Some(part) }, CHUNK_TIMEOUT)
        .await
    {
        Ok(()) => Ok(()),
        Err(error) => Err(SendError::Peer(error.to_string())),
    }
}

async fn next(
    limit: Duration,
    progress: &mut (impl Stream<Item = ProgressResult> + Unpin),
) -> Result<proto::SnapshotProgress, SendError> {
    within(limit, progress.try_next())
        .await?
        .ok_or_else(|| SendError::Peer("the peer closed the stream".to_owned()))
}

async fn within<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, tonic::Status>>,
) -> Result<T, SendError> {
    match tokio::time::timeout(limit, call).await {
        Ok(Ok(done)) => Ok(done),
        Ok(Err(status)) => Err(SendError::Peer(status.message().to_owned())),
        Err(_) => Err(SendError::Peer(format!("no response within {limit:?}"))),
    }
}

/// Runs disk I/O on a blocking thread.
async fn blocking<T: Send + 'static, E: std::fmt::Display + Send + 'static>(
    work: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Result<T, SendError> {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done.map_err(|error| SendError::Read(error.to_string())),
        Err(error) => Err(SendError::Read(error.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn done() -> proto::SnapshotProgress {
        proto::SnapshotProgress {
            done: true,
            ..Default::default()
        }
    }

    #[tokio::test]
    async fn timeout_for_finishing_a_transfer_does_not_apply_to_chunks() {
        let limit = Duration::ZERO;
        let (sender, receiver) = mpsc::unbounded_channel();
        let mut progress = tokio_stream::wrappers::UnboundedReceiverStream::new(receiver);
        let chunks = async move {
            tokio::time::sleep(Duration::from_millis(10)).await;
            sender.send(Ok(done())).unwrap();
            Ok(())
        };
        deliver(chunks, &mut progress).await.unwrap();
        finish(limit, &mut progress).await.unwrap();
    }

    #[tokio::test]
    async fn peer_error_during_the_transfer_is_returned() {
        let status = tonic::Status::resource_exhausted("no space");
        let mut progress = futures::stream::iter([Err(status)]);
        let error = deliver(std::future::pending(), &mut progress).await;
        assert!(error.unwrap_err().to_string().contains("no space"));
    }

    #[tokio::test]
    async fn transfer_fails_if_the_peer_reports_an_incomplete_file() {
        let mut progress = futures::stream::iter([Ok(proto::SnapshotProgress::default())]);
        assert!(finish(FINISH_TIMEOUT, &mut progress).await.is_err());
    }
}
