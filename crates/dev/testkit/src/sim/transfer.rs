//! Snapshot transfers between nodes. Files are sent in chunks, and a transfer can be interrupted
//! and resumed.

use std::collections::BTreeMap;

use dmq_log::sim::SimDisk;
use dmq_log::{IncomingSnapshot, SnapshotError, SnapshotReader};
use dmq_raft::{MemberId, Message, MessageBody};
use dmq_replica::DriverInput;

use super::messages::Delivery;
use super::params::MS;
use super::world::{Event, World};

const PIECE_BYTES: usize = 2 << 10;

/// A snapshot transfer in progress.
struct Transfer {
    from: usize,
    from_pid: u32,
    to: usize,
    to_pid: u32,
    peer: MemberId,
    message: Message,
    reader: SnapshotReader<SimDisk>,
    incoming: Option<IncomingSnapshot<SimDisk>>,
}

/// All transfers in progress, by ID.
#[derive(Default)]
pub(super) struct Transfers {
    open: BTreeMap<u64, Transfer>,
    last: u64,
}

impl Transfers {
    /// Registers a transfer and returns its ID.
    fn begin(&mut self, transfer: Transfer) -> u64 {
        self.last += 1;
        self.open.insert(self.last, transfer);
        self.last
    }
}

impl World {
    /// Starts sending a node's latest snapshot to a peer.
    pub(super) fn start_transfer(&mut self, from: usize, message: Message) {
        let peer = message.to;
        let Some(transfer) = self.offer(from, message) else {
            self.sent(from, self.nodes[from].pid, peer, false);
            [Some(from), self.position(peer)]
                .into_iter()
                .flatten()
                .for_each(|node| self.detect_power_loss(node));
            return;
        };
        let number = self.transfers.begin(transfer);
        let delay = self.rng.between(MS, 20 * MS);
        self.after(delay, Event::Piece(number));
    }

    fn offer(&mut self, from: usize, message: Message) -> Option<Transfer> {
        let to = self.position(message.to)?;
        let peer = message.to;
        let from_pid = self.nodes[from].pid;
        let reader = self.open_snapshot(from, &message)?;
        let to_pid = self.nodes[to].pid;
        let receiver = self.nodes[to].process.as_ref()?;
        let incoming = receiver.snapshots.receive(&reader.info().offer());
        if let Err(error) = &incoming {
            self.trace(to, || format!("rejected a snapshot: {error}"));
        }
        let incoming = Some(incoming.ok()?);
        Some(Transfer {
            from,
            from_pid,
            to,
            to_pid,
            peer,
            message,
            reader,
            incoming,
        })
    }

    /// Opens the latest snapshot if it covers the index in `message`. Otherwise notifies the driver
    /// that its snapshot is damaged.
    fn open_snapshot(&mut self, from: usize, message: &Message) -> Option<SnapshotReader<SimDisk>> {
        let MessageBody::InstallSnapshot { last, .. } = &message.body else {
            return None;
        };
        let process = self.nodes[from].process.as_ref()?;
        let newest = process.snapshots.newest().map(|newest| newest.reader);
        let reader = newest
            .ok()
            .flatten()
            .filter(|reader| reader.info().meta.last.index >= last.index);
        if reader.is_none() {
            let pid = self.nodes[from].pid;
            let damaged = DriverInput::SnapshotDamaged(format!("no snapshot at or past {last}"));
            self.queue_driver(from, pid, damaged);
        }
        reader
    }

    /// Sends the next chunk of a transfer.
    pub(super) fn piece(&mut self, number: u64) {
        let Some(mut transfer) = self.transfers.open.remove(&number) else {
            return;
        };
        let (from, pid, peer) = (transfer.from, transfer.from_pid, transfer.peer);
        let alive = self.nodes[from].pid == pid
            && self.nodes[transfer.to].pid == transfer.to_pid
            && self.nodes[from].process.is_some()
            && self.nodes[transfer.to].process.is_some();
        let open = self.network.carries(from, transfer.to);
        let moved = (alive && open).then(|| move_piece(&mut transfer));
        if let Some(Err(error)) = &moved {
            self.trace(transfer.to, || {
                format!("failed to receive a snapshot: {error}")
            });
        }
        let moved = moved.and_then(Result::ok);
        match moved {
            None => {
                self.faults.broken_transfers += 1;
                self.sent(from, pid, peer, false);
                self.detect_power_loss(from);
                self.detect_power_loss(transfer.to);
            }
            Some(false) => {
                self.transfers.open.insert(number, transfer);
                let delay = self.rng.between(100, 5 * MS);
                self.after(delay, Event::Piece(number));
            }
            Some(true) => {
                self.faults.transfers += 1;
                let message = install_message(&transfer);
                self.after(MS, Event::Arrive(transfer.to, Delivery::Raft(message)));
                self.sent(from, pid, peer, true);
            }
        }
    }

    /// Handles a power loss that was triggered by a transfer's disk access. A node that receives no
    /// appends never writes to its log, so it would not otherwise notice (seed 0x141f).
    fn detect_power_loss(&mut self, node: usize) {
        let runs = self.nodes[node].process.is_some();
        if runs && self.nodes[node].disk.is_without_power() {
            let mut rng = self.nodes[node].rng.split();
            self.power_failed(node, &mut rng);
        }
    }

    fn sent(&mut self, from: usize, pid: u32, to: MemberId, ok: bool) {
        self.queue_driver(from, pid, DriverInput::SnapshotSent { to, ok });
    }
}

/// Copies one chunk. Returns `true` once the whole file is durable on the receiver.
fn move_piece(transfer: &mut Transfer) -> Result<bool, SnapshotError> {
    let Some(mut incoming) = transfer.incoming.take() else {
        return Ok(true);
    };
    let offset = incoming.offset();
    let piece = transfer.reader.read_raw(offset, PIECE_BYTES)?;
    if piece.is_empty() {
        return incoming.finish().map(|_| true);
    }
    incoming.write(offset, &piece, crc32c::crc32c(&piece))?;
    transfer.incoming = Some(incoming);
    Ok(false)
}

/// Builds the message for the receiver's core. It describes the file that was actually sent, which
/// may be newer than the one that the sender's core requested.
fn install_message(transfer: &Transfer) -> Message {
    let mut message = transfer.message.clone();
    let meta = &transfer.reader.info().meta;
    if let MessageBody::InstallSnapshot {
        last,
        configuration,
        ..
    } = &mut message.body
    {
        *last = meta.last;
        *configuration = meta.configuration.clone();
    }
    message
}
