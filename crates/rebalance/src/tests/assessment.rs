//! Tests the assessment of goals and plan files.

use dmq_ids::Rng;
use dmq_metadata::Principal;
use dmq_metadata::fixtures::{commit, edit_job};
use dmq_metadata::moves::{CheckKind, Goal, GoalKind, JobEdit, JobId, JobSpec, Move};

use super::kafka::{CAPACITY, Kafka, ids, key};
use crate::assessment::{Assessment, PlanRequest, assess, resolve_file};
use crate::disks::Forecast;

fn drain(brokers: &[u32]) -> PlanRequest {
    PlanRequest::new(Goal {
        kind: GoalKind::Drain,
        brokers: ids(brokers),
        ..Goal::default()
    })
}

/// Returns a file that moves partitions to broker 2.
fn file(kafka: &Kafka, numbers: &[u32]) -> PlanRequest {
    let entries = numbers.iter().map(|it| ("t", *it, &[2_u32][..]));
    let moves = resolve_file(&kafka.image, entries).unwrap();
    let mut request = PlanRequest::new(Goal::file(&moves));
    request.moves = Some(moves);
    request
}

fn alone(kafka: &Kafka, request: &PlanRequest) -> Assessment {
    assess(&kafka.image, &kafka.sizes(), request).unwrap()
}

fn kinds(plan: &Assessment) -> Vec<CheckKind> {
    plan.checks.iter().map(|it| it.0).collect()
}

#[test]
fn plan_follows_kafka_into_the_directory_with_the_fewest_partitions() {
    let kafka = Kafka::new(&[
        (1, vec![100; 4]),
        (2, vec![620]),
        (2, vec![1; 9]),
        (3, vec![20; 20]),
    ]);
    let forced = alone(&kafka, &file(&kafka, &[0, 1, 2, 3]));
    assert_eq!(kinds(&forced), [CheckKind::DiskLimit]);
    assert_eq!(forced.brokers[1].percent, Some(58));
    assert_eq!(forced.brokers[1].fullest, Some((114, "/0".to_owned())));

    let planned = alone(&kafka, &drain(&[1]));
    assert_eq!((planned.moves.len(), planned.skipped), (4, 0));
    assert_eq!(planned.brokers[1].fullest, Some((80, "/0".to_owned())));
    assert!(planned.checks.is_empty());
}

#[test]
fn drain_onto_several_disks_plans_and_completes() {
    for seed in 0..50 {
        let mut rng = Rng::new(seed);
        let sources: Vec<u64> = (0..60).map(|_| rng.between(1, 55)).collect();
        let mut disks = vec![(1, sources.clone())];
        disks.extend((1..=4).map(|it| (2, vec![10 * it])));
        let mut kafka = Kafka::new(&disks);
        let mut pending = alone(&kafka, &drain(&[1, 3])).job_moves();
        assert_eq!(pending.len(), 60, "seed {seed}");
        while !pending.is_empty() {
            let (image, sizes, count) = (kafka.image.clone(), kafka.sizes(), pending.len());
            let mut forecast = Forecast::new(&image, &sizes);
            pending.retain(|it| {
                let number = it.partition.1.0;
                let starts = forecast
                    .admit(kafka.partition(number), &it.to, 85, false)
                    .is_ok();
                if starts {
                    kafka.reassign(number, &[2]);
                    kafka.set_isr(number, &[1, 2]);
                    let at = kafka.create(2, (number, sources[number as usize]), &mut rng);
                    assert!(kafka.disks[at].used() * 100 <= CAPACITY * 85, "seed {seed}");
                }
                !starts
            });
            assert!(pending.len() < count, "seed {seed}");
        }
    }
}

#[test]
fn pending_moves_count_for_other_plans_but_not_twice() {
    let mut kafka = Kafka::new(&[(1, vec![500]), (2, vec![]), (3, vec![500])]);
    let edit = JobEdit {
        id: JobId(7),
        spec: Some(JobSpec::new(Principal::anonymous(), drain(&[1]).goal)),
        append: alone(&kafka, &drain(&[1])).job_moves(),
        ..JobEdit::default()
    };
    let mut previewed = drain(&[3]);
    previewed.moves = Some(alone(&kafka, &previewed).job_moves());
    commit(&mut kafka.image, edit_job(edit));
    let beside = |request: PlanRequest| assess(&kafka.image, &kafka.sizes(), &request).unwrap();
    let other = beside(drain(&[3]));
    assert_eq!((other.moves.len(), other.skipped), (0, 1));
    assert!(other.warnings.iter().any(|it| it.contains("job 7")));

    for late in [previewed, file(&kafka, &[1])] {
        assert_eq!(kinds(&beside(late)), [CheckKind::DiskLimit]);
    }
    for same in [drain(&[1]), drain(&[1, 3]), file(&kafka, &[0])] {
        let plan = beside(same);
        assert_eq!((plan.moves.len(), plan.brokers[1].percent), (1, Some(56)));
    }
}

#[test]
fn increase_that_several_jobs_share_counts_once() {
    let mut kafka = Kafka::new(&[(1, vec![500]), (2, vec![]), (3, vec![])]);
    let increase = |topic: &str| Goal {
        kind: GoalKind::ReplicationFactor,
        replication_factor: 3,
        topics: vec![topic.to_owned()],
        ..Goal::default()
    };
    for (id, topic) in [(1, "t"), (2, "t*")] {
        let edit = JobEdit {
            id: JobId(id),
            spec: Some(JobSpec::new(Principal::anonymous(), increase(topic))),
            append: vec![Move::new(key(0), ids(&[1]), ids(&[1, 2, 3]))],
            ..JobEdit::default()
        };
        commit(&mut kafka.image, edit_job(edit));
    }
    for request in [PlanRequest::new(increase("*")), drain(&[3])] {
        let plan = assess(&kafka.image, &kafka.sizes(), &request).unwrap();
        assert_eq!((plan.skipped, plan.brokers[1].percent), (0, Some(56)));
    }
}

#[test]
fn file_and_drain_have_the_same_check_for_unknown_space() {
    let kafka = Kafka::new(&[(1, vec![100])]);
    let [goal, file] = [drain(&[1, 3]), file(&kafka, &[0])].map(|it| alone(&kafka, &it));
    assert_eq!(kinds(&file), [CheckKind::UnknownFreeSpace]);
    assert_eq!(file.checks, goal.checks);
}

#[test]
fn file_keeps_its_order_and_leaves_out_what_has_started() {
    let mut kafka = Kafka::new(&[(1, vec![10, 20, 30]), (2, vec![40])]);
    kafka.reassign(1, &[2]);
    let plan = alone(&kafka, &file(&kafka, &[3, 2, 1, 0]));
    assert_eq!((plan.bytes, plan.reached.len()), (Some(40), 2));
    let expected = [1, 2, 0].map(|it| Move::new(key(it), ids(&[1]), ids(&[2])));
    assert_eq!(plan.job_moves(), expected);
    let change = plan.brokers[1].change;
    assert_eq!((change.before.replicas, change.after.replicas), (2, 4));
}

#[test]
fn previewed_moves_are_kept_with_their_skips_unless_they_are_outdated() {
    let mut kafka = Kafka::new(&[(1, vec![10, 800]), (2, vec![]), (3, vec![100; 3])]);
    let moves = vec![Move::new(key(0), ids(&[1]), ids(&[3]))];
    let mut request = drain(&[1]);
    request.moves = Some(moves.clone());
    let plan = alone(&kafka, &request);
    assert_eq!((plan.job_moves(), plan.skipped), (moves, 1));
    kafka.reassign(0, &[2]);
    assert!(alone(&kafka, &request).moves.is_empty());
}

#[test]
fn preview_that_lacks_a_partition_of_its_goal_is_replaced() {
    let mut kafka = Kafka::new(&[(1, vec![10])]);
    kafka.reassign(0, &[1, 2]);
    kafka.set_isr(0, &[1, 2]);
    let (mut increase, mut demote) = (drain(&[]), drain(&[1]));
    increase.goal.kind = GoalKind::ReplicationFactor;
    increase.goal.replication_factor = 3;
    demote.goal.kind = GoalKind::Demote;
    for mut request in [increase, demote] {
        request.moves = Some(Vec::new());
        assert_eq!(alone(&kafka, &request).moves.len(), 1);
    }
}

#[test]
fn missing_topic_or_broker_fails_only_the_first_plan() {
    let kafka = Kafka::new(&[(1, vec![10])]);
    let mut gone = drain(&[1]);
    gone.goal.topics.push("gone".to_owned());
    for mut request in [gone, drain(&[9])] {
        assert!(assess(&kafka.image, &kafka.sizes(), &request).is_err());
        request.is_first = false;
        assert!(alone(&kafka, &request).moves.is_empty());
    }
}
