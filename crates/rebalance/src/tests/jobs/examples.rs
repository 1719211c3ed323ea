//! One example for each rule of a job.

use dmq_metadata::quarantine::Stage;
use dmq_metadata::{
    LogIndex, SetCordon, SetLogComparison, SetQuarantine, start_new_history_at, throttle,
};

use super::*;

#[test]
fn wave_does_not_start_after_another_client_cancelled_a_move() {
    let mut it = cluster(3);
    let id = it.submit(&targets(&[&[1, 3], &[1, 4], &[1, 5]]), 2);
    it.run(id);
    it.catch_up(key(0, 0));
    assert!(it.commit(it.decide(id).unwrap()));
    let wave = it.decide(id).unwrap();
    assert!(it.reassign(key(0, 1), &[]));
    assert!(!it.commit(wave));
    assert!(
        it.finish(id)
            .unwrap()
            .contains("cancelled or changed 1 move")
    );
    assert_eq!(it.row(key(0, 2)).replicas, ids(&[1, 2]));
}

#[test]
fn goal_plans_again_after_a_change_and_a_file_keeps_its_target() {
    for (asked, expected) in [
        (request(GoalKind::Drain, &[1]), [4, 5]),
        (targets(&[&[3, 2]]), [3, 2]),
    ] {
        let mut it = cluster(1);
        let id = it.submit(&asked, 1);
        assert!(it.reassign(key(0, 0), &[4, 5]));
        assert_eq!(it.finish(id), None);
        assert_eq!(it.row(key(0, 0)).replicas, ids(&expected));
    }
}

#[test]
fn rejected_move_and_stuck_move_hold_up_no_other() {
    let mut it = cluster(3);
    let id = it.submit(&targets(&[&[1, 3], &[1, 4], &[5, 1]]), 1);
    it.apply(Command::SetCordon(SetCordon {
        broker_id: BrokerId(3),
        cordoned: true,
    }));
    it.session(4, Command::FenceBroker);
    it.run(id);
    assert_eq!(it.moving(), [key(0, 1), key(0, 2)]);
    it.session(4, Command::UnfenceBroker);
    assert!(it.finish(id).unwrap().contains("rejected 1 move:\n  t0:0"));
    assert_eq!(it.row(key(0, 2)).leader, Some(BrokerId(5)));
}

#[test]
fn job_waits_for_another_unless_it_drains_the_target() {
    let mut it = cluster(1);
    let first = it.submit(&targets(&[&[1, 3]]), 1);
    it.run(first);
    it.set_state(first, JobState::Paused);
    let second = it.submit(&targets(&[&[1, 4]]), 1);
    assert!(matches!(it.run(second), Some(Reason::OtherJob { job, .. }) if job == first));
    let drain = it.submit(&request(GoalKind::Drain, &[3]), 1);
    it.run(drain);
    assert!(!it.image.has_replicas_on(BrokerId(3)));
    assert!(it.finish(first).unwrap().contains("redirected 1"));
}

#[test]
fn job_copies_without_sizes_only_if_its_plan_had_none() {
    let mut it = cluster(1);
    it.measure(10);
    let id = it.submit(&request(GoalKind::Drain, &[1]), 1);
    it.sizes = Snapshot::unknown("the controller is new");
    assert!(matches!(it.run(id), Some(Reason::Disk { .. })));
    it.now = it.now.after_ms(90_000);
    assert_eq!(it.run(id), Some(Reason::Copies));
}

#[test]
fn cancellation_reverts_adopted_copies_and_removes_the_throttle() {
    let mut it = cluster(3);
    assert!(it.reassign(key(0, 0), &[3, 2]));
    let mut asked = request(GoalKind::Drain, &[1]);
    asked.throttle = Some(1_000_000);
    let id = it.submit(&asked, 2);
    it.run(id);
    assert_eq!(
        (it.moving().len(), throttle::rate(&it.image)),
        (2, asked.throttle)
    );
    it.set_state(id, JobState::Cancelling);
    assert_eq!(it.run(id), None);
    assert_eq!(
        (it.job(id).state, throttle::rate(&it.image)),
        (JobState::Cancelled, None)
    );
    assert!(
        it.image
            .partitions()
            .all(|row| row.replicas == ids(&[1, 2]))
    );
}

#[test]
fn reverted_move_backs_off_and_is_set_aside_the_third_time() {
    let mut it = cluster(1);
    let id = it.submit(&targets(&[&[3, 2]]), 1);
    for is_last in [false, false, true] {
        assert_eq!(it.run(id), Some(Reason::Copies));
        it.revert(key(0, 0));
        assert_eq!(matches!(it.run(id), Some(Reason::Backoff { .. })), !is_last);
        it.now = it.now.after_ms(90_000);
    }
    assert!(it.finish(id).unwrap().contains("fill a disk 3 times"));
}

#[test]
fn file_waits_for_space_and_a_goal_gives_up() {
    for (asked, gives_up) in [
        (targets(&[&[3, 2]]), false),
        (request(GoalKind::Drain, &[1]), true),
    ] {
        let mut it = cluster(1);
        let id = it.submit(&asked, 1);
        it.measure(1);
        assert!(it.run(id).unwrap().to_string().contains("100% full"));
        it.now = it.now.after_ms(90_000);
        assert_eq!(it.run(id).is_none(), gives_up);
        it.measure(2);
        assert_eq!(it.finish(id).is_some(), gives_up);
    }
}

#[test]
fn demotion_does_not_wait_for_a_replica_with_a_gap_to_lead() {
    let mut it = Controller::new(11, &[&[&[1, 2], &[1, 2]]]);
    assert!(it.apply(fixtures::enable()));
    assert!(it.apply(fixtures::record_gap(key(0, 0), 2)));
    let demotion = it.submit(&request(GoalKind::Demote, &[1]), 2);
    assert!(
        it.finish(demotion)
            .unwrap()
            .contains("t0:0 is led by broker 1")
    );
    assert_eq!(it.row(key(0, 1)).leader, Some(BrokerId(2)));
}

#[test]
fn demotion_leaves_a_copy_to_its_job_and_reports_what_it_still_leads() {
    let mut it = Controller::new(10, &[&[&[1, 2]], &[&[1]]]);
    let copy = it.submit(&targets(&[&[1, 2, 3]]), 1);
    it.run(copy);
    let demotion = it.submit(&request(GoalKind::Demote, &[1]), 1);
    assert_eq!(it.run(demotion), None);
    assert!(
        it.finish(demotion)
            .unwrap()
            .contains("t1:0 is led by broker 1")
    );
    assert_eq!(it.row(key(0, 0)).leader, Some(BrokerId(2)));
    assert_eq!(it.finish(copy), None);
}

#[test]
fn submission_resumes_its_goal_and_a_retry_is_recognised() {
    let mut it = cluster(2);
    let drain = request(GoalKind::Drain, &[1]);
    let (id, mut writes) = it.submission(&drain, 1).unwrap();
    let is_known = |it: &Controller| jobs::submitted(it.image.jobs(), Uuid::from_u128(1)).is_some();
    writes.truncate(1);
    assert!(it.commit(writes) && !is_known(&it));
    it.run(id);
    it.set_state(id, JobState::Paused);
    assert!(is_known(&it) && it.image.is_cordoned(BrokerId(1)));
    assert_eq!(it.submit(&drain, 2), id);
    assert_eq!(it.finish(id), None);
    assert_eq!(it.job(id).progress.completed, 2);
}

#[test]
fn partly_stored_file_starts_nothing_and_can_be_submitted_again() {
    let mut it = cluster(1_700);
    let rows: Vec<&[u32]> = vec![&[2, 1]; 1_700];
    let (id, mut writes) = it.submission(&targets(&rows), 1).unwrap();
    writes.truncate(1);
    assert!(it.commit(writes));
    assert!(it.finish(id).is_some());
    assert!(jobs::submitted(it.image.jobs(), Uuid::from_u128(1)).is_none());
    let id = it.submit(&targets(&rows), 1);
    assert_eq!(it.finish(id), None);
    assert_eq!(it.job(id).progress.completed, 1_700);
    assert!(
        it.image
            .partitions()
            .all(|row| row.leader == Some(BrokerId(2)))
    );
}

#[test]
fn new_plan_with_an_unconfirmed_check_fails_the_job() {
    let mut it = cluster(1);
    let id = it.submit(&request(GoalKind::Drain, &[1]), 1);
    let mut strict = it.job(id).clone();
    strict.spec.accepted.clear();
    it.sizes = Snapshot::unknown("no broker responds");
    assert!(it.commit(jobs::plan_again(&strict, it.observed())));
    assert!(it.finish(id).unwrap().contains("was not confirmed"));
}

#[test]
fn restored_job_takes_no_step_until_it_is_resumed() {
    let mut it = cluster(1);
    let id = it.submit(&request(GoalKind::Drain, &[1]), 1);
    start_new_history_at(&mut it.image, LogIndex(1_000)).unwrap();
    assert_eq!(it.decide(id), Err(Reason::Stale));
    it.set_state(id, JobState::Running);
    assert_eq!(it.finish(id), None);
}

#[test]
fn file_keeps_the_replicas_that_a_partition_has_gained() {
    let mut it = cluster(1);
    let id = it.submit(&targets(&[&[3, 2]]), 1);
    assert!(it.reassign(key(0, 0), &[1, 2, 4]));
    assert!(it.finish(id).unwrap().contains("gained replicas"));
    assert_eq!(it.row(key(0, 0)).target(), ids(&[1, 2, 4]));
}

#[test]
fn increase_may_lower_the_minimum_again_only_in_the_same_job() {
    for (state, is_skipped) in [(JobState::Paused, false), (JobState::Cancelling, true)] {
        let mut it = Controller::new(10, &[&[&[1], &[2]]]);
        let mut asked = request(GoalKind::ReplicationFactor, &[]);
        asked.goal.replication_factor = 2;
        let id = it.submit(&asked, 1);
        it.run(id);
        it.catch_up(it.moving()[0]);
        it.set_state(id, state);
        it.run(id);
        let id = it.submit(&asked, 1);
        assert_eq!(it.finish(id).is_some(), is_skipped);
    }
}

#[test]
fn wave_looks_only_so_far_ahead_while_copies_are_running() {
    let mut it = cluster(5_010);
    let mut rows: Vec<&[u32]> = vec![&[1, 3]; 5_009];
    rows.push(&[2, 1]);
    let id = it.submit(&targets(&rows), 50);
    assert_eq!(it.run(id), Some(Reason::Copies));
    assert_eq!(it.job(id).pending_count(), 5_008);
}

#[test]
fn adopted_copy_is_made_writable() {
    for level in [10, 11] {
        let (mut it, partition) = (Controller::new(level, &[&[&[1]]]), key(0, 0));
        assert!(it.reassign(partition, &[2]));
        let id = it.submit(&targets(&[&[2]]), 1);
        it.run(id);
        assert_eq!(it.image.min_insync_replicas(partition.0), 1);
        assert_eq!(it.finish(id), None);
        assert_eq!(it.image.min_insync_replicas(partition.0), 2);
    }
}

#[test]
fn job_warns_when_another_client_replaces_its_throttle() {
    let (mut it, mut asked) = (cluster(1), targets(&[&[1, 3]]));
    asked.throttle = Some(5000);
    let id = it.submit(&asked, 1);
    it.run(id);
    assert!(it.apply(set("brokers/3", throttle::RATES[1], "9000")));
    it.run(id);
    let warnings = it.job(id).progress.warnings.concat();
    assert!(warnings.contains("a throttle on broker 3"), "{warnings}");
    assert_eq!(throttle::rate_of_job(&it.image, it.job(id)), Some(9000));
}

#[test]
fn goal_gives_up_if_its_moves_keep_being_undone() {
    let mut it = cluster(1);
    let mut asked = request(GoalKind::ReplicationFactor, &[]);
    asked.goal.replication_factor = 3;
    let id = it.submit(&asked, 1);
    for _ in 0..=20 {
        assert_eq!(it.run(id), Some(Reason::Copies));
        it.catch_up(key(0, 0));
        assert!(it.commit(it.decide(id).unwrap()));
        assert!(it.reassign(key(0, 0), &[1, 2]));
        it.catch_up(key(0, 0));
    }
    assert!(it.finish(id).unwrap().contains("after 20 plans"));
}

#[test]
fn restored_job_resumes_although_its_move_was_abandoned() {
    for submits_again in [false, true] {
        let (mut it, drain) = (cluster(2), request(GoalKind::Drain, &[1]));
        let id = it.submit(&drain, 2);
        it.run(id);
        start_new_history_at(&mut it.image, LogIndex(1_000)).unwrap();
        assert!(it.reassign(key(0, 0), &[]));
        it.catch_up(key(0, 1));
        if submits_again {
            assert_eq!(it.submit(&drain, 2), id);
        } else {
            it.set_state(id, JobState::Running);
        }
        assert_eq!(it.finish(id), None);
        assert_eq!(it.job(id).progress.completed, 2);
    }
}

#[test]
fn quarantined_broker_can_be_drained_and_is_no_target() {
    let mut it = Controller::new(10, &[&[&[1, 2, 3], &[2, 1, 3]], &[&[1]]]);
    let sick = [BrokerId(1), BrokerId(4)];
    for id in sick {
        assert!(it.apply(SetQuarantine::manual(id, "")));
    }
    let id = it.submit(&request(GoalKind::Drain, &[1]), 2);
    assert_eq!(it.finish(id), None);
    assert!(it.image.partitions_on_any(&sick).is_empty());
}

#[test]
fn move_to_a_quarantined_broker_holds_up_no_other_and_completes_on_probation() {
    let mut it = cluster(2);
    let enter = |it: &mut Controller, stage: Stage| {
        let broker = it.image.broker(BrokerId(3)).unwrap();
        let command = SetQuarantine::automatic(broker, Some(stage), "stuck", 0);
        assert!(it.apply(command));
    };
    let id = it.submit(&targets(&[&[3, 1], &[1, 4]]), 1);
    it.run(id);
    assert_eq!(it.moving(), [key(0, 0)]);
    enter(&mut it, Stage::Quarantined);
    it.run(id);
    assert_eq!(it.moving(), [key(0, 0), key(0, 1)]);
    enter(&mut it, Stage::Probation);
    assert_eq!(it.finish(id), None);
    assert_eq!(it.row(key(0, 0)).leader, Some(BrokerId(1)));
    let warnings = it.job(id).progress.warnings.concat();
    assert!(warnings.contains("Broker 3 is on probation"), "{warnings}");
}

#[test]
fn copy_that_awaits_only_a_heartbeat_makes_room_for_the_next() {
    let mut kafka = fixtures::serving(BROKERS);
    kafka.expect(Command::SetLogComparison(SetLogComparison::to(true)));
    kafka.expect(Command::CreateTopic(CreateTopic {
        topic_id: key(0, 0).0,
        ..create_assigned("t0", &[&[1, 2], &[1, 2], &[1, 2]])
    }));
    let mut it = cluster(1);
    it.image = kafka.image;
    let id = it.submit(&targets(&[&[1, 3], &[1, 4], &[1, 5]]), 1);
    it.run(id);
    assert_eq!(it.moving(), [key(0, 0)]);
    it.catch_up(key(0, 0));
    it.run(id);
    assert_eq!(it.moving(), [key(0, 0), key(0, 1)]);
}
