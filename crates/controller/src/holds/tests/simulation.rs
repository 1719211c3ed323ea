//! Runs the holds, `apply` and the planning of fetches against fake brokers, through restores, wiped
//! quorums and failovers. The checks compare them with what each broker has really read.

mod checks;
mod history;
mod world;

use std::collections::BTreeMap;

use dmq_ids::Rng;

use self::world::World;

const RUNS: u64 = 300;
const STEPS: usize = 150;

/// A situation that the runs must reach, or the checks would prove little.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Situation {
    LostHeld,
    LostReleased,
    ForeignBeyondTheEnd,
    ForeignWithinTheLog,
    /// Only the leader's memory or a stored hold shows that the log is foreign.
    ForeignOnlyRemembered,
    HoldInherited,
    HoldDormant,
    DuplicateHeld,
    HeldBrokerStartedAfresh,
    DeposedLeaderMisled,
}

impl Situation {
    const ALL: [Self; 10] = [
        Self::LostHeld,
        Self::LostReleased,
        Self::ForeignBeyondTheEnd,
        Self::ForeignWithinTheLog,
        Self::ForeignOnlyRemembered,
        Self::HoldInherited,
        Self::HoldDormant,
        Self::DuplicateHeld,
        Self::HeldBrokerStartedAfresh,
        Self::DeposedLeaderMisled,
    ];
}

#[test]
fn brokers_are_held_exactly_while_they_have_records_that_the_quorum_lacks() {
    let mut runs: BTreeMap<Situation, u64> = BTreeMap::new();
    for seed in 0..RUNS {
        let mut world = World::new(Rng::new(seed));
        let result = (0..STEPS).try_for_each(|_| world.step());
        if let Err(problem) = result.and_then(|()| world.repair()) {
            panic!("seed {seed}: {problem}\n{}", world.trace.join("\n"));
        }
        for situation in world.reached {
            *runs.entry(situation).or_default() += 1;
        }
    }
    for situation in Situation::ALL {
        let count = runs.get(&situation).copied().unwrap_or_default();
        assert!(
            count >= RUNS / 100,
            "{situation:?} occurred in {count} runs"
        );
    }
}
