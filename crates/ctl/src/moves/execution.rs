//! Executes a plan in waves, and plans again if the cluster changes in the meantime.
//!
//! Any request can time out, and the step is then retried from the start. A move therefore leaves
//! `pending` or `running` only once the quorum has shown what became of it.

mod start;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::ensure;
use dmq_api::rest::batch::ElectionItem;
use dmq_api::rest::plans::{PlanGoal, PlanRequest, PlanResponse, PlannedMove};
use dmq_api::rest::topics::{ElectionType, PartitionResponse};

use super::Flags;
use super::api::{Api, Partitions, by_id, found};
use super::progress::Progress;
use super::replicas::{Key, is_moving, key, sources, target};
use crate::output::{counted, joined, listed};

/// How many plans in a row may fail to start a move.
const FRUITLESS_PLANS_MAX: u32 = 20;

/// Where the moves come from.
pub(super) enum Source {
    Goal(PlanRequest),
    /// A plan file with these partitions.
    File(BTreeSet<Key>),
}

pub(super) struct Execution<'a> {
    api: Api<'a>,
    source: &'a Source,
    flags: &'a Flags,
    pending: Vec<PlannedMove>,
    running: BTreeMap<Key, PlannedMove>,
    /// The moves of the current plan that the controller rejected, with its reasons.
    rejected: BTreeMap<Key, String>,
    /// How many partitions the current plan cannot move. Its `warnings` say why.
    skipped: u64,
    warnings: Vec<String>,
    elections: Vec<ElectionItem>,
    completed: usize,
    /// How often the moves were planned again since a partition last accepted one.
    fruitless_plans: u32,
    /// Whether the moves that were in progress when the plan was made are yet to be tracked.
    is_new_plan: bool,
    /// Whether a partition no longer has the replicas that the plan assumed. A file's targets are
    /// fixed, so this matters only for a goal.
    is_outdated: bool,
    has_set_rate: bool,
    progress: Progress,
}

impl Source {
    pub(super) fn drained(&self) -> &[u32] {
        match self {
            Self::Goal(request) => request.brokers.as_deref().unwrap_or_default(),
            Self::File(_) => &[],
        }
    }

    /// Whether the command is responsible for this partition.
    fn covers(&self, key: &Key, partition: &PartitionResponse) -> bool {
        match self {
            Self::File(keys) => keys.contains(key),
            Self::Goal(request) if request.goal == PlanGoal::Drain => {
                (self.drained().iter()).any(|id| partition.replicas.contains(id))
            }
            Self::Goal(request) => {
                (request.topics.as_ref()).is_none_or(|it| it.contains(&key.topic))
            }
        }
    }
}

impl<'a> Execution<'a> {
    pub(super) fn new(
        api: Api<'a>,
        source: &'a Source,
        flags: &'a Flags,
        plan: &PlanResponse,
    ) -> Self {
        Self {
            api,
            source,
            flags,
            pending: plan.moves.clone(),
            running: BTreeMap::new(),
            rejected: BTreeMap::new(),
            skipped: plan.skipped,
            warnings: plan.warnings.clone(),
            elections: Vec::new(),
            completed: 0,
            fruitless_plans: 0,
            is_new_plan: true,
            is_outdated: false,
            has_set_rate: false,
            progress: Progress::start(),
        }
    }

    pub(super) fn completed(&self) -> usize {
        self.completed
    }

    /// Runs until every move has completed. Even after an error, it removes the throttles that are
    /// no longer needed.
    pub(super) async fn run(&mut self) -> anyhow::Result<()> {
        let outcome = self.step_until_done().await;
        let released = self.api.release_throttles().await;
        outcome.and(released)
    }

    /// Describes the state in which an unfinished run leaves the cluster.
    pub(super) fn how_to_continue(&self) -> String {
        let mut lines = vec![format!(
            "Stopped with {} done, {} in progress and {} not started.",
            counted(self.completed, "move"),
            self.running.len(),
            self.pending.len() + self.rejected.len()
        )];
        if !self.running.is_empty() {
            let moves = self.running.iter();
            lines
                .push("These moves continue, and keep their throttle if they have one:".to_owned());
            lines.push(listed(
                moves.map(|(key, step)| format!("{key} to {}", joined(&step.to))),
            ));
            let settle = "`reassignments wait` lets them finish, and `reassignments cancel --all` \
                          reverts them.";
            lines.push(settle.to_owned());
        }
        lines.push("Run the same command again to resume.".to_owned());
        if !self.source.drained().is_empty() {
            lines.push(
                "A drained broker stays cordoned until you run `brokers uncordon`.".to_owned(),
            );
        }
        lines.join("\n")
    }

    async fn step_until_done(&mut self) -> anyhow::Result<()> {
        loop {
            let outcome = Box::pin(self.step()).await;
            if self.progress.tolerate(outcome)? == Some(true) {
                break;
            }
            self.progress.pause().await;
        }
        ensure!(
            self.rejected.is_empty(),
            "the controller rejected {}:\n{}",
            counted(self.rejected.len(), "move"),
            listed(
                self.rejected
                    .iter()
                    .map(|(key, why)| format!("{key}: {why}"))
            )
        );
        ensure!(
            self.skipped == 0,
            "failed to move {}:\n{}",
            counted(self.skipped, "partition"),
            listed(self.warnings.iter().cloned())
        );
        Ok(())
    }

    /// Does what is due, and returns whether the work is finished.
    async fn step(&mut self) -> anyhow::Result<bool> {
        let moving = self.api.moving().await?;
        self.observe(&moving).await?;
        if self.is_new_plan {
            self.adopt(&moving).await?;
            self.is_new_plan = false;
        }
        self.elect().await?;
        let is_idle = self.pending.is_empty() && self.running.is_empty();
        if let Source::Goal(request) = self.source
            && (self.is_outdated || (is_idle && self.needs_another_plan().await?))
        {
            self.plan_again(request).await?;
            return Ok(false);
        }
        if is_idle {
            self.elect_remaining().await?;
            return Ok(true);
        }
        let total = self.completed + self.running.len() + self.pending.len();
        let own = moving
            .iter()
            .filter(|(key, _)| self.running.contains_key(*key));
        let brokers = self.api.brokers().await?;
        self.progress.show((self.completed, total), own, &brokers);
        self.start_wave(&moving).await?;
        Ok(false)
    }

    /// Settles the running moves that have ended. Fails if one ended with other replicas, because
    /// submitting it again would override another client's cancellation.
    async fn observe(&mut self, moving: &Partitions) -> anyhow::Result<()> {
        let ended: Vec<PlannedMove> = (self.running.iter())
            .filter(|(key, step)| moving.get(*key).is_none_or(|it| target(it) != step.to))
            .map(|(_, step)| step.clone())
            .collect();
        let partitions = self.api.partitions(&ended).await?;
        let mut cancelled = Vec::new();
        for (step, partition) in ended.into_iter().zip(partitions) {
            self.running.remove(&key(&step));
            match partition {
                Some(partition) if target(&partition) == step.to => self.track(step, &partition),
                Some(_) => cancelled.push(key(&step).to_string()),
                None => self.record_deleted(&step),
            }
        }
        ensure!(
            cancelled.is_empty(),
            "another client cancelled or changed {}, so no more were started:\n{}",
            counted(cancelled.len(), "move"),
            listed(cancelled)
        );
        Ok(())
    }

    /// Tracks the moves that an earlier run started. The plan treats them as done.
    async fn adopt(&mut self, moving: &Partitions) -> anyhow::Result<()> {
        let mut others: BTreeMap<&Key, &PartitionResponse> = (moving.iter())
            .filter(|(key, it)| self.source.covers(key, it) && !self.running.contains_key(*key))
            .collect();
        for step in &self.pending {
            others.remove(&key(step));
        }
        let names: BTreeSet<String> = others.keys().map(|key| key.topic.clone()).collect();
        let mut ids = BTreeMap::new();
        for name in names {
            if let Some(topic) = found(self.api.topic(&name).await)? {
                ids.insert(name, topic.topic_id);
            }
        }
        for (key, partition) in others {
            if let Some(&topic_id) = ids.get(&key.topic) {
                let step = PlannedMove {
                    topic_name: key.topic.clone(),
                    topic_id,
                    partition_id: key.partition,
                    from: sources(partition),
                    to: target(partition),
                };
                self.track(step, partition);
            }
        }
        Ok(())
    }

    /// Records a move whose partition has accepted its target.
    fn track(&mut self, step: PlannedMove, partition: &PartitionResponse) {
        self.fruitless_plans = 0;
        if is_moving(partition) {
            self.running.insert(key(&step), step);
        } else {
            self.completed += 1;
            self.elections
                .extend(election(by_id(step.topic_id), partition));
        }
    }

    fn record_deleted(&mut self, step: &PlannedMove) {
        let text = format!("Skipping topic {}, which was deleted.", step.topic_name);
        self.progress.print_once(text);
    }

    async fn elect(&mut self) -> anyhow::Result<()> {
        if self.api.elect(&self.elections).await? > 0 {
            let text = "warning: some preferred leaders could not be elected; run `partitions \
                        elect` once their brokers are in sync.";
            self.progress.print_once(text.to_owned());
        }
        self.elections.clear();
        Ok(())
    }

    /// Elects the leaders of the partitions whose moves completed while no `dmqctl` was watching.
    async fn elect_remaining(&mut self) -> anyhow::Result<()> {
        let load = self.api.load().await?;
        let is_settled = load.iter().all(|it| it.leaders == it.preferred_leaders);
        if is_settled || !self.source.drained().is_empty() {
            return Ok(());
        }
        for (key, partition) in self.api.imbalanced().await? {
            if self.source.covers(&key, &partition) && !is_moving(&partition) {
                self.elections.extend(election(key.topic, &partition));
            }
        }
        self.elect().await
    }

    /// Whether a new plan could get closer to the goal, once the current one has no moves left.
    async fn needs_another_plan(&self) -> anyhow::Result<bool> {
        if self.skipped > 0 || !self.rejected.is_empty() {
            // A broker may have returned, and a new plan avoids one that was cordoned.
            return Ok(self.fruitless_plans == 0);
        }
        let drained = self.source.drained();
        if drained.is_empty() {
            return Ok(false);
        }
        // A topic can be created between the first plan and the cordon.
        let load = self.api.load().await?;
        Ok(load
            .iter()
            .any(|it| it.replicas > 0 && drained.contains(&it.id)))
    }

    async fn plan_again(&mut self, request: &PlanRequest) -> anyhow::Result<()> {
        ensure!(
            self.fruitless_plans < FRUITLESS_PLANS_MAX,
            "no move could start after {FRUITLESS_PLANS_MAX} plans; check whether another client \
             is reassigning the same partitions"
        );
        let plan = self.api.plan_again(request).await?;
        if !plan.moves.is_empty() {
            let left = counted(plan.moves.len(), "partition");
            self.progress
                .print(&format!("Planned again: {left} left to reassign."));
            for warning in plan
                .warnings
                .iter()
                .filter(|it| !self.warnings.contains(*it))
            {
                self.progress.print(&format!("warning: {warning}"));
            }
        }
        (self.pending, self.skipped, self.warnings) = (plan.moves, plan.skipped, plan.warnings);
        self.rejected.clear();
        self.fruitless_plans += 1;
        (self.is_new_plan, self.is_outdated) = (true, false);
        Ok(())
    }
}

/// Returns the election that makes the first replica the leader, if that is needed and possible.
fn election(topic_name: String, partition: &PartitionResponse) -> Option<ElectionItem> {
    let preferred = *partition.replicas.first()?;
    let is_due = partition.leader_id? != preferred && partition.isr.contains(&preferred);
    is_due.then(|| ElectionItem {
        topic_name,
        partition_id: partition.partition_id,
        kind: Some(ElectionType::Preferred),
        ..ElectionItem::default()
    })
}
