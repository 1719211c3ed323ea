//! Explains what a reassignment waits for. It mirrors the controller's completion rule: the
//! partition needs a recovered leader, every new replica in sync, and enough of the others in sync.

use std::collections::BTreeMap;
use std::fmt;

use dmq_api::rest::brokers::BrokerResponse;
use dmq_api::rest::topics::{PartitionResponse, RecoveryState};
use serde::Serialize;

use super::replicas::{sources, target, without};

pub(crate) const JAVA_HINT: &str = "A Java broker never catches up by itself. Copy the leader's \
    files to it, and then run `partitions rejoin`.";

/// The registered brokers, by ID.
pub(crate) type Brokers = BTreeMap<u32, BrokerResponse>;

/// A broker that a reassignment waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Wait {
    pub(crate) reason: Reason,
    pub(crate) broker_id: u32,
}

/// The reasons that need attention come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(crate) enum Reason {
    NoLeader,
    NotRegistered,
    Fenced,
    ShuttingDown,
    Recovering,
    OutOfSync,
    CatchingUp,
}

/// Returns what a moving partition waits for.
pub(crate) fn of(partition: &PartitionResponse, brokers: &Brokers) -> Vec<Wait> {
    let wait = |reason, broker_id| Wait { reason, broker_id };
    let Some(leader) = partition.leader_id else {
        let candidates = candidates(partition).into_iter();
        return candidates.map(|id| wait(Reason::NoLeader, id)).collect();
    };
    if partition.leader_recovery_state == RecoveryState::Recovering {
        return vec![wait(Reason::Recovering, leader)];
    }
    let mut behind = without(&partition.adding_replicas, &partition.isr);
    let mut if_online = Reason::CatchingUp;
    if behind.is_empty() {
        behind = without(&target(partition), &partition.isr);
        if_online = Reason::OutOfSync;
    }
    let explain = |id: u32| match brokers.get(&id) {
        None => wait(Reason::NotRegistered, id),
        Some(broker) if broker.fenced => wait(Reason::Fenced, id),
        Some(broker) if broker.shutting_down => wait(Reason::ShuttingDown, id),
        Some(_) => wait(if_online, id),
    };
    behind.into_iter().map(explain).collect()
}

/// Returns the brokers whose return would bring an offline partition back.
fn candidates(partition: &PartitionResponse) -> Vec<u32> {
    let lists = [
        [&partition.isr[..], &partition.eligible_leader_replicas[..]].concat(),
        partition.last_known_leader_id.into_iter().collect(),
        sources(partition),
    ];
    let first = lists.into_iter().find(|list| !list.is_empty());
    first.unwrap_or_default()
}

impl Wait {
    /// Returns the way out if the broker is down, and the move can do without it.
    pub(crate) fn remedy(self) -> Option<String> {
        let id = self.broker_id;
        matches!(self.reason, Reason::Fenced | Reason::NotRegistered).then(|| {
            format!(
                "Start broker {id}, or revert the moves that wait for it with `reassignments \
                 cancel --broker {id}`."
            )
        })
    }

    /// Whether [`JAVA_HINT`] may apply. Kafka brokers always register with an incarnation ID.
    pub(crate) fn may_need_rejoin(self, brokers: &Brokers) -> bool {
        let broker = brokers.get(&self.broker_id);
        matches!(self.reason, Reason::CatchingUp | Reason::OutOfSync)
            && broker.is_some_and(|broker| broker.incarnation_id.is_none())
    }
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reason = match self.reason {
            Reason::NoLeader => "no leader until it returns",
            Reason::NotRegistered => "not registered",
            Reason::Fenced => "fenced",
            Reason::ShuttingDown => "shutting down",
            Reason::Recovering => "recovering from an unclean election",
            Reason::OutOfSync => "existing replica out of sync",
            Reason::CatchingUp => "catching up",
        };
        write!(f, "broker {} ({reason})", self.broker_id)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::moves::tests::{broker, partition};

    #[test]
    fn wait_names_the_broker_and_the_reason() {
        let registered = |id| (id, serde_json::from_value(broker(id, id == 4)).unwrap());
        let brokers: Brokers = (1..=4).map(registered).collect();
        let adding = |id: u32| json!({"replicas": [1, 2, id], "addingReplicas": [id]});
        for (fields, expected) in [
            (adding(3), "broker 3 (catching up)"),
            (adding(4), "broker 4 (fenced)"),
            (adding(5), "broker 5 (not registered)"),
            (
                json!({"replicas": [3, 2, 1], "isr": [3, 1], "addingReplicas": [3], "removingReplicas": [1]}),
                "broker 2 (existing replica out of sync)",
            ),
            (
                json!({"leaderId": null, "isr": [], "eligibleLeaderReplicas": [2]}),
                "broker 2 (no leader until it returns)",
            ),
            (
                json!({"leaderRecoveryState": "RECOVERING"}),
                "broker 1 (recovering from an unclean election)",
            ),
        ] {
            let waits = of(&partition(&fields), &brokers);
            assert_eq!(crate::output::joined(waits), expected);
        }
    }
}
