//! Starts and crashes members, and completes their disk writes.

use dmq_ids::SeededRng;
use dmq_raft::{Input, Raft};

use super::coverage::Event;
use super::world::World;

impl World {
    /// Starts a member from its durable state.
    pub(crate) fn start(&mut self, at: usize, rng: &mut SeededRng) {
        self.moves += 1;
        let member = &mut self.members[at];
        member.config.seed = rng.roll();
        let restored = member.disk.recover(&self.payloads);
        member.memory.copy(&member.disk);
        (member.committed, member.applied) = (restored.commit, restored.commit);
        let raft = Raft::new(member.config.clone(), restored);
        member.role = raft.role();
        member.raft = Some(raft);
        self.check_view(at);
    }

    /// Simulates a power loss in which only the first `kept` pending writes reach the disk.
    pub(crate) fn crash(&mut self, at: usize, kept: usize) {
        self.moves += 1;
        let id = self.members[at].id();
        let member = &mut self.members[at];
        let (lost, landed) = (member.writes.len() - kept, kept > 0);
        for write in member.writes.drain(..).take(kept) {
            member.disk.take(&write, &mut self.payloads);
        }
        for (_, number) in member.held.drain(..) {
            self.network.take(number);
        }
        member.install = None;
        member.raft = None;
        // Appends whose entries have not been read yet never left the process, so they are lost
        // too.
        if self.network.late_fill {
            self.network
                .retain(|packet| packet.message.from != id || packet.fill.is_none());
        }
        self.ghost.forget_reads(id);
        self.record(lost > 0, Event::CrashLostWrites);
        self.record(landed, Event::CrashKeptWrites);
    }

    /// Completes a member's oldest `count` writes and reports them as one batch. Returns whether
    /// there were any.
    pub(crate) fn sync(&mut self, at: usize, count: usize) -> bool {
        let member = &mut self.members[at];
        let mut newest = None;
        for write in member.writes.drain(..count.min(member.writes.len())) {
            member.disk.take(&write, &mut self.payloads);
            newest = Some(write.io);
        }
        let Some(io) = newest else {
            return false;
        };
        let installed = member.install.take_if(|(after, _)| *after <= io);
        let mut held = std::mem::take(&mut member.held);
        held.retain(|(after, number)| {
            let free = *after <= io;
            if free {
                self.leave(*number);
            }
            !free
        });
        self.members[at].held = held;
        self.step(at, Input::Persisted(io));
        if let Some((_, last)) = installed {
            self.members[at].applied = last.index;
            self.step(at, Input::Applied(last.index));
        }
        true
    }
}
