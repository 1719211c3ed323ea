//! Generates the initial state of a walk.

use dmq_ids::SeededRng;
use dmq_raft::{
    Config, Configuration, Entry, EntryId, EntryKind, HardState, IoSeq, LogIndex, MemberId,
    Persist, Term,
};

use super::disk::Disk;
use super::ids::member_id;
use super::world::{Member, World};

/// The initial number of voters: usually three or five, occasionally one or seven.
const VOTERS: [usize; 8] = [3, 3, 3, 3, 5, 5, 7, 1];

/// Creates a world with a set of voters, sometimes a learner, and sometimes nodes that are not
/// members yet. The quorum may or may not be initialised.
pub(crate) fn create(rng: &mut SeededRng) -> World {
    let voters = VOTERS[rng.below(VOTERS.len())];
    let learners = usize::from(rng.once_in(4));
    let outsiders = match voters {
        1 => 1 + rng.below(3),
        7 => 0,
        _ => rng.below(3),
    };
    let members = voters + learners + outsiders;
    let mut configuration = Configuration::of_voters((0..voters).map(|at| member_id(at, 0)));
    configuration.learners = (voters..voters + learners)
        .map(|at| member_id(at, 0))
        .collect();
    let initialized = !rng.once_in(4);
    let late_fill = rng.once_in(2);
    let election_ticks = [3, 6, 12, 24][rng.below(4)];
    let caught_up = [0, 2, 1000][rng.below(3)];
    let mut world = World::new((!initialized).then(|| configuration.clone()));
    world.network.late_fill = late_fill;
    let first = first_write(&configuration);
    let slot = world.payloads.slot(&first.entries[0]);
    world.ghost.appended(EntryId::ZERO, LogIndex(1), slot);
    if initialized {
        world.ghost.decides((LogIndex(1), slot.content));
    }
    for at in 0..members {
        let mut disk = Disk::default();
        if initialized && at < voters + learners {
            disk.take(&first, &mut world.payloads);
        }
        let config = config(rng, member_id(at, 0), election_ticks, caught_up);
        world.members.push(Member::new(config, disk));
        world.start(at, rng);
    }
    world
}

/// Returns the write that [`dmq_raft::Input::Initialize`] produces.
fn first_write(configuration: &Configuration) -> Persist {
    let (index, term, kind) = (LogIndex(1), Term(1), EntryKind::Configuration);
    Persist {
        io: IoSeq(0),
        hard_state: Some(HardState { term, vote: None }),
        start: None,
        truncate_from: None,
        entries: vec![Entry {
            index,
            term,
            kind,
            payload: configuration.encode(),
        }],
    }
}

/// Returns a config with short timeouts and small windows, so that a walk of a few hundred steps
/// reaches every limit.
fn config(rng: &mut SeededRng, id: MemberId, election_ticks: u32, caught_up: u64) -> Config {
    let mut config = Config::new(id, 0);
    config.heartbeat_ticks = 1;
    config.election_ticks = election_ticks;
    config.check_quorum_ticks = election_ticks + 1 + u32::from(rng.once_in(2)) * 20;
    config.transfer_ticks = 1 + election_ticks / 2;
    config.inflight_messages_max = 1 + rng.below(4);
    config.append_entries_max = if rng.once_in(2) { 1 } else { 1 + rng.below(4) };
    config.append_bytes_max = 200;
    config.inflight_bytes_max = 400;
    config.entry_size_max = 100;
    config.uncommitted_bytes_max = 400;
    config.caught_up_entries_max = caught_up;
    config
}
