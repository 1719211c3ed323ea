//! The nodes that Kafka brokers are told about, and the IDs under which they know them.

use std::sync::Arc;

use crate::rows::ids::{DirectoryId, NodeId};
use crate::rows::names::{Host, ListenerName};
use crate::rows::wire::{wire_list, wire_struct};

/// The property in `Scope::Kafka` that holds the number added to node IDs.
pub(crate) const ID_BASE: &str = "node.id.base";

/// Node IDs start at 1, and Kafka's at 0.
pub(crate) const ID_BASE_MIN: i32 = -1;

/// The property in `Scope::Kafka` that lists the voters, separated by commas. Each one has the
/// form `KAFKA_ID NODE_ID DIRECTORY_ID LISTENER HOST PORT`.
pub(crate) const VOTERS: &str = "voters";

/// A quorum member's Kafka listener. Observers are included, because they may become leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Voter {
    pub node: NodeId,
    pub directory: DirectoryId,
    /// Must match the brokers' `controller.listener.names`.
    pub listener: ListenerName,
    pub host: Host,
    /// Never 0.
    pub port: u16,
}

wire_struct! { Voter = KafkaVoter { node, directory, listener, host, port } }
wire_list!(Voter);

/// Parses the value of [`ID_BASE`].
pub(crate) fn parse_base(value: &str) -> Option<i32> {
    value.parse().ok().filter(|base| *base >= ID_BASE_MIN)
}

/// Parses the value of [`VOTERS`].
pub(crate) fn parse(value: &str) -> Option<Arc<[(i32, Voter)]>> {
    value.split(',').map(parse_voter).collect()
}

fn parse_voter(text: &str) -> Option<(i32, Voter)> {
    let mut words = text.split(' ');
    let id = words.next()?.parse().ok()?;
    let voter = Voter {
        node: NodeId(words.next()?.parse().ok()?),
        directory: DirectoryId(words.next()?.parse().ok()?),
        listener: words.next()?.parse().ok()?,
        host: words.next()?.parse().ok()?,
        port: words.next()?.parse().ok()?,
    };
    words.next().is_none().then_some((id, voter))
}

/// Returns a node's Kafka ID, or `None` if it does not fit in Kafka's 31 bits.
pub(crate) fn id_of(id_base: i32, node: NodeId) -> Option<i32> {
    let id = id_base.checked_add_unsigned(node.0)?;
    (id >= 0 && id_base >= ID_BASE_MIN).then_some(id)
}
