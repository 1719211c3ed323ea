//! `topics alter`: adds partitions to a topic, or changes its replication factor.

use anyhow::ensure;
use clap::{ArgGroup, value_parser};
use dmq_api::rest::plans::Goal;
use dmq_api::rest::topics::{CreatePartitionsRequest, TopicResponse, TopicSummary};
use http::Method;

use super::failed_write;
use crate::commands::topic_lookup;
use crate::connect::Connection;
use crate::moves::flags::{is_pattern, pattern};
use crate::moves::{Flags, Submission, Topics};
use crate::output::{Format, counted, line, print_stderr};

/// Kafka finds the state of a group or transaction by hashing its ID over these topics' partitions.
const COORDINATOR_TOPICS: [&str; 3] = [
    "__consumer_offsets",
    "__share_group_state",
    "__transaction_state",
];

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
        let Some(factor) = self.replication_factor else {
            let topic = topic_lookup::latest(connection, &self.name).await?;
            let count = self.partitions.unwrap_or(topic.num_partitions);
            let (summary, done) = self.grow(connection, &topic, count).await?;
            return format.one(&summary, &summary.topic_name, || line(&done));
        };
        let topics = Topics {
            included: vec![self.name.clone()],
            excluded: self.exclude_topic.clone(),
        };
        let mut spec = topics.spec(connection, Goal::ReplicationFactor).await?;
        spec.replication_factor = Some(factor);
        let mut submission = Submission::new(connection, &self.flags, spec);
        if let Some(count) = self.partitions {
            // Partitions cannot be removed again, so an impossible factor or a check comes first.
            submission.confirm_ahead().await?;
            let topic = topic_lookup::latest(connection, &self.name).await?;
            let (_, done) = self.grow(connection, &topic, count).await?;
            print_stderr(&done);
            if self.flags.plan.dry_run && count > topic.num_partitions {
                print_stderr("The plan covers only the partitions that already exist.");
            }
        }
        Box::pin(submission.run(format)).await
    }

    /// Adds partitions up to `count`, and describes the result. Having that many already is not an
    /// error, so that an interrupted command can be run again.
    async fn grow(
        &self,
        connection: &Connection,
        topic: &TopicResponse,
        count: u32,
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
        ensure!(
            !COORDINATOR_TOPICS.contains(&name.as_str()),
            "cannot add partitions to {name}: Kafka would no longer find the state stored in it"
        );
        let request = CreatePartitionsRequest {
            count,
            assignments: None,
        };
        let (id, is_dry_run) = (topic.topic_id, self.flags.plan.dry_run);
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
}
