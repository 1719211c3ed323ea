//! Executes a plan in waves, and plans again if the cluster changes in the meantime.
//!
//! Any request can time out, and the step is then retried from the start. A move therefore leaves
//! `pending` or `running` only once the quorum has shown what became of it.

mod leaders;
mod start;
mod throttling;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use anyhow::ensure;
use dmq_api::rest::batch::ElectionItem;
use dmq_api::rest::planning::{Goal, Plan, PlanSpec};
use dmq_api::rest::plans::PlannedMove;
use dmq_api::rest::topics::PartitionResponse;

use super::Flags;
use super::api::{Api, Partitions, by_id, found};
use super::limit::{self, Limit};
use super::min_isr::{self, MinIsrGuard};
use super::progress::{Overdue, Progress};
use super::replicas::{Key, is_moving, is_same_set, key, sources, steps, target};
use super::source::Source;
use crate::output::{counted, joined, listed};

/// How many plans in a row may fail to start a move.
const FRUITLESS_PLANS_MAX: u32 = 20;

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
    /// The checks of the first plan, which the user has accepted.
    checks: Vec<String>,
    /// The elections that are due, each with the broker that it would elect.
    elections: Vec<(u32, ElectionItem)>,
    cordons: Option<(Instant, BTreeSet<u32>)>,
    completed: usize,
    /// How often the moves were planned again since a partition last accepted one.
    fruitless_plans: u32,
    /// Whether the moves that were in progress when the plan was made are yet to be tracked.
    is_new_plan: bool,
    /// Whether a partition no longer has the replicas that the plan assumed. A file's targets are
    /// fixed, so this matters only for a goal.
    is_outdated: bool,
    limit: Option<Limit>,
    /// The moves that were throttled last.
    throttled: Vec<PlannedMove>,
    guard: MinIsrGuard,
    progress: Progress,
}

impl<'a> Execution<'a> {
    pub(super) fn new(
        api: Api<'a>,
        source: &'a Source,
        flags: &'a Flags,
        plan: &Plan,
        limit: Option<Limit>,
        guard: MinIsrGuard,
    ) -> Self {
        let mut progress = Progress::start();
        progress.meter.plan(plan);
        Self {
            api,
            source,
            flags,
            pending: steps(plan),
            running: BTreeMap::new(),
            rejected: BTreeMap::new(),
            skipped: plan.skipped,
            warnings: plan.warnings.clone(),
            checks: plan.checks.clone(),
            elections: Vec::new(),
            cordons: None,
            completed: 0,
            fruitless_plans: 0,
            is_new_plan: true,
            is_outdated: false,
            limit,
            throttled: Vec::new(),
            guard,
            progress,
        }
    }

    pub(super) fn completed(&self) -> usize {
        self.completed
    }

    /// Runs until every move has completed. Even after an error, it removes the throttles that are
    /// no longer needed. `--max-wait` ends it as Ctrl-C does, so that resuming finds the throttle.
    pub(super) async fn run(&mut self) -> anyhow::Result<()> {
        let outcome = self.step_until_done().await;
        if outcome.as_ref().is_err_and(anyhow::Error::is::<Overdue>) {
            return outcome;
        }
        let released = self.release_throttles().await;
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
                          reverts them. If a broker is down, `reassignments cancel --broker ID` \
                          reverts those that wait for it.";
            lines.push(settle.to_owned());
        }
        let flag = self
            .limit
            .as_ref()
            .map(|it| format!(", with {}", limit::flag(it.rate())));
        let is_idle = self.running.is_empty() && self.pending.is_empty();
        let needs_consent =
            self.skipped > 0 && self.warnings.iter().any(|it| it.contains(min_isr::FLAG));
        if !(is_idle && needs_consent) {
            lines.push(format!(
                "Run the same command again to resume{}.",
                flag.unwrap_or_default()
            ));
            let is_increase = self
                .source
                .spec()
                .is_some_and(|it| it.replication_factor.is_some());
            if is_increase
                && self
                    .warnings
                    .iter()
                    .any(|it| it.contains(min_isr::LOWERING))
            {
                lines.push(format!(
                    "Once the running copies have finished, that needs {}.",
                    min_isr::FLAG
                ));
            }
        }
        for id in self.source.brokers() {
            lines.push(format!(
                "Broker {id} stays cordoned until you run `brokers uncordon {id}`."
            ));
        }
        lines.join("\n")
    }

    async fn step_until_done(&mut self) -> anyhow::Result<()> {
        loop {
            let outcome = Box::pin(self.step()).await;
            let is_finished = self.progress.tolerate(outcome)?;
            if is_finished == Some(true) {
                break;
            }
            if is_finished.is_none() || !self.running.is_empty() || !self.pending.is_empty() {
                self.progress.ensure_within(self.flags.plan.max_wait)?;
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
            listed(
                self.warnings
                    .iter()
                    .filter(|it| !it.contains(min_isr::LOWERING))
                    .cloned()
            )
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
        self.progress.measure(self.api).await;
        self.progress.show((self.completed, total), own, &brokers);
        self.start_wave(&moving, &brokers).await?;
        Ok(false)
    }

    /// Settles the running moves that have ended. Fails if one ended with other replicas, because
    /// submitting it again would override another client's cancellation. A new order, as
    /// from a demotion, leaves it the same move.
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
                Some(partition) if is_same_set(&target(&partition), &step.to) => {
                    let to = target(&partition);
                    self.track(PlannedMove { to, ..step }, &partition);
                }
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
            .filter(|(key, it)| self.source.adopts(key, it) && !self.running.contains_key(*key))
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
        let key = key(&step);
        if is_moving(partition) && !self.source.only_reorders() {
            self.progress.meter.start(&key);
            self.running.insert(key, step);
        } else {
            self.progress.meter.complete(&key);
            self.completed += 1;
            self.queue_election(by_id(step.topic_id), partition);
        }
    }

    fn record_deleted(&mut self, step: &PlannedMove) {
        let text = format!("Skipping topic {}, which was deleted.", step.topic_name);
        self.progress.print_once(text);
        (self.progress.meter).abandon(|key| key.topic == step.topic_name);
    }

    /// Whether a new plan could get closer to the goal, once the current one has no moves left.
    async fn needs_another_plan(&self) -> anyhow::Result<bool> {
        if self.skipped > 0 || !self.rejected.is_empty() {
            // A broker may have returned, and a new plan avoids one that was cordoned.
            return Ok(self.fruitless_plans == 0);
        }
        if !self.source.is(Goal::Drain) {
            return Ok(false);
        }
        // A topic can be created between the first plan and the cordon.
        if self.source.is_partial() {
            return Ok(self.fruitless_plans == 0);
        }
        let (load, drained) = (self.api.load().await?, self.source.brokers());
        Ok(load
            .iter()
            .any(|it| it.replicas > 0 && drained.contains(&it.id)))
    }

    async fn plan_again(&mut self, request: &PlanSpec) -> anyhow::Result<()> {
        ensure!(
            self.fruitless_plans < FRUITLESS_PLANS_MAX,
            "no move could start after {FRUITLESS_PLANS_MAX} plans; check whether another client \
             is reassigning the same partitions"
        );
        let mut plan = self.api.plan_again(request).await?;
        Box::pin(
            self.guard
                .review(self.api, self.source, self.flags, &mut plan),
        )
        .await?;
        if !plan.moves.is_empty() {
            let mut checks = plan.checks.clone();
            checks.retain(|check| !self.checks.iter().any(|it| is_same_kind(it, check)));
            ensure!(
                checks.is_empty() || !self.flags.plan.checks.is_enforced(),
                "the cluster has changed, and the new plan has a check that was not confirmed:\n{}",
                listed(checks)
            );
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
        self.progress.meter.plan(&plan);
        (self.pending, self.skipped, self.warnings) = (steps(&plan), plan.skipped, plan.warnings);
        self.rejected.clear();
        self.fruitless_plans += 1;
        (self.is_new_plan, self.is_outdated) = (true, false);
        Ok(())
    }
}

/// Whether two checks differ only in the partitions and numbers that they name, as those of one
/// plan and the next do.
fn is_same_kind(first: &str, second: &str) -> bool {
    let effect = |check: &str| {
        let effect = check.split_once(" will ").map_or(check, |(_, it)| it);
        effect.replace(|it: char| !it.is_alphabetic(), "")
    };
    effect(first) == effect(second)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_keeps_its_kind_when_the_plan_shrinks() {
        let first = "12 partitions (a:0, b:1 and 10 more) will span fewer racks (1, 2)";
        assert!(is_same_kind(
            first,
            "partition c:7 will span fewer racks (2)"
        ));
        assert!(!is_same_kind(first, "partition a:0 will get a replica"));
    }
}
