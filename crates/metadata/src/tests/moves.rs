//! Move jobs in the log, and what a reassignment waits for.

use std::collections::BTreeMap;
use std::convert::Infallible;

use dmq_ids::Rng;
use uuid::Uuid;

use super::fixtures::{Cluster, assigned, brokers, by_name, reassign, reassignment, topic_id};
use crate::moves::{
    CheckKind, DETAILS_MAX, EDIT_MOVES_MAX, EDIT_PAGES_MAX, Goal, GoalKind, JobEdit, JobId,
    JobSpec, JobState, Move, MoveJob, PAGE_MOVES, Progress, Slot, check_budget,
};
use crate::reassignment::waits;
use crate::{
    Change, Command, Comparison, EditMoveJob, FeatureLevel, Image, LeaderRecovery, LogIndex,
    LogTime, Operation, Partition, PartitionId, Principal, RejectionCause, RejectionCode, Relation,
    Reply, Scope, Subject, TopicId, Transaction, TransactionDone, WallTime, audit, kafka, snapshot,
    start_new_history_at,
};

const JOB: JobId = JobId(7);

fn step(partition: u32) -> Move {
    let key = (TopicId(Uuid::from_u128(9)), PartitionId(partition));
    Move::new(key, brokers(&[1]), brokers(&[2]))
}

fn plan(moves: usize) -> Vec<Move> {
    (0..).take(moves).map(step).collect()
}

fn submit(id: JobId) -> JobEdit {
    JobEdit {
        id,
        spec: Some(JobSpec::new(Principal::anonymous(), Goal::default())),
        ..JobEdit::default()
    }
}

fn enter(id: JobId, state: JobState) -> JobEdit {
    JobEdit {
        id,
        state: Some(state),
        ..JobEdit::default()
    }
}

fn with(edit: JobEdit, transaction: Transaction) -> Command {
    Command::EditMoveJob(Box::new(EditMoveJob { edit, transaction }))
}

fn command(edit: JobEdit) -> Command {
    with(edit, Transaction::default())
}

fn job(cluster: &Cluster) -> &MoveJob {
    cluster.image.jobs().get(JOB).unwrap()
}

fn pending(job: &MoveJob) -> Vec<Move> {
    job.pending().map(|(_, it)| it).cloned().collect()
}

fn with_job(moves: usize) -> Cluster {
    let mut cluster = Cluster::with_brokers(3);
    cluster.expect(assigned("orders", &[&[1]]));
    for edit in cluster.image.jobs().load(submit(JOB), &plan(moves)) {
        cluster.expect(command(edit));
    }
    cluster
}

/// Starts the first pending move, if the partition has this epoch.
fn start(cluster: &Cluster, epoch: u32, target: &[u32]) -> Command {
    let (slot, first) = job(cluster).pending().next().unwrap();
    let mut edit = job(cluster).edit();
    (edit.take, edit.run) = (vec![slot], vec![first.clone()]);
    let transaction = Transaction {
        compare: vec![Comparison {
            subject: Subject::PartitionEpoch(by_name("orders"), PartitionId(0)),
            relation: Relation::Equal,
            value: epoch.to_string(),
        }],
        then: vec![Operation::AlterReassignment(reassignment(
            "orders", 0, target,
        ))],
        otherwise: Vec::new(),
    };
    with(edit, transaction)
}

#[track_caller]
fn rejects(cluster: &mut Cluster, edit: JobEdit, field: &str) {
    cluster.expect_rejection(command(edit), RejectionCode::InvalidRequest, field);
}

fn reloaded(image: &Image) -> Image {
    let mut reader = snapshot::Reader::new();
    let Ok(()) = snapshot::write(image, |piece| -> Result<(), Infallible> {
        reader.push(piece).unwrap();
        Ok(())
    });
    reader.finish().unwrap()
}

pub(crate) fn example() -> (Box<EditMoveJob>, Reply) {
    let goal = Goal {
        kind: GoalKind::File,
        brokers: brokers(&[1]),
        replication_factor: 3,
        topics: vec!["a*".to_owned()],
        excluded_topics: vec!["ab".to_owned()],
        digest: 4,
    };
    let mut spec = JobSpec::new(Principal::anonymous(), goal);
    (spec.throttle, spec.accepts_lower_min_isr) = (Some(100), true);
    spec.accepted = CheckKind::ALL.into();
    let progress = Progress {
        completed: 1,
        rejected: 2,
        skipped: 3,
        fruitless_plans: 4,
        failures: vec!["f".to_owned()],
        warnings: vec!["w".to_owned()],
        error: Some("e".to_owned()),
        grown: vec![step(0).partition.0],
        avoided: brokers(&[5]),
        completed_bytes: 6,
        active_at: LogTime(7),
        is_throttled: true,
        lacks_sizes: false,
        exhausted_plans: 0,
    };
    let mut reverted = step(1);
    (reverted.reverts, reverted.not_before) = (1, LogTime(8));
    let (page, position) = (1, 2);
    let edit = JobEdit {
        id: JOB,
        revision: Some(2),
        spec: Some(spec),
        state: Some(JobState::Paused),
        is_loading: Some(true),
        progress: Some(progress),
        take: vec![Slot { page, position }],
        discard: true,
        append: vec![reverted],
        settle: vec![step(1).partition],
        run: vec![step(2)],
    };
    let (transaction, holds, outcomes) = (Transaction::default(), true, Vec::new());
    let reply = Reply::TransactionDone(TransactionDone { holds, outcomes });
    (Box::new(EditMoveJob { edit, transaction }), reply)
}

/// Returns an edit of one of three jobs, which appends fewer than `moves` moves.
pub(crate) fn random_edit(rng: &mut Rng, moves: usize) -> JobEdit {
    use JobState::{Cancelling, Completed, Paused, Running};
    let id = JobId([1, 10, 2][rng.below(3)]);
    let states = [Running, Paused, Cancelling, Completed];
    JobEdit {
        id,
        spec: submit(id).spec.filter(|_| rng.once_in(2)),
        state: states.get(rng.below(20)).copied(),
        discard: rng.once_in(5),
        append: plan(rng.below(moves)),
        settle: vec![step(rng.scaled(5)).partition],
        run: (0..rng.below(3)).map(|_| step(rng.scaled(5))).collect(),
        ..JobEdit::default()
    }
}

#[test]
fn log_and_snapshot_agree_with_a_model() {
    let mut accepted = 0;
    for seed in 0..10 {
        let (mut rng, mut cluster) = (Rng::new(seed), Cluster::new());
        let mut plans = BTreeMap::<JobId, Vec<Move>>::new();
        let mut owners = BTreeMap::<crate::PartitionKey, JobId>::new();
        for _ in 0..30 {
            let mut edit = random_edit(&mut rng, 3 * PAGE_MOVES / 2);
            let mut left = Vec::new();
            if let Some(job) = cluster.image.jobs().get(edit.id) {
                edit.revision = Some(job.revision + u64::from(rng.once_in(10)));
                let odds = 1 + rng.below(5);
                for ((slot, _), it) in job.pending().zip(&plans[&edit.id]) {
                    if rng.once_in(odds) {
                        edit.take.push(slot);
                    } else if !edit.discard {
                        left.push(it.clone());
                    }
                }
            }
            if cluster.run(command(edit.clone())).is_ok() {
                accepted += 1;
                owners.retain(|key, id| *id != edit.id || !edit.settle.contains(key));
                for started in &edit.run {
                    owners.insert(started.partition, edit.id);
                }
                plans.insert(edit.id, [left, edit.append].concat());
            }
            for job in cluster.image.jobs().iter() {
                assert_eq!(pending(job), plans[&job.id], "seed {seed}");
                let own = owners.iter().filter(|(_, id)| **id == job.id);
                let running = job.running().map(|it| it.partition);
                assert!(running.eq(own.map(|(key, _)| *key)), "seed {seed}");
            }
        }
        assert_eq!(
            reloaded(&cluster.image).jobs(),
            cluster.image.jobs(),
            "seed {seed}"
        );
    }
    assert!(accepted > 100, "{accepted}");
}

#[test]
fn load_replaces_a_plan_in_bounded_entries_and_keeps_a_pause() {
    let sizes = [0, 1, EDIT_MOVES_MAX, 2 * EDIT_MOVES_MAX + 1];
    for (old, new) in sizes
        .into_iter()
        .flat_map(|old| sizes.map(|new| (old, new)))
    {
        let mut cluster = with_job(old);
        let edits = cluster.image.jobs().load(job(&cluster).edit(), &plan(new));
        for (position, edit) in edits.iter().enumerate() {
            assert_eq!(job(&cluster).is_loading, position > 0);
            let envelope = cluster.envelope(command(edit.clone()));
            assert!(envelope.command.admin_weight(&cluster.image) > edit.append.len());
            let rows = cluster.apply(&envelope).changes.rows;
            assert!((1..=2 * EDIT_PAGES_MAX + 1).contains(&rows.len()));
            assert!(!rows.iter().any(kafka::has_records));
            if position == 0 {
                cluster.expect(command(enter(JOB, JobState::Paused)));
            }
        }
        let job = job(&cluster);
        assert_eq!((job.is_loading, job.state), (false, JobState::Paused));
        assert_eq!(pending(job), plan(new));
    }
}

#[test]
fn edit_and_transaction_apply_together_or_not_at_all() {
    let mut cluster = with_job(2);
    let overtaken = start(&cluster, 0, &[2]);
    cluster.expect(command(enter(JOB, JobState::Paused)));
    let before = cluster.image.state_hash();
    cluster.expect_rejection(overtaken.clone(), RejectionCode::InvalidRequest, "revision");
    let cause = cluster.reject(overtaken).cause;
    assert_eq!(cause, Some(RejectionCause::StaleJobRevision));
    assert_eq!(cluster.reject(start(&cluster, 0, &[9])).cause, None);
    cluster.expect(start(&cluster, 5, &[2]));
    assert_eq!(cluster.image.state_hash(), before);
    cluster.expect(start(&cluster, 0, &[2]));
    assert_eq!(cluster.partition("orders", 0).target(), brokers(&[2]));
    assert_eq!(pending(job(&cluster)), [step(1)]);
    assert_eq!(
        job(&cluster).running_move(step(0).partition),
        Some(&step(0))
    );
}

#[test]
fn hold_delays_a_start_but_not_a_pause() {
    assert!(start(&with_job(1), 0, &[2]).may_move_leadership());
    assert!(!command(enter(JOB, JobState::Paused)).may_move_leadership());
}

#[test]
fn invalid_edit_is_rejected() {
    let older = Cluster::at_level(FeatureLevel(7)).reject(command(submit(JOB)));
    assert_eq!(older.code, RejectionCode::UnsupportedVersion);
    let cluster = &mut with_job(1);
    rejects(cluster, enter(JobId(8), JobState::Paused), "id");
    let mut edit = job(cluster).edit();
    edit.take = vec![Slot {
        page: 0,
        position: 1,
    }];
    rejects(cluster, edit.clone(), "take");
    edit.revision = None;
    rejects(cluster, edit.clone(), "revision");
    edit.append = plan(EDIT_MOVES_MAX + 1);
    rejects(cluster, edit, "append");
    cluster.expect(command(enter(JOB, JobState::Cancelling)));
    rejects(cluster, enter(JOB, JobState::Running), "state");
    let mut finish = enter(JOB, JobState::Cancelled);
    rejects(cluster, finish.clone(), "state");
    finish.discard = true;
    cluster.expect(command(finish));
    rejects(cluster, submit(JOB), "state");
}

#[test]
fn budget_rejects_a_plan_but_no_step() {
    let mut cluster = with_job(1_000);
    let full = Some(cluster.image.state_bytes());
    check_budget(&cluster.image, JobId(8), &plan(10), full).unwrap();
    check_budget(&cluster.image, JOB, &plan(1_000), full).unwrap();
    let rejection = check_budget(&cluster.image, JobId(8), &plan(1_000), full).unwrap_err();
    assert_eq!(rejection.cause, Some(RejectionCause::StateBudget));
    cluster.state_budget = full;
    let mut edits = cluster.image.jobs().load(submit(JobId(8)), &plan(1_000));
    rejects(&mut cluster, edits.remove(0), "stateBytes");
    cluster.expect(start(&cluster, 0, &[1, 2, 3]));
    cluster.state_budget = Some(1);
    let mut revert = enter(JOB, JobState::Paused);
    revert.append = plan(500);
    cluster.expect(command(revert));
}

#[test]
fn restore_makes_a_job_stale_until_it_is_resumed_or_cancelled() {
    for state in [JobState::Running, JobState::Cancelling] {
        let mut cluster = with_job(1);
        start_new_history_at(&mut cluster.image, LogIndex(1 << 32)).unwrap();
        cluster.image = reloaded(&cluster.image);
        for edit in [job(&cluster).edit(), enter(JOB, JobState::Paused)] {
            cluster.expect(command(edit));
            assert!(job(&cluster).is_stale);
        }
        cluster.expect(command(enter(JOB, state)));
        assert!(!job(&cluster).is_stale);
    }
}

#[test]
fn jobs_and_their_details_are_limited() {
    let mut cluster = Cluster::new();
    for id in 0..100 {
        cluster.expect(command(submit(JobId(id))));
    }
    cluster.run(command(submit(JobId(100)))).unwrap_err();
    for (id, now) in (0..100).rev().zip(0..) {
        let mut finish = cluster.envelope(command(enter(JobId(id), JobState::Completed)));
        finish.wall_clock = WallTime(now);
        cluster.apply(&finish).outcome.unwrap();
    }
    let mut last = submit(JobId(100));
    last.state = Some(JobState::Failed);
    last.progress.get_or_insert_default().failures = vec!["€".repeat(400); 30];
    cluster.expect(command(last.clone()));
    let jobs = cluster.image.jobs();
    assert!(jobs.iter().map(|it| it.id.0).eq((0..99).chain([100])));
    let failures = &jobs.get(last.id).unwrap().progress.failures;
    assert_eq!(*failures, vec!["€".repeat(333); DETAILS_MAX]);
}

#[test]
fn rows_keep_their_format() {
    let mut cluster = with_job(3);
    cluster.expect(start(&cluster, 0, &[2]));
    let rows = cluster.image.configs_in(&Scope::MoveJobs);
    let rows: Vec<String> = rows
        .map(|it| format!("{} {}\n", it.name, it.value))
        .collect();
    assert_eq!(rows.concat(), include_str!("golden_jobs.txt"));
    for (name, value) in [
        ("7", ""),
        ("7/pending/0", "x"),
        ("8/pending/0", ""),
        ("7/x", ""),
    ] {
        let row = Change::put(Scope::MoveJobs, name, value.to_owned());
        cluster.image.update(&[row]).unwrap_err();
        assert_eq!(job(&cluster).pending_count(), 2);
    }
}

#[test]
fn audit_log_has_a_move_and_a_pause_but_no_progress() {
    let mut cluster = with_job(1);
    let mut lines = Vec::new();
    for command in [
        start(&cluster, 0, &[2]),
        command(enter(JOB, JobState::Paused)),
    ] {
        let envelope = cluster.envelope(command);
        let events = audit::lines(&cluster.apply(&envelope).actions);
        lines.extend(events.iter().map(ToString::to_string));
    }
    assert_eq!(
        lines,
        [
            "started the reassignment of partition orders:0 ([1] to [2])",
            r#"set move job 7 (Rebalance by "anonymous") to PAUSED"#
        ]
    );
}

#[test]
fn submission_records_what_the_job_is_for() {
    let mut cluster = Cluster::with_brokers(2);
    let goal = Goal {
        kind: GoalKind::Drain,
        brokers: brokers(&[1, 2]),
        topics: vec!["a*".to_owned()],
        ..Goal::default()
    };
    let mut edit = submit(JOB);
    edit.spec = Some(JobSpec::new(Principal::anonymous(), goal));
    cluster.expect(command(edit));
    let event = cluster.image.history().range(..).next_back().unwrap();
    assert_eq!(event.message, "started draining brokers 1, 2 (job 7)");
    assert_eq!(event.evidence, "topics a*");
    for (state, expected) in [
        (JobState::Paused, "paused draining brokers 1, 2 (job 7)"),
        (JobState::Running, "resumed draining brokers 1, 2 (job 7)"),
        (
            JobState::Completed,
            "finished draining brokers 1, 2 (job 7)",
        ),
    ] {
        cluster.expect(command(enter(JOB, state)));
        let event = cluster.image.history().range(..).next_back().unwrap();
        assert_eq!(event.message, expected);
        assert!(event.is_about(&crate::events::EventSubject::broker(crate::BrokerId(2))));
    }
}

#[test]
fn cancelled_move_is_an_event_of_its_job_and_of_the_client() {
    let mut cluster = with_job(1);
    let key = (topic_id("orders"), PartitionId(0));
    let mut edit = job(&cluster).edit();
    edit.run = vec![Move::new(key, brokers(&[1]), brokers(&[2]))];
    cluster.expect(command(edit));
    cluster.expect(reassign("orders", 0, &[2]));
    let mut cancel = cluster.envelope(reassign("orders", 0, &[]));
    cancel.principal = Principal::parse("User:bob").unwrap();
    cluster.apply(&cancel);
    let mut fail = job(&cluster).edit();
    (fail.settle, fail.discard) = (vec![key], true);
    fail.state = Some(JobState::Failed);
    fail.progress.insert(Progress::default()).error = Some("cancelled:\n  orders:0".to_owned());
    cluster.expect(command(fail));

    let of_job = cluster.image.history().range(..);
    let of_job: Vec<_> = of_job.filter(|event| event.job == Some(JOB)).collect();
    let kinds: Vec<&str> = of_job.iter().map(|event| event.kind.as_str()).collect();
    let expected = [
        "JOB_SUBMITTED",
        "REASSIGNMENT_STARTED",
        "REASSIGNMENT_CANCELLED",
        "JOB_FAILED",
    ];
    assert_eq!(kinds, expected);
    assert_eq!(of_job[2].actor, cancel.principal);
    assert_eq!(of_job[3].evidence, "cancelled:   orders:0");
}

#[test]
fn file_is_identified_by_its_targets() {
    let mut moves = plan(3);
    let goal = Goal::file(&moves);
    moves.reverse();
    moves[0].from = brokers(&[2]);
    assert_eq!(Goal::file(&moves), goal);
    moves[0].to = brokers(&[3]);
    assert_ne!(Goal::file(&moves), goal);
}

#[test]
fn goal_covers_the_selected_topics_on_its_brokers() {
    let cluster = with_job(0);
    for (broker, topic, excluded, expected) in [
        (1, "orders", "order", true),
        (1, "o*d*s", "orders*s", true),
        (1, "*", "*ers", false),
        (1, "*e*d*", "x", false),
        (2, "*", "x", false),
    ] {
        let goal = Goal {
            brokers: brokers(&[broker]),
            topics: vec![topic.to_owned()],
            excluded_topics: vec![excluded.to_owned()],
            ..Goal::default()
        };
        let covers = goal.covers(&cluster.image, &cluster.partition("orders", 0));
        assert_eq!(covers, expected, "{goal:?}");
    }
}

#[test]
fn wait_names_the_broker_and_the_reason() {
    let explain = |cluster: &Cluster, change: fn(&mut Partition)| -> String {
        let mut row = Partition::clone(&cluster.partition("orders", 0));
        change(&mut row);
        waits(&cluster.image, &row)
            .iter()
            .map(ToString::to_string)
            .collect()
    };
    let cluster = &mut Cluster::with_brokers(3);
    cluster.expect(assigned("orders", &[&[1, 2]]));
    assert_eq!(explain(cluster, |_| ()), "");
    cluster.expect(reassign("orders", 0, &[3, 2]));
    assert_eq!(explain(cluster, |_| ()), "broker 3 (catching up)");
    let lagging = explain(cluster, |it| it.isr = brokers(&[3, 1]));
    assert_eq!(lagging, "broker 2 (existing replica out of sync)");
    let recovering = explain(cluster, |it| it.recovery = LeaderRecovery::Recovering);
    assert_eq!(recovering, "broker 1 (recovering from an unclean election)");
    cluster.fence(3);
    assert_eq!(explain(cluster, |_| ()), "broker 3 (fenced)");
    cluster.fence(1);
    cluster.fence(2);
    assert_eq!(
        explain(cluster, |_| ()),
        "broker 2 (no leader until it returns)"
    );
}
