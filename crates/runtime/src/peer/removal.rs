//! Asks the other members whether this node has been removed. A node that was down or partitioned
//! during its removal never receives that log entry. It has to ask, because the others may no
//! longer have its address.

use std::sync::Arc;
use std::time::Duration;

use dmq_raft::{LogIndex, MemberId};
use dmq_replica::DriverInput;

use super::connect::within;
use super::handshake::check_hello_reply;
use super::{Connection, Links, LocalPeer};
use crate::handle::Handle;
use crate::queue::Sender;

/// Poll interval while no controller is known.
const INTERVAL: Duration = Duration::from_millis(250);

/// Polls until the node exits. Only members of this node's own configuration are asked, because
/// their directory IDs prove that they share its log; a matching cluster ID does not.
pub async fn watch(
    handle: Handle,
    links: Arc<Links>,
    own: Arc<LocalPeer>,
    driver: Sender<DriverInput>,
) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        let status = handle.status();
        if status.leader.is_some() || status.out_of_service().is_some() {
            continue;
        }
        let members: Vec<MemberId> = status.members().collect();
        for member in members {
            let Some(connection) = links.connection(member) else {
                continue;
            };
            if let Some(index) = excluded_at(connection, &own).await {
                driver.push_always(DriverInput::Removed(index));
            }
        }
    }
}

/// Returns the index of the peer's committed configuration, if it excludes this node.
async fn excluded_at(mut connection: Connection, own: &LocalPeer) -> Option<LogIndex> {
    let peer = connection.member;
    let response = within(connection.client.hello(own.hello(peer.node))).await;
    let reply = response.ok()?.into_inner();
    let info = check_hello_reply(own, peer.node, &reply).ok()?;
    LogIndex::checked(reply.excluded_at).filter(|index| index.0 > 0 && info.member == peer)
}
