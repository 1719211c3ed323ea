//! The commands that change a broker's session state: `FENCE_BROKER`, `UNFENCE_BROKER`,
//! `FENCE_BROKERS`, `UNFENCE_BROKERS` and `SHUT_DOWN_BROKER`.
//!
//! Fencing a broker moves leadership of its partitions to other replicas and removes it from their
//! ISRs. A controlled shutdown does the same before the broker is fenced. Unfencing a broker elects
//! leaders for the offline partitions that were waiting for it.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::body::Body;
use super::decision::{Context, Decision, count};
use super::groups::move_to_active;
use crate::image::Image;
use crate::rows::broker::Broker;
use crate::rows::changes::Change;
use crate::rows::ids::{BrokerEpoch, BrokerId};
use crate::rows::partition::Partition;
use crate::rows::rejection::Rejection;
use crate::rows::reply::{Reply, SessionChanged, SessionsChanged};
use crate::rows::wire::{DecodeError, Wire, message, wire_struct};
use crate::rules::election::{elect, revise};

/// Identifies a specific registration of a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BrokerSession {
    pub broker_id: BrokerId,
    pub epoch: BrokerEpoch,
}

/// The state that a command moves a broker to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SessionState {
    Active,
    ShuttingDown,
    Fenced,
}

impl Body for BrokerSession {}

impl Body for Vec<BrokerSession> {}

impl BrokerSession {
    pub(super) fn decide(
        self,
        context: &Context<'_>,
        state: SessionState,
    ) -> Result<Decision, Rejection> {
        let Self { broker_id, epoch } = self;
        let broker = context.broker(broker_id, epoch)?;
        let changes = set_state(context, &[broker], state);
        let changed = SessionChanged {
            broker_id,
            epoch,
            partitions_changed: partitions_among(&changes),
        };
        let reply = match state {
            SessionState::Active => Reply::BrokerUnfenced(changed),
            SessionState::ShuttingDown => Reply::BrokerShuttingDown(changed),
            SessionState::Fenced => Reply::BrokerFenced(changed),
        };
        Ok(Decision::new(reply, changes))
    }
}

/// Moves several brokers to `state`, skipping those whose epoch is stale. Each partition changes at
/// most once, even if several of its replicas are affected.
pub(super) fn decide_together(
    context: &Context<'_>,
    sessions: &[BrokerSession],
    state: SessionState,
) -> Decision {
    let current = |session: &BrokerSession| context.broker(session.broker_id, session.epoch).ok();
    let brokers: Vec<&Arc<Broker>> = sessions.iter().filter_map(current).collect();
    let changes = set_state(context, &brokers, state);
    let is_broker = |change: &&Change| matches!(change, Change::PutBroker(_));
    let reply = Reply::SessionsChanged(SessionsChanged {
        brokers_changed: count(changes.iter().filter(is_broker).count()),
        partitions_changed: partitions_among(&changes),
    });
    Decision::new(reply, changes)
}

impl SessionState {
    /// Whether moving the broker to this state is a change. Shutting down a fenced broker has no
    /// effect.
    fn is_new_for(self, broker: &Broker) -> bool {
        match self {
            Self::Active => !broker.is_running(),
            Self::ShuttingDown => broker.is_running(),
            Self::Fenced => !broker.fenced,
        }
    }
}

/// Moves the brokers to `state` and updates the leaders of the affected partitions and consumer
/// groups.
fn set_state(context: &Context<'_>, brokers: &[&Arc<Broker>], state: SessionState) -> Vec<Change> {
    let image = context.image;
    let changed: BTreeMap<BrokerId, &Arc<Broker>> = brokers
        .iter()
        .filter(|broker| state.is_new_for(broker))
        .map(|broker| (broker.id, *broker))
        .collect();
    if changed.is_empty() {
        return Vec::new();
    }
    let put = |broker: &&Arc<Broker>| {
        let row = Broker {
            fenced: state == SessionState::Fenced,
            shutdown_index: (state == SessionState::ShuttingDown).then_some(context.index),
            ..Broker::clone(broker)
        };
        Change::PutBroker(Arc::new(row))
    };
    let mut changes: Vec<Change> = changed.values().map(put).collect();
    let ids: Vec<BrokerId> = changed.keys().copied().collect();
    // Each partition needs several broker lookups, which are fastest in a sorted list.
    let running = image.brokers().filter(|broker| broker.is_running());
    let mut running: Vec<BrokerId> = running.map(|broker| broker.id).collect();
    let affected = if state == SessionState::Active {
        running.extend(&ids);
        running.sort_unstable();
        waiting_for(image, &ids)
    } else {
        running.retain(|id| !changed.contains_key(id));
        image.partitions_on_any(&ids)
    };
    let is_running = |id: BrokerId| running.binary_search(&id).is_ok();
    let put = |old: &Arc<Partition>| {
        let new = elect(image, old, is_running);
        revise(image, old, new).map(Change::PutPartition)
    };
    changes.extend(affected.into_iter().filter_map(put));
    running.retain(|id| !image.is_quarantined(*id));
    changes.extend(move_to_active(image, &running, context.wall_clock));
    changes
}

/// Returns the brokers' partitions that have no leader, or a quarantined one for lack of another.
fn waiting_for<'a>(image: &'a Image, brokers: &[BrokerId]) -> Vec<&'a Arc<Partition>> {
    if image.quarantined_brokers().all(|it| it.appears_fenced()) {
        return image.offline_partitions_on_any(brokers);
    }
    let mut rows = image.partitions_on_any(brokers);
    rows.retain(|row| row.leader.is_none_or(|id| image.is_quarantined(id)));
    rows
}

fn partitions_among(changes: &[Change]) -> u32 {
    let is_partition = |change: &&Change| matches!(change, Change::PutPartition(_));
    count(changes.iter().filter(is_partition).count())
}

wire_struct! { BrokerSession = BrokerSession { broker_id, epoch } }

impl Wire for Vec<BrokerSession> {
    type Message = message::BrokerSessions;

    fn to_message(&self) -> message::BrokerSessions {
        message::BrokerSessions {
            sessions: self.iter().map(Wire::to_message).collect(),
        }
    }

    fn from_message(message: message::BrokerSessions) -> Result<Self, DecodeError> {
        let sessions = message.sessions.into_iter();
        sessions.map(Wire::from_message).collect()
    }
}

#[cfg(test)]
mod tests {
    use crate::RejectionCode::{BrokerIdNotRegistered, StaleBrokerEpoch};
    use crate::tests::fixtures::{Cluster, assigned, leader_and_isr, new_instance, unclean_topic};
    use crate::{
        BrokerEpoch, BrokerId, BrokerSession, Command, Reply, SessionChanged, SessionsChanged,
    };

    #[test]
    fn fencing_moves_leaders_and_shrinks_isrs() {
        let mut cluster = Cluster::with_brokers(3);
        cluster.expect(assigned("orders", &[&[1, 2], &[2, 1], &[1, 3], &[2, 3]]));
        cluster.set_isr("orders", 2, &[1]);
        let reply = cluster.fence(1);
        assert!(
            matches!(
                reply,
                Reply::BrokerFenced(SessionChanged {
                    partitions_changed: 3,
                    ..
                })
            ),
            "{reply:?}"
        );
        assert_eq!(
            leader_and_isr(&cluster.partition("orders", 0)),
            "leader 2 isr [2] epochs 1/1"
        );
        assert_eq!(
            leader_and_isr(&cluster.partition("orders", 1)),
            "leader 2 isr [2] epochs 0/1"
        );
        assert_eq!(
            leader_and_isr(&cluster.partition("orders", 2)),
            "leader none isr [] eligible [1] epochs 1/2"
        );
        assert_eq!(
            leader_and_isr(&cluster.partition("orders", 3)),
            "leader 2 isr [2, 3] epochs 0/0"
        );
        let counts = cluster.image.counts();
        assert_eq!(
            (counts.offline_partitions, counts.preferred_leader_imbalance),
            (1, 2)
        );
    }

    #[test]
    fn fencing_triggers_unclean_election_if_enabled() {
        let mut cluster = Cluster::with_brokers(3);
        cluster.expect(unclean_topic("orders", &[&[1, 2, 3]]));
        cluster.set_isr("orders", 0, &[1]);
        cluster.fence(2);
        cluster.fence(1);
        assert_eq!(
            leader_and_isr(&cluster.partition("orders", 0)),
            "leader 3 isr [3] epochs 1/2 recovering"
        );
    }

    #[test]
    fn unfencing_elects_leaders_for_offline_partitions() {
        let mut cluster = Cluster::with_brokers(2);
        cluster.expect(assigned("orders", &[&[1, 2], &[2, 1]]));
        cluster.set_isr("orders", 0, &[1]);
        cluster.set_isr("orders", 1, &[2]);
        cluster.fence(1);
        cluster.fence(2);
        assert_eq!(cluster.image.counts().offline_partitions, 2);
        let reply = cluster.unfence(2);
        assert!(
            matches!(
                reply,
                Reply::BrokerUnfenced(SessionChanged {
                    partitions_changed: 1,
                    ..
                })
            ),
            "{reply:?}"
        );
        assert_eq!(
            leader_and_isr(&cluster.partition("orders", 0)),
            "leader none isr [] eligible [1] epochs 1/2"
        );
        assert_eq!(
            leader_and_isr(&cluster.partition("orders", 1)),
            "leader 2 isr [2] epochs 2/3"
        );
        cluster.unfence(1);
        assert_eq!(
            leader_and_isr(&cluster.partition("orders", 0)),
            "leader 1 isr [1] epochs 2/3"
        );
        assert_eq!(cluster.image.counts().offline_partitions, 0);
    }

    #[test]
    fn last_isr_member_becomes_leader_after_it_restarts_and_is_unfenced() {
        let mut cluster = Cluster::with_brokers(1);
        cluster.expect(assigned("orders", &[&[1]]));
        cluster.fence(1);
        cluster.expect(Command::RegisterBroker(new_instance(1)));
        assert_eq!(cluster.partition("orders", 0).leader, None);
        cluster.unfence(1);
        assert_eq!(
            leader_and_isr(&cluster.partition("orders", 0)),
            "leader 1 isr [1] epochs 2/3 recovering"
        );
    }

    #[test]
    fn fencing_and_unfencing_are_idempotent() {
        let mut cluster = Cluster::with_brokers(1);
        cluster.expect(assigned("orders", &[&[1]]));
        cluster.fence(1);
        let before = cluster.image.state_hash();
        cluster.fence(1);
        assert_eq!(cluster.image.state_hash(), before);
        cluster.unfence(1);
        let before = cluster.image.state_hash();
        cluster.unfence(1);
        assert_eq!(cluster.image.state_hash(), before);
    }

    #[test]
    fn replicas_fenced_together_stay_eligible_for_leadership() {
        let mut cluster = Cluster::with_brokers(4);
        cluster.expect(assigned("orders", &[&[1, 2, 3], &[2, 3, 1], &[1, 2, 4]]));
        let silent = cluster.sessions(&[1, 2, 3]);
        let reply = cluster.expect(Command::FenceBrokers(silent));
        let changed = |brokers_changed, partitions_changed| {
            Reply::SessionsChanged(SessionsChanged {
                brokers_changed,
                partitions_changed,
            })
        };
        assert_eq!(reply, changed(3, 3));
        let leaders_and_isrs = |cluster: &Cluster| {
            [0, 1, 2].map(|at| leader_and_isr(&cluster.partition("orders", at)))
        };
        assert_eq!(
            leaders_and_isrs(&cluster),
            [
                "leader none isr [] eligible [1, 2, 3] epochs 1/1",
                "leader none isr [] eligible [2, 3, 1] epochs 1/1",
                "leader 4 isr [4] epochs 1/1"
            ]
        );
        let back = cluster.sessions(&[1, 3]);
        assert_eq!(cluster.expect(Command::UnfenceBrokers(back)), changed(2, 2));
        assert_eq!(
            leaders_and_isrs(&cluster),
            [
                "leader 1 isr [1] epochs 2/2",
                "leader 3 isr [3] epochs 2/2",
                "leader 4 isr [4] epochs 1/1"
            ]
        );
    }

    #[test]
    fn bulk_fencing_skips_stale_sessions() {
        let mut cluster = Cluster::with_brokers(3);
        cluster.fence(2);
        let mut sessions = cluster.sessions(&[1, 1, 2, 3]);
        sessions[3].epoch = BrokerEpoch(1);
        let reply = cluster.expect(Command::FenceBrokers(sessions));
        assert_eq!(
            reply,
            Reply::SessionsChanged(SessionsChanged {
                brokers_changed: 1,
                partitions_changed: 0
            })
        );
        let fenced = [1, 2, 3].map(|id| cluster.broker(id).fenced);
        assert_eq!(fenced, [true, true, false]);
    }

    #[test]
    fn fencing_rejects_unknown_broker_and_stale_epoch() {
        let mut cluster = Cluster::with_brokers(1);
        let unknown = BrokerSession {
            broker_id: BrokerId(9),
            epoch: BrokerEpoch(1),
        };
        cluster.expect_rejection(
            Command::FenceBroker(unknown),
            BrokerIdNotRegistered,
            "brokerId",
        );
        let stale = BrokerSession {
            epoch: BrokerEpoch(1),
            ..cluster.session(1)
        };
        cluster.expect_rejection(Command::FenceBroker(stale), StaleBrokerEpoch, "brokerEpoch");
    }
}
