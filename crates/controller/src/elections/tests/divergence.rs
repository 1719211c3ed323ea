//! Elections among logs that may have different records at the same offsets.

use dmq_metadata::fixtures::set;
use dmq_metadata::{
    BrokerId, Election, LogIndex, MIN_INSYNC_REPLICAS, PARTITION_EPOCH_GAP, start_new_history_at,
};

use super::{Scene, elect, end};

/// Broker 3 leads in epoch 1 and dies. Broker 1 leads again in epoch 2, with broker 2 in sync.
fn after_brief_leader() -> Scene {
    let mut scene = Scene::new();
    scene.run(set("t", MIN_INSYNC_REPLICAS, "1"));
    scene.run(elect("t", 0, Election::Designated(BrokerId(3))));
    scene.cluster.fence(3);
    scene
}

#[test]
fn replica_that_left_earlier_wins_only_if_it_extends_the_other_log() {
    for (stale, earlier_part, winner) in [
        (end(1, 101), None, 1),
        (end(1, 400), Some(end(0, 100)), 1),
        (end(1, 400), Some(end(0, 300)), 3),
        (end(0, 400), None, 3),
    ] {
        let mut scene = after_brief_leader();
        scene.logs = [end(0, 300), end(0, 200), stale].map(Some);
        scene.earlier_parts[2] = earlier_part;
        scene.crash(&[1, 2, 3]);
        assert_eq!(scene.tick(0).is_none(), earlier_part.is_some());
        assert_eq!(scene.tick(1), Some(winner), "{stale:?}, {earlier_part:?}");
        scene.expect_event("; 1 chose the longest log of all replicas");
    }
}

#[test]
fn second_question_is_awaited_like_the_first() {
    let mut scene = after_brief_leader();
    scene.logs = [end(0, 300), end(0, 200), end(1, 400)].map(Some);
    scene.crash(&[1, 2, 3]);
    assert_eq!(scene.wait(0), None);
}

#[test]
fn record_of_a_later_leader_counts_like_having_been_in_sync_with_it() {
    let mut scene = Scene::new();
    scene.run(set("t", MIN_INSYNC_REPLICAS, "1"));
    // Broker 2 leaves first, but then copies records from broker 3, which leads in epoch 1.
    scene.cluster.set_isr("t", 0, &[1, 3]);
    scene.cluster.fence(1);
    scene.logs = [end(0, 400), end(1, 300), end(0, 100)].map(Some);
    scene.crash(&[1, 2, 3]);
    assert_eq!(scene.tick(0), Some(2));
}

#[test]
fn diverged_log_does_not_stand_in_for_an_absent_replica() {
    for (last, leader) in [(end(1, 400), None), (end(2, 400), Some(3))] {
        let mut scene = after_brief_leader();
        scene.cluster.fence(2);
        scene.logs[0] = Some(end(0, 300));
        assert_eq!([scene.tick(1), scene.tick(3)], [Some(1); 2]);
        scene.register(3);
        scene.cluster.unfence(3);
        scene.logs[2] = Some(last);
        scene.earlier_parts[2] = Some(end(0, 100));
        scene.crash_leader(100);
        assert_eq!(scene.tick(10).or(scene.tick(11)), leader);
    }
}

#[test]
fn isr_of_a_backup_counts_only_once_the_restored_partition_has_been_written() {
    for is_written in [false, true] {
        let mut scene = Scene::new();
        start_new_history_at(&mut scene.cluster.image, LogIndex(1 << 32)).unwrap();
        let stale_epoch = if is_written {
            scene.run(elect("t", 0, Election::Designated(BrokerId(3))));
            scene.cluster.fence(3);
            PARTITION_EPOCH_GAP + 1
        } else {
            // Broker 3 had left the ISR after the backup, but now seems to be the last to leave.
            scene.cluster.fence(1);
            1
        };
        scene.logs = [end(2, 210), end(2, 210), end(stale_epoch, 11)].map(Some);
        scene.crash(&[1, 2, 3]);
        assert_eq!(scene.tick(0), Some(1), "{is_written}");
    }
}
