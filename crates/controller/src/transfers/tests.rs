//! When a quarantined leader's partitions are paused, moved and returned.

use dmq_kafka::client::producers::Producer;
use dmq_metadata::fixtures::{Cluster, assigned, serving};
use dmq_metadata::longest_log::LogEnd;
use dmq_metadata::{Command, LeaderEpoch, SetQuarantine};

use super::*;

const SICK: BrokerId = BrokerId(1);

fn producer(epoch: i32, last_sequence: i32) -> Producer {
    Producer {
        epoch,
        last_sequence,
        transaction_start: None,
    }
}

fn log(offset: u64, producers: &[(i64, Producer)]) -> ReplicaLog {
    ReplicaLog {
        end: LogEnd::new(Some(LeaderEpoch(0)), offset),
        producers: producers.iter().copied().collect(),
    }
}

#[test]
fn gap_is_explained_only_if_known_producers_account_for_every_offset() {
    let follower = log(100, &[(7, producer(0, 9)), (8, producer(3, i32::MAX - 1))]);
    for (leader, expected) in [
        (log(100, &[]), true),
        (log(101, &[(7, producer(0, 9))]), false),
        (log(105, &[(7, producer(0, 14))]), true),
        // One record has no sequence number.
        (log(106, &[(7, producer(0, 14))]), false),
        (log(104, &[(7, producer(0, 14))]), false),
        (log(108, &[(7, producer(0, 14)), (8, producer(3, 1))]), true),
        (log(103, &[(7, producer(1, 2))]), true),
        (log(103, &[(8, producer(2, 2))]), false),
        (log(103, &[(9, producer(0, 2))]), false),
        (log(99, &[(7, producer(0, 8))]), false),
    ] {
        let is_explained = follower.has_acknowledged_records_of(&leader);
        assert_eq!(is_explained, expected, "{leader:?}");
    }
}

#[test]
fn end_of_a_transaction_explains_one_offset() {
    let open = |epoch, sequence, start| Producer {
        transaction_start: Some(start),
        ..producer(epoch, sequence)
    };
    for (copied, latest, gap) in [
        (open(0, 9, 90), open(0, 11, 90), 2),
        (open(0, 9, 90), producer(0, 9), 1),
        (open(0, 9, 90), producer(1, -1), 1),
        (open(0, 9, 90), open(1, 2, 101), 4),
        (producer(1, -1), open(1, 2, 100), 3),
    ] {
        let follower = log(100, &[(7, copied)]);
        let explains =
            |gap: u64| follower.has_acknowledged_records_of(&log(100 + gap, &[(7, latest)]));
        assert!(explains(gap) && !explains(gap + 1), "{copied:?} {latest:?}");
    }
}

#[test]
fn logs_of_different_epochs_prove_nothing() {
    let mut leader = log(100, &[]);
    leader.end.epoch = Some(LeaderEpoch(1));
    assert!(!log(100, &[]).has_acknowledged_records_of(&leader));
}

/// Broker 1 leads one partition in a safe quarantine.
struct Controller {
    cluster: Cluster,
    transfer: LeaderTransfer,
    now: Duration,
    applied: Option<u64>,
    surveys: u32,
}

impl Controller {
    fn new() -> Self {
        let mut cluster = serving(3);
        cluster.expect(assigned("orders", &[&[1, 2, 3]]));
        cluster.expect(SetQuarantine::safe(&cluster.broker(1), "stalled", 0));
        Self {
            cluster,
            transfer: LeaderTransfer::default(),
            now: Duration::ZERO,
            applied: Some(u64::MAX),
            surveys: 0,
        }
    }

    /// Takes steps in which these brokers report these ends, and returns the leader and its epoch.
    fn run(&mut self, steps: u32, ends: &[(u32, u64)]) -> (Option<u32>, u32) {
        let timeouts = Timeouts::new(Duration::from_secs(9));
        let key = self.cluster.partition("orders", 0).key();
        let entry = |&(id, end): &(u32, u64)| ((key, BrokerId(id)), log(end, &[]));
        let logs: Logs = ends.iter().map(entry).collect();
        for _ in 0..steps {
            self.now += TICK;
            let (image, applied) = (&self.cluster.image, self.applied);
            if let Some(survey) = self.transfer.step(self.now, image, timeouts, |_| applied) {
                self.surveys += 1;
                assert!(survey.questions().contains_key(&SICK));
                if let Some(request) = survey.conclude(self.now, &logs) {
                    self.cluster.expect(Command::TransferLeaders(request));
                }
            }
        }
        let row = self.cluster.partition("orders", 0);
        (row.leader.map(|id| id.0), row.leader_epoch.0)
    }
}

const EQUAL: &[(u32, u64)] = &[(1, 5), (2, 5), (3, 5)];

#[test]
fn leader_is_paused_and_then_replaced_by_a_replica_with_its_records() {
    let mut controller = Controller::new();
    assert_eq!(controller.run(1, EQUAL), (None, 1));
    assert_eq!(controller.run(1, &[(1, 6), (2, 5), (3, 6)]), (Some(3), 2));
}

#[test]
fn record_that_arrives_before_the_pause_returns_the_partition() {
    let mut controller = Controller::new();
    assert_eq!(controller.run(1, EQUAL), (None, 1));
    assert_eq!(controller.run(1, &[(1, 6), (2, 5), (3, 5)]), (Some(1), 2));
}

#[test]
fn unexplained_gap_causes_no_pause_and_few_requests() {
    let mut controller = Controller::new();
    assert_eq!(controller.run(900, &[(1, 6), (2, 5), (3, 5)]), (Some(1), 0));
    assert_eq!(controller.surveys, PASSES_MAX);
}

#[test]
fn broker_that_has_not_applied_its_quarantine_is_not_paused() {
    let mut controller = Controller::new();
    controller.applied = Some(controller.cluster.image.kafka_offset() - 1);
    assert_eq!(controller.run(100, EQUAL), (Some(1), 0));
    assert_eq!(controller.surveys, 0);
}

#[test]
fn pause_that_the_leader_does_not_confirm_ends_even_after_a_failover() {
    let mut controller = Controller::new();
    assert_eq!(controller.run(1, EQUAL), (None, 1));
    controller.transfer = LeaderTransfer::default();
    controller.applied = None;
    assert_eq!(controller.run(30, &[(2, 5), (3, 5)]), (None, 1));
    assert_eq!(controller.run(1, &[(2, 5), (3, 5)]), (Some(1), 2));
}
