//! Adds what this node knows about its peers to the driver's status.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use dmq_raft::{LogIndex, MemberId, NodeId, Term};
use dmq_replica::Status;

use super::AddressBook;
use crate::config::KafkaEndpoint;
use crate::status::{Contact, PublishedStatus};

/// Adds contact details to the driver's status, and tracks when each peer was last caught up.
pub struct StatusView {
    url: String,
    kafka: Option<KafkaEndpoint>,
    book: AddressBook,
    caught_up: BTreeMap<MemberId, Instant>,
    term: Term,
    /// The last log index at the previous update, and the time of that update.
    before: Option<(LogIndex, Instant)>,
}

impl StatusView {
    /// Creates a view for the node that advertises `url`.
    pub fn new(url: String, book: AddressBook) -> Self {
        Self {
            url,
            kafka: None,
            book,
            caught_up: BTreeMap::new(),
            term: Term(0),
            before: None,
        }
    }

    /// Sets this node's own Kafka listener.
    #[must_use]
    pub fn with_kafka(self, kafka: Option<KafkaEndpoint>) -> Self {
        Self { kafka, ..self }
    }

    /// Builds the status to publish.
    pub fn update(&mut self, status: Status) -> PublishedStatus {
        self.record_caught_up(&status);
        let contact = |member| (member, self.contact(member, &status));
        PublishedStatus {
            url: self.url.clone(),
            leader_url: status
                .leader_node()
                .and_then(|leader| self.url_of(leader, &status)),
            contacts: status.members().map(contact).collect(),
            status,
        }
    }

    fn url_of(&self, node: NodeId, status: &Status) -> Option<String> {
        if node == status.node() {
            return Some(self.url.clone());
        }
        self.book.url(node)
    }

    /// Records when each peer was last caught up. Under constant writes a peer rarely has the very
    /// latest entry, so one that has everything from the previous update counts as caught up at
    /// that time.
    fn record_caught_up(&mut self, status: &Status) {
        if self.term != status.term || !status.is_leader() {
            self.term = status.term;
            self.caught_up.clear();
            self.before = None;
        }
        let now = (status.last.index, Instant::now());
        for peer in &status.peers {
            let has_all = |(last, _): &(LogIndex, Instant)| peer.matched >= *last;
            let times = [Some(now), self.before];
            if let Some((_, time)) = times.into_iter().flatten().find(has_all) {
                self.caught_up.insert(peer.member, time);
            }
        }
        self.before = Some(now);
    }

    fn contact(&self, member: MemberId, status: &Status) -> Contact {
        let peer_address = self.book.authority(member.node);
        if member == status.identity.member {
            return Contact {
                peer_address,
                url: Some(self.url.clone()),
                kafka: self.kafka.clone(),
                last_caught_up: status.is_leader().then_some(Duration::ZERO),
            };
        }
        // A different directory ID means a different process, which may have a different URL.
        let heard = self.book.heard(member.node);
        let heard = heard.filter(|heard| heard.member == member);
        Contact {
            peer_address,
            kafka: heard.as_ref().and_then(|heard| heard.kafka.clone()),
            url: heard.map(|heard| heard.url),
            last_caught_up: self.caught_up.get(&member).map(Instant::elapsed),
        }
    }
}

#[cfg(test)]
mod tests {
    use dmq_metadata::{DirectoryId, Incarnation};
    use dmq_raft::{EntryId, PeerStatus, Role};
    use dmq_replica::MemberIdentity;

    use super::*;

    fn member(id: u32) -> MemberId {
        MemberId {
            node: NodeId(id),
            directory: DirectoryId::from_u128(u128::from(id)),
        }
    }

    /// Builds the status of a controller whose log ends at `last`, with one peer at `matched`.
    fn leading(last: u64, matched: u64) -> Status {
        let identity = MemberIdentity {
            cluster_id: "dmq".to_owned(),
            incarnation: Incarnation::FIRST,
            member: member(1),
        };
        let peer = PeerStatus {
            member: member(2),
            matched: LogIndex(matched),
            silent_ticks: 0,
            stopping: false,
            in_snapshot: false,
            caught_up: true,
        };
        Status {
            role: Role::Leader,
            last: EntryId::new(Term(0), LogIndex(last)),
            peers: vec![peer],
            ..Status::new(identity)
        }
    }

    #[test]
    fn slightly_lagging_peer_counts_as_recently_caught_up() {
        let mut view = StatusView::new(String::new(), AddressBook::new(&[]));
        view.update(leading(10, 8));
        assert_eq!(view.caught_up.get(&member(2)), None);
        view.update(leading(20, 18));
        let first = view.caught_up[&member(2)];
        view.update(leading(30, 19));
        assert_eq!(
            view.caught_up[&member(2)],
            first,
            "the peer has not reached entry 20 from the previous update"
        );
        view.update(leading(40, 30));
        assert!(view.caught_up[&member(2)] > first);
    }
}
