//! Hands the model to `stateright`, with the properties to check.

use std::fmt::Write as _;
use std::sync::{Mutex, MutexGuard};

use stateright::{Checker as _, HasDiscoveries, Model, Path, Property};

use crate::basics::{Log, Set, narrow};
use crate::broker::Broker;
use crate::promise::{Exception, Loss};
use crate::quorum::{Kind, Quorum};
use crate::quorums::Quorums;
use crate::scenarios::Scenario;
use crate::world::{Action, World};

pub(crate) const LEADER_HAS_RECORDS: &str = "the leader has every record that a replica has";
pub(crate) const LAST_COPY_STAYS: &str = "no replica is dropped with the last copy of a record";
pub(crate) const FENCE_DROPS_NONE: &str = "no fence drops the last copy of a record";
pub(crate) const RECORDS_STAY: &str = "no record is overwritten";
const MOVE_COMPLETES: &str = "a move completes while its leader and its targets run";
pub(crate) const LEADER_IS_ELECTED: &str = "a partition gets a leader once all its replicas run";

pub(crate) const COMPARED: &str = "all logs are compared";
pub(crate) const NOT_AWAITED: &str = "an absent replica is not awaited";
pub(crate) const DIVERGED: &str = "an offline partition's logs diverge";
pub(crate) const GAP: &str = "a log with a gap claims more than the complete one";
pub(crate) const TWO_LEADERS: &str = "two brokers believe that they lead";
pub(crate) const REPLACED: &str = "a replica has left the partition";

struct Cluster {
    scenario: Scenario,
    quorums: Mutex<Quorums>,
}

impl Cluster {
    fn quorums(&self) -> MutexGuard<'_, Quorums> {
        self.quorums.lock().expect("the search has not panicked")
    }

    /// Whether nothing would ever happen again without a fault or a request.
    fn is_stuck(&self, world: &World) -> bool {
        let mut actions = Vec::new();
        world.progress(&mut actions);
        let is_possible = |action: &Action| self.next_state(world, *action).is_some();
        world.loss.is_none() && !actions.iter().any(is_possible)
    }
}

impl Model for Cluster {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let quorum = self.quorums().add(Quorum::new(&self.scenario));
        vec![World::new(quorum, self.scenario.budget)]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        if world.loss.is_none() {
            world.progress(actions);
            world.disturbances(&self.scenario, actions);
        }
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        world.after(action, &self.scenario, &mut self.quorums())
    }

    fn properties(&self) -> Vec<Property<Self>> {
        [promises(), situations()].into_iter().flatten().collect()
    }
}

fn promises() -> Vec<Property<Cluster>> {
    vec![
        Property::always(LEADER_HAS_RECORDS, |_, world: &World| {
            world.loss != Some(Loss::WrongLeader)
        }),
        Property::always(LAST_COPY_STAYS, |_, world: &World| {
            world.loss != Some(Loss::Dropped)
        }),
        Property::always(FENCE_DROPS_NONE, |_, world: &World| {
            world.loss != Some(Loss::DroppedByFence)
        }),
        Property::always(RECORDS_STAY, |_, world: &World| {
            world.loss != Some(Loss::Overwritten)
        }),
        Property::always(MOVE_COMPLETES, |cluster: &Cluster, world: &World| {
            let row = world.quorum.row;
            let can_complete = |target: Set| (target - world.running()).is_empty();
            let is_due = row.leader.is_some() && row.target.is_some_and(can_complete);
            !(is_due && cluster.is_stuck(world))
        }),
        Property::always(LEADER_IS_ELECTED, |cluster: &Cluster, world: &World| {
            let row = world.quorum.row;
            let is_due = row.leader.is_none() && (row.replicas - world.running()).is_empty();
            !(is_due && cluster.is_stuck(world))
        }),
    ]
}

/// A search that did not reach these would prove little.
fn situations() -> Vec<Property<Cluster>> {
    vec![
        Property::sometimes(COMPARED, |_, world: &World| {
            let kind = world.quorum.proposal.map(|it| it.kind);
            matches!(
                kind,
                Some(Kind::Election {
                    is_complete: true,
                    ..
                })
            )
        }),
        Property::sometimes(NOT_AWAITED, |_, world: &World| {
            matches!(
                world.quorum.proposal.map(|it| it.kind),
                Some(Kind::Election {
                    is_complete: false,
                    ..
                })
            )
        }),
        Property::sometimes(DIVERGED, |_, world: &World| {
            let acknowledged = world.ledger.acknowledged;
            let mut logs = world.brokers.iter().map(|broker| broker.log);
            world.quorum.row.leader.is_none() && logs.any(|log| log.diverges_from(acknowledged))
        }),
        Property::sometimes(TWO_LEADERS, |_, world: &World| {
            let leaders = world.brokers.iter().filter(|it| it.leadership.is_some());
            leaders.count() > 1
        }),
        Property::sometimes(REPLACED, |cluster: &Cluster, world: &World| {
            let is_gone = |id: &u32| !world.quorum.row.replicas.has(narrow(*id));
            cluster.scenario.replicas.iter().any(is_gone)
        }),
        Property::sometimes(GAP, |_, world: &World| {
            let acknowledged = world.ledger.acknowledged.end();
            let misleads = |broker: &Broker| {
                let claimed = broker.claimed.map_or(0, Log::end);
                broker.log.end() < acknowledged && claimed > acknowledged
            };
            world.quorum.proposal.is_some() && world.brokers.iter().any(misleads)
        }),
        Property::sometimes(Exception::OnlyOutOfSync.heading(), |_, world: &World| {
            world.loss == Some(Loss::Excepted(Exception::OnlyOutOfSync))
        }),
        Property::sometimes(Exception::Removed.heading(), |_, world: &World| {
            world.loss == Some(Loss::Excepted(Exception::Removed))
        }),
    ]
}

pub(crate) struct Outcome {
    pub(crate) states: usize,
    pub(crate) quorum_states: usize,
    /// Each promise that was broken, with a shortest way to break it.
    pub(crate) broken: Vec<(&'static str, String)>,
    pub(crate) reached: Vec<&'static str>,
}

/// Visits every state of the scenario, breadth first, or stops when `until` is met.
pub(crate) fn search(scenario: Scenario, until: HasDiscoveries) -> Outcome {
    let quorums = Mutex::default();
    let checker = Cluster { scenario, quorums }.checker();
    let checker = checker.finish_when(until).spawn_bfs().join();
    let promises = promises();
    let is_promise = |name: &str| promises.iter().any(|it| it.name == name);
    let found = checker.discoveries().into_iter();
    let (broken, reached): (Vec<_>, Vec<_>) = found.partition(|(name, _)| is_promise(name));
    Outcome {
        states: checker.unique_state_count(),
        quorum_states: checker.model().quorums().len(),
        broken: (broken.into_iter().map(|(name, path)| (name, trace(path)))).collect(),
        reached: reached.into_iter().map(|(name, _)| name).collect(),
    }
}

fn trace(path: Path<World, Action>) -> String {
    let mut text = String::new();
    for (world, action) in path.into_vec() {
        let (row, acknowledged) = (world.quorum.row, world.ledger.acknowledged);
        let logs = world.brokers.map(|broker| broker.log);
        let action = action.map_or_default(|it| format!("{it:?}"));
        let line = format!("logs {logs:?}, acknowledged {acknowledged:?}, {row:?}");
        writeln!(text, "    {line}\n{action}").expect("a string has room");
    }
    text
}
