//! Executes the choices of a walk.

use dmq_ids::SeededRng;
use dmq_raft::{EntryId, Input, LogIndex, Raft};

use super::choice::Choice;
use super::coverage::Event;
use super::disk::SnapshotFile;
use super::membership::{change, wipe};
use super::payloads::oversized;
use super::world::{Member, World};

/// Executes one choice on a random member.
pub(crate) fn act(world: &mut World, choice: Choice) {
    let mut rng = SeededRng::new(choice.roll);
    let at = rng.below(world.members.len());
    let event = choice.event;
    world.coverage.hit(event);
    let moves = world.moves;
    match event {
        Event::Deliver | Event::Drop | Event::Duplicate | Event::Corrupt | Event::Late => {
            move_message(world, &mut rng, event, at);
        }
        Event::Crash | Event::Restart | Event::Cut => inject_fault(world, &mut rng, event, at),
        Event::Burst => {
            let (among, rounds) = (rng.roll(), 1 + rng.below(6));
            burst(world, among, rounds);
        }
        Event::Silence => silence(world, &mut rng, at),
        Event::Voters | Event::Learners => change(world, &mut rng, event, at),
        Event::Wipe => wipe(world, &mut rng, at),
        Event::Sync | Event::SyncAll | Event::Apply | Event::Snapshot | Event::Purge => {
            disk_work(world, &mut rng, event, at);
        }
        _ => ask_core(world, &mut rng, event, at),
    }
    world.record(world.moves == moves, Event::Idle);
}

/// Drops the oldest message if more than `network_max` are in flight.
pub(crate) fn drop_overflow(world: &mut World, network_max: usize) {
    if world.network.queue.len() > network_max
        && let Some(oldest) = world.network.pull(0)
    {
        world.lost(&oldest.message);
    }
}

fn move_message(world: &mut World, rng: &mut SeededRng, event: Event, member: usize) {
    let packet = match event {
        Event::Late => world.network.late(rng.below(64)),
        _ if world.network.queue.is_empty() => {
            if event == Event::Deliver {
                tick(world, rng, member);
            }
            return;
        }
        _ => {
            let at = pick(world, rng);
            match event {
                Event::Duplicate | Event::Corrupt => world.network.look(at).cloned(),
                _ => world.network.pull(at),
            }
        }
    };
    let Some(mut packet) = packet else {
        return;
    };
    match event {
        Event::Drop => {
            world.moves += 1;
            world.network.remember(&packet, rng.below(8));
            world.lost(&packet.message);
        }
        Event::Corrupt => {
            packet.corrupt(rng.once_in(2));
            world.deliver(packet);
        }
        _ => {
            if event == Event::Deliver && rng.once_in(16) {
                world.network.remember(&packet, rng.below(8));
            }
            world.deliver(packet);
        }
    }
}

/// Picks an in-flight message. On an ordered network, picks the oldest message on its link.
fn pick(world: &World, rng: &mut SeededRng) -> usize {
    let at = rng.below(world.network.queue.len());
    if !world.network.ordered {
        return at;
    }
    let link = |at: usize| {
        let packet = world.network.look(at);
        packet.map(|packet| (packet.message.from, packet.message.to))
    };
    let picked = link(at);
    (0..at).find(|first| link(*first) == picked).unwrap_or(at)
}

/// Advances the followers' clocks past the election timeout so that they may vote again, then makes
/// `candidate` campaign.
fn silence(world: &mut World, rng: &mut SeededRng, candidate: usize) {
    for at in 0..world.members.len() {
        let member = &world.members[at];
        let ticks = member.config.election_ticks;
        let hears = |raft: &Raft| raft.leader().is_some_and(|leader| leader != raft.id());
        if member.raft.as_ref().is_some_and(hears) {
            for _ in 0..ticks {
                world.step(at, Input::Tick);
            }
        }
    }
    world.step(candidate, Input::Campaign);
    // An election takes four rounds. Any further rounds let the winner replicate entries.
    let among = rng.roll() | 1 << candidate;
    let rounds = if rng.once_in(6) { 0 } else { 3 + rng.below(4) };
    burst(world, among, rounds);
}

fn inject_fault(world: &mut World, rng: &mut SeededRng, event: Event, at: usize) {
    let runs = world.members[at].raft.is_some();
    match event {
        Event::Crash if runs => {
            let kept = rng.below(world.members[at].writes.len() + 1);
            world.crash(at, kept);
        }
        Event::Restart => {
            let down = |at: &usize| world.members[*at].raft.is_none();
            let first = (at..world.members.len()).chain(0..at).find(down);
            if let Some(first) = first {
                world.start(first, rng);
            }
        }
        Event::Cut => cut(world, rng, at),
        _ => {}
    }
}

fn cut(world: &mut World, rng: &mut SeededRng, at: usize) {
    world.moves += 1;
    match rng.below(3) {
        0 => world.network.heal(),
        1 => {
            let to = rng.below(world.members.len());
            world.network.cut(at, to);
        }
        _ => {
            for other in 0..world.members.len() {
                world.network.cut(at, other);
                world.network.cut(other, at);
            }
        }
    }
}

fn disk_work(world: &mut World, rng: &mut SeededRng, event: Event, at: usize) {
    if world.members[at].raft.is_none() {
        return;
    }
    match event {
        Event::Sync => _ = world.sync(at, 1),
        Event::SyncAll => _ = world.sync(at, usize::MAX),
        Event::Apply => {
            let member = &world.members[at];
            let open = member.committed.0 - member.applied.0;
            let some = 1 + rng.below(usize::try_from(open).unwrap_or(0) + 1) as u64;
            let some = if rng.once_in(2) { open } else { some.min(open) };
            world.apply(at, LogIndex(member.applied.0 + some));
        }
        Event::Snapshot => world.take_snapshot(leader_or(world, rng, at)),
        _ => {
            let at = leader_or(world, rng, at);
            world.check_purgeable(at);
            let member = &world.members[at];
            let purgeable = member.raft.as_ref().map_or(LogIndex(0), Raft::purgeable);
            let start = member.memory.start.index;
            let covered = member
                .disk
                .snapshot
                .map_or(LogIndex(0), |file| file.last.index);
            let durable = member.raft.as_ref().map_or(LogIndex(0), Raft::durable);
            let held_back = purgeable < covered.min(member.applied).min(durable);
            world.record(held_back, Event::PurgeHeldBack);
            let some = purgeable.0.saturating_sub(start.0);
            let some = rng.below(usize::try_from(some).unwrap_or(0) + 1) as u64;
            world.purge(at, LogIndex(start.0 + some));
        }
    }
}

fn tick(world: &mut World, rng: &mut SeededRng, at: usize) {
    for _ in 0..=rng.below(4) {
        world.step(at, Input::Tick);
    }
}

fn ask_core(world: &mut World, rng: &mut SeededRng, event: Event, at: usize) {
    let at = match event {
        Event::Read => leader_or(world, rng, at),
        // Non-leaders reject these requests, so only send them a few.
        Event::Propose | Event::Transfer if !rng.once_in(8) => world.leader().unwrap_or(at),
        _ => at,
    };
    let member = &world.members[at];
    if member.raft.is_none() {
        return;
    }
    let id = member.id();
    match event {
        Event::Tick => tick(world, rng, at),
        Event::Propose => {
            let input = proposal(world, rng);
            world.step(at, input);
        }
        Event::Read => {
            let seq = world.ghost.asks(id);
            world.step(at, Input::ReadIndex { seq });
        }
        Event::Transfer => {
            let desired = rng.below(world.members.len() + 1);
            let to = world.members.get(desired).map(|member| member.id().node);
            world.step(at, Input::Transfer { to });
        }
        Event::Unreachable => {
            let peer = world.members[rng.below(world.members.len())].id();
            world.step(at, Input::Unreachable { peer });
            world.step(at, Input::Gone { peer });
        }
        Event::Campaign => world.step(at, Input::Campaign),
        Event::Stop => world.step(at, Input::Stop),
        _ => initialize(world),
    }
}

/// Returns a member that considers itself leader half of the time, and `at` otherwise. Snapshots
/// and reads matter most on leaders.
fn leader_or(world: &World, rng: &mut SeededRng, at: usize) -> usize {
    let leaders = || (0..world.members.len()).filter(|at| world.members[*at].leads());
    let count = leaders().count();
    if count == 0 || rng.once_in(2) {
        return at;
    }
    leaders().nth(rng.below(count)).unwrap_or(at)
}

/// Initialises the quorum on the member with the lowest ID, the only one that may do so in a real
/// cluster.
pub(crate) fn initialize(world: &mut World) {
    if let Some(configuration) = world.first.clone() {
        world.step(0, Input::Initialize(configuration));
    }
}

pub(crate) fn proposal(world: &mut World, rng: &mut SeededRng) -> Input {
    if rng.once_in(64) {
        return Input::Propose(vec![oversized()]);
    }
    Input::Propose(world.payloads.commands(1 + rng.below(3)))
}

/// Lets the members in the bit set `among` make progress for a few rounds: their writes complete
/// and messages between them arrive in order. The other members are not involved.
fn burst(world: &mut World, among: u64, rounds: usize) {
    for _ in 0..rounds {
        for at in (0..world.members.len()).filter(|at| among >> at & 1 == 1) {
            let wrote = world.sync(at, usize::MAX);
            world.record(wrote, Event::WrittenWithin);
        }
        exchange(world, among);
    }
}

/// Delivers all in-flight messages between the members in the bit set `among`.
pub(crate) fn exchange(world: &mut World, among: u64) {
    let mut arriving = std::mem::take(&mut world.network.queue);
    arriving.retain(|number| {
        let inside = world.network.get(*number).is_some_and(|packet| {
            let ends = [packet.message.from, packet.message.to].map(super::ids::place);
            ends.iter().all(|end| among >> end & 1 == 1)
        });
        if !inside {
            world.network.queue.push(*number);
        }
        inside
    });
    for number in arriving {
        if let Some(packet) = world.network.take(number) {
            world.coverage.hit(Event::ArrivedWithin);
            world.deliver(packet);
        }
    }
}

impl World {
    /// Returns a member that considers itself leader.
    pub(crate) fn leader(&self) -> Option<usize> {
        self.members.iter().position(Member::leads)
    }

    /// Applies committed entries up to `index`, unless a snapshot is being installed.
    pub(crate) fn apply(&mut self, at: usize, index: LogIndex) {
        let member = &mut self.members[at];
        if !member.is_installing() && index > member.applied {
            member.applied = index;
            self.step(at, Input::Applied(index));
        }
    }

    /// Takes a snapshot at the highest index that is both applied and durable.
    pub(crate) fn take_snapshot(&mut self, at: usize) {
        let member = &mut self.members[at];
        let durable = member.raft.as_ref().map_or(LogIndex(0), Raft::durable);
        let index = member.applied.min(durable);
        let newest = member
            .disk
            .snapshot
            .map_or(LogIndex(0), |file| file.last.index);
        let Some(term) = member.disk.term_at(index).filter(|_| index > newest) else {
            return;
        };
        let last = EntryId::new(term, index);
        let configuration = member.disk.configuration_at(index);
        member.disk.snapshot = Some(SnapshotFile {
            last,
            configuration,
        });
        self.step(at, Input::SnapshotTaken { last });
    }

    /// Purges entries up to `index` from both the durable and the in-memory log.
    pub(crate) fn purge(&mut self, at: usize, index: LogIndex) {
        let member = &mut self.members[at];
        if index > member.disk.start.index && member.disk.term_at(index).is_some() {
            member.disk.purge(index);
            member.memory.purge(index);
            let start = member.memory.start;
            self.step(at, Input::Purged { start });
        }
    }
}
