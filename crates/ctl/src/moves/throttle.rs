//! Decides which replication throttle configs to set and remove.
//!
//! Any `dmqctl` must be able to remove the throttle of one that was killed, but never one that a
//! user set. Our values are therefore recognisable, and an edit makes them the user's:
//!
//! - A list of replicas ends with a pair for a partition that cannot exist, whose broker is a
//!   checksum of the other pairs.
//! - A broker's follower rate is one byte per second above its leader rate.

use std::collections::{BTreeMap, BTreeSet};

use dmq_api::rest::plans::{BrokerThrottle, PlannedMove, ThrottlesResponse, TopicThrottle};
use uuid::Uuid;

use super::replicas::{Key, added, copies};

/// Brokers parse both halves of a pair as a Java `int`, and this is the largest one.
const MARKER: u32 = 0x7fff_ffff;

/// Pairs of a partition and a broker.
type Pairs = BTreeSet<(u32, u32)>;

/// The moves to throttle.
pub(super) struct ThrottleRequest<'a> {
    pub(super) rate: u64,
    /// Whether to replace the rate of an earlier run.
    pub(super) replaces_rate: bool,
    pub(super) moves: &'a [PlannedMove],
}

/// Sets the leader's and the follower's value, or deletes both.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Change {
    Topic(Uuid, Option<[String; 2]>),
    Broker(u32, Option<[u64; 2]>),
}

/// Names the topics and brokers involved in `moves` on which a user has set a throttle.
pub(super) fn conflicts(current: &ThrottlesResponse, moves: &[PlannedMove]) -> Vec<String> {
    let copying = moves.iter().filter(|step| copies(step));
    let topic_ids: BTreeSet<Uuid> = copying.map(|step| step.topic_id).collect();
    let broker_ids = involved(moves);
    of_users(
        current,
        |id| topic_ids.contains(&id),
        |id| broker_ids.contains(&id),
    )
}

/// Names those of the selected topics and brokers on which a user has set a throttle.
pub(super) fn of_users(
    current: &ThrottlesResponse,
    selects_topic: impl Fn(Uuid) -> bool,
    selects_broker: impl Fn(u32) -> bool,
) -> Vec<String> {
    let topics = (current.topics.iter())
        .filter(|topic| selects_topic(topic.topic_id) && own_lists(topic).is_none())
        .map(|topic| {
            format!(
                "topic {}: *.replication.throttled.replicas",
                topic.topic_name
            )
        });
    let brokers = (current.brokers.iter())
        .filter(|broker| selects_broker(broker.id) && own_rate(broker).is_none())
        .map(|broker| format!("broker {}: *.replication.throttled.rate", broker.id));
    topics.chain(brokers).collect()
}

/// Returns the rates that any `dmqctl` has set.
pub(super) fn own_rates(current: &ThrottlesResponse) -> BTreeSet<u64> {
    current.brokers.iter().filter_map(own_rate).collect()
}

/// Returns the partitions that any `dmqctl` has throttled.
pub(super) fn own_partitions(current: &ThrottlesResponse) -> BTreeSet<Key> {
    let keys = current.topics.iter().flat_map(|topic| {
        let pairs = own_lists(topic).into_iter().flatten().flatten();
        pairs.map(|(partition, _)| Key::new(&topic.topic_name, partition))
    });
    keys.collect()
}

/// Whether the moves have all the settings that they need, be they ours or a user's.
pub(super) fn is_in_effect(current: &ThrottlesResponse, moves: &[PlannedMove]) -> bool {
    let request = ThrottleRequest {
        rate: 0,
        replaces_rate: false,
        moves,
    };
    !moves.iter().any(copies) || changes(current, |_| true, Some(&request)).is_empty()
}

/// Returns the changes that throttle the wanted moves, and that remove those of our settings which
/// no moving partition needs. Settings that are not ours never change.
pub(super) fn changes(
    current: &ThrottlesResponse,
    is_moving: impl Fn(&Key) -> bool,
    wanted: Option<&ThrottleRequest<'_>>,
) -> Vec<Change> {
    let mut needed = needed_lists(wanted.map(|wanted| wanted.moves).unwrap_or_default());
    let mut is_in_use = !needed.is_empty();
    let mut changes = Vec::new();
    for topic in &current.topics {
        let needs = needed.remove(&topic.topic_id).unwrap_or_default();
        let Some(mut lists) = own_lists(topic) else {
            continue;
        };
        let is_covered = (needs.iter().zip(&lists)).all(|(needs, list)| needs.is_subset(list));
        let listed = lists.each_ref().map(Pairs::len);
        // Another run may have listed the other moving partitions.
        for (list, needs) in lists.iter_mut().zip(needs) {
            list.retain(|(partition, _)| is_moving(&Key::new(&topic.topic_name, *partition)));
            list.extend(needs);
        }
        if lists.iter().any(|list| !list.is_empty()) {
            is_in_use = true;
            // A run does not rewrite its lists for every move that completes.
            let has_shrunk = lists.each_ref().map(Pairs::len) != listed;
            if !is_covered || (wanted.is_none() && has_shrunk) {
                changes.push(set_lists(topic.topic_id, &lists));
            }
        } else if !topic.leader.is_empty() || !topic.follower.is_empty() {
            changes.push(Change::Topic(topic.topic_id, None));
        }
    }
    changes.extend(needed.iter().map(|(id, lists)| set_lists(*id, lists)));
    if !is_in_use {
        let own = current.brokers.iter().filter(|it| own_rate(it).is_some());
        changes.extend(own.map(|broker| Change::Broker(broker.id, None)));
    } else if let Some(wanted) = wanted {
        changes.extend(set_rates(&current.brokers, wanted));
    }
    changes
}

pub(super) fn set_rates(current: &[BrokerThrottle], wanted: &ThrottleRequest<'_>) -> Vec<Change> {
    let mut brokers = involved(wanted.moves);
    for broker in current {
        if wanted.replaces_rate && own_rate(broker).is_some_and(|rate| rate != wanted.rate) {
            brokers.insert(broker.id);
        } else {
            brokers.remove(&broker.id);
        }
    }
    let set = |id| Change::Broker(id, Some([wanted.rate, wanted.rate + 1]));
    brokers.into_iter().map(set).collect()
}

/// As in Kafka, every existing replica is throttled as a leader, and every new one as a follower.
fn needed_lists(moves: &[PlannedMove]) -> BTreeMap<Uuid, [Pairs; 2]> {
    let mut needed: BTreeMap<Uuid, [Pairs; 2]> = BTreeMap::new();
    for step in moves.iter().filter(|step| copies(step)) {
        let [leaders, followers] = needed.entry(step.topic_id).or_default();
        leaders.extend(step.from.iter().map(|id| (step.partition_id, *id)));
        followers.extend(added(step).map(|id| (step.partition_id, id)));
    }
    needed
}

fn involved(moves: &[PlannedMove]) -> BTreeSet<u32> {
    let copying = moves.iter().filter(|step| copies(step));
    let brokers = copying.flat_map(|step| step.from.iter().chain(&step.to));
    brokers.copied().collect()
}

fn set_lists(topic: Uuid, lists: &[Pairs; 2]) -> Change {
    Change::Topic(topic, Some(lists.each_ref().map(marked)))
}

/// Formats a list, followed by its marker. The checksum must never change, because other versions
/// of `dmqctl` verify it.
fn marked(pairs: &Pairs) -> String {
    let numbers = pairs.iter().flat_map(|&(partition, id)| [partition, id]);
    let checksum = numbers.fold(17_u32, |sum, number| {
        sum.wrapping_mul(0x0100_0193).wrapping_add(number)
    });
    let all = pairs.iter().copied().chain([(MARKER, checksum & MARKER)]);
    let all: Vec<String> = all
        .map(|(partition, id)| format!("{partition}:{id}"))
        .collect();
    all.join(",")
}

/// Returns the topic's lists, or `None` if a user has set or edited either of them.
fn own_lists(topic: &TopicThrottle) -> Option<[Pairs; 2]> {
    Some([own_pairs(&topic.leader)?, own_pairs(&topic.follower)?])
}

fn own_pairs(list: &str) -> Option<Pairs> {
    if list.is_empty() {
        return Some(Pairs::new());
    }
    let pair = |item: &str| {
        let (partition, id) = item.split_once(':')?;
        Some((partition.parse::<u32>().ok()?, id.parse::<u32>().ok()?))
    };
    let mut pairs = list.split(',').map(pair).collect::<Option<Pairs>>()?;
    pairs.pop_last();
    (marked(&pairs) == list).then_some(pairs)
}

fn own_rate(broker: &BrokerThrottle) -> Option<u64> {
    let rate = broker.leader_rate?;
    (broker.follower_rate?.checked_sub(1)? == rate).then_some(rate)
}

#[cfg(test)]
pub(super) mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::moves::replicas::key;
    use crate::moves::tests::{seeded, step};

    fn wanted(rate: u64, replaces_rate: bool, moves: &[PlannedMove]) -> ThrottleRequest<'_> {
        ThrottleRequest {
            rate,
            replaces_rate,
            moves,
        }
    }

    pub(crate) fn apply(state: &mut ThrottlesResponse, changes: Vec<Change>) {
        for change in changes {
            match change {
                Change::Topic(topic_id, lists) => {
                    state.topics.retain(|topic| topic.topic_id != topic_id);
                    state
                        .topics
                        .extend(lists.map(|[leader, follower]| TopicThrottle {
                            topic_name: format!("t{}", topic_id.as_u128()),
                            topic_id,
                            leader,
                            follower,
                        }));
                }
                Change::Broker(id, rates) => {
                    state.brokers.retain(|broker| broker.id != id);
                    state
                        .brokers
                        .extend(rates.map(|[leader, follower]| BrokerThrottle {
                            id,
                            leader_rate: Some(leader),
                            follower_rate: Some(follower),
                        }));
                }
            }
        }
    }

    pub(crate) fn throttled(moves: &[PlannedMove]) -> ThrottlesResponse {
        let mut state = ThrottlesResponse::default();
        let first = changes(&state, |_| false, Some(&wanted(5000, true, moves)));
        apply(&mut state, first);
        state
    }

    #[test]
    fn throttle_covers_the_sources_and_destinations_of_copies_only() {
        let state = throttled(&[step(1, 7, &[1, 2], &[1, 3]), step(2, 0, &[4, 5], &[5, 4])]);
        assert_eq!(state.topics.len(), 1);
        assert!(state.topics[0].leader.starts_with("7:1,7:2,2147483647:"));
        assert!(state.topics[0].follower.starts_with("7:3,2147483647:"));
        let rates: Vec<_> = state
            .brokers
            .iter()
            .map(|it| (it.id, it.leader_rate))
            .collect();
        assert_eq!(rates, [1, 2, 3].map(|id| (id, Some(5000))));
    }

    #[test]
    fn throttle_that_a_user_edited_is_a_conflict_and_is_kept() {
        let moves = [step(1, 0, &[1], &[2])];
        let mut state = throttled(&moves);
        assert!(conflicts(&state, &moves).is_empty());
        state.topics[0].leader.insert_str(0, "0:0,");
        state.brokers[0].leader_rate = Some(9000);
        assert_eq!(conflicts(&state, &moves).len(), 2);
        assert!(conflicts(&state, &[step(2, 0, &[3], &[4])]).is_empty());
        assert_eq!(changes(&state, |_| false, None), [Change::Broker(2, None)]);
    }

    #[test]
    fn throttle_rate_of_an_earlier_run_is_replaced_only_on_request() {
        let moves = [step(1, 0, &[1], &[2])];
        let state = throttled(&moves);
        let with = |replaces| changes(&state, |_| true, Some(&wanted(7000, replaces, &moves)));
        assert!(with(false).is_empty());
        assert_eq!(
            with(true),
            [1, 2].map(|id| Change::Broker(id, Some([7000, 7001])))
        );
    }

    #[test]
    fn throttle_is_lifted_from_one_partition_of_a_topic() {
        let moves = [step(1, 0, &[1], &[2]), step(1, 1, &[1], &[2])];
        let mut state = throttled(&moves);
        assert!(is_in_effect(&state, &moves));
        let lifted = changes(&state, |key| key.partition == 1, None);
        apply(&mut state, lifted);
        assert_eq!(own_partitions(&state), [key(&moves[1])].into());
        assert!(!is_in_effect(&state, &moves) && is_in_effect(&state, &moves[1..]));
        state.brokers.pop();
        assert!(!is_in_effect(&state, &moves[1..]));
    }

    proptest! {
        #![proptest_config(seeded())]

        #[test]
        fn throttle_lasts_while_partitions_move_and_then_leaves_only_the_users_settings(
            drawn in prop::collection::vec((0..4_u8, 0..4_u32, 4..8_u32), 0..12),
            list in "\\*|0:1|0:1,2147483647:1",
        ) {
            let mut state = ThrottlesResponse::default();
            apply(&mut state, vec![
                Change::Topic(Uuid::from_u128(0), Some([list, String::new()])),
                Change::Broker(0, Some([1000, 1000])),
            ]);
            let users = state.clone();
            let mut moving: Vec<PlannedMove> = Vec::new();
            // Each move is started by a separate run, which knows nothing of the others.
            for (number, (topic, from, to)) in (0..).zip(drawn) {
                let own = [step(topic, number, &[from], &[to])];
                let is_moving = |it: &Key| moving.iter().any(|other| key(other) == *it);
                let due = changes(&state, is_moving, Some(&wanted(5000, true, &own)));
                apply(&mut state, due);
                prop_assert!(changes(&state, is_moving, Some(&wanted(5000, true, &own))).is_empty());
                moving.extend(own);
            }
            loop {
                let is_moving = |it: &Key| moving.iter().any(|other| key(other) == *it);
                let due = changes(&state, is_moving, None);
                apply(&mut state, due);
                for step in moving.iter().filter(|step| !step.topic_id.is_nil()) {
                    let topic = state.topics.iter().find(|it| it.topic_id == step.topic_id);
                    let pair = format!("{}:{}", step.partition_id, step.to[0]);
                    prop_assert!(topic.unwrap().follower.split(',').any(|item| item == pair));
                    prop_assert!(state.brokers.iter().any(|broker| broker.id == step.to[0]));
                }
                if moving.pop().is_none() {
                    break;
                }
            }
            prop_assert_eq!(state, users);
        }
    }
}
