//! Random membership changes and disk losses.

use std::collections::BTreeSet;

use dmq_ids::SeededRng;
use dmq_raft::{
    Configuration, EntryKind, Input, LogIndex, MemberId, MembershipChange, MessageBody,
};

use super::coverage::Event;
use super::disk::{ConfigurationAt, Disk};
use super::ids::{generation, member_id};
use super::rules::decides;
use super::world::World;

/// The maximum number of directories per node.
const GENERATIONS_MAX: u8 = 12;

/// Requests a membership change, usually from the leader and with the correct expected index.
pub(crate) fn change(world: &mut World, rng: &mut SeededRng, event: Event, at: usize) {
    let at = match world.leader() {
        Some(leader) if !rng.once_in(16) => leader,
        _ => at,
    };
    let Some(raft) = &world.members[at].raft else {
        return;
    };
    let (index, active) = raft.configuration();
    let expected = match rng.below(16) {
        0 => LogIndex(index.0.saturating_sub(1)),
        1 => index.next(),
        _ => *index,
    };
    let change = if event == Event::Voters {
        MembershipChange::Voters(pick_voters(world, rng, active, raft.id()))
    } else {
        pick_learner_change(world, rng, active)
    };
    world.step(at, Input::ChangeMembership { change, expected });
}

/// Picks a new set of voters. It usually includes the learners and often drops one or two members.
/// Occasionally it is invalid.
fn pick_voters(
    world: &World,
    rng: &mut SeededRng,
    active: &Configuration,
    leader: MemberId,
) -> BTreeSet<MemberId> {
    let now = |id: &MemberId| world.find(*id).is_some();
    let mut desired: BTreeSet<MemberId> = active.voters.clone();
    match rng.below(16) {
        // No change.
        0 => return desired,
        // An arbitrary, possibly empty set of nodes, including non-members.
        1 => {
            let among = rng.roll();
            let chosen = (0..world.members.len()).filter(|at| among >> at & 1 == 1);
            return chosen.map(|at| world.members[at].id()).collect();
        }
        // Promote one learner. Any older directory of the same node is removed below.
        2..=5 => {
            let learner = active.learners.iter().find(|learner| now(learner));
            desired.extend(learner);
        }
        _ => desired.extend(active.learners.iter().filter(|learner| now(learner))),
    }
    // Remove a lost directory if its node has a replacement, and otherwise half of the time.
    let gone: Vec<MemberId> = desired.iter().filter(|id| !now(id)).copied().collect();
    for id in gone {
        if desired.iter().filter(|other| other.node == id.node).count() > 1 || rng.once_in(2) {
            desired.remove(&id);
        }
    }
    if rng.once_in(6) {
        desired.remove(&leader);
    }
    for _ in 0..rng.below(3) {
        let at = rng.below(desired.len().max(1));
        let victim = desired.iter().nth(at).copied();
        if let Some(victim) = victim.filter(|_| desired.len() > 1) {
            desired.remove(&victim);
        }
    }
    desired
}

fn pick_learner_change(
    world: &World,
    rng: &mut SeededRng,
    active: &Configuration,
) -> MembershipChange {
    let at = rng.below(world.members.len());
    let id = world.members[at].id();
    if rng.once_in(6) {
        let learner = active.learners.iter().next().map(|learner| learner.node);
        let node = if rng.once_in(3) {
            id.node
        } else {
            learner.unwrap_or(id.node)
        };
        return MembershipChange::RemoveLearner(node);
    }
    // Adding an existing member is rejected, so only try that occasionally.
    let non_member = (0..world.members.len())
        .map(|step| world.members[(at + step) % world.members.len()].id())
        .find(|id| !active.is_member(id));
    let chosen = if rng.once_in(8) {
        id
    } else {
        non_member.unwrap_or(id)
    };
    MembershipChange::AddLearner(chosen)
}

/// Replaces a node's disk with an empty one under a new directory ID. Usually does nothing if that
/// would cost a possibly active configuration its majority.
pub(crate) fn wipe(world: &mut World, rng: &mut SeededRng, at: usize) {
    let next = generation(world.members[at].id()) + 1;
    let careless = rng.once_in(32);
    if next >= GENERATIONS_MAX || (!careless && !majorities_survive_without(world, Some(at))) {
        return;
    }
    world.crash(at, 0);
    let member = &mut world.members[at];
    member.config.id = member_id(at, next);
    member.disk = Disk::default();
    member.memory = Disk::default();
    member.committed = LogIndex(0);
    member.applied = LogIndex(0);
    if rng.once_in(2) {
        world.start(at, rng);
    }
}

/// Whether every configuration that could still be active has a majority of intact disks, not
/// counting `absent`.
pub(crate) fn majorities_survive_without(world: &World, absent: Option<usize>) -> bool {
    let lives = |id: &MemberId| world.find(*id).is_some_and(|at| Some(at) != absent);
    let decided = world.ghost.configuration_index();
    let logs = world.members.iter();
    let held = logs.flat_map(|member| [member.disk.active(), member.memory.active()]);
    let last = world.ghost.configuration_at(LogIndex(u64::MAX));
    let all = held.chain(in_flight(world)).chain(last);
    let mut may_decide = all.filter(|(index, _)| *index >= decided);
    let first = world.first.as_ref().filter(|_| decided.0 == 0);
    let begins =
        first.is_none_or(|first| decides(first, lives) && first.voters.first().is_some_and(lives));
    begins
        && may_decide.all(|(_, number)| {
            let configuration = world.payloads.configuration(number);
            configuration.is_empty() || decides(configuration, lives)
        })
}

/// Returns the configurations in messages that are still in flight.
fn in_flight(world: &World) -> impl Iterator<Item = ConfigurationAt> {
    let messages = world.network.all();
    let entries = messages.flat_map(|packet| match &packet.message.body {
        MessageBody::Append { entries, .. } => entries.as_slice(),
        _ => &[],
    });
    let found = entries.filter(|entry| entry.kind == EntryKind::Configuration);
    found.filter_map(|entry| Some((entry.index, world.payloads.find(&entry.payload)?)))
}
