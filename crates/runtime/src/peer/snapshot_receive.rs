//! Receives a snapshot from the controller. Chunks are written to a temporary file, so an
//! interrupted transfer can resume. The file is verified and synced before the Raft core is
//! notified.

use std::sync::Arc;

use dmq_log::{
    Disk, IncomingSnapshot, SnapshotError, SnapshotInfo, SnapshotOffer, SnapshotStore, crash_point,
};
use dmq_raft::{Message, MessageBody, Term};
use futures::TryStreamExt;
use futures::stream::BoxStream;
use proto::snapshot_part::Part;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::proto;

/// Capacity of the progress channel. Each transfer sends two replies.
const PROGRESS_MAX: usize = 4;

/// The request stream: a header followed by chunks.
pub(super) type Parts = BoxStream<'static, Result<proto::SnapshotPart, Status>>;

/// Receives one snapshot at a time. A transfer from a later term preempts the current one, whose
/// sender is no longer the controller.
pub struct SnapshotReceiver<D: Disk> {
    store: Arc<SnapshotStore<D>>,
    semaphore: Arc<Semaphore>,
    /// The highest term in which a snapshot has been offered.
    latest: watch::Sender<Term>,
}

impl<D: Disk> SnapshotReceiver<D> {
    pub fn new(store: Arc<SnapshotStore<D>>) -> Self {
        Self {
            store,
            semaphore: Arc::new(Semaphore::new(1)),
            latest: watch::Sender::default(),
        }
    }
}

impl<D: Disk + 'static> SnapshotReceiver<D> {
    /// Acquires the transfer permit. An offer from a later term cancels the current transfer and
    /// waits for it to end.
    async fn permit(&self, term: Term) -> Result<OwnedSemaphorePermit, Status> {
        let is_later = self.latest.send_if_modified(|latest| {
            let is_later = term > *latest;
            *latest = term.max(*latest);
            is_later
        });
        let semaphore = Arc::clone(&self.semaphore);
        let permit = if is_later {
            semaphore.acquire_owned().await.ok()
        } else {
            semaphore.try_acquire_owned().ok()
        };
        permit.ok_or_else(|| Status::aborted("another snapshot is being received"))
    }

    async fn begin(&self, term: Term, offer: SnapshotOffer) -> Result<File<D>, Status> {
        let permit = self.permit(term).await?;
        let store = Arc::clone(&self.store);
        let incoming = blocking(move || {
            let incoming = store.receive(&offer)?;
            Ok::<_, SnapshotError>((incoming, permit))
        });
        let (incoming, permit) = incoming.await?;
        Ok(File {
            incoming,
            _permit: permit,
        })
    }

    /// Runs `work`, cancelling it as soon as a snapshot is offered in a term later than `term`.
    async fn unless_replaced<T>(
        &self,
        term: Term,
        work: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let mut latest = self.latest.subscribe();
        let replaced = async { latest.wait_for(|latest| *latest > term).await.is_ok() };
        tokio::select! {
            biased;
            _ = replaced => Err(Status::aborted("superseded by a snapshot from a newer controller")),
            done = work => done,
        }
    }
}

/// The file being received. The permit moves to the blocking thread with each write, so the next
/// transfer cannot start while a write is in flight.
struct File<D: Disk> {
    incoming: IncomingSnapshot<D>,
    _permit: OwnedSemaphorePermit,
}

/// Reads the header, which must be the first part of a transfer.
pub(super) async fn header(parts: &mut Parts) -> Result<proto::SnapshotHeader, Status> {
    match parts.try_next().await?.and_then(|part| part.part) {
        Some(Part::Header(header)) => Ok(header),
        _ => Err(Status::invalid_argument(
            "a snapshot stream must start with a header",
        )),
    }
}

/// Receives the file that `install` refers to, and passes `install` to the callback once the file
/// is durable.
pub(super) async fn receive<D: Disk + 'static>(
    receiving: Arc<SnapshotReceiver<D>>,
    header: proto::SnapshotHeader,
    install: Message,
    parts: Parts,
    on_received: impl FnOnce(Message) + Send + 'static,
) -> Result<ReceiverStream<Result<proto::SnapshotProgress, Status>>, Status> {
    let (offer, term) = (offer(&header, &install)?, install.term);
    let begun = receiving.begin(term, offer);
    let file = receiving.unless_replaced(term, begun).await?;
    let (progress, replies) = mpsc::channel(PROGRESS_MAX);
    let transfer = Transfer {
        file,
        parts,
        total: header.total_bytes,
    };
    tokio::spawn(async move {
        let run = transfer.run(&progress, install, on_received);
        let end = receiving.unless_replaced(term, run).await;
        drop(progress.send(end).await);
    });
    Ok(ReceiverStream::new(replies))
}

fn offer(header: &proto::SnapshotHeader, install: &Message) -> Result<SnapshotOffer, Status> {
    let MessageBody::InstallSnapshot { last, .. } = &install.body else {
        return Err(Status::invalid_argument(
            "the install request is not an InstallSnapshot message",
        ));
    };
    SnapshotOffer::decode(&header.meta)
        .filter(|offer| offer.last == *last && offer.file_bytes == header.total_bytes)
        .ok_or_else(|| {
            Status::invalid_argument("the snapshot metadata does not match the install request")
        })
}

struct Transfer<D: Disk> {
    file: File<D>,
    parts: Parts,
    total: u64,
}

impl<D: Disk + 'static> Transfer<D> {
    async fn run(
        mut self,
        progress: &mpsc::Sender<Result<proto::SnapshotProgress, Status>>,
        install: Message,
        on_received: impl FnOnce(Message) + Send,
    ) -> Result<proto::SnapshotProgress, Status> {
        let offset = self.file.incoming.offset();
        let begun = proto::SnapshotProgress {
            offset,
            done: false,
        };
        progress
            .send(Ok(begun))
            .await
            .map_err(|_| Status::cancelled("the sender disconnected"))?;
        while self.file.incoming.offset() < self.total {
            self = self.chunk().await?;
        }
        let (total, file) = (self.total, self.file);
        let info = blocking(move || {
            let File { incoming, _permit } = file;
            incoming.finish()
        })
        .await?;
        check_matches(&info, &install)?;
        tracing::info!(snapshot = %info.meta.last, bytes = total, "snapshot received");
        crash_point::reach("receive-answered")
            .map_err(|error| Status::internal(error.to_string()))?;
        on_received(install);
        Ok(proto::SnapshotProgress {
            offset: total,
            done: true,
        })
    }

    async fn chunk(mut self) -> Result<Self, Status> {
        let part = self.parts.try_next().await?.and_then(|part| part.part);
        let Some(Part::Chunk(proto::SnapshotChunk {
            offset,
            data,
            crc32c,
        })) = part
        else {
            return Err(Status::cancelled("the snapshot stream ended early"));
        };
        let mut file = self.file;
        let file = blocking(move || {
            file.incoming.write(offset, &data, crc32c)?;
            Ok::<_, SnapshotError>(file)
        })
        .await?;
        Ok(Self { file, ..self })
    }
}

/// Checks that the message matches the received file.
fn check_matches(info: &SnapshotInfo, install: &Message) -> Result<(), Status> {
    match &install.body {
        MessageBody::InstallSnapshot {
            last,
            configuration,
            ..
        } if *last == info.meta.last && *configuration == info.meta.configuration => Ok(()),
        _ => Err(Status::invalid_argument(
            "the snapshot file does not match the install request",
        )),
    }
}

/// Runs disk I/O on a blocking thread.
async fn blocking<T: Send + 'static, E: std::fmt::Display + Send + 'static>(
    work: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Result<T, Status> {
    match tokio::task::spawn_blocking(work).await {
        Ok(Ok(done)) => Ok(done),
        Ok(Err(error)) => Err(Status::internal(error.to_string())),
        Err(error) => Err(Status::internal(error.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::path::Path;

    use dmq_log::sim::SimDisk;
    use dmq_log::{DataDir, FormatOptions, Identity, Incarnation, SnapshotMeta, SnapshotReader};
    use dmq_raft::{Configuration, EntryId, LogIndex, NodeId};
    use futures::StreamExt;

    use super::*;
    use crate::peer::inbound::tests::member;

    fn store(node: u32) -> Arc<SnapshotStore<SimDisk>> {
        let (disk, root) = (SimDisk::new(1), Path::new("/node"));
        let identity = Identity {
            cluster_id: "dmq".to_owned(),
            incarnation: Incarnation {
                number: 0,
                nonce: 0,
            },
            node: NodeId(node),
            directory: member(node).directory,
        };
        let options = FormatOptions {
            if_empty: false,
            segment_bytes: 32 << 10,
        };
        DataDir::format(&disk, root, &identity, &options).unwrap();
        Arc::new(SnapshotStore::open(&DataDir::open(&disk, root).unwrap()).unwrap())
    }

    /// Creates a snapshot file on another node.
    fn file() -> SnapshotReader<SimDisk> {
        let store = store(2);
        let meta = SnapshotMeta {
            last: EntryId::new(Term(1), LogIndex(9)),
            configuration: (
                LogIndex(1),
                Configuration::of_voters([member(1), member(2)]),
            ),
            cluster_id: "dmq".to_owned(),
            incarnation: Incarnation {
                number: 0,
                nonce: 0,
            },
            feature_level: 1,
            state_hash: 7,
        };
        let last = meta.last;
        let mut writer = store.create(meta).unwrap();
        writer.write(&[7; 5000]).unwrap();
        writer.finish(BTreeMap::new()).unwrap();
        store.reader(last).unwrap()
    }

    type Replies = ReceiverStream<Result<proto::SnapshotProgress, Status>>;

    /// Offers `file` as the controller of `term`, with `parts` as the rest of the stream.
    async fn offer(
        receiving: &Arc<SnapshotReceiver<SimDisk>>,
        file: &SnapshotReader<SimDisk>,
        term: u64,
        parts: Parts,
    ) -> Result<(Replies, mpsc::UnboundedReceiver<Message>), Status> {
        let info = file.info();
        let header = proto::SnapshotHeader {
            meta: info.offer().encode(),
            total_bytes: info.file_bytes,
            ..Default::default()
        };
        let install = Message {
            from: member(2),
            to: member(1),
            term: Term(term),
            body: MessageBody::InstallSnapshot {
                seq: 1,
                last: info.meta.last,
                configuration: info.meta.configuration.clone(),
            },
        };
        let (handed, installs) = mpsc::unbounded_channel();
        let on_received = move |install| handed.send(install).unwrap();
        let receiving = Arc::clone(receiving);
        let replies = receive(receiving, header, install, parts, on_received).await?;
        Ok((replies, installs))
    }

    fn chunk(file: &SnapshotReader<SimDisk>) -> proto::SnapshotPart {
        let data = file.read_raw(0, usize::MAX).unwrap();
        let crc32c = crc32c::crc32c(&data);
        let chunk = proto::SnapshotChunk {
            offset: 0,
            data,
            crc32c,
        };
        proto::SnapshotPart {
            part: Some(Part::Chunk(chunk)),
        }
    }

    /// Returns a stream that stays open but never sends a chunk.
    fn stalled() -> Parts {
        futures::stream::pending().boxed()
    }

    #[tokio::test]
    async fn snapshot_from_a_later_term_preempts_the_current_transfer() {
        let (receiving, file) = (Arc::new(SnapshotReceiver::new(store(1))), file());
        let (mut old, mut never) = offer(&receiving, &file, 2, stalled()).await.unwrap();
        assert_eq!(old.next().await.unwrap().unwrap().offset, 0);
        // A second offer in the same term is rejected; the sender will retry.
        let rejected = offer(&receiving, &file, 2, stalled()).await.err().unwrap();
        assert_eq!(rejected.message(), "another snapshot is being received");

        let whole = futures::stream::iter([Ok(chunk(&file))]).boxed();
        let (new, mut installs) = offer(&receiving, &file, 3, whole).await.unwrap();
        let done_flags: Vec<_> = new.map(|reply| reply.unwrap().done).collect().await;
        assert_eq!(done_flags, [false, true]);
        assert_eq!(installs.recv().await.unwrap().term, Term(3));

        let ended = old.next().await.unwrap().unwrap_err();
        assert_eq!(
            ended.message(),
            "superseded by a snapshot from a newer controller"
        );
        assert_eq!(never.recv().await, None);
        let late = offer(&receiving, &file, 2, stalled()).await.err().unwrap();
        assert_eq!(
            late.message(),
            "superseded by a snapshot from a newer controller"
        );
    }
}
