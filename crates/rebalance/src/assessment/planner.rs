//! Runs the solver on an image, and holds its plan to the rules that it does not know: Kafka's
//! choice of directories, and the minimum ISR of other partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dmq_metadata::moves::{GoalKind, JobState, Move, MoveJob};
use dmq_metadata::{BrokerId, Image, Partition, Rejection, RejectionCode, TopicId, min_isr};

use super::{PlanRequest, input};
use crate::disks::{DiskWait, Outlook};
use crate::jobs::draft::reassignment;
use crate::sizes::Snapshot;
use crate::{Broker, Cluster, Goal, Plan, PlanError, SkipReason, Skipped, solver};

/// How often the solver runs again with less headroom for the brokers that it overfilled.
const RETRIES: usize = 3;

pub(super) struct Planner<'a> {
    pub(super) image: &'a Image,
    pub(super) sizes: &'a Snapshot,
    pub(super) request: &'a PlanRequest,
    /// In the order of the solver's numbers.
    pub(super) partitions: Vec<&'a Arc<Partition>>,
    pub(super) cluster: Cluster,
    pub(super) min_isr: min_isr::Guard<'a>,
    /// The other jobs whose pending moves take up space.
    pub(super) reserving: Vec<&'a MoveJob>,
    goal: Goal,
    /// The disks without this plan.
    outlook: Outlook<'a>,
}

/// What a list of moves does to the disks.
pub(super) struct Trial<'a> {
    pub(super) outlook: Outlook<'a>,
    pub(super) overfilled: BTreeMap<BrokerId, DiskWait>,
    /// The partitions that were left out.
    misfits: BTreeSet<usize>,
    received: BTreeMap<BrokerId, i64>,
}

impl<'a> Planner<'a> {
    pub(super) fn new(
        image: &'a Image,
        sizes: &'a Snapshot,
        request: &'a PlanRequest,
    ) -> Result<Self, Rejection> {
        let selected = input::select(image, request)?;
        let own = image
            .jobs()
            .iter()
            .rfind(|job| job.spec.goal == request.goal);
        let own = own
            .filter(|job| matches!(job.state, JobState::Running | JobState::Paused))
            .map(|job| &job.progress);
        let (outlook, reserving) = reserve(image, sizes, request);
        let is_avoided = |id| !request.is_first && own.is_some_and(|it| it.avoided.contains(&id));
        let brokers = image.brokers().map(|broker| Broker {
            id: broker.id.0,
            rack: broker.rack.as_ref().map(ToString::to_string),
            is_online: broker.is_active(),
            is_cordoned: !image.accepts_replicas(broker.id),
            is_demoted: image.is_demoted(broker.id),
            headroom: if is_avoided(broker.id) {
                Some(-1)
            } else {
                outlook.headroom(broker.id)
            },
        });
        let cluster = Cluster::new(brokers.collect());
        let ids = request.goal.brokers.iter().map(|id| id.0).collect();
        let grown = own.map_or_default(|it| it.grown.as_slice());
        let mut planner = Self {
            image,
            sizes,
            request,
            partitions: Vec::with_capacity(image.counts().partitions),
            cluster,
            min_isr: min_isr::Guard::new(image, grown),
            reserving,
            goal: match request.goal.kind {
                GoalKind::Drain => Goal::Drain(ids),
                GoalKind::Demote => Goal::Demote(ids),
                GoalKind::Rebalance | GoalKind::File => Goal::Rebalance,
                GoalKind::RebalanceLeaders => Goal::RebalanceLeaders,
                GoalKind::ReplicationFactor => {
                    Goal::ReplicationFactor(request.goal.replication_factor)
                }
            },
            outlook,
        };
        planner.load(&selected);
        Ok(planner)
    }

    /// Builds the solver's input in one pass, without an allocation per partition.
    fn load(&mut self, selected: &BTreeSet<TopicId>) {
        let (image, lowerings) = (self.image, min_isr::lowerings(self.image));
        let (mut replicas, mut isr) = (Vec::new(), Vec::new());
        for (number, topic) in (0..=u32::MAX).zip(image.topics_by_name(None)) {
            let min_insync = min_isr::configured(image, topic, lowerings.get(&topic.id));
            let is_selected = selected.contains(&topic.id);
            for row in image.partitions_of(topic.id) {
                replicas.clear();
                replicas.extend(row.target().iter().map(|id| id.0));
                isr.clear();
                isr.extend(row.isr.iter().map(|id| id.0));
                let failed = image.offline_replicas(row).map(|(id, _)| id.0);
                let failed: Vec<u32> = failed.filter(|id| replicas.contains(id)).collect();
                self.partitions.push(row);
                self.cluster.push(crate::Partition {
                    topic: number,
                    replicas: &replicas,
                    isr: &isr,
                    failed: &failed,
                    leader: row.leader.map(|id| id.0),
                    min_insync,
                    bytes: self.sizes.partition_bytes(row),
                    is_selected,
                });
            }
        }
        if !self.request.goal.topics.is_empty() {
            self.cluster.name_selected_topics();
        }
    }

    pub(super) fn plan(&mut self) -> Result<Plan, Rejection> {
        let plan = self.solve().map_err(|error| self.reject(error))?;
        plan.moves
            .iter()
            .try_for_each(|it| self.check_policies(it))?;
        Ok(plan)
    }

    /// A topic policy restricts only moves that leave fewer replicas.
    fn check_policies(&self, step: &crate::Move) -> Result<(), Rejection> {
        let row = self.partitions[step.partition];
        if step.replicas.len() >= row.original().len() {
            return Ok(());
        }
        match reassignment(row, &target(step)).preview(self.image, row) {
            Err(rejection) if rejection.code == RejectionCode::PolicyViolation => Err(rejection),
            _ => Ok(()),
        }
    }

    fn solve(&mut self) -> Result<Plan, PlanError> {
        // Even if its moves were previewed, only the solver knows what a goal has to skip.
        let mut plan = match self.request.goal.kind {
            GoalKind::File => Plan::default(),
            _ => self.fit()?,
        };
        if let Some(moves) = self.given(&plan) {
            moves.iter().try_for_each(|it| self.check_factor(it))?;
            let moved: BTreeSet<usize> = moves.iter().map(|it| it.partition).collect();
            plan.skipped.retain(|it| !moved.contains(&it.partition));
            plan.moves = moves;
            self.skip_weakening(&mut plan);
        } else if plan.skipped.is_empty() {
            return Ok(plan);
        }
        solver::recount(&self.cluster, &self.goal, plan)
    }

    /// The solver knows one headroom for each broker, but Kafka may fill one directory first.
    /// Returns the attempt that skips the fewest partitions.
    fn fit(&mut self) -> Result<Plan, PlanError> {
        let mut best: Option<Plan> = None;
        for _ in 0..=RETRIES {
            let mut plan = solver::plan(&self.cluster, &self.goal)?;
            self.skip_weakening(&mut plan);
            let trial = self.play(&plan.moves, true);
            skip(&mut plan, SkipReason::NoRoom, |it| {
                trial.misfits.contains(&it.partition)
            });
            best = best
                .into_iter()
                .chain([plan])
                .min_by_key(|it| it.skipped.len());
            if trial.misfits.is_empty() {
                break;
            }
            for broker in &mut self.cluster.brokers {
                let id = BrokerId(broker.id);
                if trial.overfilled.contains_key(&id) {
                    broker.headroom = Some(trial.received.get(&id).copied().unwrap_or(-1));
                }
            }
        }
        Ok(best.unwrap_or_default())
    }

    /// Returns the moves of the request in their order, unless they are an outdated preview.
    fn given(&self, fresh: &Plan) -> Option<Vec<crate::Move>> {
        let given = self.request.moves.as_ref()?;
        let positions: BTreeMap<_, usize> = given.iter().map(|it| it.partition).zip(0..).collect();
        // These goals end without another plan, so a preview must not lack any partition.
        let is_new =
            |it: &crate::Move| !positions.contains_key(&self.partitions[it.partition].key());
        if matches!(self.goal, Goal::ReplicationFactor(_) | Goal::Demote(_))
            && fresh.moves.iter().any(is_new)
        {
            return None;
        }
        let mut moves = BTreeMap::new();
        for (partition, row) in self.partitions.iter().enumerate() {
            if let Some(&position) = positions.get(&row.key())
                && let Move { from, to, .. } = &given[position]
                && to != row.target()
                && self.is_current(partition, from, to)
            {
                let replicas = to.iter().map(|id| id.0).collect();
                moves.insert(
                    position,
                    crate::Move {
                        partition,
                        replicas,
                        bytes: None,
                    },
                );
            }
        }
        let is_usable = self.request.goal.kind == GoalKind::File || moves.len() == given.len();
        is_usable.then(|| moves.into_values().collect())
    }

    /// A file keeps its targets, whatever has happened since it was resolved.
    fn is_current(&self, partition: usize, from: &[BrokerId], to: &[BrokerId]) -> bool {
        let row = self.partitions[partition];
        self.request.goal.kind == GoalKind::File
            || (self.cluster.rows[partition].is_selected
                && from == row.target()
                && input::validate(self.image, row, to).is_ok())
    }

    /// While a minimum is lowered, the controller would accept a target below the configured one.
    fn check_factor(&self, step: &crate::Move) -> Result<(), PlanError> {
        let (partition, min_insync) =
            (step.partition, self.cluster.rows[step.partition].min_insync);
        let factor = u32::try_from(step.replicas.len()).unwrap_or(u32::MAX);
        if factor < min_isr::intended(self.partitions[partition], min_insync) {
            return Err(PlanError::BelowMinInsync {
                partition,
                factor,
                min_insync,
            });
        }
        Ok(())
    }

    fn skip_weakening(&mut self, plan: &mut Plan) {
        if !self.request.accepts_lower_min_isr {
            skip(plan, SkipReason::WeakensOthers, |it| {
                self.min_isr
                    .weakens(self.partitions[it.partition], &target(it))
            });
        }
    }

    pub(super) fn play(&self, moves: &[crate::Move], omits_misfits: bool) -> Trial<'a> {
        let mut trial = Trial {
            outlook: self.outlook.clone(),
            overfilled: BTreeMap::new(),
            misfits: BTreeSet::new(),
            received: BTreeMap::new(),
        };
        let mut moving: BTreeMap<_, _> = self
            .image
            .moving_partitions()
            .map(|it| (it.key(), it))
            .collect();
        for step in moves.iter().take_while(|_| !self.sizes.reports.is_empty()) {
            let (row, to) = (self.partitions[step.partition], target(step));
            let bytes = self.cluster.rows[step.partition].bytes.unwrap_or(0);
            let added = || to.iter().copied().filter(|id| !row.is_replica(*id));
            let full = added().filter_map(|id| Some((id, trial.outlook.check(id, bytes).err()?)));
            let full: Vec<_> = full.collect();
            if omits_misfits && !full.is_empty() {
                trial.misfits.insert(step.partition);
            } else {
                trial.outlook.arrive(row, &to);
                trial.outlook.depart(row, &to);
                moving.remove(&row.key());
                for id in added() {
                    let received = trial.received.entry(id).or_default();
                    *received = received.saturating_add_unsigned(bytes);
                }
            }
            trial.overfilled.extend(full);
        }
        for row in moving.into_values() {
            trial.outlook.depart(row, row.target());
        }
        trial
    }

    fn reject(&self, error: PlanError) -> Rejection {
        let rule = match error.partition() {
            Some(number) => format!("cannot plan partition {}: {error}", self.name(number)),
            None => error.to_string(),
        };
        let code = RejectionCode::InvalidRequest;
        match &self.goal {
            Goal::Drain(ids) | Goal::Demote(ids) => {
                Rejection::new(code, "brokers", format!("{ids:?}"), &rule)
            }
            Goal::ReplicationFactor(factor) => {
                let code = RejectionCode::InvalidReplicationFactor;
                Rejection::new(code, "replicationFactor", factor, &rule)
            }
            _ => Rejection {
                code,
                message: rule,
                field: Some("goal".to_owned()),
                cause: None,
            },
        }
    }
}

/// Returns the disks after the pending moves of the other jobs, and those jobs. A move that this
/// plan makes instead must not count twice.
fn reserve<'a>(
    image: &'a Image,
    sizes: &'a Snapshot,
    request: &PlanRequest,
) -> (Outlook<'a>, Vec<&'a MoveJob>) {
    let (goal, mut reserving) = (&request.goal, BTreeMap::new());
    let mut outlook = Outlook::new(image, sizes, request.max_disk_percent);
    let given = request.moves.iter().flatten();
    let mut counted: BTreeSet<_> = given.map(|it| (it.partition, &it.to)).collect();
    let is_other = |job: &&MoveJob| job.spec.goal != *goal && job.state != JobState::Cancelling;
    for job in image.jobs().unfinished().filter(is_other) {
        for (_, pending) in job.pending().filter(|it| it.1.copies()) {
            let leaves = |id: &BrokerId| pending.from.contains(id) && !pending.to.contains(id);
            let drains = goal.kind == GoalKind::Drain && goal.brokers.iter().any(leaves);
            let grows = pending.to.len() > pending.from.len();
            let is_replaced = drains || (grows && goal.kind == GoalKind::ReplicationFactor);
            if let Some(row) = image.partition(pending.partition.0, pending.partition.1)
                && !(is_replaced && goal.covers(image, row))
                && counted.insert((pending.partition, &pending.to))
            {
                outlook.arrive(row, &pending.to);
                reserving.insert(job.id, job);
            }
        }
    }
    (outlook, reserving.into_values().collect())
}

fn skip(plan: &mut Plan, reason: SkipReason, mut is_skipped: impl FnMut(&crate::Move) -> bool) {
    let skipped = plan
        .moves
        .extract_if(.., |it| is_skipped(it))
        .map(|it| it.partition);
    plan.skipped
        .extend(skipped.map(|partition| Skipped { partition, reason }));
}

pub(super) fn target(step: &crate::Move) -> Vec<BrokerId> {
    step.replicas.iter().copied().map(BrokerId).collect()
}
