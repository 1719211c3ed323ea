//! Peer-to-peer transport: two outbound gRPC message streams per peer, and the service that accepts
//! inbound streams.
//!
//! The driver queues outgoing messages in an [`Outbox`]. One task per peer keeps separate streams
//! open for control messages and appends, so a vote never waits behind log entries. [`RaftService`]
//! verifies the sender and recipient of every incoming call before it reaches the Raft core.
//!
//! With [`PeerTls`], both ends of a connection are authenticated before any message is exchanged.

mod address_book;
pub mod bootstrap;
mod connect;
mod connection_log;
mod convert;
mod discovered;
pub mod discovery;
mod handshake;
mod inbound;
mod inputs;
pub mod join;
mod lane;
mod links;
mod outbound;
mod outbox;
pub mod proto;
pub mod removal;
mod report;
mod server;
mod snapshot_receive;
pub mod snapshot_send;
mod socket;
mod split_brain;
mod status_view;
#[cfg(test)]
mod tests;
mod tls;

use std::time::Duration;

pub use address_book::AddressBook;
pub use convert::{
    ConvertError, member_from_proto, member_to_proto, message_from_proto, message_to_proto,
};
pub use discovered::Offer;
pub use handshake::{HandshakeError, LocalPeer, PeerInfo, check_address, check_hello};
pub use inbound::{Inbound, RaftService};
#[doc(hidden)]
pub use inputs::inputs_of;
pub use lane::Filler;
pub use links::Links;
pub use outbound::{Connection, LinkContext, PeerLink};
pub use outbox::{Lane, Outbox};
#[doc(hidden)]
pub use report::{report_from_proto, report_to_proto};
pub use server::serve;
pub use snapshot_receive::SnapshotReceiver;
pub use status_view::StatusView;
pub use tls::PeerTls;

/// Maximum size of a message on a peer stream. Leaves headroom for a 1 MiB append batch plus the
/// entry that overflows it, or for a 1 MiB snapshot chunk.
pub const MESSAGE_BYTES_MAX: usize = 8 << 20;
pub const SNAPSHOT_CHUNK_BYTES: usize = 1 << 20;
/// How long a connection may be idle before a keepalive ping is sent.
pub const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
/// How long to wait for the keepalive response before closing the connection.
pub const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for establishing a TCP connection, and for the response to `Hello`.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Initial reconnect backoff. Doubles up to [`RECONNECT_BACKOFF_MAX`].
pub const RECONNECT_BACKOFF_MIN: Duration = Duration::from_millis(5);
/// Maximum reconnect backoff. It can be short, because a failed attempt costs only a refused
/// connection or a few DNS queries. A peer that comes back is found within this time, or
/// immediately if it calls this node.
pub const RECONNECT_BACKOFF_MAX: Duration = Duration::from_millis(250);
/// Maximum concurrent streams per connection. A peer needs far fewer: two message streams, a
/// snapshot transfer and a few unary calls.
pub const STREAMS_MAX: u32 = 256;
