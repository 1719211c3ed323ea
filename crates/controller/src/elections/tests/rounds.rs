//! When a node elects, and what it keeps from one round and term to the next.

use std::time::Duration;

use dmq_metadata::BrokerId;
use dmq_metadata::fixtures::set;
use dmq_raft::Role;

use super::{CONNECTION, Scene, TIMEOUT, UNCLEAN, compare, end};
use crate::elections::{Elections, Found, LogEnds, RoundPlan};
use crate::fixtures::Node;
use crate::heartbeats::Heartbeats;

/// Returns a controller after a power cut, from which only the given brokers have returned.
fn after_outage(recovered: &[u32]) -> Node {
    let mut scene = Scene::new();
    scene.crash(recovered);
    Node::controller(scene.cluster)
}

/// Runs a round in which each log ends at its broker's ID, and returns the leader.
fn round(elections: &mut Elections, node: &mut Node, second: u64) -> Option<u32> {
    node.now = Duration::from_secs(second);
    let commands = match elections.start_round(node.local(), Some(CONNECTION), &Heartbeats::new()) {
        RoundPlan::Configure(command) => vec![command],
        RoundPlan::StandBy => Vec::new(),
        RoundPlan::Ask(questions) => {
            let mut found = Found::default();
            for (broker, keys) in questions {
                found.ends.push((broker, keys[0], end(0, broker.0.into())));
            }
            elections.finish_round(node.local(), found, node.local())
        }
    };
    node.commit_all(commands);
    node.cluster.partition("t", 0).leader.map(|id| id.0)
}

#[test]
fn only_the_active_controller_elects_and_not_during_a_hold() {
    let obstacles: [fn(&mut Node); 4] = [
        |node| node.status.role = Role::Follower,
        |node| node.status.term.0 += 1,
        |node| node.status.stopping = true,
        |node| node.status.is_leadership_frozen = true,
    ];
    for obstacle in obstacles {
        let mut node = after_outage(&[1, 2, 3]);
        let mut elections = Elections::default();
        let status = node.status.clone();
        obstacle(&mut node);
        assert_eq!(round(&mut elections, &mut node, 0), None);
        node.status = status;
        assert_eq!(round(&mut elections, &mut node, 1), Some(3));
    }
}

#[test]
fn wait_starts_over_in_a_new_term() {
    let mut node = after_outage(&[1, 2]);
    node.cluster.expect(set("t", UNCLEAN, "true"));
    let mut elections = Elections::default();
    assert_eq!(round(&mut elections, &mut node, 0), None);
    node.win_election();
    assert_eq!(round(&mut elections, &mut node, TIMEOUT), None);
    assert_eq!(round(&mut elections, &mut node, 2 * TIMEOUT), Some(2));
}

#[test]
fn wait_does_not_run_out_while_a_broker_keeps_responding() {
    let mut node = after_outage(&[1, 2, 3]);
    node.cluster.expect(set("t", UNCLEAN, "true"));
    let mut elections = Elections::default();
    for (second, is_busy) in [(0, true), (2 * TIMEOUT, true), (2 * TIMEOUT + 1, false)] {
        node.now = Duration::from_secs(second);
        elections.start_round(node.local(), Some(CONNECTION), &Heartbeats::new());
        let found = Found {
            busy: is_busy.then_some(BrokerId(3)).into_iter().collect(),
            ..Found::default()
        };
        let commands = elections.finish_round(node.local(), found, node.local());
        assert_eq!(commands.is_empty(), is_busy, "in second {second}");
    }
}

#[test]
fn comparison_is_enabled_during_a_hold_but_not_disabled() {
    let mut node = after_outage(&[]);
    node.status.is_leadership_frozen = true;
    let plan = Elections::default().start_round(node.local(), None, &Heartbeats::new());
    assert!(matches!(plan, RoundPlan::StandBy), "{plan:?}");
    node.cluster.expect(compare(false));
    round(&mut Elections::default(), &mut node, 0);
    assert!(node.cluster.image.compares_logs());
}

#[test]
fn merge_keeps_the_responses_of_both_requests_while_they_hold() {
    let mut scene = Scene::new();
    scene.crash(&[1, 2, 3]);
    let before = scene.cluster.image.clone();
    let key = scene.cluster.partition("t", 0).key();
    let request = |ids: &[u32]| {
        let mut ends = LogEnds::default();
        for &id in ids {
            ends.record(&before, BrokerId(id), key.into(), end(0, 5));
        }
        ends
    };
    scene.cluster.fence(3);
    let mut ends = request(&[1, 3]);
    ends.merge(&scene.cluster.image, request(&[2]));
    assert!(ends.missing(&before, &[key]).keys().eq([&BrokerId(3)]));
}
