//! Maintains a link to every peer in the address book.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};

use dmq_raft::{MemberId, NodeId};
use dmq_replica::PeerMessage;

use super::outbound::{Connection, LinkContext, PeerLink, connect};

/// One link per peer.
#[derive(Default)]
pub struct Links(RwLock<BTreeMap<NodeId, PeerLink>>);

impl Links {
    /// Queues a message for a peer. Returns `false` if its outbox overflowed. Messages for a node
    /// without an address are silently dropped.
    pub fn send(&self, to: NodeId, message: PeerMessage) -> bool {
        self.read()
            .get(&to)
            .is_none_or(|link| link.outbox.push(message))
    }

    /// Returns the connection to a member, if the connected peer has the same directory ID.
    pub fn connection(&self, to: MemberId) -> Option<Connection> {
        let connection = self.read().get(&to.node)?.connection()?;
        (connection.member == to).then_some(connection)
    }

    /// Returns all open connections.
    pub fn connections(&self) -> Vec<Connection> {
        let links = self.read();
        links.values().filter_map(PeerLink::connection).collect()
    }

    pub fn is_connected(&self, node: NodeId) -> bool {
        self.read()
            .get(&node)
            .is_some_and(|link| link.connection().is_some())
    }

    /// Skips the reconnect backoff for a node that is known to be up.
    pub fn wake(&self, node: NodeId) {
        if let Some(link) = self.read().get(&node) {
            link.wake();
        }
    }

    pub fn clear(&self) {
        self.0
            .write()
            .unwrap_or_else(PoisonError::into_inner)
            .clear();
    }

    /// Adds and removes links as the address book changes, until the book is dropped.
    pub async fn follow(self: Arc<Self>, context: LinkContext) {
        let own = context.own.identity.member.node;
        let mut addresses = context.book.addresses();
        loop {
            let wanted = Arc::clone(&addresses.borrow_and_update());
            {
                let mut links = self.0.write().unwrap_or_else(PoisonError::into_inner);
                links.retain(|node, _| wanted.contains_key(node));
                for node in wanted.keys().filter(|node| **node != own) {
                    links
                        .entry(*node)
                        .or_insert_with(|| connect(*node, context.clone()));
                }
            }
            if addresses.changed().await.is_err() {
                return;
            }
        }
    }

    fn read(&self) -> RwLockReadGuard<'_, BTreeMap<NodeId, PeerLink>> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }
}
