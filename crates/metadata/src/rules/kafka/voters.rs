//! Writes the list of nodes that Kafka brokers are told about.

use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::kafka::voters::{VOTERS, Voter, id_of};
use crate::rows::scope::Scope;

/// Returns the change that stores `voters`, or `None` if the image already has them.
pub(crate) fn put(image: &Image, id_base: i32, voters: &[Voter]) -> Option<Change> {
    let mut sorted: Vec<&Voter> = voters.iter().collect();
    sorted.sort_by_key(|voter| voter.node);
    let text = |voter: &Voter| {
        let id = id_of(id_base, voter.node).unwrap_or(i32::MAX);
        let (node, directory, listener) = (voter.node, voter.directory, &voter.listener);
        let (host, port) = (&voter.host, voter.port);
        format!("{id} {node} {directory} {listener} {host} {port}")
    };
    let value = sorted.into_iter().map(text).collect::<Vec<_>>().join(",");
    if image.property(&Scope::Kafka, VOTERS) == Some(value.as_str()) {
        return None;
    }
    Some(Change::put(Scope::Kafka, VOTERS, value))
}
