//! Plans and executes partition reassignments for `brokers drain`, `brokers demote`, `rebalance`,
//! `topics alter` and `reassignments execute`.
//!
//! Nothing is stored locally. The quorum knows which partitions are moving and which throttles are
//! ours, so running a command again resumes it. `wave`, `throttle`, `limit`, `rollback`, `meter`,
//! `blockers`, `file` and `resolve` make the decisions. `execution` drives them through `api`.

pub(crate) mod api;
pub(crate) mod blockers;
mod execution;
pub(crate) mod file;
pub(crate) mod flags;
pub(crate) mod leftovers;
pub(crate) mod limit;
pub(crate) mod meter;
mod min_isr;
pub(crate) mod progress;
pub(crate) mod replicas;
mod report;
mod resolve;
mod rollback;
mod source;
mod throttle;
mod wave;

use std::collections::BTreeSet;
use std::path::{self, Path};

use anyhow::ensure;
use dmq_api::rest::planning::{Plan, PlanSpec};
use dmq_api::rest::sizes::DEFAULT_MAX_DISK_PERCENT;

use self::api::Api;
use self::execution::Execution;
use self::file::Assignment;
pub(crate) use self::flags::{Flags, PlanFlags, Topics};
use self::limit::{Choice, Decision};
use self::min_isr::MinIsrGuard;
use self::replicas::{Key, copies, steps};
use self::rollback::Verdict;
use self::source::Source;
use crate::hints::has_code;
use crate::output::{Format, counted, listed, print_stderr, suppress_notice};
use crate::signals::until_signal;
use crate::sizes::TOO_OLD;

/// One invocation of a command that moves replicas.
pub(crate) struct Job<'a> {
    api: Api<'a>,
    flags: &'a Flags,
    /// The checks that the user has accepted.
    confirmed: Vec<String>,
}

impl<'a> Job<'a> {
    pub(crate) fn new(api: Api<'a>, flags: &'a Flags) -> Self {
        suppress_notice();
        Self {
            api,
            flags,
            confirmed: Vec::new(),
        }
    }

    /// Plans the moves that achieve a goal, and executes them unless this is a dry run.
    pub(crate) async fn run(self, spec: PlanSpec, format: Format) -> anyhow::Result<()> {
        let (source, plan) = Box::pin(self.plan(spec)).await?;
        Box::pin(self.start(&source, plan, format)).await
    }

    /// Fails unless the goal is possible and its checks are accepted. A command calls this before
    /// it makes a change of its own.
    pub(crate) async fn confirm_ahead(&mut self, spec: PlanSpec) -> anyhow::Result<()> {
        let (source, mut plan) = Box::pin(self.plan(spec)).await?;
        Box::pin(self.review(&source, &mut plan)).await?;
        if self.flags.plan.dry_run {
            return Ok(());
        }
        self.confirm(&plan).await
    }

    /// Validates all assignments of a plan file, and executes them unless this is a dry run.
    pub(crate) async fn run_file(
        self,
        assignments: &[Assignment],
        format: Format,
    ) -> anyhow::Result<()> {
        let (api, flags) = (self.api, self.flags);
        Box::pin(api.load()).await?;
        let cluster = Box::pin(api.cluster()).await?;
        let mut plan = resolve::plan(assignments, &cluster)?;
        let max_percent = flags.max_disk_percent.unwrap_or(DEFAULT_MAX_DISK_PERCENT);
        match Box::pin(api.sizes()).await {
            Ok(sizes) => resolve::sizes::add(&mut plan, &cluster.topics, &sizes, max_percent),
            Err(reason) => plan.unknown_reason = Some(reason),
        }
        drop(cluster);
        let rejections = match Box::pin(api.rejections(&steps(&plan))).await {
            // The controller validates only for accounts that may write.
            Err(error) if flags.plan.dry_run && has_code(&error, "FORBIDDEN") => Vec::new(),
            validated => validated?,
        };
        ensure!(
            rejections.is_empty(),
            "the controller rejects the plan, so nothing was changed:\n{}",
            listed(rejections.iter().map(|(key, why)| format!("{key}: {why}")))
        );
        let source = Source::File(assignments.iter().map(Assignment::key).collect());
        Box::pin(self.start(&source, plan, format)).await
    }

    async fn plan(&self, mut spec: PlanSpec) -> anyhow::Result<(Source, Plan)> {
        self.api.load().await?;
        spec.max_disk_percent = self.flags.max_disk_percent;
        let mut plan = self.api.plan(&spec).await?;
        ensure!(
            !self.flags.plan.checks.is_strict() || plan.unknown_reason.as_deref() != Some(TOO_OLD),
            "the node is too old to report the checks that --strict needs; upgrade the quorum first"
        );
        plan.checks.extend(pattern_check(&spec, &plan));
        Ok((Source::Goal(spec), plan))
    }

    /// Does everything that can fail or needs a confirmation before it makes the first change.
    async fn start(
        mut self,
        source: &Source,
        mut plan: Plan,
        format: Format,
    ) -> anyhow::Result<()> {
        let (api, flags) = (self.api, self.flags);
        let mut guard = MinIsrGuard::default();
        Box::pin(guard.review(api, source, flags, &mut plan)).await?;
        let throttle = Box::pin(self.review(source, &mut plan)).await?;
        report::warn(&plan, source);
        if let Some(note) = &throttle.note {
            print_stderr(note);
        }
        if flags.plan.dry_run {
            report::save(&plan, &flags.plan)?;
            let printed = report::dry_run(&plan, format);
            // `--strict` must fail even if printing failed on a closed pipe.
            return flags.plan.checks.preview(&plan.checks).and(printed);
        }
        report::announce(&plan);
        self.confirm(&plan).await?;
        report::save(&plan, &flags.plan)?;
        if !source.brokers().is_empty() {
            // Unregistered brokers get no new replicas anyway, and cannot be cordoned.
            for broker in api.load().await? {
                if broker.registered && source.brokers().contains(&broker.id) {
                    api.cordon(broker.id, true).await?;
                }
            }
        }
        if flags.no_throttle {
            Box::pin(api.lift_throttles(|key, it| source.adopts(key, it))).await?;
        }
        let mut execution = Execution::new(api, source, flags, &plan, throttle.limit, guard);
        let outcome = until_signal(Box::pin(execution.run())).await;
        let (completed, advice) = (execution.completed(), execution.how_to_continue());
        // Clear the progress bar before printing.
        drop(execution);
        outcome.inspect_err(|_| print_stderr(&advice))?;
        report::finished(&plan, completed, source, format)
    }

    async fn confirm(&mut self, plan: &Plan) -> anyhow::Result<()> {
        let mut checks = plan.checks.clone();
        checks.retain(|check| !self.confirmed.contains(check));
        self.flags.plan.checks.confirm(&checks).await?;
        self.confirmed.extend(checks);
        Ok(())
    }

    /// Adds the checks that depend on the flags, and decides on the throttle.
    async fn review(&self, source: &Source, plan: &mut Plan) -> anyhow::Result<Decision> {
        let mut decision = self.decide_throttle(source, plan).await?;
        plan.checks.extend(decision.check.take());
        if let Some(path) = &self.flags.plan.save_rollback
            && path.exists()
            && !plan.moves.is_empty()
        {
            self.review_rollback(path, source, plan).await?;
        }
        // As in the node's response, so that a script that reads only the warnings misses nothing.
        for check in &plan.checks {
            if !plan.warnings.contains(check) {
                plan.warnings.push(check.clone());
            }
        }
        Ok(decision)
    }

    async fn decide_throttle(&self, source: &Source, plan: &Plan) -> anyhow::Result<Decision> {
        let (current, moving) = (self.api.throttles().await?, self.api.moving().await?);
        let choice = match self.flags.throttle {
            Some(rate) => {
                let conflicts = throttle::conflicts(&current, &steps(plan));
                ensure!(
                    conflicts.is_empty(),
                    "--throttle would overwrite replication throttles that dmqctl did not \
                     set:\n{}\nOmit --throttle to keep them, or remove them with `configs unset`.",
                    listed(conflicts)
                );
                Choice::Rate(rate)
            }
            None if self.flags.no_throttle => Choice::Unlimited,
            None if source.only_reorders() => return Ok(Decision::default()),
            None => Choice::Keep,
        };
        let is_adopted = |key: &Key| moving.get(key).is_some_and(|it| source.adopts(key, it));
        let mut decision =
            limit::decide(choice, &current, |key| moving.contains_key(key), is_adopted);
        if !plan.moves.iter().any(|it| copies(&it.step)) && !moving.keys().any(is_adopted) {
            decision.silence();
        }
        Ok(decision)
    }

    async fn review_rollback(
        &self,
        path: &Path,
        source: &Source,
        plan: &mut Plan,
    ) -> anyhow::Result<()> {
        // Reading a device, or the name `-`, could wait for input.
        let saved = if path.is_file() {
            file::read(&path::absolute(path)?, true).unwrap_or_default()
        } else {
            Vec::new()
        };
        let (topics, path) = (Box::pin(self.api.cluster()).await?.topics, path.display());
        match rollback::judge(&saved, plan, source, &topics) {
            Verdict::Undoes => {}
            Verdict::Lacks(count) => plan.warnings.push(format!(
                "{path} does not undo the moves of {} that the first plan left alone",
                counted(count, "partition")
            )),
            Verdict::Unrelated(count) => plan.checks.push(format!(
                "{path} exists already and does not undo {}, which would have no rollback plan; \
                 give --save-rollback a new file",
                counted(count, "move")
            )),
        }
        Ok(())
    }
}

/// A pattern that is meant to raise the replication factor may match a topic that has a higher one.
fn pattern_check(spec: &PlanSpec, plan: &Plan) -> Option<String> {
    let pattern = spec
        .topics
        .iter()
        .flatten()
        .find(|it| flags::is_pattern(it))?;
    let steps = plan.moves.iter().map(|it| &it.step);
    let shrinking = steps.filter(|step| step.to.len() < step.from.len());
    let topics: BTreeSet<&str> = shrinking.map(|step| step.topic_name.as_str()).collect();
    let (first, count) = (topics.first()?, counted(topics.len(), "topic"));
    Some(format!(
        "'{pattern}' lowers the replication factor of {count}, such as {first}"
    ))
}

#[cfg(test)]
mod tests {
    use dmq_api::rest::plans::PlannedMove;
    use dmq_api::rest::topics::{PartitionResponse, TopicResponse};
    use proptest::test_runner::{Config, RngSeed};
    use serde_json::{Value, json};
    use uuid::Uuid;

    pub(super) fn seeded() -> Config {
        Config {
            rng_seed: RngSeed::Fixed(1),
            failure_persistence: None,
            ..Config::default()
        }
    }

    /// Returns a move of a partition of the topic `t<topic>`, whose ID is `topic`.
    pub(super) fn step(topic: u8, partition_id: u32, from: &[u32], to: &[u32]) -> PlannedMove {
        PlannedMove {
            topic_name: format!("t{topic}"),
            topic_id: Uuid::from_u128(topic.into()),
            partition_id,
            from: from.to_vec(),
            to: to.to_vec(),
        }
    }

    /// Returns a healthy partition on brokers 1 and 2, with some JSON fields replaced.
    pub(super) fn partition(fields: &Value) -> PartitionResponse {
        let mut all = json!({
            "partitionId": 0, "leaderId": 1, "leaderEpoch": 0, "partitionEpoch": 0,
            "replicas": [1, 2], "isr": [1, 2], "leaderRecoveryState": "RECOVERED",
        });
        for (name, value) in fields.as_object().unwrap() {
            all[name] = value.clone();
        }
        serde_json::from_value(all).unwrap()
    }

    /// Returns the topic `t1`, with a [`partition`] for each item.
    pub(super) fn topic(partitions: &[Value]) -> TopicResponse {
        let partitions = (0..)
            .zip(partitions)
            .map(|(partition_id, fields)| PartitionResponse {
                partition_id,
                ..partition(fields)
            });
        let partitions: Vec<_> = partitions.collect();
        let topic = json!({
            "topicName": "t1", "topicId": Uuid::from_u128(1), "numPartitions": partitions.len(),
            "replicationFactor": 2, "createdAt": 0, "configs": {}, "partitions": partitions,
        });
        serde_json::from_value(topic).unwrap()
    }

    pub(super) fn broker(id: u32, is_fenced: bool) -> Value {
        json!({
            "id": id, "host": "h", "port": 1, "status": "ONLINE", "address": "h:1",
            "registeredAt": 0, "brokerEpoch": 1, "fenced": is_fenced,
        })
    }
}
