//! After a restart, a member serves the state it knew to be committed, or nothing at all.

use std::path::Path;

use dmq_log::sim::Survivors;
use dmq_raft::Role;
use dmq_replica::Ack;

use crate::runtime::{self, Runtime};

const HINT: &str = "/node/committed";
/// Longer than any node waits for a leader.
const LONG: usize = 1_000;

/// Registers brokers 1 and 2, then kills all three nodes.
fn killed() -> Runtime {
    let mut runtime = Runtime::initialized(3, |_| ());
    runtime.write(0, 1, Ack::Applied);
    runtime.write(0, 2, Ack::Applied);
    let last = runtime.status(0).applied;
    runtime.until("all nodes apply the writes", |runtime| {
        (0..3).all(|node| runtime.status(node).applied == last && runtime.status(node).readable)
    });
    (0..3).for_each(|node| runtime.kill(node));
    runtime
}

fn ticks(runtime: &mut Runtime, count: usize) {
    (0..count).for_each(|_| runtime.tick());
}

/// Returns the brokers that a client would see on this node, or `None` if it does not serve reads
/// yet.
fn visible_brokers(runtime: &Runtime, node: usize) -> Option<Vec<u32>> {
    let image = &runtime.nodes[node].member.as_ref().unwrap().view.image;
    let brokers = image.brokers().map(|broker| broker.id.0).collect();
    runtime.status(node).readable.then_some(brokers)
}

#[test]
fn node_restarted_alone_serves_its_committed_state() {
    for node in 0..3 {
        let mut runtime = killed();
        runtime.start(node);
        assert_eq!(
            visible_brokers(&runtime, node),
            Some(vec![1, 2]),
            "node {node}"
        );
        ticks(&mut runtime, LONG);
        assert_eq!(
            visible_brokers(&runtime, node),
            Some(vec![1, 2]),
            "node {node}"
        );
        assert!(!runtime.status(node).ready, "there is no leader");
    }
}

#[test]
fn node_without_a_valid_saved_commit_index_waits_for_a_leader() {
    type Damage = fn(&runtime::Node);
    let cases: [(&str, Damage); 4] = [
        ("a directory from an earlier version", |node| {
            assert!(node.disk.lose_file(Path::new(HINT)));
        }),
        ("a torn hint", |node| {
            node.disk
                .damage(Path::new(HINT), |bytes| bytes.truncate(30));
        }),
        ("an empty hint", |node| {
            node.disk.damage(Path::new(HINT), Vec::clear);
        }),
        ("a hint lost in a power failure", |node| {
            node.disk.crash(Survivors::None);
        }),
    ];
    for (what, damage) in cases {
        let mut runtime = killed();
        damage(&runtime.nodes[1]);
        runtime.start(1);
        ticks(&mut runtime, LONG);
        assert_eq!(visible_brokers(&runtime, 1), None, "{what}");
        runtime.start(2);
        runtime.until("reads resume", |runtime| {
            visible_brokers(runtime, 1).is_some()
        });
        assert_eq!(visible_brokers(&runtime, 1), Some(vec![1, 2]), "{what}");
    }
}

#[test]
fn commit_index_saved_by_another_data_directory_is_ignored() {
    let mut runtime = killed();
    let foreign = runtime.nodes[0].disk.contents(Path::new(HINT)).unwrap();
    let own = &runtime.nodes[1].disk;
    own.damage(Path::new(HINT), |bytes| bytes.clone_from(&foreign));
    runtime.start(1);
    ticks(&mut runtime, LONG);
    assert_eq!(visible_brokers(&runtime, 1), None);
}

#[test]
fn uncommitted_command_delays_reads_and_is_never_served() {
    let mut runtime = Runtime::initialized(3, |_| ());
    runtime.write(0, 1, Ack::Applied);
    runtime.isolate(0);
    runtime.write(0, 2, Ack::Applied);
    (0..3).for_each(|node| runtime.kill(node));
    runtime.start(0);
    ticks(&mut runtime, 1);
    assert_eq!(
        visible_brokers(&runtime, 0),
        None,
        "broker 2 may have been acknowledged"
    );
    ticks(&mut runtime, LONG);
    assert_eq!(
        visible_brokers(&runtime, 0),
        Some(vec![1]),
        "the node serves committed state, as if partitioned"
    );
}

#[test]
fn empty_node_serves_no_reads_until_it_has_caught_up() {
    let mut runtime = Runtime::new(3, |_| ());
    ticks(&mut runtime, LONG);
    assert!((0..3).all(|node| visible_brokers(&runtime, node).is_none()));

    let mut runtime = Runtime::initialized(1, |_| ());
    runtime.write(0, 1, Ack::Applied);
    runtime.until("the sole voter serves reads", |runtime| {
        visible_brokers(runtime, 0).is_some()
    });
    let empty = runtime.add();
    ticks(&mut runtime, LONG);
    assert_eq!(visible_brokers(&runtime, empty), None);
    let (observer, expected) = (
        runtime.member(empty),
        runtime.status(0).committed_membership_index,
    );
    runtime.change(
        0,
        dmq_raft::MembershipChange::AddLearner(observer),
        expected,
    );
    runtime.until("the observer catches up", |runtime| {
        let seen = visible_brokers(runtime, empty);
        assert!(seen.is_none() || seen == Some(vec![1]), "{seen:?}");
        seen.is_some()
    });
}

#[test]
fn restarted_leader_serves_the_writes_it_acknowledged() {
    let mut runtime = killed();
    runtime.start(0);
    runtime.start(1);
    runtime.until("a leader", |runtime| runtime.leader().is_some());
    let leader = runtime.leader().unwrap();
    runtime.write(leader, 3, Ack::Applied);
    runtime.until("both are ready", |runtime| {
        (0..2).all(|node| runtime.status(node).ready)
    });
    assert_eq!(runtime.status(leader).role, Role::Leader);
    assert_eq!(visible_brokers(&runtime, leader), Some(vec![1, 2, 3]));
    runtime.kill(leader);
    runtime.start(leader);
    assert_eq!(
        visible_brokers(&runtime, leader),
        Some(vec![1, 2, 3]),
        "acknowledged writes are visible"
    );
}

/// An older release may have left such a hint in the data directory.
#[test]
fn restart_replays_the_log_up_to_the_saved_commit_index() {
    let mut runtime = Runtime::initialized(3, |_| ());
    runtime.write(0, 1, Ack::Applied);
    runtime.nodes[0].applier_held = true;
    runtime.write(0, 2, Ack::Applied);
    let last = runtime.status(0).last;
    assert_eq!(runtime.status(0).commit, last.index);
    runtime.nodes[0]
        .member
        .as_ref()
        .unwrap()
        .commit_hint
        .write(last);
    (0..3).for_each(|node| runtime.kill(node));
    runtime.nodes[0].applier_held = false;
    runtime.start(0);
    assert_eq!(visible_brokers(&runtime, 0), Some(vec![1, 2]));
}
