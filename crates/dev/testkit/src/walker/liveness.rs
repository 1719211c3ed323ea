//! The liveness check at the end of a walk: once all faults are repaired, the quorum must make
//! progress.

use dmq_ids::SeededRng;
use dmq_raft::{Input, LogIndex, MemberId, Raft, Role};

use super::action::{exchange, initialize, proposal};
use super::coverage::Event;
use super::membership::majorities_survive_without;
use super::world::{Member, World};

/// The maximum number of rounds, each of which syncs, ticks and delivers once. An election takes
/// about ten rounds, and five members may need several elections.
const ROUNDS_MAX: usize = 500;

/// Restores all links and restarts all members, or all but one. Then checks that a new command is
/// committed and applied on every running member, that membership changes complete, and that every
/// read gets a response.
pub(crate) fn heal_and_demand_progress(world: &mut World, rng: &mut SeededRng) {
    if !majorities_survive_without(world, None) {
        world.coverage.hit(Event::Unhealable);
        return;
    }
    let absent = repair(world, rng);
    let (wanted, healed) = await_progress(world, rng);
    let states = || world.members.iter().map(summary).collect::<Vec<_>>();
    assert!(
        healed,
        "Liveness: {wanted:?} is not applied everywhere, or a change or read is pending:\n{}",
        states().join("\n")
    );
    world.coverage.hit(Event::Healed);
    world.record(absent, Event::HealedOneAway);
}

/// Proposes a command as soon as there is a leader. Returns its index and whether the quorum
/// settled in time.
fn await_progress(world: &mut World, rng: &mut SeededRng) -> (Option<LogIndex>, bool) {
    let mut wanted = None;
    for _ in 0..ROUNDS_MAX {
        round(world);
        initialize(world);
        wanted = wanted
            .filter(|index| leader_holds(world, *index))
            .or_else(|| {
                let leader = world.leader()?;
                let input = proposal(world, rng);
                world.step(leader, input);
                let raft = world.members[leader].raft.as_ref();
                raft.map(|raft| raft.last().index)
            });
        if wanted.is_some_and(|index| settled(world, index)) {
            return (wanted, true);
        }
    }
    (wanted, false)
}

/// Whether every running member has applied `index`, the leader's configuration is committed and
/// not joint, and no read is pending.
fn settled(world: &World, index: LogIndex) -> bool {
    let leader = world
        .leader()
        .and_then(|at| world.members[at].raft.as_ref());
    leader.is_some_and(|leader| {
        let (changed, configuration) = leader.configuration();
        let members = configuration.members().filter_map(|id| world.find(*id));
        let mut running = members
            .map(|at| &world.members[at])
            .filter(|m| m.raft.is_some());
        !configuration.is_joint()
            && *changed <= leader.commit()
            && running.all(|member| member.applied >= index)
            && world.ghost.open_reads() == 0
    })
}

fn summary(member: &Member) -> String {
    let Some(status) = member.raft.as_ref().map(Raft::status) else {
        return format!("{} down", member.id().node);
    };
    let peers = status.peers.iter().map(|peer| {
        let snapshot = if peer.in_snapshot { " in snapshot" } else { "" };
        format!("{} matched {}{snapshot}", peer.member.node, peer.matched)
    });
    let (index, configuration) = &status.configuration;
    let set = |set: &std::collections::BTreeSet<MemberId>| {
        let names = set
            .iter()
            .map(|m| format!("{}.{}", m.node, super::ids::generation(*m)));
        names.collect::<Vec<_>>().join(" ")
    };
    format!(
        "{}.{} {:?} term {} leader {:?} log {}..{} durable {} commit {} applied {} \
         membership {index} [{}|{}|{}] peers {:?}",
        status.id.node,
        super::ids::generation(status.id),
        status.role,
        status.term,
        status.leader.map(|leader| leader.node),
        status.start,
        status.last,
        status.durable,
        status.commit,
        member.applied,
        set(&configuration.voters),
        set(&configuration.outgoing),
        set(&configuration.learners),
        peers.collect::<Vec<_>>(),
    )
}

/// Whether a leader's log still reaches `index`. A command can be lost when the leader changes.
fn leader_holds(world: &World, index: LogIndex) -> bool {
    let mut leaders = world
        .members
        .iter()
        .filter_map(|member| member.raft.as_ref());
    leaders.any(|raft| raft.role() == Role::Leader && raft.last().index >= index)
}

/// Restores the links and restarts the members. Returns whether one member was left down.
fn repair(world: &mut World, rng: &mut SeededRng) -> bool {
    world.network.heal();
    // The quorum must make progress with one member down, as long as that member is not needed for
    // a majority or for initialisation.
    let absent = rng.below(world.members.len());
    let stays_away = rng.once_in(2) && majorities_survive_without(world, Some(absent));
    let absent = stays_away.then_some(absent);
    for at in 0..world.members.len() {
        let stopping = |raft: &Raft| raft.status().stopping;
        let stopping = world.members[at].raft.as_ref().is_some_and(stopping);
        if stopping || (absent == Some(at) && world.members[at].raft.is_some()) {
            world.crash(at, 0);
        }
        if world.members[at].raft.is_none() && absent != Some(at) {
            world.start(at, rng);
        }
    }
    stays_away
}

fn round(world: &mut World) {
    for at in 0..world.members.len() {
        let wrote = world.sync(at, usize::MAX);
        world.record(wrote, Event::WrittenWithin);
        let committed = world.members[at].committed;
        world.apply(at, committed);
        world.step(at, Input::Tick);
    }
    exchange(world, u64::MAX);
}
