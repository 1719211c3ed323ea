//! Plans and executes partition reassignments for `brokers drain`, `rebalance`, `topics alter` and
//! `reassignments execute`.
//!
//! Nothing is stored locally. The quorum knows which partitions are moving and which throttles are
//! ours, so running a command again resumes it. `wave`, `throttle`, `blockers`, `file` and
//! `resolve` make the decisions and do no I/O. `execution` drives them through `api`.

pub(crate) mod api;
pub(crate) mod blockers;
mod execution;
pub(crate) mod file;
pub(crate) mod progress;
pub(crate) mod replicas;
mod report;
mod resolve;
mod throttle;
mod wave;

use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use clap::value_parser;
use dmq_api::rest::plans::{BrokerLoad, PlanRequest, PlanResponse};

use self::api::Api;
use self::execution::{Execution, Source};
use self::file::Assignment;
use crate::connect::Connection;
use crate::hints::has_code;
use crate::output::{Format, listed, print_stderr, suppress_notice};
use crate::signals::until_signal;

/// The options of every command that moves replicas.
#[derive(clap::Args)]
pub(crate) struct Flags {
    /// Show each broker's load before and after the moves, without changing anything.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Limit the copying to this many bytes per second per broker, for example 50MB or 1.5GiB/s.
    #[arg(long, value_name = "RATE", value_parser = crate::units::rate)]
    throttle: Option<u64>,
    /// Copy at most this many partitions at a time.
    #[arg(long, value_name = "N", default_value_t = 50)]
    #[arg(value_parser = value_parser!(u16).range(1..=500))]
    wave_size: u16,
    /// Copy at most this many partitions to or from one broker at a time.
    #[arg(long, value_name = "N", default_value_t = 10)]
    #[arg(value_parser = value_parser!(u16).range(1..=500))]
    per_broker: u16,
    /// Write the plan to this file, in the JSON format of kafka-reassign-partitions.
    #[arg(long, value_name = "FILE")]
    save_plan: Option<PathBuf>,
    /// Write a plan that undoes the moves to this file, unless the file exists already.
    #[arg(long, value_name = "FILE")]
    save_rollback: Option<PathBuf>,
}

/// Plans the moves that achieve a goal, and executes them unless this is a dry run.
pub(crate) async fn run(
    connection: &Connection,
    request: PlanRequest,
    flags: &Flags,
    format: Format,
) -> anyhow::Result<()> {
    suppress_notice();
    let api = Api::new(connection);
    let brokers = Box::pin(api.load()).await?;
    let planned = Box::pin(connection.client.plan(&request)).await;
    let plan = planned.context("failed to plan the moves")?.body;
    let source = Source::Goal(request);
    Box::pin(start(api, &source, &brokers, &plan, flags, format)).await
}

/// Validates all assignments of a plan file, and executes them unless this is a dry run.
pub(crate) async fn run_file(
    connection: &Connection,
    assignments: &[Assignment],
    flags: &Flags,
    format: Format,
) -> anyhow::Result<()> {
    suppress_notice();
    let api = Api::new(connection);
    let brokers = Box::pin(api.load()).await?;
    let plan = resolve::plan(assignments, &Box::pin(api.cluster()).await?)?;
    let rejections = match Box::pin(api.rejections(&plan.moves)).await {
        // The controller validates only for accounts that may write.
        Err(error) if flags.dry_run && has_code(&error, "FORBIDDEN") => Vec::new(),
        validated => validated?,
    };
    ensure!(
        rejections.is_empty(),
        "the controller rejects the plan, so nothing was changed:\n{}",
        listed(rejections.iter().map(|(key, why)| format!("{key}: {why}")))
    );
    let source = Source::File(assignments.iter().map(Assignment::key).collect());
    Box::pin(start(api, &source, &brokers, &plan, flags, format)).await
}

/// Runs every check that can fail before it makes the first change.
async fn start(
    api: Api<'_>,
    source: &Source,
    brokers: &[BrokerLoad],
    plan: &PlanResponse,
    flags: &Flags,
    format: Format,
) -> anyhow::Result<()> {
    if flags.throttle.is_some() {
        let conflicts = throttle::conflicts(&api.throttles().await?, &plan.moves);
        ensure!(
            conflicts.is_empty(),
            "--throttle would overwrite replication throttles that dmqctl did not set:\n{}\n\
             Omit --throttle to keep them, or remove them with `configs unset`.",
            listed(conflicts)
        );
    }
    report::save(plan, flags)?;
    for warning in &plan.warnings {
        print_stderr(&format!("warning: {warning}"));
    }
    if flags.dry_run {
        return report::dry_run(plan, format);
    }
    report::announce(plan);
    // Unregistered brokers get no new replicas anyway, and cannot be cordoned.
    for broker in brokers {
        if broker.registered && source.drained().contains(&broker.id) {
            api.cordon(broker.id, true).await?;
        }
    }
    let mut execution = Execution::new(api, source, flags, plan);
    let outcome = until_signal(Box::pin(execution.run())).await;
    let (completed, advice) = (execution.completed(), execution.how_to_continue());
    // Clear the progress bar before printing.
    drop(execution);
    outcome.inspect_err(|_| print_stderr(&advice))?;
    report::finished(plan, completed, source.drained(), format)
}

#[cfg(test)]
mod tests {
    use dmq_api::rest::plans::PlannedMove;
    use dmq_api::rest::topics::PartitionResponse;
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

    pub(super) fn broker(id: u32, is_fenced: bool) -> Value {
        json!({
            "id": id, "host": "h", "port": 1, "status": "ONLINE", "address": "h:1",
            "registeredAt": 0, "brokerEpoch": 1, "fenced": is_fenced,
        })
    }
}
