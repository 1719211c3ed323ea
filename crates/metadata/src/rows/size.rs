//! Estimates the memory used by each row, including its index entries.
//!
//! `apply` checks these estimates against the state budget, so changing any of them requires a new
//! feature level. They were measured with a release build.
//!
//! Leaders, ISRs, quarantines and reassignment progress are not counted, so fencing, elections and
//! ISR changes never grow the state.

use super::broker::{Broker, Listener};
use super::dedup::DedupEntry;
use super::group::Group;
use super::kafka::Registration;
use super::partition::Partition;
use super::property::Property;
use super::reply::{Outcome, Reply};
use super::scope::Scope;
use super::topic::Topic;

pub(crate) fn topic(row: &Topic) -> u64 {
    let configs: u64 = row.configs.iter().map(|(_, value)| 48 + text(value)).sum();
    // The collision index holds a second copy of the name.
    448 + 2 * text(row.name.as_str()) + configs
}

/// A reassignment that keeps the replica count does not grow the state, so a broker can still be
/// drained when the budget is exhausted.
pub(crate) fn partition(row: &Partition) -> u64 {
    let replicas = match &row.reassignment {
        Some(moving) => moving.original.len().max(moving.target.len()),
        None => row.replicas.len(),
    };
    let directories = if row.directories.is_empty() {
        0
    } else {
        48 + 16 * replicas as u64
    };
    288 + 56 * replicas as u64 + directories
}

pub(crate) fn broker(row: &Broker) -> u64 {
    let listener = |row: &Listener| 128 + text(row.name.as_str()) + text(row.host.as_str());
    let listeners: u64 = row.listeners.iter().map(listener).sum();
    let flags = row.features.iter().flat_map(|features| &features.flags);
    let flags: u64 = flags.map(|flag| 32 + text(flag.as_str())).sum();
    let rack = row.rack.as_ref().map_or(0, |rack| text(rack.as_str()));
    let kafka = row.kafka.as_deref().map_or(0, kafka_registration);
    320 + text(row.host.as_str()) + rack + listeners + flags + kafka
}

fn kafka_registration(row: &Registration) -> u64 {
    let features: u64 = row.features.iter().map(|it| 32 + text(&it.name)).sum();
    64 + features + 16 * (row.directories.len() + row.cordoned.len()) as u64
}

/// The key holds a second copy of the name. Parsed moves are twice as large as their text.
pub(crate) fn property(row: &Property) -> u64 {
    let has_moves = row.scope == Scope::MoveJobs && row.name.contains('/');
    let is_parsed = has_moves || row.scope == Scope::DelegationTokens;
    let copies = if is_parsed { 3 } else { 1 };
    288 + 2 * text(&row.name) + copies * text(&row.value)
}

/// The key holds a second copy of both names.
pub(crate) fn group(row: &Group) -> u64 {
    192 + 2 * (text(row.topic.as_str()) + text(row.app.as_str()))
}

pub(crate) fn record(row: &DedupEntry) -> u64 {
    256 + text(row.key.principal.as_str()) + text(row.key.key.as_str()) + outcome(&row.outcome)
}

/// Includes any row in the reply, which stays in memory even after the image has replaced it.
fn outcome(result: &Outcome) -> u64 {
    let all = |outcomes: &[Outcome]| outcomes.iter().map(outcome).sum::<u64>();
    let content = match result {
        // A fixed size, because versions word their messages differently and must still agree.
        Err(_) => 192,
        Ok(Reply::BatchDone(done)) => all(&done.outcomes),
        Ok(Reply::TransactionDone(done)) => all(&done.outcomes),
        Ok(Reply::TopicCreated(row) | Reply::PartitionsCreated(row)) => text(row.name.as_str()),
        Ok(Reply::TopicDeleted(row)) => text(row.name.as_str()),
        Ok(Reply::BrokerRegistered(row)) => broker(row),
        Ok(Reply::GroupFound(row)) => group(row),
        Ok(reply) => reply
            .partition()
            .map_or(0, |row| 128 + 8 * row.replicas.len() as u64),
    };
    64 + content
}

/// Rounds the length up, so that changing a numeric config does not change the size.
fn text(value: &str) -> u64 {
    (value.len() as u64).next_multiple_of(32)
}
