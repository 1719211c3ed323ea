//! Bootstrap, shutdown, snapshots, restarts and divergence.

use dmq_metadata::{
    BrokerId, Command, CreateTopic, FeatureLevel, StateHash, TopicConfigs, TopicId, TopicLayout,
    TopicName,
};
use dmq_raft::{LogIndex, NodeId, Role};
use dmq_replica::{
    Ack, AlarmKind, DriverInput, ExitReason, FeedInput, MemberReport, ReportRow, RequestError,
    StateHashAt, TransferRequest,
};

use crate::runtime::{Runtime, heartbeat};

#[test]
fn initialize_is_idempotent_and_rejects_a_different_voter_set() {
    let mut runtime = Runtime::initialized(3, |_| ());
    let request = runtime.initialize_request();
    let again = runtime.initialize(0, request.clone());
    assert!(again.is_done());
    let mut other = request;
    other.voters.pop_last();
    other.voters.pop_last();
    let other = runtime.initialize(0, other);
    assert!(matches!(other.error(), RequestError::Conflict(_)));
}

#[test]
fn idle_member_publishes_its_status_every_ten_ticks() {
    let mut runtime = Runtime::initialized(3, |_| ());
    (0..100).for_each(|_| runtime.tick());
    for node in &mut runtime.nodes {
        node.statuses_published = 0;
    }
    (0..100).for_each(|_| runtime.tick());
    for node in &runtime.nodes {
        assert_eq!(node.statuses_published, 10);
    }
}

#[test]
fn invalid_initialize_request_changes_nothing() {
    let mut runtime = Runtime::new(3, |_| ());
    let request = runtime.initialize_request();
    let mut cases = Vec::new();
    cases.push(runtime.initialize(1, request.clone()));
    let mut wrong = request.clone();
    wrong.cluster_id = "other".into();
    cases.push(runtime.initialize(0, wrong));
    let mut wrong = request.clone();
    wrong.incarnation.number = 2;
    cases.push(runtime.initialize(0, wrong));
    let mut wrong = request.clone();
    wrong.voters.pop_last();
    cases.push(runtime.initialize(0, wrong));
    for pending in cases {
        let error = pending.error();
        assert!(
            matches!(error, RequestError::Conflict(_) | RequestError::Invalid(_)),
            "{error}"
        );
    }
    assert!((0..3).all(|node| runtime.status(node).role == Role::Uninitialized));
    let good = runtime.initialize(0, request);
    assert!(good.is_done());
}

#[test]
fn accepted_initialize_request_blocks_a_different_one_across_restarts() {
    let mut runtime = Runtime::new(3, |_| ());
    runtime.submit(2, |reply| DriverInput::PinRequest([9; 32], reply));
    let request = runtime.initialize_request();
    let pending = runtime.initialize(0, request.clone());
    let text = pending.error().to_string();
    assert!(text.contains("node 3"), "{text}");
    runtime.kill(2);
    runtime.start(2);
    let pending = runtime.initialize(0, request);
    assert!(
        matches!(pending.error(), RequestError::Conflict(_)),
        "the pin is durable"
    );
    assert_eq!(runtime.status(0).role, Role::Uninitialized);
}

#[test]
fn initialize_timeout_names_the_unreachable_voter() {
    let mut runtime = Runtime::new(3, |_| ());
    runtime.isolate(1);
    let request = runtime.initialize_request();
    let pending = runtime.initialize(0, request.clone());
    runtime.wait_for_response(&pending);
    let text = pending.error().to_string();
    assert!(
        text.contains("node 2") && pending.error().retriable(),
        "{text}"
    );
    runtime.cut.clear();
    let pending = runtime.initialize(0, request);
    runtime.wait_for_response(&pending);
    assert!(pending.is_done());
}

#[test]
fn controller_transfers_leadership_on_shutdown() {
    let mut runtime = Runtime::initialized(3, |_| ());
    runtime.write(0, 7, Ack::Applied);
    runtime.send_input(0, DriverInput::Stop);
    let during = runtime.write(0, 8, Ack::Applied);
    runtime.until("a new controller", |runtime| {
        runtime.leader().is_some_and(|leader| leader != 0)
    });
    runtime.wait_for_response(&during);
    let new = runtime.leader().unwrap();
    let leader = Some(NodeId(u32::try_from(new).unwrap() + 1));
    assert_eq!(*during.error(), RequestError::NotController { leader });
    assert!(
        runtime.nodes[0].exit.is_none(),
        "the node waits for its clients to drain"
    );
    runtime.send_input(0, DriverInput::Drained);
    assert_eq!(runtime.nodes[0].exit, Some(ExitReason::Stopped));
}

#[test]
fn controller_shuts_down_without_a_successor() {
    let mut runtime = Runtime::initialized(3, |_| ());
    runtime.isolate(0);
    runtime.send_input(0, DriverInput::Stop);
    let held = runtime.write(0, 8, Ack::Applied);
    let mut ticks = 0;
    while runtime.nodes[0].exit.is_none() {
        runtime.tick();
        ticks += 1;
        assert!(
            ticks < 300 + 300 + 500 + 10,
            "shutdown exceeded the sum of its timeouts"
        );
    }
    assert!(held.error().retriable());
}

#[test]
fn simultaneous_shutdown_does_not_wait_for_other_members() {
    let mut runtime = Runtime::initialized(3, |_| ());
    for node in [1, 2, 0] {
        runtime.send_input(node, DriverInput::Drained);
        runtime.send_input(node, DriverInput::Stop);
    }
    runtime.tick();
    assert!(
        runtime
            .nodes
            .iter()
            .all(|node| node.exit == Some(ExitReason::Stopped))
    );
}

#[test]
fn sole_voter_leads_immediately_after_a_restart() {
    let mut runtime = Runtime::initialized(1, |_| ());
    runtime.write(0, 9, Ack::Applied);
    runtime.kill(0);
    runtime.start(0);
    assert_eq!(runtime.leader(), None);
    runtime.tick();
    assert_eq!(runtime.leader(), Some(0), "no election timeout is needed");
    let write = runtime.write(0, 10, Ack::Applied);
    assert!(write.is_done());
}

#[test]
fn transfer_to_a_non_member_lists_the_voters() {
    let mut runtime = Runtime::initialized(3, |_| ());
    let non_member = TransferRequest {
        to: Some(NodeId(9)),
        ..TransferRequest::default()
    };
    let pending = runtime.transfer(0, non_member);
    let text = pending.error().to_string();
    assert_eq!(text, "target is '9': must be one of the voters 1, 2, 3");
}

#[test]
fn transfer_returns_the_new_controller() {
    let mut runtime = Runtime::initialized(3, |_| ());
    let third = TransferRequest {
        to: Some(NodeId(3)),
        ..TransferRequest::default()
    };
    let pending = runtime.transfer(0, third);
    runtime.wait_for_response(&pending);
    assert_eq!(pending.done().to, NodeId(3));
    assert_eq!(runtime.leader(), Some(2));
}

#[test]
fn lagging_member_installs_a_snapshot_and_restarts_from_it() {
    let mut runtime = Runtime::initialized(3, |settings| {
        settings.snapshot_bytes_min = 4 << 10;
        settings.kept_entries = 10;
    });
    runtime.kill(2);
    for broker in 0..3_000 {
        runtime.write(0, broker % 50, Ack::Applied);
    }
    runtime.until("the log is purged", |runtime| {
        runtime.status(0).start.index.0 > 100
    });
    runtime.start(2);
    let last = runtime.status(0).last.index;
    runtime.until("node 2 catches up", |runtime| {
        runtime.status(2).applied.index >= last
    });
    assert_eq!(runtime.status(2).counters.snapshots_installed, 1);
    runtime.kill(2);
    runtime.start(2);
    let member = runtime.nodes[2].member.as_ref().unwrap();
    assert!(
        member.image_from > LogIndex(100),
        "the image is loaded from the snapshot"
    );
    runtime.until("the log is replayed", |runtime| {
        runtime.status(2).applied.index >= last
    });
    let hash = |node: usize| {
        runtime.nodes[node]
            .member
            .as_ref()
            .unwrap()
            .view
            .image
            .state_hash()
    };
    assert_eq!(hash(2), hash(0));
}

#[test]
fn graceful_shutdown_takes_a_snapshot() {
    let mut runtime = Runtime::initialized(1, |settings| settings.snapshot_entries_min = 1_000);
    for broker in 0..200 {
        runtime.write(0, broker, Ack::Applied);
    }
    let applied = runtime.status(0).applied.index;
    runtime.send_input(0, DriverInput::Stop);
    runtime.send_input(0, DriverInput::Drained);
    runtime.until("the node exits", |runtime| runtime.nodes[0].exit.is_some());
    runtime.start(0);
    let member = runtime.nodes[0].member.as_ref().unwrap();
    assert!(member.image_from >= applied, "{}", member.image_from);
}

#[test]
fn changed_rows_count_towards_the_snapshot_threshold() {
    let mut runtime = Runtime::initialized(1, |settings| settings.snapshot_entries_min = 500);
    runtime.write(0, 1, Ack::Applied);
    runtime.submit(0, |reply| DriverInput::Heartbeat(heartbeat(1), reply));
    let create = |partitions| {
        Command::CreateTopic(CreateTopic {
            topic_id: TopicId(format!("{partitions:032x}").parse().unwrap()),
            name: TopicName::parse(&format!("topic-{partitions}")).unwrap(),
            layout: TopicLayout::Assigned(vec![vec![BrokerId(1)]; partitions]),
            configs: TopicConfigs::default(),
        })
    };
    runtime.propose(0, create(1_000), Ack::Applied).done();
    assert_eq!(runtime.status(0).snapshot, None);
    runtime.propose(0, create(10_000), Ack::Applied).done();
    runtime.until("a snapshot", |runtime| runtime.status(0).snapshot.is_some());
}

#[test]
fn members_killed_together_recover_the_same_state() {
    let mut runtime = Runtime::initialized(3, |_| ());
    let pending = runtime.write(0, 7, Ack::Applied);
    let write = pending.done();
    (0..3).for_each(|node| runtime.kill(node));
    (0..3).for_each(|node| runtime.start(node));
    runtime.until("all nodes apply the write", |runtime| {
        (0..3).all(|node| runtime.status(node).applied.index > write.id.index)
    });
    let hash = |node: usize| {
        runtime.nodes[node]
            .member
            .as_ref()
            .unwrap()
            .view
            .image
            .state_hash()
    };
    assert!(hash(0) == hash(1) && hash(1) == hash(2));
    assert!((0..3).all(|node| runtime.status(node).ready));
}

/// Builds a report of this member's state hash at index 1,024.
fn report(runtime: &Runtime, node: usize, hash: u128) -> DriverInput {
    let member = runtime.nodes[node].identity.member();
    let sample = StateHashAt {
        index: LogIndex(1024),
        hash: StateHash(hash),
        level: runtime.status(node).feature_level,
    };
    DriverInput::PeerReport(MemberReport {
        from: member,
        rows: vec![ReportRow {
            member,
            hashes: vec![sample],
            features: (FeatureLevel(0), FeatureLevel(1)),
            projection_healthy: true,
            log_blocked: false,
            holds_back: false,
            alarms: Vec::new(),
            budgets: Vec::new(),
        }],
    })
}

#[test]
fn members_compare_a_hash_that_covers_kafkas_end_offset() {
    let mut runtime = Runtime::initialized(3, |_| ());
    runtime.until("the feature level is raised", |it| {
        it.status(0).feature_level == FeatureLevel::MAX
    });
    crate::hold::enable_kafka(&mut runtime);
    while runtime.status(0).applied.index.0 < 1_024 {
        runtime.write(0, 7, Ack::Applied);
    }
    let member = runtime.nodes[0].member.as_ref().unwrap();
    let image = member.applier.view().image.clone();
    for (hash, differs) in [(image.divergence_hash(), false), (image.state_hash(), true)] {
        let input = report(&runtime, 1, hash.0);
        runtime.send_input(0, input);
        assert_eq!(runtime.nodes[0].has_alarm(AlarmKind::Diverged), differs);
    }
}

#[test]
fn controller_diverging_from_a_majority_steps_down_and_exits() {
    let mut runtime = Runtime::initialized(3, |_| ());
    while runtime.status(0).applied.index.0 < 1_024 {
        runtime.write(0, 7, Ack::Applied);
    }
    let one = report(&runtime, 1, 1);
    runtime.send_input(0, one);
    let raised = |runtime: &Runtime, kind| {
        runtime.nodes[0]
            .alarms
            .iter()
            .any(|alarm| alarm.kind == kind && alarm.raised)
    };
    assert!(raised(&runtime, AlarmKind::Diverged) && runtime.nodes[0].exit.is_none());
    let two = report(&runtime, 2, 1);
    runtime.send_input(0, two);
    assert!(raised(&runtime, AlarmKind::Corrupt));
    runtime.until("the node exits", |runtime| runtime.nodes[0].exit.is_some());
    assert!(matches!(
        runtime.nodes[0].exit,
        Some(ExitReason::Corrupt(_))
    ));
    assert!(
        runtime.leader().is_some_and(|leader| leader != 0),
        "leadership was transferred first"
    );
}

/// Regression test for simulator seed 1145. The projector wrote an entry that was committed but not
/// locally durable, because a since-truncated entry had been durable at the same index.
#[test]
fn truncation_lowers_the_durable_index_before_new_entries_apply() {
    let mut runtime = Runtime::initialized(3, |_| ());
    let common = runtime.status(0).last.index;
    runtime.isolate(0);
    for broker in 1..=3 {
        runtime.write(0, broker, Ack::Applied);
    }
    assert_eq!(runtime.status(0).durable.0, common.0 + 3);
    runtime.until("a new controller", |runtime| {
        (1..3).any(|node| runtime.status(node).role == Role::Leader)
    });
    let leader = (1..3)
        .find(|node| runtime.status(*node).role == Role::Leader)
        .unwrap();
    runtime.write(leader, 7, Ack::Applied);
    runtime.nodes[0].log_held = true;
    runtime.nodes[0].feed.clear();
    runtime.cut.clear();
    runtime.until("the new entries are applied", |runtime| {
        runtime.status(0).applied.index > common
    });
    let mut durable = None;
    for input in &runtime.nodes[0].feed {
        match input {
            FeedInput::Durable(index) => durable = Some(*index),
            FeedInput::Changes { .. } => assert_eq!(durable, Some(common)),
            other => panic!("{other:?}"),
        }
    }
}
