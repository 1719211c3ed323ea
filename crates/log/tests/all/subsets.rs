//! Exhaustive crash tests. For short histories of every log operation, these cut the power at each
//! change and try every subset of the unsynced data. They then cut the power again at each change
//! that recovery makes.
//!
//! Writes are split into 512-byte units, or into units of up to 4 KiB if there would be too many
//! subsets. Each directory operation and length change is one unit. Identical disk states are
//! checked only once.

use std::collections::BTreeSet;

use dmq_log::sim::{SimDisk, Survivors};
use dmq_log::{DataDir, Log, LogOptions};
use dmq_raft::{HardState, LogIndex, Persist, Term};

use crate::support::history::Call::*;
use crate::support::history::*;
use crate::support::*;

/// Maximum number of unsynced units for which all 2^n subsets are tried.
const UNITS_MAX: usize = 10;
/// The same limit for units written during recovery.
const UNITS_IN_RECOVERY_MAX: usize = 4;

/// Coverage counters for one sweep.
#[derive(Debug, Default)]
struct Sweep {
    cuts: u64,
    subsets: u64,
    worlds: u64,
    recoveries_cut: u64,
}

/// Checks a history at every power cut and surviving subset, including a second cut during
/// recovery.
fn sweep(name: &str, history: &[Call]) {
    let start = formatted(SEGMENT_BYTES);
    let disk = start.fork();
    run(&disk, history);
    let changes = disk.stats().changes - start.stats().changes;
    let (mut sweep, mut seen) = (Sweep::default(), BTreeSet::new());
    for cut in 0..=changes {
        let disk = start.fork();
        disk.cut_power_after(cut);
        let (states, step) = run(&disk, history);
        sweep.cuts += 1;
        for survivors in sample(subsets(&disk, UNITS_MAX)) {
            sweep.subsets += 1;
            let world = disk.fork();
            world.crash(survivors);
            if seen.insert((step, fingerprint(&world))) {
                sweep.worlds += 1;
                let what = format!("{name}: cut {cut} of {changes}, {survivors:?}");
                sweep.recoveries_cut += cut_recovery(&world, &states, &what);
                check_survival(&world, &states, &what);
            }
        }
    }
    println!("{name}: {sweep:?}");
    assert!(
        sweep.worlds * stride() as u64 >= sweep.cuts / 2,
        "{sweep:?}"
    );
}

/// Starts from the end, because the empty subset is the same for many cuts.
fn sample(subsets: Vec<Survivors>) -> impl Iterator<Item = Survivors> {
    subsets.into_iter().rev().step_by(stride())
}

/// Returns every subset at the finest unit size that stays within `units_max`. Falls back to every
/// prefix of 4 KiB units plus random subsets.
fn subsets(disk: &SimDisk, units_max: usize) -> Vec<Survivors> {
    let chosen = |unit_bytes, mask| Survivors::Chosen { unit_bytes, mask };
    for unit_bytes in [512, 1024, 2048, 4096] {
        let units = disk.unsynced_units(unit_bytes);
        if units <= units_max {
            return (0..1_u64 << units)
                .map(|mask| chosen(unit_bytes, mask))
                .collect();
        }
    }
    let prefixes = 0..=disk.unsynced_units(4096).min(63);
    let mut all: Vec<_> = prefixes
        .map(|len| chosen(4096, (1_u64 << len) - 1))
        .collect();
    all.extend((0..200).map(Survivors::Seeded));
    all
}

/// Cuts the power at each change that recovery makes, for every subset of its unsynced writes. The
/// result must be one of `states`, and a later recovery must find the same state.
fn cut_recovery(world: &SimDisk, states: &[Model], what: &str) -> u64 {
    let mut cuts = 0;
    for cut in 0.. {
        let disk = world.fork();
        disk.cut_power_after(cut);
        let ended = DataDir::open(&disk, root()).map(|dir| Log::open(&dir, LogOptions::default()));
        let ended = matches!(ended, Ok(Ok(_)));
        for survivors in sample(subsets(&disk, UNITS_IN_RECOVERY_MAX)) {
            cuts += 1;
            let disk = disk.fork();
            disk.crash(survivors);
            let what = format!("{what}; then cut {cut} during recovery, {survivors:?}");
            let (log, found) = recovered(&disk, states, &what);
            drop(log);
            disk.crash(Survivors::None);
            recovered(&disk, &[found], &format!("{what}; after another crash"));
        }
        if ended {
            break;
        }
    }
    cuts
}

/// Returns a write that only sets the term and vote.
fn vote(term: u64, node: Option<u32>) -> Call {
    let hard_state = HardState {
        term: Term(term),
        vote: node.map(member),
    };
    Append(vec![Persist {
        hard_state: Some(hard_state),
        ..nothing()
    }])
}

#[test]
fn votes_and_entries_are_crash_safe() {
    sweep(
        "votes and entries",
        &[
            vote(1, None),
            vote(1, Some(2)),
            Append(vec![commands(1, 1, 2, 100), commands(2, 2, 3, 60)]),
            vote(4, Some(3)),
        ],
    );
}

#[test]
fn multi_block_entries_are_crash_safe() {
    sweep(
        "multi-block entries",
        &[
            Append(vec![commands(1, 1, 1, 5000)]),
            Append(vec![commands(2, 3, 1, 4000)]),
            Idle,
        ],
    );
}

#[test]
fn truncations_with_and_without_new_entries_are_crash_safe() {
    let replaced = Persist {
        truncate_from: Some(LogIndex(2)),
        ..commands(2, 2, 2, 50)
    };
    sweep(
        "truncations",
        &[
            Append(vec![commands(1, 3, 1, 50)]),
            Append(vec![replaced]),
            Append(vec![truncate(2)]),
            Idle,
        ],
    );
}

#[test]
fn truncated_membership_change_is_crash_safe() {
    let change = Persist {
        entries: vec![configuration(2, 1, &[1, 2, 3])],
        ..nothing()
    };
    sweep(
        "membership",
        &[
            Append(vec![commands(1, 1, 1, 10)]),
            Append(vec![change]),
            Append(vec![truncate(2)]),
        ],
    );
}

#[test]
fn segment_switches_are_crash_safe() {
    let mut history = vec![PrepareSpare];
    history.extend((1..=3).map(|i| Append(vec![commands(i, i, 1, 9000)])));
    history.push(vote(2, Some(1)));
    sweep("switches", &history);
}

#[test]
fn truncation_into_older_segment_is_crash_safe() {
    let mut history: Vec<_> = (1..=3)
        .map(|i| Append(vec![commands(i, i, 1, 9000)]))
        .collect();
    let replaced = Persist {
        truncate_from: Some(LogIndex(2)),
        ..commands(2, 2, 2, 50)
    };
    history.push(Append(vec![replaced]));
    sweep("truncation into an older segment", &history);
}

#[test]
fn moving_the_log_start_is_crash_safe() {
    sweep(
        "start points",
        &[
            Append(vec![commands(1, 3, 1, 50)]),
            Append(vec![start_at(2, 1, &[1, 2])]),
            Append(vec![start_at(70, 2, &[1, 2, 3])]),
            Append(vec![commands(71, 71, 2, 50)]),
        ],
    );
}

#[test]
fn purging_and_recycling_are_crash_safe() {
    let mut history = Vec::new();
    for index in 1..=7 {
        history.push(Append(vec![commands(index, index, 1, 9000)]));
        if index % 3 == 0 {
            history.push(Purge(index - 1));
        }
    }
    sweep("purges", &history);
}

#[test]
fn snapshots_and_purges_are_crash_safe() {
    sweep(
        "snapshots",
        &[
            Append(vec![commands(1, 2, 1, 9000)]),
            Snapshot(1),
            Append(vec![commands(3, 4, 1, 9000)]),
            Snapshot(3),
            Purge(3),
        ],
    );
}

#[test]
fn restarts_are_crash_safe() {
    sweep(
        "restarts",
        &[
            Append(vec![commands(1, 2, 1, 100)]),
            Restart,
            Append(vec![commands(3, 3, 1, 5000)]),
            Restart,
        ],
    );
}
