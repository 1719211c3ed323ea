//! The plan of a walk, generated up front from the seed. Any subsequence of a plan is also a valid
//! plan, which is what allows `shrink` to shorten a failing walk.

use dmq_ids::SeededRng;

use super::STEPS;
use super::coverage::Event;

/// One step of a walk: the kind of action, and a seed for the action's own random decisions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Choice {
    pub(crate) event: Event,
    pub(crate) roll: u64,
}

/// All the choices of a walk.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    /// The seed for the initial state.
    pub(crate) setup: u64,
    /// Whether messages on each link are delivered in order.
    pub(crate) ordered: bool,
    /// The maximum number of in-flight messages. The oldest are dropped first, so that the walk
    /// keeps making progress.
    pub(crate) network_max: usize,
    /// Whether the walk ends by repairing all faults and checking liveness.
    pub(crate) heal: bool,
    pub(crate) choices: Vec<Choice>,
}

/// The actions and their base weights. Each walk scales the weights differently (swarm testing), so
/// that some walks hardly ever crash and others do little else.
const ACTIONS: [(Event, usize); 26] = [
    (Event::Tick, 50),
    (Event::Deliver, 300),
    (Event::Drop, 12),
    (Event::Duplicate, 12),
    (Event::Late, 6),
    (Event::Propose, 30),
    (Event::Sync, 50),
    (Event::SyncAll, 50),
    (Event::Apply, 30),
    (Event::Crash, 6),
    (Event::Restart, 20),
    (Event::Snapshot, 18),
    (Event::Purge, 18),
    (Event::Transfer, 3),
    (Event::Read, 12),
    (Event::Unreachable, 4),
    (Event::Campaign, 8),
    (Event::Stop, 1),
    (Event::Cut, 4),
    (Event::Initialize, 4),
    (Event::Corrupt, 2),
    (Event::Voters, 10),
    (Event::Learners, 10),
    (Event::Wipe, 2),
    (Event::Burst, 30),
    (Event::Silence, 10),
];

const FACTORS: [usize; 6] = [0, 1, 1, 1, 2, 5];

const NETWORK_MAX: [usize; 3] = [10, 25, 60];

/// The kind of activity that a walk concentrates on.
#[derive(Clone, Copy)]
enum Profile {
    /// Every action, each with a random weight.
    Swarm,
    /// Frequent leader changes, with lagging members that need snapshots.
    Churn,
    /// Almost nothing but elections. Figure 8 of the Raft paper needs four of them, with one entry
    /// replicated in between.
    Duel,
    /// Membership changes combined with leader changes.
    Change,
}

fn factor(profile: Profile, event: Event, chance: usize) -> usize {
    match profile {
        Profile::Swarm => match event {
            // A walk cannot make progress without these actions, so never disable them.
            Event::Tick | Event::Deliver | Event::SyncAll | Event::Apply | Event::Restart => {
                chance.max(1)
            }
            _ => chance,
        },
        Profile::Churn => match event {
            Event::Silence => 12,
            Event::Crash => 4,
            Event::Restart | Event::Snapshot | Event::Purge | Event::Apply => 3,
            Event::Burst | Event::Propose | Event::Read => 2,
            Event::Initialize | Event::Deliver => 1,
            _ => 0,
        },
        Profile::Duel => match event {
            Event::Silence => 12,
            Event::Crash => 4,
            Event::Restart => 3,
            Event::Initialize => 1,
            _ => 0,
        },
        Profile::Change => match event {
            Event::Voters | Event::Learners => 6,
            Event::Burst | Event::Silence | Event::Crash | Event::Wipe => 4,
            Event::Restart => 3,
            Event::Snapshot | Event::Purge | Event::Apply | Event::Propose | Event::Initialize => 1,
            _ => 0,
        },
    }
}

impl Plan {
    /// Generates the plan for a seed.
    pub(crate) fn of(seed: u64) -> Self {
        let mut rng = SeededRng::new(seed);
        let setup = rng.roll();
        let table = actions_by_weight(&mut rng);
        let ordered = rng.once_in(3);
        let network_max = NETWORK_MAX[rng.below(NETWORK_MAX.len())];
        let mut draw = || Choice {
            event: table[rng.below(table.len())],
            roll: rng.roll(),
        };
        Self {
            setup,
            ordered,
            network_max,
            heal: seed.is_multiple_of(4),
            choices: (0..STEPS).map(|_| draw()).collect(),
        }
    }
}

/// Builds a table in which each action is repeated according to its weight, so that picking one is
/// a single lookup.
fn actions_by_weight(rng: &mut SeededRng) -> Vec<Event> {
    let profiles = [
        Profile::Swarm,
        Profile::Swarm,
        Profile::Churn,
        Profile::Duel,
        Profile::Change,
    ];
    let profile = profiles[rng.below(profiles.len())];
    let mut table = Vec::with_capacity(1024);
    for (event, usual) in ACTIONS {
        let weight = usual * factor(profile, event, FACTORS[rng.below(FACTORS.len())]);
        table.extend(std::iter::repeat_n(event, weight));
    }
    table
}
