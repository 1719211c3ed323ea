//! Describes the quorum to `dmq_kafka`.

use std::time::Duration;

use dmq_kafka::{Quorum, ReplicaState};
use dmq_metadata::MemberId;
use dmq_replica::View;
use dmq_runtime::brokers::uptime;
use dmq_runtime::ids::now;
use dmq_runtime::status::{PublishedStatus, has_confirmed, last_contact};

use super::{Applied, Kafka};

/// Returns the leadership, without the progress of the replicas.
pub(super) fn of(status: &PublishedStatus, view: &View) -> Quorum {
    let own = status.node();
    let leader = status.leader_node().filter(|leader| {
        status.out_of_service().is_none() && (*leader == own) == status.is_leader()
    });
    Quorum {
        own,
        leader,
        term: status.term,
        is_caught_up: leader == Some(own) && view.last.term == status.term,
        voters: Vec::new(),
        observers: Vec::new(),
    }
}

/// Adds the progress of the members and the brokers.
pub(super) fn add_replicas(quorum: &mut Quorum, status: &PublishedStatus, kafka: &Kafka) {
    let applied = kafka.applied();
    for member in status.members() {
        let state = member_state(member, status, &applied);
        if status.configuration.1.learners.contains(&member) {
            quorum.observers.push(state);
        } else {
            quorum.voters.push(state);
        }
    }
    drop(applied);
    let positions = kafka.positions();
    let elapsed = |at| uptime().saturating_sub(at);
    let brokers = positions.iter().map(|(id, position)| ReplicaState {
        id: i32::try_from(id).unwrap_or(i32::MAX),
        directory: position.last.directory,
        end_offset: i64::try_from(position.last.offset).unwrap_or(-1),
        last_fetch_ms: ago(Some(elapsed(position.last.at))),
        last_caught_up_ms: ago(position.caught_up_at.map(elapsed)),
    });
    quorum.observers.extend(brokers);
}

fn member_state(member: MemberId, status: &PublishedStatus, applied: &Applied) -> ReplicaState {
    let progress = status.progress(member).filter(|peer| has_confirmed(*peer));
    let end_offset = progress.and_then(|peer| {
        // The status is older than the log, which must not look like lag.
        if member == status.identity.member || peer.matched >= status.applied.index {
            Some(applied.log.end_offset())
        } else {
            applied.log.offset_after(peer.matched)
        }
    });
    let contact = status.contacts.get(&member);
    ReplicaState {
        id: applied.view.image.kafka_id(member.node),
        directory: member.directory,
        end_offset: end_offset.and_then(|end| end.try_into().ok()).unwrap_or(-1),
        last_fetch_ms: ago(progress.and_then(last_contact)),
        last_caught_up_ms: ago(contact.and_then(|contact| contact.last_caught_up)),
    }
}

/// Converts an age to a Unix time in milliseconds, or to -1 if it is unknown.
fn ago(age: Option<Duration>) -> i64 {
    let age = age.and_then(|age| i64::try_from(age.as_millis()).ok());
    age.map_or(-1, |age| now().0 - age)
}
