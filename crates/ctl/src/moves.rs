//! Previews, confirms, submits and watches the jobs of `brokers drain`, `brokers demote`,
//! `rebalance`, `topics alter` and `reassignments execute`. The controller plans and runs them.

pub(crate) mod file;
pub(crate) mod flags;
pub(crate) mod progress;
pub(crate) mod replicas;
mod report;
mod rollback;
mod watch;

use anyhow::{Context as _, bail};
use dmq_api::rest::jobs::JobRequest;
use dmq_api::rest::plans::{Plan, PlanSpec};
use uuid::Uuid;

pub(crate) use self::flags::{Flags, PlanFlags, Topics};
pub(crate) use self::watch::Watch;
use crate::commands::jobs;
use crate::connect::Connection;
use crate::output::{Format, suppress_notice};

/// One invocation of a command that moves replicas.
pub(crate) struct Submission<'a> {
    connection: &'a Connection,
    flags: &'a Flags,
    spec: PlanSpec,
    /// The command's own checks, which are confirmed together with the plan's.
    own_checks: Vec<String>,
    /// The checks that the user has accepted.
    confirmed: Vec<String>,
}

impl<'a> Submission<'a> {
    pub(crate) fn new(connection: &'a Connection, flags: &'a Flags, mut spec: PlanSpec) -> Self {
        suppress_notice();
        spec.max_disk_percent = flags.max_disk_percent;
        spec.accept_lower_min_isr = Some(flags.accept_lower_min_isr);
        (spec.throttle, spec.no_throttle) = (flags.throttle, flags.no_throttle);
        Self {
            connection,
            flags,
            spec,
            own_checks: Vec::new(),
            confirmed: Vec::new(),
        }
    }

    pub(crate) fn with_checks(self, own_checks: Vec<String>) -> Self {
        Self { own_checks, ..self }
    }

    /// Fails unless the goal is possible and its checks are accepted. A command calls this before
    /// it makes a change of its own.
    pub(crate) async fn confirm_ahead(&mut self) -> anyhow::Result<()> {
        let plan = self.preview().await?;
        if self.flags.plan.dry_run {
            return Ok(());
        }
        self.confirm(&plan).await
    }

    /// Does everything that can fail or needs a confirmation, and then submits the job.
    pub(crate) async fn run(mut self, format: Format) -> anyhow::Result<()> {
        let (connection, flags) = (self.connection, &self.flags.plan);
        let earlier = jobs::list(connection).await?;
        let plan = self.preview().await?;
        report::warn(&plan, self.spec.goal);
        if flags.dry_run {
            report::save(&plan, flags)?;
            let printed = report::dry_run(&plan, format);
            // `--strict` must fail even if printing failed on a closed pipe.
            return flags.checks.preview(&plan.checks).and(printed);
        }
        report::announce(&plan);
        self.confirm(&plan).await?;
        report::save(&plan, flags)?;
        let request = self.into_request(&plan);
        if flags.detach {
            let job = jobs::submit(connection, &request).await?;
            if let Some(error) = &job.error {
                bail!("job {}: {error}", job.id);
            }
            return report::detached(&plan, &job, format);
        }
        let job = Box::pin(Watch::submit(connection, request, &plan, flags.max_wait)).await?;
        let resumed = earlier.iter().find(|it| it.id == job.id);
        let before = resumed.map_or(0, |it| it.completed_moves);
        report::finished(
            &plan,
            &job,
            job.completed_moves.saturating_sub(before),
            format,
        )
    }

    async fn preview(&self) -> anyhow::Result<Plan> {
        let planned = Box::pin(self.connection.client.plan(&self.spec)).await;
        let mut plan = planned.context("failed to plan the moves")?.body;
        plan.checks.extend_from_slice(&self.own_checks);
        plan.warnings.extend_from_slice(&self.own_checks);
        if let Some(path) = &self.flags.plan.save_rollback
            && path.exists()
            && !plan.moves.is_empty()
        {
            Box::pin(rollback::review(
                self.connection,
                path,
                &self.spec,
                &mut plan,
            ))
            .await?;
        }
        Ok(plan)
    }

    async fn confirm(&mut self, plan: &Plan) -> anyhow::Result<()> {
        let mut checks = plan.checks.clone();
        checks.retain(|check| !self.confirmed.contains(check));
        self.flags.plan.checks.confirm(&checks).await?;
        self.confirmed.extend(checks);
        Ok(())
    }

    /// Includes the previewed moves, so that the job starts with those that were confirmed and saved.
    fn into_request(self, plan: &Plan) -> JobRequest {
        let (flags, mut request) = (self.flags, JobRequest::default());
        request.plan = self.spec;
        request.moves = request
            .plan
            .assignments
            .is_none()
            .then(|| plan.moves.clone());
        request.submission_id = Some(Uuid::new_v4());
        (request.wave_size, request.per_broker) = (Some(flags.wave_size), Some(flags.per_broker));
        let is_enforced = flags.plan.checks.is_enforced();
        request.accepted_checks = is_enforced.then(|| plan.check_kinds.clone());
        request
    }
}

#[cfg(test)]
mod tests {
    use dmq_api::rest::plans::Move;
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
    pub(super) fn step(topic: u8, partition_id: u32, from: &[u32], to: &[u32]) -> Move {
        let mut step = Move::default();
        step.topic_name = format!("t{topic}");
        step.topic_id = Uuid::from_u128(topic.into());
        step.partition_id = partition_id;
        (step.from, step.to) = (from.to_vec(), to.to_vec());
        step
    }

    /// Returns a healthy partition on brokers 1 and 2, with some JSON fields replaced.
    fn partition(fields: &Value) -> PartitionResponse {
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
            "replicationFactor": 2, "createdAt": 0, "minInsyncReplicas": 1, "configs": {}, "partitions": partitions,
        });
        serde_json::from_value(topic).unwrap()
    }
}
