//! Jobs during which partitions are added, and brokers are demoted, uncordoned or quarantined.

use dmq_ids::Rng;
use dmq_metadata::{CreatePartitions, SetCordon, SetQuarantine};

use super::*;

fn factor(replication_factor: u32) -> PlanRequest {
    let mut asked = request(GoalKind::ReplicationFactor, &[]);
    asked.goal.replication_factor = replication_factor;
    asked
}

impl Controller {
    fn add_partition(&mut self) -> bool {
        let topic = self.image.topic_by_id(key(0, 0).0).unwrap();
        let replicas = (1..=topic.replication_factor).map(BrokerId).collect();
        self.apply(Command::CreatePartitions(CreatePartitions {
            topic: TopicRef::Id(topic.id),
            count: topic.partition_count + 1,
            assigned: Some(vec![replicas]),
        }))
    }

    fn set_cordon(&mut self, id: u32, cordoned: bool) {
        let broker_id = BrokerId(id);
        assert!(self.apply(Command::SetCordon(SetCordon {
            broker_id,
            cordoned
        })));
    }

    /// Returns a broker that a pending move would copy to.
    fn next_target(&self, id: JobId) -> BrokerId {
        self.job(id)
            .pending()
            .find_map(|(_, it)| it.added().next())
            .unwrap()
    }
}

#[test]
fn increase_includes_the_partitions_that_are_added_meanwhile() {
    let mut it = Controller::new(10, &[&[&[1], &[2]]]);
    let id = it.submit(&factor(3), 1);
    assert!(it.add_partition());
    assert_eq!(it.row(key(0, 2)).replicas.len(), 1);
    assert_eq!(it.finish(id), None);
    assert!(it.image.partitions().all(|row| row.replicas.len() == 3));
}

#[test]
fn rebalance_includes_a_broker_that_is_uncordoned_meanwhile() {
    let mut it = cluster(10);
    it.set_cordon(5, true);
    let id = it.submit(&request(GoalKind::Rebalance, &[]), 1);
    it.run(id);
    it.set_cordon(5, false);
    assert_eq!(it.finish(id), None);
    assert_eq!(it.image.partitions_on_any(&[BrokerId(5)]).len(), 4);
}

#[test]
fn rebalance_by_bytes_is_not_planned_again_without_sizes() {
    let mut it = cluster(10);
    it.set_cordon(5, true);
    it.measure(100);
    let id = it.submit(&request(GoalKind::Rebalance, &[]), 1);
    it.run(id);
    it.catch_up(it.moving()[0]);
    it.measure(100);
    it.run(id);
    it.sizes = Snapshot::default();
    it.set_cordon(5, false);
    let error = it.finish(id).unwrap();
    assert!(error.contains("failed to verify the balance"), "{error}");
    assert!(it.image.partitions_on_any(&[BrokerId(5)]).is_empty());
}

#[test]
fn drain_and_demotion_fail_once_their_broker_is_uncordoned() {
    for kind in [GoalKind::Drain, GoalKind::Demote] {
        let mut it = cluster(2);
        let id = it.submit(&request(kind, &[1]), 1);
        it.set_cordon(1, false);
        assert!(it.finish(id).unwrap().contains("broker 1 was uncordoned"));
        assert!(
            it.image
                .partitions()
                .all(|row| row.replicas == ids(&[1, 2]))
        );
    }
}

#[test]
fn broker_that_is_demoted_meanwhile_gets_no_leader() {
    for replicas in [&[1_u32][..], &[1, 2]] {
        let mut it = Controller::new(10, &[&[replicas; 8]]);
        let id = it.submit(&request(GoalKind::Drain, &[1]), 1);
        let demoted = it.job(id).pending().next().unwrap().1.to[0];
        assert!(it.apply(Command::DemoteBroker(dmq_metadata::DemoteBroker {
            broker_id: demoted
        })));
        assert_eq!(it.finish(id), None);
        assert!(it.image.partitions().all(|row| row.leader != Some(demoted)));
    }
}

#[test]
fn file_waits_for_a_quarantined_target_and_a_goal_finds_another() {
    for (asked, waits) in [
        (targets(&[&[3, 2]]), true),
        (request(GoalKind::Drain, &[1]), false),
    ] {
        let mut it = cluster(1);
        let id = it.submit(&asked, 1);
        let sick = it.next_target(id);
        assert!(it.apply(SetQuarantine::manual(sick, "")));
        assert!(matches!(it.run(id), Some(Reason::Quarantined { .. })));
        it.now = it.now.after_ms(90_000);
        it.run(id);
        assert_eq!(it.moving().is_empty(), waits);
        assert!(!it.image.has_replicas_on(sick));
        assert!(it.apply(SetQuarantine::release(sick)));
        assert_eq!(it.finish(id), None);
    }
}

#[test]
fn completed_job_leaves_nothing_to_plan_whatever_changed_meanwhile() {
    let goals = [
        factor(3),
        request(GoalKind::Drain, &[1]),
        request(GoalKind::Demote, &[1]),
        request(GoalKind::Rebalance, &[]),
        request(GoalKind::RebalanceLeaders, &[]),
    ];
    let mut completed = 0;
    for (seed, asked) in (0..100).zip(goals.iter().cycle()) {
        let mut rng = Rng::new(seed);
        let mut it = cluster(6);
        let id = it.submit(asked, 2);
        for turn in 0..300 {
            let broker = BrokerId(2 + rng.scaled(BROKERS - 1));
            match rng.below(8) {
                _ if turn > 6 => false,
                0 | 1 => it.add_partition(),
                2 => it.apply(Command::DemoteBroker(dmq_metadata::DemoteBroker {
                    broker_id: broker,
                })),
                3 => it.apply(SetQuarantine::manual(broker, "")),
                _ => false,
            };
            if turn == 12 {
                for id in 1..=BROKERS {
                    it.apply(SetQuarantine::release(BrokerId(id)));
                }
            }
            let before = it.clone();
            assert!(it.commit(it.decide(id).unwrap_or_default()));
            for row in before.image.partitions() {
                let mut added = it
                    .row(row.key())
                    .replicas
                    .iter()
                    .filter(|id| !row.is_replica(**id));
                assert!(!added.any(|id| it.image.is_quarantined(*id)), "seed {seed}");
            }
            if it.job(id).state.is_finished() {
                break;
            }
            for row in before.image.partitions() {
                it.catch_up(row.key());
            }
            // A change between a rebalance's last plan and its end counts as a later one.
            if it.job(id).pending_count() == 0 && it.moving().is_empty() && it.run(id).is_none() {
                break;
            }
        }
        let job = it.job(id);
        assert!(job.state.is_finished(), "seed {seed}");
        if let Some(error) = &job.progress.error {
            assert!(!error.contains("after 20 plans"), "seed {seed}");
        } else {
            let plan = assess(&it.image, &it.sizes, asked).unwrap();
            assert!(plan.moves.is_empty(), "seed {seed}: {:?}", plan.moves);
            completed += 1;
        }
    }
    assert!(completed > 60, "{completed}");
}
