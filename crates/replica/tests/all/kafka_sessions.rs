//! The rules for sessions that apply only to Kafka brokers.

use dmq_metadata::kafka::{BrokerFeature, FEATURES, Registration, Voter};
use dmq_metadata::{
    BrokerId, BrokerIncarnation, BrokerSession, Command, DirectoryId, EnableKafka, NodeId,
    SetQuarantine,
};
use dmq_raft::LogIndex;
use dmq_replica::{Ack, DriverInput, Heartbeat};

use crate::heartbeats::{SESSION, call, elect_another, row, send, want_shut_down};
use crate::runtime::{Runtime, heartbeat, register};

/// The default time for redialling, in ticks.
const REDIAL: u64 = 1_800;
/// How long a Kafka broker's session outlasts its timeout.
const GRACE: u64 = SESSION.div_ceil(8);

/// Returns whether this run of a Kafka broker is accepted.
fn registers(runtime: &mut Runtime, node: usize, broker: u32, run: u32) -> bool {
    let Command::RegisterBroker(mut request) = register(broker, "host") else {
        unreachable!()
    };
    let features = FEATURES.iter().map(|it| BrokerFeature {
        name: it.name.to_owned(),
        min: it.min,
        max: it.max,
    });
    request.incarnation = Some(BrokerIncarnation(format!("{run:032x}").parse().unwrap()));
    request.kafka = Some(Box::new(Registration {
        features: features.collect(),
        directories: vec![DirectoryId::from_u128(1_000 + u128::from(broker))],
        ..Registration::default()
    }));
    let pending = runtime.propose(node, Command::RegisterBroker(request), Ack::Applied);
    runtime.wait_for_response(&pending);
    pending.done().outcome.is_ok()
}

/// Sends a heartbeat, and returns whether the broker is unfenced afterwards.
fn serves(runtime: &mut Runtime, node: usize, broker: u32, read: Option<LogIndex>) -> bool {
    let heartbeat = Heartbeat {
        metadata_index: read,
        ..heartbeat(broker)
    };
    let pending = send(runtime, node, heartbeat);
    runtime.wait_for_response(&pending);
    assert_eq!(pending.done().fenced, row(runtime, node, broker).fenced);
    !pending.done().fenced
}

/// Starts three members, with the Kafka brokers 1 to 5 unfenced.
fn serving() -> Runtime {
    let runtime = Runtime::initialized(3, |settings| settings.session_ticks = SESSION);
    with_brokers(runtime)
}

fn with_brokers(mut runtime: Runtime) -> Runtime {
    let voter = Voter {
        node: NodeId(1),
        directory: DirectoryId::from_u128(1),
        listener: "CONTROLLER".parse().unwrap(),
        host: "node".parse().unwrap(),
        port: 9_093,
    };
    let (id_base, voters) = (9_000, vec![voter]);
    let enable = Command::EnableKafka(EnableKafka { id_base, voters });
    runtime.propose(0, enable, Ack::Applied).done();
    for broker in 1..=5 {
        assert!(registers(&mut runtime, 0, broker, 1));
        assert!(serves(&mut runtime, 0, broker, None));
    }
    runtime
}

/// Reports a crash, and checks that the broker is fenced long before its session would expire.
fn crash(runtime: &mut Runtime, node: usize, broker: u32) {
    let (broker_id, epoch) = (BrokerId(broker), row(runtime, node, broker).epoch);
    let session = BrokerSession { broker_id, epoch };
    runtime.send_input(node, DriverInput::BrokerCrashed(session));
    (0..SESSION / 3).for_each(|_| runtime.tick());
    assert!(row(runtime, node, broker).fenced);
}

fn fail_over(runtime: &mut Runtime) -> usize {
    runtime.kill(0);
    elect_another(runtime)
}

#[test]
fn broker_is_starting_only_while_a_new_run_keeps_asking_to_stay_fenced() {
    let mut runtime = serving();
    crash(&mut runtime, 0, 1);
    assert!(registers(&mut runtime, 0, 1, 2));
    assert_eq!(runtime.status(0).starting_brokers, []);
    for broker in [1, 2] {
        let request = Heartbeat {
            want_fence: true,
            ..heartbeat(broker)
        };
        let pending = send(&mut runtime, 0, request);
        runtime.wait_for_response(&pending);
    }
    assert_eq!(runtime.status(0).starting_brokers, [BrokerId(1)]);
    (0..=SESSION + GRACE).for_each(|_| runtime.tick());
    assert_eq!(runtime.status(0).starting_brokers, []);
}

#[test]
fn late_heartbeat_neither_unfences_a_crashed_broker_nor_blocks_its_restart() {
    for (fails_over, is_alive) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut runtime = serving();
        let before = runtime.status(0).last.index;
        crash(&mut runtime, 0, 1);
        let node = if fails_over {
            fail_over(&mut runtime)
        } else {
            0
        };
        for read in [None, Some(before)] {
            assert!(!serves(&mut runtime, node, 1, read), "{read:?}");
        }
        assert!(is_alive || registers(&mut runtime, node, 1, 2));
        let after = runtime.status(node).last.index;
        assert!(serves(&mut runtime, node, 1, Some(after)));
        assert!(serves(&mut runtime, node, 1, None));
    }
}

#[test]
fn new_controller_waits_longer_only_for_kafka_brokers_that_may_be_redialling() {
    let (healthy, redialling, arrived, crashed, restarted, native) = (1, 2, 3, 4, 5, 6);
    let mut runtime = serving();
    runtime.write(0, native, Ack::Applied).done();
    assert!(serves(&mut runtime, 0, native, None));
    let node = fail_over(&mut runtime);
    assert!(serves(&mut runtime, node, arrived, None));
    assert!(!registers(&mut runtime, node, restarted, 2));
    crash(&mut runtime, node, crashed);
    for (ticks, is_over) in [
        (SESSION, false),
        (REDIAL - 2 * SESSION, false),
        (SESSION, true),
    ] {
        for _ in 0..ticks {
            assert!(serves(&mut runtime, node, healthy, None));
            runtime.tick();
        }
        let fenced =
            [redialling, arrived, restarted, native].map(|id| row(&runtime, node, id).fenced);
        assert_eq!(fenced, [is_over, true, true, true]);
    }
}

#[test]
fn kafka_broker_is_fenced_no_sooner_than_on_kraft_but_can_be_replaced_on_time() {
    let (healthy, woken, frozen, restarted, native, imported) = (1, 2, 3, 4, 6, 7);
    let mut runtime = serving();
    runtime.write(0, native, Ack::Applied).done();
    let wait = |runtime: &mut Runtime, ticks| {
        for _ in 0..ticks {
            assert!(serves(runtime, 0, healthy, None));
            runtime.tick();
        }
        let brokers = [woken, frozen, restarted, native, imported].into_iter();
        let fenced = brokers.filter(|id| row(runtime, 0, *id).fenced);
        fenced.collect::<Vec<_>>()
    };
    // This one has only registered, so its session did not start with a heartbeat.
    assert!(registers(&mut runtime, 0, imported, 1));
    let session = BrokerSession {
        broker_id: BrokerId(imported),
        epoch: row(&runtime, 0, imported).epoch,
    };
    let unfence = runtime.propose(0, Command::UnfenceBroker(session), Ack::Applied);
    assert!(unfence.done().outcome.is_ok());
    for broker in [native, woken, frozen, restarted] {
        assert!(serves(&mut runtime, 0, broker, None));
    }
    assert!(!registers(&mut runtime, 0, restarted, 2));
    assert_eq!(wait(&mut runtime, SESSION), [restarted, native]);
    assert!(registers(&mut runtime, 0, restarted, 2));
    assert_eq!(wait(&mut runtime, GRACE - 1), [restarted, native]);
    assert!(serves(&mut runtime, 0, woken, None));
    assert_eq!(wait(&mut runtime, 1), [frozen, restarted, native, imported]);
}

fn quarantine(runtime: &mut Runtime, broker: u32) {
    let command = SetQuarantine::manual(BrokerId(broker), "");
    let pending = runtime.propose(0, command, Ack::Applied);
    runtime.wait_for_response(&pending);
    assert!(pending.done().outcome.is_ok());
}

#[test]
fn heartbeats_neither_lift_a_quarantine_nor_write_to_the_log() {
    let check = |runtime: &mut Runtime, node: usize| {
        assert!(serves(runtime, node, 1, None));
        let last = runtime.status(node).last.index;
        assert!(serves(runtime, node, 1, Some(last)));
        assert_eq!(runtime.status(node).last.index, last);
        assert!(row(runtime, node, 1).appears_fenced());
    };
    let mut runtime = serving();
    quarantine(&mut runtime, 1);
    check(&mut runtime, 0);
    assert!(!registers(&mut runtime, 0, 1, 2));
    crash(&mut runtime, 0, 1);
    assert!(registers(&mut runtime, 0, 1, 2));
    check(&mut runtime, 0);
    let node = fail_over(&mut runtime);
    check(&mut runtime, node);
}

#[test]
fn quarantined_broker_delays_no_shutdown_and_can_shut_down() {
    let mut runtime = serving();
    let stuck_at = runtime.status(0).last.index;
    assert!(serves(&mut runtime, 0, 1, Some(stuck_at)));
    assert_eq!(call(&mut runtime, want_shut_down(2)), (false, false));
    quarantine(&mut runtime, 1);
    assert_eq!(call(&mut runtime, want_shut_down(2)), (true, true));
    assert_eq!(call(&mut runtime, want_shut_down(1)), (true, true));
    assert!(row(&runtime, 0, 1).is_quarantined());
}

#[test]
fn broker_keeps_running_while_its_shutdown_awaits_a_replica() {
    let mut runtime = serving();
    let awaiting = Heartbeat {
        awaits_replica: true,
        ..want_shut_down(1)
    };
    assert_eq!(call(&mut runtime, awaiting), (false, false));
    assert!(row(&runtime, 0, 1).is_running());
    assert!(runtime.status(0).is_shutdown_delayed);
    assert_eq!(call(&mut runtime, want_shut_down(1)), (true, true));
    assert!(!runtime.status(0).is_shutdown_delayed);
}
