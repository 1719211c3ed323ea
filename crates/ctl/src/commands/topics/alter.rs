//! `topics alter`: adds partitions to a topic, or changes its replication factor.

use anyhow::ensure;
use clap::{ArgGroup, value_parser};
use dmq_api::rest::features::FeaturesResponse;
use dmq_api::rest::plans::Goal;
use dmq_api::rest::topics::{CreatePartitionsRequest, TopicResponse, TopicSummary};
use http::Method;

use super::failed_write;
use crate::checks::{harm, stakes};
use crate::commands::topic_lookup;
use crate::connect::Connection;
use crate::moves::flags::{is_pattern, pattern};
use crate::moves::{Flags, Submission, Topics, replicas};
use crate::output::{Format, counted, line, print_stderr};

/// From this feature level on, the controller protects Kafka's internal topics.
const PROTECTION_LEVEL: u32 = 11;

#[derive(clap::Args)]
#[command(
    group = ArgGroup::new("change").required(true).multiple(true),
    mut_arg("throttle", |arg| arg.requires("replication_factor")),
    mut_arg("no_throttle", |arg| arg.requires("replication_factor")),
    mut_arg("max_disk_percent", |arg| arg.requires("replication_factor")),
    mut_arg("accept_lower_min_isr", |arg| arg.requires("replication_factor")),
    mut_arg("detach", |arg| arg.requires("replication_factor")),
    mut_arg("save_plan", |arg| arg.requires("replication_factor")),
    mut_arg("save_rollback", |arg| arg.requires("replication_factor"))
)]
pub(crate) struct Alter {
    /// Topic name, or `id:` followed by the topic's UUID. With only --replication-factor, it can be
    /// a pattern such as 'orders-*'.
    #[arg(value_parser = pattern)]
    name: String,
    /// Leave out this topic, or those that match a pattern. Can be repeated.
    #[arg(long, value_name = "PATTERN", value_delimiter = ',', value_parser = pattern)]
    #[arg(conflicts_with = "partitions")]
    exclude_topic: Vec<String>,
    /// New total number of partitions. It can never be lowered, and raising it changes which
    /// partition a record's key maps to.
    #[arg(short, long, value_name = "N", group = "change")]
    partitions: Option<u32>,
    /// New number of replicas per partition. The command waits until the replicas have moved.
    #[arg(short, long, value_name = "N", group = "change")]
    #[arg(value_parser = value_parser!(u32).range(1..))]
    replication_factor: Option<u32>,
    #[command(flatten)]
    flags: Flags,
}

impl Alter {
    pub(super) async fn run(self, connection: &Connection, format: Format) -> anyhow::Result<()> {
        ensure!(
            self.partitions.is_none() || !is_pattern(&self.name),
            "--partitions cannot be undone, so it needs the name of one topic and not a pattern"
        );
        let (checks, is_dry_run) = (self.checks(connection).await?, self.flags.plan.dry_run);
        let Some(factor) = self.replication_factor else {
            self.flags.plan.checks.review(&checks, is_dry_run).await?;
            let topic = topic_lookup::latest(connection, &self.name).await?;
            let count = self.partitions.unwrap_or(topic.num_partitions);
            let (summary, done) = grow(connection, &topic, count, is_dry_run).await?;
            return format.one(&summary, &summary.topic_name, || line(&done));
        };
        let topics = Topics {
            included: vec![self.name.clone()],
            excluded: self.exclude_topic.clone(),
        };
        let mut spec = topics.spec(connection, Goal::ReplicationFactor).await?;
        spec.replication_factor = Some(factor);
        let mut submission = Submission::new(connection, &self.flags, spec).with_checks(checks);
        if let Some(count) = self.partitions {
            // Partitions cannot be removed again, so an impossible factor or a check comes first.
            submission.confirm_ahead().await?;
            let topic = topic_lookup::latest(connection, &self.name).await?;
            let (_, done) = grow(connection, &topic, count, is_dry_run).await?;
            print_stderr(&done);
            if is_dry_run && count > topic.num_partitions {
                print_stderr("The plan covers only the partitions that already exist.");
            }
        }
        Box::pin(submission.run(format)).await
    }

    /// A pattern can only change the replication factor, and the planner has a check for that.
    async fn checks(&self, connection: &Connection) -> anyhow::Result<Vec<String>> {
        if is_pattern(&self.name) {
            return Ok(Vec::new());
        }
        let topic = topic_lookup::latest(connection, &self.name).await?;
        let (name, mut harms) = (&topic.topic_name, Vec::new());
        if let Some(count) = self.partitions
            && let Some(harm) = harm::of_growth(name, topic.num_partitions, count)
        {
            // Do not ask about a change that would be rejected.
            grow(connection, &topic, count, true).await?;
            harms.push(harm);
        }
        if let Some(factor) = self.replication_factor {
            let targets = topic.partitions.iter().map(replicas::target);
            let most = targets.map(|brokers| brokers.len()).max().unwrap_or(0);
            harms.extend(harm::of_replication_factor(name, most, factor));
        }
        Ok(stakes::describe(connection, Some(name), &harms).await)
    }
}

/// Adds partitions up to `count`, and describes the result. Having that many already is not an
/// error, so that an interrupted command can be run again.
async fn grow(
    connection: &Connection,
    topic: &TopicResponse,
    count: u32,
    is_dry_run: bool,
) -> anyhow::Result<(TopicSummary, String)> {
    let (name, current) = (&topic.topic_name, topic.num_partitions);
    if count == current {
        let summary = TopicSummary {
            topic_name: name.clone(),
            topic_id: topic.topic_id,
            num_partitions: current,
            replication_factor: topic.replication_factor,
        };
        return Ok((
            summary,
            format!("topic {name} already has {}", counted(count, "partition")),
        ));
    }
    ensure!(
        count > current,
        "topic {name} has {}, and partitions cannot be removed; --partitions is the new total",
        counted(current, "partition")
    );
    if harm::is_coordinator_topic(name) {
        let features: FeaturesResponse = connection.client.read("/features").await?.body;
        ensure!(
            features.feature_level >= PROTECTION_LEVEL,
            "cannot add partitions to {name}: Kafka would no longer find the state stored in it"
        );
    }
    let request = CreatePartitionsRequest {
        count,
        assignments: None,
    };
    let id = topic.topic_id;
    let path = format!("/topics/id:{id}/partitions?validateOnly={is_dry_run}");
    let sent = connection.client.write(Method::POST, &path, Some(&request));
    let summary = match sent.await {
        Ok(response) => response.body,
        Err(error) if is_dry_run => return Err(error.into()),
        Err(error) => return Err(failed_write(error, name)),
    };
    let verb = if is_dry_run { "would grow" } else { "grew" };
    let done = format!("topic {name} {verb} from {current} to {count} partitions");
    Ok((summary, done))
}
