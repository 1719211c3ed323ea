//! Checks the promise about records in every state that a few small clusters can reach. The brokers
//! are models, but `apply` and the controller are the code that ships.
//! `docs/development/model-checker.md` explains the model, and what it leaves out.
#![allow(
    clippy::print_stdout,
    reason = "the suite reports the size of each search"
)]

mod basics;
mod broker;
mod checker;
mod epochs;
mod promise;
mod quorum;
mod quorums;
mod scenarios;
mod world;

use dmq_metadata::FeatureLevel;
use stateright::HasDiscoveries;

use self::checker::{
    COMPARED, DIVERGED, FENCE_DROPS_NONE, GAP, LAST_COPY_STAYS, LEADER_HAS_RECORDS, NOT_AWAITED,
    REPLACED, TWO_LEADERS, search,
};
use self::promise::Exception;
use self::scenarios::Scenario;

const OUT_OF_SYNC: &str = Exception::OnlyOutOfSync.heading();
const REMOVED: &str = Exception::Removed.heading();

fn page(path: &str) -> String {
    std::fs::read_to_string(format!("../../../docs/{path}")).expect("the manual has the page")
}

/// Checks that no promise is broken, that the search reaches the given situations, and that the
/// manual states its bounds and its size.
fn verify(scenario: Scenario, situations: &[&str]) {
    let outcome = search(scenario, HasDiscoveries::AnyFailures);
    let broken = outcome.broken.iter();
    let traces = broken.map(|(promise, trace)| format!("not true: {promise}\n{trace}"));
    let traces: Vec<String> = traces.collect();
    assert!(traces.is_empty(), "{}", traces.join("\n"));
    let row = format!("| {scenario} | {} |", outcome.states);
    println!("{row} with {} of the quorum", outcome.quorum_states);
    for situation in situations {
        assert!(outcome.reached.contains(situation), "never: {situation}");
    }
    let path = "development/model-checker.md";
    assert!(page(path).contains(&row), "{path} lacks the row {row}");
}

/// Checks that the search breaks these promises.
fn refute(scenario: Scenario, promises: &[&'static str]) {
    let until = HasDiscoveries::AllOf(promises.iter().copied().collect());
    let outcome = search(scenario, until);
    for promise in promises {
        let mut broken = outcome.broken.iter();
        assert!(broken.any(|(name, _)| name == promise), "held: {promise}");
    }
}

#[test]
fn exceptions_are_those_of_the_manual() {
    let page = page("concepts/guarantees.md");
    let (_, rest) = page
        .split_once("## When records can be lost")
        .expect("the section exists");
    let section = rest.lines().take_while(|line| !line.starts_with("## "));
    let headings: Vec<&str> = section
        .filter_map(|line| line.strip_prefix("### "))
        .collect();
    assert_eq!(headings, Exception::ALL.map(Exception::heading));
}

mod short {
    use super::*;

    #[test]
    #[ignore = "needs an optimised build: cargo xtask test model"]
    fn pair_diverges() {
        verify(
            scenarios::PAIR_DIVERGENCE,
            &[COMPARED, DIVERGED, GAP, TWO_LEADERS],
        );
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask test model"]
    fn three_replicas_move() {
        verify(scenarios::MOVE, &[COMPARED, REPLACED, REMOVED]);
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask test model"]
    fn pair_moves() {
        verify(
            scenarios::PAIR_MOVE,
            &[COMPARED, NOT_AWAITED, REPLACED, REMOVED],
        );
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask test model"]
    fn pair_changes_its_move() {
        verify(scenarios::PAIR_CANCEL, &[COMPARED, REPLACED, REMOVED]);
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask test model"]
    fn pair_has_an_outage() {
        verify(scenarios::PAIR_OUTAGE, &[NOT_AWAITED, OUT_OF_SYNC]);
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask test model"]
    fn end_offsets_alone_elect_a_log_with_a_gap() {
        let scenario = Scenario {
            finds_gaps: false,
            ..scenarios::PAIR_DIVERGENCE
        };
        refute(scenario, &[LEADER_HAS_RECORDS]);
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask test model"]
    fn level_9_drops_an_intact_replica() {
        // At this level, `apply` is that of release 0.5.0.
        let scenario = Scenario {
            level: FeatureLevel(9),
            ..scenarios::PAIR_MOVE
        };
        refute(scenario, &[LAST_COPY_STAYS, FENCE_DROPS_NONE]);
    }
}

mod long {
    use super::*;

    #[test]
    #[ignore = "needs an optimised build: cargo xtask test model"]
    fn three_replicas_diverge() {
        verify(scenarios::DIVERGENCE, &[COMPARED, DIVERGED, TWO_LEADERS]);
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask test model"]
    fn three_replicas_diverge_and_lose_a_tail() {
        verify(scenarios::LOSSY_DIVERGENCE, &[COMPARED, DIVERGED]);
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask test model"]
    fn three_replicas_diverge_with_a_minimum_of_1() {
        verify(scenarios::LAX_DIVERGENCE, &[DIVERGED, OUT_OF_SYNC]);
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask test model"]
    fn three_replicas_have_gaps() {
        verify(scenarios::POWER_CUT, &[COMPARED, GAP]);
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask test model"]
    fn three_replicas_have_an_outage() {
        verify(scenarios::OUTAGE, &[NOT_AWAITED, OUT_OF_SYNC]);
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask test model"]
    fn three_replicas_move_through_an_outage() {
        verify(scenarios::MOVE_OUTAGE, &[COMPARED, REPLACED]);
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask test model"]
    fn three_replicas_change_their_move() {
        verify(scenarios::CANCEL, &[COMPARED, REPLACED, REMOVED]);
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask test model"]
    fn pair_moves_through_an_outage() {
        verify(scenarios::PAIR_MOVE_OUTAGE, &[COMPARED, REMOVED]);
    }
}
