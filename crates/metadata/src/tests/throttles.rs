//! Tests for setting, sharing and removing replication throttles.

use dmq_ids::Rng;

use super::fixtures::{Cluster, assigned, brokers, configure, delete, edit_job, reassign, set};
use super::generators::one_of;
use crate::moves::{Goal, JobEdit, JobId, JobSpec, JobState, Move};
use crate::throttle::{self, Choice, LISTS, RATES};
use crate::undo::{Reconciler, Undo};
use crate::{BrokerId, Command, ConfigAction, Image, Operation, Principal, Scope, Transaction};

fn cluster() -> Cluster {
    let mut cluster = Cluster::with_brokers(4);
    for name in ["a", "b"] {
        cluster.expect(assigned(name, &[&[1], &[1]]));
    }
    cluster
}

fn write(cluster: &mut Cluster, then: Vec<Operation>) {
    cluster.expect(Command::Transaction(Transaction {
        then,
        ..Transaction::default()
    }));
}

fn step(cluster: &Cluster, topic: &str, partition: u32, to: u32) -> Move {
    let row = cluster.partition(topic, partition);
    Move::new(row.key(), row.replicas.clone(), brokers(&[to]))
}

fn start(cluster: &mut Cluster, topic: &str, partition: u32, to: u32) -> Move {
    let step = step(cluster, topic, partition, to);
    let start = throttle::start(&cluster.image, 5000, std::slice::from_ref(&step));
    cluster.expect(Command::Transaction(start));
    cluster.expect(reassign(topic, partition, &[to]));
    step
}

/// Runs a new controller.
fn reconcile(cluster: &mut Cluster) {
    let mut reconciler = Reconciler::default();
    for _ in 0..2 {
        for transaction in reconciler.due(&cluster.image) {
            cluster.expect(Command::Transaction(transaction));
        }
    }
    assert_eq!(reconciler.due(&cluster.image), []);
}

fn rates(cluster: &Cluster, id: u32) -> [&str; 2] {
    let scope = Scope::Broker(Some(BrokerId(id)));
    RATES.map(|name| cluster.image.property(&scope, name).unwrap_or_default())
}

fn lists(cluster: &Cluster, topic: &str) -> [String; 2] {
    let topic = cluster.topic(topic);
    LISTS.map(|name| topic.configs.own(name).unwrap_or_default().to_owned())
}

fn is_clean(cluster: &Cluster) -> bool {
    cluster
        .image
        .properties()
        .all(|row| row.scope == Scope::MoveJobs)
        && cluster.image.topics().all(|it| it.configs.is_empty())
}

/// Returns the image with a job for each rate, each of which has a move left.
fn with_jobs(cluster: &Cluster, rates: &[u64]) -> Image {
    let pending = Move {
        to: brokers(&[2]),
        ..Move::default()
    };
    with_moves(cluster, rates, &[pending])
}

fn with_moves(cluster: &Cluster, rates: &[u64], pending: &[Move]) -> Image {
    let mut image = cluster.image.clone();
    for (id, rate) in (1..).zip(rates) {
        let mut spec = JobSpec::new(Principal::anonymous(), Goal::default());
        spec.throttle = Some(*rate);
        let edit = JobEdit {
            id: JobId(id),
            spec: Some(spec),
            append: pending.to_vec(),
            ..JobEdit::default()
        };
        crate::fixtures::commit(&mut image, edit_job(edit));
    }
    image
}

#[test]
fn throttle_lasts_between_the_waves_of_its_job() {
    let mut cluster = cluster();
    cluster.image = with_jobs(&cluster, &[5000]);
    start(&mut cluster, "a", 1, 2);
    assert_eq!(lists(&cluster, "a"), ["", "1:2"]);
    let found = [1, 2, 3].map(|id| rates(&cluster, id));
    assert_eq!(found, [[""; 2], ["5000"; 2], [""; 2]]);
    cluster.expect(delete("a"));
    reconcile(&mut cluster);
    assert_eq!(throttle::rate(&cluster.image), Some(5000));
    cluster.expect(edit_job(JobEdit {
        id: JobId(1),
        state: Some(JobState::Paused),
        ..JobEdit::default()
    }));
    reconcile(&mut cluster);
    assert!(is_clean(&cluster));
}

#[test]
fn marked_throttle_is_converted_and_removed_with_its_move() {
    for is_moving in [true, false] {
        let mut cluster = cluster();
        cluster.expect(set("a", LISTS[1], "0:2,2147483647:103424251"));
        cluster.expect(set("brokers/2", RATES[0], "5000"));
        cluster.expect(set("brokers/2", RATES[1], "5001"));
        if is_moving {
            cluster.expect(reassign("a", 0, &[2]));
            reconcile(&mut cluster);
            assert_eq!(Undo::all(&cluster.image).count(), 2);
            assert_eq!(lists(&cluster, "a"), ["", "0:2"]);
            assert_eq!(rates(&cluster, 2), ["5000"; 2]);
            cluster.set_isr("a", 0, &[1, 2]);
        }
        reconcile(&mut cluster);
        assert!(is_clean(&cluster));
    }
}

#[test]
fn throttle_that_a_user_edited_is_a_conflict_and_is_kept() {
    let mut cluster = cluster();
    let moves = [start(&mut cluster, "a", 0, 2)];
    cluster.expect(set("a", LISTS[0], "1:1"));
    cluster.expect(set("brokers/2", RATES[0], "9000"));
    let (image, mut goal) = (with_jobs(&cluster, &[1]), Goal::default());
    goal.topics.push("a".to_owned());
    let resolve =
        |choice| throttle::resolve(&image, choice, &goal, &moves, |rate| rate.to_string());
    let conflict = resolve(Choice::Rate(1)).unwrap_err();
    assert!(conflict.message.contains("topic a, broker 2)"));
    let inherited = resolve(Choice::Inherit).unwrap();
    assert!(inherited.check.unwrap().contains("would replace"));
    let cover = throttle::cover(&cluster.image, 1, &moves);
    cluster.expect(Command::Transaction(cover));
    assert_eq!(lists(&cluster, "a"), ["1:1", "0:2"]);
    cluster.set_isr("a", 0, &[1, 2]);
    reconcile(&mut cluster);
    assert_eq!(throttle::foreign(&cluster.image), ["topic a", "broker 2"]);
    assert_eq!([1, 2].map(|id| rates(&cluster, id)[0]), ["", "9000"]);
}

#[test]
fn rate_of_a_user_survives_a_write_that_was_decided_before_it() {
    let mut cluster = cluster();
    let outdated = throttle::start(&cluster.image, 5000, &[step(&cluster, "a", 0, 2)]).then;
    cluster.expect(set("brokers/2", RATES[0], "9000"));
    write(&mut cluster, outdated);
    reconcile(&mut cluster);
    assert_eq!(rates(&cluster, 2), ["9000", ""]);
}

#[test]
fn throttle_stays_ours_if_it_is_deleted_or_written_back() {
    let mut cluster = cluster();
    let moves = [start(&mut cluster, "a", 0, 2)];
    cluster.expect(set("a", LISTS[0], "0:1"));
    for (owner, name) in [("a", LISTS[1]), ("brokers/2", RATES[0])] {
        let unset = configure(owner, ConfigAction::Delete, name, "");
        cluster.expect(Command::AlterConfigs(unset));
    }
    assert_eq!(throttle::cover(&cluster.image, 5000, &moves).then.len(), 2);
}

#[test]
fn lists_stay_ours_when_kafkas_tool_rewrites_them() {
    let mut cluster = cluster();
    let moves = [0, 1].map(|number| start(&mut cluster, "a", number, 2));
    cluster.expect(set("a", LISTS[1], "1:2,0:2"));
    cluster.expect(set("brokers/2", RATES[1], "9000"));
    assert_eq!(throttle::conflicts(&cluster.image, &moves), ["broker 2"]);
}

#[test]
fn throttle_is_lifted_from_one_partition_of_a_topic() {
    let mut cluster = cluster();
    let [first, second] = [0, 1].map(|number| start(&mut cluster, "a", number, 2));
    let lift = throttle::lift(&cluster.image, [&first]);
    write(&mut cluster, lift.then);
    assert_eq!(lists(&cluster, "a")[1], "1:2");
    assert_eq!(throttle::lift(&cluster.image, [&first]).then, []);
    assert_eq!(throttle::cover(&cluster.image, 5000, [&second]).then, []);
}

#[test]
fn replaced_rate_is_shared_until_its_job_ends() {
    let release = |image: &Image, id| throttle::release(image, image.jobs().get(JobId(id)));
    let mut cluster = cluster();
    start(&mut cluster, "a", 0, 2);
    let replace = throttle::replace_rate(&cluster.image, 9000);
    write(&mut cluster, replace);
    start(&mut cluster, "a", 1, 3);
    assert_eq!(release(&with_moves(&cluster, &[9000, 5000], &[]), 1), []);
    cluster.image = with_jobs(&cluster, &[5000, 7000, 9000]);
    for (ending, rate) in [(2, "9000"), (3, "5000")] {
        let operations = release(&cluster.image, ending);
        write(&mut cluster, operations);
        assert_eq!(release(&cluster.image, ending), []);
        assert_eq!([2, 3].map(|id| rates(&cluster, id)[0]), [rate; 2]);
    }
}

#[test]
fn rate_is_rejected_if_it_would_put_a_forgotten_list_into_effect() {
    for name in LISTS {
        for (list, to, is_rejected) in [
            ("*", 2, true),
            ("0:2", 2, true),
            ("0:1", 2, false),
            ("*", 3, false),
        ] {
            let mut cluster = cluster();
            cluster.expect(assigned("old", &[&[1, 2]]));
            cluster.expect(set("old", name, list));
            let (moves, image) = ([step(&cluster, "a", 0, to)], with_jobs(&cluster, &[1]));
            let mut goal = Goal::default();
            goal.topics.push("a".to_owned());
            let show = |rate: u64| format!("{rate}/s");
            let rejects = |choice| {
                let resolved = throttle::resolve(&image, choice, &goal, &moves, show);
                resolved.is_err_and(|it| it.message.contains("(topic old)"))
            };
            let choices = [Choice::Rate(1), Choice::Inherit, Choice::Unlimited];
            assert_eq!(
                choices.map(rejects),
                [is_rejected, is_rejected, false],
                "{name}={list}"
            );
        }
    }
}

#[test]
fn resumed_job_inherits_the_rate_in_effect_before_its_own() {
    let (mut cluster, goal) = (cluster(), Goal::default());
    cluster.image = with_jobs(&cluster, &[9000]);
    let show = |rate: u64| format!("{rate}/s");
    for (partition, expected) in [(0, 9000), (1, 5000)] {
        let resolved = throttle::resolve(&cluster.image, Choice::Inherit, &goal, &[], show);
        assert_eq!(resolved.unwrap().rate, Some(expected));
        start(&mut cluster, "a", partition, 2);
    }
}

#[test]
fn choice_is_a_check_only_if_it_changes_moves_in_progress() {
    for (choice, is_moving, topic, expected) in [
        (Choice::Rate(5000), true, "b", (Some(5000), false, false)),
        (Choice::Rate(9000), true, "b", (Some(9000), false, true)),
        (Choice::Rate(9000), false, "b", (Some(9000), true, false)),
        (Choice::Inherit, true, "a", (Some(5000), true, false)),
        (Choice::Inherit, false, "b", (Some(5000), true, false)),
        (Choice::Unlimited, true, "a", (None, false, true)),
        (Choice::Unlimited, true, "b", (None, false, false)),
        (Choice::Unlimited, false, "a", (None, false, false)),
    ] {
        let mut cluster = cluster();
        let moves = [step(&cluster, topic, 0, 2)];
        start(&mut cluster, "a", 0, 2);
        if !is_moving {
            cluster.expect(reassign("a", 0, &[]));
        }
        let (goal, show) = (Goal::file(&moves), |rate: u64| format!("{rate}/s"));
        let it = throttle::resolve(&cluster.image, choice, &goal, &moves, show).unwrap();
        let found = (it.rate, it.note.is_some(), it.check.is_some());
        assert_eq!(found, expected, "{choice:?} {is_moving} {topic}");
        let idle = throttle::resolve(&cluster.image, choice, &goal, &[], show).unwrap();
        assert_eq!((idle.note, idle.check), (None, None));
    }
}

#[test]
fn throttle_covers_every_copy_and_leaves_nothing_in_random_histories() {
    for seed in 0..30 {
        let rng = &mut Rng::new(seed);
        let (mut cluster, mut running) = (cluster(), Vec::<(&str, u32, Move)>::new());
        for _ in 0..30 {
            let (topic, number) = (one_of(rng, &["a", "b"]), one_of(rng, &[0, 1]));
            if cluster.partition(topic, number).reassignment.is_some() {
                cluster.expect(reassign(topic, number, &[]));
                running.retain(|it| (it.0, it.1) != (topic, number));
            } else {
                let step = start(&mut cluster, topic, number, one_of(rng, &[2, 3, 4]));
                running.push((topic, number, step));
            }
            reconcile(&mut cluster);
            for (topic, number, step) in &running {
                let (to, [_, followers]) = (step.to[0].0, lists(&cluster, topic));
                let pair = format!("{number}:{to}");
                assert!(followers.split(',').any(|it| it == pair), "seed {seed}");
                assert_eq!(rates(&cluster, to)[0], "5000");
            }
        }
        for (topic, number, _) in running {
            cluster.expect(reassign(topic, number, &[]));
        }
        reconcile(&mut cluster);
        assert!(is_clean(&cluster), "seed {seed}");
    }
}
