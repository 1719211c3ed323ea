//! The brokers, the quorum and the faults, as one state machine.

use crate::basics::{Id, Set};
use crate::broker::Broker;
use crate::promise::{Brokers, Ledger, Loss};
use crate::quorum::{Input, Kind, Responder};
use crate::quorums::{Handle, Quorums};
use crate::scenarios::{Budget, Scenario};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Action {
    // Faults and requests, which the budget limits.
    Write(Id),
    Crash {
        broker: Id,
        lost: u8,
        leaves_gap: bool,
    },
    /// The quorum fences a broker that is still running.
    Suspect(Id),
    Shrink {
        leader: Id,
        follower: Id,
    },
    Elect(Id),
    Reassign(&'static [u32]),
    Failover,
    /// A broker that has crashed starts again. It may just as well stay down.
    Restart(Id),

    // What happens by itself, sooner or later.
    ReadMetadata(Id),
    Fetch {
        follower: Id,
        leader: Id,
    },
    Expand {
        leader: Id,
        follower: Id,
    },
    AlterIsr(Id),
    Fence(Set),
    Unfence(Id),
    Report(Id),
    Heartbeat(Id),
    Commit,
}

#[derive(Clone, Copy, Debug, PartialEq, Hash)]
pub(crate) struct World {
    pub(crate) quorum: Handle,
    pub(crate) brokers: Brokers,
    pub(crate) ledger: Ledger,
    budget: Budget,
    /// Nothing follows a loss.
    pub(crate) loss: Option<Loss>,
}

impl World {
    pub(crate) fn new(quorum: Handle, budget: Budget) -> Self {
        let mut brokers = Brokers::default();
        for (id, broker) in (0..).zip(&mut brokers) {
            broker.read(id, quorum.row);
        }
        Self {
            quorum,
            brokers,
            ledger: Ledger::default(),
            budget,
            loss: None,
        }
    }

    pub(crate) fn running(&self) -> Set {
        Set::ALL.filter(|id| !self.brokers[usize::from(id)].is_down)
    }

    fn leaders(&self) -> Set {
        Set::ALL.filter(|id| self.brokers[usize::from(id)].leadership.is_some())
    }

    /// Lists the faults and requests that may be possible.
    pub(crate) fn disturbances(&self, scenario: &Scenario, actions: &mut Vec<Action>) {
        let row = self.quorum.row;
        for leader in self.leaders().iter() {
            actions.push(Action::Write(leader));
            let followers = (row.isr - Set::only(leader)).iter();
            actions.extend(followers.map(|follower| Action::Shrink { leader, follower }));
        }
        let brokers = scenario.brokers();
        for broker in (brokers & self.running()).iter() {
            let end = self.brokers[usize::from(broker)].log.end();
            let crash = |lost, leaves_gap| Action::Crash {
                broker,
                lost,
                leaves_gap,
            };
            actions.extend((0..=end).map(|lost| crash(lost, false)));
            actions.extend((1..=end).map(|lost| crash(lost, true)));
        }
        let unfenced = (brokers & self.running()) - self.quorum.fenced;
        actions.extend(unfenced.iter().map(Action::Suspect));
        actions.extend(
            (self.quorum.fenced - self.running())
                .iter()
                .map(Action::Restart),
        );
        actions.extend(row.isr.iter().map(Action::Elect));
        actions.extend(scenario.targets.iter().copied().map(Action::Reassign));
        actions.push(Action::Failover);
    }

    /// Lists the steps that the brokers and the controller may be able to take.
    pub(crate) fn progress(&self, actions: &mut Vec<Action>) {
        let (running, fenced) = (self.running(), self.quorum.fenced);
        for leader in self.leaders().iter() {
            for follower in (running - Set::only(leader)).iter() {
                actions.push(Action::Fetch { follower, leader });
                actions.push(Action::Expand { leader, follower });
            }
        }
        let senders = Set::ALL.filter(|id| self.brokers[usize::from(id)].request.is_some());
        actions.extend(senders.iter().map(Action::AlterIsr));
        let dead = Set::ALL - running - fenced;
        actions.extend(dead.iter().map(|id| Action::Fence(Set::only(id))));
        actions.extend((dead.len() > 1).then_some(Action::Fence(dead)));
        actions.extend((running & fenced).iter().map(Action::Unfence));
        actions.extend(running.iter().map(Action::ReadMetadata));
        actions.extend((running - fenced).iter().map(Action::Report));
        let is_moving = self.quorum.row.target.is_some();
        actions.extend(running.filter(|_| is_moving).iter().map(Action::Heartbeat));
        actions.push(Action::Commit);
    }

    /// Returns `None` if the action is impossible or changes nothing.
    pub(crate) fn after(
        &self,
        action: Action,
        scenario: &Scenario,
        quorums: &mut Quorums,
    ) -> Option<Self> {
        let mut next = *self;
        next.take(action, scenario, quorums)?;
        next.loss = next.settle(self, action, scenario.min_isr).err();
        next.round_epochs();
        next.remove_unused_epochs(quorums);
        (next != *self).then_some(next)
    }

    fn take(&mut self, action: Action, scenario: &Scenario, quorums: &mut Quorums) -> Option<()> {
        self.budget.spend(action)?;
        let input = match action {
            Action::Write(id) => {
                let broker = &mut self.brokers[usize::from(id)];
                broker.log.append(broker.epoch);
                return Some(());
            }
            Action::Crash {
                broker,
                lost,
                leaves_gap,
            } => {
                self.brokers[usize::from(broker)].crash(lost, leaves_gap);
                self.ledger.survive_crash(&self.brokers, self.quorum.row);
                return Some(());
            }
            Action::Shrink { leader, follower } => {
                return self.brokers[usize::from(leader)].shrink_isr(follower);
            }
            Action::ReadMetadata(id) => {
                // A follower needs no such step, because it reads the metadata as part of a fetch.
                let (row, log) = (self.quorum.row, self.brokers[usize::from(id)].log);
                let must_delete = !row.replicas.has(id) && log.end() > 0;
                (row.leader == Some(id) || must_delete).then_some(())?;
                return self.read_metadata(id, quorums);
            }
            Action::Fetch { follower, leader } | Action::Expand { leader, follower } => {
                let is_fenced = self.quorum.fenced.has(follower);
                let pair = [follower, leader].map(usize::from);
                let [replica, source] = self.brokers.get_disjoint_mut(pair).ok()?;
                replica.can_follow(follower, source).then_some(())?;
                if matches!(action, Action::Fetch { .. }) {
                    replica.fetch(follower, source);
                    return Some(());
                }
                (replica.epoch == source.epoch && !is_fenced).then_some(())?;
                return source.expand_isr(follower, replica);
            }
            Action::AlterIsr(leader) => return self.alter_isr(leader, quorums),
            Action::Restart(id) => return self.restart(id, quorums),
            Action::Report(id) => {
                // A broker responds only at the leader epoch that the controller names.
                let broker = self.brokers[usize::from(id)];
                if broker.leadership.is_none() || broker.epoch != self.quorum.row.leader_epoch {
                    self.read_metadata(id, quorums)?;
                }
                let broker = self.brokers[usize::from(id)];
                Input::Report(Responder {
                    id,
                    report: broker.report(scenario.finds_gaps),
                    is_stale: broker.is_stale,
                })
            }
            Action::Heartbeat(id) => {
                self.read_metadata(id, quorums)?;
                Input::Heartbeat(id)
            }
            Action::Suspect(id) => Input::Fence(Set::only(id)),
            Action::Fence(brokers) => Input::Fence(brokers),
            Action::Unfence(id) => Input::Unfence(id),
            Action::Elect(id) => Input::Elect(id),
            Action::Reassign(target) => Input::Reassign(target),
            Action::Failover => Input::Failover,
            Action::Commit => Input::Commit,
        };
        self.send(input, quorums)
    }

    fn send(&mut self, input: Input, quorums: &mut Quorums) -> Option<()> {
        let has_changed;
        (self.quorum, has_changed) = quorums.after(self.quorum, input)?;
        for broker in &mut self.brokers {
            broker.is_stale |= has_changed && broker.leadership.is_some();
            if has_changed && broker.is_down {
                broker.request = None;
            }
        }
        Some(())
    }

    fn read_metadata(&mut self, id: Id, quorums: &mut Quorums) -> Option<()> {
        if self.quorum.row.leader == Some(id) {
            self.send(Input::AddEpoch, quorums)?;
        }
        self.brokers[usize::from(id)].read(id, self.quorum.row);
        Some(())
    }

    fn alter_isr(&mut self, leader: Id, quorums: &mut Quorums) -> Option<()> {
        let sender = self.brokers[usize::from(leader)];
        let input = Input::AlterIsr {
            leader,
            epoch: sender.epoch,
            is_stale: sender.is_stale,
            change: sender.request?,
        };
        let is_accepted = self.send(input, quorums).is_some();
        let broker = &mut self.brokers[usize::from(leader)];
        // After an epoch was rejected, a leader keeps waiting until it has read the new row.
        (is_accepted || !sender.is_stale).then(|| broker.request = None)?;
        if is_accepted && !broker.is_down {
            self.read_metadata(leader, quorums)?;
        }
        Some(())
    }

    fn restart(&mut self, id: Id, quorums: &mut Quorums) -> Option<()> {
        self.send(Input::Register(id), quorums)?;
        self.read_metadata(id, quorums)?;
        self.send(Input::Unfence(id), quorums)?;
        let requests = self.brokers.iter_mut().filter_map(|it| it.request.as_mut());
        for request in requests {
            request.restarted = request.restarted | (request.isr & Set::only(id));
        }
        Some(())
    }

    /// Advances the high watermarks after a step, and checks the promise.
    fn settle(&mut self, before: &Self, action: Action, min_isr: u32) -> Result<(), Loss> {
        for (id, broker) in (0..).zip(&mut self.brokers) {
            if let Some(records) = broker.advance(id, min_isr) {
                self.ledger.acknowledge(records)?;
            }
        }
        let committed = before.quorum.proposal.filter(|_| action == Action::Commit);
        let rows = [before.quorum.row, self.quorum.row];
        let checked = self.ledger.check(&self.brokers, rows, committed);
        if let Some(proposal) = self.quorum.proposal
            && proposal.kind == Kind::Removal
            && (before.quorum.proposal.is_none() || committed.is_some())
        {
            let broker = &self.brokers[usize::from(proposal.broker)];
            self.ledger.note_confirmation(broker);
        }
        match (checked, action) {
            (Err(Loss::Dropped), Action::Fence(_)) => Err(Loss::DroppedByFence),
            _ => checked,
        }
    }

    fn remove_unused_epochs(&mut self, quorums: &mut Quorums) {
        for epoch in (0..self.quorum.epochs).rev() {
            let uses = |broker: &Broker| {
                let is_leader = broker.leadership.is_some() || broker.request.is_some();
                let log = broker.claimed.unwrap_or(broker.log);
                (is_leader && broker.epoch == epoch) || log.records().contains(&epoch)
            };
            if self.loss.is_some()
                || self.brokers.iter().any(uses)
                || self.send(Input::RemoveEpoch(epoch), quorums).is_none()
            {
                continue;
            }
            self.ledger.acknowledged.skip(epoch);
            for broker in &mut self.brokers {
                broker.log.skip(epoch);
                if let Some(claimed) = &mut broker.claimed {
                    claimed.skip(epoch);
                }
                broker.epoch -= u8::from(broker.epoch > epoch);
            }
        }
    }

    /// Raises each follower's epoch to the first that it could still follow, so that states which
    /// behave alike are equal.
    fn round_epochs(&mut self) {
        let brokers = self.brokers;
        let leaders = brokers.iter().filter(|it| it.leadership.is_some());
        let epochs = leaders.map(|it| it.epoch);
        for broker in self.brokers.iter_mut().filter(|it| it.leadership.is_none()) {
            let first = epochs.clone().filter(|it| *it >= broker.epoch).min();
            if broker.request.is_none() {
                let first = first.filter(|_| !broker.is_down);
                broker.epoch = first.unwrap_or(self.quorum.row.leader_epoch);
            }
        }
    }
}
