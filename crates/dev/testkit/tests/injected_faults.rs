//! Simulator runs with deliberate damage. The simulator must detect disks that ignore syncs and
//! shrink the failure, and the quorum must detect members whose state is corrupt.
#![allow(clippy::unwrap_used, clippy::panic, reason = "test code")]

use std::time::Duration;

use dmq_replica::AlarmKind;
use dmq_testkit::sim::{
    CorruptionTarget, Cuts, Failure, Findings, Pace, Params, SECOND, run_corrupted, run_with,
    shrink,
};

/// Returns the first failure on disks that acknowledge syncs without persisting the data.
fn run_on_lying_disks() -> Failure {
    let failing = (1..200).find_map(|seed| {
        let params = Params {
            lying_disks: true,
            power_loss: true,
            pace: Pace::Busy,
            rot: false,
            disk_errors: false,
            ..Params::from_seed(seed)
        };
        run_with(params).err()
    });
    failing.unwrap_or_else(|| panic!("no run detected the ignored syncs"))
}

#[test]
#[ignore = "needs an optimised build: cargo xtask test sim"]
fn disk_that_ignores_syncs_is_detected_and_the_failure_is_minimised() {
    let failure = run_on_lying_disks();
    let short = shrink(&failure, Duration::from_mins(1));
    assert_eq!(short.kind(), failure.kind());
    assert!(
        short.trace.len() <= 5 && short.trace.len() < failure.trace.len(),
        "{} of {} faults left: {:#?}",
        short.trace.len(),
        failure.trace.len(),
        short.trace
    );
    assert!(short.to_string().contains("DMQ_SIM_ONLY="));
    let again = run_with((*short.params).clone()).unwrap_err();
    assert_eq!(
        again, short,
        "replaying the cuts should give the same failure"
    );
}

/// Runs a quorum without faults and corrupts the selected members.
fn corrupted(voters: usize, target: CorruptionTarget, down: usize) -> Findings {
    let params = Params {
        nodes: voters,
        standby: 0,
        membership: false,
        pace: Pace::Busy,
        clients: 8,
        chaos: 300 * SECOND,
        loss: 0,
        late: 0,
        delay_max: 1_000,
        disk_max: 1_000,
        // Serve every entry from the cache, where it can be modified, and avoid snapshot transfers.
        kept_entries: 100_000,
        cache_bytes: 32 << 20,
        cuts: Cuts {
            keep: Some([].into()),
            ..Cuts::default()
        },
        ..Params::from_seed(7)
    };
    let findings =
        run_corrupted(params, target, down).unwrap_or_else(|failure| panic!("{failure}"));
    assert_eq!(
        findings.changed > 0,
        target != CorruptionTarget::Nobody,
        "{findings:?}"
    );
    findings
}

#[test]
#[ignore = "needs an optimised build: cargo xtask test sim"]
fn corrupt_follower_exits_and_others_keep_running() {
    let findings = corrupted(3, CorruptionTarget::Others(1), 0);
    let bad = findings.corrupted[0];
    assert!(
        findings.alarms.contains(&(bad, AlarmKind::Corrupt, false)),
        "{findings:?}"
    );
    assert_eq!(findings.ended.len(), 1, "{findings:?}");
    assert_eq!(findings.ended[0].0, bad);
    assert_eq!(findings.running.len(), 2, "{findings:?}");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask test sim"]
fn corrupt_controller_transfers_leadership_before_exiting() {
    let findings = corrupted(3, CorruptionTarget::Controller, 0);
    let bad = findings.corrupted[0];
    assert!(
        findings.alarms.contains(&(bad, AlarmKind::Corrupt, true)),
        "{findings:?}"
    );
    let ([(ended, at)], Some((successor, since))) = (&findings.ended[..], findings.successor)
    else {
        panic!("expected one exit and a new leader: {findings:?}");
    };
    assert_eq!(*ended, bad);
    assert_ne!(successor, bad);
    // This must have been a transfer, because an election timeout takes at least 500 ms.
    assert!(since < at + SECOND / 4, "{findings:?}");
    assert_eq!(findings.running.len(), 2, "{findings:?}");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask test sim"]
fn tie_between_state_hashes_raises_an_alarm_but_stops_no_member() {
    // A quorum cannot be initialised with four voters, so use five with one down.
    let findings = corrupted(5, CorruptionTarget::Others(2), 1);
    let raised = |kind| {
        findings
            .alarms
            .iter()
            .filter(move |alarm| alarm.1 == kind)
            .count()
    };
    assert!(raised(AlarmKind::Diverged) > 0, "{findings:?}");
    assert_eq!(raised(AlarmKind::Corrupt), 0, "{findings:?}");
    assert!(findings.ended.is_empty(), "{findings:?}");
    assert_eq!(findings.running.len(), 4, "{findings:?}");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask test sim"]
fn matching_hashes_raise_no_alarm() {
    let findings = corrupted(3, CorruptionTarget::Nobody, 0);
    assert!(findings.alarms.is_empty(), "{findings:?}");
    assert_eq!(findings.running.len(), 3);
}
