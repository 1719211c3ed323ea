//! Rules for when a restarted broker may replace a fenced registration. A *run* is one broker
//! process.

use dmq_metadata::kafka::import::{Builder, Origin, Session};
use dmq_metadata::{
    BrokerEpoch, BrokerId, BrokerIncarnation, Command, Fingerprint, Idempotency, IdempotencyKey,
    MIN_INSYNC_REPLICAS, RegisterBroker, RejectionCode, Scope, WallTime,
};
use dmq_raft::{LogIndex, Role};
use dmq_replica::{Ack, Backup, CommittedWrite, DriverInput, Heartbeat, Proposal, Reply};

use crate::heartbeats::{SESSION, elect_another, row, send, want_fence, want_shut_down};
use crate::restore_all::{initialize, restored};
use crate::runtime::{self, PendingResponse, Runtime, envelope, heartbeat};

const BROKER: u32 = 1;
const IMPORTED_EPOCH: BrokerEpoch = BrokerEpoch(1 << 41);

fn incarnation(run: u32) -> BrokerIncarnation {
    BrokerIncarnation(format!("{run:032x}").parse().unwrap())
}

fn registration(run: u32, previous_epoch: Option<BrokerEpoch>) -> Proposal {
    let Command::RegisterBroker(plain) = runtime::register(BROKER, "localhost") else {
        unreachable!()
    };
    Proposal {
        envelope: envelope(Command::RegisterBroker(RegisterBroker {
            incarnation: Some(incarnation(run)),
            previous_epoch,
            ..plain
        })),
        ack: Ack::Applied,
        weight: 0,
    }
}

fn input(proposal: Proposal) -> impl FnOnce(Reply<CommittedWrite>) -> DriverInput {
    move |reply| DriverInput::Propose(proposal, reply)
}

#[track_caller]
fn is_accepted(pending: &PendingResponse<CommittedWrite>) -> bool {
    let outcome = &pending.done().outcome;
    if let Err(rejection) = outcome {
        assert_eq!(rejection.code, RejectionCode::DuplicateBrokerRegistration);
    }
    outcome.is_ok()
}

#[track_caller]
pub(crate) fn registers(runtime: &mut Runtime, node: usize, run: u32) -> bool {
    is_accepted(&runtime.submit(node, input(registration(run, None))))
}

fn beat(runtime: &mut Runtime, node: usize, heartbeat: Heartbeat) {
    let pending = send(runtime, node, heartbeat);
    runtime.wait_for_response(&pending);
    pending.done();
}

fn lagging() -> Heartbeat {
    Heartbeat {
        metadata_index: Some(LogIndex(0)),
        ..heartbeat(BROKER)
    }
}

fn quorum(nodes: u32) -> Runtime {
    Runtime::initialized(nodes, |settings| settings.session_ticks = SESSION)
}

/// Registers run 1, which serves and then asks to be fenced, and replaces it with run 2, which
/// sends no heartbeat yet.
fn replace_first_run(runtime: &mut Runtime, node: usize) {
    assert!(registers(runtime, node, 1));
    beat(runtime, node, heartbeat(BROKER));
    beat(runtime, node, want_fence(BROKER));
    assert!(registers(runtime, node, 2));
}

fn replaced(nodes: u32) -> Runtime {
    let mut runtime = quorum(nodes);
    replace_first_run(&mut runtime, 0);
    runtime
}

fn wait(runtime: &mut Runtime, ticks: u64) {
    for _ in 0..ticks {
        runtime.tick();
    }
}

#[test]
fn registration_is_rejected_while_a_fenced_instance_sends_heartbeats() {
    for starting in [want_fence(BROKER), lagging()] {
        let mut runtime = replaced(3);
        for _ in 0..3 {
            beat(&mut runtime, 0, starting);
            wait(&mut runtime, SESSION - 10);
            assert!(!registers(&mut runtime, 0, 1), "the replaced run");
            assert!(!registers(&mut runtime, 0, 3), "a new run");
            assert!(registers(&mut runtime, 0, 2), "the same run");
        }
        wait(&mut runtime, 10);
        assert!(registers(&mut runtime, 0, 1), "the session has timed out");
    }
}

#[test]
fn replaced_broker_instance_is_rejected_but_a_new_one_is_accepted() {
    for heartbeats in [vec![], vec![heartbeat(BROKER), want_fence(BROKER)]] {
        let mut runtime = replaced(3);
        for heartbeat in heartbeats {
            beat(&mut runtime, 0, heartbeat);
        }
        assert!(!registers(&mut runtime, 0, 1));
        assert!(registers(&mut runtime, 0, 3));
    }
}

#[test]
fn replaced_broker_instance_is_rejected_right_after_a_failover() {
    let mut runtime = replaced(3);
    runtime.kill(0);
    let new = elect_another(&mut runtime);
    assert!(!registers(&mut runtime, new, 1));
    wait(&mut runtime, SESSION);
    assert!(registers(&mut runtime, new, 1));
}

#[test]
fn replaced_broker_instance_is_rejected_right_after_a_controller_restart() {
    let mut runtime = replaced(1);
    runtime.kill(0);
    runtime.start(0);
    runtime.until("a controller", |runtime| {
        runtime.status(0).role == Role::Leader
    });
    assert!(!registers(&mut runtime, 0, 1));
    assert!(registers(&mut runtime, 0, 3));
}

/// Starts a quorum from an import with brokers 1 and 2, whose epochs are above every index.
pub(crate) fn imported(is_fenced: bool) -> Runtime {
    let origin = Origin {
        cluster_id: "dmq".parse().unwrap(),
        end_offset: 100,
        epoch: 1,
        next_producer_id: 0,
        time: WallTime(0),
    };
    let session = Session {
        epoch: IMPORTED_EPOCH,
        is_fenced,
        is_shutting_down: false,
    };
    let Command::RegisterBroker(first) = registration(1, None).envelope.command else {
        unreachable!()
    };
    let second = RegisterBroker {
        broker_id: BrokerId(2),
        ..first.clone()
    };
    let mut builder = Builder::new(&origin, 9_000).unwrap();
    let minimum = [(MIN_INSYNC_REPLICAS.to_owned(), "1".to_owned())];
    builder.set_configs(Scope::Broker(None), &minimum).unwrap();
    for broker in [first, second] {
        builder.add_broker(broker, session).unwrap();
    }
    let ((image, term), mut file) = (builder.finish().unwrap(), Vec::new());
    Backup::write_imported(&image, term, &mut file).unwrap();
    let mut runtime = restored(&file);
    initialize(&mut runtime);
    runtime
}

#[test]
fn imported_broker_is_replaced_once_although_its_epoch_is_above_the_index() {
    let mut runtime = imported(true);
    let leader = runtime.leader().unwrap();
    runtime.until("brokers have had time to fetch", |runtime| {
        !runtime.status(leader).is_leadership_frozen
    });
    assert!(registers(&mut runtime, leader, 2));
    assert_eq!(row(&runtime, leader, BROKER).epoch.0, IMPORTED_EPOCH.0 + 1);
    assert!(!registers(&mut runtime, leader, 1));
}

#[test]
fn racing_registrations_have_one_winner() {
    // The loser is the current run, which the winner replaces first, or another new run.
    for loser in [2, 4] {
        let mut runtime = replaced(3);
        let racing = [3, loser].map(|run| input(registration(run, None)));
        let pending = runtime.submit_together(0, racing);
        assert!(is_accepted(&pending[0]) && !is_accepted(&pending[1]));
        assert_eq!(row(&runtime, 0, BROKER).incarnation, Some(incarnation(3)));
    }
}

#[test]
fn restarted_broker_registers_as_soon_as_its_old_session_ends() {
    let endings: [fn(&mut Runtime); 4] = [
        |runtime| beat(runtime, 0, want_shut_down(BROKER)),
        |runtime| beat(runtime, 0, want_fence(BROKER)),
        |runtime| (0..3).for_each(|_| beat(runtime, 0, want_fence(BROKER))),
        |runtime| runtime.until("the timeout", |runtime| row(runtime, 0, BROKER).fenced),
    ];
    for (number, end) in endings.into_iter().enumerate() {
        for fails_over in [false, true] {
            let mut runtime = replaced(3);
            beat(&mut runtime, 0, heartbeat(BROKER));
            assert!(!registers(&mut runtime, 0, 3));
            end(&mut runtime);
            let leader = if fails_over {
                runtime.kill(0);
                elect_another(&mut runtime)
            } else {
                0
            };
            assert!(registers(&mut runtime, leader, 3), "ending {number}");
        }
    }
}

#[test]
fn broker_stopped_during_startup_can_register_again_immediately() {
    let mut runtime = replaced(3);
    beat(&mut runtime, 0, lagging());
    beat(&mut runtime, 0, want_shut_down(BROKER));
    assert!(registers(&mut runtime, 0, 3));
}

#[test]
fn registering_with_the_previous_epoch_replaces_a_fenced_instance() {
    let mut runtime = replaced(3);
    beat(&mut runtime, 0, lagging());
    let epoch = row(&runtime, 0, BROKER).epoch;
    for (previous, expected) in [(BrokerEpoch(epoch.0 - 1), false), (epoch, true)] {
        let pending = runtime.submit(0, input(registration(3, Some(previous))));
        assert_eq!(is_accepted(&pending), expected);
    }
}

#[test]
fn retry_by_a_replaced_broker_instance_gets_the_original_response() {
    let mut runtime = quorum(3);
    let mut keyed = registration(1, None);
    keyed.envelope.idempotency = Some(Idempotency {
        key: IdempotencyKey::parse("first-run").unwrap(),
        fingerprint: Fingerprint(1),
    });
    let first = runtime.submit(0, input(keyed.clone()));
    assert!(is_accepted(&first) && registers(&mut runtime, 0, 2));
    beat(&mut runtime, 0, lagging());
    let retry = runtime.submit(0, input(keyed));
    assert_eq!(retry.done().outcome, first.done().outcome);
    assert_eq!(row(&runtime, 0, BROKER).incarnation, Some(incarnation(2)));
}
