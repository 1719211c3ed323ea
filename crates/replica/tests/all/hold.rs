//! While a Kafka broker is held, nothing moves partition leadership.

use dmq_metadata::kafka::{Hold, HoldCause, Voter};
use dmq_metadata::{
    AllocateProducerIds, Batch, BrokerEpoch, BrokerId, Command, ConfirmKafkaRecovery, CreateTopic,
    DirectoryId, Election, EnableKafka, Noop, Operation, PartitionId, SetQuarantine, TopicConfigs,
    TopicId, TopicLayout, TopicRef, UpdateKafkaHolds, UpdateLeader,
};
use dmq_replica::{Ack, DriverInput, Heartbeat, HeldBroker, RequestError};

use crate::backup::take_backup;
use crate::heartbeats::{
    SESSION, call, elect_another, registered, row, send, want_fence, want_shut_down,
};
use crate::restore_all::{initialize, restored};
use crate::runtime::{Runtime, heartbeat, register};

const HELD: HeldBroker = HeldBroker {
    id: BrokerId(1),
    offset: 7,
    has_replicas: true,
    is_duplicate: false,
};

fn report(runtime: &mut Runtime, held: &[HeldBroker]) {
    runtime.send_input(0, DriverInput::HeldBrokers(held.to_vec()));
}

fn wait(runtime: &mut Runtime, ticks: u64) {
    (0..ticks).for_each(|_| runtime.tick());
}

fn election() -> Operation {
    Operation::UpdateLeader(UpdateLeader {
        topic: TopicRef::Id(TopicId::default()),
        partition_id: PartitionId(0),
        election: Election::Preferred,
        leader_epoch: None,
        partition_epoch: None,
    })
}

/// Whether the command reaches the log, whatever its outcome is there.
fn is_admitted(runtime: &mut Runtime, command: Command) -> bool {
    let pending = runtime.propose(0, command, Ack::Applied);
    runtime.wait_for_response(&pending);
    assert!(pending.is_done() || *pending.error() == RequestError::BrokersHeld);
    pending.is_done()
}

pub(crate) fn enable_kafka(runtime: &mut Runtime) {
    let voter = Voter {
        node: runtime.member(0).node,
        directory: runtime.member(0).directory,
        listener: "CONTROLLER".parse().unwrap(),
        host: "localhost".parse().unwrap(),
        port: 9_093,
    };
    let (id_base, voters) = (9_000, vec![voter]);
    let enable = Command::EnableKafka(EnableKafka { id_base, voters });
    assert!(is_admitted(runtime, enable));
}

#[test]
fn stored_hold_binds_the_next_controller_without_a_report() {
    let mut runtime = registered();
    call(&mut runtime, heartbeat(1));
    enable_kafka(&mut runtime);
    let create = Command::CreateTopic(CreateTopic {
        topic_id: TopicId("00000000-0000-0000-0000-000000000200".parse().unwrap()),
        name: "t".parse().unwrap(),
        layout: TopicLayout::Automatic {
            partitions: 1,
            replication_factor: 1,
        },
        configs: TopicConfigs::default(),
    });
    let holds = vec![Hold {
        broker: HELD.id,
        directory: DirectoryId::from_u128(100),
        offset: HELD.offset,
        cause: HoldCause::Foreign,
    }];
    let checked = Vec::new();
    for command in [
        create,
        Command::UpdateKafkaHolds(UpdateKafkaHolds {
            holds,
            checked,
            served: Vec::new(),
        }),
    ] {
        assert!(is_admitted(&mut runtime, command));
    }
    runtime.kill(0);
    let leader = elect_another(&mut runtime);
    wait(&mut runtime, 2 * SESSION);
    assert_eq!(runtime.status(leader).held_brokers, [HELD]);
    assert!(runtime.status(leader).is_leadership_frozen && !row(&runtime, leader, 1).fenced);

    let release = Command::UpdateKafkaHolds(UpdateKafkaHolds::default());
    runtime.propose(leader, release, Ack::Applied);
    runtime.until("the session expires", |it| row(it, leader, 1).fenced);
}

#[test]
fn held_broker_gets_no_producer_ids() {
    let mut runtime = registered();
    report(&mut runtime, &[HELD]);
    for (id, is_allocated) in [(1, false), (2, true)] {
        let (broker_id, epoch) = (BrokerId(id), row(&runtime, 0, id).epoch);
        let command = Command::AllocateProducerIds(AllocateProducerIds { broker_id, epoch });
        let pending = runtime.propose(0, command, Ack::Applied);
        runtime.wait_for_response(&pending);
        assert_eq!(pending.is_done(), is_allocated);
    }
}

#[test]
fn hold_rejects_the_commands_that_move_leadership_until_it_ends() {
    let mut runtime = registered();
    let operations = vec![election()];
    let moves = [
        election().into(),
        Command::Batch(Batch { operations }),
        register(3, "new"),
    ];
    for (held, expected) in [(&[HELD][..], false), (&[], true)] {
        report(&mut runtime, held);
        assert_eq!(runtime.status(0).held_brokers, held);
        for command in moves.clone() {
            assert_eq!(is_admitted(&mut runtime, command), expected);
        }
        assert!(is_admitted(&mut runtime, Command::Noop(Noop)));
    }
}

#[test]
fn held_process_without_replicas_freezes_nothing() {
    let mut runtime = registered();
    let stray = HeldBroker {
        has_replicas: false,
        ..HELD
    };
    let duplicate = HeldBroker {
        is_duplicate: true,
        ..HELD
    };
    for held in [stray, duplicate] {
        report(&mut runtime, &[held]);
        assert!(is_admitted(&mut runtime, election().into()));
    }
}

#[test]
fn sessions_outlast_a_hold_and_then_get_a_full_timeout() {
    let mut runtime = registered();
    call(&mut runtime, heartbeat(1));
    wait(&mut runtime, SESSION - 10);
    report(&mut runtime, &[HELD]);
    wait(&mut runtime, 2 * SESSION);
    report(&mut runtime, &[]);
    wait(&mut runtime, SESSION - 10);
    assert!(!row(&runtime, 0, 1).fenced);
    runtime.until("the session expires", |runtime| row(runtime, 0, 1).fenced);
}

#[test]
fn heartbeats_change_nothing_during_a_hold_but_brokers_may_stop() {
    let mut runtime = registered();
    call(&mut runtime, heartbeat(1));
    report(&mut runtime, &[HELD]);
    let last = runtime.status(0).last;
    assert_eq!(call(&mut runtime, want_fence(1)), (false, false));
    assert_eq!(call(&mut runtime, heartbeat(2)), (true, false));
    let lost_registration = Heartbeat {
        epoch: Some(BrokerEpoch(999)),
        ..want_shut_down(1)
    };
    for stopping in [want_shut_down(1), lost_registration, want_shut_down(9)] {
        assert!(call(&mut runtime, stopping).1, "{stopping:?}");
    }
    assert_eq!(runtime.status(0).last, last);
}

#[test]
fn new_controller_waits_for_brokers_with_lost_offsets_until_the_recovery_is_confirmed() {
    for is_confirmed in [false, true] {
        let mut runtime = restored(&take_backup().0);
        initialize(&mut runtime);
        assert!(is_admitted(&mut runtime, election().into()));
        enable_kafka(&mut runtime);
        assert!(!is_admitted(&mut runtime, election().into()));
        let unfencing = send(&mut runtime, 0, heartbeat(1));
        assert!(unfencing.done().fenced);
        if is_confirmed {
            let confirm = Command::ConfirmKafkaRecovery(ConfirmKafkaRecovery);
            assert!(is_admitted(&mut runtime, confirm));
        } else {
            runtime.until("brokers have had time to fetch", |runtime| {
                !runtime.status(0).is_leadership_frozen
            });
        }
        assert!(is_admitted(&mut runtime, election().into()));
    }
}

#[test]
fn hold_blocks_a_quarantine_but_not_a_release() {
    let mut runtime = registered();
    let id = BrokerId(2);
    assert!(is_admitted(&mut runtime, SetQuarantine::manual(id, "")));
    assert!(row(&runtime, 0, 2).is_quarantined());
    report(&mut runtime, &[HELD]);
    assert!(is_admitted(&mut runtime, SetQuarantine::release(id)));
    assert!(!is_admitted(&mut runtime, SetQuarantine::manual(id, "")));
    assert!(!row(&runtime, 0, 2).is_quarantined());
}
