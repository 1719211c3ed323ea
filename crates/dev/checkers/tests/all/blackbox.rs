//! Tests the black-box check on histories from a correct service, with and without an injected bug.

use std::time::Duration;

use dmq_checkers::blackbox::{Verdict, check};
use dmq_checkers::operation::{Call, EXTRA_BROKER, Freshness, Operation, Outcome};
use dmq_ids::Rng;

use crate::generated::{FAULTS, NO_FAULTS, run};

fn run_check(history: &[Operation]) -> Verdict {
    check(history, Duration::from_mins(1))
}

fn good(history: &[Operation]) -> bool {
    let verdict = run_check(history);
    assert_eq!(verdict.undecided, Vec::<String>::new());
    verdict.violations.is_empty()
}

#[test]
fn correct_histories_are_accepted() {
    for seed in 0..150 {
        let run = run(seed, 150, 1 + usize::try_from(seed % 8).unwrap(), FAULTS);
        let verdict = run_check(&run.history);
        assert_eq!(verdict.violations, Vec::<String>::new(), "seed {seed}");
        assert_eq!(verdict.undecided, Vec::<String>::new(), "seed {seed}");
        assert_eq!(
            verdict.objects, 7,
            "seed {seed}: expected three topics and four brokers"
        );
    }
}

#[test]
fn history_of_ten_thousand_operations_is_accepted() {
    let run = run(3, 10_000, 8, NO_FAULTS);
    assert!(good(&run.history));
}

/// Returns the positions of the linearizable topic reads.
fn reads(history: &[Operation]) -> Vec<usize> {
    let fits = |operation: &Operation| {
        matches!(operation.call, Call::GetTopic(_, Freshness::Linearizable))
    };
    (0..history.len())
        .filter(|at| fits(&history[*at]))
        .collect()
}

/// Returns the status and body of a response, ignoring its index and term.
fn seen(outcome: &Outcome) -> (String, String) {
    match outcome {
        Outcome::Done { body, .. } => ("done".to_owned(), body.to_string()),
        Outcome::Rejected { code, .. } => (code.to_string(), String::new()),
        Outcome::Unknown | Outcome::Broken { .. } => ("unknown".to_owned(), String::new()),
    }
}

#[test]
fn stale_reads_in_random_histories_are_detected() {
    let mut found = 0;
    for seed in 0..120 {
        let mut run = run(seed, 200, 1, NO_FAULTS);
        let mut rng = Rng::new(seed);
        let reads = reads(&run.history);
        let at = reads[rng.below(reads.len())];
        let (index, right) = (
            run.history[at].index().unwrap(),
            seen(&run.history[at].outcome),
        );
        let old = run.service.read(
            &run.history[at].call,
            rng.below(usize::try_from(index).unwrap()) as u64,
        );
        if seen(&old) != right {
            run.history[at].outcome = old;
            assert!(!good(&run.history), "seed {seed}, operation {at}");
            found += 1;
        }
    }
    assert!(found > 40, "only {found} reads were stale");
}

/// Removes an acknowledged create request from a fault-free, single-client history, which leaves
/// later reads unexplained.
#[test]
fn unrequested_write_is_detected_when_observed() {
    let mut found = 0;
    for seed in 0..80 {
        let mut run = run(seed, 200, 1, NO_FAULTS);
        let mut rng = Rng::new(seed);
        let changes: Vec<usize> = (3..100)
            .filter(|at| matches!(run.history[*at].call, Call::CreateTopic(..)))
            .filter(|at| matches!(run.history[*at].outcome, Outcome::Done { .. }))
            .collect();
        let at = changes[rng.below(changes.len())];
        let key = run.history[at].key.clone();
        let Call::CreateTopic(topic, _) = run.history[at].call.clone() else {
            panic!("expected a create request");
        };
        let next = run.history[at + 1..].iter().find(|other| {
            matches!(&other.call, Call::GetTopic(name, Freshness::Linearizable) if *name == topic)
        });
        let shows = next.is_some_and(|next| seen(&next.outcome).0 == "done");
        run.history.retain(|operation| operation.key != key);
        if shows {
            assert!(!good(&run.history), "seed {seed}, operation {at}");
            found += 1;
        }
    }
    assert!(found > 20, "only {found} removed writes were observable");
}

#[test]
fn conflicting_responses_for_one_key_are_detected() {
    let mut run = run(5, 1_000, 1, NO_FAULTS);
    let elected = |operation: &Operation| {
        matches!(operation.call, Call::ElectLeader(..))
            && matches!(operation.outcome, Outcome::Done { .. })
    };
    let mut twin = run
        .history
        .iter()
        .find(|operation| elected(operation))
        .unwrap()
        .clone();
    if let Outcome::Done { body, .. } = &mut twin.outcome {
        *body = body.replace("leaderEpoch\":", "leaderEpoch\":9").into();
    }
    run.history.push(twin);
    let verdict = run_check(&run.history);
    assert!(
        verdict
            .violations
            .join("\n")
            .contains("conflicting responses for one key"),
        "{:?}",
        verdict.violations
    );
}

/// Removes the request that unregistered a broker from a fault-free, single-client history.
#[test]
fn unrequested_broker_removal_is_detected() {
    let mut found = 0;
    for seed in 0..120 {
        let mut run = run(seed, 200, 1, NO_FAULTS);
        let done = |operation: &Operation| {
            matches!(operation.call, Call::UnregisterBroker(_))
                && matches!(operation.outcome, Outcome::Done { .. })
        };
        let Some(at) = run.history.iter().position(done) else {
            continue;
        };
        let is_of_spare = |operation: &&Operation| match operation.call {
            Call::GetBroker(id, _) | Call::RegisterBroker(id, _) | Call::UnregisterBroker(id) => {
                id == EXTRA_BROKER
            }
            _ => false,
        };
        // A rejected write may be a retry that replays an earlier response, so only a read reliably
        // shows the state.
        let next = run.history[at + 1..].iter().find(is_of_spare);
        let shows = next.is_some_and(|next| !next.call.is_write());
        let key = run.history[at].key.clone();
        run.history.retain(|operation| operation.key != key);
        if shows {
            assert!(!good(&run.history), "seed {seed}, operation {at}");
            found += 1;
        }
    }
    assert!(found > 10, "only {found} removals were observable");
}

#[test]
fn topic_missing_from_list_is_detected() {
    let mut found = 0;
    for seed in 0..40 {
        let mut run = run(seed, 200, 1, NO_FAULTS);
        let full = run.history.iter().position(|operation| {
            let list = matches!(operation.call, Call::ListTopics(_, Freshness::Linearizable));
            list && seen(&operation.outcome).1.contains("t-0-1")
        });
        if let Some(at) = full {
            if let Outcome::Done { body, .. } = &mut run.history[at].outcome {
                *body = body.replace("t-0-1", "u-0-1").into();
            }
            assert!(!good(&run.history), "seed {seed}");
            found += 1;
        }
    }
    assert!(found > 10, "only {found} lists included the topic");
}
