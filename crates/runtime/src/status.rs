//! The status that a node publishes: the member's Raft status plus contact details for each member.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::time::Duration;

use dmq_raft::{MemberId, PeerStatus};
use dmq_replica::Status;
use dmq_settings::quorum::MemberState;

use crate::config::{KafkaEndpoint, TICK};

/// A member's local view of itself and its quorum, including addresses. Available without a
/// majority.
#[derive(Clone, Debug)]
pub struct PublishedStatus {
    pub status: Status,
    /// This node's advertised REST URL.
    pub url: String,
    /// The leader's REST URL, if known.
    pub leader_url: Option<String>,
    pub contacts: BTreeMap<MemberId, Contact>,
}

/// A member's addresses, and when it was last caught up.
#[derive(Clone, Debug, Default)]
pub struct Contact {
    /// `host:port` of its peer listener, from the address book.
    pub peer_address: Option<String>,
    /// Its advertised REST URL, from its handshake.
    pub url: Option<String>,
    /// Its Kafka listener, from its handshake.
    pub kafka: Option<KafkaEndpoint>,
    /// Time since it was last caught up with the leader. `None` if it has not caught up in this
    /// term, or if this node is not the leader.
    pub last_caught_up: Option<Duration>,
}

impl PublishedStatus {
    /// Counts the voters that this node cannot connect to because they are missing from the address
    /// book.
    pub fn voters_without_address(&self) -> usize {
        let address = |voter| self.contacts.get(voter)?.peer_address.as_ref();
        let voters = self.configuration.1.all_voters();
        voters.filter(|voter| address(*voter).is_none()).count()
    }
}

impl Deref for PublishedStatus {
    type Target = Status;

    fn deref(&self) -> &Status {
        &self.status
    }
}

impl DerefMut for PublishedStatus {
    fn deref_mut(&mut self) -> &mut Status {
        &mut self.status
    }
}

/// Counts the voters that are responsive and caught up, including the controller.
pub fn healthy_voters(status: &Status) -> u64 {
    let voters = status.configuration.1.voters.iter();
    let is_up = |voter: &&MemberId| member_state(status, **voter, false) == MemberState::Up;
    voters.filter(is_up).count() as u64
}

/// Judges a member from the controller's status. One that has acknowledged nothing is never up. It
/// is down unless it is receiving a snapshot or is otherwise known to be running.
pub fn member_state(status: &Status, member: MemberId, is_running: bool) -> MemberState {
    if member == status.identity.member {
        return MemberState::Up;
    }
    let Some(peer) = status.progress(member) else {
        return MemberState::Down;
    };
    let contact_ms = last_contact(peer).and_then(|time| u64::try_from(time.as_millis()).ok());
    let lag = status.last.index.0.saturating_sub(peer.matched.0);
    let state = MemberState::of(contact_ms, Some(lag));
    if has_confirmed(peer) {
        state
    } else if state != MemberState::Down && (is_running || peer.in_snapshot) {
        MemberState::Behind
    } else {
        MemberState::Down
    }
}

/// Whether a member has acknowledged an entry to this controller. Until it has, [`last_contact`]
/// can look recent even if the member is down.
pub fn has_confirmed(peer: PeerStatus) -> bool {
    peer.matched.0 > 0
}

/// Returns the time since a member last responded to the controller, or since the election if it
/// has not. Returns `None` if the controller is not tracking the member.
pub fn last_contact(peer: PeerStatus) -> Option<Duration> {
    (peer.silent_ticks < u32::MAX).then(|| TICK * peer.silent_ticks)
}
