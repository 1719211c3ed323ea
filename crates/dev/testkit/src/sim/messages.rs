//! Messages between nodes and their delivery.

use dmq_metadata::FeatureLevel;
use dmq_raft::{MemberId, Message};
use dmq_replica::{DriverInput, MemberReport, PinDigest, PinError};

use super::responses::RoutedResponse;
use super::world::{Event, World};

/// A message from one node to another.
#[derive(Clone, Debug)]
pub(super) enum Delivery {
    Raft(Message),
    /// A member's status report, which is sent outside Raft.
    Report(MemberReport),
    /// This member's host reports that the process has exited.
    Gone(MemberId),
    /// A request to pin the digest of an `initialize` request.
    Pin {
        from: usize,
        digest: PinDigest,
    },
    PinReply {
        from: MemberId,
        result: Result<(), PinError>,
    },
}

impl World {
    /// Passes an incoming message to the node's driver.
    pub(super) fn arrive(&mut self, node: usize, delivery: Delivery) {
        let pid = self.nodes[node].pid;
        match delivery {
            // The real transport also drops messages that are addressed to an old directory ID.
            Delivery::Raft(message) if message.to != self.nodes[node].member() => {}
            Delivery::Raft(message) => self.queue_driver(node, pid, DriverInput::Peer(message)),
            Delivery::Report(report) => {
                self.queue_driver(node, pid, DriverInput::PeerReport(report));
            }
            Delivery::Gone(peer) => self.queue_driver(node, pid, DriverInput::Gone(peer)),
            Delivery::Pin { from, digest } => {
                self.meet(node, self.nodes[from].member());
                let reply = self.reply(move |answer| RoutedResponse::Pin(from, answer));
                self.queue_driver(node, pid, DriverInput::PinRequest(digest, reply));
            }
            Delivery::PinReply { from, result } => {
                self.meet(node, from);
                self.queue_driver(node, pid, DriverInput::PinReply { from, result });
            }
        }
    }

    /// Simulates the connection handshake, which tells a node the feature levels that its peer
    /// supports.
    fn meet(&mut self, node: usize, member: MemberId) {
        let features = (FeatureLevel::ZERO, FeatureLevel::MAX);
        let input = DriverInput::PeerFeatures { member, features };
        self.queue_driver(node, self.nodes[node].pid, input);
    }

    /// Sends a message over the simulated network, which may drop, delay or duplicate it.
    pub(super) fn send(&mut self, from: usize, to: usize, delivery: &Delivery) {
        for delay in self.network.delays(from, to) {
            self.after(delay, Event::Arrive(to, delivery.clone()));
        }
    }
}
