//! Tests for broker sessions.

use super::fixtures::{Cluster, register, registration};
use crate::RejectionCode::{BrokerIdNotRegistered, StaleBrokerEpoch};
use crate::liveness::{Heartbeat, Sessions};
use crate::{BrokerEpoch, BrokerId, Command, LogIndex, RegisterBroker, SetQuarantine};

const TIMEOUT: u64 = 9;

fn beat(id: u32) -> Heartbeat {
    Heartbeat {
        broker_id: BrokerId(id),
        epoch: None,
        metadata_index: None,
        want_fence: false,
        want_shut_down: false,
        awaits_replica: false,
    }
}

fn overdue_ids(sessions: &Sessions, now: u64, cluster: &Cluster) -> Vec<u32> {
    sessions
        .overdue(now, cluster.image.broker_rows())
        .iter()
        .map(|session| session.broker_id.0)
        .collect()
}

#[test]
fn session_expires_without_heartbeats() {
    let cluster = Cluster::with_brokers(3);
    let mut sessions = Sessions::new(TIMEOUT, 100, cluster.image.broker_rows());
    sessions
        .heartbeat(105, cluster.image.broker_rows(), &beat(2))
        .unwrap();
    assert_eq!(overdue_ids(&sessions, 108, &cluster), Vec::<u32>::new());
    assert_eq!(overdue_ids(&sessions, 109, &cluster), [1, 3]);
    assert_eq!(overdue_ids(&sessions, 114, &cluster), [1, 2, 3]);
    assert_eq!(
        sessions.overdue(109, cluster.image.broker_rows())[0],
        cluster.session(1)
    );
}

#[test]
fn sessions_expire_together_if_no_broker_can_take_over() {
    let cluster = Cluster::with_brokers(3);
    let brokers = cluster.image.broker_rows();
    let mut sessions = Sessions::new(TIMEOUT, 100, brokers);
    sessions.heartbeat(101, brokers, &beat(2)).unwrap();
    sessions.heartbeat(102, brokers, &beat(3)).unwrap();
    assert_eq!(overdue_ids(&sessions, 110, &cluster), Vec::<u32>::new());
    assert_eq!(overdue_ids(&sessions, 111, &cluster), [1, 2, 3]);
    sessions.heartbeat(110, brokers, &beat(3)).unwrap();
    assert_eq!(
        overdue_ids(&sessions, 110, &cluster),
        [1, 2],
        "broker 3 can take over"
    );
}

#[test]
fn new_controller_gives_every_broker_a_full_session_timeout() {
    let cluster = Cluster::with_brokers(1);
    let sessions = Sessions::new(TIMEOUT, 1_000_000, cluster.image.broker_rows());
    assert_eq!(
        overdue_ids(&sessions, 1_000_008, &cluster),
        Vec::<u32>::new()
    );
    assert_eq!(overdue_ids(&sessions, 1_000_009, &cluster), [1]);
}

#[test]
fn fenced_brokers_are_not_fenced_again() {
    let mut cluster = Cluster::with_brokers(2);
    let sessions = Sessions::new(TIMEOUT, 0, cluster.image.broker_rows());
    cluster.fence(1);
    assert_eq!(overdue_ids(&sessions, 9, &cluster), [2]);
}

#[test]
fn broker_is_unfenced_once_it_has_read_its_registration() {
    let mut cluster = Cluster::new();
    cluster.expect(register(1));
    let mut sessions = Sessions::new(TIMEOUT, 0, cluster.image.broker_rows());
    let registered = cluster.broker(1).registered_index;
    let at = |index: u64| Heartbeat {
        metadata_index: Some(LogIndex(index)),
        ..beat(1)
    };
    let behind = sessions
        .heartbeat(1, cluster.image.broker_rows(), &at(registered.0 - 1))
        .unwrap();
    assert!(!behind.is_caught_up && behind.is_fenced && behind.propose.is_none());
    let reply = sessions
        .heartbeat(1, cluster.image.broker_rows(), &at(registered.0))
        .unwrap();
    assert_eq!(
        reply.propose,
        Some(Command::UnfenceBroker(cluster.session(1)))
    );
    cluster.expect(reply.propose.unwrap());
    let reply = sessions
        .heartbeat(2, cluster.image.broker_rows(), &at(registered.0))
        .unwrap();
    assert!(!reply.is_fenced && reply.propose.is_none());
}

#[test]
fn broker_can_ask_to_be_fenced() {
    let cluster = Cluster::with_brokers(1);
    let mut sessions = Sessions::new(TIMEOUT, 0, cluster.image.broker_rows());
    let heartbeat = Heartbeat {
        want_fence: true,
        ..beat(1)
    };
    let reply = sessions
        .heartbeat(1, cluster.image.broker_rows(), &heartbeat)
        .unwrap();
    assert_eq!(
        reply.propose,
        Some(Command::FenceBroker(cluster.session(1)))
    );
}

#[test]
fn heartbeat_from_unknown_broker_or_stale_epoch_is_rejected() {
    let cluster = Cluster::with_brokers(1);
    let mut sessions = Sessions::new(TIMEOUT, 0, cluster.image.broker_rows());
    let rejection = sessions
        .heartbeat(1, cluster.image.broker_rows(), &beat(2))
        .unwrap_err();
    assert_eq!(rejection.code, BrokerIdNotRegistered);
    let stale = Heartbeat {
        epoch: Some(BrokerEpoch(1)),
        ..beat(1)
    };
    let rejection = sessions
        .heartbeat(1, cluster.image.broker_rows(), &stale)
        .unwrap_err();
    assert_eq!(
        (rejection.code, rejection.field.as_deref()),
        (StaleBrokerEpoch, Some("brokerEpoch"))
    );
    let right = Heartbeat {
        epoch: Some(cluster.broker(1).epoch),
        ..beat(1)
    };
    assert!(
        sessions
            .heartbeat(1, cluster.image.broker_rows(), &right)
            .is_ok()
    );
}

#[test]
fn restarted_broker_starts_with_a_full_session_timeout() {
    let mut cluster = Cluster::with_brokers(1);
    let mut sessions = Sessions::new(TIMEOUT, 0, cluster.image.broker_rows());
    cluster.fence(1);
    let run = RegisterBroker {
        incarnation: None,
        ..registration(1)
    };
    cluster.expect(Command::RegisterBroker(run));
    sessions.observe(8, cluster.image.broker_rows());
    cluster.unfence(1);
    assert_eq!(overdue_ids(&sessions, 16, &cluster), Vec::<u32>::new());
    assert_eq!(overdue_ids(&sessions, 17, &cluster), [1]);
}

#[test]
fn expiry_of_the_old_session_does_not_fence_a_restarted_broker() {
    let mut cluster = Cluster::with_brokers(1);
    let sessions = Sessions::new(TIMEOUT, 0, cluster.image.broker_rows());
    cluster.fence(1);
    let run = RegisterBroker {
        incarnation: None,
        ..registration(1)
    };
    cluster.expect(Command::RegisterBroker(run));
    cluster.unfence(1);
    assert_eq!(overdue_ids(&sessions, 9, &cluster), Vec::<u32>::new());
}

#[test]
fn quarantined_broker_does_not_count_as_one_that_can_take_over() {
    let mut cluster = Cluster::with_brokers(3);
    cluster.expect(SetQuarantine::manual(BrokerId(3), ""));
    let brokers = cluster.image.broker_rows();
    let mut sessions = Sessions::new(TIMEOUT, 100, brokers);
    sessions.heartbeat(101, brokers, &beat(2)).unwrap();
    assert!(sessions.crash(cluster.session(1)) && sessions.crash(cluster.session(2)));
    sessions.dismiss_total_crash(102, brokers);
    assert_eq!(overdue_ids(&sessions, 102, &cluster), Vec::<u32>::new());
    sessions.heartbeat(108, brokers, &beat(3)).unwrap();
    assert_eq!(overdue_ids(&sessions, 109, &cluster), Vec::<u32>::new());
    assert_eq!(overdue_ids(&sessions, 110, &cluster), [1, 2]);
}

#[test]
fn shutdown_awaits_a_replica_for_at_most_one_session_timeout() {
    let cluster = Cluster::with_brokers(2);
    let brokers = cluster.image.broker_rows();
    for (last, awaits_replica) in [(100 + TIMEOUT, true), (103, false)] {
        let mut sessions = Sessions::new(TIMEOUT, 100, brokers);
        let mut stop = |now, awaits_replica| {
            let heartbeat = Heartbeat {
                want_shut_down: true,
                awaits_replica,
                ..beat(1)
            };
            // This precedes a heartbeat that reports a directory, and must not restart the wait.
            let renewal = heartbeat.renewal();
            sessions.heartbeat(now, brokers, &renewal).unwrap();
            let reply = sessions.heartbeat(now, brokers, &heartbeat).unwrap();
            (reply.propose, sessions.is_shutdown_delayed(now))
        };
        for now in 100..last {
            assert_eq!(stop(now, true), (None, true));
        }
        let started = Command::ShutDownBroker(cluster.session(1));
        assert_eq!(stop(last, awaits_replica), (Some(started), false));
    }
}

#[test]
fn shutdown_does_not_wait_twice_for_a_broker_that_stays_sick() {
    let mut cluster = Cluster::with_brokers(2);
    let mut sessions = Sessions::new(TIMEOUT, 100, cluster.image.broker_rows());
    let heartbeat = Heartbeat {
        want_shut_down: true,
        awaits_replica: true,
        ..beat(1)
    };
    for now in [100, 100 + TIMEOUT, 101 + TIMEOUT] {
        let reply = sessions.heartbeat(now, cluster.image.broker_rows(), &heartbeat);
        if let Some(command) = reply.unwrap().propose {
            cluster.expect(command);
        }
    }
    assert!(cluster.broker(1).fenced);
}
