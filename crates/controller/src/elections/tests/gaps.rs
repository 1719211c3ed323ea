//! Elections among logs in which a power cut has left a gap.

use dmq_metadata::RejectionCode::PreferredLeaderNotAvailable;
use dmq_metadata::fixtures::{by_name, reassign};
use dmq_metadata::longest_log::{Gap, LogEnd};
use dmq_metadata::{Command, DeleteTopic, Election, balance};

use super::{Scene, elect, end, rejection};

/// Returns a log that ends at `log_end`, and has a gap from `offset`.
pub(super) fn gapped(offset: u64, records_end: u64, log_end: u64) -> LogEnd {
    let gap = Gap {
        epoch: end(0, offset).epoch,
        offset,
        records_end,
    };
    LogEnd {
        gap: Some(gap),
        ..end(0, log_end)
    }
}

fn after_power_cut(logs: [LogEnd; 3]) -> Scene {
    let mut scene = Scene::new();
    scene.logs = logs.map(Some);
    scene.crash(&[1, 2, 3]);
    scene.tick(0);
    scene
}

fn marked(scene: &Scene) -> Vec<u32> {
    let gaps = scene.cluster.image.gaps();
    gaps.map(|((_, broker), _)| broker.0).collect()
}

#[test]
fn log_with_a_gap_wins_only_if_no_other_has_all_its_records() {
    for (logs, winner, gaps) in [
        ([gapped(52, 52, 99), end(0, 98), end(0, 97)], 2, &[1][..]),
        ([gapped(52, 98, 98), end(0, 40), end(0, 98)], 3, &[1]),
        ([gapped(0, 0, 98), end(0, 1), end(0, 0)], 2, &[1]),
        (
            [gapped(52, 52, 99), gapped(60, 60, 98), end(0, 55)],
            2,
            &[1],
        ),
        ([end(0, 52), end(0, 40), gapped(52, 52, 99)], 3, &[]),
        (
            [gapped(52, 103, 103), gapped(52, 108, 108), end(0, 40)],
            2,
            &[],
        ),
        ([gapped(52, 108, 108), end(0, 60), end(0, 103)], 1, &[1, 2]),
    ] {
        let scene = after_power_cut(logs);
        assert_eq!(scene.leader(), Some(winner), "{logs:?}");
        assert_eq!(marked(&scene), gaps, "{logs:?}");
    }
}

#[test]
fn leader_with_a_gap_yields_once_a_complete_replica_is_in_sync() {
    let mut scene = after_power_cut([gapped(52, 108, 108), end(0, 60), end(0, 103)]);
    for (isr, leader) in [(&[1][..], 1), (&[1, 2], 1), (&[1, 2, 3], 3)] {
        scene.cluster.set_isr("t", 0, isr);
        assert_eq!(scene.leader(), Some(leader), "{isr:?}");
    }
}

#[test]
fn replica_with_a_gap_leads_only_if_no_other_can() {
    let mut scene = after_power_cut([gapped(52, 52, 99), end(0, 98), end(0, 97)]);
    scene.cluster.set_isr("t", 0, &[2]);
    scene.cluster.set_isr("t", 0, &[1, 2, 3]);
    assert_eq!(balance::elections(&scene.cluster.image).count(), 0);
    let (code, _) = rejection(&mut scene.cluster, elect("t", 0, Election::Preferred));
    assert_eq!(code, PreferredLeaderNotAvailable);
    for (fenced, leader) in [(2, 3), (3, 1)] {
        scene.cluster.fence(fenced);
        assert_eq!(scene.leader(), Some(leader));
    }
}

#[test]
fn recorded_gap_counts_when_the_search_no_longer_finds_it() {
    let mut scene = after_power_cut([gapped(52, 52, 99), end(0, 98), end(0, 97)]);
    scene.cluster.set_isr("t", 0, &[2]);
    scene.cluster.set_isr("t", 0, &[1, 2, 3]);
    scene.logs = [Some(end(2, 500)); 3];
    scene.crash(&[1, 2, 3]);
    assert_eq!(scene.tick(1), Some(2));
}

#[test]
fn gap_is_forgotten_with_its_replica_but_not_in_a_restart() {
    let changes: [fn(&mut Scene); 4] = [
        |scene| {
            scene.run(reassign("t", 0, &[2, 3]));
            scene.heartbeat(2);
        },
        |scene| scene.wipe(1),
        |scene| {
            let topic = by_name("t");
            scene.run(Command::DeleteTopic(DeleteTopic::new(topic)));
        },
        |scene| scene.register(1),
    ];
    for (change, left) in changes.into_iter().zip([0, 0, 0, 1]) {
        let mut scene = after_power_cut([gapped(52, 52, 99), end(0, 98), end(0, 97)]);
        scene.cluster.set_isr("t", 0, &[2]);
        scene.cluster.set_isr("t", 0, &[2, 3]);
        scene.cluster.fence(1);
        change(&mut scene);
        assert_eq!(marked(&scene).len(), left);
    }
}
