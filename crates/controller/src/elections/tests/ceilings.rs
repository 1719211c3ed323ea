//! Which replicas an election need not wait for, because they were out of sync before the outage.

use dmq_ids::Rng;
use dmq_metadata::fixtures::{assigned, by_name, kafka_broker, reassign, set};
use dmq_metadata::{
    BrokerId, BrokerIncarnation, Command, DeleteTopic, DirectoryId, Election, LogIndex,
    MIN_INSYNC_REPLICAS, start_new_history_at,
};
use uuid::Uuid;

use super::gaps::gapped;
use super::{Scene, TIMEOUT, UNCLEAN, YEAR, elect, end};
use crate::elections::LogEnds;

impl Scene {
    /// Returns the end offset of each replica's ceiling.
    fn ceilings(&self) -> [Option<u64>; 3] {
        let partition = self.cluster.partition("t", 0);
        let ceiling = |id| self.cluster.image.ceiling(&partition, BrokerId(id));
        [1, 2, 3].map(|id| ceiling(id).map(|ceiling| ceiling.end_offset))
    }

    fn stored_ceilings(&self) -> usize {
        let rows = self.cluster.image.properties();
        rows.filter(|row| row.name.starts_with("ceiling.")).count()
    }

    /// Restarts a broker without the directory of its replica.
    fn lose_disk(&mut self, id: u32) {
        self.cluster.fence(id);
        let mut registration = kafka_broker(id);
        let run = Uuid::from_u64_pair(3, self.cluster.image.index().0);
        registration.incarnation = Some(BrokerIncarnation(run));
        registration.kafka.as_mut().unwrap().directories = vec![DirectoryId::from_u128(7_000)];
        self.run(Command::RegisterBroker(registration));
        self.cluster.unfence(id);
    }
}

#[test]
fn replica_that_left_earlier_is_awaited_only_if_it_may_have_more() {
    for (unclean, after_timeout) in [("false", None), ("true", Some(1))] {
        for (before, after) in [(0, 0), (5, 5), (5, 9), (5, 4)] {
            let mut scene = Scene::with_lonely_leader(before);
            scene.run(set("t", UNCLEAN, unclean));
            scene.restart_nodes();
            scene.crash_leader(after);
            let leaders = [10, 10 + TIMEOUT].map(|second| scene.tick(second));
            if after >= before {
                assert_eq!(leaders, [Some(1); 2], "{before} to {after}");
            } else {
                assert_eq!(leaders, [None, after_timeout]);
            }
        }
    }
}

#[test]
fn log_with_a_gap_below_the_ceiling_waits() {
    for (offset, leader) in [(4, None), (5, Some(1))] {
        let mut scene = Scene::with_lonely_leader(5);
        scene.crash_leader(9);
        scene.logs[0] = Some(gapped(offset, offset, 9));
        assert_eq!(scene.wait(10), leader);
    }
}

#[test]
fn eligible_replica_that_left_earlier_is_awaited_only_if_it_may_have_more() {
    for (after, leader) in [(5, Some(1)), (4, None)] {
        let mut scene = Scene::new();
        scene.run(Command::FenceBrokers(scene.cluster.sessions(&[2, 3])));
        assert_eq!([scene.tick(1), scene.tick(3)], [Some(1); 2]);
        scene.crash_leader(after);
        assert!(scene.cluster.partition("t", 0).has_clean_replica());
        assert_eq!(scene.wait(10), leader);
    }
}

#[test]
fn replica_on_a_failed_disk_is_not_awaited_even_after_its_broker_restarts() {
    let mut scene = Scene::new();
    scene.run(set("t", MIN_INSYNC_REPLICAS, "1"));
    scene.lose_disk(3);
    assert_eq!([scene.tick(1), scene.tick(3)], [Some(1); 2]);
    scene.cut_power();
    scene.restart_nodes();
    scene.lose_disk(3);
    for id in [1, 2] {
        scene.register(id);
        scene.cluster.unfence(id);
    }
    assert_eq!(scene.tick(0), Some(2));
}

#[test]
fn running_replica_is_awaited_unless_it_was_out_of_sync_for_a_minute() {
    for (outage_at, leader) in [(60, None), (61, Some(2))] {
        let mut scene = Scene::new();
        scene.cluster.set_isr("t", 0, &[1, 2]);
        assert_eq!([scene.tick(1), scene.tick(outage_at)], [Some(1); 2]);
        scene.crash(&[1, 2]);
        assert_eq!(scene.wait(outage_at), leader);
    }
}

#[test]
fn running_replica_that_does_not_respond_is_named_and_awaited_only_if_it_may_have_more() {
    for (after, leader) in [(5, Some(1)), (4, None)] {
        let mut scene = Scene::new();
        scene.run(set("t", MIN_INSYNC_REPLICAS, "1"));
        scene.cluster.set_isr("t", 0, &[1]);
        scene.logs = [Some(end(0, 5)), Some(end(0, 2)), None];
        assert_eq!([scene.tick(1), scene.tick(61)], [Some(1); 2]);
        scene.cluster.fence(1);
        scene.register(1);
        scene.logs[0] = Some(end(0, after));
        scene.cluster.unfence(1);
        assert_eq!(scene.tick(70), None);
        let unanswered = scene.elections.unanswered(&scene.cluster.image);
        assert_eq!(unanswered, [BrokerId(3)].into());
        assert_eq!(scene.wait(70), leader);
    }
}

#[test]
fn ceiling_ends_when_its_replica_returns_rejoins_or_leaves() {
    let changes: [fn(&mut Scene); 4] = [
        |scene| drop(scene.cluster.unfence(2)),
        |scene| scene.cluster.set_isr("t", 0, &[1, 3]),
        |scene| {
            scene.run(reassign("t", 0, &[1, 3]));
            scene.heartbeat(1);
        },
        |scene| {
            scene.run(Command::DeleteTopic(DeleteTopic::new(by_name("t"))));
        },
    ];
    for (change, left) in changes.into_iter().zip([1, 1, 1, 0]) {
        let mut scene = Scene::with_lonely_leader(5);
        scene.cluster.unfence(3);
        scene.wait(10);
        assert_eq!(scene.ceilings(), [None, Some(5), Some(5)]);
        change(&mut scene);
        assert_eq!(scene.stored_ceilings(), left);
    }
}

#[test]
fn ceiling_is_not_stored_if_its_replica_was_in_sync_after_the_leader_responded() {
    let mut scene = Scene::new();
    scene.cluster.set_isr("t", 0, &[1, 2]);
    scene.tick(1);
    let command = scene.round(YEAR).1.remove(0);
    scene.cluster.set_isr("t", 0, &[1, 2, 3]);
    scene.cluster.set_isr("t", 0, &[1, 2]);
    scene.run(command);
    assert_eq!(scene.stored_ceilings(), 0);
}

#[test]
fn leader_is_asked_only_once_it_knows_that_the_replica_is_out_of_sync() {
    let mut scene = Scene::new();
    scene.cluster.set_isr("t", 0, &[1, 2]);
    scene.tick(1);
    scene.cluster.set_isr("t", 0, &[1, 2, 3]);
    scene.read_offset = Some(scene.cluster.image.kafka_offset());
    scene.run(Command::FenceBrokers(scene.cluster.sessions(&[2, 3])));
    scene.cluster.unfence(3);
    scene.wait(2);
    assert_eq!(scene.ceilings(), [None; 3]);
    scene.read_offset = None;
    scene.tick(2 * YEAR);
    assert_eq!(scene.ceilings(), [None, Some(5), Some(5)]);
}

#[test]
fn ceiling_from_a_backup_does_not_count() {
    let mut scene = Scene::with_lonely_leader(5);
    start_new_history_at(&mut scene.cluster.image, LogIndex(1 << 32)).unwrap();
    assert_eq!(scene.ceilings(), [None; 3]);
}

#[test]
fn later_leader_lowers_a_ceiling_but_does_not_raise_it() {
    for (offset, ceiling) in [(3, 3), (9, 5)] {
        let mut scene = Scene::with_lonely_leader(5);
        scene.crash_leader(offset);
        let partition = scene.cluster.partition("t", 0);
        let choice = LogEnds::default().choose(&scene.cluster.image, &partition);
        scene.run(elect("t", 0, Election::LongestLog(choice.unwrap())));
        scene.wait(20);
        assert_eq!(scene.ceilings(), [None, Some(ceiling), Some(ceiling)]);
        assert!(scene.round(2 * YEAR).0.is_empty());
    }
}

#[test]
fn leaders_are_asked_once_and_with_a_backoff_if_that_fails() {
    for (response, rounds) in [(Some(end(0, 5)), 1), (None, 5)] {
        let mut scene = Scene::new();
        scene.cluster.fence(3);
        scene.logs[0] = response;
        let asks = |second: &u64| {
            let (questions, commands) = scene.round(*second);
            for command in commands {
                scene.run(command);
            }
            !questions.is_empty()
        };
        assert_eq!((1..100).filter(asks).count(), rounds);
    }
}

#[test]
fn election_that_waits_does_not_keep_other_partitions_from_their_ceilings() {
    let mut scene = Scene::new();
    scene.logs[1] = None;
    scene.crash(&[1, 2, 3]);
    scene.run(assigned("other", &[&[1, 3]]));
    scene.cluster.fence(3);
    for second in 1..100 {
        assert_eq!(scene.tick(second), None);
    }
    assert_eq!(scene.stored_ceilings(), 1);
}

#[test]
fn replica_that_was_added_while_its_broker_was_down_is_not_awaited() {
    for (was_alive, leader) in [(false, Some(2)), (true, None)] {
        let mut scene = Scene::new();
        scene.run(reassign("t", 0, &[1, 2]));
        scene.heartbeat(1);
        scene.cluster.fence(3);
        scene.run(reassign("t", 0, &[1, 2, 3]));
        if was_alive {
            scene.cluster.unfence(3);
        }
        scene.crash(&[1, 2]);
        assert_eq!(scene.wait(1), leader);
    }
}

#[test]
fn early_election_never_passes_over_a_longer_log() {
    let mut early = 0;
    for seed in 0..200 {
        let mut rng = Rng::new(seed);
        let mut scene = Scene::with_lonely_leader(5);
        let mut written = 5;
        for second in 3..10 {
            written += rng.between(0, 2);
            scene.logs[0] = Some(end(0, written));
            match rng.below(8) {
                0 => scene.restart_nodes(),
                // The follower catches up between two rounds.
                1 => {
                    scene.cluster.unfence(2);
                    scene.logs[1] = scene.logs[0];
                    scene.cluster.fence(2);
                }
                _ => {}
            }
            scene.tick(second);
        }
        scene.crash_leader(rng.between(4, written));
        if scene.tick(10).is_some() {
            let is_longest = scene.logs.iter().all(|log| *log <= scene.logs[0]);
            assert!(is_longest, "seed {seed}");
            early += 1;
        }
    }
    assert!(early > 20, "only {early} early elections");
}
