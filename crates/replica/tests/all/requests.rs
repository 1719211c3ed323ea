//! Responses to clients: successes, definite failures, unknown outcomes and timeouts.

use dmq_metadata::BrokerId;
use dmq_raft::{LogIndex, NodeId, Role};
use dmq_replica::{
    Ack, DriverInput, ProjectionHealth, ProjectionReport, ReadRequest, Reply, RequestError,
};

use crate::runtime::{Runtime, heartbeat};

fn linearizable(reply: Reply<LogIndex>) -> DriverInput {
    let request = ReadRequest {
        linearizable: true,
        min_index: None,
        wait: None,
    };
    DriverInput::Read(request, reply)
}

fn wait_for(index: u64) -> impl FnOnce(Reply<LogIndex>) -> DriverInput {
    let request = ReadRequest {
        linearizable: false,
        min_index: Some(LogIndex(index)),
        wait: None,
    };
    move |reply| DriverInput::Read(request, reply)
}

#[test]
fn committed_write_is_acknowledged_and_applied_on_every_node() {
    let mut runtime = Runtime::initialized(3, |_| ());
    let pending = runtime.write(0, 7, Ack::Applied);
    let write = pending.done();
    assert!(write.outcome.is_ok());
    let index = write.id.index;
    runtime.until("all nodes apply the write", |runtime| {
        (0..3).all(|n| runtime.status(n).applied.index >= index)
    });
    for node in &runtime.nodes {
        assert!(
            node.member
                .as_ref()
                .unwrap()
                .view
                .image
                .broker(BrokerId(7))
                .is_some()
        );
    }
}

#[test]
fn requests_over_the_limit_are_rejected_immediately() {
    let mut runtime = Runtime::initialized(1, |settings| settings.waiters_max = 2);
    let reads = [(); 3].map(|()| runtime.submit(0, wait_for(1_000)));
    runtime.nodes[0].log_held = true;
    let writes = [1, 2, 3].map(|broker| runtime.write(0, broker, Ack::Applied));
    assert!(reads[..2].iter().all(|read| !read.has_response()));
    assert_eq!(*reads[2].error(), RequestError::Overloaded);
    assert!(writes[..2].iter().all(|write| !write.has_response()));
    assert_eq!(*writes[2].error(), RequestError::Overloaded);
}

#[test]
fn follower_rejects_writes_and_names_the_controller() {
    let mut runtime = Runtime::initialized(3, |_| ());
    let pending = runtime.write(1, 7, Ack::Applied);
    assert_eq!(
        *pending.error(),
        RequestError::NotController {
            leader: Some(NodeId(1))
        }
    );
}

#[test]
fn overwritten_write_fails_with_leader_changed() {
    let mut runtime = Runtime::initialized(3, |_| ());
    runtime.isolate(0);
    let pending = runtime.write(0, 7, Ack::Applied);
    assert!(!pending.has_response());
    runtime.until("a new controller", |runtime| {
        (1..3).any(|node| runtime.status(node).role == Role::Leader)
    });
    runtime.cut.clear();
    runtime.wait_for_response(&pending);
    assert_eq!(*pending.error(), RequestError::LeaderChanged);
    assert!(pending.error().retriable());
    for node in &runtime.nodes {
        assert!(
            node.member
                .as_ref()
                .unwrap()
                .view
                .image
                .broker(BrokerId(7))
                .is_none()
        );
    }
}

#[test]
fn isolated_leader_times_out_writes_and_rejects_new_requests() {
    let mut runtime = Runtime::initialized(3, |_| ());
    runtime.isolate(0);
    let write = runtime.write(0, 7, Ack::Applied);
    let read = runtime.submit(0, linearizable);
    let mut ticks = 0;
    while !write.has_response() {
        runtime.tick();
        ticks += 1;
    }
    assert_eq!(*write.error(), RequestError::OutcomeUnknown);
    assert!(write.error().outcome_unknown());
    assert!(
        ticks <= 30 + 60 + 2,
        "expected the quorum check plus three election timeouts, got {ticks} ticks"
    );
    assert_eq!(*read.error(), RequestError::NoQuorum);
    let late = runtime.write(0, 8, Ack::Applied);
    assert_eq!(*late.error(), RequestError::NotController { leader: None });
}

#[test]
fn linearizable_read_on_a_follower_sees_the_last_write() {
    let mut runtime = Runtime::initialized(3, |_| ());
    let write = runtime.write(0, 7, Ack::Applied);
    let write = write.done();
    let read = runtime.submit(2, linearizable);
    runtime.wait_for_response(&read);
    let index = *read.done();
    assert!(index >= write.id.index);
    assert!(runtime.nodes[2].member.as_ref().unwrap().view.last.index >= index);
}

#[test]
fn read_with_a_minimum_index_waits_for_it_or_times_out() {
    let mut runtime = Runtime::initialized(3, |_| ());
    let applied = runtime.status(1).applied.index;
    let soon = runtime.submit(1, wait_for(applied.0 + 1));
    let never = runtime.submit(1, wait_for(applied.0 + 1_000));
    assert!(!soon.has_response());
    runtime.write(0, 7, Ack::Applied);
    runtime.wait_for_response(&soon);
    assert!(soon.is_done());
    runtime.wait_for_response(&never);
    assert!(matches!(never.error(), RequestError::NotApplied { .. }));
}

#[test]
fn response_waits_for_the_database_only_while_it_is_healthy() {
    let mut runtime = Runtime::initialized(1, |_| ());
    let report = |index, health| {
        DriverInput::Projection(ProjectionReport {
            index: LogIndex(index),
            health,
        })
    };
    let down = runtime.write(0, 1, Ack::Projected);
    assert!(
        down.is_done(),
        "writes do not wait for a database that is down"
    );

    runtime.send_input(0, report(1, ProjectionHealth::Healthy));
    let first = runtime.write(0, 2, Ack::Projected);
    let applied = runtime.write(0, 3, Ack::Applied);
    assert!(!first.has_response());
    assert!(applied.is_done());
    let index = runtime.status(0).applied.index.0 - 1;
    runtime.send_input(0, report(index, ProjectionHealth::Healthy));
    let write = first.done();
    assert_eq!(write.projected, LogIndex(index));

    let slow = runtime.write(0, 4, Ack::Projected);
    for _ in 0..99 {
        runtime.tick();
    }
    assert!(!slow.has_response());
    runtime.tick();
    let write = slow.done();
    assert!(
        write.projected < write.id.index,
        "after the timeout, the response reports the database's index"
    );

    let broken = runtime.write(0, 5, Ack::Projected);
    runtime.send_input(0, report(index, ProjectionHealth::Down(None)));
    assert!(broken.is_done());
}

#[test]
fn broker_is_fenced_without_heartbeats_and_unfenced_on_return() {
    let mut runtime = Runtime::initialized(3, |settings| settings.session_ticks = 100);
    runtime.write(0, 7, Ack::Applied);
    let beat = |reply| DriverInput::Heartbeat(heartbeat(7), reply);
    let fenced = |runtime: &Runtime| {
        runtime.nodes[2]
            .member
            .as_ref()
            .unwrap()
            .view
            .image
            .broker(BrokerId(7))
            .unwrap()
            .fenced
    };
    let pending = runtime.submit(0, beat);
    assert!(pending.is_done());
    runtime.until("the broker is active", |runtime| {
        runtime.nodes[2]
            .member
            .as_ref()
            .unwrap()
            .view
            .image
            .is_active(BrokerId(7))
    });
    runtime.until("the broker is fenced", fenced);
    runtime.submit(0, beat);
    runtime.until("the broker is active again", |runtime| !fenced(runtime));
    let pending = runtime.submit(1, beat);
    assert!(matches!(
        pending.error(),
        RequestError::NotController { .. }
    ));
}

#[test]
fn full_disk_rejects_writes_until_space_is_freed() {
    let mut runtime = Runtime::initialized(1, |_| ());
    runtime.nodes[0].disk.set_capacity(0);
    let mut writes = (0..2_000).map(|broker| runtime.write(0, broker % 5, Ack::Applied));
    let waits = writes.find(|write| !write.is_done()).unwrap();
    assert!(runtime.status(0).no_space, "all segments are full");
    let rejected = runtime.write(0, 1, Ack::Applied);
    assert_eq!(*rejected.error(), RequestError::NoSpace);
    runtime.nodes[0].disk.set_capacity(u64::MAX);
    runtime.wait_for_response(&waits);
    assert!(waits.is_done());
    let accepted = runtime.write(0, 1, Ack::Applied);
    assert!(accepted.is_done());
}
