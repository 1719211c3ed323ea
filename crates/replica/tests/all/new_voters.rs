//! A change of voters is appended only if the new voter set has a working majority.

use dmq_replica::{DriverInput, RequestError};

use crate::membership::{changed, is_written, vote};
use crate::runtime::Runtime;

/// Requests this voter set from node 0, asserts that it is rejected without an append, and returns
/// the error text.
fn rejection(runtime: &mut Runtime, voters: &[usize]) -> String {
    let last = runtime.status(0).last;
    let pending = vote(runtime, 0, voters);
    runtime.wait_for_response(&pending);
    assert_eq!(runtime.status(0).last, last, "{voters:?}");
    match pending.error() {
        RequestError::NotCaughtUp(text) => text.clone(),
        other => panic!("{voters:?}: {other:?}"),
    }
}

#[test]
fn live_voter_is_not_removed_while_another_has_just_died() {
    let mut runtime = Runtime::initialized(3, |_| ());
    // No tick passes, so the controller's last contact with the dead voter is still fresh.
    runtime.kill(2);
    for voters in [&[0, 2][..], &[1, 2], &[2]] {
        let text = rejection(&mut runtime, voters);
        assert!(text.contains("node 3 does not respond"), "{text}");
    }
    assert!(is_written(&mut runtime, 0, 1));
    let pending = vote(&mut runtime, 0, &[0, 1]);
    assert_eq!(changed(&mut runtime, &pending).1.voters.len(), 2);
}

#[test]
fn voter_set_is_accepted_only_with_a_live_majority() {
    for mask in 1..31_usize {
        let mut runtime = Runtime::initialized(5, |_| ());
        runtime.kill(3);
        runtime.kill(4);
        let voters: Vec<usize> = (0..5).filter(|node| mask & (1 << node) != 0).collect();
        let alive = voters.iter().filter(|node| **node < 3).count();
        if alive > voters.len() / 2 {
            let pending = vote(&mut runtime, 0, &voters);
            assert_eq!(changed(&mut runtime, &pending).1.voters.len(), voters.len());
        } else {
            rejection(&mut runtime, &voters);
        }
    }
}

#[test]
fn lagging_voter_does_not_count_towards_the_new_majority() {
    let mut runtime = Runtime::initialized(3, |settings| settings.stall_ticks = 100_000);
    runtime.nodes[2].log_held = true;
    assert!(is_written(&mut runtime, 0, 1));
    let text = rejection(&mut runtime, &[0, 2]);
    assert!(text.contains("node 3 has not caught up"), "{text}");
}

#[test]
fn stopping_voter_does_not_count_towards_the_new_majority() {
    let mut runtime = Runtime::initialized(3, |_| ());
    runtime.send_input(2, DriverInput::Stop);
    let text = rejection(&mut runtime, &[0, 2]);
    assert!(text.contains("node 3"), "{text}");
}

#[test]
fn change_waits_for_a_voter_that_responds_late() {
    let mut runtime = Runtime::initialized(3, |_| ());
    runtime.isolate(2);
    let pending = vote(&mut runtime, 0, &[0, 2]);
    runtime.tick();
    assert!(!runtime.status(0).configuration.1.is_joint());
    runtime.cut.clear();
    assert_eq!(changed(&mut runtime, &pending).1.voters.len(), 2);
}
