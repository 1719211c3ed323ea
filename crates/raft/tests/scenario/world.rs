//! The members of a scenario and the network between them. Nothing happens without a command.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use dmq_raft::{Effects, Input, IoSeq, LogIndex, MemberId, Message, MessageBody, Raft, Role};

use super::node::Node;
use super::show;

#[derive(Default)]
pub(crate) struct World {
    pub(crate) nodes: BTreeMap<u32, Node>,
    /// In-flight messages, oldest first.
    pub(crate) network: Vec<Message>,
    /// The number of the latest pre-vote, which an injected reply echoes.
    pub(crate) poll: u64,
    /// Output of the current block of commands.
    pub(crate) out: String,
    /// Whether to omit writes and messages from the output.
    pub(crate) quiet: bool,
}

impl World {
    pub(crate) fn node(&mut self, id: u32) -> &mut Node {
        self.nodes
            .get_mut(&id)
            .unwrap_or_else(|| panic!("unknown node {id}"))
    }

    pub(crate) fn emit(&mut self, id: u32, line: &str) {
        let name = show::name(self.node(id).config.id);
        writeln!(self.out, "{name} {line}").unwrap();
    }

    fn detail(&mut self, id: u32, line: &str) {
        if !self.quiet {
            self.emit(id, line);
        }
    }

    /// Steps one member and carries out the resulting effects.
    pub(crate) fn step(&mut self, id: u32, input: Input) {
        let node = self.node(id);
        let Some(raft) = &mut node.raft else {
            return;
        };
        let effects = raft.step(input);
        self.perform(id, effects);
    }

    fn perform(&mut self, id: u32, mut effects: Effects) {
        for line in show::decisions(&effects) {
            self.emit(id, &line);
        }
        if let Some(write) = effects.persist.take() {
            self.detail(id, &show::write(&write));
            let node = self.node(id);
            node.memory.take(&write);
            node.writes.push_back(write);
        }
        let install = effects.install.as_ref().map(|i| (i.after, i.last.index));
        let node = self.node(id);
        node.install = install.or(node.install);
        for outgoing in std::mem::take(&mut effects.send) {
            let mut message = outgoing.message;
            if let Some(range) = outgoing.fill {
                self.node(id)
                    .fill(&mut message, *range.start(), *range.end());
            }
            self.dispatch(id, message, outgoing.after);
        }
        for snapshot in std::mem::take(&mut effects.send_snapshots) {
            self.dispatch(id, snapshot.message, None);
        }
        if let Some(range) = &effects.committed {
            self.apply(id, *range.end());
        }
    }

    /// Applies entries as soon as they are committed, unless a snapshot is waiting to be installed.
    fn apply(&mut self, id: u32, index: LogIndex) {
        if self.node(id).install.is_none() {
            self.step(id, Input::Applied(index));
        }
    }

    fn dispatch(&mut self, id: u32, message: Message, after: Option<IoSeq>) {
        if let MessageBody::PreVote { poll, .. } = message.body {
            self.poll = poll;
        }
        let shown = show::message(&message);
        if let Some(io) = after {
            self.detail(id, &format!("holds {shown} until {}", show::io(io)));
            self.node(id).held.push((io, message));
        } else {
            self.detail(id, &format!("sends {shown}"));
            self.network.push(message);
        }
    }

    /// Completes a member's oldest `count` writes, or all of them if `count` is `None`.
    pub(crate) fn sync(&mut self, id: u32, count: Option<usize>) {
        for _ in 0..count.unwrap_or(usize::MAX) {
            let Some(io) = self.node(id).sync_one() else {
                return;
            };
            self.confirm(id, io);
        }
    }

    /// Reports a write as durable and releases the messages that were waiting for it.
    pub(crate) fn confirm(&mut self, id: u32, io: IoSeq) {
        self.detail(id, &format!("has {} durable", show::io(io)));
        for message in self.node(id).release(io) {
            self.dispatch(id, message, None);
        }
        self.step(id, Input::Persisted(io));
        let node = self.node(id);
        if let Some((_, index)) = node.install.take_if(|(after, _)| *after <= io) {
            self.step(id, Input::Applied(index));
        }
    }

    /// Delivers a message, or drops it if the recipient is down or either end is isolated.
    pub(crate) fn deliver(&mut self, mut message: Message) {
        let (from, to) = (message.from.node.0, message.to.node.0);
        let isolated = |id: &u32| self.nodes.get(id).is_some_and(|node| node.isolated);
        let cut = [from, to].iter().any(isolated);
        let down = self.nodes.get(&to).is_none_or(|node| node.raft.is_none());
        if cut || down {
            if !self.quiet {
                writeln!(self.out, "lost {}", show::message(&message)).unwrap();
            }
            return;
        }
        if let MessageBody::InstallSnapshot {
            last,
            configuration,
            ..
        } = &mut message.body
        {
            let file = (*last, configuration.clone());
            let disk = &mut self.node(to).disk;
            if disk
                .snapshot
                .as_ref()
                .is_none_or(|(known, _)| known.index < last.index)
                && message.to == self.node(to).config.id
            {
                self.node(to).disk.snapshot = Some(file);
            }
        }
        self.step(to, Input::Message(message));
    }

    /// Syncs and delivers until the cluster is idle. A leader gets one extra tick if it needs to
    /// propagate its commit index.
    pub(crate) fn settle(&mut self) {
        self.run_until_idle();
        for leader in self.leaders_with_unsent_commit() {
            self.step(leader, Input::Tick);
        }
        self.run_until_idle();
    }

    fn run_until_idle(&mut self) {
        for _ in 0..1000 {
            let ids: Vec<u32> = self.nodes.keys().copied().collect();
            let busy = self.nodes.values().any(|node| !node.writes.is_empty());
            if !busy && self.network.is_empty() {
                return;
            }
            for id in ids {
                self.sync(id, None);
            }
            for message in std::mem::take(&mut self.network) {
                self.deliver(message);
            }
        }
        panic!("cluster did not become idle");
    }

    fn leaders_with_unsent_commit(&self) -> Vec<u32> {
        let running = || self.nodes.iter().filter(|(_, node)| !node.isolated);
        let has_unsent_commit = |leader: &Raft| {
            running().any(|(_, node)| {
                let follower = node.raft.as_ref();
                follower.is_some_and(|follower| {
                    let usable = leader.commit().min(follower.last().index);
                    follower.leader() == Some(leader.id()) && follower.commit() < usable
                })
            })
        };
        let leads = |node: &Node| {
            let raft = node.raft.as_ref();
            raft.is_some_and(|raft| raft.role() == Role::Leader && has_unsent_commit(raft))
        };
        running()
            .filter(|(_, node)| leads(node))
            .map(|(id, _)| *id)
            .collect()
    }

    /// Returns a node's member ID with its current directory.
    pub(crate) fn member(&mut self, id: u32) -> MemberId {
        self.node(id).config.id
    }
}
