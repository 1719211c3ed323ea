//! Tests the witness check on histories from a correct service, with and without an injected bug.

use std::sync::Arc;

use dmq_checkers::operation::{Call, Freshness, Operation, Outcome};
use dmq_checkers::witness::{Verdict, check};
use dmq_ids::Rng;
use dmq_metadata::{LogIndex, LogTime};

use crate::generated::{FAULTS, NO_FAULTS, Run, run};
use crate::service::{Service, cluster, operation};

fn run_check(run: &Run) -> Verdict {
    check(
        &run.history,
        &run.service.log(),
        &cluster(),
        run.service.last(),
    )
}

fn assert_violation(run: &Run, text: &str) {
    let violations = run_check(run).violations.join("\n");
    assert!(
        violations.contains(text),
        "`{text}` not found in:\n{violations}"
    );
}

#[test]
fn correct_histories_are_accepted() {
    let (mut done, mut not_done, mut repeated) = (0, 0, 0);
    for seed in 0..150 {
        let run = run(seed, 300, 1 + usize::try_from(seed % 8).unwrap(), FAULTS);
        let verdict = run_check(&run);
        assert_eq!(verdict.violations, Vec::<String>::new(), "seed {seed}");
        assert_eq!(
            verdict.state_hash,
            run.service.image().state_hash().to_string()
        );
        let decided = run
            .history
            .iter()
            .filter(|operation| operation.is_decided());
        assert_eq!(
            verdict.checked,
            decided.count(),
            "seed {seed}: every response should be checked"
        );
        done += verdict.unknown.0;
        not_done += verdict.unknown.1;
        repeated += verdict.repeated;
    }
    assert!(
        done > 100 && not_done > 100 && repeated > 100,
        "{done} {not_done} {repeated}"
    );
}

/// Returns a sequential history that creates, updates, reads and deletes one topic.
fn sample_run() -> Run {
    let mut history = Vec::new();
    let mut service = Service::new(&mut history);
    let topic: Arc<str> = "t-0-1".into();
    let mut at = 100;
    let mut then = |service: &mut Service, call: Call, key: Option<&str>| {
        let key: Option<Arc<str>> = key.map(Into::into);
        let outcome = if call.is_write() {
            service.write(&call, key.as_ref())
        } else {
            service.read(&call, service.last())
        };
        at += 10;
        history.push(operation(1, call, key.as_ref(), at, at + 5, outcome));
    };
    let read = Call::GetTopic(Arc::clone(&topic), Freshness::Linearizable);
    then(
        &mut service,
        Call::CreateTopic(Arc::clone(&topic), 1),
        Some("make"),
    );
    then(&mut service, read.clone(), None);
    then(
        &mut service,
        Call::ElectLeader(Arc::clone(&topic), 102),
        Some("elect"),
    );
    then(&mut service, read, None);
    then(
        &mut service,
        Call::ElectLeader(Arc::clone(&topic), 102),
        Some("again"),
    );
    then(&mut service, Call::DeleteTopic(topic), Some("delete"));
    Run { history, service }
}

/// Positions in the sample history. The three broker registrations come first.
const MAKE: usize = 3;
const FIRST_READ: usize = 4;
const ELECT: usize = 5;
const SECOND_READ: usize = 6;
const REJECTED: usize = 7;
const DELETE: usize = 8;

#[test]
fn unmodified_history_is_accepted() {
    let run = sample_run();
    assert_eq!(run_check(&run).violations, Vec::<String>::new());
    assert!(
        matches!(&run.history[REJECTED].outcome, Outcome::Rejected { code, .. } if &**code == "ELECTION_NOT_NEEDED")
    );
}

#[test]
fn lost_write_is_detected() {
    let run = sample_run();
    let (commit, log) = (run.service.last() - 1, run.service.log());
    let violations = check(&run.history, &log, &cluster(), commit)
        .violations
        .join("\n");
    assert!(
        violations.contains("lost write: the log ends at"),
        "{violations}"
    );
}

#[test]
fn overwritten_write_is_detected() {
    let mut run = sample_run();
    let at = usize::try_from(run.history[DELETE].index().unwrap()).unwrap() - 1;
    run.service.entries[at] = dmq_raft::Entry {
        kind: dmq_raft::EntryKind::Noop,
        payload: Vec::new().into(),
        ..run.service.entries[at].clone()
    };
    assert_violation(&run, "refers to an entry that is not a command");
}

#[test]
fn gap_in_log_is_detected() {
    let mut run = sample_run();
    run.service.entries.remove(5);
    assert_violation(&run, "is missing from all logs");
}

#[test]
fn stale_read_that_reports_its_old_index_is_detected() {
    let mut run = sample_run();
    run.history[SECOND_READ].outcome = run.history[FIRST_READ].outcome.clone();
    assert_violation(&run, "is too low");
}

#[test]
fn stale_read_that_reports_a_current_index_is_detected() {
    let mut run = sample_run();
    let (Outcome::Done { body: old, .. }, Outcome::Done { body, .. }) = (
        run.history[FIRST_READ].outcome.clone(),
        &mut run.history[SECOND_READ].outcome,
    ) else {
        panic!("expected both reads to succeed");
    };
    *body = old;
    assert_violation(&run, "should return");
}

#[test]
fn read_below_min_index_is_detected() {
    let mut run = sample_run();
    let index = run.history[SECOND_READ].index().unwrap();
    let Call::GetTopic(_, freshness) = &mut run.history[SECOND_READ].call else {
        panic!("expected a read");
    };
    *freshness = Freshness::Local(index);
    assert!(run_check(&run).violations.is_empty());
    let Call::GetTopic(_, freshness) = &mut run.history[SECOND_READ].call else {
        panic!("expected a read");
    };
    *freshness = Freshness::Local(index + 1);
    assert_violation(&run, "is too low");
}

#[test]
fn stale_local_read_is_accepted() {
    let mut run = sample_run();
    let old = run.history[FIRST_READ].outcome.clone();
    run.history[SECOND_READ].outcome = old;
    let Call::GetTopic(_, freshness) = &mut run.history[SECOND_READ].call else {
        panic!("expected a read");
    };
    *freshness = Freshness::Local(0);
    assert_eq!(run_check(&run).violations, Vec::<String>::new());
}

#[test]
fn incorrect_response_body_is_detected() {
    let mut run = sample_run();
    if let Outcome::Done { body, .. } = &mut run.history[ELECT].outcome {
        *body = body
            .replace("\"partitionEpoch\":1", "\"partitionEpoch\":2")
            .into();
    }
    assert_violation(&run, "should be");
}

#[test]
fn incorrect_error_code_is_detected() {
    let mut run = sample_run();
    if let Outcome::Rejected { code, .. } = &mut run.history[REJECTED].outcome {
        *code = "INELIGIBLE_REPLICA".into();
    }
    assert_violation(&run, "ELECTION_NOT_NEEDED");
}

#[test]
fn incorrect_term_is_detected() {
    let mut run = sample_run();
    for at in [ELECT, SECOND_READ] {
        let right = run.history[at].outcome.clone();
        if let Outcome::Done { term, .. } = &mut run.history[at].outcome {
            *term += 1;
        }
        assert_violation(&run, "in term 2");
        run.history[at].outcome = right;
    }
}

#[test]
fn real_time_order_violation_is_detected() {
    let mut run = sample_run();
    let (make, elect) = (run.history[MAKE].clone(), run.history[ELECT].clone());
    (run.history[MAKE].invoked, run.history[MAKE].returned) = (elect.invoked, elect.returned);
    (run.history[ELECT].invoked, run.history[ELECT].returned) = (make.invoked, make.returned);
    assert_violation(&run, "is too low");
}

#[test]
fn writes_sharing_an_index_are_detected() {
    let mut run = sample_run();
    let twin = Operation {
        client: 2,
        ..run.history[ELECT].clone()
    };
    run.history.push(twin);
    assert_violation(&run, "is the second write acknowledged with this index");
}

#[test]
fn rejected_write_that_took_effect_is_detected() {
    let mut run = sample_run();
    run.history[ELECT].outcome = Outcome::Rejected {
        code: "LEADER_CHANGED".into(),
        detail: "".into(),
        at: None,
    };
    assert_violation(&run, "belongs to a request that was rejected");
}

#[test]
fn write_applied_before_it_was_sent_is_detected() {
    let mut run = sample_run();
    let asked_later = run.history[DELETE].returned.unwrap().0 + 1;
    run.history[ELECT].outcome = Outcome::Unknown;
    assert_eq!(run_check(&run).violations, Vec::<String>::new());
    (run.history[ELECT].invoked.0, run.history[ELECT].returned) = (asked_later, None);
    assert_violation(&run, "completed before the request was sent");
}

#[test]
fn unrequested_command_is_detected() {
    let mut run = sample_run();
    run.service
        .write(&Call::CreateTopic("ghost".into(), 9), None);
    assert_violation(&run, "no client requested the command");
}

#[test]
fn command_that_differs_from_request_is_detected() {
    let mut run = sample_run();
    if let Call::CreateTopic(_, mark) = &mut run.history[MAKE].call {
        *mark += 1;
    }
    assert_violation(&run, "but the request was");
}

/// Returns a history that creates a topic, deletes it, calls `forget`, and then retries the create
/// request.
fn made_twice(forget: impl FnOnce(&mut Service)) -> Run {
    let mut history = Vec::new();
    let mut service = Service::new(&mut history);
    let (make, delete): (Arc<str>, Arc<str>) = ("make".into(), "delete".into());
    let create = Call::CreateTopic("t-0-1".into(), 1);
    let gone = Call::DeleteTopic("t-0-1".into());
    let mut then = |service: &mut Service, at, call: &Call, key: &Arc<str>| {
        let outcome = service.write(call, Some(key));
        history.push(operation(1, call.clone(), Some(key), at, at + 1, outcome));
    };
    then(&mut service, 100, &create, &make);
    then(&mut service, 102, &gone, &delete);
    forget(&mut service);
    then(&mut service, 104, &create, &make);
    Run { history, service }
}

#[test]
fn write_applied_twice_is_detected() {
    assert_eq!(
        run_check(&made_twice(|_| {})).violations,
        Vec::<String>::new()
    );
    // The idempotency record expires, so the retry is executed again.
    assert_violation(
        &made_twice(|service| service.log_time = LogTime(600_000)),
        "took effect 2 times",
    );
}

#[test]
fn invalid_response_is_detected() {
    let mut run = sample_run();
    run.history[SECOND_READ].outcome = Outcome::Broken { text: "500".into() };
    assert_violation(&run, "response violates the API contract");
}

/// Replaces a random read with a read of an earlier state. With a single client, this is always
/// detectable.
#[test]
fn stale_reads_in_random_histories_are_detected() {
    let mut tried = 0;
    for seed in 0..60 {
        let mut run = run(seed, 200, 1, NO_FAULTS);
        let mut rng = Rng::new(seed);
        let fits = |operation: &Operation| {
            matches!(operation.call, Call::GetTopic(_, Freshness::Linearizable))
        };
        let reads: Vec<usize> = (0..run.history.len())
            .filter(|at| fits(&run.history[*at]))
            .collect();
        let at = reads[rng.below(reads.len())];
        let index = run.history[at].index().unwrap();
        let other = run.service.read(
            &run.history[at].call,
            rng.below(usize::try_from(index).unwrap()) as u64,
        );
        tried += 1;
        run.history[at].outcome = other;
        assert!(
            !run_check(&run).violations.is_empty(),
            "seed {seed}, operation {at}"
        );
    }
    assert_eq!(tried, 60);
}

#[test]
fn history_of_ten_thousand_operations_is_accepted() {
    let run = run(7, 10_000, 8, FAULTS);
    assert_eq!(run_check(&run).violations, Vec::<String>::new());
    assert_eq!(run.service.image().index(), LogIndex(run.service.last()));
}
