//! Membership changes: adding, replacing and removing members, and every reason for rejection.

use std::collections::BTreeSet;

use dmq_metadata::FeatureLevel;
use dmq_raft::{Configuration, LogIndex, MemberId, MembershipChange, NodeId, Role};
use dmq_replica::{Ack, DriverInput, Membership, RequestError, Settings};

use crate::runtime::{PendingResponse, Runtime};

/// Waits for the change to complete and returns the resulting configuration.
pub(crate) fn changed(
    runtime: &mut Runtime,
    pending: &PendingResponse<Membership>,
) -> (LogIndex, Configuration) {
    runtime.wait_for_response(pending);
    let Membership {
        index,
        configuration,
    } = pending.done();
    (*index, Configuration::clone(configuration))
}

pub(crate) fn index(runtime: &Runtime, node: usize) -> LogIndex {
    runtime.status(node).committed_membership_index
}

fn members(runtime: &Runtime, nodes: &[usize]) -> BTreeSet<MemberId> {
    nodes.iter().map(|node| runtime.member(*node)).collect()
}

/// Adds a node as an observer and waits for it to catch up.
pub(crate) fn observe(runtime: &mut Runtime, leader: usize, node: usize) {
    let (member, expected) = (runtime.member(node), index(runtime, leader));
    let pending = runtime.change(leader, MembershipChange::AddLearner(member), expected);
    changed(runtime, &pending);
    runtime.until("the observer catches up", |runtime| {
        let peers = runtime.status(leader).peers;
        peers
            .iter()
            .any(|peer| peer.member == member && peer.caught_up)
    });
}

pub(crate) fn vote(
    runtime: &mut Runtime,
    leader: usize,
    nodes: &[usize],
) -> PendingResponse<Membership> {
    let (voters, expected) = (members(runtime, nodes), index(runtime, leader));
    runtime.change(leader, MembershipChange::Voters(voters), expected)
}

pub(crate) fn is_written(runtime: &mut Runtime, node: usize, broker: u32) -> bool {
    let pending = runtime.write(node, broker, Ack::Applied);
    runtime.wait_for_response(&pending);
    pending.is_done()
}

fn leader(runtime: &mut Runtime) -> usize {
    runtime.until("a controller", |runtime| runtime.leader().is_some());
    runtime.leader().unwrap()
}

/// Pauses or resumes the log writers of these nodes.
fn hold_logs(runtime: &mut Runtime, nodes: &[usize], held: bool) {
    for node in nodes {
        runtime.nodes[*node].log_held = held;
    }
}

/// Grows a quorum from one node to three.
fn grown() -> Runtime {
    grown_with(|_| ())
}

fn grown_with(settings: fn(&mut Settings)) -> Runtime {
    let mut runtime = Runtime::initialized(1, settings);
    for _ in 0..2 {
        let node = runtime.add();
        observe(&mut runtime, 0, node);
    }
    let pending = vote(&mut runtime, 0, &[0, 1, 2]);
    changed(&mut runtime, &pending);
    runtime
}

#[test]
fn quorum_grows_to_three_and_survives_losing_the_first_node() {
    let mut runtime = Runtime::initialized(1, |_| ());
    assert!(is_written(&mut runtime, 0, 1));
    for node in 1..3 {
        assert_eq!(runtime.add(), node);
        assert_eq!(runtime.status(node).role, Role::Uninitialized);
        observe(&mut runtime, 0, node);
        assert_eq!(runtime.status(node).role, Role::Learner);
        assert_eq!(
            runtime.status(node).applied.index,
            runtime.status(0).applied.index
        );
    }
    let pending = vote(&mut runtime, 0, &[0, 1, 2]);
    let (at, configuration) = changed(&mut runtime, &pending);
    let voters = Configuration::of_voters(members(&runtime, &[0, 1, 2]));
    assert_eq!(configuration, voters);
    assert_eq!(index(&runtime, 0), at);
    assert!(is_written(&mut runtime, 0, 2));
    for node in 0..3 {
        assert_eq!(*runtime.status(node).configuration.1, voters);
    }
    runtime.kill(0);
    let next = leader(&mut runtime);
    assert!(is_written(&mut runtime, next, 3));
}

#[test]
fn rejections_follow_the_documented_precedence() {
    let mut runtime = grown();
    let (now, all) = (index(&runtime, 0), members(&runtime, &[0, 1, 2]));
    let stale = LogIndex(now.0 - 1);
    let two = members(&runtime, &[0, 1]);

    let elsewhere = runtime.change(1, MembershipChange::Voters(all.clone()), stale);
    let error = elsewhere.error();
    assert!(
        matches!(error, RequestError::NotController { .. }),
        "{error:?}"
    );

    let equal = runtime.change(0, MembershipChange::Voters(all.clone()), stale);
    assert_eq!(
        changed(&mut runtime, &equal).0,
        now,
        "the change is a no-op"
    );
    assert_eq!(index(&runtime, 0), now);

    let wrong = runtime.change(0, MembershipChange::Voters(two), stale);
    assert_eq!(
        *wrong.error(),
        RequestError::StaleMembership { actual: now }
    );

    let non_member = runtime.add();
    let with_non_member = members(&runtime, &[0, 1, 2, non_member]);
    let early = runtime.change(0, MembershipChange::Voters(with_non_member), now);
    let error = early.error();
    assert!(matches!(error, RequestError::NotCaughtUp(_)), "{error:?}");

    let none = runtime.change(0, MembershipChange::RemoveLearner(NodeId(4)), now);
    let error = none.error();
    assert!(matches!(error, RequestError::UnknownMember(_)), "{error:?}");
    let voter = MembershipChange::AddLearner(runtime.member(1));
    let voter = runtime.change(0, voter, now);
    let error = voter.error();
    assert!(matches!(error, RequestError::Conflict(_)), "{error:?}");
    assert_eq!(index(&runtime, 0), now, "the membership is unchanged");
}

#[test]
fn unresponsive_observer_is_distinguished_from_a_non_member() {
    let mut runtime = grown();
    let (observer, non_member) = (runtime.add(), runtime.add());
    observe(&mut runtime, 0, observer);
    runtime.isolate(observer);
    let caught_up = |runtime: &Runtime| runtime.status(0).peers.iter().any(|peer| peer.caught_up);
    runtime.until("the observer is seen as down", |runtime| {
        !caught_up(runtime)
    });
    for (node, why) in [
        (observer, "not responding"),
        (non_member, "not an observer"),
    ] {
        let rejected = vote(&mut runtime, 0, &[0, 1, 2, node]);
        runtime.wait_for_response(&rejected);
        let error = rejected.error();
        let fits = |text: &str| text.contains(why);
        assert!(
            matches!(error, RequestError::NotCaughtUp(text) if fits(text)),
            "{error:?}"
        );
    }
}

/// The log may contain entries that the observer's version does not support.
#[test]
fn observer_on_an_older_version_cannot_become_a_voter() {
    let mut runtime = grown();
    let observer = runtime.add();
    observe(&mut runtime, 0, observer);
    let level = runtime.status(0).feature_level;
    assert!(level > FeatureLevel::ZERO);
    let older = FeatureLevel(level.0 - 1);
    runtime.handshake_at_level(0, observer, older);
    let voters = MembershipChange::Voters(members(&runtime, &[0, 1, 2, observer]));
    let stale = runtime.change(0, voters, LogIndex(1));
    runtime.wait_for_response(&stale);
    let error = stale.error();
    assert!(
        matches!(error, RequestError::StaleMembership { .. }),
        "{error:?}"
    );
    runtime.handshake_at_level(0, observer, older);
    let rejected = vote(&mut runtime, 0, &[0, 1, 2, observer]);
    runtime.wait_for_response(&rejected);
    let error = rejected.error();
    assert!(
        matches!(error, RequestError::NotCaughtUp(text) if text.contains("upgrade its node")),
        "{error:?}"
    );
    runtime.handshake(0, observer);
    let pending = vote(&mut runtime, 0, &[0, 1, 2, observer]);
    changed(&mut runtime, &pending);
}

#[test]
fn observer_of_unknown_version_is_reported_as_unresponsive() {
    let mut runtime = Runtime::initialized(1, |_| ());
    let observer = runtime.add();
    observe(&mut runtime, 0, observer);
    runtime.kill(observer);
    runtime.kill(0);
    runtime.start(0);
    runtime.until("a controller", |runtime| runtime.leader() == Some(0));
    let rejected = vote(&mut runtime, 0, &[0, observer]);
    runtime.wait_for_response(&rejected);
    let error = rejected.error();
    assert!(
        matches!(error, RequestError::NotCaughtUp(text) if text.contains("not responding")),
        "{error:?}"
    );
}

#[test]
fn concurrent_change_is_rejected_and_the_error_names_the_pending_voters() {
    let mut runtime = grown();
    let node = runtime.add();
    observe(&mut runtime, 0, node);
    // Only a majority of the old voters can write, so the configuration stays joint.
    hold_logs(&mut runtime, &[2, 3], true);
    let running = vote(&mut runtime, 0, &[0, 2, 3]);
    runtime.tick();
    assert!(!running.has_response());
    assert!(runtime.status(0).configuration.1.is_joint());
    let expected = index(&runtime, 0);
    let second = runtime.change(
        0,
        MembershipChange::Voters(members(&runtime, &[0, 1, 2])),
        expected,
    );
    runtime.wait_for_response(&second);
    let RequestError::MembershipChanging(target) = second.error() else {
        panic!("{:?}", second.error());
    };
    assert_eq!(target.configuration.voters, members(&runtime, &[0, 2, 3]));
    assert!(!target.configuration.is_joint());
    hold_logs(&mut runtime, &[2, 3], false);
    assert_eq!(
        changed(&mut runtime, &running).1.voters,
        members(&runtime, &[0, 2, 3])
    );
}

#[test]
fn controller_removes_itself_without_disrupting_the_quorum() {
    let mut runtime = grown();
    let pending = vote(&mut runtime, 0, &[1, 2]);
    let (_, configuration) = changed(&mut runtime, &pending);
    assert_eq!(configuration.voters, members(&runtime, &[1, 2]));
    runtime.until("a remaining voter leads", |runtime| {
        runtime.leader().is_some_and(|leader| leader != 0)
    });
    let next = leader(&mut runtime);
    let term = runtime.status(next).term;
    for _ in 0..500 {
        runtime.tick();
    }
    assert_eq!(runtime.status(0).role, Role::Learner);
    assert_eq!(
        runtime.status(next).term,
        term,
        "no further election took place"
    );
    assert!(is_written(&mut runtime, next, 4));
}

#[test]
fn stale_controller_cannot_change_membership() {
    let mut runtime = Runtime::initialized(3, |_| ());
    runtime.isolate(0);
    let pending = vote(&mut runtime, 0, &[0, 1]);
    assert!(!pending.has_response());
    let last = runtime.status(0).last;
    runtime.wait_for_response(&pending);
    let error = pending.error();
    assert!(error.retriable(), "{error:?}");
    assert_eq!(runtime.status(0).last, last);
}

#[test]
fn next_controller_completes_a_joint_configuration() {
    let mut runtime = grown_with(|settings| {
        settings.membership_ticks = 100_000;
        settings.undecided_ticks = 100_000;
    });
    let node = runtime.add();
    observe(&mut runtime, 0, node);
    let before = runtime.status(0).last.index;
    // The other members receive the joint configuration, but the controller is partitioned before
    // it learns of the commit.
    hold_logs(&mut runtime, &[1, 2, 3], true);
    let pending = vote(&mut runtime, 0, &[0, 2, 3]);
    runtime.cut.extend([(1, 0), (2, 0), (3, 0)]);
    hold_logs(&mut runtime, &[1, 2, 3], false);
    runtime.until("the peers store the joint configuration", |runtime| {
        (1..4).all(|node| runtime.status(node).durable > before)
    });
    runtime.isolate(0);
    runtime.until("another controller", |runtime| {
        (1..4).any(|node| runtime.status(node).role == Role::Leader)
    });
    runtime.until("the change completes", |runtime| {
        let configuration = &runtime.status(1).configuration.1;
        !configuration.is_joint() && configuration.voters == members(runtime, &[0, 2, 3])
    });
    assert!(!pending.has_response());
    runtime.cut.clear();
    let (_, configuration) = changed(&mut runtime, &pending);
    assert_eq!(configuration.voters, members(&runtime, &[0, 2, 3]));
    assert_ne!(runtime.status(0).role, Role::Leader);
}

#[test]
fn unreplicated_change_is_reverted_and_fails_with_leader_changed() {
    let mut runtime = Runtime::initialized(3, |_| ());
    let pending = runtime.change(0, MembershipChange::RemoveLearner(NodeId(9)), LogIndex(1));
    let error = pending.error();
    assert!(matches!(error, RequestError::UnknownMember(_)), "{error:?}");

    // Heartbeats get through, so leadership is confirmed, but no entry reaches a disk.
    hold_logs(&mut runtime, &[0, 1, 2], true);
    let pending = vote(&mut runtime, 0, &[0, 1]);
    runtime.tick();
    assert!(runtime.status(0).configuration.1.is_joint());
    for node in 1..3 {
        runtime.kill(node);
        runtime.nodes[node].log_held = false;
        runtime.start(node);
    }
    runtime.isolate(0);
    runtime.until("another controller", |runtime| {
        (1..3).any(|node| runtime.status(node).role == Role::Leader)
    });
    assert!(!pending.has_response());
    runtime.nodes[0].log_held = false;
    runtime.cut.clear();
    runtime.wait_for_response(&pending);
    assert_eq!(*pending.error(), RequestError::LeaderChanged);
    let voters = members(&runtime, &[0, 1, 2]);
    assert_eq!(runtime.status(0).configuration.1.voters, voters);
}

#[test]
fn wiped_member_is_replaced_under_the_same_node_id() {
    let mut runtime = Runtime::initialized(3, |_| ());
    let lost = runtime.member(2);
    runtime.kill(2);
    runtime.wipe(2);
    assert_ne!(runtime.member(2), lost);
    assert_eq!(runtime.status(2).role, Role::Uninitialized);
    observe(&mut runtime, 0, 2);
    let pending = vote(&mut runtime, 0, &[0, 1, 2]);
    let (_, configuration) = changed(&mut runtime, &pending);
    assert!(!configuration.is_voter(&lost));
    runtime.kill(1);
    let next = leader(&mut runtime);
    assert!(
        is_written(&mut runtime, next, 5),
        "two of three voters suffice"
    );
}

/// Snapshots and purges the log after every write.
fn purge_immediately(settings: &mut Settings) {
    settings.snapshot_bytes_min = 1;
    settings.kept_entries = 0;
}

#[test]
fn late_observer_learns_the_membership_from_a_snapshot() {
    let mut runtime = Runtime::initialized(1, purge_immediately);
    let mut broker = 1;
    while runtime.status(0).start.index < LogIndex(20) {
        assert!(is_written(&mut runtime, 0, broker));
        broker += 1;
        runtime.tick();
    }
    let node = runtime.add();
    observe(&mut runtime, 0, node);
    assert!(runtime.status(node).counters.snapshots_installed > 0);
    let status = runtime.status(node);
    assert!(status.configuration.1.is_learner(&runtime.member(node)));
    let pending = vote(&mut runtime, 0, &[0, 1]);
    changed(&mut runtime, &pending);
    let pending = vote(&mut runtime, 0, &[1]);
    changed(&mut runtime, &pending);
    runtime.until("the new node leads alone", |runtime| {
        runtime.status(node).role == Role::Leader
    });
    assert!(is_written(&mut runtime, node, broker));
}

#[test]
fn change_completes_after_all_nodes_crash() {
    let mut runtime = grown();
    let node = runtime.add();
    observe(&mut runtime, 0, node);
    let before = runtime.status(0).last.index;
    hold_logs(&mut runtime, &[3], true);
    let pending = vote(&mut runtime, 0, &[0, 3]);
    runtime.until("the old voters store the joint configuration", |runtime| {
        (0..3).all(|node| runtime.status(node).durable > before)
    });
    assert!(!pending.has_response());
    for node in 0..4 {
        runtime.kill(node);
    }
    hold_logs(&mut runtime, &[3], false);
    for node in 0..4 {
        runtime.start(node);
    }
    runtime.until("the change completes", |runtime| {
        let configuration = &runtime.status(0).configuration.1;
        !configuration.is_joint() && configuration.voters == members(runtime, &[0, 3])
    });
    let next = leader(&mut runtime);
    assert!([0, 3].contains(&next));
    assert!(is_written(&mut runtime, next, 6));
}

#[test]
fn observers_do_not_affect_commits_or_elections() {
    let mut runtime = Runtime::initialized(1, |_| ());
    let node = runtime.add();
    observe(&mut runtime, 0, node);
    runtime.isolate(node);
    assert!(
        is_written(&mut runtime, 0, 7),
        "the voter commits on its own"
    );
    let term = runtime.status(0).term;
    for _ in 0..500 {
        runtime.tick();
    }
    runtime.cut.clear();
    for _ in 0..100 {
        runtime.tick();
    }
    assert_eq!(
        (runtime.status(0).role, runtime.status(0).term),
        (Role::Leader, term)
    );
    let expected = index(&runtime, 0);
    let gone = runtime.change(
        0,
        MembershipChange::RemoveLearner(runtime.member(node).node),
        expected,
    );
    assert!(changed(&mut runtime, &gone).1.learners.is_empty());
}

#[test]
fn shutdown_fails_a_pending_change_with_an_unknown_outcome() {
    let mut runtime = Runtime::initialized(3, |_| ());
    hold_logs(&mut runtime, &[0, 1, 2], true);
    let appended = vote(&mut runtime, 0, &[0, 1]);
    runtime.tick();
    runtime.send_input(0, DriverInput::Stop);
    runtime.until("the node exits", |runtime| runtime.nodes[0].exit.is_some());
    let error = appended.error();
    assert!(error.outcome_unknown(), "{error:?}");
}
