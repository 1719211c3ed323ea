//! The simulated network, which carries Raft messages, reports, snapshots and pin requests.

use dmq_metadata::FeatureLevel;
use dmq_raft::{MemberId, Message, MessageBody};
use dmq_replica::{DriverInput, PeerMessage, PinDigest, PinError, fill};

use super::{PendingResponse, Runtime};

impl Runtime {
    /// Returns the index of the member's node, or `None` if it was wiped.
    pub(super) fn position(&self, member: MemberId) -> Option<usize> {
        self.nodes
            .iter()
            .position(|node| node.identity.member() == member)
    }

    pub(super) fn send(&mut self, from: usize, to: MemberId, message: PeerMessage) {
        let Some(to) = self.position(to) else {
            return;
        };
        let input = match message {
            PeerMessage::Raft(message) => Some(DriverInput::Peer(message)),
            PeerMessage::Fill { message, range } => {
                let reader = &self.nodes[from].member.as_ref().unwrap().reader;
                fill(reader, message, &range).map(DriverInput::Peer)
            }
            PeerMessage::Report(report) => Some(DriverInput::PeerReport(report)),
        };
        if !self.cut.contains(&(from, to)) && self.nodes[to].member.is_some() {
            self.nodes[to].inbox.extend(input);
        }
    }

    pub(super) fn send_snapshot(&mut self, from: usize, mut message: Message) {
        let peer = message.to;
        let Some(to) = self.position(peer) else {
            return;
        };
        self.nodes[from].snapshots_offered += 1;
        let MessageBody::InstallSnapshot { last: wanted, .. } = message.body else {
            panic!("{message:?}")
        };
        let store = &self.nodes[from].member.as_ref().unwrap().snapshots;
        let found = store.newest().unwrap().reader;
        let Some(reader) = found.filter(|reader| reader.info().meta.last.index >= wanted.index)
        else {
            let damaged = DriverInput::SnapshotDamaged(format!("no snapshot at {wanted}"));
            let sent = DriverInput::SnapshotSent {
                to: peer,
                ok: false,
            };
            self.nodes[from].inbox.extend([damaged, sent]);
            return;
        };
        let ok = !self.cut.contains(&(from, to)) && self.nodes[to].member.is_some();
        if ok {
            let store = &self.nodes[to].member.as_ref().unwrap().snapshots;
            let mut incoming = store.receive(&reader.info().offer()).unwrap();
            let bytes = reader.read_raw(incoming.offset(), usize::MAX).unwrap();
            incoming
                .write(incoming.offset(), &bytes, crc32c::crc32c(&bytes))
                .unwrap();
            let info = incoming.finish().unwrap();
            if let MessageBody::InstallSnapshot {
                last,
                configuration,
                ..
            } = &mut message.body
            {
                (*last, *configuration) = (info.meta.last, info.meta.configuration);
            }
            self.nodes[to].inbox.push_back(DriverInput::Peer(message));
        }
        self.nodes[from]
            .inbox
            .push_back(DriverInput::SnapshotSent { to: peer, ok });
    }

    pub(super) fn request_pin(&mut self, from: usize, voter: MemberId, digest: PinDigest) {
        let to = self.position(voter).unwrap();
        if self.cut.contains(&(from, to)) || self.nodes[to].member.is_none() {
            return;
        }
        let (pending, reply) = PendingResponse::new();
        self.pin_calls.push((from, voter, pending));
        // Simulate the connection handshake.
        self.handshake(from, to);
        self.handshake(to, from);
        self.nodes[to]
            .inbox
            .push_back(DriverInput::PinRequest(digest, reply));
    }

    /// Simulates a handshake in which `peer` advertises the highest feature level to `node`.
    pub fn handshake(&mut self, node: usize, peer: usize) {
        self.handshake_at_level(node, peer, FeatureLevel::MAX);
    }

    /// Simulates a handshake with a peer that supports feature levels up to `level`.
    pub fn handshake_at_level(&mut self, node: usize, peer: usize, level: FeatureLevel) {
        let member = self.nodes[peer].identity.member();
        let features = (FeatureLevel::ZERO, level);
        self.nodes[node]
            .inbox
            .push_back(DriverInput::PeerFeatures { member, features });
    }

    /// Delivers completed pin responses to the members that requested them.
    pub(super) fn return_pins(&mut self) {
        let has_response =
            |call: &mut (usize, MemberId, PendingResponse<()>)| call.2.has_response();
        for (asked_by, from, pending) in self.pin_calls.extract_if(.., has_response) {
            let result = if pending.is_done() {
                Ok(())
            } else {
                Err(PinError::Refused(pending.error().to_string()))
            };
            self.nodes[asked_by]
                .inbox
                .push_back(DriverInput::PinReply { from, result });
        }
    }
}
