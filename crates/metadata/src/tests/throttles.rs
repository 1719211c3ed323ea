//! Tests for setting, sharing and removing replication throttles, with marks and with records.

use std::time::Duration;

use dmq_ids::Rng;

use super::fixtures::{Cluster, assigned, brokers, configure, delete, reassign, set};
use super::generators::one_of;
use crate::moves::{Goal, JobEdit, JobId, JobSpec, Jobs, Move};
use crate::throttle::{self, Choice, LISTS, RATES};
use crate::undo::{GRACE_PERIOD, Reconciler, Undo};
use crate::{
    BrokerId, Command, ConfigAction, FeatureLevel, Operation, Principal, Scope, Transaction,
    WallTime,
};

const LEVELS: [u32; 2] = [7, 8];

fn cluster(level: u32) -> Cluster {
    let mut cluster = Cluster::at_level_with_brokers(FeatureLevel(level), 4);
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

/// Runs a new controller, before and after `elapsed`.
fn reconcile(cluster: &mut Cluster, jobs: &Jobs, elapsed: Duration) {
    let mut reconciler = Reconciler::default();
    for now in [Duration::ZERO, Duration::ZERO, elapsed] {
        for transaction in reconciler.due(&cluster.image, jobs, now) {
            cluster.expect(Command::Transaction(transaction));
        }
    }
    assert_eq!(reconciler.due(&cluster.image, jobs, elapsed), []);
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
    cluster.image.properties().next().is_none()
        && cluster.image.topics().all(|it| it.configs.is_empty())
}

fn jobs(rates: &[u64]) -> Jobs {
    jobs_with(
        rates,
        &[Move {
            to: brokers(&[2]),
            ..Move::default()
        }],
    )
}

fn jobs_with(rates: &[u64], pending: &[Move]) -> Jobs {
    let mut jobs = Jobs::default();
    for (id, rate) in (1..).zip(rates) {
        let mut spec = JobSpec::new(Principal::anonymous(), Goal::default());
        spec.throttle = Some(*rate);
        let edit = JobEdit {
            id: JobId(id),
            spec: Some(spec),
            append: pending.to_vec(),
            ..JobEdit::default()
        };
        jobs.apply(&edit, WallTime::default()).unwrap();
    }
    jobs
}

#[test]
fn throttle_has_no_marks_at_level_8_and_goes_with_its_topic() {
    let mut cluster = cluster(8);
    start(&mut cluster, "a", 1, 2);
    assert_eq!(lists(&cluster, "a"), ["", "1:2"]);
    let found = [1, 2, 3].map(|id| rates(&cluster, id));
    assert_eq!(found, [[""; 2], ["5000"; 2], [""; 2]]);
    cluster.expect(delete("a"));
    reconcile(&mut cluster, &jobs(&[5000]), GRACE_PERIOD);
    assert_eq!(throttle::rate(&cluster.image), Some(5000), "between waves");
    reconcile(&mut cluster, &jobs(&[]), Duration::ZERO);
    assert!(is_clean(&cluster));
}

#[test]
fn marked_throttle_is_recorded_unchanged_and_removed_after_the_grace_period() {
    let mut cluster = cluster(7);
    start(&mut cluster, "a", 0, 2);
    cluster.expect(Command::SetFeatureLevel(FeatureLevel(8)));
    reconcile(&mut cluster, &jobs(&[]), GRACE_PERIOD);
    assert_eq!(Undo::all(&cluster.image).count(), 2);
    cluster.set_isr("a", 0, &[1, 2]);
    reconcile(&mut cluster, &jobs(&[]), GRACE_PERIOD / 2);
    assert_eq!(lists(&cluster, "a")[1], "0:2,2147483647:103424251");
    assert_eq!(rates(&cluster, 2), ["5000", "5001"]);
    reconcile(&mut cluster, &jobs(&[]), GRACE_PERIOD);
    assert!(is_clean(&cluster));
}

#[test]
fn throttle_that_a_user_edited_is_a_conflict_and_is_kept() {
    for mut cluster in LEVELS.map(cluster) {
        let moves = [start(&mut cluster, "a", 0, 2)];
        cluster.expect(set("a", LISTS[0], "1:1"));
        cluster.expect(set("brokers/2", RATES[0], "9000"));
        let (image, goal, none) = (&cluster.image, Goal::default(), jobs(&[]));
        let show = |rate: u64| format!("{rate}/s");
        let conflict = throttle::resolve(image, &none, Choice::Rate(1), &goal, &moves, show);
        assert!(conflict.unwrap_err().message.contains("topic a, broker 2)"));
        let mut other = goal.clone();
        other.topics.push("a".to_owned());
        let inherited =
            throttle::resolve(image, &jobs(&[1]), Choice::Inherit, &other, &moves, show);
        assert!(inherited.unwrap().check.unwrap().contains("would replace"));
        let cover = throttle::cover(image, 1, &moves);
        cluster.expect(Command::Transaction(cover));
        assert_eq!(lists(&cluster, "a"), ["1:1", "0:2"]);
        cluster.set_isr("a", 0, &[1, 2]);
        reconcile(&mut cluster, &none, GRACE_PERIOD);
        assert_eq!(throttle::foreign(&cluster.image), ["topic a", "broker 2"]);
        assert_eq!([1, 2].map(|id| rates(&cluster, id)[0]), ["", "9000"]);
    }
}

#[test]
fn rate_of_a_user_survives_a_write_that_was_decided_before_it() {
    let mut cluster = cluster(8);
    let outdated = throttle::start(&cluster.image, 5000, &[step(&cluster, "a", 0, 2)]).then;
    cluster.expect(set("brokers/2", RATES[0], "9000"));
    write(&mut cluster, outdated);
    reconcile(&mut cluster, &jobs(&[]), Duration::ZERO);
    assert_eq!(rates(&cluster, 2), ["9000", ""]);
}

#[test]
fn throttle_stays_ours_if_it_is_deleted_or_written_back() {
    let mut cluster = cluster(8);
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
    let mut cluster = cluster(8);
    let moves = [0, 1].map(|number| start(&mut cluster, "a", number, 2));
    cluster.expect(set("a", LISTS[1], "1:2,0:2"));
    cluster.expect(set("brokers/2", RATES[1], "9000"));
    assert_eq!(throttle::conflicts(&cluster.image, &moves), ["broker 2"]);
}

#[test]
fn throttle_is_lifted_from_one_partition_of_a_topic() {
    for mut cluster in LEVELS.map(cluster) {
        let [first, second] = [0, 1].map(|number| start(&mut cluster, "a", number, 2));
        let lift = throttle::lift(&cluster.image, [&first]);
        write(&mut cluster, lift.then);
        assert!(lists(&cluster, "a")[1].starts_with("1:2"));
        assert_eq!(throttle::lift(&cluster.image, [&first]).then, []);
        assert_eq!(throttle::cover(&cluster.image, 5000, [&second]).then, []);
    }
}

#[test]
fn replaced_rate_is_shared_until_its_job_ends() {
    for mut cluster in LEVELS.map(cluster) {
        let jobs = jobs(&[5000, 7000, 9000]);
        start(&mut cluster, "a", 0, 2);
        let replace = throttle::replace_rate(&cluster.image, 9000);
        write(&mut cluster, replace);
        start(&mut cluster, "a", 1, 3);
        let done = jobs_with(&[9000, 5000], &[]);
        assert_eq!(
            throttle::release(&cluster.image, &done, done.get(JobId(1))),
            []
        );
        for (ending, rate) in [(2, "9000"), (3, "5000")] {
            let ending = jobs.get(JobId(ending));
            let release = throttle::release(&cluster.image, &jobs, ending);
            write(&mut cluster, release);
            assert_eq!(throttle::release(&cluster.image, &jobs, ending), []);
            assert_eq!([2, 3].map(|id| rates(&cluster, id)[0]), [rate; 2]);
        }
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
            let mut cluster = cluster(8);
            cluster.expect(assigned("old", &[&[1, 2]]));
            cluster.expect(set("old", name, list));
            let (moves, jobs) = ([step(&cluster, "a", 0, to)], jobs(&[1]));
            let mut goal = Goal::default();
            goal.topics.push("a".to_owned());
            let show = |rate: u64| format!("{rate}/s");
            let rejects = |choice| {
                let resolved =
                    throttle::resolve(&cluster.image, &jobs, choice, &goal, &moves, show);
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
    let (mut cluster, jobs, goal) = (cluster(8), jobs(&[9000]), Goal::default());
    let show = |rate: u64| format!("{rate}/s");
    for (partition, expected) in [(0, 9000), (1, 5000)] {
        let resolved = throttle::resolve(&cluster.image, &jobs, Choice::Inherit, &goal, &[], show);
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
        let mut cluster = cluster(8);
        let moves = [step(&cluster, topic, 0, 2)];
        start(&mut cluster, "a", 0, 2);
        if !is_moving {
            cluster.expect(reassign("a", 0, &[]));
        }
        let (goal, show) = (Goal::file(&moves), |rate: u64| format!("{rate}/s"));
        let it =
            throttle::resolve(&cluster.image, &jobs(&[]), choice, &goal, &moves, show).unwrap();
        let found = (it.rate, it.note.is_some(), it.check.is_some());
        assert_eq!(found, expected, "{choice:?} {is_moving} {topic}");
        let idle = throttle::resolve(&cluster.image, &jobs(&[]), choice, &goal, &[], show).unwrap();
        assert_eq!((idle.note, idle.check), (None, None));
    }
}

#[test]
fn throttle_covers_every_copy_and_leaves_nothing_in_random_histories() {
    for seed in 0..30 {
        let (rng, none) = (&mut Rng::new(seed), jobs(&[]));
        let (mut cluster, mut running) = (cluster(7), Vec::<(&str, u32, Move)>::new());
        let upgrade = rng.between(0, 40);
        for turn in 0..30 {
            if turn == upgrade {
                cluster.expect(Command::SetFeatureLevel(FeatureLevel(8)));
            }
            let (topic, number) = (one_of(rng, &["a", "b"]), one_of(rng, &[0, 1]));
            if cluster.partition(topic, number).reassignment.is_some() {
                cluster.expect(reassign(topic, number, &[]));
                running.retain(|it| (it.0, it.1) != (topic, number));
            } else {
                let step = start(&mut cluster, topic, number, one_of(rng, &[2, 3, 4]));
                running.push((topic, number, step));
            }
            reconcile(
                &mut cluster,
                &none,
                one_of(rng, &[Duration::ZERO, GRACE_PERIOD]),
            );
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
        reconcile(&mut cluster, &none, GRACE_PERIOD);
        assert!(is_clean(&cluster), "seed {seed}");
    }
}
