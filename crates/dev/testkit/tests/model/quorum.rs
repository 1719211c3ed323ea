//! The real state machine and controller, with one partition.

use std::time::Duration;

use dmq_controller::LocalState;
use dmq_controller::elections::{ConnectionSettings, Elections, Found, Questions, RoundPlan};
use dmq_controller::heartbeats::Heartbeats;
use dmq_controller::removals::Removals;
use dmq_metadata::ceilings::Ceiling;
use dmq_metadata::fixtures::{
    Cluster, assigned, by_name, isr_proposal, kafka_broker, reassign, serving_at, set,
};
use dmq_metadata::longest_log::{Coverage, LogEnd};
use dmq_metadata::{
    BrokerEpoch, BrokerId, BrokerIncarnation, Command, DirectoryId, Election, FeatureLevel,
    Incarnation, IsrMember, LeaderEpoch, MIN_INSYNC_REPLICAS, MemberId, NodeId, Partition,
    PartitionEpoch, PartitionId, RegisterBroker, SetLogComparison, Term, UpdateLeader,
    UpdatePartition,
};
use dmq_raft::Role;
use dmq_replica::{MemberIdentity, Status};
use uuid::Uuid;

use crate::basics::{Id, Report, Set, narrow};
use crate::broker::IsrChange;
use crate::epochs::{Epoch, Epochs};
use crate::scenarios::Scenario;

const TOPIC: &str = "t";
/// The time between two rounds, which is longer than any delay or backoff.
const ROUND: Duration = Duration::from_hours(1);

/// What reaches the quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Input {
    Fence(Set),
    Unfence(Id),
    /// A new process registers after a crash.
    Register(Id),
    AlterIsr {
        leader: Id,
        epoch: Epoch,
        is_stale: bool,
        change: IsrChange,
    },
    Elect(Id),
    /// An empty target cancels.
    Reassign(&'static [u32]),
    /// The controller runs a round of elections in which only this broker responds.
    Report(Responder),
    /// A broker that has read all metadata sends a heartbeat.
    Heartbeat(Id),
    /// What the controller has proposed is applied.
    Commit,
    /// A controller without any memory takes over.
    Failover,
    /// Only bookkeeping: a broker starts to lead in the current epoch.
    AddEpoch,
    /// Only bookkeeping: no broker refers to this epoch any longer.
    RemoveEpoch(Epoch),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Responder {
    pub(crate) id: Id,
    pub(crate) report: Report,
    /// Whether it leads on an earlier row of the same leader epoch.
    pub(crate) is_stale: bool,
}

/// The partition's row, as brokers read it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Row {
    pub(crate) replicas: Set,
    pub(crate) isr: Set,
    pub(crate) eligible: Set,
    pub(crate) leader: Option<Id>,
    pub(crate) leader_epoch: Epoch,
    /// `None` without a reassignment.
    pub(crate) target: Option<Set>,
}

/// Tells quorums apart. Two with the same summary count as one, although their log indexes, broker
/// epochs, partition epochs and clocks differ. It must have all that the controller may remember.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Summary {
    /// The whole row, with the ranks of its leader epochs and without its partition epoch.
    stored: String,
    /// The number of [`Epochs`].
    pub(crate) epochs: u8,
    pub(crate) row: Row,
    pub(crate) fenced: Set,
    /// The stored ceilings, with the ranks of their epochs.
    ceilings: Vec<(Id, LeaderEpoch, u64, Option<LeaderEpoch>)>,
    /// Only those about the offline partition.
    responses: Vec<Response>,
    pub(crate) proposal: Option<Proposal>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Response {
    broker: Id,
    leader_epoch: LeaderEpoch,
    up_to: Option<LeaderEpoch>,
    end: (Option<LeaderEpoch>, u64),
    before_gap: (Option<LeaderEpoch>, u64),
}

/// A command of the controller that has yet to be applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Proposal {
    pub(crate) kind: Kind,
    /// The broker to elect, or the one that confirmed a removal.
    pub(crate) broker: Id,
    has_broker_restarted: bool,
    pub(crate) has_row_changed: bool,
    has_epoch_changed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Kind {
    Election {
        is_complete: bool,
        /// The brokers that were fenced when the controller decided, or had a ceiling and had not
        /// responded.
        absent: Set,
    },
    Removal,
}

#[derive(Clone)]
pub(crate) struct Quorum {
    summary: Summary,
    epochs: Epochs,
    cluster: Cluster,
    elections: Elections,
    removals: Removals,
    proposed: Vec<Command>,
    /// The end of the metadata just before the row last changed.
    changed_at: u64,
    now: Duration,
}

impl Quorum {
    pub(crate) fn new(scenario: &Scenario) -> Self {
        let mut cluster = serving_at(scenario.level, 0);
        for id in Set::ALL.iter().map(u32::from) {
            cluster.expect(Command::RegisterBroker(kafka_broker(id)));
            cluster.unfence(id);
        }
        cluster.expect(Command::SetLogComparison(SetLogComparison {
            enabled: true,
            has_worked: scenario.level >= FeatureLevel::UNLIMITED_WAIT,
        }));
        cluster.expect(assigned(TOPIC, &[scenario.replicas]));
        // A leader can now send an earlier partition epoch.
        cluster.set_isr(TOPIC, 0, &scenario.replicas[..1]);
        cluster.set_isr(TOPIC, 0, scenario.replicas);
        let min_isr = scenario.min_isr.to_string();
        cluster.expect(set(TOPIC, MIN_INSYNC_REPLICAS, &min_isr));
        let mut quorum = Self {
            summary: Summary::default(),
            epochs: Epochs::default(),
            cluster,
            elections: Elections::default(),
            removals: Removals::default(),
            proposed: Vec::new(),
            changed_at: 0,
            now: Duration::ZERO,
        };
        quorum.epochs.add(quorum.partition().leader_epoch);
        quorum.observe();
        quorum
    }

    pub(crate) fn summary(&self) -> Summary {
        let mut summary = self.summary.clone();
        let rank = |epoch| self.epochs.rank(epoch);
        let mut stored = self.partition();
        stored.partition_epoch = PartitionEpoch(0);
        stored.leader_epoch = rank(stored.leader_epoch);
        for departure in &mut stored.departures {
            departure.leader_epoch = rank(departure.leader_epoch);
        }
        summary.stored = format!("{stored:?}");
        summary.epochs = self.epochs.count();
        for response in &mut summary.responses {
            response.leader_epoch = rank(response.leader_epoch);
            response.up_to = response.up_to.map(rank);
            response.end.0 = response.end.0.map(rank);
            response.before_gap.0 = response.before_gap.0.map(rank);
        }
        let ranked = |(id, ceiling): (Id, Ceiling)| {
            let (leader_epoch, last) = (rank(ceiling.leader_epoch), ceiling.last_epoch.map(rank));
            (id, leader_epoch, ceiling.end_offset, last)
        };
        summary.ceilings = self.ceilings().map(ranked).collect();
        summary
    }

    /// Returns the next state and whether the row has changed, or `None` if the input is rejected
    /// or cannot occur.
    pub(crate) fn after(&self, input: Input) -> Option<(Self, bool)> {
        let mut next = self.clone();
        next.handle(input)?;
        let (before, after) = (self.partition(), next.partition());
        let has_changed = before != after;
        if has_changed {
            next.changed_at = self.cluster.image.kafka_offset();
        }
        if let Some(proposal) = &mut next.summary.proposal {
            proposal.has_row_changed |= has_changed;
            proposal.has_epoch_changed |= before.leader_epoch != after.leader_epoch;
        }
        next.observe();
        Some((next, has_changed))
    }

    fn partition(&self) -> Partition {
        Partition::clone(&self.cluster.partition(TOPIC, 0))
    }

    fn ceilings(&self) -> impl Iterator<Item = (Id, Ceiling)> {
        let (image, partition) = (&self.cluster.image, self.partition());
        let ceiling = move |id: Id| Some((id, image.ceiling(&partition, BrokerId(id.into()))?));
        Set::ALL.iter().filter_map(ceiling)
    }

    fn handle(&mut self, input: Input) -> Option<()> {
        let command = match input {
            Input::Fence(brokers) => {
                let ids: Vec<u32> = brokers.iter().map(u32::from).collect();
                Command::FenceBrokers(self.cluster.sessions(&ids))
            }
            Input::Unfence(id) => Command::UnfenceBroker(self.cluster.session(id.into())),
            Input::Register(id) => {
                self.summary.forget(id);
                let run = Uuid::from_u64_pair(1, self.cluster.image.index().0);
                Command::RegisterBroker(RegisterBroker {
                    incarnation: Some(BrokerIncarnation(run)),
                    ..kafka_broker(id.into())
                })
            }
            Input::AlterIsr {
                leader,
                epoch,
                is_stale,
                change,
            } => self.isr_change(leader, epoch, is_stale, change),
            Input::Elect(id) => Command::UpdateLeader(UpdateLeader {
                topic: by_name(TOPIC),
                partition_id: PartitionId(0),
                election: Election::Designated(BrokerId(id.into())),
                leader_epoch: None,
                partition_epoch: None,
            }),
            Input::Reassign(target) => reassign(TOPIC, 0, target),
            Input::Report(responder) => return self.run_round(Some(responder)),
            Input::Heartbeat(id) => {
                self.summary.proposal.is_none().then_some(())?;
                self.receive_heartbeats(Set::only(id), self.cluster.image.kafka_offset());
                return self.summary.proposal.map(drop);
            }
            Input::Commit => {
                self.summary.proposal.take()?;
                for command in std::mem::take(&mut self.proposed) {
                    drop(self.cluster.run(command));
                }
                return Some(());
            }
            Input::AddEpoch => {
                self.epochs.add(self.partition().leader_epoch);
                return Some(());
            }
            Input::RemoveEpoch(epoch) => return self.remove_epoch(epoch),
            Input::Failover => {
                self.elections = Elections::default();
                self.removals = Removals::default();
                self.proposed.clear();
                self.summary = Summary::default();
                return Some(());
            }
        };
        self.cluster.run(command).ok().map(drop)
    }

    /// Returns `None` while a response or a ceiling still refers to the epoch.
    fn remove_epoch(&mut self, epoch: Epoch) -> Option<()> {
        let real = Some(self.epochs.real(epoch));
        let mut responses = self.summary.responses.iter();
        let is_remembered = responses
            .any(|it| [it.end.0, it.before_gap.0, it.up_to].contains(&real))
            || self
                .ceilings()
                .any(|(_, ceiling)| ceiling.last_epoch == real);
        (!is_remembered).then(|| self.epochs.remove(epoch))
    }

    fn isr_change(&self, leader: Id, epoch: Epoch, is_stale: bool, change: IsrChange) -> Command {
        let row = self.partition();
        let epoch_of = |id: Id| {
            let current = self.cluster.broker(id.into()).epoch;
            BrokerEpoch(current.0 - u64::from(change.restarted.has(id)))
        };
        let member = |id: Id| IsrMember {
            broker_id: BrokerId(id.into()),
            broker_epoch: Some(epoch_of(id)),
        };
        Command::UpdatePartition(UpdatePartition {
            broker_id: BrokerId(leader.into()),
            broker_epoch: epoch_of(leader),
            leader_epoch: self.epochs.real(epoch),
            partition_epoch: PartitionEpoch(row.partition_epoch.0 - u32::from(is_stale)),
            new_isr: change.isr.iter().map(member).collect(),
            ..isr_proposal(&self.cluster.image, &row, &[])
        })
    }

    /// Updates the summary, and lets the controller see the new state.
    fn observe(&mut self) {
        let fenced = Set::ALL.filter(|id| self.cluster.broker(id.into()).fenced);
        self.summary.update(&self.partition(), fenced, &self.epochs);
        self.run_round(None);
        // Any broker's heartbeat from before the last change may still be on its way.
        self.receive_heartbeats(Set::ALL, self.changed_at);
    }

    fn receive_heartbeats(&mut self, senders: Set, read: u64) {
        if self.summary.proposal.is_some() {
            return;
        }
        let heartbeat = |id: Id| (BrokerId(id.into()), read);
        let heartbeats: Heartbeats = senders.iter().map(heartbeat).collect();
        let local = LocalState {
            now: self.now,
            image: &self.cluster.image,
            status: &controller_status(),
        };
        self.proposed = self.removals.step(local, &heartbeats);
        if let [Command::DropReplicas(removal)] = self.proposed.as_slice() {
            let broker = removal.confirmations[0].broker_id;
            self.summary.proposal = Some(Proposal::new(Kind::Removal, broker));
        }
    }

    /// Returns `None` unless the round has a question for the broker that responds.
    fn run_round(&mut self, responder: Option<Responder>) -> Option<()> {
        // The server starts no round while it waits for a commit.
        if self.summary.proposal.is_some() {
            return None;
        }
        self.now += ROUND;
        let status = controller_status();
        let local = LocalState {
            now: self.now,
            image: &self.cluster.image,
            status: &status,
        };
        let read = match responder {
            Some(responder) if !responder.is_stale => local.image.kafka_offset(),
            _ => self.changed_at,
        };
        let questions = ask(&mut self.elections, local, read);
        let mut found = Found::default();
        if let Some(Responder { id, report, .. }) = responder {
            let broker = BrokerId(id.into());
            let question = *questions.get(&broker)?.first()?;
            let end = report.log_end(&self.epochs, question.up_to);
            found.ends.push((broker, question, end));
            let leader_epoch = self.cluster.partition(TOPIC, 0).leader_epoch;
            self.summary.record(id, leader_epoch, question.up_to, end);
        }
        self.proposed = self.elections.finish_round(local, found, local);
        // A ceiling is stored at once, which keeps the search small.
        if let Some(ceilings) = self
            .proposed
            .pop_if(|it| matches!(it, Command::SetCeilings(_)))
        {
            self.cluster.expect(ceilings);
        }
        // The model leaves out what a gap does after the election.
        self.proposed
            .retain(|command| !matches!(command, Command::RecordGaps(_)));
        let mut commands = self.proposed.clone();
        if let Some(update) = commands.iter_mut().flat_map(Command::elections_mut).next() {
            let unanswered = self.elections.unanswered(&self.cluster.image);
            let bounded = |id: Id| self.ceilings().any(|(other, _)| other == id);
            let silent = Set::of(&Vec::from_iter(unanswered)).filter(bounded);
            self.summary.proposal = Some(self.summary.election(update.election, silent));
        }
        Some(())
    }
}

impl Summary {
    fn update(&mut self, stored: &Partition, fenced: Set, epochs: &Epochs) {
        let row = Row {
            replicas: Set::of(&stored.replicas),
            isr: Set::of(&stored.isr),
            eligible: Set::of(stored.eligible_replicas()),
            leader: stored.leader.map(|id| narrow(id.0)),
            leader_epoch: epochs.position(stored.leader_epoch),
            target: stored.reassignment.as_ref().map(|it| Set::of(&it.target)),
        };
        self.row = row;
        self.fenced = fenced;
        self.responses
            .retain(|response| response.leader_epoch == stored.leader_epoch);
    }

    fn record(
        &mut self,
        broker: Id,
        leader_epoch: LeaderEpoch,
        up_to: Option<LeaderEpoch>,
        end: LogEnd,
    ) {
        if self.row.leader.is_some() {
            return;
        }
        let before_gap = end.before_gap();
        self.responses.push(Response {
            broker,
            leader_epoch,
            up_to,
            end: (end.epoch, end.offset),
            before_gap: (before_gap.epoch, before_gap.offset),
        });
        self.responses.sort_unstable();
    }

    /// Forgets what was known about a broker's previous process.
    fn forget(&mut self, id: Id) {
        self.fenced = self.fenced - Set::only(id);
        self.responses.retain(|response| response.broker != id);
        if let Some(proposal) = &mut self.proposal {
            proposal.has_broker_restarted |= proposal.broker == id;
        }
    }

    fn election(&self, election: Election, silent: Set) -> Proposal {
        let choice = election.choice().expect("the controller compares logs");
        let absent = (self.fenced | silent) & self.row.replicas;
        let kind = Kind::Election {
            is_complete: choice.coverage == Coverage::Complete,
            absent,
        };
        Proposal::new(kind, choice.broker)
    }
}

impl Proposal {
    fn new(kind: Kind, broker: BrokerId) -> Self {
        Self {
            kind,
            broker: narrow(broker.0),
            has_broker_restarted: false,
            has_row_changed: false,
            has_epoch_changed: false,
        }
    }
}

/// `read` is the end of the metadata in every broker's latest heartbeat.
fn ask(elections: &mut Elections, local: LocalState<'_>, read: u64) -> Questions {
    let heartbeats = Set::ALL
        .iter()
        .map(|id| (BrokerId(id.into()), read))
        .collect();
    let connection = ConnectionSettings {
        is_automatic: false,
        has_listener: true,
        has_worked: true,
        election_wait: Duration::ZERO,
    };
    let RoundPlan::Ask(questions) = elections.start_round(local, Some(connection), &heartbeats)
    else {
        unreachable!("the node is the controller, and compares logs");
    };
    questions
}

fn controller_status() -> Status {
    let mut status = Status::new(MemberIdentity {
        cluster_id: "dmq".to_owned(),
        incarnation: Incarnation::FIRST,
        member: MemberId {
            node: NodeId(1),
            directory: DirectoryId::from_u128(1),
        },
    });
    status.ready = true;
    status.role = Role::Leader;
    status.term = Term(1);
    status.applied.term = status.term;
    status.feature_level = FeatureLevel::MAX;
    status
}
