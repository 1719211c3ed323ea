//! Property tests for replica placement, on arbitrary clusters and on clusters with equally sized
//! racks.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::{Candidate, place};
use crate::rows::ids::BrokerId;
use crate::rows::names::Rack;

fn broker(id: u32, rack: Option<u32>, fenced: bool) -> Candidate {
    let rack = rack.map(|rack| Rack::parse(&format!("rack-{rack}")).unwrap());
    Candidate {
        id: BrokerId(id),
        rack,
        fenced,
        demoted: false,
    }
}

/// Returns `racks` racks of `size` unfenced brokers each.
fn equal_racks(racks: u32, size: u32) -> Vec<Candidate> {
    (0..racks * size)
        .map(|id| broker(id, Some(id % racks), false))
        .collect()
}

/// Generates a cluster with at least one unfenced broker and up to 4 racks. Some brokers may have
/// no rack.
fn fleet() -> impl Strategy<Value = Vec<Candidate>> {
    let kind = (prop::option::of(0_u32..4), any::<bool>());
    prop::collection::vec(kind, 1..12).prop_map(|kinds| {
        let brokers = (0..)
            .zip(kinds)
            .map(|(id, (rack, fenced))| broker(id, rack, fenced && id > 0));
        brokers.collect()
    })
}

fn count<K: Ord>(keys: impl Iterator<Item = K>) -> BTreeMap<K, usize> {
    let mut counts = BTreeMap::new();
    for key in keys {
        *counts.entry(key).or_insert(0) += 1;
    }
    counts
}

/// Returns the difference between the highest and lowest number of times that a broker was chosen.
fn spread(fleet: &[Candidate], chosen: impl Iterator<Item = BrokerId>) -> usize {
    let counts = count(chosen);
    let of = |broker: &Candidate| counts.get(&broker.id).copied().unwrap_or(0);
    let most = fleet.iter().map(of).max().unwrap_or(0);
    most - fleet.iter().map(of).min().unwrap_or(0)
}

proptest! {
    #[test]
    fn leader_is_unfenced_and_replicas_are_distinct(
        fleet in fleet(), seed: u64, partitions in 1_u32..60, factor in 1_u32..6,
    ) {
        let factor = factor.min(u32::try_from(fleet.len()).unwrap());
        for replicas in place(seed, &fleet, partitions, factor).unwrap() {
            prop_assert_eq!(replicas.len(), factor as usize);
            prop_assert!(!fleet[replicas[0].0 as usize].fenced);
            prop_assert!(count(replicas.iter()).values().all(|times| *times == 1));
        }
    }

    #[test]
    fn replicas_use_as_many_racks_as_possible(
        fleet in fleet(), seed: u64, partitions in 1_u32..60, factor in 1_u32..6,
    ) {
        let factor = factor.min(u32::try_from(fleet.len()).unwrap());
        let racks = count(fleet.iter().map(|broker| &broker.rack)).len();
        for replicas in place(seed, &fleet, partitions, factor).unwrap() {
            let used = count(replicas.iter().map(|id| &fleet[id.0 as usize].rack)).len();
            prop_assert_eq!(used, racks.min(factor as usize));
        }
    }

    #[test]
    fn leader_counts_differ_by_at_most_one(
        fleet in fleet(), seed: u64, partitions in 1_u32..60,
    ) {
        let live: Vec<Candidate> = fleet.iter().filter(|broker| !broker.fenced).cloned().collect();
        let placed = place(seed, &fleet, partitions, 1).unwrap();
        prop_assert!(spread(&live, placed.iter().map(|replicas| replicas[0])) <= 1);
    }

    #[test]
    fn replica_counts_differ_by_at_most_one_without_racks(
        brokers in 1_u32..12, seed: u64, partitions in 1_u32..60, factor in 1_u32..6,
    ) {
        let factor = factor.min(brokers);
        let fleet = equal_racks(1, brokers);
        let placed = place(seed, &fleet, partitions, factor).unwrap();
        prop_assert!(spread(&fleet, placed.into_iter().flatten()) <= 1);
    }

    #[test]
    fn replica_counts_differ_by_at_most_one_with_equal_racks(
        racks in 2_u32..5, size in 1_u32..5, seed: u64, partitions in 1_u32..60, factor in 1_u32..6,
    ) {
        let factor = factor.min(racks * size);
        let fleet = equal_racks(racks, size);
        let placed = place(seed, &fleet, partitions, factor).unwrap();
        prop_assert!(spread(&fleet, placed.into_iter().flatten()) <= 1);
    }

    #[test]
    fn replica_counts_differ_by_at_most_two_within_a_rack(
        racks in prop::collection::vec(0_u32..4, 1..12), seed: u64, partitions in 1_u32..60, factor in 1_u32..6,
    ) {
        let fleet: Vec<Candidate> =
            (0..).zip(&racks).map(|(id, rack)| broker(id, Some(*rack), false)).collect();
        let factor = factor.min(u32::try_from(fleet.len()).unwrap());
        let placed = place(seed, &fleet, partitions, factor).unwrap();
        for rack in 0..4 {
            let name = broker(0, Some(rack), false).rack;
            let rack: Vec<Candidate> =
                fleet.iter().filter(|broker| broker.rack == name).cloned().collect();
            prop_assert!(spread(&rack, placed.iter().flatten().copied()) <= 2);
        }
    }

    #[test]
    fn fenced_brokers_are_skipped_if_enough_are_unfenced(
        live in 1_u32..6, fenced in 1_u32..6, seed: u64, partitions in 1_u32..30, factor in 1_u32..6,
    ) {
        let factor = factor.min(live);
        let fleet: Vec<Candidate> =
            (0..live + fenced).map(|id| broker(id, None, id >= live)).collect();
        let placed = place(seed, &fleet, partitions, factor).unwrap();
        prop_assert!(placed.iter().flatten().all(|broker| broker.0 < live));
        let live = &fleet[..live as usize];
        prop_assert!(spread(live, placed.into_iter().flatten()) <= 1);
    }
}

#[test]
fn partitions_with_the_same_leader_get_different_followers() {
    let fleet = equal_racks(1, 10);
    let placed = place(3, &fleet, 200, 2).unwrap();
    let followers_of_0 = placed.iter().filter(|replicas| replicas[0] == BrokerId(0));
    assert!(count(followers_of_0.map(|replicas| replicas[1])).len() >= 6);
}

#[test]
fn placement_for_fixed_seed_is_stable() {
    let placed = place(42, &equal_racks(2, 2), 4, 2).unwrap();
    let layout: Vec<Vec<u32>> = placed
        .iter()
        .map(|replicas| replicas.iter().map(|broker| broker.0).collect())
        .collect();
    assert_eq!(layout, [[0, 1], [3, 2], [2, 3], [1, 0]]);
}

/// Uses 30 brokers in 4 racks, some of them fenced.
#[test]
fn large_placement_for_fixed_seed_is_stable() {
    let fleet: Vec<Candidate> = (0..30)
        .map(|id| broker(id, Some(id * id % 7 % 4), id % 5 == 3))
        .collect();
    let placed = place(7, &fleet, 1_000, 4).unwrap();
    let ids = placed.iter().flatten().flat_map(|id| id.0.to_be_bytes());
    let digest = xxhash_rust::xxh3::xxh3_64(&ids.collect::<Vec<u8>>());
    assert_eq!(digest, 0x70ba_1d87_266e_defb);
}
