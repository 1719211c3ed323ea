//! Decides which cells of `bench quorum` run together and how long their turns last.

use std::time::Duration;

use dmq_xtask::bench::{QuorumOptions, Side, Workload};

use crate::cell::Cell;
use crate::load::Turn;

/// The warm-up outlasts the database commit interval of both systems (200 ms for DMQ, 100 ms for
/// etcd), so the measured second includes its fair share of commits.
const LATER_TURN: Turn = Turn {
    warm_up: Duration::from_millis(250),
    measured: Duration::from_secs(1),
};

/// Returns the cells of one round in measurement order. Servers in the same group run concurrently.
pub(crate) fn groups(options: &QuorumOptions) -> Vec<Vec<Cell>> {
    let mut groups: Vec<Vec<Cell>> = Vec::new();
    for &workload in &options.workloads {
        for &clients in &options.clients {
            let sides = options.sides.iter().copied();
            let sides = sides.filter(|side| should_measure(workload, *side));
            let cells = sides.map(|side| Cell {
                workload,
                clients,
                side,
            });
            if options.in_turns {
                groups.push(cells.collect());
            } else {
                groups.extend(cells.map(|cell| vec![cell]));
            }
        }
    }
    groups.retain(|group| !group.is_empty());
    groups
}

/// Returns the turns of one round, each paired with the index of its cell in the group. Every other
/// pass is reversed, so that a cell does not always inherit background work from the same
/// predecessor.
pub(crate) fn turns(options: &QuorumOptions, cells: usize) -> Vec<(usize, Turn)> {
    let first = if options.in_turns { 1 } else { options.seconds };
    let later = (first..options.seconds).map(|_| LATER_TURN);
    let mut order: Vec<usize> = (0..cells).collect();
    let mut turns = Vec::new();
    for turn in std::iter::once(Turn::first(first)).chain(later) {
        turns.extend(order.iter().map(|position| (*position, turn)));
        order.reverse();
    }
    turns
}

/// Whether this combination is worth measuring. Reads depend on neither the ack mode nor the
/// database, so all plaintext DMQ variants would give the same result.
fn should_measure(workload: Workload, side: Side) -> bool {
    workload != Workload::Read || matches!(side, Side::Etcd | Side::Default | Side::Tls)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Cli {
        #[command(flatten)]
        options: QuorumOptions,
    }

    fn options(more: &str) -> QuorumOptions {
        let words = format!(
            "quorum --seconds 3 --clients 16 --workloads create,read --sides etcd,applied {more}"
        );
        Cli::parse_from(words.split_whitespace()).options
    }

    fn sides(options: &QuorumOptions) -> Vec<Vec<Side>> {
        let sides_of = |group: &Vec<Cell>| group.iter().map(|cell| cell.side).collect();
        groups(options).iter().map(sides_of).collect()
    }

    #[test]
    fn systems_are_benchmarked_one_at_a_time_by_default() {
        let options = options("");
        assert_eq!(
            sides(&options),
            [[Side::Etcd], [Side::Applied], [Side::Etcd]]
        );
        assert_eq!(turns(&options, 1), [(0, Turn::first(3))]);
    }

    #[test]
    fn in_turns_flag_alternates_systems_and_gives_each_equal_time() {
        let options = options("--in-turns");
        assert_eq!(
            sides(&options),
            [vec![Side::Etcd, Side::Applied], vec![Side::Etcd]]
        );
        let (order, turns): (Vec<_>, Vec<_>) = turns(&options, 2).into_iter().unzip();
        assert_eq!(order, [0, 1, 1, 0, 0, 1]);
        assert_eq!(turns[..2], [Turn::first(1); 2]);
        assert_eq!(turns[2..], [LATER_TURN; 4]);
    }

    #[test]
    fn workload_is_skipped_if_no_selected_system_supports_it() {
        let mut options = options("--in-turns");
        options.sides = vec![Side::Applied];
        assert_eq!(sides(&options), [[Side::Applied]]);
    }
}
